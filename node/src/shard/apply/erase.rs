//! Erases what was said of a person: all words of their opt-outs, and of exemptions that have ended.
//!
//! When they opted out and what ended when stays. By it a request that comes again is known, and no file with older purchases brings an
//! exemption back.

use dnc_consensus::{Keyspace, Transition};
use dnc_core::changes::ChangeKind;
use dnc_core::codec;
use dnc_core::command::ShardReply;
use dnc_core::erasure::Erased;
use dnc_core::exemption::Exemption;
use dnc_core::ids::TenantId;
use dnc_core::journal::Event;
use dnc_core::number::PhoneNumber;
use dnc_core::suppression::{Origin, Removal, Suppression};
use dnc_proto::internal::{ExemptionDetails, SuppressionDetails};
use prost::Message;

use super::Done;
use super::exemptions::all_of;
use super::exemptions_many::is_superseded;
use super::opt_outs::NONE_STOOD;
use crate::shard::keys::{self, EntryName, ExemptionName, LiveKey};
use crate::shard::records::{Trace, entry, said_of_exemption};
use crate::shard::{Shard, ShardError, scan};

// These are stored, and replicas must store the same: never change them.
/// Why there is an opt-out of which the words were erased.
const BY_CONSUMER: &str = "the person asked not to be called";
const BY_COMPANY: &str = "the company does not call this number";
/// Why something ended of which the words were erased.
const ERASED: &str = "erased";

impl Shard {
    pub(super) fn erase(&self, number: PhoneNumber, tenant: TenantId, dry_run: bool, tx: &mut Transition<'_>) -> Done {
        self.refuse_foreign(number)?;
        let loaded = self.loaded()?;
        let mut draft = self.draft(tx);
        let mut erased = Erased::default();
        for (name, suppression) in standing(&loaded.state, number, tenant)? {
            erased.standing_opt_outs += 1;
            let left = left_of(suppression.origin);
            if suppression.details != left {
                erased.opt_outs += 1;
                draft.say(name, suppression, left)?;
                draft.log(ChangeKind::Erased, LiveKey::Suppression(name));
            }
        }
        for (name, (suppression, removal)) in removed(&loaded.state, number, tenant)? {
            erased.past += 1;
            let left = Suppression { details: left_of(suppression.origin), ..suppression.clone() };
            let how = left_of_removal(&removal);
            if (&left, &how) != (&suppression, &removal) {
                erased.removed_opt_outs += 1;
                draft.trace(name, left, how);
                draft.log(ChangeKind::Erased, LiveKey::Suppression(name));
            }
        }
        for (exemption, removal) in all_of(&loaded, (number, tenant))? {
            let Some(removal) = removal else {
                erased.standing_exemptions += 1;
                continue;
            };
            erased.past += 1;
            let left = Exemption { details: left_of_proof(&exemption)?, ..exemption.clone() };
            let how = left_of_removal(&removal);
            if (&left, &how) != (&exemption, &removal) {
                erased.ended_exemptions += 1;
                let name = ExemptionName { number, tenant, id: exemption.id };
                draft.ended(name, left, how);
                draft.log(ChangeKind::Erased, LiveKey::Exemption(name));
            }
        }
        if !dry_run {
            draft.note(tenant, number, None, || Event::Erased);
            self.commit(draft)?;
        }
        Ok(ShardReply::Erased(erased))
    }
}

/// What is left of the words of an opt-out.
fn left_of(origin: Origin) -> Vec<u8> {
    let reason = match origin {
        Origin::Consumer => BY_CONSUMER,
        Origin::Company => BY_COMPANY,
    };
    SuppressionDetails { reason: reason.to_owned(), ..SuppressionDetails::default() }.encode_to_vec()
}

/// What is left of the words of an exemption: from which file it came, since whoever revokes it means what that file says later, too.
fn left_of_proof(exemption: &Exemption) -> Result<Vec<u8>, ShardError> {
    let ExemptionDetails { source, notes, .. } = said_of_exemption(exemption)?;
    let notes = if notes == NONE_STOOD { notes } else { String::new() };
    Ok(ExemptionDetails { source, notes, ..ExemptionDetails::default() }.encode_to_vec())
}

/// What is left of a removal. That a later exemption took the place of one stays, for whoever revokes the first means both.
fn left_of_removal(removal: &Removal) -> Removal {
    let reason = if is_superseded(removal) { removal.reason.clone() } else { ERASED.to_owned() };
    Removal { reason, removed_by: String::new(), ..removal.clone() }
}

/// The suppressions of a tenant that stand for a number, in all registries.
fn standing(
    state: &Keyspace,
    number: PhoneNumber,
    tenant: TenantId,
) -> Result<Vec<(EntryName, Suppression)>, ShardError> {
    let mut found = Vec::new();
    scan(state, &keys::whole_of(keys::ENTRY, tenant, number), |key, value| {
        found.push(entry(key, value, |key| state.get(key))?);
        Ok(())
    })?;
    Ok(found)
}

/// Those that were removed.
fn removed(state: &Keyspace, number: PhoneNumber, tenant: TenantId) -> Result<Vec<(EntryName, Trace)>, ShardError> {
    let mut found = Vec::new();
    scan(state, &keys::whole_of(keys::TRACE, tenant, number), |key, value| {
        found.push((EntryName::parse_whole(key)?, codec::open(value)?));
        Ok(())
    })?;
    Ok(found)
}
