//! Random loads without force, in any order and repeated, against what the lists are made of: whatever day a registry says
//! that it speaks for, it holds every number that was listed on that day.

use std::collections::BTreeSet;

use dnc_core::registry::Source;
use jiff::SignedDuration;
use jiff::civil::{Date, date};
use proptest::prelude::*;

use super::*;

/// The first day, and how many there are.
const FIRST: Date = date(2026, 11, 9);
const DAYS: u8 = 6;

/// What somebody loads.
#[derive(Clone, Debug)]
enum Act {
    /// The full list of a day.
    Full(u8),
    /// What changed on these days, each day's in a file of its own.
    Changes(BTreeSet<u8>),
}

/// Lines of one area, and which of them come or go on each later day; one that is there goes, and the other way round.
#[derive(Clone, Debug)]
struct Life {
    first: BTreeSet<u8>,
    turns: Vec<BTreeSet<u8>>,
}

// === impl Life ===

impl Life {
    fn on(&self, day: u8) -> BTreeSet<u8> {
        let turns = self.turns.iter().take(usize::from(day));
        turns.fold(self.first.clone(), |lines, turned| lines.symmetric_difference(turned).copied().collect())
    }

    fn file(&self, act: &Act) -> Vec<(String, String)> {
        match act {
            Act::Full(day) => {
                let text = self.on(*day).iter().map(|line| format!("201,55501{line:02}\n")).collect();
                vec![(format!("{}_201_full.txt", name_of(*day)), text)]
            }
            Act::Changes(days) => {
                days.iter().map(|day| (format!("{}_201_new.txt", name_of(*day)), self.changes(*day))).collect()
            }
        }
    }

    /// What changed on a day, one or more.
    fn changes(&self, day: u8) -> String {
        let (before, date) = (self.on(day - 1), name_of(day));
        let action = |line: &u8| if before.contains(line) { "D" } else { "A" };
        let line = |line: &u8| format!("20155501{line:02},{date}T12:00:{:02},{}\n", line % 60, action(line));
        self.turns[usize::from(day) - 1].iter().map(line).collect()
    }
}

fn name_of(day: u8) -> Date {
    FIRST.checked_add(SignedDuration::from_hours(24 * i64::from(day))).expect("a day")
}

fn life() -> impl Strategy<Value = Life> {
    let first = proptest::collection::btree_set(0u8..60, 10..30);
    let turns = proptest::collection::vec(proptest::collection::btree_set(0u8..60, 1..4), usize::from(DAYS));
    (first, turns).prop_map(|(first, turns)| Life { first, turns })
}

fn act() -> impl Strategy<Value = Act> {
    prop_oneof![
        1 => (0..=DAYS).prop_map(Act::Full),
        3 => proptest::collection::btree_set(1..=DAYS, 1..4).prop_map(Act::Changes),
    ]
}

async fn live(life: Life, acts: Vec<Act>) -> Result<(), TestCaseError> {
    let fake = Fake::founded();
    let imports = imports(&fake);
    for act in acts {
        let files = life.file(&act);
        let files: Vec<_> = files.iter().map(|(name, text)| (name.as_str(), text.as_str())).collect();
        let header = v1::ImportHeader { list_date: String::new(), ..header() };
        let (outcome, _) = run_parts(&imports, parts(header, &files)).await;
        if let Err(why) = outcome {
            prop_assert!(matches!(why, Error::Held { .. } | Error::DoesNotFit(_)), "{}", why);
        }
        let known = fake.known();
        let Some((_, content)) = known.catalog.registry_named("federal").expect("founded").active_version() else {
            continue;
        };
        let source: &Source = content.coverage.source("201".parse().expect("an area")).expect("covered");
        let day = (0..=DAYS).find(|day| name_of(*day) == source.list_date).expect("a day of the lists");
        let held = numbers(&fake, "federal");
        for line in life.on(day) {
            let number = 12_015_550_100 + u64::from(line);
            prop_assert!(held.contains(&number), "line {} of {} is gone after {:?}", line, source.list_date, act);
        }
    }
    Ok(())
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(96))]
    #[test]
    fn no_loads_without_force_take_off_what_the_newest_list_has(
        life in life(),
        acts in proptest::collection::vec(act(), 1..12),
    ) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().start_paused(true).build();
        runtime.expect("a runtime").block_on(live(life, acts))?;
    }
}
