//! The meta leader's setup loop: it bootstraps the catalog, creates the initial registries, and assigns the shards to
//! nodes once enough have joined.
//!
//! [`next_step`] derives the next change from the catalog alone, and the loop proposes one change at a time. Changes
//! are idempotent, so a leader that has not applied its whole log yet does no harm.

use std::future::Future;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use dnc_consensus::Group;
use dnc_core::base::ids::RequestId;
use dnc_core::catalog::placement::{self, Candidate};
use dnc_core::catalog::{BootstrapConfig, Catalog, Change, Decision, NewRegistry};
use dnc_core::codec;
use dnc_core::registry::{RegistryKind, Settings};
use tokio::time::timeout;
use tracing::{info, warn};

use crate::published_catalog::PublishedCatalog;

/// How often leadership is checked. A catalog change wakes the loop immediately.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
const PROPOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// The local voter, clock and ID source, as the leader's loops use them.
pub trait VoterContext {
    /// Whether this voter believes that it is the leader.
    fn is_leader(&self) -> bool;

    /// The catalog as this voter has applied it.
    fn catalog(&self) -> Arc<Catalog>;

    /// Proposes a change without retries, and logs the outcome.
    fn propose(&self, change: &Change) -> impl Future<Output = ()>;

    /// The current Unix time in milliseconds.
    fn now_ms(&self) -> u64;

    /// Generates a unique ID.
    fn new_id(&self) -> RequestId;
}

/// The meta voter that runs in this process.
pub(crate) struct LocalVoter<'a> {
    pub(crate) group: &'a Group,
    pub(crate) published: &'a PublishedCatalog,
}

// === impl LocalVoter ===

impl VoterContext for LocalVoter<'_> {
    fn is_leader(&self) -> bool {
        self.group.is_leader()
    }

    fn catalog(&self) -> Arc<Catalog> {
        self.published.catalog()
    }

    async fn propose(&self, change: &Change) {
        propose(self.group, change).await;
    }

    fn now_ms(&self) -> u64 {
        let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        u64::try_from(since_epoch.as_millis()).unwrap_or(u64::MAX)
    }

    fn new_id(&self) -> RequestId {
        RequestId(rand::random())
    }
}

/// The next setup change that the catalog needs. `config` is used only if the cluster is not bootstrapped yet.
pub fn next_step(catalog: &Catalog, config: &BootstrapConfig) -> Option<Change> {
    let Some(bootstrap) = &catalog.bootstrap else {
        return Some(Change::Bootstrap(config.clone()));
    };
    let initial_registries = [("federal", RegistryKind::Federal, "US"), ("internal", RegistryKind::Internal, "")];
    for (name, kind, jurisdiction) in initial_registries {
        // A restore gets its registries from the backup.
        if catalog.registry_named(name).is_none() && catalog.restoring.is_none() {
            return Some(Change::CreateRegistry(NewRegistry {
                name: name.into(),
                kind,
                owner: None,
                settings: Settings { jurisdiction: jurisdiction.into(), ..Settings::default() },
                now_ms: 0,
            }));
        }
    }
    if !catalog.shard_map.replicas.is_empty() {
        return None;
    }
    // A node that lost its data directory is registered twice, but must count once.
    let with_addresses = catalog.nodes.values().filter(|node| node.has_addresses());
    let candidates: Vec<Candidate> =
        with_addresses.map(|node| Candidate { node: node.id, zone: node.zone.clone() }).collect();
    if candidates.len() < bootstrap.initial_nodes as usize {
        return None;
    }
    placement::plan(&candidates, bootstrap.shards, bootstrap.replication).ok().map(Change::PlaceShards)
}

/// Proposes the setup changes whenever this voter is the leader. Never returns.
pub(crate) async fn run(group: &Group, published: &PublishedCatalog, config: &BootstrapConfig) {
    let mut revisions = published.revisions();
    loop {
        revisions.borrow_and_update();
        let is_leader = group.is_leader();
        metrics::gauge!("dnc_meta_is_leader", "voter" => published.voter_label().to_owned())
            .set(f64::from(u8::from(is_leader)));
        if is_leader && let Some(change) = next_step(&published.catalog(), config) {
            propose(group, &change).await;
        }
        // This is also the delay after a failed or rejected proposal. Only a catalog change cuts it short.
        let _ = timeout(POLL_INTERVAL, revisions.changed()).await;
    }
}

