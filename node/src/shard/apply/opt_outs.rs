//! How consumer opt-outs affect exemptions. In this file, "opt-out" means only a suppression that the consumer
//! requested, not one that the company added. An exemption that has *ended*, for any reason, is stored with a
//! `Removal`.
//!
//! An opt-out ends the tenant's existing exemptions for the number, for all brands. They stay ended if the opt-out
//! expires or is removed. A grant is rejected if its purchase, inquiry or consent is dated on or before the day of an
//! opt-out or a revocation, unless the grant is forced or was written by release 0.1. Only an undo takes back
//! these effects.
//!
//! These rules run when a log entry is applied, in that entry's transaction, so no API or import can bypass them, and
//! log order decides which came first.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

use dnc_consensus::{ApplyTransaction, Keyspace};
use dnc_core::base::ids::{RequestId, TenantId};
use dnc_core::codec;
use dnc_core::number::PhoneNumber;
use dnc_core::optouts::exemption::{Basis, Exemption};
use dnc_core::optouts::reassigned::AnswerLog;
use dnc_core::optouts::suppression::{Removal, Suppression};
use dnc_core::optouts::undo::UndoState;
use dnc_core::shard::command::ShardRejection;
use dnc_proto::internal::ExemptionDetails;
use jiff::civil::Date;
use prost::Message;

use super::edits::Edit;
use super::exemptions::all_exemptions;
use super::{ApplyError, ApplyRules};
use crate::shard::entry_writer::EntryWriter;
use crate::shard::keys::{self, ExemptionKey, SuppressionKey};
use crate::shard::loaded::LoadedState;
use crate::shard::records::{RemovedSuppression, StoredExemption, read_suppression, suppression_details};
use crate::shard::{Shard, ShardError, scan, scan_from};

/// The removal reason of an exemption that an opt-out ended.
const OPTED_OUT_REASON: &str = "the person asked not to be called";
/// The notes of the placeholder that records a revocation when no exemption was active. This text is stored and
/// compared, so it must not change.
pub(super) const PLACEHOLDER_NOTES: &str = "no exemption, but a revocation while none stood";

/// Tracks the exemptions ended by one command's opt-outs. Each is ended once, by the first opt-out that applies.
#[derive(Default)]
pub(super) struct EndedExemptions {
    /// The exemptions that a further opt-out can still change. A batch may repeat a number, which is read only once.
    unchanged: BTreeMap<(PhoneNumber, TenantId), Vec<StoredExemption>>,
    /// For each opt-out that ended exemptions, how many it ended.
    pub counts: Vec<(RequestId, u64)>,
}

/// All opt-outs of a number, whether active or removed.
#[derive(Default)]
pub(super) struct ConsumerOptOuts {
    valid: Vec<Suppression>,
    /// The IDs of those that were undone, which affect no exemption.
    pub undone: BTreeSet<RequestId>,
    /// A disconnection blocks earlier exemptions as an opt-out does, and no grant can be forced past it.
    pub answers: AnswerLog,
}

// === impl ConsumerOptOuts ===

impl ConsumerOptOuts {
    pub fn add(&mut self, entry: Suppression, is_undone: bool) {
        if is_undone {
            self.undone.insert(entry.id);
        } else if entry.origin.revokes_exemptions() {
            self.valid.push(entry);
        }
    }

    pub fn reject_disconnected(&self, exemption: &Exemption) -> Result<(), ShardRejection> {
        self.answers
            .disconnected_since()
            .filter(|day| exemption.since <= *day)
            .map_or(Ok(()), |day| Err(ShardRejection::Disconnected(day)))
    }

    /// See [`reject_if_predates_revocation`].
    pub fn reject_earlier(&self, exemption: &Exemption, existing: &[StoredExemption]) -> Result<(), ShardRejection> {
        self.reject_disconnected(exemption)?;
        if let Some(day) = self.valid.iter().map(Suppression::day).max().filter(|day| exemption.since <= *day) {
            return Err(ShardRejection::OptedOut(day));
        }
        match last_revocation_date(existing, self).filter(|day| exemption.since <= *day) {
            Some(day) => Err(ShardRejection::Revoked(day)),
            None => super::refusals::reject_refused(exemption, existing),
        }
    }

    fn contains(&self, id: RequestId) -> bool {
        self.undone.contains(&id) || self.valid.iter().any(|opt_out| opt_out.id == id)
    }
}

// === impl EndedExemptions ===

