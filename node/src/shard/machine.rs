//! The Raft state machine of a shard.
//!
//! Applying a command writes its changes atomically with the applied position, and only then updates the in-memory
//! state. After that, the entry leaves the overlay of unapplied entries. So a reader always finds a new opt-out in at
//! least one of the two.
//!
//! A *barrier* command raises the minimum catalog revision for checks. `dnc_planted` injects a bug in chaos test builds
//! only.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use dnc_consensus::{ApplyTransaction, Keyspace, LogPosition, MachineError, StateMachine};
use dnc_core::codec;
use dnc_core::number::PhoneNumber;
use dnc_core::optouts::undo::{Undo, UndoTarget};
use dnc_core::shard::command::{Addition, ShardCommand};
use dnc_core::shard::record::Record;
use dnc_core::verdict::OptOutMatch;
use dnc_planted::Bug;

use super::apply::ApplyRules;
use super::loaded::LoadedState;
use super::overlay::PendingEffect;
use super::requests::RecentRequests;
use super::{Shard, ShardError, keys, records, scan};
use crate::background::run_shard_load;

impl StateMachine for Shard {
    fn load(&self, state: &Keyspace) -> Result<(), MachineError> {
        catch_panic(|| Ok(run_shard_load(|| self.load_all(state))?))
    }

    fn apply(&self, command: &[u8], tx: &mut ApplyTransaction<'_>) -> Result<Vec<u8>, MachineError> {
        catch_panic(|| {
            // Only release 0.1 wrote codec 3. An undecodable committed command is corrupt or from a newer release, and
            // continuing would make the replicas diverge.
            let rules = if codec::is_codec3(command) { ApplyRules::Level0 } else { ApplyRules::Level4 };
            let command: ShardCommand = codec::decode_stored(command).map_err(ShardError::from)?;
            Ok(codec::encode(&self.execute(command, rules, tx)?))
        })
    }

    fn appended(&self, position: LogPosition, command: &[u8]) {
        let pending = match codec::decode_stored(command).map(|command: ShardCommand| command.into_parts().1) {
            Ok(ShardCommand::Suppress(addition)) => vec![addition_effect(&addition)],
            Ok(ShardCommand::SuppressMany { additions, .. } | ShardCommand::SuppressRows { additions, .. }) => {
                additions.iter().map(addition_effect).collect()
            }
            Ok(ShardCommand::Restore { records }) => records.iter().filter_map(restore_effect).collect(),
            Ok(ShardCommand::Revoke { number, tenant, .. }) => vec![(number, PendingEffect::Revoked(tenant))],
            Ok(ShardCommand::RevokeMany { tenant, exemptions, .. }) => {
                exemptions.into_iter().map(|(number, _)| (number, PendingEffect::Revoked(tenant))).collect()
            }
            Ok(ShardCommand::Refuse(refusals)) => {
                refusals.items.iter().map(|refusal| (refusal.number, PendingEffect::Revoked(refusals.tenant))).collect()
            }
            Ok(ShardCommand::RecordAnswers(batch)) => {
                let ending = batch.items.iter().filter(|(_, answer)| answer.kind.ends_exemptions());
                ending.map(|(number, _)| (*number, PendingEffect::Revoked(batch.tenant))).collect()
            }
            Ok(ShardCommand::Undo(Undo { tenant, numbers, target: UndoTarget::ExemptionImport(_), .. })) => {
                numbers.into_iter().map(|number| (number, PendingEffect::Revoked(tenant))).collect()
            }
            Ok(ShardCommand::Barrier { revision }) => {
                self.barrier_revision.fetch_max(revision, Ordering::AcqRel);
                return;
            }
            Ok(_) => return,
            Err(error) => {
                let (shard, index) = (self.id.0, position.index);
                tracing::error!(
                    shard,
                    index,
                    %error,
                    "failed to decode a log entry; this replica serves no checks while the entry is in its log"
                );
                self.overlay.add_unreadable(position.index);
                return;
            }
        };
        self.overlay.add(position.index, pending);
    }

    fn truncated(&self, after_index: u64) {
        // The revision of a truncated barrier can be kept, because it only requires a catalog that exists.
        self.overlay.truncate(after_index);
    }

    fn applied(&self, position: LogPosition) {
        self.overlay.drop_applied(position.index);
        if self.feeds_may_grow.swap(false, Ordering::Relaxed) {
            self.feeds_grown.send_replace(());
        }
    }
}

// === impl Shard ===

impl Shard {
    fn load_all(&self, state: &Keyspace) -> Result<(), ShardError> {
        let loaded = LoadedState::read(state)?;
        let mut requests = RecentRequests::default();
        scan(state, &[keys::REQUEST], |key, value| {
            // The stored requests are within the cache's capacity, so nothing is evicted.
            let _ = requests.insert(keys::parse_request(key)?, codec::decode_stored(value)?);
            Ok(())
        })?;
        if dnc_planted::is_bug_enabled(Bug::RequestsNotReloaded) {
            requests = RecentRequests::default();
        }
        if let Some(revision) = records::read(state, &[keys::BARRIER])? {
            self.barrier_revision.fetch_max(revision, Ordering::AcqRel);
        }
        self.versions.load(state)?;
        *self.requests.lock() = requests;
        self.loaded.store(Some(Arc::new(loaded)));
        Ok(())
    }
}

/// The overlay effect of an unapplied addition.
fn addition_effect(addition: &Addition) -> (PhoneNumber, PendingEffect) {
    (addition.number, PendingEffect::Suppressed(OptOutMatch::new(addition.registry, &addition.suppression)))
}

/// The overlay effect of an unapplied backup record. An active exemption has none, because a grant need not be visible
/// before it is applied.
fn restore_effect(record: &Record) -> Option<(PhoneNumber, PendingEffect)> {
    match record {
        Record::Suppression { number, registry, suppression, removal: None } => {
            Some((*number, PendingEffect::Suppressed(OptOutMatch::new(*registry, suppression))))
        }
        Record::Exemption { number, exemption, removal: Some(_) } => {
            Some((*number, PendingEffect::Revoked(exemption.tenant)))
        }
        _ => None,
    }
}

/// Converts a panic into an error, so that the replica stops cleanly and its supervisor notices.
fn catch_panic<T>(work: impl FnOnce() -> Result<T, MachineError>) -> Result<T, MachineError> {
    catch_unwind(AssertUnwindSafe(work)).unwrap_or_else(|_| Err(MachineError::new("the state machine panicked")))
}

// === impl From<ShardError> for MachineError ===

impl From<ShardError> for MachineError {
    fn from(error: ShardError) -> Self {
        MachineError::new(error)
    }
}
