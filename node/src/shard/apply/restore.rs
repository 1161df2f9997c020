//! Restores records from a backup unchanged. Per-number entry limits are not enforced: the source cluster enforced
//! them, and an entry that it acknowledged must not be rejected.
//!
//! `restore_suppression` and `restore_exemption` return whether the entry is new to this shard.

use std::collections::BTreeSet;

use dnc_consensus::ApplyTransaction;
use dnc_core::codec;
use dnc_core::number::PhoneNumber;
use dnc_core::optouts::exemption::Exemption;
use dnc_core::optouts::suppression::{Removal, Suppression};
use dnc_core::shard::command::{MAX_BATCH, ShardRejection, ShardReply};
use dnc_core::shard::counts::Counts;
use dnc_core::shard::record::Record;

use super::jobs::JobWriter;
use super::{ApplyError, ApplyResult, ApplyRules};
use crate::shard::entry_writer::EntryWriter;
use crate::shard::keys::{self, ExemptionKey, SuppressionKey};
use crate::shard::loaded::LoadedState;
use crate::shard::records::{
    EntryState, RemovedSuppression, StoredExemption, exemption_state, read, read_suppression, suppression_state,
};
use crate::shard::{Shard, ShardError, limits};

impl Shard {
    pub(super) fn restore(
        &self,
        records: Vec<Record>,
        rules: ApplyRules,
        tx: &mut ApplyTransaction<'_>,
    ) -> ApplyResult {
        self.validate_records(&records)?;
        let mut writer = self.writer(tx).with_bundling(rules >= ApplyRules::Level4);
        if records.iter().any(|record| !matches!(record, Record::Counts { .. } | Record::Job(_))) {
            // Restart the reconciliation of exemptions with opt-outs. Records arrive in any order, and may come from a
            // release in which opt-outs did not end exemptions.
            writer.tx().delete(&[keys::RECONCILE_CURSOR]);
        }
        let loaded = self.loaded_state()?;
        let (mut new, mut jobs) = (0, JobWriter::default());
        for record in records {
            new += u64::from(match record {
                Record::Suppression { number, registry, suppression, removal } => {
                    let entry_key = SuppressionKey { number, registry, tenant: suppression.tenant, id: suppression.id };
                    restore_suppression(&loaded, &mut writer, entry_key, suppression, removal, rules)?
                }
                Record::Exemption { number, exemption, removal } => {
                    restore_exemption(&loaded, &mut writer, number, exemption, removal)?
                }
                Record::Answers { tenant, number, answers } => {
                    let mut log = crate::shard::reassigned::answers(writer.state(), tenant, number)?;
                    log.merge(&answers).then(|| writer.put_answers(tenant, number, &log)).transpose()?.is_some()
                }
                Record::Job(job) => jobs.put(&job, &mut writer).map(|()| false)?,
                Record::Counts { tenant, day, counts } => {
                    let key = keys::counts(day, tenant);
                    let stored: Option<Counts> = read(writer.state(), &key)?;
                    let is_new = stored.is_none();
                    let mut merged = stored.unwrap_or_default();
                    merged.merge_max(&counts);
                    writer.tx().put(&key, &codec::encode(&merged));
                    is_new
                }
            });
        }
        self.commit(writer)?;
        Ok(ShardReply::Restored { new })
    }

    /// Validates records without reading the state. Duplicates are rejected, because each record is compared only with
    /// the state before the command.
    fn validate_records(&self, records: &[Record]) -> Result<(), ShardRejection> {
        if records.is_empty() || records.len() > MAX_BATCH {
            return Err(ShardRejection::InvalidBatchSize(u32::try_from(MAX_BATCH).expect("a small constant")));
        }
        let (mut suppressions, mut exemptions, mut days) = (BTreeSet::new(), BTreeSet::new(), BTreeSet::new());
        let (mut jobs, mut answered) = (BTreeSet::new(), BTreeSet::new());
        for record in records {
            let is_unique = match record {
                Record::Suppression { number, registry, suppression, removal } => {
                    self.require_owned(*number)?;
                    limits::check_suppression(suppression)?;
                    removal.iter().try_for_each(limits::check_removal)?;
                    // Compare the full key: a tenant that imports another tenant's export has entries with the same
                    // IDs.
                    suppressions.insert((*number, *registry, suppression.tenant, suppression.id))
                }
                Record::Exemption { number, exemption, removal } => {
                    self.require_owned(*number)?;
                    limits::check_exemption(exemption)?;
                    removal.iter().try_for_each(limits::check_removal)?;
                    exemptions.insert((*number, exemption.tenant, exemption.id))
                }
                Record::Answers { tenant, number, .. } => {
                    self.require_owned(*number)?;
                    answered.insert((*tenant, *number))
                }
                Record::Job(job) => {
                    limits::check_job(job)?;
                    jobs.insert((job.tenant, job.id))
                }
                Record::Counts { tenant, day, counts } => {
                    limits::check_totals(counts)?;
                    days.insert((*tenant, *day))
                }
            };
            if !is_unique {
                return Err(ShardRejection::RequestReused);
            }
        }
        Ok(())
    }
}

