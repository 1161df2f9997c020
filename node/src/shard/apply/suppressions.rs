//! Suppressions: one, many, removed, verified.

use std::collections::{BTreeMap, BTreeSet};

use dnc_consensus::Transition;
use dnc_core::command::{Addition, MAX_BATCH, ShardRefusal, ShardReply};
use dnc_core::ids::{RegistryId, RequestId, TenantId};
use dnc_core::number::PhoneNumber;
use dnc_core::suppression::{Removal, Suppression};

use super::opt_outs::{Ending, ended_by};
use super::{Done, Rules, Stop};
use crate::shard::keys::EntryName;
use crate::shard::limits::{self, MAX_ENTRIES, MAX_STANDING};
use crate::shard::loaded::Loaded;
use crate::shard::records::{EntryState, fate_of, fates_of, read_entry};
use crate::shard::requests::{Answered, Kind, Outcome, Subject};
use crate::shard::{Shard, ShardError};

/// Whose suppressions, of which number, in which registry.
type Owned = (PhoneNumber, RegistryId, TenantId);

impl Shard {
    pub(super) fn suppress(&self, addition: Addition, rules: Rules, tx: &mut Transition<'_>) -> Done {
        let request = addition.suppression.id;
        let name = self.accept(&addition)?;
        let subject = Subject::of(Kind::Suppress, &(name.number, name.registry, name.tenant));
        let (key, _) = self.recall(name.tenant, request, subject, rules)?;
        let loaded = self.loaded()?;
        match fate_of(&loaded, name)? {
            EntryState::Stands => {
                let exemptions_ended = ended_by(&loaded, name)?;
                return Ok(ShardReply::Suppressed { id: request, exemptions_ended });
            }
            // Acknowledging it again would say that it stands.
            EntryState::Removed => return Err(ShardRefusal::Ended.into()),
            EntryState::Unknown => {}
        }
        Room::default().take(&loaded, name)?;
        let answered = Answered { request: key, subject, outcome: Outcome::Suppressed };
        let ended = self.list(vec![(name, addition.suppression)], answered, rules, tx)?;
        Ok(ShardReply::Suppressed { id: request, exemptions_ended: ended.iter().map(|(_, ended)| ended).sum() })
    }

    pub(super) fn suppress_many(
        &self,
        request: RequestId,
        additions: Vec<Addition>,
        rules: Rules,
        tx: &mut Transition<'_>,
    ) -> Done {
        if additions.is_empty() || additions.len() > MAX_BATCH {
            let limit = u32::try_from(MAX_BATCH).expect("a small constant");
            return Err(ShardRefusal::BadBatch(limit).into());
        }
        let names = additions.iter().map(|addition| self.accept(addition)).collect::<Result<Vec<_>, _>>()?;
        let ids: BTreeSet<RequestId> = names.iter().map(|name| name.id).collect();
        if ids.len() < names.len() {
            return Err(ShardRefusal::RequestReused.into());
        }
        let about: Vec<_> = names.iter().map(|name| (name.number, name.registry, name.tenant, name.id)).collect();
        let subject = Subject::of(Kind::SuppressMany, &about);
        let (key, before) = self.recall(names[0].tenant, request, subject, rules)?;
        let loaded = self.loaded()?;
        let fates = fates_of(&loaded, &names)?;
        let mut new = Vec::new();
        // Of entries that another command of the same request has brought, which ended exemptions then.
        let mut ended_before = Vec::new();
        let mut room = Room::default();
        for ((name, fate), addition) in names.iter().copied().zip(fates).zip(additions) {
            let own = Subject::of(Kind::Suppress, &(name.number, name.registry, name.tenant));
            if name.id != request {
                self.recall(name.tenant, name.id, own, rules)?;
            }
            match fate {
                EntryState::Stands => ended_before.push((name.id, ended_by(&loaded, name)?)),
                EntryState::Removed => return Err(ShardRefusal::Ended.into()),
                // Entries of a request that was carried out leave a trace, so it was another one.
                EntryState::Unknown if before.is_some() => return Err(ShardRefusal::RequestReused.into()),
                EntryState::Unknown => {
                    room.take(&loaded, name)?;
                    new.push((name, addition.suppression));
                }
            }
        }
        ended_before.retain(|(_, ended)| *ended > 0);
        if let Some(outcome) = before {
            let added = if let Outcome::SuppressedMany(added) = outcome { added } else { 0 };
            return Ok(ShardReply::SuppressedMany { added, exemptions_ended: ended_before });
        }
        let added = new.len() as u64;
        let answered = Answered { request: key, subject, outcome: Outcome::SuppressedMany(added) };
        let mut exemptions_ended = self.list(new, answered, rules, tx)?;
        exemptions_ended.append(&mut ended_before);
        exemptions_ended.sort_by_cached_key(|(id, _)| names.iter().position(|name| name.id == *id));
        Ok(ShardReply::SuppressedMany { added, exemptions_ended })
    }

