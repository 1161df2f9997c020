//! Finds example phone numbers that match a regular expression, by walking its DFA over valid digit sequences.
//!
//! The search is exhaustive. A prefix's matching completions depend only on the DFA state, the prefix length, and the
//! digits of an incomplete country code, area code or exchange, so millions of prefixes collapse into one search state.

use std::collections::HashSet;

use regex_automata::hybrid::dfa::{Cache, DFA};
use regex_automata::hybrid::{CacheError, LazyStateID};
use regex_automata::nfa::thompson;
use regex_automata::util::syntax;
use regex_automata::{Input, MatchKind};

use crate::number::{MAX_DIGITS, PhoneNumber};

/// The digit to try first at each position. Numbers from 555-0100 up are reserved for fictitious use.
const PREFERRED_DIGITS: [u64; 11] = [1, 2, 0, 1, 5, 5, 5, 0, 1, 0, 0];

/// The search budget, in DFA transitions.
const MAX_STEPS: u32 = 200_000;
/// The size limit of the DFA cache.
const MAX_CACHE_BYTES: usize = 4 << 20;

/// The state of the DFA after a prefix.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum MatchState {
    /// The prefix matches, regardless of what follows.
    Matched,
    /// A match is still possible.
    Pending(LazyStateID),
    /// No match is possible.
    Dead,
}

struct ExampleSearch<'a> {
    automaton: &'a DFA,
    cache: Cache,
    steps: u32,
    /// Search states known to yield no number: the DFA state, the prefix length and its `partial_code`.
    dead_ends: HashSet<(MatchState, u32, u64)>,
    limit: usize,
    examples: Vec<PhoneNumber>,
}

struct BudgetExceeded;

/// Returns the first `limit` numbers that match, or fewer only if there are no more. Returns `None` if the search
/// exceeds its budget.
pub fn find(expression: &str, limit: usize) -> Option<Vec<PhoneNumber>> {
    // Only the existence of a match matters. The cache must never be cleared, because that would invalidate the stored
    // state IDs.
    let config =
        DFA::config().match_kind(MatchKind::All).cache_capacity(MAX_CACHE_BYTES).minimum_cache_clear_count(Some(0));
    let automaton = DFA::builder()
        .configure(config)
        .syntax(syntax::Config::new().unicode(false).utf8(false))
        .thompson(thompson::Config::new().utf8(false))
        .build(expression)
        .ok()?;
    let mut cache = automaton.create_cache();
    let start = automaton.start_state_forward(&mut cache, &Input::new("")).ok()?;
    let mut search = ExampleSearch {
        automaton: &automaton,
        cache,
        steps: 0,
        dead_ends: HashSet::new(),
        limit,
        examples: Vec::new(),
    };
    let start = search.step(MatchState::Pending(start), b'+').ok()?;
    search.visit(start, 0, 0).ok()?;
    Some(search.examples)
}

// === impl ExampleSearch ===

impl ExampleSearch<'_> {
    /// Collects matching numbers that start with `digits`.
    fn visit(&mut self, match_state: MatchState, digits: u64, length: u32) -> Result<(), BudgetExceeded> {
        let key = (match_state, length, partial_code(digits, length));
        if match_state == MatchState::Dead || self.dead_ends.contains(&key) {
            return Ok(());
        }
        let before = self.examples.len();
        if let Ok(number) = PhoneNumber::from_u64_strict(digits)
            && self.matches(match_state)?
        {
            self.examples.push(number);
        }
        let first = PREFERRED_DIGITS.get(length as usize).copied().unwrap_or(0);
        for digit in std::iter::once(first).chain((0..10).filter(|digit| *digit != first)) {
            if self.examples.len() >= self.limit {
                return Ok(());
            }
            let longer = digits * 10 + digit;
            if length < MAX_DIGITS && is_valid_prefix(longer, length + 1) {
                let match_state = self.step(match_state, b'0' + digit as u8)?;
                self.visit(match_state, longer, length + 1)?;
            }
        }
        if self.examples.len() == before {
            self.dead_ends.insert(key);
        }
        Ok(())
    }

    fn step(&mut self, match_state: MatchState, byte: u8) -> Result<MatchState, BudgetExceeded> {
        self.steps += 1;
        if self.steps > MAX_STEPS {
            return Err(BudgetExceeded);
        }
        let MatchState::Pending(state) = match_state else { return Ok(match_state) };
        let next = self.automaton.next_state(&mut self.cache, state, byte)?;
        Ok(match next {
            _ if next.is_match() => MatchState::Matched,
            _ if next.is_dead() => MatchState::Dead,
            _ => MatchState::Pending(next),
        })
    }

    /// Whether a number that ends here matches.
    fn matches(&mut self, match_state: MatchState) -> Result<bool, BudgetExceeded> {
        Ok(match match_state {
            MatchState::Matched => true,
            MatchState::Pending(state) => self.automaton.next_eoi_state(&mut self.cache, state)?.is_match(),
            MatchState::Dead => false,
        })
    }
}

