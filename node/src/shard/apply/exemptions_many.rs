//! Exemptions of many numbers in one command, each on its own: files that come again every night.
//!
//! What a file says again changes nothing, so that a number does not fill up with the same purchase. Of one source and
//! ground the latest day counts.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use dnc_consensus::Transition;
use dnc_core::command::{MAX_BATCH, ShardRefusal, ShardReply};
use dnc_core::exemption::{Exemption, SUPERSEDED};
use dnc_core::ids::{RequestId, TenantId};
use dnc_core::number::PhoneNumber;
use dnc_core::suppression::Removal;

use super::exemptions::{all_of, end};
use super::opt_outs::{begin_settled, refuse_ended};
use super::suppressions::Room;
use super::{Done, Rules, Stop};
use crate::shard::Shard;
use crate::shard::draft::Draft;
use crate::shard::keys::ExemptionName;
use crate::shard::limits::{self, MAX_ENTRIES};
use crate::shard::loaded::Loaded;
use crate::shard::records::{Kept, said_of_exemption, source_of};

/// Whether an exemption ended because a later one took its place.
pub(super) fn is_superseded(removal: &Removal) -> bool {
    removal.request.is_none() && removal.reason == SUPERSEDED
}

/// Rejects an exemption that a file has withdrawn, unless it has a later date. Withdrawn consent stays so for every source.
pub(super) fn refuse_withdrawn(new: &Exemption, known: &[Kept]) -> Result<(), ShardRefusal> {
    let is_withdrawn = |(old, removal): &&Kept| {
        removal
            .as_ref()
            .is_some_and(|end| end.request.is_none() && !is_superseded(end) && !old.has_expired(end.removed_ms))
    };
    let is_like = |old: &&Exemption| {
        (old.ground.is_consent() && new.ground.is_consent())
            || (old.ground == new.ground && old.source() == new.source())
    };
    let latest = known.iter().filter(is_withdrawn).map(|(old, _)| old).filter(is_like).map(|old| old.since).max();
    latest.filter(|day| new.since <= *day).map_or(Ok(()), |day| Err(ShardRefusal::Withdrawn(day)))
}

/// The exemptions of the numbers of one command, as the command has changed them so far.
#[derive(Default)]
struct Known(BTreeMap<(PhoneNumber, TenantId), Vec<Kept>>);

/// What a new exemption comes to beside those that are known.
enum Place {
    /// This one says as much.
    Taken(RequestId),
    /// It stands from now on, instead of these.
    Free(Vec<usize>),
}

impl Shard {
    pub(super) fn grant_many(
        &self,
        grants: Vec<(PhoneNumber, Exemption)>,
        keeps_withdrawals: bool,
        tx: &mut Transition<'_>,
    ) -> Done {
        check_count(grants.len())?;
        for (number, exemption) in &grants {
            self.refuse_foreign(*number)?;
            limits::exemption(exemption)?;
        }
        let loaded = self.loaded()?;
        let (mut known, mut room) = (Known::default(), Room::default());
        let mut draft = self.draft(tx);
        begin_settled(&mut draft)?;
        let mut outcomes = Vec::with_capacity(grants.len());
        for (number, exemption) in grants {
            outcomes.push(match known.grant(number, exemption, keeps_withdrawals, &loaded, &mut room, &mut draft) {
                Ok(id) => Ok(id),
                Err(Stop::Refused(why)) => Err(why),
                Err(broken) => return Err(broken),
            });
        }
        self.commit(draft)?;
        Ok(ShardReply::GrantedMany(outcomes))
    }

    pub(super) fn revoke_many(
        &self,
        tenant: TenantId,
        exemptions: &[(PhoneNumber, RequestId)],
        removal: &Removal,
        tx: &mut Transition<'_>,
    ) -> Done {
        check_count(exemptions.len())?;
        limits::removal(removal)?;
        for (number, _) in exemptions {
            self.refuse_foreign(*number)?;
        }
        let mut named: BTreeMap<PhoneNumber, BTreeSet<RequestId>> = BTreeMap::new();
        for (number, id) in exemptions {
            named.entry(*number).or_default().insert(*id);
        }
        let loaded = self.loaded()?;
        let mut draft = self.draft(tx);
        let mut removed = 0;
        for (number, ids) in named {
            removed += end(&loaded, (number, tenant), &ids, removal, Rules::Level4, &mut draft)?;
        }
        self.commit(draft)?;
        Ok(ShardReply::Revoked { removed })
    }
}

fn check_count(count: usize) -> Result<(), ShardRefusal> {
    if (1..=MAX_BATCH).contains(&count) {
        return Ok(());
    }
    Err(ShardRefusal::BadBatch(u32::try_from(MAX_BATCH).expect("a small constant")))
}

// === impl Known ===

impl Known {
    /// Grants an exemption, unless there is one for it or there must be none; the one that stands.
    fn grant(
        &mut self,
        number: PhoneNumber,
        exemption: Exemption,
        keeps_withdrawals: bool,
        loaded: &Loaded,
        room: &mut Room,
        draft: &mut Draft<'_, '_>,
    ) -> Result<RequestId, Stop> {
        let (id, tenant) = (exemption.id, exemption.tenant);
        let known = match self.0.entry((number, tenant)) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) => new.insert(all_of(loaded, (number, tenant))?),
        };
        let superseded = match place(known, &exemption)? {
            Place::Taken(id) => return Ok(id),
            Place::Free(superseded) => superseded,
        };
        refuse_ended(loaded, number, &exemption, known)?;
        if keeps_withdrawals {
            refuse_withdrawn(&exemption, known)?;
        }
        if superseded.is_empty() {
            if known.iter().filter(|(_, removal)| removal.is_none()).count() >= MAX_ENTRIES {
                let limit = u32::try_from(MAX_ENTRIES).expect("a small constant");
                return Err(ShardRefusal::TooManyEntries(limit).into());
            }
            room.take_standing(loaded, number)?;
        }
        for at in superseded {
            let (old, ended) = &mut known[at];
            let removal = Removal {
                request: None,
                reason: SUPERSEDED.to_owned(),
                removed_by: said_of_exemption(&exemption)?.granted_by,
                removed_ms: exemption.granted_ms,
            };
            draft.end(ExemptionName { number, tenant, id: old.id }, old.clone(), removal.clone());
            *ended = Some(removal);
        }
        draft.grant(ExemptionName { number, tenant, id }, exemption.clone());
        known.push((exemption, None));
        Ok(id)
    }
}

/// Where a new exemption belongs among those of its number, the ended ones included.
fn place(known: &[Kept], new: &Exemption) -> Result<Place, Stop> {
    let source = source_of(new)?;
    let (mut later, mut superseded) = (None, Vec::new());
    for (at, (old, _)) in known.iter().enumerate().filter(|(_, (_, removal))| removal.is_none()) {
        // Other notes or proofs of the same purchase are none of another one.
        let says = |one: &Exemption| (one.ground, one.since, one.expires_ms);
        let is_of_source = source_of(old)? == source && old.brand() == new.brand();
        if old.id == new.id || (is_of_source && says(old) == says(new)) {
            return Ok(Place::Taken(old.id));
        }
        if is_of_source && old.ground == new.ground {
            later = later.max(Some(old.since).filter(|since| *since > new.since));
            superseded.push(at);
        }
    }
    match later {
        Some(day) => Err(ShardRefusal::Later(day).into()),
        // A request that comes late, and was carried out.
        None if known.iter().any(|(old, _)| old.id == new.id) => Err(ShardRefusal::Ended.into()),
        None => Ok(Place::Free(superseded)),
    }
}