    pub(super) fn release(
        &self,
        request: RequestId,
        owned: Owned,
        named: &[RequestId],
        removal: Removal,
        rules: Rules,
        tx: &mut Transition<'_>,
    ) -> Done {
        self.refuse_foreign(owned.0)?;
        limits::removal(&removal)?;
        let subject = Subject::of(Kind::Release, &owned);
        let (key, before) = self.recall(owned.2, request, subject, rules)?;
        if let Some(outcome) = before {
            return Ok(outcome.reply(request));
        }
        let named: BTreeSet<RequestId> = named.iter().copied().collect();
        let mut standing = standing(&*self.loaded()?, owned)?;
        standing.retain(|(name, _)| named.contains(&name.id));
        let outcome = Outcome::Released(standing.len() as u64);
        let mut draft = self.draft(tx);
        for (name, suppression) in standing {
            draft.remove(name, suppression, removal.clone())?;
        }
        self.remember(Answered { request: key, subject, outcome }, draft.tx());
        self.commit(draft)?;
        Ok(outcome.reply(request))
    }

    pub(super) fn verify(
        &self,
        request: RequestId,
        owned: Owned,
        verified_ms: u64,
        rules: Rules,
        tx: &mut Transition<'_>,
    ) -> Done {
        self.refuse_foreign(owned.0)?;
        let subject = Subject::of(Kind::Verify, &owned);
        let (key, before) = self.recall(owned.2, request, subject, rules)?;
        if let Some(outcome) = before {
            return Ok(outcome.reply(request));
        }
        let standing = standing(&*self.loaded()?, owned)?;
        let outcome = Outcome::Verified(standing.len() as u64);
        let mut draft = self.draft(tx);
        for (name, suppression) in standing {
            if suppression.verified_ms < verified_ms {
                draft.verify(name, suppression, verified_ms)?;
            }
        }
        self.remember(Answered { request: key, subject, outcome }, draft.tx());
        self.commit(draft)?;
        Ok(outcome.reply(request))
    }

    /// Whether an addition can be, whatever is there already; its name.
    fn accept(&self, addition: &Addition) -> Result<EntryName, ShardRefusal> {
        let Addition { number, registry, suppression } = addition;
        self.refuse_foreign(*number)?;
        limits::suppression(suppression)?;
        Ok(EntryName { number: *number, registry: *registry, tenant: suppression.tenant, id: suppression.id })
    }

    /// Lists new suppressions, and remembers the request that asked for it. Which of them ended exemptions, and how
    /// many.
    fn list(
        &self,
        new: Vec<(EntryName, Suppression)>,
        answered: Answered,
        rules: Rules,
        tx: &mut Transition<'_>,
    ) -> Result<Vec<(RequestId, u64)>, Stop> {
        let loaded = self.loaded()?;
        let mut draft = self.draft(tx).bundling(rules >= Rules::Level4);
        let mut ending = Ending::default();
        for (name, mut suppression) in new {
            // Replicas of an earlier release drop the field.
            suppression.requested_ms = suppression.requested_ms.filter(|_| rules >= Rules::Level5);
            if rules >= Rules::Level4 {
                ending.end(&loaded, name, &suppression, &mut draft)?;
            }
            draft.list(name, suppression);
        }
        self.remember(answered, draft.tx());
        self.commit(draft)?;
        Ok(ending.ended)
    }
}

/// How much room there is for what a command adds, what it has added before included.
#[derive(Default)]
pub(super) struct Room {
    in_registry: BTreeMap<Owned, usize>,
    of_number: BTreeMap<PhoneNumber, usize>,
}

// === impl Room ===

impl Room {
    /// Takes room for a suppression, or refuses it.
    fn take(&mut self, loaded: &Loaded, name: EntryName) -> Result<(), Stop> {
        let owned = (name.number, name.registry, name.tenant);
        let stored = || loaded.suppressions(name.number, name.tenant, Some(name.registry)).len();
        take_one(self.in_registry.entry(owned).or_insert_with(stored), MAX_ENTRIES)?;
        self.take_standing(loaded, name.number)
    }

    /// Takes room for anything that stands for a number, or refuses it.
    pub(super) fn take_standing(&mut self, loaded: &Loaded, number: PhoneNumber) -> Result<(), Stop> {
        take_one(self.of_number.entry(number).or_insert_with(|| loaded.names(number).len()), MAX_STANDING)
    }
}

/// Counts one more, unless the limit is reached.
pub(super) fn take_one(so_far: &mut usize, limit: usize) -> Result<(), Stop> {
    if *so_far >= limit {
        let limit = u32::try_from(limit).expect("a small constant");
        return Err(ShardRefusal::TooManyEntries(limit).into());
    }
    *so_far += 1;
    Ok(())
}

/// The suppressions that stand for a number in a registry: at most [`MAX_ENTRIES`].
fn standing(loaded: &Loaded, (number, registry, tenant): Owned) -> Result<Vec<(EntryName, Suppression)>, ShardError> {
    let whole = |name: EntryName| {
        let suppression = read_entry(&loaded.state, name)?.ok_or(ShardError::Index)?;
        Ok((name, suppression))
    };
    loaded.suppressions(number, tenant, Some(registry)).into_iter().map(whole).collect()
}
