//! Applies batches of exemption grants and revocations, typically from nightly files. Each grant succeeds or fails on
//! its own.
//!
//! Importing the same row again changes nothing, so a number does not fill up with copies of one purchase. For each
//! source and basis (purchase, inquiry or consent), the latest date wins.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use dnc_consensus::ApplyTransaction;
use dnc_core::base::ids::{RequestId, TenantId};
use dnc_core::number::PhoneNumber;
use dnc_core::optouts::exemption::{Exemption, SUPERSEDED_REASON};
use dnc_core::optouts::suppression::Removal;
use dnc_core::optouts::undo::{MAX_LISTINGS, UndoState};
use dnc_core::shard::command::{MAX_BATCH, ShardRejection, ShardReply};

use super::edits::{self, Edit};
use super::exemptions::{all_exemptions, end_exemptions};
use super::opt_outs::{ConsumerOptOuts, consumer_opt_outs, mark_reconciled_if_empty};
use super::reassigned::reject_former_owner;
use super::refusals::{is_refusal, is_refusal_record};
use super::replacement::{adds_brand, classify, is_same_subject, keep_expiry, reject_widening, supersede};
use super::suppressions::EntryQuota;
use super::{ApplyError, ApplyResult, ApplyRules};
use crate::shard::Shard;
use crate::shard::limits::{self, MAX_TENANT_ENTRIES};
use crate::shard::loaded::LoadedState;
use crate::shard::records::StoredExemption;

/// Whether an exemption ended because a later one replaced it.
pub(super) fn is_superseded(removal: &Removal) -> bool {
    removal.request.is_none() && removal.reason == SUPERSEDED_REASON
}

/// Rejects an exemption that an imported file has withdrawn, unless it has a later date. A withdrawal of consent
/// applies to every source. A withdrawal is a removal without a request ID that is not an expiry, a replacement or a refusal.
pub(super) fn reject_withdrawn(
    new: &Exemption,
    existing: &[StoredExemption],
    rules: ApplyRules,
) -> Result<(), ShardRejection> {
    let is_withdrawn = |(old, removal): &&StoredExemption| {
        removal.as_ref().is_some_and(|removal| {
            removal.request.is_none()
                && !is_superseded(removal)
                && !is_refusal(removal)
                && !old.has_expired(removal.removed_ms)
                && !removal.is_undone()
        })
    };
    let is_equivalent = |old: &&Exemption| {
        (old.basis.is_consent() && new.basis.is_consent())
            || (old.basis == new.basis && rules.is_same_source(&old.source(), &new.source()))
    };
    let latest =
        existing.iter().filter(is_withdrawn).map(|(old, _)| old).filter(is_equivalent).map(|old| old.since).max();
    latest.filter(|day| new.since <= *day).map_or(Ok(()), |day| Err(ShardRejection::Withdrawn(day)))
}

/// The exemptions of a batch's numbers, including the batch's changes so far.
struct BatchState {
    exemptions: BTreeMap<(PhoneNumber, TenantId), Vec<StoredExemption>>,
    /// A batch may repeat a number, whose opt-outs are read only once.
    opt_outs: BTreeMap<(PhoneNumber, TenantId), ConsumerOptOuts>,
    rules: ApplyRules,
}

impl Shard {
    pub(super) fn grant_many(
        &self,
        grants: Vec<(PhoneNumber, Exemption)>,
        honor_withdrawals: bool,
        rules: ApplyRules,
        tx: &mut ApplyTransaction<'_>,
    ) -> ApplyResult {
        check_batch_size(grants.len())?;
        let (reply, edits) = self.plan_grants(grants, honor_withdrawals, rules)?;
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
        rules: ApplyRules,
    ) -> Result<(ShardReply, Vec<Edit>), ApplyError> {
        for (number, exemption) in &grants {
            self.require_owned(*number)?;
            limits::check_exemption(exemption)?;
        }
        let loaded = self.loaded_state()?;
        let (mut batch, mut quota) =
            (BatchState { exemptions: BTreeMap::new(), opt_outs: BTreeMap::new(), rules }, EntryQuota::default());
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
        rules: ApplyRules,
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
            removed +=
                end_exemptions(&loaded, (number, tenant), &ids, removal, rules.max(ApplyRules::Level4), &mut writer)?;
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
        let existing = match self.exemptions.entry((number, tenant)) {
            Entry::Occupied(existing) => existing.into_mut(),
            Entry::Vacant(vacant) => vacant.insert(all_exemptions(loaded, (number, tenant))?),
        };
        let kept = (honor_withdrawals && self.rules >= ApplyRules::Level7).then(|| keep_expiry(exemption, existing));
        let kept = kept.transpose()?.flatten();
        let exemption = kept.as_ref().unwrap_or(exemption);
        let (duplicate, superseded) = classify(existing, exemption, self.rules)?;
        if let Some(id) = duplicate {
            supersede(number, existing, &superseded, exemption, edits)?;
            return Ok(id);
        }
        let opt_outs = match self.opt_outs.entry((number, tenant)) {
            Entry::Occupied(opt_outs) => opt_outs.into_mut(),
            Entry::Vacant(vacant) => vacant.insert(consumer_opt_outs(loaded, number, tenant)?),
        };
        opt_outs.reject_earlier(exemption, existing)?;
        reject_former_owner(&opt_outs.answers, exemption, existing, self.rules)?;
        if honor_withdrawals {
            reject_withdrawn(exemption, existing, self.rules)?;
        }
        if honor_withdrawals && self.rules >= ApplyRules::Level6 {
            reject_widening(exemption, existing)?;
        }
        if superseded.is_empty() {
            if existing.iter().filter(|(_, removal)| removal.is_none()).count() >= MAX_TENANT_ENTRIES {
                let limit = u32::try_from(MAX_TENANT_ENTRIES).expect("a small constant");
                return Err(ShardRejection::TooManyEntries(limit).into());
            }
            quota.reserve_entry(loaded, number)?;
        }
        supersede(number, existing, &superseded, exemption, edits)?;
        edits.push(Edit::Grant(number, exemption.clone()));
        existing.push((exemption.clone(), None));
        Ok(id)
    }

    /// Notes a file's row, granted or not, on the ended exemptions that it would have repeated or replaced. An undo may
    /// still restore one only if the row permits at least as much, and was not granted in its place.
    fn update_restorable(&mut self, number: PhoneNumber, row: &Exemption, is_granted: bool, edits: &mut Vec<Edit>) {
        for (old, removal) in self.exemptions.get_mut(&(number, row.tenant)).into_iter().flatten() {
            let Some(removal) = removal.as_mut().filter(|removal| !is_refusal_record(old, removal)) else { continue };
            let UndoState::Restorable { ended_by, listed_by } = &mut removal.undo else { continue };
            if row.import == Some(*ended_by) || !(is_same_subject(old, row) || adds_brand(old, row)) {
                continue;
            }
            if is_granted || row.since < old.since || row.is_narrower_than(old) || adds_brand(old, row) {
                removal.undo = UndoState::Final;
            } else if listed_by.len() >= MAX_LISTINGS || !row.import.is_some_and(|import| listed_by.insert(import)) {
                continue;
            }
            edits.push(Edit::PutEnded(number, old.clone(), removal.clone()));
        }
    }
}
