//! Applies batches of exemption grants and revocations, typically from nightly files. Each grant succeeds or fails on
//! its own.
//!
//! Importing the same row again changes nothing, so a number does not fill up with copies of one purchase. For each
//! source and basis (purchase, inquiry or consent), the latest date wins.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use dnc_consensus::ApplyTransaction;
use dnc_core::command::{MAX_BATCH, ShardRejection, ShardReply};
use dnc_core::exemption::{Exemption, SUPERSEDED_REASON};
use dnc_core::ids::{RequestId, TenantId};
use dnc_core::number::PhoneNumber;
use dnc_core::suppression::Removal;
use dnc_core::undo::{MAX_LISTINGS, UndoState};

use super::edits::{self, Edit};
use super::exemptions::{all_exemptions, end_exemptions};
use super::opt_outs::{mark_reconciled_if_empty, reject_if_predates_revocation};
use super::suppressions::EntryQuota;
use super::{ApplyError, ApplyResult, ApplyRules};
use crate::shard::Shard;
use crate::shard::limits::{self, MAX_TENANT_ENTRIES};
use crate::shard::loaded::LoadedState;
use crate::shard::records::{StoredExemption, exemption_details, exemption_source};

/// Whether an exemption ended because a later one replaced it.
pub(super) fn is_superseded(removal: &Removal) -> bool {
    removal.request.is_none() && removal.reason == SUPERSEDED_REASON
}

/// Rejects an exemption that an imported file has withdrawn, unless it has a later date. A withdrawal of consent
/// applies to every source. A withdrawal is a removal without a request ID that is neither an expiry nor a replacement.
pub(super) fn reject_withdrawn(new: &Exemption, existing: &[StoredExemption]) -> Result<(), ShardRejection> {
    let is_withdrawn = |(old, removal): &&StoredExemption| {
        removal.as_ref().is_some_and(|removal| {
            removal.request.is_none()
                && !is_superseded(removal)
                && !old.has_expired(removal.removed_ms)
                && !removal.is_undone()
        })
    };
    let is_equivalent = |old: &&Exemption| {
        (old.basis.is_consent() && new.basis.is_consent()) || (old.basis == new.basis && old.source() == new.source())
    };
    let latest =
        existing.iter().filter(is_withdrawn).map(|(old, _)| old).filter(is_equivalent).map(|old| old.since).max();
    latest.filter(|day| new.since <= *day).map_or(Ok(()), |day| Err(ShardRejection::Withdrawn(day)))
}

/// The exemptions of a batch's numbers, including the batch's changes so far.
#[derive(Default)]
struct BatchState(BTreeMap<(PhoneNumber, TenantId), Vec<StoredExemption>>);

/// How a new exemption relates to the existing ones.
enum GrantKind {
    /// The active exemption with this ID is equivalent.
    Duplicate(RequestId),
    /// The exemption is new, and supersedes the existing ones at these indexes.
    New(Vec<usize>),
}

impl Shard {
    pub(super) fn grant_many(
        &self,
        grants: Vec<(PhoneNumber, Exemption)>,
        honor_withdrawals: bool,
        tx: &mut ApplyTransaction<'_>,
    ) -> ApplyResult {
        check_batch_size(grants.len())?;
        let (reply, edits) = self.plan_grants(grants, honor_withdrawals)?;
        let mut writer = self.writer(tx);
        mark_reconciled_if_empty(&mut writer)?;
        edits::write_all(edits, &mut writer)?;
        self.commit(writer)?;
        Ok(reply)
    }

    pub(super) fn plan_grants(
        &self,
        grants: Vec<(PhoneNumber, Exemption)>,
        honor_withdrawals: bool,
    ) -> Result<(ShardReply, Vec<Edit>), ApplyError> {
        for (number, exemption) in &grants {
            self.require_owned(*number)?;
            limits::check_exemption(exemption)?;
        }
        let loaded = self.loaded_state()?;
        let (mut batch, mut quota) = (BatchState::default(), EntryQuota::default());
        let mut edits = Vec::new();
        let mut results = Vec::with_capacity(grants.len());
        for (number, exemption) in grants {
            let result = batch.grant(number, &exemption, honor_withdrawals, &loaded, &mut quota, &mut edits);
            batch.update_restorable(number, &exemption, matches!(result, Ok(id) if id == exemption.id), &mut edits);
            results.push(match result {
                Ok(id) => Ok(id),
                Err(ApplyError::Rejected(rejection)) => Err(rejection),
                Err(fatal) => return Err(fatal),
            });
        }
        Ok((ShardReply::GrantedMany(results), edits))
    }

    pub(super) fn revoke_many(
        &self,
        tenant: TenantId,
        exemptions: &[(PhoneNumber, RequestId)],
        removal: &Removal,
        tx: &mut ApplyTransaction<'_>,
    ) -> ApplyResult {
        check_batch_size(exemptions.len())?;
        limits::check_removal(removal)?;
        for (number, _) in exemptions {
            self.require_owned(*number)?;
        }
        let mut ids_by_number: BTreeMap<PhoneNumber, BTreeSet<RequestId>> = BTreeMap::new();
        for (number, id) in exemptions {
            ids_by_number.entry(*number).or_default().insert(*id);
        }
        let loaded = self.loaded_state()?;
        let mut writer = self.writer(tx);
        let mut removed = 0;
        for (number, ids) in ids_by_number {
            removed += end_exemptions(&loaded, (number, tenant), &ids, removal, ApplyRules::Level4, &mut writer)?;
        }
        self.commit(writer)?;
        Ok(ShardReply::Revoked { removed })
    }
}

