//! An in-memory index of the active suppressions (opt-outs) and exemptions by number, so that a check never reads the
//! store. No I/O.
//!
//! An entry takes 32 bytes: the number, the ID, and a pointer to an [`Effect`] that thousands of entries share. The
//! index is a tree because resizing a hash table would stall checks.

use std::collections::BTreeSet;
use std::sync::Arc;

use dnc_core::base::ids::{RegistryId, RequestId, TenantId};
use dnc_core::number::PhoneNumber;
use dnc_core::optouts::exemption::{Basis, Exemption};
use dnc_core::optouts::suppression::{Origin, Scope, Suppression};
use jiff::civil::Date;
use smallvec::SmallVec;

use super::keys::{EntryKey, ExemptionKey, SuppressionKey};

/// The active entries of a shard.
#[derive(Default)]
pub struct LiveIndex {
    entries: BTreeSet<Entry>,
    shared: SharedEffects,
}

/// Bulk-loads an index. This is faster than individual inserts, and the tree is 33% smaller.
#[derive(Default)]
pub struct IndexBuilder {
    entries: Vec<Entry>,
    shared: SharedEffects,
}

/// The fields of a suppression or exemption that affect a verdict, except its number and ID.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Effect {
    Suppression { registry: RegistryId, tenant: TenantId, scope: Scope, origin: Origin },
    Exemption { tenant: TenantId, basis: Basis, since: Date, expires_ms: Option<u64>, details: Box<[u8]> },
}

/// An insertion into or removal from the index.
pub enum IndexUpdate {
    Insert(PhoneNumber, RequestId, Effect),
    Remove(EntryKey),
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Entry {
    number: PhoneNumber,
    /// As bytes: the alignment of a `u128` would pad the nodes of the tree.
    id: [u8; 16],
    /// `None` only in range bounds.
    effect: Option<Arc<Effect>>,
}

const _: () = assert!(size_of::<Entry>() <= 32);

/// Interns the effects that entries point to, and counts the entries of each kind.
#[derive(Default)]
struct SharedEffects {
    distinct: BTreeSet<Arc<Effect>>,
    suppressions: u64,
    exemptions: u64,
}

// === impl LiveIndex ===

impl LiveIndex {
    /// Returns a number's active entries, sorted by key.
    pub fn get(&self, number: PhoneNumber) -> SmallVec<[(EntryKey, &Effect); 2]> {
        let entries = self.entries.range(Entry::lower_bound(number, RequestId(0))..);
        let mut found: SmallVec<_> =
            entries.take_while(|entry| entry.number == number).map(Entry::key_and_effect).collect();
        found.sort_unstable_by_key(|(key, _)| *key);
        found
    }

    /// Whether the entry is active.
    pub fn contains(&self, key: EntryKey) -> bool {
        self.find(key).is_some()
    }

    /// The phone number of each entry in ascending order, starting after `above` if it is set.
    pub fn numbers(&self, above: Option<PhoneNumber>) -> impl Iterator<Item = PhoneNumber> + '_ {
        let entries = match above {
            Some(number) => self.entries.range(Entry::lower_bound(number, RequestId(0))..),
            None => self.entries.range(..),
        };
        entries.map(|entry| entry.number).skip_while(move |number| Some(*number) == above)
    }

    /// Applies an update. An inserted key must not exist yet; commands check that first.
    pub fn apply(&mut self, update: IndexUpdate) {
        match update {
            IndexUpdate::Insert(number, id, effect) => {
                debug_assert!(!self.contains(effect.entry_key(number, id)));
                self.entries.insert(self.shared.entry(number, id, effect));
            }
            IndexUpdate::Remove(key) => {
                if let Some(entry) = self.find(key).cloned() {
                    self.entries.remove(&entry);
                    self.shared.release(entry);
                }
            }
        }
    }

    /// Active suppressions across all tenants and registries.
    pub fn suppression_count(&self) -> u64 {
        self.shared.suppressions
    }

    /// Active exemptions across all tenants.
    pub fn exemption_count(&self) -> u64 {
        self.shared.exemptions
    }

    /// The size of the entries and effects, excluding unused capacity in their trees.
    pub fn bytes(&self) -> u64 {
        (self.entries.len() * size_of::<Entry>() + self.shared.distinct.len() * size_of::<Effect>()) as u64
    }

    fn find(&self, key: EntryKey) -> Option<&Entry> {
        let first = Entry::lower_bound(key.number(), key.id());
        // A tenant that imports another tenant's export has entries with the same IDs.
        let mut same_id =
            self.entries.range(&first..).take_while(|entry| (entry.number, entry.id) == (first.number, first.id));
        same_id.find(|entry| entry.key_and_effect().0 == key)
    }
}

// === impl IndexBuilder ===

impl IndexBuilder {
    /// Adds an entry. Entries may come in any order.
    pub fn push(&mut self, number: PhoneNumber, id: RequestId, effect: Effect) {
        self.entries.push(self.shared.entry(number, id, effect));
    }

    pub fn build(self) -> LiveIndex {
        LiveIndex { entries: self.entries.into_iter().collect(), shared: self.shared }
    }
}

// === impl Effect ===

impl Effect {
    pub fn from_suppression(registry: RegistryId, suppression: &Suppression) -> Effect {
        let Suppression { tenant, ref scope, origin, .. } = *suppression;
        Effect::Suppression { registry, tenant, scope: scope.clone(), origin }
    }