impl EndedExemptions {
    /// Ends the active exemptions for a new suppression's number, if the consumer requested the suppression. If it has
    /// a `requested_ms`, exemptions dated after that day stay active.
    pub fn add_opt_out(
        &mut self,
        loaded: &LoadedState,
        entry_key: SuppressionKey,
        suppression: &Suppression,
        rules: ApplyRules,
    ) -> Result<Vec<Edit>, ShardError> {
        let (SuppressionKey { number, tenant, id, .. }, mut edits, mut ended) = (entry_key, Vec::new(), 0);
        if !suppression.origin.revokes_exemptions() {
            return Ok(edits);
        }
        let unchanged = match self.unchanged.entry((number, tenant)) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => match all_exemptions(loaded, (number, tenant))? {
                none if none.is_empty() => return Ok(edits),
                all => entry.insert(all),
            },
        };
        let is_affected = |(exemption, removal): &mut StoredExemption| {
            // An opt-out from an export keeps its old time, so an undo could not tell that it arrived later.
            let becomes_final =
                |removal: &Removal| removal.undo.restorable_by().is_some() && suppression.day() < exemption.since;
            removal.as_ref().is_none_or(becomes_final) && suppression.revokes_exemption_dated(exemption.since)
        };
        for (exemption, removal) in unchanged.extract_if(.., is_affected) {
            edits.push(match removal {
                None => {
                    let undo = UndoState::after((rules >= ApplyRules::Level6).then_some(id));
                    let removal = Removal { undo, ..opt_out_removal(suppression, &exemption)? };
                    ended += 1;
                    Edit::End(number, exemption, removal)
                }
                Some(removal) => Edit::PutEnded(number, exemption, removal.with_undo(UndoState::Final)),
            });
        }
        if ended > 0 {
            self.counts.push((id, ended));
        }
        Ok(edits)
    }
}

/// How many exemptions an opt-out ended when it was added. A Bloom filter avoids the scan for most numbers.
pub(super) fn count_ended_by(loaded: &LoadedState, opt_out: SuppressionKey) -> Result<u64, ShardError> {
    if !loaded.may_have_ended_entries(opt_out.number) {
        return Ok(0);
    }
    let mut ended = 0;
    scan(&loaded.state, &keys::exemptions(opt_out.tenant, opt_out.number), |_, value| {
        let (_, removal): StoredExemption = codec::decode_stored(value)?;
        ended += u64::from(removal.is_some_and(|removal| removal.request == Some(opt_out.id)));
        Ok(())
    })?;
    Ok(ended)
}

/// Rejects an exemption dated on or before an opt-out or revocation. Otherwise, a client that resends all purchases
/// every night would restore it. `existing` must contain all exemptions of the number.
pub(super) fn reject_if_predates_revocation(
    loaded: &LoadedState,
    number: PhoneNumber,
    exemption: &Exemption,
    existing: &[StoredExemption],
) -> Result<(), ApplyError> {
    Ok(consumer_opt_outs(loaded, number, exemption.tenant)?.reject_earlier(exemption, existing)?)
}

/// The date of the latest manual revocation. Removals caused by opt-outs are ignored, because an imported opt-out is
/// older than the removal that it caused.
fn last_revocation_date(existing: &[StoredExemption], opt_outs: &ConsumerOptOuts) -> Option<Date> {
    let is_manual = |removal: &&Removal| !removal.request.is_some_and(|id| opt_outs.contains(id));
    existing.iter().filter_map(|(_, removal)| removal.as_ref().filter(is_manual)?.manual_removal_day()).max()
}

/// Records a revocation that found no active exemption, unless an earlier revocation covers its date. It is stored as
/// an already ended placeholder exemption, which blocks grants dated on or before that day.
pub(super) fn record_revocation_placeholder(
    loaded: &LoadedState,
    (number, tenant): (PhoneNumber, TenantId),
    existing: &[StoredExemption],
    removal: &Removal,
    writer: &mut EntryWriter<'_, '_>,
) -> Result<(), ApplyError> {
    let (Some(id), Some(day)) = (removal.request, removal.manual_removal_day()) else { return Ok(()) };
    if last_revocation_date(existing, &consumer_opt_outs(loaded, number, tenant)?)
        .is_some_and(|last_day| last_day >= day)
    {
        return Ok(());
    }
    match existing.iter().find(|(entry, _)| entry.id == id) {
        // A retry of this request, after it was evicted from the deduplication cache.
        Some((_, Some(previous))) if previous.request == Some(id) => return Ok(()),
        Some(_) => return Err(ShardRejection::RequestReused.into()),
        None => {}
    }
    mark_reconciled_if_empty(writer)?;
    let details = ExemptionDetails { notes: PLACEHOLDER_NOTES.to_owned(), ..ExemptionDetails::default() };
    let placeholder = Exemption {
        id,
        tenant,
        // The basis is arbitrary, because the enum has no "none" variant.
        basis: Basis::WrittenConsent,
        since: day,
        expires_ms: None,
        granted_ms: removal.removed_ms,
        details: details.encode_to_vec(),
        import: None,
    };
    writer.put_ended_exemption(ExemptionKey { number, tenant, id }, placeholder, removal.clone());
    Ok(())
}

