//! Writes changes to suppressions (opt-outs) and exemptions. A change updates all of an entry's keys atomically.
//!
//! New suppressions with equal indexed fields are grouped into *bundles*, which share their index keys. Changes are
//! also appended to the shard's *feeds* (event logs): one for opt-out subscribers, and one for the backup change log.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use dnc_consensus::{ApplyTransaction, Keyspace, MachineError};
use dnc_core::base::ids::{RegistryId, RequestId, TenantId};
use dnc_core::codec;
use dnc_core::number::PhoneNumber;
use dnc_core::optouts::exemption::Exemption;
use dnc_core::optouts::suppression::{Origin, REVIEW_REASON, Removal, Suppression};
use dnc_core::shard::changes::{ChangeGroup, ChangeKind};
use dnc_core::shard::command::Attribution;
use dnc_core::shard::feed::{FeedEntry, FeedItem, OptOutChange, OptOutState, Topic};
use dnc_core::shard::job::Job;
use dnc_core::shard::journal::JournalEvent;

use super::apply::ApplyRules;
use super::bundles::{IndexedFields, MAX_BUNDLES_PER_TIMESTAMP, MAX_MEMBERS, Members, shared_record};
use super::journal::{self, AuditBuffer};
use super::keys::{self, BundleId, EntryKey, ExemptionKey, SuppressionKey};
use super::live_index::{Effect, IndexUpdate};
use super::loaded::LoadedState;
use super::records::{EntryValue, RemovedSuppression, StoredExemption, read, suppression_details};
use super::{ShardError, feed};

/// Buffers one command's changes to suppressions and exemptions until they are committed.
pub struct EntryWriter<'d, 't> {
    tx: &'d mut ApplyTransaction<'t>,
    /// Pending writes. `None` deletes the key.
    writes: Vec<(Vec<u8>, Option<Vec<u8>>)>,
    /// New suppressions.
    added: Vec<(SuppressionKey, Suppression)>,
    /// Whether new suppressions may be bundled.
    bundling: bool,
    /// The remaining members of the bundles that entries have left.
    shrunk_bundles: BTreeMap<BundleId, Members>,
    /// The change in the number of active suppressions, by registry and tenant.
    count_deltas: BTreeMap<(RegistryId, TenantId), i64>,
    /// Updates to the in-memory index, in order.
    index_updates: Vec<IndexUpdate>,
    /// Numbers that gain an active entry.
    active_numbers: Vec<PhoneNumber>,
    /// Numbers that gain a removed or ended entry.
    ended_numbers: Vec<PhoneNumber>,
    /// The audit records, if the command is audited.
    audit: Option<AuditBuffer>,
    rules: ApplyRules,
    /// The pending entry for the opt-out feed, and that feed's size limit in bytes. `None` if the command has no
    /// attribution (issuer and time).
    opt_out_feed: Option<(FeedEntry, u64)>,
    /// The suppressions that have ended, until they are added to `opt_out_feed`.
    removed: Vec<(SuppressionKey, OptOutChange)>,
    /// Like `opt_out_feed`, for the feed of changes, from feature level 5.
    change_feed: Option<(FeedEntry, u64)>,
    answer_codes: super::answer_codes::AnswerCodes,
}

// === impl EntryWriter ===

impl<'d, 't> EntryWriter<'d, 't> {
    /// Creates an empty writer. `shard_count` determines the size limit of this shard's feeds.
    pub fn new(
        tx: &'d mut ApplyTransaction<'t>,
        (attribution, rules): (Option<Attribution>, ApplyRules),
        shard_count: u32,
    ) -> EntryWriter<'d, 't> {
        let feed = |topic: Topic| {
            attribution.as_ref().map(|attribution| {
                (FeedEntry { at_ms: attribution.actor.at_ms, items: Vec::new() }, topic.capacity_bytes(shard_count))
            })
        };
        EntryWriter {
            tx,
            rules,
            writes: Vec::new(),
            added: Vec::new(),
            bundling: true,
            answer_codes: Default::default(),
            shrunk_bundles: BTreeMap::new(),
            count_deltas: BTreeMap::new(),
            index_updates: Vec::new(),
            active_numbers: Vec::new(),
            ended_numbers: Vec::new(),
            opt_out_feed: feed(Topic::OptOuts),
            removed: Vec::new(),
            change_feed: feed(Topic::Changes).filter(|_| rules >= ApplyRules::Level5),
            audit: attribution
                .filter(|attribution| attribution.is_audited)
                .map(|attribution| AuditBuffer::new(attribution.actor)),
        }
    }

