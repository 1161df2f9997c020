//! Changes of suppressions and exemptions: each change of an entry changes all of its keys in the same write.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use dnc_consensus::{Keyspace, MachineError, Transition};
use dnc_core::changes::{ChangeGroup, ChangeKind};
use dnc_core::codec;
use dnc_core::command::Attribution;
use dnc_core::exemption::Exemption;
use dnc_core::feed::{FeedEntry, OptOutChange, OptOutState, Topic};
use dnc_core::ids::{RegistryId, RequestId, TenantId};
use dnc_core::journal::Event;
use dnc_core::number::PhoneNumber;
use dnc_core::suppression::{Origin, REVIEW_REASON, Removal, Suppression};

use super::apply::Rules;
use super::bundles::{Attributes, MAX_AT_ONCE, MAX_MEMBERS, Members, common};
use super::journal::{self, Notes};
use super::keys::{self, BundleId, EntryName, ExemptionName, LiveKey};
use super::live_index::{Change, Effect};
use super::loaded::Loaded;
use super::records::{EntryValue, Kept, Trace, read, said};
use super::{ShardError, feed};

/// Changes of one command to suppressions and exemptions, on their way into the state.
pub struct Draft<'d, 't> {
    tx: &'d mut Transition<'t>,
    /// Keys to be set, and to be deleted.
    writes: Vec<(Vec<u8>, Option<Vec<u8>>)>,
    /// Suppressions that stand from now on.
    listed: Vec<(EntryName, Suppression)>,
    /// Whether those of them that are alike are bundled.
    bundles: bool,
    /// Bundles that entries leave, without these.
    left: BTreeMap<BundleId, Members>,
    /// By how much the suppressions that stand change, by registry and tenant.
    live: BTreeMap<(RegistryId, TenantId), i64>,
    /// What the live index is told, in this order.
    changes: Vec<Change>,
    /// Numbers for which something stands from now on.
    standing: Vec<PhoneNumber>,
    /// Numbers for which something was removed or ended.
    past: Vec<PhoneNumber>,
    /// What the journal is told, if the command is audited.
    notes: Option<Notes>,
    rules: Rules,
    /// What the feed is told, if the command says when it is given; and the feed's room.
    events: Option<(FeedEntry, u64)>,
    /// The suppressions that have ended, until they are added to `events`.
    released: Vec<(EntryName, OptOutChange)>,
    /// Like `events`, for the feed of changes, from feature level 5.
    changed: Option<(FeedEntry, u64)>,
}

// === impl Draft ===

impl<'d, 't> Draft<'d, 't> {
    /// No change yet, in one of so many shards.
    pub fn new(tx: &'d mut Transition<'t>, (by, rules): (Option<Attribution>, Rules), shards: u32) -> Draft<'d, 't> {
        let feed = |topic: Topic| {
            by.as_ref().map(|by| (FeedEntry { at_ms: by.actor.at_ms, items: Vec::new() }, topic.room(shards)))
        };
        Draft {
            tx,
            rules,
            writes: Vec::new(),
            listed: Vec::new(),
            bundles: true,
            left: BTreeMap::new(),
            live: BTreeMap::new(),
            changes: Vec::new(),
            standing: Vec::new(),
            past: Vec::new(),
            events: feed(Topic::OptOuts),
            released: Vec::new(),
            changed: feed(Topic::Changes).filter(|_| rules >= Rules::Level5),
            notes: by.filter(|by| by.is_audited).map(|by| Notes::new(by.actor)),
        }
    }

    /// Whether new suppressions that are alike are bundled. What release 0.1 wrote into the log is not, since it may have been applied
    /// by that release on other replicas.
    pub fn bundling(mut self, bundles: bool) -> Draft<'d, 't> {
        self.bundles = bundles;
        self
    }

    /// The state before this command.
    pub fn state(&self) -> &Keyspace {
        self.tx.state()
    }

