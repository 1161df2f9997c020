//! What an opt-out ends besides the calls: the exemptions that the tenant had for the number until then, for all
//! brands, and for good. They stay ended when the entry itself ends or is removed, and none is granted anew for what
//! came before it, or before a revocation.
//!
//! This is where the log is applied, so no way in passes it by. Its order says what was first.

use std::collections::BTreeSet;
use std::ops::ControlFlow;

use dnc_consensus::{Keyspace, Transition};
use dnc_core::codec;
use dnc_core::command::ShardRefusal;
use dnc_core::exemption::{Exemption, Ground};
use dnc_core::ids::{RequestId, TenantId};
use dnc_core::number::PhoneNumber;
use dnc_core::suppression::{Removal, Suppression};
use dnc_proto::internal::ExemptionDetails;
use jiff::civil::Date;
use prost::Message;

use super::Stop;
use super::exemptions::standing;
use crate::shard::draft::Draft;
use crate::shard::keys::{self, EntryName, ExemptionName};
use crate::shard::loaded::Loaded;
use crate::shard::records::{Kept, Trace, read_entry, said};
use crate::shard::{Shard, ShardError, scan, scan_from};

/// Why an exemption ended that an opt-out ended.
const OPTED_OUT: &str = "the person asked not to be called";
/// What is said of a revocation that found nothing.
pub(super) const NONE_STOOD: &str = "no exemption, but a revocation while none stood";

/// The exemptions that the opt-outs of one command end: each of them once, whoever is named first.
#[derive(Default)]
pub(super) struct Ending {
    seen: BTreeSet<(PhoneNumber, TenantId, RequestId)>,
    /// How many each opt-out ended, if any.
    pub ended: Vec<(RequestId, u64)>,
}

// === impl Ending ===

impl Ending {
    /// Ends what stands for the number of a new suppression, if it is an opt-out.
    pub fn end(
        &mut self,
        loaded: &Loaded,
        name: EntryName,
        listed: &Suppression,
        draft: &mut Draft<'_, '_>,
    ) -> Result<(), ShardError> {
        if !listed.origin.ends_exemptions() {
            return Ok(());
        }
        let mut standing = standing(loaded, (name.number, name.tenant))?;
        standing.retain(|(_, exemption)| {
            listed.ends_exemption_of(exemption.since) && self.seen.insert((name.number, name.tenant, exemption.id))
        });
        if !standing.is_empty() {
            self.ended.push((name.id, standing.len() as u64));
        }
        for (exempted, exemption) in standing {
            let removal = removal(listed, &exemption)?;
            draft.end(exempted, exemption, removal);
        }
        Ok(())
    }
}

/// How many exemptions an opt-out ended when it was listed.
pub(super) fn ended_by(loaded: &Loaded, opt_out: EntryName) -> Result<u64, ShardError> {
    if !loaded.may_have_past(opt_out.number) {
        return Ok(0);
    }
    let mut ended = 0;
    scan(&loaded.state, &keys::exemptions(opt_out.tenant, opt_out.number), |_, value| {
        let (_, removal): Kept = codec::open(value)?;
        ended += u64::from(removal.is_some_and(|removal| removal.request == Some(opt_out.id)));
        Ok(())
    })?;
    Ok(ended)
}

/// Refuses an exemption for what an opt-out or a revocation has ended: who sends all purchases again every night would
/// bring it back. `known` are all exemptions of the number.
pub(super) fn refuse_ended(
    loaded: &Loaded,
    number: PhoneNumber,
    exemption: &Exemption,
    known: &[Kept],
) -> Result<(), Stop> {
    let opt_outs = opt_outs(loaded, number, exemption.tenant)?;
    if let Some(day) = opt_outs.iter().map(Suppression::day).max().filter(|day| exemption.since <= *day) {
        return Err(ShardRefusal::OptedOut(day).into());
    }
    match revoked_on(known, &opt_outs).filter(|day| exemption.since <= *day) {
        Some(day) => Err(ShardRefusal::Revoked(day).into()),
        None => Ok(()),
    }
}

/// The last day on which exemptions were revoked. What an opt-out ended tells nothing: one that was taken in from
/// elsewhere is older than the day on which it ended something here.
fn revoked_on(known: &[Kept], opt_outs: &[Suppression]) -> Option<Date> {
    let by_hand = |removal: &&Removal| opt_outs.iter().all(|opt_out| removal.request != Some(opt_out.id));
    known.iter().filter_map(|(_, removal)| removal.as_ref().filter(by_hand)?.day_by_hand()).max()
}

