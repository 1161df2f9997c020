//! The regular expressions among the rules, compiled in groups of one owner each: a tenant's checks pay for no other tenant's
//! expressions, and a new one has one group compiled again.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use regex::bytes::{RegexSet, RegexSetBuilder};

use super::{MAX_COMPILED_BYTES, Pattern, Rule, compile};
use crate::ids::TenantId;
use crate::number::PhoneNumber;

/// Most expressions of a group. A check runs each group of its tenant, and each global one.
const GROUP: usize = 128;

/// The groups of each tenant; the global ones under none.
#[derive(Clone, Default)]
pub(super) struct Regexes(BTreeMap<Option<TenantId>, Vec<Group>>);

#[derive(Clone)]
struct Group {
    compiled: Arc<Compiled>,
    /// Where each of its rules is among all rules.
    places: Vec<u32>,
}

struct Compiled {
    rules: Vec<Arc<Rule>>,
    /// Those that this program can compile, and which of `rules` they are.
    set: RegexSet,
    readable: Vec<usize>,
    /// The others list every number, for what they should list is not known.
    unreadable: Vec<usize>,
}

// === impl Regexes ===

impl Regexes {
    /// Those at these places among the next rules. Groups that have not changed are taken over.
    pub fn then(&self, rules: &[Arc<Rule>], places: &[u32]) -> Regexes {
        let mut owned: BTreeMap<_, Vec<u32>> = BTreeMap::new();
        places.iter().for_each(|at| owned.entry(rules[*at as usize].tenant).or_default().push(*at));
        let groups = |(owner, places): (Option<TenantId>, Vec<u32>)| {
            let mut before = self.of(owner).iter().map(|group| &group.compiled);
            let group = |places: &[u32]| {
                let rules: Vec<_> = places.iter().map(|at| Arc::clone(&rules[*at as usize])).collect();
                let compiled = match before.next() {
                    Some(same) if same.rules == rules => Arc::clone(same),
                    other => Arc::new(Compiled::new(rules, other.map_or(&[], |other| other.set.patterns()))),
                };
                Group { compiled, places: places.to_vec() }
            };
            (owner, places.chunks(GROUP).map(group).collect())
        };
        Regexes(owned.into_iter().map(groups).collect())
    }

    /// Adds the places of those that list a number for a tenant.
    pub fn find(&self, number: PhoneNumber, tenant: TenantId, found: &mut Vec<u32>) {
        let mut text = None;
        for Group { compiled, places } in self.of(None).iter().chain(self.of(Some(tenant))) {
            let text = text.get_or_insert_with(|| number.to_string()).as_bytes();
            found.extend(compiled.unreadable.iter().map(|at| places[*at]));
            // To say which ones match takes a step for each expression, and most numbers match none.
            if compiled.set.is_match(text) {
                found.extend(compiled.set.matches(text).iter().map(|at| places[compiled.readable[at]]));
            }
        }
    }

    /// Whether a tenant has any of its own.
    pub fn has(&self, tenant: TenantId) -> bool {
        self.0.contains_key(&Some(tenant))
    }

    fn of(&self, owner: Option<TenantId>) -> &[Group] {
        self.0.get(&owner).map_or(&[], Vec::as_slice)
    }
}

// === impl Compiled ===

impl Compiled {
    /// Expressions that are not `known` to compile are tried by themselves first, so that a bad one spoils no others.
    fn new(rules: Vec<Arc<Rule>>, known: &[String]) -> Compiled {
        let known: HashSet<&String> = known.iter().collect();
        let (mut texts, mut readable, mut unreadable) = (Vec::new(), Vec::new(), Vec::new());
        for (at, rule) in rules.iter().enumerate() {
            match &rule.pattern {
                Pattern::Regex(text) if known.contains(text) || compile(text).is_ok() => {
                    texts.push(text);
                    readable.push(at);
                }
                _ => unreadable.push(at),
            }
        }
        // Each has been found small enough by itself.
        let set = RegexSetBuilder::new(texts).unicode(false).size_limit(MAX_COMPILED_BYTES * GROUP).build();
        let set = set.unwrap_or_else(|_| {
            unreadable.append(&mut readable);
            RegexSet::empty()
        });
        Compiled { rules, set, readable, unreadable }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::RequestId;

    const OWNERS: [Option<TenantId>; 3] = [None, Some(TenantId(1)), Some(TenantId(2))];

    /// Lists the number with this line.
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

    fn next(before: &Regexes, rules: &[Arc<Rule>]) -> Regexes {
        before.then(rules, &(0..rules.len() as u32).collect::<Vec<_>>())
    }

    #[test]
    fn a_new_expression_has_one_group_compiled_and_after_a_removal_each_lists_its_own_number() {
        let mut rules: Vec<_> = (0..4 * GROUP).map(rule).collect();
        let first = next(&Regexes::default(), &rules);
        rules.push(rule(4 * GROUP));
        let second = next(&first, &rules);
        let groups = first.0.values().flatten().zip(second.0.values().flatten());
        assert_eq!(groups.filter(|(old, new)| !Arc::ptr_eq(&old.compiled, &new.compiled)).count(), 1);

        rules.remove(0);
        let third = next(&second, &rules);
        for line in 0..=4 * GROUP {
            let mut found = Vec::new();
            third.find(PhoneNumber::from_u64(12_015_550_000 + line as u64).expect("a number"), TenantId(1), &mut found);
            let is_listed = line > 0 && OWNERS[line % 3] != Some(TenantId(2));
            assert_eq!(found, Vec::from_iter(is_listed.then(|| line as u32 - 1)), "{line}");
        }
    }
}