    /// Sets whether new suppressions are bundled. Commands written by release 0.1 must not be, because other replicas
    /// may have applied them with that release.
    pub fn with_bundling(mut self, enabled: bool) -> EntryWriter<'d, 't> {
        self.bundling = enabled;
        self
    }

    /// The state before this command.
    pub fn state(&self) -> &Keyspace {
        self.tx.state()
    }

    /// The underlying transaction, for the command's other writes.
    pub fn tx(&mut self) -> &mut ApplyTransaction<'t> {
        self.tx
    }

    fn put(&mut self, key: Vec<u8>, value: Vec<u8>) {
        self.writes.push((key, Some(value)));
    }

    fn delete(&mut self, key: Vec<u8>) {
        self.writes.push((key, None));
    }

    /// Adds an audit record about an entry, if the command is audited.
    pub fn audit(
        &mut self,
        tenant: TenantId,
        number: PhoneNumber,
        id: Option<RequestId>,
        event: impl FnOnce() -> JournalEvent,
    ) {
        if let Some(audit) = &mut self.audit {
            audit.add(tenant, number, id, event());
        }
    }

    /// Adds an event about a suppression to the opt-out feed.
    fn publish(&mut self, entry_key: SuppressionKey, suppression: &Suppression, state: OptOutState) {
        if let Some((entry, _)) = &mut self.opt_out_feed {
            let Suppression { scope, origin, expires_ms, .. } = suppression;
            let SuppressionKey { number, registry, tenant, id } = entry_key;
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
                OptOutState::Removed | OptOutState::Expired if self.rules >= ApplyRules::Level5 => {
                    self.removed.push((entry_key, change))
                }
                _ => entry.add_opt_out(change, number, id),
            }
        }
    }

    /// Adds the events for ended suppressions, each stating whether its number still has others after this command.
    fn publish_removals(&mut self, loaded: &LoadedState) {
        let Some((entry, _)) = self.opt_out_feed.as_mut().filter(|_| !self.removed.is_empty()) else { return };
        let removed_keys: BTreeSet<SuppressionKey> = self.removed.iter().map(|(entry_key, _)| *entry_key).collect();
        let added_numbers: BTreeSet<_> =
            self.added.iter().map(|(entry_key, _)| (entry_key.number, entry_key.tenant)).collect();
        for (SuppressionKey { number, tenant, id, .. }, change) in self.removed.drain(..) {
            let others_remain = added_numbers.contains(&(number, tenant))
                || loaded.suppression_keys(number, tenant, None).iter().any(|other| !removed_keys.contains(other));
            entry.add_opt_out(OptOutChange { others_remain: Some(others_remain), ..change }, number, id);
        }
    }

    /// Adds an opt-out or an exemption to the feed of changes.
    pub fn log_change(&mut self, kind: ChangeKind, entry: EntryKey) {
        let Some((change_feed, _)) = &mut self.change_feed else { return };
        let (tenant, registry, number, id) = match entry {
            EntryKey::Suppression(entry_key) => {
                (entry_key.tenant, Some(entry_key.registry), entry_key.number, entry_key.id)
            }
            EntryKey::Exemption(entry_key) => (entry_key.tenant, None, entry_key.number, entry_key.id),
        };
        change_feed.add_change(ChangeGroup { kind, tenant, registry }, number, id);
    }

    /// Adds the record of an import or scrub to the feed of changes.
    pub fn log_job(&mut self, job: &Job) {
        if let Some((change_feed, _)) = &mut self.change_feed {
            change_feed.items.push(FeedItem::Job(job.tenant, job.id));
        }
    }

    pub fn put_answers(
        &mut self,
        tenant: TenantId,
        number: PhoneNumber,
        log: &dnc_core::optouts::reassigned::AnswerLog,
    ) -> Result<(), ShardError> {
        self.change_feed.iter_mut().for_each(|(feed, _)| feed.items.push(FeedItem::Answers(tenant, number)));
        let value = match self.rules >= ApplyRules::Level7 {
            true => self.answer_codes.encode(self.tx.state(), (tenant, log), &mut self.writes)?,
            false => codec::encode(log),
        };
        self.put(keys::answers(tenant, number), value);
        Ok(())
    }

    /// Adds an active suppression.
    pub fn add_suppression(&mut self, entry_key: SuppressionKey, suppression: Suppression) {
        self.log_change(ChangeKind::Active, EntryKey::Suppression(entry_key));
        self.publish(entry_key, &suppression, OptOutState::Added);
        let rules = self.rules;
        let needs_review = || {
            suppression.origin == Origin::Company
                && suppression_details(&suppression).is_ok_and(|details| details.reason == REVIEW_REASON)
        };
        if rules >= ApplyRules::Level5 && needs_review() {
            self.publish(entry_key, &suppression, OptOutState::NeedsReview);
        }
        self.audit(entry_key.tenant, entry_key.number, Some(entry_key.id), || {
            journal::suppressed_event(entry_key.registry, &suppression, rules)
        });
        if let Some(expires_ms) = suppression.expires_ms {
            self.put(entry_key.expiry_key(expires_ms), Vec::new());
        }
        *self.count_deltas.entry((entry_key.registry, entry_key.tenant)).or_default() += 1;
        self.active_numbers.push(entry_key.number);
        self.index_updates.push(IndexUpdate::Insert(
            entry_key.number,
            entry_key.id,
            Effect::from_suppression(entry_key.registry, &suppression),
        ));
        self.added.push((entry_key, suppression));
    }

    /// Removes an active suppression and keeps a record of the removal.
    pub fn remove_suppression(
        &mut self,
        entry_key: SuppressionKey,
        suppression: Suppression,
        removal: Removal,
    ) -> Result<(), ShardError> {
        self.audit(entry_key.tenant, entry_key.number, Some(entry_key.id), || {
            JournalEvent::Unsuppressed(removal.clone())
        });
        self.publish(
            entry_key,
            &suppression,
            if removal.request.is_some() { OptOutState::Removed } else { OptOutState::Expired },
        );
        if !self.leave_bundle(entry_key)? {
            IndexedFields::from_suppression(&suppression)?
                .entry_keys(entry_key)
                .into_iter()
                .for_each(|key| self.delete(key));
        }
        self.index_updates.push(IndexUpdate::Remove(EntryKey::Suppression(entry_key)));
        self.delete(entry_key.record_key(keys::ACTIVE));
        if let Some(expires_ms) = suppression.expires_ms {
            self.delete(entry_key.expiry_key(expires_ms));
        }
        *self.count_deltas.entry((entry_key.registry, entry_key.tenant)).or_default() -= 1;
        self.put_removed(entry_key, suppression, removal);
        Ok(())
    }

    /// Stores the record of a removed suppression.
    pub fn put_removed(&mut self, entry_key: SuppressionKey, suppression: Suppression, removal: Removal) {
        self.log_change(ChangeKind::Ended, EntryKey::Suppression(entry_key));
        self.ended_numbers.push(entry_key.number);
        self.put(entry_key.index_key(keys::BY_REMOVED_TIME, None, removal.removed_ms), Vec::new());
        let record: RemovedSuppression = (suppression, removal);
        self.put(entry_key.record_key(keys::REMOVED), codec::encode(&record));
    }

    /// Records that a suppression was confirmed to be still valid.
    pub fn verify(
        &mut self,
        entry_key: SuppressionKey,
        before: Suppression,
        verified_ms: u64,
    ) -> Result<(), ShardError> {
        self.audit(entry_key.tenant, entry_key.number, Some(entry_key.id), || JournalEvent::Verified);
        self.update_and_log(entry_key, &before, &Suppression { verified_ms, ..before.clone() })
    }

    /// Changes the verification time or the repeats of an active suppression.
    pub fn update_and_log(
        &mut self,
        entry_key: SuppressionKey,
        before: &Suppression,
        after: &Suppression,
    ) -> Result<(), ShardError> {
        self.log_change(ChangeKind::Active, EntryKey::Suppression(entry_key));
        self.update_suppression(entry_key, before, after)
    }

    /// Replaces the details of an active suppression.
    pub fn set_details(
        &mut self,
        entry_key: SuppressionKey,
        before: Suppression,
        details: Vec<u8>,
    ) -> Result<(), ShardError> {
        let after = Suppression { details, ..before.clone() };
        self.update_suppression(entry_key, &before, &after)
    }

    /// Updates an active suppression. Its expiry and the fields that affect verdicts must not change.
    fn update_suppression(
        &mut self,
        entry_key: SuppressionKey,
        before: &Suppression,
        after: &Suppression,
    ) -> Result<(), ShardError> {
        let [old_keys, new_keys] = [
            IndexedFields::from_suppression(before)?.entry_keys(entry_key),
            IndexedFields::from_suppression(after)?.entry_keys(entry_key),
        ];
        if self.leave_bundle(entry_key)? {
            new_keys.into_iter().for_each(|key| self.put(key, Vec::new()));
        } else {
            for (before, new) in old_keys.into_iter().zip(new_keys).filter(|(before, new)| before != new) {
                self.delete(before);
                self.put(new, Vec::new());
            }
        }
        self.put(entry_key.record_key(keys::ACTIVE), codec::encode(&EntryValue::Own(after.clone())));
        Ok(())
    }

    /// Takes a suppression out of its bundle. Returns false if it was not in one.
    fn leave_bundle(&mut self, entry_key: SuppressionKey) -> Result<bool, ShardError> {
        let id = match read(self.tx.state(), &entry_key.record_key(keys::ACTIVE))?.ok_or(ShardError::Inconsistent)? {
            EntryValue::Own(_) => return Ok(false),
            EntryValue::Indexed(id, _) | EntryValue::Bundled(id) => id,
        };
        let members = match self.shrunk_bundles.entry(id) {
            Entry::Occupied(occupied) => occupied.into_mut(),
            Entry::Vacant(vacant) => {
                vacant.insert(Members(self.tx.state().get(&id.members_key())?.ok_or(ShardError::Inconsistent)?))
            }
        };
        members.remove(entry_key);
        Ok(true)
    }

    /// Writes the new suppressions, and bundles those with equal indexed fields.
    fn write_added(&mut self) -> Result<(), ShardError> {
        let added = std::mem::take(&mut self.added);
        let mut groups: BTreeMap<IndexedFields, Vec<&(SuppressionKey, Suppression)>> = BTreeMap::new();
        for run in added.chunk_by(|(_, first), (_, next)| first.eq_ignoring_id(next)) {
            groups.entry(IndexedFields::from_suppression(&run[0].1)?).or_default().extend(run);
        }
        let (mut ordinal, mut bundles_per_timestamp) = (0, BTreeMap::new());
        for (fields, mut entries) in groups {
            entries.sort_unstable_by_key(|(entry_key, _)| *entry_key);
            let mut chunk_size = 1;
            if self.bundling && entries.len() > 1 {
                let bundle_count =
                    match bundles_per_timestamp.entry((fields.tenant, fields.added_ms, fields.verified_ms)) {
                        Entry::Occupied(occupied) => occupied.into_mut(),
                        Entry::Vacant(vacant) => vacant.insert(fields.count_bundles(self.tx.state())?),
                    };
                if *bundle_count < MAX_BUNDLES_PER_TIMESTAMP {
                    *bundle_count += entries.len().div_ceil(MAX_MEMBERS);
                    chunk_size = MAX_MEMBERS;
                }
            }
            for chunk in entries.chunks(chunk_size) {
                if let [(entry_key, suppression)] = chunk {
                    fields.entry_keys(*entry_key).into_iter().for_each(|key| self.put(key, Vec::new()));
                    self.put(entry_key.record_key(keys::ACTIVE), codec::encode(&EntryValue::Own(suppression.clone())));
                } else {
                    let id = BundleId(self.tx.position().index, ordinal);
                    ordinal += 1;
                    fields.bundle_keys(id).into_iter().for_each(|key| self.put(key, Vec::new()));
                    self.write_bundle(id, chunk)?;
                }
            }
        }
        Ok(())
    }

    /// Writes a bundle's shared record, member list and entries.
    fn write_bundle(&mut self, id: BundleId, entries: &[&(SuppressionKey, Suppression)]) -> Result<(), ShardError> {
        let shared = &shared_record(&entries[0].1, entries[1..].iter().map(|(_, suppression)| suppression))?;
        self.put(id.shared_key(), codec::encode(shared));
        self.put(id.members_key(), Members::new(entries.iter().map(|(entry_key, _)| *entry_key)).0);
        let bundled = codec::encode(&EntryValue::Bundled(id));
        for (entry_key, suppression) in entries {
            if suppression.eq_ignoring_id(shared) {
                self.put(entry_key.record_key(keys::ACTIVE), bundled.clone());
            } else {
                self.put(
                    entry_key.record_key(keys::ACTIVE),
                    codec::encode(&EntryValue::Indexed(id, suppression.clone())),
                );
            }
        }
        Ok(())
    }

    /// Rewrites the bundles that entries have left, and deletes those that are now empty.
    fn write_shrunk_bundles(&mut self) -> Result<(), ShardError> {
        for (id, members) in std::mem::take(&mut self.shrunk_bundles) {
            if !members.0.is_empty() {
                self.put(id.members_key(), members.0);
                continue;
            }
            let shared = read(self.tx.state(), &id.shared_key())?.ok_or(ShardError::Inconsistent)?;
            IndexedFields::from_suppression(&shared)?.bundle_keys(id).into_iter().for_each(|key| self.delete(key));
            self.delete(id.shared_key());
            self.delete(id.members_key());
        }
        Ok(())
    }

    /// Adds an active exemption.
    pub fn grant(&mut self, entry_key: ExemptionKey, exemption: Exemption) {
        self.log_change(ChangeKind::Active, EntryKey::Exemption(entry_key));
        let rules = self.rules;
        self.audit(entry_key.tenant, entry_key.number, Some(entry_key.id), || {
            journal::granted_event(&exemption, rules)
        });
        if let Some(expires_ms) = exemption.expires_ms {
            self.put(entry_key.expiry_key(expires_ms), Vec::new());
        }
        self.active_numbers.push(entry_key.number);
        self.index_updates.push(IndexUpdate::Insert(
            entry_key.number,
            entry_key.id,
            Effect::from_exemption(&exemption),
        ));
        let record: StoredExemption = (exemption, None);
        self.put(entry_key.record_key(), codec::encode(&record));
    }

    /// Ends an active exemption and keeps its record.
    pub fn end_exemption(&mut self, entry_key: ExemptionKey, exemption: Exemption, removal: Removal) {
        self.audit(entry_key.tenant, entry_key.number, Some(entry_key.id), || {
            JournalEvent::ExemptionEnded(removal.clone())
        });
        if let Some(expires_ms) = exemption.expires_ms {
            self.delete(entry_key.expiry_key(expires_ms));
        }
        self.index_updates.push(IndexUpdate::Remove(EntryKey::Exemption(entry_key)));
        self.put_ended_exemption(entry_key, exemption, removal);
    }

    /// Stores the record of an ended exemption.
    pub fn put_ended_exemption(&mut self, entry_key: ExemptionKey, exemption: Exemption, removal: Removal) {
        self.log_change(ChangeKind::Ended, EntryKey::Exemption(entry_key));
        self.ended_numbers.push(entry_key.number);
        let record: StoredExemption = (exemption, Some(removal));
        self.put(entry_key.record_key(), codec::encode(&record));
    }

    /// Commits the changes atomically. The Bloom filters are updated first, because readers consult them first.
    pub fn commit(mut self, loaded: &LoadedState) -> Result<(), MachineError> {
        self.publish_removals(loaded);
        self.delete_legacy_table()?;
        self.write_added()?;
        self.write_shrunk_bundles()?;
        if let Some(audit) = self.audit.take() {
            audit.write(self.tx)?;
        }
        for (topic, pending) in [(Topic::Changes, self.change_feed.take()), (Topic::OptOuts, self.opt_out_feed.take())]
        {
            if let Some((entry, max_bytes)) = pending {
                feed::append(self.tx, topic, &entry, max_bytes)?;
            }
        }
        for ((registry, tenant), delta) in &self.count_deltas {
            let key = keys::active_count(*registry, *tenant);
            let before: u64 = read(self.tx.state(), &key)?.unwrap_or(0);
            let after = before.checked_add_signed(*delta).ok_or(ShardError::Inconsistent)?;
            self.tx.put(&key, &codec::encode(&after));
        }
        // The store inserts keys fastest in sorted order. The sort is stable, so the last write to a key still wins.
        self.writes.sort_by(|(first, _), (other, _)| first.cmp(other));
        for (key, value) in &self.writes {
            match value {
                Some(value) => self.tx.put(key, value),
                None => self.tx.delete(key),
            }
        }
        let write = || {
            self.tx.commit()?;
            let mut index = loaded.index.write();
            self.index_updates.into_iter().for_each(|update| index.apply(update));
            Ok(())
        };
        loaded
            .active_filter
            .insert_around(&self.active_numbers, || loaded.ended_filter.insert_around(&self.ended_numbers, write))
    }

    /// Deletes the table that release 0.1 kept for checks, on the first change that would make it stale. The marker
    /// left in its place is a malformed key to that release, which therefore rejects the state instead of missing
    /// opt-outs.
    fn delete_legacy_table(&mut self) -> Result<(), ShardError> {
        if self.tx.state().get(&[keys::LEGACY])?.is_none() {
            self.tx.delete_range(&[keys::LEGACY], &[keys::LEGACY + 1]);
            self.tx.put(&[keys::LEGACY], &[]);
        }
        Ok(())
    }
}
