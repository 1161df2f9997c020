//! The catalog as a replicated state machine: every voter applies the same changes to the same catalog.

use std::sync::Arc;

use dnc_consensus::{ApplyTransaction, Keyspace, LogPosition, MachineError, StateMachine};
use dnc_core::base::release;
use dnc_core::catalog::{Catalog, CatalogRejection, Decision, OpenCatalogError};
use dnc_core::codec::{self, CodecError};
use parking_lot::Mutex;

use crate::published_catalog::PublishedCatalog;
use crate::stored::{Layout, LoadError, Writes};

/// Applies committed changes and publishes the resulting catalogs.
pub struct CatalogMachine {
    published: Arc<PublishedCatalog>,
    /// The catalog's storage layout. Changes are applied one at a time.
    layout: Mutex<Layout>,
}

// === impl CatalogMachine ===

impl CatalogMachine {
    /// Creates a state machine that publishes each new catalog to `published`.
    pub fn new(published: Arc<PublishedCatalog>) -> Self {
        Self { published, layout: Mutex::default() }
    }

    fn catalog_error(&self, error: OpenCatalogError) -> MachineError {
        if let OpenCatalogError::TooOld(too_old) = error {
            self.published.mark_too_old(too_old);
        }
        MachineError::new(error)
    }
}

impl StateMachine for CatalogMachine {
    fn load(&self, state: &Keyspace) -> Result<(), MachineError> {
        let (catalog, layout) = Layout::load(state).map_err(|error| match error {
            LoadError::Machine(error) => error,
            LoadError::Catalog(error) => self.catalog_error(error),
        })?;
        *self.layout.lock() = layout;
        self.published.replace(catalog);
        Ok(())
    }

    fn apply(&self, command: &[u8], tx: &mut ApplyTransaction<'_>) -> Result<Vec<u8>, MachineError> {
        let mut layout = self.layout.lock();
        // A change that this release cannot decode must stop the replica, which would diverge if it skipped the change.
        let (decision, changed) =
            evaluate_change(&self.published.catalog(), *layout, command).map_err(MachineError::new)?;
        if let Some((catalog, writes)) = changed {
            release::ensure_supported(catalog.level).map_err(|error| self.catalog_error(error.into()))?;
            writes.apply_to(tx);
            tx.commit()?;
            *layout = writes.layout;
            self.published.publish(catalog, command.to_vec());
        }
        Ok(codec::encode(&decision))
    }

    // The meta group never serves unapplied log entries, so these hooks do nothing.

    fn appended(&self, _position: LogPosition, _command: &[u8]) {}

    fn truncated(&self, _after_index: u64) {}

    fn applied(&self, _position: LogPosition) {}
}

/// A decision, with the new catalog and its writes if the catalog changed.
type ApplyOutcome = (Decision, Option<(Catalog, Writes)>);

/// Applies a change to a copy of `before`, and enforces the size limit.
fn evaluate_change(before: &Catalog, layout: Layout, command: &[u8]) -> Result<ApplyOutcome, CodecError> {
    let mut catalog = before.clone();
    let decision = catalog.apply_encoded(command)?;
    if catalog.revision == before.revision {
        return Ok((decision, None));
    }
    let writes = layout.writes(before, &mut catalog);
    if writes.bytes > catalog.max_bytes() {
        let full = CatalogRejection::Full("bytes".into());
        return Ok((Decision::Rejected(full), None));
    }
    Ok((decision, Some((catalog, writes))))
}

#[cfg(test)]
mod tests {
    use super::*;
    use dnc_core::catalog::testing::{CONFIG, CatalogBuilder};
    use dnc_core::catalog::{BootstrapConfig, Change, NodeAddresses};

    fn register(incarnation: u128, zone: String) -> Vec<u8> {
        codec::encode(&Change::RegisterNode {
            incarnation,
            addresses: NodeAddresses { service: "a:1".into(), raft: "a:2".into() },
            zone,
            release: Default::default(),
        })
    }

    #[test]
    fn a_change_without_effect_writes_nothing() {
        let catalog = Catalog::default();
        let (decision, changed) =
            evaluate_change(&catalog, Layout::default(), &register(1, "z".into())).expect("the change should decode");
        assert_eq!(decision, Decision::Rejected(CatalogRejection::NotBootstrapped));
        assert!(changed.is_none());
    }

    #[test]
    fn change_beyond_size_limit_is_rejected() {
        let catalog = CatalogBuilder::new(BootstrapConfig { shards: 16, ..CONFIG }).build();
        let (decision, changed) =
            evaluate_change(&catalog, Layout::default(), &register(1, "z".repeat(catalog.max_bytes())))
                .expect("the change should decode");
        assert_eq!(decision, Decision::Rejected(CatalogRejection::Full("bytes".into())));
        assert!(changed.is_none());
        let (decision, changed) =
            evaluate_change(&catalog, Layout::default(), &register(1, "z".into())).expect("the change should decode");
        assert_eq!(decision, Decision::Node { id: 1, revision: 2 });
        assert_eq!(changed.expect("changed").0.nodes.len(), 1);
    }
}