    /// Whatever else the command writes.
    pub fn tx(&mut self) -> &mut Transition<'t> {
        self.tx
    }

    fn put(&mut self, key: Vec<u8>, value: Vec<u8>) {
        self.writes.push((key, Some(value)));
    }

    fn delete(&mut self, key: Vec<u8>) {
        self.writes.push((key, None));
    }

    /// Tells the journal what becomes of an entry.
    pub fn note(
        &mut self,
        tenant: TenantId,
        number: PhoneNumber,
        id: Option<RequestId>,
        event: impl FnOnce() -> Event,
    ) {
        if let Some(notes) = &mut self.notes {
            notes.add(tenant, number, id, event());
        }
    }

    /// Tells the feed what becomes of a suppression.
    fn publish(&mut self, name: EntryName, suppression: &Suppression, state: OptOutState) {
        if let Some((entry, _)) = &mut self.events {
            let Suppression { scope, origin, expires_ms, .. } = suppression;
            let EntryName { number, registry, tenant, id } = name;
            let change = OptOutChange {
                others_remain: None,
                tenant,
                registry,
                scope: scope.clone(),
                origin: *origin,
                expires_ms: *expires_ms,
                state,
            };
            match state {
                OptOutState::Removed | OptOutState::Expired if self.rules >= Rules::Level5 => {
                    self.released.push((name, change))
                }
                _ => entry.add(change, number, id),
            }
        }
    }

    /// Tells the feed of the suppressions that have ended, and whether their numbers have others after this command.
    fn publish_released(&mut self, loaded: &Loaded) {
        let Some((entry, _)) = self.events.as_mut().filter(|_| !self.released.is_empty()) else { return };
        let gone: BTreeSet<EntryName> = self.released.iter().map(|(name, _)| *name).collect();
        let added: BTreeSet<_> = self.listed.iter().map(|(name, _)| (name.number, name.tenant)).collect();
        for (EntryName { number, tenant, id, .. }, change) in self.released.drain(..) {
            let others_remain = added.contains(&(number, tenant))
                || loaded.suppressions(number, tenant, None).iter().any(|other| !gone.contains(other));
            entry.add(OptOutChange { others_remain: Some(others_remain), ..change }, number, id);
        }
    }

    /// Adds an opt-out or an exemption to the feed of changes.
    pub fn log(&mut self, kind: ChangeKind, entry: LiveKey) {
        let Some((changed, _)) = &mut self.changed else { return };
        let (tenant, registry, number, id) = match entry {
            LiveKey::Suppression(name) => (name.tenant, Some(name.registry), name.number, name.id),
            LiveKey::Exemption(name) => (name.tenant, None, name.number, name.id),
        };
        changed.add_change(ChangeGroup { kind, tenant, registry }, number, id);
    }

    /// A suppression stands from now on.
    pub fn list(&mut self, name: EntryName, suppression: Suppression) {
        self.log(ChangeKind::Active, LiveKey::Suppression(name));
        self.publish(name, &suppression, OptOutState::Added);
        let rules = self.rules;
        let is_review =
            || suppression.origin == Origin::Company && said(&suppression).is_ok_and(|it| it.reason == REVIEW_REASON);
        if rules >= Rules::Level5 && is_review() {
            self.publish(name, &suppression, OptOutState::NeedsReview);
        }
        self.note(name.tenant, name.number, Some(name.id), || journal::suppressed(name.registry, &suppression, rules));
        if let Some(end) = suppression.expires_ms {
            self.put(name.due(end), Vec::new());
        }
        *self.live.entry((name.registry, name.tenant)).or_default() += 1;
        self.standing.push(name.number);
        self.changes.push(Change::Insert(name.number, name.id, Effect::of_suppression(name.registry, &suppression)));
        self.listed.push((name, suppression));
    }

    /// A suppression that stands is removed; its trace stays.
    pub fn remove(&mut self, name: EntryName, suppression: Suppression, removal: Removal) -> Result<(), ShardError> {
        self.note(name.tenant, name.number, Some(name.id), || Event::Released(removal.clone()));
        self.publish(
            name,
            &suppression,
            if removal.request.is_some() { OptOutState::Removed } else { OptOutState::Expired },
        );
        if !self.leave_bundle(name)? {
            Attributes::of(&suppression)?.keys_of(name).into_iter().for_each(|key| self.delete(key));
        }
        self.changes.push(Change::Remove(LiveKey::Suppression(name)));
        self.delete(name.whole(keys::ENTRY));
        if let Some(end) = suppression.expires_ms {
            self.delete(name.due(end));
        }
        *self.live.entry((name.registry, name.tenant)).or_default() -= 1;
        self.trace(name, suppression, removal);
        Ok(())
    }

    /// A suppression was removed once; only its trace is there.
    pub fn trace(&mut self, name: EntryName, suppression: Suppression, removal: Removal) {
        self.log(ChangeKind::Ended, LiveKey::Suppression(name));
        self.past.push(name.number);
        self.put(name.indexed(keys::REMOVED, None, removal.removed_ms), Vec::new());
        let trace: Trace = (suppression, removal);
        self.put(name.whole(keys::TRACE), codec::encode(&trace));
    }

    /// Somebody made sure that a suppression still holds.
    pub fn verify(&mut self, name: EntryName, before: Suppression, verified_ms: u64) -> Result<(), ShardError> {
        self.note(name.tenant, name.number, Some(name.id), || Event::Verified);
        self.log(ChangeKind::Active, LiveKey::Suppression(name));
        let after = Suppression { verified_ms, ..before.clone() };
        self.change(name, &before, &after)
    }

    /// What people said of a suppression that stands is something else from now on.
    pub fn say(&mut self, name: EntryName, before: Suppression, details: Vec<u8>) -> Result<(), ShardError> {
        let after = Suppression { details, ..before.clone() };
        self.change(name, &before, &after)
    }

    /// Changes a suppression that stands, but for what judges of it and when it ends.
    fn change(&mut self, name: EntryName, before: &Suppression, after: &Suppression) -> Result<(), ShardError> {
        let [before, new] = [Attributes::of(before)?.keys_of(name), Attributes::of(after)?.keys_of(name)];
        if self.leave_bundle(name)? {
            new.into_iter().for_each(|key| self.put(key, Vec::new()));
        } else {
            for (before, new) in before.into_iter().zip(new).filter(|(before, new)| before != new) {
                self.delete(before);
                self.put(new, Vec::new());
            }
        }
        self.put(name.whole(keys::ENTRY), codec::encode(&EntryValue::Own(after.clone())));
        Ok(())
    }

    /// Takes a suppression out of its bundle, if it is in one.
    fn leave_bundle(&mut self, name: EntryName) -> Result<bool, ShardError> {
        let id = match read(self.tx.state(), &name.whole(keys::ENTRY))?.ok_or(ShardError::Index)? {
            EntryValue::Own(_) => return Ok(false),
            EntryValue::Indexed(id, _) | EntryValue::Bundled(id) => id,
        };
        let members = match self.left.entry(id) {
            Entry::Occupied(left) => left.into_mut(),
            Entry::Vacant(new) => new.insert(Members(self.tx.state().get(&id.members())?.ok_or(ShardError::Index)?)),
        };
        members.leave(name);
        Ok(true)
    }

    /// Writes the suppressions that stand from now on: those that are alike in bundles, if there are several.
    fn write_listed(&mut self) -> Result<(), ShardError> {
        let listed = std::mem::take(&mut self.listed);
        let mut alike: BTreeMap<Attributes, Vec<&(EntryName, Suppression)>> = BTreeMap::new();
        for run in listed.chunk_by(|(_, one), (_, next)| one.is_like(next)) {
            alike.entry(Attributes::of(&run[0].1)?).or_default().extend(run);
        }
        let (mut part, mut of_time) = (0, BTreeMap::new());
        for (attributes, mut entries) in alike {
            entries.sort_unstable_by_key(|(name, _)| *name);
            let mut together = 1;
            if self.bundles && entries.len() > 1 {
                let bundles = match of_time.entry((attributes.tenant, attributes.added_ms, attributes.verified_ms)) {
                    Entry::Occupied(known) => known.into_mut(),
                    Entry::Vacant(new) => new.insert(attributes.bundles(self.tx.state())?),
                };
                if *bundles < MAX_AT_ONCE {
                    *bundles += entries.len().div_ceil(MAX_MEMBERS);
                    together = MAX_MEMBERS;
                }
            }
            for some in entries.chunks(together) {
                if let [(name, suppression)] = some {
                    attributes.keys_of(*name).into_iter().for_each(|key| self.put(key, Vec::new()));
                    self.put(name.whole(keys::ENTRY), codec::encode(&EntryValue::Own(suppression.clone())));
                } else {
                    let id = BundleId(self.tx.at().index, part);
                    part += 1;
                    attributes.keys_of_bundle(id).into_iter().for_each(|key| self.put(key, Vec::new()));
                    self.write_bundle(id, some)?;
                }
            }
        }
        Ok(())
    }

    /// Writes entries that are in the indexes together.
    fn write_bundle(&mut self, id: BundleId, entries: &[&(EntryName, Suppression)]) -> Result<(), ShardError> {
        let common = &common(&entries[0].1, entries[1..].iter().map(|(_, suppression)| suppression))?;
        self.put(id.common(), codec::encode(common));
        self.put(id.members(), Members::new(entries.iter().map(|(name, _)| *name)).0);
        let bundled = codec::encode(&EntryValue::Bundled(id));
        for (name, suppression) in entries {
            if suppression.is_like(common) {
                self.put(name.whole(keys::ENTRY), bundled.clone());
            } else {
                self.put(name.whole(keys::ENTRY), codec::encode(&EntryValue::Indexed(id, suppression.clone())));
            }
        }
        Ok(())
    }

    /// Writes the bundles that entries have left, as far as others stay.
    fn write_left(&mut self) -> Result<(), ShardError> {
        for (id, members) in std::mem::take(&mut self.left) {
            if !members.0.is_empty() {
                self.put(id.members(), members.0);
                continue;
            }
            let common = read(self.tx.state(), &id.common())?.ok_or(ShardError::Index)?;
            Attributes::of(&common)?.keys_of_bundle(id).into_iter().for_each(|key| self.delete(key));
            self.delete(id.common());
            self.delete(id.members());
        }
        Ok(())
    }

    /// An exemption stands from now on.
    pub fn grant(&mut self, name: ExemptionName, exemption: Exemption) {
        self.log(ChangeKind::Active, LiveKey::Exemption(name));
        let rules = self.rules;
        self.note(name.tenant, name.number, Some(name.id), || journal::granted(&exemption, rules));
        if let Some(end) = exemption.expires_ms {
            self.put(name.due(end), Vec::new());
        }
        self.standing.push(name.number);
        self.changes.push(Change::Insert(name.number, name.id, Effect::of_exemption(&exemption)));
        let kept: Kept = (exemption, None);
        self.put(name.whole(), codec::encode(&kept));
    }

    /// An exemption that stands ends; it stays readable.
    pub fn end(&mut self, name: ExemptionName, exemption: Exemption, removal: Removal) {
        self.note(name.tenant, name.number, Some(name.id), || Event::Ended(removal.clone()));
        if let Some(end) = exemption.expires_ms {
            self.delete(name.due(end));
        }
        self.changes.push(Change::Remove(LiveKey::Exemption(name)));
        self.ended(name, exemption, removal);
    }

    /// An exemption ended once; it is readable, and no more.
    pub fn ended(&mut self, name: ExemptionName, exemption: Exemption, removal: Removal) {
        self.log(ChangeKind::Ended, LiveKey::Exemption(name));
        self.past.push(name.number);
        let kept: Kept = (exemption, Some(removal));
        self.put(name.whole(), codec::encode(&kept));
    }

    /// Makes the changes visible, as one, behind the filters that are asked first.
    pub fn commit(mut self, loaded: &Loaded) -> Result<(), MachineError> {
        self.publish_released(loaded);
        self.delete_retired()?;
        self.write_listed()?;
        self.write_left()?;
        if let Some(notes) = self.notes.take() {
            notes.write(self.tx)?;
        }
        for (topic, added) in [(Topic::Changes, self.changed.take()), (Topic::OptOuts, self.events.take())] {
            if let Some((entry, room)) = added {
                feed::append(self.tx, topic, &entry, room)?;
            }
        }
        for ((registry, tenant), by) in &self.live {
            let key = keys::live(*registry, *tenant);
            let before: u64 = read(self.tx.state(), &key)?.unwrap_or(0);
            let after = before.checked_add_signed(*by).ok_or(ShardError::Index)?;
            self.tx.put(&key, &codec::encode(&after));
        }
        // In their order, since the store finds the place of a key fastest behind the one before. Of several writes of a key the
        // last one still comes last.
        self.writes.sort_by(|(one, _), (other, _)| one.cmp(other));
        for (key, value) in &self.writes {
            match value {
                Some(value) => self.tx.put(key, value),
                None => self.tx.delete(key),
            }
        }
        let write = || {
            self.tx.commit()?;
            let mut index = loaded.index.write();
            self.changes.into_iter().for_each(|change| index.apply(change));
            Ok(())
        };
        loaded.standing.around(&self.standing, || loaded.past.around(&self.past, write))
    }

    /// Deletes the copy that release 0.1 kept for checks, with the first change that it would lack. The mark in its place is a malformed key
    /// to a program that reads that table, which then refuses the state instead of finding no opt-out in it.
    fn delete_retired(&mut self) -> Result<(), ShardError> {
        if self.tx.state().get(&[keys::RETIRED])?.is_none() {
            self.tx.delete_range(&[keys::RETIRED], &[keys::RETIRED + 1]);
            self.tx.put(&[keys::RETIRED], &[]);
        }
        Ok(())
    }
}