/// Proposes a change without retries, and logs the outcome.
pub(crate) async fn propose(group: &Group, change: &Change) {
    let step = match change {
        Change::Bootstrap(_) => "bootstrap the cluster",
        Change::CreateRegistry { .. } => "create an initial registry",
        Change::PlaceShards(_) => "place the shards",
        Change::AdoptPlan { .. } => "plan to rebuild or move replicas",
        Change::GrantRepair { .. } => "approve discarding a corrupt node's data",
        Change::RetireNode { .. } => "retire a corrupt node",
        Change::FinishMove { .. } => "finish a move",
        Change::DropMove { .. } => "drop a move",
        Change::RaiseLevel { .. } => "raise the cluster's feature level",
        _ => "change the catalog",
    };
    match group.write(codec::encode(change), PROPOSE_TIMEOUT).await {
        Ok((_, reply)) => match codec::decode::<Decision>(&reply) {
            Ok(Decision::Rejected(reason)) => warn!(step, why = %reason, "reconciler step rejected"),
            Ok(_) => info!(step, "reconciler step completed"),
            Err(error) => warn!(step, %error, "failed to decode the result of a reconciler step"),
        },
        Err(error) => warn!(step, %error, "reconciler step not confirmed"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use dnc_core::base::ids::RequestId;
    use dnc_core::catalog::testing::{apply_ok, register_node};
    use std::collections::BTreeSet;

    fn bootstrap_config() -> BootstrapConfig {
        BootstrapConfig { cluster: 7, log_key: [1; 32], shards: 16, replication: 3, initial_nodes: 3 }
    }

    fn apply_all_steps(catalog: &mut Catalog) -> usize {
        let mut steps = 0;
        while let Some(change) = next_step(catalog, &bootstrap_config()) {
            apply_ok(catalog, change);
            steps += 1;
            assert!(steps < 10, "the steps should converge");
        }
        steps
    }

    fn join(catalog: &mut Catalog, incarnation: u128) {
        catalog.apply(register_node(incarnation, &incarnation.to_string()));
    }

    #[test]
    fn empty_catalog_bootstraps_with_two_registries() {
        let mut catalog = Catalog::default();
        assert_eq!(apply_all_steps(&mut catalog), 3);
        assert_eq!(catalog.bootstrap, Some(bootstrap_config()));
        let federal = catalog.registry_named("federal").expect("created");
        assert_eq!(federal.kind, RegistryKind::Federal);
        assert_eq!((federal.settings.jurisdiction.as_str(), federal.settings.max_age_days), ("US", 31));
        let internal = catalog.registry_named("internal").expect("created");
        assert_eq!(internal.kind, RegistryKind::Internal);
        assert!(catalog.shard_map.replicas.is_empty());
    }

    #[test]
    fn shards_are_placed_once_when_enough_nodes_have_joined() {
        let mut catalog = Catalog::default();
        apply_all_steps(&mut catalog);
        join(&mut catalog, 1);
        join(&mut catalog, 2);
        assert_eq!(apply_all_steps(&mut catalog), 0);
        join(&mut catalog, 3);
        assert_eq!(apply_all_steps(&mut catalog), 1);
        assert_eq!(catalog.shard_map.shards(), 16);
        for replicas in &catalog.shard_map.replicas {
            assert_eq!(replicas.iter().collect::<BTreeSet<_>>().len(), 3);
        }
        join(&mut catalog, 4);
        assert_eq!(apply_all_steps(&mut catalog), 0);
    }

    #[test]
    fn node_with_lost_dir_counts_once() {
        let mut catalog = Catalog::default();
        apply_all_steps(&mut catalog);
        join(&mut catalog, 1);
        join(&mut catalog, 2);
        catalog.apply(Change::RegisterNode {
            incarnation: 3,
            addresses: catalog.nodes[&2].addresses.clone(),
            zone: "2".into(),
            release: Default::default(),
        });
        assert_eq!((catalog.nodes.len(), apply_all_steps(&mut catalog)), (3, 0));
        join(&mut catalog, 4);
        assert_eq!(apply_all_steps(&mut catalog), 1);
        assert!(catalog.shard_map.replicas.iter().flatten().all(|node| *node != 2));
    }

    #[test]
    fn no_initial_registries_during_restore() {
        let mut catalog = Catalog::default();
        apply_all_steps(&mut catalog);
        let decision = catalog.apply(Change::BeginRestore { backup: RequestId(5) });
        assert!(matches!(decision, Decision::Done { .. }), "{decision:?}");
        assert_eq!((apply_all_steps(&mut catalog), catalog.registries.len()), (0, 0));
    }

    #[test]
    fn config_is_ignored_after_bootstrap() {
        let mut catalog = Catalog::default();
        apply_all_steps(&mut catalog);
        let before = catalog.clone();
        let other = BootstrapConfig { shards: 64, ..bootstrap_config() };
        assert_eq!(next_step(&catalog, &other), None);
        assert_eq!(catalog, before);
    }
}