/// Returns whether any valid number starts with `digits`. If one does, padding the prefix with 2s also gives a valid
/// number.
fn is_valid_prefix(digits: u64, length: u32) -> bool {
    let full_length = if is_nanp(digits, length) { 11 } else { length.max(12) };
    digits >= 10_u64.pow(length - 1)
        && PhoneNumber::from_u64_strict((length..full_length).fold(digits, |number, _| number * 10 + 2)).is_ok()
}

/// Returns the digits that constrain the rest of the number: those of an incomplete country code, area code or
/// exchange.
fn partial_code(digits: u64, length: u32) -> u64 {
    match length {
        0..4 => digits,
        // Prepend a 1, so that 5 and 05 are distinct.
        4..7 if is_nanp(digits, length) => 10_u64.pow(length - 4) + digits % 10_u64.pow(length - 4),
        _ => u64::from(is_nanp(digits, length)),
    }
}

fn is_nanp(digits: u64, length: u32) -> bool {
    length > 0 && digits / 10_u64.pow(length - 1) == 1
}

impl From<CacheError> for BudgetExceeded {
    fn from(_: CacheError) -> Self {
        BudgetExceeded
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use regex::bytes::RegexBuilder;

    use super::*;

    fn formatted(expression: &str, limit: usize) -> Vec<String> {
        find(expression, limit).expect("the search is within budget").iter().map(ToString::to_string).collect()
    }

    #[test]
    fn fictitious_numbers_come_first() {
        assert_eq!(formatted(r"^\+1201", 2), ["+12015550100", "+12015550101"]);
        assert_eq!(formatted(r"^\+1\d{3}800", 1), ["+12018000100"]);
        assert_eq!(formatted(r"99$", 2), ["+12015550199", "+12015550099"]);
        assert_eq!(formatted(r"^\+12015550(100|777)$", 9), ["+12015550100", "+12015550777"]);
        assert!(formatted(r"^\+65", 2).iter().all(|number| number.starts_with("+65")));
    }

    #[test]
    fn expression_with_many_states_yields_no_examples() {
        for expression in [r"(0|1)*1(0|1){14}", r"[1-9]3[0-9]{11}x", r"([1-4]|[3-8])*[2-7][0-9]{12}-"] {
            assert!(find(expression, 1).is_none_or(|examples| examples.is_empty()), "{expression}");
        }
    }

    fn number() -> impl Strategy<Value = u64> {
        prop_oneof![12_010_000_000u64..12_019_999_999, 2_000_000u64..999_999_999_999]
    }

    fn regex_fragment() -> impl Strategy<Value = &'static str> {
        prop_oneof![
            Just("^"),
            Just("$"),
            Just(r"\+"),
            Just(r"\+1"),
            Just("1"),
            Just("201"),
            Just("555"),
            Just("0"),
            Just("[2-5]"),
            Just(r"\d{3}"),
            Just("-"),
            Just(" ?"),
            Just("(44|65)"),
            Just(r"\b"),
            Just("9+"),
            Just("."),
        ]
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 200, ..ProptestConfig::default() })]

        #[test]
        fn an_expression_without_examples_matches_no_number(
            parts in proptest::collection::vec(regex_fragment(), 1..6),
            numbers in proptest::collection::vec(number(), 200),
        ) {
            let expression = parts.concat();
            let regex = RegexBuilder::new(&expression).unicode(false).build();
            prop_assume!(regex.is_ok());
            let matches = |number: &PhoneNumber| {
                regex.as_ref().is_ok_and(|regex| regex.is_match(number.to_string().as_bytes()))
            };
            let examples = find(&expression, 3).expect("the search is within budget");
            prop_assert!(examples.iter().all(matches), "{}", expression);
            if examples.len() < 3 {
                let valid = numbers.into_iter().filter_map(|number| PhoneNumber::from_u64_strict(number).ok());
                let others = valid.filter(|number| matches(number) && !examples.contains(number)).count();
                prop_assert_eq!(others, 0, "{}", expression);
            }
        }
    }
}
