//! Constructs all of the router's services and connects their dependencies.

use std::sync::Arc;

use dnc_api::{Context, Service};
use dnc_audit::{Audit, AuditApi};
use dnc_backup::{BackupApi, Backups};
use dnc_cluster::SharedCluster;
use dnc_cluster::counting::CheckCounters;
use dnc_cluster::shares::FairSemaphore;
use dnc_compliance::{ComplianceApi, ComplianceService};
use dnc_core::catalog::access::ApiKey;
use dnc_events::webhooks::Webhooks;
use dnc_events::{Events, EventsApi, Reviews};
use dnc_history::HistoryApi;
use dnc_keyring::secrets::Secrets;
use dnc_lists::ListsApi;
use dnc_lists::import::Imports;
use dnc_lists::registries::Registries;
use dnc_lists::sync::Syncs;
use dnc_operate::{AccountMailer, Alerts, ClusterAdmin, OperateApi};
use dnc_optouts::OptOutsApi;
use dnc_optouts::exempt::Exemptions;
use dnc_optouts::rules::Rules;
use dnc_optouts::suppress::Suppressions;
use dnc_pipeline::jwt::TokenVerifier;
use dnc_pipeline::{AuthSettings, Outputs, Pipeline};
use dnc_scrub_service::{ResultStore, ScrubApi};
use dnc_standalone::StandaloneApi;
use dnc_stats::{Reports, ReportsApi};
use dnc_tenants::keys::ApiKeys;
use dnc_tenants::rollout::Rollouts;
use dnc_tenants::users::Users;
use dnc_tenants::{Tenants, TenantsApi};
use dnc_transport::rest;
use tokio_util::sync::CancellationToken;

use crate::options::Options;
use crate::recent_activity::RecentActivity;
use dnc_imports::ImportsApi;

/// The inputs that a router resolves at startup, in addition to its settings.
#[derive(Default)]
pub struct Startup {
    /// Encrypts provider keys and webhook secrets.
    pub secrets: Secrets,
    /// A cluster admin's key that is valid without the catalog.
    pub admin_key: Option<ApiKey>,
    pub tokens: Option<TokenVerifier>,
    /// The gRPC address, which identifies this router when it claims a list sync.
    pub address: String,
    /// See [`Context::predecessor_search_done`].
    pub predecessor_search_done: CancellationToken,
    pub tls: dnc_tls::Tls,
}

/// A router's services, and handles to those that take part in its startup or shutdown.
pub struct Services {
    pub context: Arc<Context>,
    pub all: Vec<Arc<dyn Service>>,
    pub audit: Audit,
    pub backups: Backups,
    pub counters: CheckCounters,
    pub events: Events,
    pub lists: Arc<ListsApi>,
    pub opt_outs: Arc<OptOutsApi>,
    has_console: bool,
}