fn opt_out_removal(opt_out: &Suppression, exemption: &Exemption) -> Result<Removal, ShardError> {
    Ok(Removal {
        request: Some(opt_out.id),
        reason: OPTED_OUT_REASON.to_owned(),
        removed_by: suppression_details(opt_out)?.added_by,
        // An imported opt-out keeps its original time, which may precede the grant.
        removed_ms: opt_out.added_ms.max(exemption.granted_ms),
        undo: UndoState::Final,
        opted_in_ms: None,
    })
}

pub(super) fn consumer_opt_outs(
    loaded: &LoadedState,
    number: PhoneNumber,
    tenant: TenantId,
) -> Result<ConsumerOptOuts, ShardError> {
    let answers = crate::shard::reassigned::answers(&loaded.state, tenant, number)?;
    let mut opt_outs = ConsumerOptOuts { answers, ..Default::default() };
    for entry_key in loaded.suppression_keys(number, tenant, None) {
        opt_outs.add(read_suppression(&loaded.state, entry_key)?.ok_or(ShardError::Inconsistent)?, false);
    }
    if loaded.may_have_ended_entries(number) {
        scan(&loaded.state, &keys::suppressions(keys::REMOVED, tenant, number), |_, value| {
            let (removed, removal): RemovedSuppression = codec::decode_stored(value)?;
            opt_outs.add(removed, removal.is_undone());
            Ok(())
        })?;
    }
    Ok(opt_outs)
}

// Release 0.1 left exemptions active during and after an opt-out, and its backups contain them too. So the periodic
// expiry command (`Sweep`) reconciles all exemptions with the opt-outs once, and again after a restore.

/// The key of the first exemption that has not been reconciled with its number's opt-outs, or `None` if all have.
pub(in crate::shard) fn first_unreconciled(state: &Keyspace) -> Result<Option<Vec<u8>>, ShardError> {
    match state.get(&[keys::RECONCILE_CURSOR])? {
        Some(next) => Ok(Some(next.to_vec()).filter(|next| !next.is_empty())),
        None => {
            let mut first = None;
            scan_from(state, &[keys::EXEMPTION], &[keys::EXEMPTION], |key, _| {
                first = Some(key.to_vec());
                Ok(ControlFlow::Break(()))
            })?;
            Ok(first)
        }
    }
}

/// Marks reconciliation as complete if the shard has no exemptions yet.
pub(super) fn mark_reconciled_if_empty(writer: &mut EntryWriter<'_, '_>) -> Result<(), ShardError> {
    if writer.state().get(&[keys::RECONCILE_CURSOR])?.is_none() && first_unreconciled(writer.state())?.is_none() {
        writer.tx().put(&[keys::RECONCILE_CURSOR], &[]);
    }
    Ok(())
}

impl Shard {
    /// Scans up to `limit` exemptions and ends those that were granted before an opt-out of their number. Returns how
    /// many ended, or `None` if reconciliation was already complete.
    pub(super) fn reconcile_exemptions(
        &self,
        limit: usize,
        tx: &mut ApplyTransaction<'_>,
    ) -> Result<Option<u64>, ApplyError> {
        let Some(from) = first_unreconciled(tx.state())? else {
            return Ok(None);
        };
        let (mut page, mut next): (Vec<(ExemptionKey, Exemption)>, _) = (Vec::new(), Vec::new());
        let mut scanned = 0;
        scan_from(tx.state(), &[keys::EXEMPTION], &from, |key, value| {
            if scanned == limit {
                next = key.to_vec();
                return Ok(ControlFlow::Break(()));
            }
            scanned += 1;
            if let (exemption, None) = codec::decode_stored::<StoredExemption>(value)? {
                let number = keys::parse_exemption(key)?;
                page.push((ExemptionKey { number, tenant: exemption.tenant, id: exemption.id }, exemption));
            }
            Ok(ControlFlow::Continue(()))
        })?;
        let loaded = self.loaded_state()?;
        let mut writer = self.writer(tx);
        writer.tx().put(&[keys::RECONCILE_CURSOR], &next);
        let mut ended = 0;
        for (entry_key, exemption) in page {
            let opt_outs = consumer_opt_outs(&loaded, entry_key.number, entry_key.tenant)?;
            let is_disconnected = opt_outs.reject_disconnected(&exemption).is_err();
            let applicable = opt_outs.valid.into_iter().filter(|entry| entry.revokes_exemption_dated(exemption.since));
            let last = applicable.max_by_key(|entry| (entry.added_ms, entry.id));
            if let Some(opt_out) = last.filter(|opt_out| exemption.granted_ms <= opt_out.added_ms) {
                let removal = opt_out_removal(&opt_out, &exemption)?;
                writer.end_exemption(entry_key, exemption, removal);
                ended += 1;
            } else if is_disconnected {
                let removal = super::reassigned::disconnection("restore", exemption.granted_ms, None);
                writer.end_exemption(entry_key, exemption, removal);
                ended += 1;
            }
        }
        self.commit(writer)?;
        Ok(Some(ended))
    }
}
