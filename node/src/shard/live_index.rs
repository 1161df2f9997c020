//! The live index: the suppressions and exemptions that stand, by number and in memory, so that a check never reads the store. Pure.
//!
//! An entry is 32 bytes: number, id, and a pointer to its [`Effect`], which thousands of entries share. It is a tree and no hash table,
//! since a table that doubles would hold checks up while it does.

use std::collections::BTreeSet;
use std::sync::Arc;

use dnc_core::exemption::{Exemption, Ground};
use dnc_core::ids::{RegistryId, RequestId, TenantId};
use dnc_core::number::PhoneNumber;
use dnc_core::suppression::{Origin, Scope, Suppression};
use jiff::civil::Date;
use smallvec::SmallVec;

use super::keys::{EntryName, ExemptionName, LiveKey};

/// What stands for the numbers of a shard.
#[derive(Default)]
pub struct LiveIndex {
    entries: BTreeSet<Entry>,
    shared: SharedEffects,
}

/// Makes an index of many entries at once: faster than one by one, and its tree is a third smaller.
#[derive(Default)]
pub struct Builder {
    entries: Vec<Entry>,
    shared: SharedEffects,
}

/// As much of a suppression or an exemption as judges a check, without its number and id.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Effect {
    Suppression { registry: RegistryId, tenant: TenantId, scope: Scope, origin: Origin },
    Exemption { tenant: TenantId, ground: Ground, since: Date, expires_ms: Option<u64>, details: Box<[u8]> },
}

/// A change of what stands.
pub enum Change {
    Insert(PhoneNumber, RequestId, Effect),
    Remove(LiveKey),
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Entry {
    number: PhoneNumber,
    /// As bytes: the alignment of a `u128` would pad the nodes of the tree.
    id: [u8; 16],
    /// None in the bounds of a search alone.
    effect: Option<Arc<Effect>>,
}

const _: () = assert!(size_of::<Entry>() <= 32);

/// The effects that entries point to, each once, and how many entries there are of each kind.
#[derive(Default)]
struct SharedEffects {
    distinct: BTreeSet<Arc<Effect>>,
    suppressions: u64,
    exemptions: u64,
}

// === impl LiveIndex ===

impl LiveIndex {
    /// What stands for a number, in the order of the names.
    pub fn of(&self, number: PhoneNumber) -> SmallVec<[(LiveKey, &Effect); 2]> {
        let entries = self.entries.range(Entry::before(number, RequestId(0))..);
        let mut found: SmallVec<_> = entries.take_while(|entry| entry.number == number).map(Entry::named).collect();
        found.sort_unstable_by_key(|(name, _)| *name);
        found
    }

    /// Whether this stands.
    pub fn contains(&self, name: LiveKey) -> bool {
        self.find(name).is_some()
    }

    /// The number of each entry, ascending: all, or those above a number.
    pub fn numbers(&self, above: Option<PhoneNumber>) -> impl Iterator<Item = PhoneNumber> + '_ {
        let entries = match above {
            Some(number) => self.entries.range(Entry::before(number, RequestId(0))..),
            None => self.entries.range(..),
        };
        entries.map(|entry| entry.number).skip_while(move |number| Some(*number) == above)
    }

    /// Carries a change out. Nothing is inserted under a name that stands: commands look for it first.
    pub fn apply(&mut self, change: Change) {
        match change {
            Change::Insert(number, id, effect) => {
                debug_assert!(!self.contains(effect.name(number, id)));
                self.entries.insert(self.shared.entry(number, id, effect));
            }
            Change::Remove(name) => {
                if let Some(entry) = self.find(name).cloned() {
                    self.entries.remove(&entry);
                    self.shared.release(entry);
                }
            }
        }
    }

    /// How many suppressions stand.
    pub fn suppressions(&self) -> u64 {
        self.shared.suppressions
    }

    /// How many exemptions stand.
    pub fn exemptions(&self) -> u64 {
        self.shared.exemptions
    }

    /// Bytes of entries and effects, without the spare room in their trees.
    pub fn bytes(&self) -> u64 {
        (self.entries.len() * size_of::<Entry>() + self.shared.distinct.len() * size_of::<Effect>()) as u64
    }

    fn find(&self, name: LiveKey) -> Option<&Entry> {
        let first = Entry::before(name.number(), name.id());
        // A tenant that imports what another has exported has entries of the same ids.
        let mut of_id =
            self.entries.range(&first..).take_while(|entry| (entry.number, entry.id) == (first.number, first.id));
        of_id.find(|entry| entry.named().0 == name)
    }
}

// === impl Builder ===

impl Builder {
    /// Takes an entry, in any order.
    pub fn push(&mut self, number: PhoneNumber, id: RequestId, effect: Effect) {
        self.entries.push(self.shared.entry(number, id, effect));
    }

    /// The index of all of them.
    pub fn build(self) -> LiveIndex {
        LiveIndex { entries: self.entries.into_iter().collect(), shared: self.shared }
    }
}

// === impl Effect ===

impl Effect {
    /// That of a suppression in a registry.
    pub fn of_suppression(registry: RegistryId, suppression: &Suppression) -> Effect {
        let Suppression { tenant, ref scope, origin, .. } = *suppression;
        Effect::Suppression { registry, tenant, scope: scope.clone(), origin }
    }

