//! Applies grants and revocations of exemptions for a single number.
//!
//! An exemption is a purchase, inquiry or consent (its *basis*) that permits calls to a listed number. It *ends* when
//! it is revoked, expires or is superseded, and is then stored with a `Removal`. `force` grants an exemption even if it
//! predates an opt-out, revocation or withdrawal.

use std::collections::BTreeSet;

use dnc_consensus::ApplyTransaction;
use dnc_core::base::ids::{RequestId, TenantId};
use dnc_core::codec;
use dnc_core::number::PhoneNumber;
use dnc_core::optouts::exemption::Exemption;
use dnc_core::optouts::suppression::Removal;
use dnc_core::optouts::undo::{UndoState, restored_id};
use dnc_core::shard::command::{ShardRejection, ShardReply};

use super::exemptions_many::{is_superseded, reject_withdrawn};
use super::opt_outs::{mark_reconciled_if_empty, record_revocation_placeholder, reject_if_predates_revocation};
use super::reassigned::reject_former_owner;
use super::replacement::{adds_brand, supersede};
use super::suppressions::{EntryQuota, try_increment};
use super::{ApplyError, ApplyResult, ApplyRules};
use crate::shard::entry_writer::EntryWriter;
use crate::shard::keys::{self, ExemptionKey};
use crate::shard::limits::{self, MAX_TENANT_ENTRIES};
use crate::shard::loaded::LoadedState;
use crate::shard::records::{EntryState, StoredExemption, exemption_source, exemption_state, read};
use crate::shard::requests::{AppliedOutcome, AppliedRequest, Fingerprint, RequestKind};
use crate::shard::{Shard, ShardError, scan};

/// Selects one tenant's exemptions for one number.
type NumberAndTenant = (PhoneNumber, TenantId);

impl Shard {
    pub(super) fn grant(
        &self,
        number: PhoneNumber,
        exemption: Exemption,
        force: bool,
        rules: ApplyRules,
        tx: &mut ApplyTransaction<'_>,
    ) -> ApplyResult {
        self.require_owned(number)?;
        limits::check_exemption(&exemption)?;
        let (request, tenant) = (exemption.id, exemption.tenant);
        let entry_key = ExemptionKey { number, tenant, id: request };
        let fingerprint = Fingerprint::new(RequestKind::Grant, &(number, tenant));
        let (dedup_id, _) = self.find_request(tenant, request, fingerprint, rules)?;
        let loaded = self.loaded_state()?;
        match exemption_state(&loaded, entry_key)? {
            EntryState::Active => return Ok(ShardReply::Granted { id: request }),
            EntryState::Removed => return Err(ShardRejection::EntryRemoved.into()),
            EntryState::Absent => {}
        }
        if rules >= ApplyRules::Level4 && !force {
            let existing = all_exemptions(&loaded, (number, tenant))?;
            reject_if_predates_revocation(&loaded, number, &exemption, &existing)?;
            if rules >= ApplyRules::Level5 {
                reject_withdrawn(&exemption, &existing, rules)?;
            }
        }
        if force {
            super::opt_outs::consumer_opt_outs(&loaded, number, tenant)?.reject_disconnected(&exemption)?;
        }
        let answers = crate::shard::reassigned::answers(&loaded.state, tenant, number)?;
        if answers.disconnected_since().is_some() {
            reject_former_owner(&answers, &exemption, &all_exemptions(&loaded, (number, tenant))?, rules)?;
        }
        try_increment(&mut loaded.exemption_keys(number, tenant).len(), MAX_TENANT_ENTRIES)?;
        EntryQuota::default().reserve_entry(&loaded, number)?;
        let mut writer = self.writer(tx);
        if rules >= ApplyRules::Level4 {
            mark_reconciled_if_empty(&mut writer)?;
        }
        if rules >= ApplyRules::Level6 && !exemption.source().is_empty() {
            let (mut existing, mut edits) = (all_exemptions(&loaded, (number, tenant))?, Vec::new());
            let is_replaced = |index: &usize| matches!(&existing[*index], (old, None) if adds_brand(old, &exemption));
            let replaced = Vec::from_iter((0..existing.len()).filter(is_replaced));
            supersede(number, &mut existing, &replaced, &exemption, &mut edits)?;
            super::edits::write_all(edits, &mut writer)?;
        }
        writer.grant(entry_key, exemption);
        let applied = AppliedRequest { request: dedup_id, fingerprint, outcome: AppliedOutcome::Granted };
        self.record_request(applied, writer.tx());
        self.commit(writer)?;
        Ok(applied.outcome.to_reply(request))
    }