pub(super) fn check_batch_size(count: usize) -> Result<(), ShardRejection> {
    if (1..=MAX_BATCH).contains(&count) {
        return Ok(());
    }
    Err(ShardRejection::InvalidBatchSize(u32::try_from(MAX_BATCH).expect("a small constant")))
}

// === impl BatchState ===

impl BatchState {
    /// Grants an exemption unless it is a duplicate or must be rejected. Returns the ID of the active exemption.
    fn grant(
        &mut self,
        number: PhoneNumber,
        exemption: &Exemption,
        honor_withdrawals: bool,
        loaded: &LoadedState,
        quota: &mut EntryQuota,
        edits: &mut Vec<Edit>,
    ) -> Result<RequestId, ApplyError> {
        let (id, tenant) = (exemption.id, exemption.tenant);
        let existing = match self.0.entry((number, tenant)) {
            Entry::Occupied(existing) => existing.into_mut(),
            Entry::Vacant(vacant) => vacant.insert(all_exemptions(loaded, (number, tenant))?),
        };
        let superseded = match classify(existing, exemption)? {
            GrantKind::Duplicate(id) => return Ok(id),
            GrantKind::New(superseded) => superseded,
        };
        reject_if_predates_revocation(loaded, number, exemption, existing)?;
        if honor_withdrawals {
            reject_withdrawn(exemption, existing)?;
        }
        if superseded.is_empty() {
            if existing.iter().filter(|(_, removal)| removal.is_none()).count() >= MAX_TENANT_ENTRIES {
                let limit = u32::try_from(MAX_TENANT_ENTRIES).expect("a small constant");
                return Err(ShardRejection::TooManyEntries(limit).into());
            }
            quota.reserve_entry(loaded, number)?;
        }
        for index in superseded {
            let (old, old_removal) = &mut existing[index];
            let removal = Removal {
                request: None,
                reason: SUPERSEDED_REASON.to_owned(),
                removed_by: exemption_details(exemption)?.granted_by,
                removed_ms: exemption.granted_ms,
                undo: UndoState::after(exemption.import),
            };
            edits.push(Edit::End(number, old.clone(), removal.clone()));
            *old_removal = Some(removal);
        }
        edits.push(Edit::Grant(number, exemption.clone()));
        existing.push((exemption.clone(), None));
        Ok(id)
    }

    /// Notes a file's row, granted or not, on the ended exemptions that it would have repeated or replaced. An undo may
    /// still restore one only if the row permits at least as much, and was not granted in its place.
    fn update_restorable(&mut self, number: PhoneNumber, row: &Exemption, is_granted: bool, edits: &mut Vec<Edit>) {
        let subject = |exemption: &Exemption| (exemption.basis, exemption.details_for_checks());
        let expiry = |exemption: &Exemption| exemption.expires_ms.unwrap_or(u64::MAX);
        for (old, removal) in self.0.get_mut(&(number, row.tenant)).into_iter().flatten() {
            let Some(removal) = removal else { continue };
            let UndoState::Restorable { ended_by, listed_by } = &mut removal.undo else { continue };
            if row.import == Some(*ended_by) || subject(old) != subject(row) {
                continue;
            }
            if is_granted || row.since < old.since || expiry(row) < expiry(old) {
                removal.undo = UndoState::Final;
            } else if listed_by.len() >= MAX_LISTINGS || !row.import.is_some_and(|import| listed_by.insert(import)) {
                continue;
            }
            edits.push(Edit::PutEnded(number, old.clone(), removal.clone()));
        }
    }
}

/// Compares a new exemption with all existing ones for its number, including those that have ended.
fn classify(existing: &[StoredExemption], new: &Exemption) -> Result<GrantKind, ApplyError> {
    let source = exemption_source(new)?;
    let (mut later_date, mut superseded) = (None, Vec::new());
    for (index, (old, _)) in existing.iter().enumerate().filter(|(_, (_, removal))| removal.is_none()) {
        // Different notes or proof do not make it a different purchase.
        let terms = |exemption: &Exemption| (exemption.basis, exemption.since, exemption.expires_ms);
        let is_same_source = exemption_source(old)? == source && old.brand() == new.brand();
        if old.id == new.id || (is_same_source && terms(old) == terms(new)) {
            return Ok(GrantKind::Duplicate(old.id));
        }
        if is_same_source && old.basis == new.basis {
            later_date = later_date.max(Some(old.since).filter(|since| *since > new.since));
            superseded.push(index);
        }
    }
    match later_date {
        Some(day) => Err(ShardRejection::NewerExemption(day).into()),
        // A late retry of a request that was already applied.
        None if existing.iter().any(|(old, _)| old.id == new.id) => Err(ShardRejection::EntryRemoved.into()),
        None => Ok(GrantKind::New(superseded)),
    }
}
