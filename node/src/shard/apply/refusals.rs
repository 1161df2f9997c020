//! Applies refusals: a person's "no" ends their consents up to its date, whichever source has them.
//!
//! A refusal is stored as a consent of that date that has already ended, so backups, erasure and undo treat it like any
//! other exemption. A request not to be called is stored as a purchase instead, and ends exemptions of every basis.

use std::collections::BTreeMap;

use dnc_consensus::ApplyTransaction;
use dnc_core::optouts::exemption::{Basis, Exemption, REFUSED_REASON, Refusal, is_same_source};
use dnc_core::optouts::suppression::{Removal, latest_day};
use dnc_core::optouts::undo::UndoState;
use dnc_core::shard::command::{Refusals, ShardRejection, ShardReply};
use dnc_core::shard::journal::JournalEvent;
use dnc_proto::internal::ExemptionDetails;
use prost::Message;

use super::edits::{self, Edit};
use super::exemptions::all_exemptions;
use super::exemptions_many::check_batch_size;
use super::opt_outs::{PLACEHOLDER_NOTES, mark_reconciled_if_empty};
use super::{ApplyError, ApplyResult};
use crate::shard::keys::ExemptionKey;
use crate::shard::records::{StoredExemption, exemption_details};
use crate::shard::{Shard, limits};

/// A number's disconnection counts too: both have a record of their own that blocks earlier exemptions.
pub(super) fn is_refusal(removal: &Removal) -> bool {
    removal.request.is_none()
        && [REFUSED_REASON, dnc_core::optouts::reassigned::DISCONNECTED_REASON].contains(&&*removal.reason)
}

/// Whether this is the record of a refusal, and not a consent that one ended.
pub(in crate::shard) fn is_refusal_record(exemption: &Exemption, removal: &Removal) -> bool {
    is_refusal(removal) && exemption_details(exemption).is_ok_and(|details| details.notes == PLACEHOLDER_NOTES)
}

fn valid_refusals(existing: &[StoredExemption]) -> impl Iterator<Item = &Exemption> {
    let is_valid =
        |(old, end): &&StoredExemption| end.as_ref().is_some_and(|end| is_refusal_record(old, end) && !end.is_undone());
    existing.iter().filter(is_valid).map(|(record, _)| record)
}

/// Whether the record of a refusal applies to an exemption, apart from their dates.
fn covers(record: &Exemption, exemption: &Exemption) -> bool {
    (exemption.basis.is_consent() || !record.basis.is_consent()) && record.overlaps_brand(exemption)
}

/// Rejects an exemption that is dated on or before a refusal.
pub(super) fn reject_refused(new: &Exemption, existing: &[StoredExemption]) -> Result<(), ShardRejection> {
    let latest = valid_refusals(existing).filter(|record| covers(record, new)).map(|record| record.since).max();
    latest.filter(|day| new.since <= *day).map_or(Ok(()), |day| Err(ShardRejection::Revoked(day)))
}

impl Shard {
    pub(super) fn refuse(&self, refusals: &Refusals, tx: &mut ApplyTransaction<'_>) -> ApplyResult {
        check_batch_size(refusals.items.len())?;
        let (reply, edits) = self.plan_refusals(refusals)?;
        let mut writer = self.writer(tx);
        mark_reconciled_if_empty(&mut writer)?;
        edits::write_all(edits, &mut writer)?;
        self.commit(writer)?;
        Ok(reply)
    }

    pub(super) fn plan_refusals(&self, refusals: &Refusals) -> Result<(ShardReply, Vec<Edit>), ApplyError> {
        let removal = Removal {
            request: None,
            reason: REFUSED_REASON.into(),
            removed_by: refusals.author.clone(),
            removed_ms: refusals.at_ms,
            undo: UndoState::after(refusals.import),
            opted_in_ms: None,
        };
        limits::check_removal(&removal)?;
        let (loaded, mut by_number, mut edits) = (self.loaded_state()?, BTreeMap::<_, Vec<_>>::new(), Vec::new());
        refusals.items.iter().for_each(|refusal| by_number.entry(refusal.number).or_default().push(refusal));
        for (number, items) in by_number {
            self.require_owned(number)?;
            let mut existing = all_exemptions(&loaded, (number, refusals.tenant))?;
            for refusal in items {
                let record = to_record(refusal, refusals);
                limits::check_exemption(&record)?;
                plan_refusal(refusal, record, &removal, &mut existing, &mut edits);
            }
        }
        let removed = edits.iter().filter(|edit| matches!(edit, Edit::End(..))).count() as u64;
        Ok((ShardReply::Revoked { removed }, edits))
    }
}

fn to_record(refusal: &Refusal, batch: &Refusals) -> Exemption {
    let (source, brand, notes) = (batch.source.clone(), refusal.brand.clone(), PLACEHOLDER_NOTES.into());
    Exemption {
        id: refusal.id,
        tenant: batch.tenant,
        basis: if refusal.is_do_not_call { Basis::Purchase } else { Basis::WrittenConsent },
        since: refusal.date.unwrap_or(latest_day(batch.at_ms)),
        expires_ms: None,
        granted_ms: batch.at_ms,
        details: ExemptionDetails { source, brand, notes, ..ExemptionDetails::default() }.encode_to_vec(),
        import: batch.import,
    }
}

fn plan_refusal(
    refusal: &Refusal,
    record: Exemption,
    removal: &Removal,
    existing: &mut Vec<StoredExemption>,
    edits: &mut Vec<Edit>,
) {
    // A nightly file repeats its refusals, and must not add a record each night. An undated one is a repeat until the
    // person has a later consent.
    let is_repeat = |old: &&Exemption| {
        let is_still_undated = refusal.date.is_none()
            && old.since == latest_day(old.granted_ms)
            && is_same_source(&old.source(), &record.source())
            && !existing.iter().any(|(other, _)| other.since > old.since && covers(old, other));
        old.basis == record.basis && old.brand() == refusal.brand && (old.since == record.since || is_still_undated)
    };
    let repeated = valid_refusals(existing).find(is_repeat).map(|old| old.id);
    for (old, end) in existing.iter_mut() {
        match end {
            None if old.since <= record.since && covers(&record, old) => {
                edits.push(Edit::End(refusal.number, old.clone(), end.insert(removal.clone()).clone()));
            }
            // The record now stands for two acts, so undoing the first must not take it back.
            Some(end) if Some(old.id) == repeated && old.import != record.import && !end.undo.is_final() => {
                end.undo = UndoState::Final;
                edits.push(Edit::PutEnded(refusal.number, old.clone(), end.clone()));
            }
            _ => {}
        }
    }
    if repeated.is_none() && existing.iter().all(|(old, _)| old.id != record.id) {
        edits.push(Edit::PutEnded(refusal.number, record.clone(), removal.clone()));
        let renewals = existing.iter().filter(|(later, end)| {
            later.basis == Basis::WrittenConsent
                && later.since > record.since
                && !later.is_informational()
                && later.applies_to_brand(Some(&refusal.brand))
                && end.is_none()
        });
        let event = JournalEvent::Refused {
            date: record.since,
            brand: refusal.brand.clone(),
            is_do_not_call: refusal.is_do_not_call,
            recorded_by: removal.removed_by.clone(),
            renewed_ms: renewals.map(|(later, _)| later.granted_ms).min(),
        };
        edits.push(Edit::Audit(
            ExemptionKey { number: refusal.number, tenant: record.tenant, id: record.id },
            event.into(),
        ));
        existing.push((record, Some(removal.clone())));
    }
}
