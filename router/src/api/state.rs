//! The services behind both APIs.

use std::ops::Deref;
use std::sync::Arc;

use dnc_admin::backup::Backups;
use dnc_admin::keys::ApiKeys;
use dnc_admin::operate::Operators;
use dnc_admin::report::Reports;
use dnc_admin::rollout::Rollouts;
use dnc_admin::tenants::Tenants;
use dnc_audit::Audit;
use dnc_cluster::SharedCluster;
use dnc_cluster::counting::CheckCounters;
use dnc_cluster::shares::Shares;
use dnc_core::access::ApiKey;
use dnc_events::webhooks::Webhooks;
use dnc_events::{Events, Violations};
use dnc_keyring::secrets::Secrets;
use dnc_lists::import::Imports;
use dnc_lists::registries::Registries;
use dnc_lists::sync::Syncs;
use dnc_optouts::exempt::Exemptions;
use dnc_optouts::rules::Rules;
use dnc_optouts::suppress::Suppressions;
use dnc_pipeline::jwt::Tokens;
use dnc_pipeline::{AuthSettings, Limits, Outputs, Pipeline};
use tokio_util::sync::CancellationToken;

use crate::options::Options;

/// A shared handle to the [`Services`]. It is cloned several times for each request, so it must stay a single pointer.
#[derive(Clone)]
pub struct State(Arc<Services>);

/// The services that handle requests.
#[derive(Clone)]
pub struct Services {
    /// The cluster below.
    pub cluster: SharedCluster,
    /// Authentication, admission and checks.
    pub pipeline: Pipeline,
    /// Opt-outs.
    pub suppressions: Suppressions,
    /// Exemptions.
    pub exemptions: Exemptions,
    /// Registries.
    pub registries: Registries,
    /// Tenants.
    pub tenants: Tenants,
    /// API keys.
    pub keys: ApiKeys,
    /// Rules.
    pub rules: Rules,
    /// Imports.
    pub imports: Imports,
    /// What was checked, and what is held.
    pub reports: Reports,
    /// What operators see and do.
    pub operators: Operators,
    /// Backups.
    pub backups: Backups,
    /// The audit log.
    pub audit: Audit,
    /// Events for subscribers.
    pub events: Events,
    /// Takes what the gate finds.
    pub violations: Violations,
    /// Webhooks.
    pub webhooks: Webhooks,
    /// Rollouts of the gate.
    pub rollouts: Rollouts,
    /// Counts for the reports.
    pub counting: CheckCounters,
    /// Syncs.
    pub syncs: Syncs,
    /// The uploads that may be processed concurrently.
    pub upload_slots: Arc<Shares>,
    /// Limits.
    pub options: Arc<Options>,
    /// Says that the router stops: what could go on for long ends.
    pub stop: CancellationToken,
    /// Cancelled when the search for a predecessor has finished, if this router searches.
    looked: Option<CancellationToken>,
}

// === impl State ===

impl State {
    /// The rooms over this cluster, until `stop`.
    pub fn new(cluster: SharedCluster, options: Arc<Options>, stop: CancellationToken) -> Self {
        let counting = CheckCounters::default();
        let lists = Arc::new(options.lists());
        let imports = Imports::new(cluster.clone(), Arc::clone(&lists), stop.clone());
        let (secrets, ended) = (Secrets::default(), stop.clone());
        let syncs = Syncs::new(cluster.clone(), imports.clone(), Arc::clone(&lists), secrets.clone(), ended);
        let audit = Audit::new(cluster.clone(), &options.audit, stop.clone()).with_spool_dir(&options.spool_dir);
        let violations = Violations::new(cluster.clone());
        let events = Events::new(cluster.clone(), &options.events, stop.clone());
        let reports = Reports::new(cluster.clone(), counting.clone(), options.write_deadline());
        let suppressions = Suppressions::new(cluster.clone(), options.write_deadline()).counted_by(counting.clone());
        let exemptions = Exemptions::new(cluster.clone(), options.write_deadline()).beside(&suppressions);
        let outputs = outputs(&audit, &events, &violations, &counting);
        Self(Arc::new(Services {
            pipeline: pipeline(&cluster, &options, None, None, outputs),
            audit,
            webhooks: Webhooks::new(events.clone(), suppressions.clone()),
            events,
            violations,
            rollouts: Rollouts::new(cluster.clone(), reports.clone()),
            reports,
            suppressions,
            registries: Registries::new(cluster.clone(), secrets),
            tenants: Tenants::new(cluster.clone()),
            keys: ApiKeys::new(cluster.clone()),
            rules: Rules::new(cluster.clone()),
            operators: Operators::new(cluster.clone()),
            backups: Backups::new(cluster.clone(), lists, options.backup.clone(), stop.clone()),
            upload_slots: Shares::new(options.max_uploads),
            counting,
            exemptions,
            imports,
            syncs,
            cluster,
            options,
            stop,
            looked: None,
        }))
    }