    /// That of an exemption.
    pub fn of_exemption(exemption: &Exemption) -> Effect {
        let Exemption { tenant, ground, since, expires_ms, id: _, granted_ms: _, details: _ } = *exemption;
        Effect::Exemption { tenant, ground, since, expires_ms, details: exemption.check_details().into() }
    }

    fn name(&self, number: PhoneNumber, id: RequestId) -> LiveKey {
        match *self {
            Effect::Suppression { registry, tenant, .. } => {
                LiveKey::Suppression(EntryName { number, registry, tenant, id })
            }
            Effect::Exemption { tenant, .. } => LiveKey::Exemption(ExemptionName { number, tenant, id }),
        }
    }
}

// === impl Entry ===

impl Entry {
    /// Less than all entries of this number and id.
    fn before(number: PhoneNumber, id: RequestId) -> Entry {
        Entry { number, id: id.0.to_be_bytes(), effect: None }
    }

    fn effect(&self) -> &Arc<Effect> {
        self.effect.as_ref().expect("only bounds have no effect")
    }

    fn named(&self) -> (LiveKey, &Effect) {
        (self.effect().name(self.number, RequestId(u128::from_be_bytes(self.id))), self.effect())
    }
}

// === impl SharedEffects ===

impl SharedEffects {
    fn entry(&mut self, number: PhoneNumber, id: RequestId, effect: Effect) -> Entry {
        *self.count_of(&effect) += 1;
        let effect = self.distinct.get(&effect).cloned().unwrap_or_else(|| {
            let new = Arc::new(effect);
            self.distinct.insert(Arc::clone(&new));
            new
        });
        Entry { effect: Some(effect), ..Entry::before(number, id) }
    }

    /// Takes back an entry that has left the index.
    fn release(&mut self, entry: Entry) {
        *self.count_of(entry.effect()) -= 1;
        // No holder is left but this entry and the set.
        if Arc::strong_count(entry.effect()) == 2 {
            self.distinct.remove(entry.effect());
        }
    }

    fn count_of(&mut self, effect: &Effect) -> &mut u64 {
        match effect {
            Effect::Suppression { .. } => &mut self.suppressions,
            Effect::Exemption { .. } => &mut self.exemptions,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use dnc_core::generate::Random;

    use super::*;

    const NUMBERS: u64 = 12;

    fn number(at: u64) -> PhoneNumber {
        PhoneNumber::from_u64(12_015_550_100 + at).expect("a number")
    }

    /// Out of few, so that entries meet in their numbers, ids and effects.
    fn entry(random: &mut Random) -> (PhoneNumber, RequestId, Effect) {
        let tenant = TenantId(random.below(3) as u32);
        let effect = if random.chance(0.5) {
            let scope = Scope::Brand(random.below(40).to_string());
            Effect::Suppression {
                registry: RegistryId(random.below(2) as u32),
                tenant,
                scope,
                origin: Origin::Consumer,
            }
        } else {
            Effect::Exemption {
                tenant,
                ground: Ground::Consent,
                since: Date::ZERO,
                expires_ms: Some(random.below(40)),
                details: [].into(),
            }
        };
        (number(random.below(NUMBERS)), RequestId([0, 1, 256, u128::MAX][random.below(4) as usize]), effect)
    }

    fn assert_holds(index: &LiveIndex, model: &BTreeMap<LiveKey, Effect>) {
        let mut numbers: Vec<_> = model.keys().map(LiveKey::number).collect();
        numbers.sort();
        assert_eq!(index.numbers(None).collect::<Vec<_>>(), numbers);
        for number in (0..NUMBERS).map(number) {
            let of_number = model.iter().filter(|(name, _)| name.number() == number);
            assert_eq!(index.of(number).to_vec(), of_number.map(|(name, effect)| (*name, effect)).collect::<Vec<_>>());
            numbers.retain(|other| *other > number);
            assert_eq!(index.numbers(Some(number)).collect::<Vec<_>>(), numbers);
        }
        let suppressions = model.keys().filter(|name| matches!(name, LiveKey::Suppression(_))).count() as u64;
        assert_eq!((index.suppressions(), index.exemptions()), (suppressions, model.len() as u64 - suppressions));
        assert_eq!(index.shared.distinct.len(), model.values().collect::<BTreeSet<_>>().len());
    }

    #[test]
    fn an_index_holds_what_a_map_does_and_no_terms_that_nothing_has() {
        let mut random = Random::new(1);
        let (mut index, mut model) = (LiveIndex::default(), BTreeMap::new());
        for _ in 0..20 {
            for _ in 0..100 {
                let (number, id, effect) = entry(&mut random);
                let name = effect.name(number, id);
                assert_eq!(index.contains(name), model.contains_key(&name));
                if model.remove(&name).is_some() || random.chance(0.2) {
                    index.apply(Change::Remove(name));
                } else {
                    model.insert(name, effect.clone());
                    index.apply(Change::Insert(number, id, effect));
                }
            }
            assert_holds(&index, &model);
            let mut builder = Builder::default();
            model.iter().for_each(|(name, effect)| builder.push(name.number(), name.id(), effect.clone()));
            index = builder.build();
            assert_holds(&index, &model);
        }
    }
}
