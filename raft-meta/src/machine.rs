//! The catalog as a replicated state machine: every voter applies the same changes to the same catalog.

use std::sync::Arc;

use dnc_consensus::{Keyspace, LogPosition, Machine, MachineError, Transition};
use dnc_core::catalog::{Catalog, Decision, Refusal};
use dnc_core::codec::{self, CodecError};
use dnc_core::release::{self, NoCatalog};
use parking_lot::Mutex;

use crate::published_catalog::PublishedCatalog;
use crate::stored::{Layout, NotRead, Writes};

/// A change that would make the encoded catalog larger is refused, by every voter alike: part of the state machine, not to be changed alone.
const MAX_CATALOG_BYTES: usize = 24 << 20;

/// Applies changes and publishes what comes of them.
pub struct CatalogMachine {
    published: Arc<PublishedCatalog>,
    /// How the catalog lies in the state. Changes come one at a time.
    layout: Mutex<Layout>,
}

// === impl CatalogMachine ===

impl CatalogMachine {
    /// A machine that publishes what it decides here.
    pub fn new(published: Arc<PublishedCatalog>) -> Self {
        Self { published, layout: Mutex::default() }
    }

    fn refuse(&self, why: NoCatalog) -> MachineError {
        if let NoCatalog::TooOld(too_old) = why {
            self.published.outlived(too_old);
        }
        MachineError::new(why)
    }
}

impl Machine for CatalogMachine {
    fn load(&self, state: &Keyspace) -> Result<(), MachineError> {
        let (catalog, layout) = Layout::load(state).map_err(|why| match why {
            NotRead::Machine(why) => why,
            NotRead::Catalog(why) => self.refuse(why),
        })?;
        *self.layout.lock() = layout;
        self.published.replace(catalog);
        Ok(())
    }

    fn apply(&self, command: &[u8], tx: &mut Transition<'_>) -> Result<Vec<u8>, MachineError> {
        let mut layout = self.layout.lock();
        // A change that this release cannot read must stop the replica: to skip it is to differ.
        let (decision, changed) = decide(&self.published.catalog(), *layout, command).map_err(MachineError::new)?;
        if let Some((catalog, writes)) = changed {
            release::check(catalog.level).map_err(|why| self.refuse(why.into()))?;
            writes.put(tx);
            tx.commit()?;
            *layout = writes.layout;
            self.published.publish(catalog, command.to_vec());
        }
        Ok(codec::encode(&decision))
    }

    // Nobody asks the meta group for what is in its log and not applied yet.

    fn appended(&self, _at: LogPosition, _command: &[u8]) {}

    fn truncated(&self, _after_index: u64) {}

    fn applied(&self, _at: LogPosition) {}
}

/// A decision, and what it changes.
type Decided = (Decision, Option<(Catalog, Writes)>);

/// What comes of a change: the decision, and the catalog with what is to be written if it changed.
fn decide(before: &Catalog, layout: Layout, command: &[u8]) -> Result<Decided, CodecError> {
    let mut catalog = before.clone();
    let decision = catalog.apply_encoded(command)?;
    if catalog.revision == before.revision {
        return Ok((decision, None));
    }
    let writes = layout.writes(before, &mut catalog);
    if writes.bytes > MAX_CATALOG_BYTES {
        let full = Refusal::Full("bytes".into());
        return Ok((Decision::Refused(full), None));
    }
    Ok((decision, Some((catalog, writes))))
}

#[cfg(test)]
mod tests {
    use super::*;
    use dnc_core::catalog::{Change, Founding, NodeAddresses};

    fn register(incarnation: u128, zone: String) -> Vec<u8> {
        codec::encode(&Change::RegisterNode {
            incarnation,
            addresses: NodeAddresses { service: "a:1".into(), raft: "a:2".into() },
            zone,
            runs: Default::default(),
        })
    }

    #[test]
    fn a_change_without_effect_writes_nothing() {
        let catalog = Catalog::default();
        let (decision, changed) = decide(&catalog, Layout::default(), &register(1, "z".into())).expect("reads");
        assert_eq!(decision, Decision::Refused(Refusal::NotFounded));
        assert!(changed.is_none());
    }

    #[test]
    fn a_catalog_that_would_grow_too_large_is_refused_and_stays_as_it_is() {
        let mut catalog = Catalog::default();
        catalog.apply(Change::Found(Founding {
            cluster: 1,
            log_key: [0; 32],
            shards: 16,
            replication: 3,
            initial_nodes: 3,
        }));
        let (decision, changed) =
            decide(&catalog, Layout::default(), &register(1, "z".repeat(MAX_CATALOG_BYTES))).expect("reads");
        assert_eq!(decision, Decision::Refused(Refusal::Full("bytes".into())));
        assert!(changed.is_none());
        let (decision, changed) = decide(&catalog, Layout::default(), &register(1, "z".into())).expect("reads");
        assert_eq!(decision, Decision::Node { id: 1, revision: 2 });
        assert_eq!(changed.expect("changed").0.nodes.len(), 1);
    }
}
