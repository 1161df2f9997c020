//! Regular expression rules, compiled in groups that each have one owner. A tenant's checks never pay for another
//! tenant's expressions, and adding a rule recompiles only one group.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use regex::bytes::{RegexSet, RegexSetBuilder};

use super::{MAX_COMPILED_BYTES, Pattern, Rule, compile};
use crate::base::ids::TenantId;
use crate::number::PhoneNumber;

/// A check runs every group of its tenant and every global group.
const MAX_GROUP_SIZE: usize = 128;

/// The groups of each tenant. Global rules are under `None`.
#[derive(Clone, Default)]
pub(super) struct Regexes(BTreeMap<Option<TenantId>, Vec<Group>>);

#[derive(Clone)]
struct Group {
    compiled: Arc<CompiledGroup>,
    /// The index of each of the group's rules in the full rule list.
    indexes: Vec<u32>,
}

struct CompiledGroup {
    rules: Vec<Arc<Rule>>,
    /// The expressions that this release can compile. `valid` has their indexes in `rules`.
    set: RegexSet,
    valid: Vec<usize>,
    /// The rules that failed to compile. They match every number, because their intended matches are unknown.
    invalid: Vec<usize>,
}

// === impl Regexes ===

impl Regexes {
    /// Compiles the rules at `indexes`, reusing the groups of `self` that have not changed.
    pub fn updated(&self, rules: &[Arc<Rule>], indexes: &[u32]) -> Regexes {
        let mut by_owner: BTreeMap<_, Vec<u32>> = BTreeMap::new();
        indexes.iter().for_each(|index| by_owner.entry(rules[*index as usize].tenant).or_default().push(*index));
        let groups = |(owner, indexes): (Option<TenantId>, Vec<u32>)| {
            let mut previous = self.groups_of(owner).iter().map(|group| &group.compiled);
            let group = |indexes: &[u32]| {
                let rules: Vec<_> = indexes.iter().map(|index| Arc::clone(&rules[*index as usize])).collect();
                let compiled = match previous.next() {
                    Some(same) if same.rules == rules => Arc::clone(same),
                    other => Arc::new(CompiledGroup::new(rules, other.map_or(&[], |other| other.set.patterns()))),
                };
                Group { compiled, indexes: indexes.to_vec() }
            };
            (owner, indexes.chunks(MAX_GROUP_SIZE).map(group).collect())
        };
        Regexes(by_owner.into_iter().map(groups).collect())
    }

    /// Appends to `matched` the indexes of the global and tenant rules that match `number`.
    pub fn find(&self, number: PhoneNumber, tenant: TenantId, matched: &mut Vec<u32>) {
        let mut text = None;
        for Group { compiled, indexes } in self.groups_of(None).iter().chain(self.groups_of(Some(tenant))) {
            let text = text.get_or_insert_with(|| number.to_string()).as_bytes();
            matched.extend(compiled.invalid.iter().map(|index| indexes[*index]));
            // `matches` does work for each expression, and most numbers match none, so try the cheaper `is_match`
            // first.
            if compiled.set.is_match(text) {
                matched.extend(compiled.set.matches(text).iter().map(|index| indexes[compiled.valid[index]]));
            }
        }
    }

    /// Returns whether `tenant` has regular expression rules of its own.
    pub fn has_rules_for(&self, tenant: TenantId) -> bool {
        self.0.contains_key(&Some(tenant))
    }

    fn groups_of(&self, owner: Option<TenantId>) -> &[Group] {
        self.0.get(&owner).map_or(&[], Vec::as_slice)
    }
}

// === impl CompiledGroup ===

impl CompiledGroup {
    /// Expressions not in `known_valid` are first compiled individually, so that an invalid one does not fail the whole
    /// set.
    fn new(rules: Vec<Arc<Rule>>, known_valid: &[String]) -> CompiledGroup {
        let known_valid: HashSet<&String> = known_valid.iter().collect();
        let (mut texts, mut valid, mut invalid) = (Vec::new(), Vec::new(), Vec::new());
        for (index, rule) in rules.iter().enumerate() {
            match &rule.pattern {
                Pattern::Regex(text) if known_valid.contains(text) || compile(text).is_ok() => {
                    texts.push(text);
                    valid.push(index);
                }
                _ => invalid.push(index),
            }
        }
        // Each expression has already passed the individual size limit.
        let set = RegexSetBuilder::new(texts).unicode(false).size_limit(MAX_COMPILED_BYTES * MAX_GROUP_SIZE).build();
        let set = set.unwrap_or_else(|_| {
            invalid.append(&mut valid);
            RegexSet::empty()
        });
        CompiledGroup { rules, set, valid, invalid }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::ids::RequestId;

    const OWNERS: [Option<TenantId>; 3] = [None, Some(TenantId(1)), Some(TenantId(2))];

    /// Builds a rule that matches numbers whose last 4 digits are `line`.
    fn rule(line: usize) -> Arc<Rule> {
        let (id, pattern) = (RequestId(line as u128), Pattern::Regex(format!("{line:04}$")));
        Arc::new(Rule {
            id,
            tenant: OWNERS[line % 3],
            pattern,
            description: String::new(),
            author: String::new(),
            created_ms: 0,
        })
    }

    fn update(previous: &Regexes, rules: &[Arc<Rule>]) -> Regexes {
        previous.updated(rules, &(0..rules.len() as u32).collect::<Vec<_>>())
    }

    #[test]
    fn insert_recompiles_one_group_and_removal_updates_indexes() {
        let mut rules: Vec<_> = (0..4 * MAX_GROUP_SIZE).map(rule).collect();
        let first = update(&Regexes::default(), &rules);
        rules.push(rule(4 * MAX_GROUP_SIZE));
        let second = update(&first, &rules);
        let groups = first.0.values().flatten().zip(second.0.values().flatten());
        assert_eq!(groups.filter(|(old, new)| !Arc::ptr_eq(&old.compiled, &new.compiled)).count(), 1);

        rules.remove(0);
        let third = update(&second, &rules);
        for line in 0..=4 * MAX_GROUP_SIZE {
            let mut matched = Vec::new();
            third.find(
                PhoneNumber::from_u64(12_015_550_000 + line as u64).expect("a number"),
                TenantId(1),
                &mut matched,
            );
            let is_listed = line > 0 && OWNERS[line % 3] != Some(TenantId(2));
            assert_eq!(matched, Vec::from_iter(is_listed.then(|| line as u32 - 1)), "{line}");
        }
    }
}