    pub fn from_exemption(exemption: &Exemption) -> Effect {
        let Exemption { tenant, basis, since, expires_ms, id: _, granted_ms: _, details: _, import: _ } = *exemption;
        Effect::Exemption { tenant, basis, since, expires_ms, details: exemption.details_for_checks().into() }
    }

    fn entry_key(&self, number: PhoneNumber, id: RequestId) -> EntryKey {
        match *self {
            Effect::Suppression { registry, tenant, .. } => {
                EntryKey::Suppression(SuppressionKey { number, registry, tenant, id })
            }
            Effect::Exemption { tenant, .. } => EntryKey::Exemption(ExemptionKey { number, tenant, id }),
        }
    }
}

// === impl Entry ===

impl Entry {
    /// A bound that sorts before all entries with this number and ID.
    fn lower_bound(number: PhoneNumber, id: RequestId) -> Entry {
        Entry { number, id: id.0.to_be_bytes(), effect: None }
    }

    fn effect(&self) -> &Arc<Effect> {
        self.effect.as_ref().expect("only bounds have no effect")
    }

    fn key_and_effect(&self) -> (EntryKey, &Effect) {
        (self.effect().entry_key(self.number, RequestId(u128::from_be_bytes(self.id))), self.effect())
    }
}

// === impl SharedEffects ===

impl SharedEffects {
    fn entry(&mut self, number: PhoneNumber, id: RequestId, effect: Effect) -> Entry {
        *self.counter_mut(&effect) += 1;
        let effect = self.distinct.get(&effect).cloned().unwrap_or_else(|| {
            let new = Arc::new(effect);
            self.distinct.insert(Arc::clone(&new));
            new
        });
        Entry { effect: Some(effect), ..Entry::lower_bound(number, id) }
    }

    /// Accounts for a removed entry, and frees its effect if no other entry uses it.
    fn release(&mut self, entry: Entry) {
        *self.counter_mut(entry.effect()) -= 1;
        // Only this entry and the set still hold a reference.
        if Arc::strong_count(entry.effect()) == 2 {
            self.distinct.remove(entry.effect());
        }
    }

    fn counter_mut(&mut self, effect: &Effect) -> &mut u64 {
        match effect {
            Effect::Suppression { .. } => &mut self.suppressions,
            Effect::Exemption { .. } => &mut self.exemptions,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use dnc_core::number::generate::Random;

    use super::*;

    const NUMBERS: u64 = 12;

    fn number(offset: u64) -> PhoneNumber {
        PhoneNumber::from_u64(12_015_550_100 + offset).expect("a number")
    }

    /// Draws from small ranges, so that numbers, IDs and effects collide.
    fn random_entry(rng: &mut Random) -> (PhoneNumber, RequestId, Effect) {
        let tenant = TenantId(rng.below(3) as u32);
        let effect = if rng.chance(0.5) {
            let scope = Scope::Brand(rng.below(40).to_string());
            Effect::Suppression { registry: RegistryId(rng.below(2) as u32), tenant, scope, origin: Origin::Consumer }
        } else {
            Effect::Exemption {
                tenant,
                basis: Basis::WrittenConsent,
                since: Date::ZERO,
                expires_ms: Some(rng.below(40)),
                details: [].into(),
            }
        };
        (number(rng.below(NUMBERS)), RequestId([0, 1, 256, u128::MAX][rng.below(4) as usize]), effect)
    }

    fn assert_matches_model(index: &LiveIndex, model: &BTreeMap<EntryKey, Effect>) {
        let mut numbers: Vec<_> = model.keys().map(EntryKey::number).collect();
        numbers.sort();
        assert_eq!(index.numbers(None).collect::<Vec<_>>(), numbers);
        for number in (0..NUMBERS).map(number) {
            let expected = model.iter().filter(|(key, _)| key.number() == number);
            assert_eq!(index.get(number).to_vec(), expected.map(|(key, effect)| (*key, effect)).collect::<Vec<_>>());
            numbers.retain(|other| *other > number);
            assert_eq!(index.numbers(Some(number)).collect::<Vec<_>>(), numbers);
        }
        let suppressions = model.keys().filter(|key| matches!(key, EntryKey::Suppression(_))).count() as u64;
        assert_eq!(
            (index.suppression_count(), index.exemption_count()),
            (suppressions, model.len() as u64 - suppressions)
        );
        assert_eq!(index.shared.distinct.len(), model.values().collect::<BTreeSet<_>>().len());
    }

    #[test]
    fn index_matches_model_and_frees_unused_effects() {
        let mut rng = Random::new(1);
        let (mut index, mut model) = (LiveIndex::default(), BTreeMap::new());
        for _ in 0..20 {
            for _ in 0..100 {
                let (number, id, effect) = random_entry(&mut rng);
                let key = effect.entry_key(number, id);
                assert_eq!(index.contains(key), model.contains_key(&key));
                if model.remove(&key).is_some() || rng.chance(0.2) {
                    index.apply(IndexUpdate::Remove(key));
                } else {
                    model.insert(key, effect.clone());
                    index.apply(IndexUpdate::Insert(number, id, effect));
                }
            }
            assert_matches_model(&index, &model);
            let mut builder = IndexBuilder::default();
            model.iter().for_each(|(key, effect)| builder.push(key.number(), key.id(), effect.clone()));
            index = builder.build();
            assert_matches_model(&index, &model);
        }
    }
}