    /// Adds the key that encrypts provider keys and webhook secrets.
    pub fn with_secrets(mut self, secrets: Secrets) -> Self {
        let services = Arc::make_mut(&mut self.0);
        services.registries = Registries::new(services.cluster.clone(), secrets.clone());
        services.syncs = services.syncs.clone().with_secrets(secrets.clone());
        services.webhooks = services.webhooks.clone().with_secrets(secrets);
        self
    }

    /// Adds the audit archive, if the settings name one.
    pub fn with_archive(mut self) -> Result<Self, dnc_audit::Error> {
        let audit = self.audit.clone().with_archive(&self.options.audit, &self.options.sync)?;
        Arc::make_mut(&mut self.0).audit = audit;
        Ok(self)
    }

    /// Also accepts this admin key and these tokens.
    pub fn open_to(mut self, key: Option<ApiKey>, tokens: Option<Tokens>) -> Self {
        let outputs = outputs(&self.audit, &self.events, &self.violations, &self.counting);
        let pipeline = pipeline(&self.cluster, &self.options, key, tokens, outputs);
        Arc::make_mut(&mut self.0).pipeline = pipeline;
        self
    }

    /// Delays readiness until the search for a predecessor has finished.
    pub fn ready_after(mut self, looked: CancellationToken) -> Self {
        Arc::make_mut(&mut self.0).looked = Some(looked);
        self
    }

    /// Whether the search for a predecessor has finished.
    pub fn has_looked(&self) -> bool {
        self.looked.as_ref().is_none_or(CancellationToken::is_cancelled)
    }

    /// Whether this router has finished starting.
    pub fn is_ready(&self) -> bool {
        self.has_looked()
            && dnc_cluster::can_answer(&self.cluster.known().catalog)
            && self.cluster.knows_time()
            && self.audit.is_ready()
    }

    /// Sets the address under which this router claims syncs.
    pub fn on_router(mut self, address: &str) -> Self {
        let syncs = self.syncs.clone().on_router(address);
        Arc::make_mut(&mut self.0).syncs = syncs;
        self
    }
}

impl Deref for State {
    type Target = Services;

    fn deref(&self) -> &Services {
        &self.0
    }
}

fn outputs(audit: &Audit, events: &Events, violations: &Violations, counters: &CheckCounters) -> Outputs {
    let (audit, taps) = (audit.clone(), events.taps().clone());
    Outputs { audit, taps, violations: violations.clone(), counters: counters.clone() }
}

fn pipeline(
    cluster: &SharedCluster,
    options: &Options,
    admin_key: Option<ApiKey>,
    tokens: Option<Tokens>,
    outputs: Outputs,
) -> Pipeline {
    let &Options { max_in_flight, max_connections, max_bulk_grpc, max_bulk_rest, authentication: mode, .. } = options;
    let (deadline, max_request_memory) = (options.deadline(), options.request_memory());
    let limits = Limits { deadline, max_in_flight, max_request_memory, max_connections, max_bulk_grpc, max_bulk_rest };
    let auth = AuthSettings { mode, admin_key, tokens, tenant_limits: options.tenant_limits.clone() };
    Pipeline::new(cluster.clone(), limits, auth, outputs)
}

#[cfg(test)]
mod tests {
    use dnc_cluster::testing::Fake;
    use dnc_core::command::ShardCommand;
    use dnc_core::tenant::DEFAULT_TENANT_ID as TENANT;
    use dnc_proto::v1;

    use super::*;

    #[tokio::test]
    async fn a_bulk_of_exemptions_makes_room_for_single_opt_outs() {
        let fake = Fake::founded();
        let state = State::new(fake.shared(), Arc::default(), CancellationToken::new());
        // All of one block, and so of one shard.
        let customer = |line: u32| v1::GrantExemptionRequest {
            phone_number: format!("201555{line:04}"),
            ground: "purchase".into(),
            since: "2026-01-31".into(),
            granted_by: "crm".into(),
            ..Default::default()
        };
        let last_command = async |lines: std::ops::Range<u32>| {
            let (items, source) = (lines.map(customer).collect(), "shop".into());
            let bulk = v1::BulkGrantExemptionsRequest { items, source, ..Default::default() };
            state.exemptions.grant_bulk(TENANT, bulk).await.expect("granted");
            match fake.written().pop() {
                Some((_, ShardCommand::GrantMany { grants, .. })) => grants.len(),
                other => panic!("{other:?}"),
            }
        };
        assert_eq!(last_command(0..128).await, 128);
        let opt_out = v1::AddSuppressionRequest {
            phone_number: "2125550100".into(),
            reason: "asked".into(),
            added_by: "agent".into(),
            ..Default::default()
        };
        state.suppressions.add(TENANT, opt_out).await.expect("added");
        assert_eq!(last_command(128..256).await, 32);
    }
}
