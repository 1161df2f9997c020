//! The fake cluster's rules for the exemptions of one tenant and number.
//!
//! An exemption *ends* when it is revoked, withdrawn by its source or superseded, and then has a `Removal`. Unlike a
//! real shard, the fake has no undo, refusals or disconnections, never expires an exemption, and has no rules for a
//! source that narrows a consent or adds a brand to it.

use dnc_core::base::ids::{RequestId, TenantId};
use dnc_core::base::release::{LEVEL_5, LEVEL_6};
use dnc_core::optouts::erasure::ErasureCounts;
use dnc_core::optouts::exemption::{Basis, Exemption, SUPERSEDED_REASON};
use dnc_core::optouts::suppression::{Removal, Suppression};
use dnc_core::shard::command::ShardRejection;
use dnc_proto::internal::ExemptionDetails;
use jiff::civil::Date;
use prost::Message;

use super::opt_outs::MAX_ENTRIES;

/// The notes of the ended exemption that records a revocation which found no active one.
const PLACEHOLDER_NOTES: &str = "no exemption, but a revocation while none stood";

pub type StoredExemption = (Exemption, Option<Removal>);

/// One tenant's exemptions for one number, and the facts that the rules depend on.
pub struct Exemptions<'a> {
    pub tenant: TenantId,
    pub stored: &'a mut Vec<StoredExemption>,
    /// The consumer's opt-outs, whether active or removed.
    pub opt_outs: Vec<Suppression>,
    /// The cluster's feature level.
    pub level: u32,
}

fn is_superseded(removal: &Removal) -> bool {
    removal.request.is_none() && removal.reason == SUPERSEDED_REASON
}

fn automatic_removal(reason: &str, removed_ms: u64) -> Removal {
    Removal {
        request: None,
        reason: reason.into(),
        removed_by: String::new(),
        removed_ms,
        undo: Default::default(),
        opted_in_ms: None,
    }
}

/// A removal after an erasure.
pub fn redact_removal(removal: &Removal) -> Removal {
    let reason = if is_superseded(removal) { SUPERSEDED_REASON } else { "erased" };
    Removal { reason: reason.into(), removed_by: String::new(), ..removal.clone() }
}