impl Services {
    /// Builds the services. Nothing runs yet.
    pub fn new(cluster: SharedCluster, options: &Options, startup: Startup) -> Result<Self, dnc_audit::Error> {
        let Startup { secrets, admin_key, tokens, address, predecessor_search_done, tls } = startup;
        let (stop, counters, list_options) =
            (CancellationToken::new(), CheckCounters::default(), Arc::new(options.lists()));
        let audit =
            Audit::new(cluster.clone(), &options.audit, stop.clone()).with_archive(&options.audit, &options.sync)?;
        let events = Events::new(cluster.clone(), &options.events, stop.clone());
        let reports = Reports::new(cluster.clone(), counters.clone(), options.write_deadline());
        let suppressions = Suppressions::new(cluster.clone(), options.write_deadline()).with_counters(counters.clone());
        let exemptions = Exemptions::new(cluster.clone(), options.write_deadline()).sharing_limiter_with(&suppressions);
        let due_counts = dnc_operate::DueCounts::new(exemptions.clone());
        let webhooks = Webhooks::new(events.clone(), suppressions.clone()).with_secrets(secrets.clone());
        let backups = Backups::new(cluster.clone(), Arc::clone(&list_options), options.backup.clone(), stop.clone());
        let imports = Imports::new(cluster.clone(), Arc::clone(&list_options), stop.clone());
        let syncs = Syncs::new(cluster.clone(), imports.clone(), list_options, secrets.clone(), stop.clone())
            .with_address(&address);

        let mut settings = options.api_settings();
        // HSTS would make a browser's warning about the cluster's own CA final.
        settings.sends_hsts |= tls.has_supplied_certificate(options.server.is_some());
        let alerts = Alerts::new(secrets.clone(), &options.events);
        let url = options.server.as_ref().and_then(|dir| dir.url());
        let mailer = AccountMailer { alerts: alerts.clone(), cluster: cluster.clone(), url };
        let users = Users::new(cluster.clone(), secrets.clone(), Arc::new(mailer));
        let results = if options.is_drill { None } else { ResultStore::open(&options.scrub_results, &options.sync)? };
        let observed_backups = backups.clone();
        let backup_observer = Arc::new(move |problem| observed_backups.set_lead_list_problem(problem));
        let scrubs = Arc::new(ScrubApi::new(&cluster, results, options.write_deadline(), backup_observer));
        let lists = Arc::new(ListsApi { registries: Registries::new(cluster.clone(), secrets), imports, syncs });
        let opt_outs = Arc::new(OptOutsApi {
            suppressions: suppressions.clone(),
            exemptions: exemptions.clone(),
            rules: Rules::new(cluster.clone()),
            scrub_results: scrubs.erasable_files(),
        });
        let compliance =
            ComplianceService::new(cluster.clone(), audit.clone(), suppressions.clone(), &options.spool_dir);
        let activity = Arc::new(RecentActivity {
            reports: reports.clone(),
            history: suppressions.history(),
            reviews: Reviews::new(suppressions.clone()),
            compliance: compliance.clone(),
        });
        let all: Vec<Arc<dyn Service>> = vec![
            lists.clone(),
            opt_outs.clone(),
            Arc::new(HistoryApi { history: suppressions.history() }),
            Arc::new(ImportsApi {
                suppressions: suppressions.clone(),
                exemptions: exemptions.clone(),
                notes: Arc::new(compliance.clone()),
            }),
            scrubs,
            Arc::new(TenantsApi {
                tenants: Tenants::new(cluster.clone()).in_server(options.server.is_some()),
                keys: ApiKeys::new(cluster.clone()),
                users: users.clone(),
                rollouts: Rollouts::new(cluster.clone(), reports.clone()),
                exemptions,
            }),
            Arc::new(EventsApi {
                events: events.clone(),
                webhooks: webhooks.clone(),
                reviews: Reviews::new(suppressions.clone()),
            }),
            Arc::new(AuditApi { audit: audit.clone() }),
            Arc::new(ComplianceApi { compliance, reports: reports.clone(), suppressions: suppressions.clone() }),
            Arc::new(ReportsApi { reports }),
            Arc::new(BackupApi { backups: backups.clone(), location: options.backup.place.clone() }),
            Arc::new(OperateApi {
                due_counts,
                activity,
                acknowledgments: Default::default(),
                catalog_size: Default::default(),
                admin: ClusterAdmin::new(cluster.clone()),
                audit: audit.clone(),
                backups: backups.clone(),
                webhooks,
                alerts,
                tls,
                server: options.server.clone(),
            }),
            Arc::new(StandaloneApi {
                dir: options.server.clone(),
                remote: options.sync.clone(),
                backups: backups.clone(),
                suppressions,
                users,
            }),
        ];

        let auth = AuthSettings {
            mode: options.authentication,
            admin_key,
            tokens,
            tenant_limits: options.tenant_limits.clone(),
            trusted_proxies: options.trusted_proxies.clone(),
        };
        let outputs =
            Outputs { audit: Arc::new(audit.clone()), events: Arc::new(events.clone()), counters: counters.clone() };
        let context = Arc::new(Context {
            pipeline: Pipeline::new(cluster.clone(), options.limits(), auth, outputs),
            settings,
            upload_slots: FairSemaphore::new(options.max_uploads),
            uploads: Default::default(),
            cluster,
            stop,
            predecessor_search_done,
        });
        Ok(Self { context, all, audit, backups, counters, events, lists, opt_outs, has_console: options.console })
    }

    /// The REST API and the console.
    pub fn rest(&self, metrics: rest::MetricsRenderer) -> rest::App {
        let console = self.has_console.then(dnc_console::routes).unwrap_or_default();
        rest::router(Arc::clone(&self.context), &self.all, metrics, console)
    }
}

#[cfg(test)]
mod tests {
    use dnc_cluster::testing::FakeCluster;
    use dnc_core::catalog::tenant::DEFAULT_TENANT_ID as TENANT;
    use dnc_core::shard::command::ShardCommand;
    use dnc_proto::v1;

    use super::*;

    #[tokio::test]
    async fn bulk_exemptions_use_smaller_commands_after_a_single_opt_out() {
        let fake = FakeCluster::bootstrapped();
        let opt_outs = crate::testing::services(&fake, Options::default(), None).opt_outs;
        // All numbers differ only in their last 4 digits (`line`), so they are in one shard. `ground` is the
        // exemption's basis.
        let grant_request = |line: u32| v1::GrantExemptionRequest {
            phone_number: format!("201555{line:04}"),
            ground: "purchase".into(),
            since: "2026-01-31".into(),
            granted_by: "crm".into(),
            ..Default::default()
        };
        let last_command_size = async |lines: std::ops::Range<u32>| {
            let (items, source) = (lines.map(grant_request).collect(), "shop".into());
            let bulk = v1::BulkGrantExemptionsRequest { items, source, ..Default::default() };
            opt_outs.exemptions.grant_bulk(TENANT, bulk).await.expect("granted");
            match fake.written().pop() {
                Some((_, ShardCommand::GrantMany { grants, .. })) => grants.len(),
                other => panic!("{other:?}"),
            }
        };
        assert_eq!(last_command_size(0..128).await, 128);
        let opt_out = v1::AddSuppressionRequest {
            phone_number: "2125550100".into(),
            reason: "asked".into(),
            added_by: "agent".into(),
            ..Default::default()
        };
        opt_outs.suppressions.add(TENANT, opt_out).await.expect("added");
        assert_eq!(last_command_size(128..256).await, 32);
    }
}