/// Notes that the exemptions of a number were revoked while none stood, unless that is known of this day: as one that
/// ended at once, so that nothing is granted for what came before.
pub(super) fn bar(
    loaded: &Loaded,
    (number, tenant): (PhoneNumber, TenantId),
    known: &[Kept],
    removal: &Removal,
    draft: &mut Draft<'_, '_>,
) -> Result<(), Stop> {
    let (Some(id), Some(day)) = (removal.request, removal.day_by_hand()) else { return Ok(()) };
    if revoked_on(known, &opt_outs(loaded, number, tenant)?).is_some_and(|known| known >= day) {
        return Ok(());
    }
    match known.iter().find(|(one, _)| one.id == id) {
        // The same request, after it was forgotten.
        Some((_, Some(before))) if before.request == Some(id) => return Ok(()),
        Some(_) => return Err(ShardRefusal::RequestReused.into()),
        None => {}
    }
    begin_settled(draft)?;
    let said = ExemptionDetails { notes: NONE_STOOD.to_owned(), ..ExemptionDetails::default() };
    let nothing = Exemption {
        id,
        tenant,
        // There is no word for none.
        ground: Ground::Consent,
        since: day,
        expires_ms: None,
        granted_ms: removal.removed_ms,
        details: said.encode_to_vec(),
    };
    draft.ended(ExemptionName { number, tenant, id }, nothing, removal.clone());
    Ok(())
}

fn removal(opt_out: &Suppression, exemption: &Exemption) -> Result<Removal, ShardError> {
    Ok(Removal {
        request: Some(opt_out.id),
        reason: OPTED_OUT.to_owned(),
        removed_by: said(opt_out)?.added_by,
        // An opt-out that is taken in from elsewhere has the time that it had there.
        removed_ms: opt_out.added_ms.max(exemption.granted_ms),
    })
}

/// The opt-outs of a number, whether they stand or not.
fn opt_outs(loaded: &Loaded, number: PhoneNumber, tenant: TenantId) -> Result<Vec<Suppression>, ShardError> {
    let mut opt_outs = Vec::new();
    let mut note = |one: Suppression| {
        if one.origin.ends_exemptions() {
            opt_outs.push(one);
        }
    };
    for name in loaded.suppressions(number, tenant, None) {
        note(read_entry(&loaded.state, name)?.ok_or(ShardError::Index)?);
    }
    if loaded.may_have_past(number) {
        scan(&loaded.state, &keys::whole_of(keys::TRACE, tenant, number), |_, value| {
            let (removed, _): Trace = codec::open(value)?;
            note(removed);
            Ok(())
        })?;
    }
    Ok(opt_outs)
}

// Release 0.1 left exemptions standing beside an opt-out and behind it, and so they are in its backups. Sweeps go
// through all exemptions once, and again after a restore.

/// The first exemption that was not held against the opt-outs of its number yet; none if all were.
pub(in crate::shard) fn unsettled(state: &Keyspace) -> Result<Option<Vec<u8>>, ShardError> {
    match state.get(&[keys::SETTLED])? {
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

/// Notes that there is nothing to settle, where an exemption is the first of all.
pub(super) fn begin_settled(draft: &mut Draft<'_, '_>) -> Result<(), ShardError> {
    if draft.state().get(&[keys::SETTLED])?.is_none() && unsettled(draft.state())?.is_none() {
        draft.tx().put(&[keys::SETTLED], &[]);
    }
    Ok(())
}

impl Shard {
    /// Ends the exemptions, of so many, that were granted before an opt-out of their number. How many there were; none
    /// if all were looked at before.
    pub(super) fn settle(&self, limit: usize, tx: &mut Transition<'_>) -> Result<Option<u64>, Stop> {
        let Some(from) = unsettled(tx.state())? else {
            return Ok(None);
        };
        let (mut page, mut next): (Vec<(ExemptionName, Exemption)>, _) = (Vec::new(), Vec::new());
        let mut looked = 0;
        scan_from(tx.state(), &[keys::EXEMPTION], &from, |key, value| {
            if looked == limit {
                next = key.to_vec();
                return Ok(ControlFlow::Break(()));
            }
            looked += 1;
            if let (exemption, None) = codec::open::<Kept>(value)? {
                let number = keys::parse_exemption(key)?;
                page.push((ExemptionName { number, tenant: exemption.tenant, id: exemption.id }, exemption));
            }
            Ok(ControlFlow::Continue(()))
        })?;
        let loaded = self.loaded()?;
        let mut draft = self.draft(tx);
        draft.tx().put(&[keys::SETTLED], &next);
        let mut ended = 0;
        for (name, exemption) in page {
            let opt_outs = opt_outs(&loaded, name.number, name.tenant)?;
            let earlier = opt_outs.into_iter().filter(|one| one.ends_exemption_of(exemption.since));
            let last = earlier.max_by_key(|one| (one.added_ms, one.id));
            if let Some(opt_out) = last.filter(|opt_out| exemption.granted_ms <= opt_out.added_ms) {
                let removal = removal(&opt_out, &exemption)?;
                draft.end(name, exemption, removal);
                ended += 1;
            }
        }
        self.commit(draft)?;
        Ok(Some(ended))
    }
}