impl Exemptions<'_> {
    /// Grants a single exemption whose ID is new. `force` skips the checks of its date.
    pub fn grant(&mut self, new: &Exemption, force: bool) -> Result<(), ShardRejection> {
        if !force {
            self.check_date(new, /* restore_withdrawn */ false)?;
        }
        self.check_capacity()?;
        self.stored.push((new.clone(), None));
        Ok(())
    }

    /// Grants one exemption of a batch, unless it repeats an active one. For each source and basis, the latest date
    /// wins. Returns the ID of the active exemption.
    pub fn grant_from_source(&mut self, new: &Exemption, restore_withdrawn: bool) -> Result<RequestId, ShardRejection> {
        let is_same_subject = |old: &&Exemption| self.has_same_basis_and_source(old, new) && old.brand() == new.brand();
        let is_repeated = |old: &&Exemption| {
            old.id == new.id || (is_same_subject(old) && old.since == new.since && old.expires_ms == new.expires_ms)
        };
        if let Some(id) = self.active().filter(is_repeated).map(|old| old.id).min() {
            return Ok(id);
        }
        let latest = self.active().filter(is_same_subject).map(|old| old.since).max();
        if let Some(day) = latest.filter(|day| *day > new.since) {
            return Err(ShardRejection::NewerExemption(day));
        }
        if self.find(new.id).is_some() {
            return Err(ShardRejection::EntryRemoved);
        }
        self.check_date(new, restore_withdrawn)?;
        let replaced: Vec<RequestId> = self.active().filter(is_same_subject).map(|old| old.id).collect();
        if replaced.is_empty() {
            self.check_capacity()?;
        }
        self.end(&replaced, &automatic_removal(SUPERSEDED_REASON, new.granted_ms));
        self.stored.push((new.clone(), None));
        Ok(new.id)
    }

    /// Ends the exemptions in `ids` and their replacements, or all if `ids` is empty. Returns how many ended.
    pub fn revoke(&mut self, ids: &[RequestId], removal: &Removal) -> Result<u64, ShardRejection> {
        let is_manual = removal.request.is_some();
        let covers = |(named, ended): &StoredExemption, active: &Exemption| {
            let may_be_replaced = ended.as_ref().is_some_and(|ended| {
                is_superseded(ended) || (is_manual && ended.request.is_none() && !named.source().is_empty())
            });
            named.id == active.id
                || (may_be_replaced && self.has_same_basis_and_source(named, active))
                || (is_manual && self.level >= LEVEL_6 && named.overlaps_consent(active))
        };
        let is_targeted = |active: &&Exemption| {
            ids.is_empty() || ids.iter().filter_map(|id| self.find(*id)).any(|named| covers(named, active))
        };
        let targeted: Vec<RequestId> = self.active().filter(is_targeted).map(|active| active.id).collect();
        if targeted.is_empty() {
            self.record_revocation(removal)?;
        }
        Ok(self.end(&targeted, removal))
    }

    /// Ends the exemptions that a new opt-out revokes, and returns how many.
    pub fn end_for_opt_out(&mut self, opt_out: &Suppression) -> u64 {
        let revoked = self.active().filter(|active| opt_out.revokes_exemption_dated(active.since));
        let revoked: Vec<RequestId> = revoked.map(|active| active.id).collect();
        self.end(&revoked, &Removal { request: Some(opt_out.id), ..automatic_removal("an opt-out", opt_out.added_ms) })
    }

    /// How many exemptions the request with this ID has ended.
    pub fn count_ended_by(&self, request: RequestId) -> u64 {
        self.removals().filter(|removal| removal.request == Some(request)).count() as u64
    }

    /// Erases the proofs and text of the ended exemptions, and adds the effect to `counts`.
    pub fn erase(&mut self, dry_run: bool, counts: &mut ErasureCounts) {
        for stored in self.stored.iter_mut() {
            let (exemption, Some(removal)) = &*stored else {
                counts.active_exemptions += 1;
                continue;
            };
            let notes = ExemptionDetails::decode(exemption.details.as_slice()).expect("details").notes;
            let notes = if notes == PLACEHOLDER_NOTES { notes } else { String::new() };
            let details = ExemptionDetails { source: exemption.source(), notes, ..Default::default() }.encode_to_vec();
            let redacted = (Exemption { details, ..exemption.clone() }, Some(redact_removal(removal)));
            counts.inactive_entries += 1;
            counts.ended_exemptions += u64::from(redacted != *stored);
            if !dry_run {
                *stored = redacted;
            }
        }
    }

    pub fn find(&self, id: RequestId) -> Option<&StoredExemption> {
        self.stored.iter().find(|(exemption, _)| exemption.id == id)
    }

    fn active(&self) -> impl Iterator<Item = &Exemption> {
        self.stored.iter().filter(|(_, removal)| removal.is_none()).map(|(exemption, _)| exemption)
    }

    fn removals(&self) -> impl Iterator<Item = &Removal> {
        self.stored.iter().filter_map(|(_, removal)| removal.as_ref())
    }

    fn end(&mut self, ids: &[RequestId], removal: &Removal) -> u64 {
        for (_, ended) in self.stored.iter_mut().filter(|(exemption, _)| ids.contains(&exemption.id)) {
            *ended = Some(removal.clone());
        }
        ids.len() as u64
    }

    fn has_same_basis_and_source(&self, one: &Exemption, other: &Exemption) -> bool {
        let is_same_source = if self.level >= LEVEL_6 {
            dnc_core::optouts::exemption::is_same_source(&one.source(), &other.source())
        } else {
            one.source() == other.source()
        };
        one.basis == other.basis && is_same_source
    }

    fn check_capacity(&self) -> Result<(), ShardRejection> {
        if self.active().count() < MAX_ENTRIES {
            Ok(())
        } else {
            Err(ShardRejection::TooManyEntries(MAX_ENTRIES as u32))
        }
    }

    /// Rejects an exemption that is dated on or before an opt-out, a revocation or an exemption that was withdrawn.
    fn check_date(&self, new: &Exemption, restore_withdrawn: bool) -> Result<(), ShardRejection> {
        let is_too_early = |day: &Date| new.since <= *day;
        if let Some(day) = self.opt_outs.iter().map(Suppression::day).max().filter(is_too_early) {
            return Err(ShardRejection::OptedOut(day));
        }
        if let Some(day) = self.last_revocation().filter(is_too_early) {
            return Err(ShardRejection::Revoked(day));
        }
        let honors_withdrawals = self.level >= LEVEL_5 && !restore_withdrawn;
        match self.last_withdrawal(new).filter(is_too_early) {
            Some(day) if honors_withdrawals => Err(ShardRejection::Withdrawn(day)),
            _ => Ok(()),
        }
    }

    /// The day of the latest manual revocation.
    fn last_revocation(&self) -> Option<Date> {
        let is_manual = |removal: &&Removal| self.opt_outs.iter().all(|opt_out| removal.request != Some(opt_out.id));
        self.removals().filter(is_manual).filter_map(Removal::manual_removal_day).max()
    }

    /// The date of the latest exemption like `new` that its source has withdrawn.
    fn last_withdrawal(&self, new: &Exemption) -> Option<Date> {
        let is_withdrawn = |(old, removal): &&StoredExemption| {
            removal.as_ref().is_some_and(|removal| {
                removal.request.is_none() && !is_superseded(removal) && !old.has_expired(removal.removed_ms)
            })
        };
        let is_equivalent = |old: &&Exemption| {
            (old.basis.is_consent() && new.basis.is_consent()) || self.has_same_basis_and_source(old, new)
        };
        self.stored.iter().filter(is_withdrawn).map(|(old, _)| old).filter(is_equivalent).map(|old| old.since).max()
    }

    /// Records a manual revocation that found no active exemption, so that it blocks earlier grants too.
    fn record_revocation(&mut self, removal: &Removal) -> Result<(), ShardRejection> {
        let (Some(id), Some(day)) = (removal.request, removal.manual_removal_day()) else { return Ok(()) };
        if self.last_revocation() >= Some(day) {
            return Ok(());
        }
        match self.find(id) {
            Some((_, Some(earlier))) if earlier.request == Some(id) => return Ok(()),
            Some(_) => return Err(ShardRejection::RequestReused),
            None => {}
        }
        let placeholder = Exemption {
            id,
            tenant: self.tenant,
            basis: Basis::WrittenConsent,
            since: day,
            expires_ms: None,
            granted_ms: removal.removed_ms,
            details: ExemptionDetails { notes: PLACEHOLDER_NOTES.into(), ..Default::default() }.encode_to_vec(),
            import: None,
        };
        self.stored.push((placeholder, Some(removal.clone())));
        Ok(())
    }
}
