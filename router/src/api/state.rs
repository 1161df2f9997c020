//! What both APIs stand on.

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
use tokio_util::sync::CancellationToken;

use super::checks::Checks;
use crate::admission::Admission;
use crate::authentication::Authentication;
use crate::authentication::jwt::Tokens;
use crate::options::Options;

/// The rooms that answer requests. Clones share them.
#[derive(Clone)]
pub struct State {
    /// The cluster below.
    pub cluster: SharedCluster,
    /// Checks.
    pub checks: Checks,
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
    /// Who calls.
    pub authentication: Authentication,
    /// What is taken in at once.
    pub admission: Admission,
    /// Syncs.
    pub syncs: Syncs,
    /// Limits.
    pub options: Arc<Options>,
    /// Says that the router stops: what could go on for long ends.
    pub stop: CancellationToken,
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
        let audit = Audit::new(cluster.clone(), &options.audit, stop.clone());
        let checks = Checks::new(cluster.clone(), options.deadline());
        let events = Events::new(cluster.clone(), &options.events, stop.clone());
        let reports = Reports::new(cluster.clone(), counting.clone(), options.write_deadline());
        let suppressions = Suppressions::new(cluster.clone(), options.write_deadline()).counted_by(counting.clone());
        let exemptions = Exemptions::new(cluster.clone(), options.write_deadline()).beside(&suppressions);
        Self {
            checks: checks
                .counted_by(counting.clone())
                .recorded_by(audit.recorder().clone())
                .told_to(events.taps().clone()),
            audit,
            webhooks: Webhooks::new(events.clone(), suppressions.clone()),
            events,
            violations: Violations::new(cluster.clone()),
            rollouts: Rollouts::new(cluster.clone(), reports.clone()),
            reports,
            admission: Admission::new(&options, cluster.clone()),
            suppressions,
            registries: Registries::new(cluster.clone(), secrets),
            tenants: Tenants::new(cluster.clone()),
            keys: ApiKeys::new(cluster.clone()),
            rules: Rules::new(cluster.clone()),
            authentication: Authentication::new(&options, None, None, cluster.clone()),
            operators: Operators::new(cluster.clone()),
            backups: Backups::new(cluster.clone(), lists, options.backup.clone(), stop.clone()),
            counting,
            exemptions,
            imports,
            syncs,
            cluster,
            options,
            stop,
        }
    }

    /// The same rooms, with what seals and opens keys of providers and secrets of webhooks.
    pub fn with_secrets(self, secrets: Secrets) -> Self {
        let registries = Registries::new(self.cluster.clone(), secrets.clone());
        let syncs = self.syncs.clone().with_secrets(secrets.clone());
        Self { registries, syncs, webhooks: self.webhooks.clone().with_secrets(secrets), ..self }
    }

    /// The same rooms, with the archive of the audit log if the settings name one.
    pub fn with_archive(self) -> Result<Self, dnc_audit::Error> {
        Ok(Self { audit: self.audit.with_archive(&self.options.audit, &self.options.sync)?, ..self })
    }

    /// The same rooms, for whoever has this key or one of these tokens, too.
    pub fn open_to(self, key: Option<ApiKey>, tokens: Option<Tokens>) -> Self {
        let authentication = Authentication::new(&self.options, key, tokens, self.cluster.clone());
        Self { authentication, ..self }
    }

    /// The same rooms, of a router that listens there.
    pub fn on_router(self, address: &str) -> Self {
        Self { syncs: self.syncs.clone().on_router(address), ..self }
    }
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
                Some((_, ShardCommand::GrantMany { grants })) => grants.len(),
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