fn restore_suppression(
    loaded: &LoadedState,
    writer: &mut EntryWriter<'_, '_>,
    entry_key: SuppressionKey,
    suppression: Suppression,
    removal: Option<Removal>,
    rules: ApplyRules,
) -> Result<bool, ApplyError> {
    match (suppression_state(loaded, entry_key)?, removal) {
        (EntryState::Absent, None) => writer.add_suppression(entry_key, suppression),
        (EntryState::Absent, Some(removal)) => writer.put_removed(entry_key, suppression, removal),
        (EntryState::Active, Some(removal)) => {
            // Use the stored entry, whose index keys may differ from those of the backup's copy.
            let stored = read_suppression(writer.state(), entry_key)?.ok_or(ShardError::Inconsistent)?;
            // A verification can stand for a repeated request, and the removal was made without knowing of this one.
            let is_requested_again = stored.verified_ms > suppression.verified_ms
                || (removal.is_undone() && stored.has_repeats_beyond(&suppression));
            if rules < ApplyRules::Level6 || !is_requested_again {
                writer.remove_suppression(entry_key, stored, removal)?;
            }
            return Ok(false);
        }
        (EntryState::Active, None)
            if rules >= ApplyRules::Level5
                && (suppression.verified_ms > suppression.added_ms || suppression.repeats.is_some()) =>
        {
            let stored = read_suppression(writer.state(), entry_key)?.ok_or(ShardError::Inconsistent)?;
            let mut merged = stored.clone();
            suppression.repeats.iter().for_each(|repeats| merged.merge_repeats(repeats));
            if suppression.verified_ms > suppression.added_ms.max(stored.verified_ms) {
                writer.verify(entry_key, merged, suppression.verified_ms)?;
            } else if merged != stored {
                writer.update_and_log(entry_key, &stored, &merged)?;
            }
            return Ok(false);
        }
        (EntryState::Removed, Some(removal)) if removal.is_undone() => {
            let (stored, earlier): RemovedSuppression =
                read(writer.state(), &entry_key.record_key(keys::REMOVED))?.ok_or(ShardError::Inconsistent)?;
            if !earlier.is_undone() {
                writer.put_removed(entry_key, stored, earlier.with_undo(removal.undo));
            }
            return Ok(false);
        }
        (EntryState::Active, None) | (EntryState::Removed, _) => return Ok(false),
    }
    Ok(true)
}

fn restore_exemption(
    loaded: &LoadedState,
    writer: &mut EntryWriter<'_, '_>,
    number: PhoneNumber,
    exemption: Exemption,
    removal: Option<Removal>,
) -> Result<bool, ApplyError> {
    let entry_key = ExemptionKey { number, tenant: exemption.tenant, id: exemption.id };
    match (exemption_state(loaded, entry_key)?, removal) {
        (EntryState::Absent, None) => writer.grant(entry_key, exemption),
        (EntryState::Absent, Some(removal)) => writer.put_ended_exemption(entry_key, exemption, removal),
        (EntryState::Active, Some(removal)) => {
            let (stored, _): StoredExemption =
                read(writer.state(), &entry_key.record_key())?.ok_or(ShardError::Inconsistent)?;
            writer.end_exemption(entry_key, stored, removal);
            return Ok(false);
        }
        (EntryState::Removed, Some(removal)) => {
            let (stored, earlier): StoredExemption =
                read(writer.state(), &entry_key.record_key())?.ok_or(ShardError::Inconsistent)?;
            let earlier = earlier.ok_or(ShardError::Inconsistent)?;
            let undo = earlier.undo.merge(&removal.undo);
            if undo != earlier.undo {
                writer.put_ended_exemption(entry_key, stored, Removal { undo, ..earlier });
            }
            return Ok(false);
        }
        (EntryState::Active | EntryState::Removed, None) => return Ok(false),
    }
    Ok(true)
}