    pub(super) fn revoke(
        &self,
        request: RequestId,
        target: NumberAndTenant,
        ids: &[RequestId],
        removal: &Removal,
        rules: ApplyRules,
        tx: &mut ApplyTransaction<'_>,
    ) -> ApplyResult {
        self.require_owned(target.0)?;
        limits::check_removal(removal)?;
        let fingerprint = Fingerprint::new(RequestKind::Revoke, &target);
        let (dedup_id, previous) = self.find_request(target.1, request, fingerprint, rules)?;
        if let Some(outcome) = previous {
            return Ok(outcome.to_reply(request));
        }
        let loaded = self.loaded_state()?;
        let mut writer = self.writer(tx);
        let outcome = AppliedOutcome::Revoked(end_exemptions(
            &loaded,
            target,
            &ids.iter().copied().collect(),
            removal,
            rules,
            &mut writer,
        )?);
        self.record_request(AppliedRequest { request: dedup_id, fingerprint, outcome }, writer.tx());
        self.commit(writer)?;
        Ok(outcome.to_reply(request))
    }
}

/// Ends the exemptions in `ids` and returns how many ended. From feature level 4, an empty `ids` means all of the
/// number's. An imported file may have replaced them since the client read the IDs, so their replacements end too.
/// From level 6, revoking a consent also ends the other consents for its brand.
pub(super) fn end_exemptions(
    loaded: &LoadedState,
    target: NumberAndTenant,
    ids: &BTreeSet<RequestId>,
    removal: &Removal,
    rules: ApplyRules,
    writer: &mut EntryWriter<'_, '_>,
) -> Result<u64, ApplyError> {
    let existing = all_exemptions(loaded, target)?;
    let revoke_all = ids.is_empty() && rules >= ApplyRules::Level4;
    let ids = with_restored_copies(ids, &existing);
    // A manual revocation covers the source file's current exemption for the number, even if the specified one was
    // withdrawn or expired and has since been granted again.
    let is_manual = rules >= ApplyRules::Level4 && removal.request.is_some();
    let mut superseded = BTreeSet::new();
    for (exemption, earlier_removal) in &existing {
        let Some(earlier_removal) = earlier_removal.as_ref().filter(|_| ids.contains(&exemption.id)) else { continue };
        // No undo may restore what a second act has also ended.
        if earlier_removal.undo.restorable_by().is_some_and(|act| removal.undo.restorable_by() != Some(act)) {
            let entry_key = ExemptionKey { number: target.0, tenant: target.1, id: exemption.id };
            writer.put_ended_exemption(entry_key, exemption.clone(), earlier_removal.with_undo(UndoState::Final));
        }
        let source = exemption_source(exemption)?;
        if is_superseded(earlier_removal) || (is_manual && earlier_removal.request.is_none() && !source.is_empty()) {
            superseded.insert((exemption.basis, source));
        }
    }
    let mut ended = 0;
    for (exemption, _) in existing.iter().filter(|(_, removal)| removal.is_none()) {
        let is_revoked_consent =
            |(named, _): &StoredExemption| ids.contains(&named.id) && named.overlaps_consent(exemption);
        let is_targeted = revoke_all
            || ids.contains(&exemption.id)
            || superseded
                .iter()
                .any(|(basis, source)| *basis == exemption.basis && rules.is_same_source(source, &exemption.source()))
            || (is_manual && rules >= ApplyRules::Level6 && existing.iter().any(is_revoked_consent));
        if is_targeted {
            let entry_key = ExemptionKey { number: target.0, tenant: target.1, id: exemption.id };
            writer.end_exemption(entry_key, exemption.clone(), removal.clone());
            ended += 1;
        }
    }
    if ended == 0 && rules >= ApplyRules::Level4 {
        record_revocation_placeholder(loaded, target, &existing, removal, writer)?;
    }
    Ok(ended)
}

/// Adds the IDs under which undos have restored these exemptions.
fn with_restored_copies(ids: &BTreeSet<RequestId>, existing: &[StoredExemption]) -> BTreeSet<RequestId> {
    let copy_of =
        |id: &RequestId| Some(restored_id(*id)).filter(|copy| existing.iter().any(|(entry, _)| entry.id == *copy));
    ids.iter().flat_map(|id| std::iter::successors(Some(*id), copy_of)).collect()
}

/// All exemptions of a tenant for a number, ended ones included.
pub(super) fn all_exemptions(
    loaded: &LoadedState,
    (number, tenant): NumberAndTenant,
) -> Result<Vec<StoredExemption>, ShardError> {
    // Point lookups skip the SST files that lack the key, whereas a scan seeks in all of them.
    if !loaded.may_have_ended_entries(number) {
        return Ok(active_exemptions(loaded, (number, tenant))?
            .into_iter()
            .map(|(_, exemption)| (exemption, None))
            .collect());
    }
    let mut all = Vec::new();
    scan(&loaded.state, &keys::exemptions(tenant, number), |_, value| {
        all.push(codec::decode_stored(value)?);
        Ok(())
    })?;
    Ok(all)
}

/// A tenant's active exemptions for a number: at most [`MAX_TENANT_ENTRIES`].
fn active_exemptions(
    loaded: &LoadedState,
    (number, tenant): NumberAndTenant,
) -> Result<Vec<(ExemptionKey, Exemption)>, ShardError> {
    let load = |entry_key: ExemptionKey| {
        let (exemption, _): StoredExemption =
            read(&loaded.state, &entry_key.record_key())?.ok_or(ShardError::Inconsistent)?;
        Ok((entry_key, exemption))
    };
    loaded.exemption_keys(number, tenant).into_iter().map(load).collect()
}
