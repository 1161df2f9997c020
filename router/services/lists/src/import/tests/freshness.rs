//! A property test of unforced imports in random order, with duplicates: whichever list date a registry reports, it
//! must contain every number that the publisher listed on that date.

use std::collections::BTreeSet;

use dnc_core::registry::SourceFile;
use jiff::SignedDuration;
use jiff::civil::{Date, date};
use proptest::prelude::*;

use super::*;

/// The date of day 0, which is followed by `DAYS` days of changes.
const START_DATE: Date = date(2026, 11, 9);
const DAYS: u8 = 6;

#[derive(Clone, Debug)]
enum Upload {
    /// The full list of a day.
    Full(u8),
    /// The change lists of these days, one file per day.
    Changes(BTreeSet<u8>),
}

/// The publisher's list for one area code: its initial lines (the last digits of phone numbers), and those that are
/// toggled (added or deleted) on each later day.
#[derive(Clone, Debug)]
struct ListHistory {
    initial: BTreeSet<u8>,
    toggles: Vec<BTreeSet<u8>>,
}

// === impl ListHistory ===

impl ListHistory {
    fn lines_on(&self, day: u8) -> BTreeSet<u8> {
        let toggles = self.toggles.iter().take(usize::from(day));
        toggles.fold(self.initial.clone(), |lines, toggled| lines.symmetric_difference(toggled).copied().collect())
    }

    fn files(&self, upload: &Upload) -> Vec<(String, String)> {
        match upload {
            Upload::Full(day) => {
                let text = self.lines_on(*day).iter().map(|line| format!("201,55501{line:02}\n")).collect();
                vec![(format!("{}_201_full.txt", date_of(*day)), text)]
            }
            Upload::Changes(days) => {
                days.iter().map(|day| (format!("{}_201_new.txt", date_of(*day)), self.change_list(*day))).collect()
            }
        }
    }

    /// Returns the change list of `day`, which must be at least 1.
    fn change_list(&self, day: u8) -> String {
        let (before, date) = (self.lines_on(day - 1), date_of(day));
        let action = |line: &u8| if before.contains(line) { "D" } else { "A" };
        let line = |line: &u8| format!("20155501{line:02},{date}T12:00:{:02},{}\n", line % 60, action(line));
        self.toggles[usize::from(day) - 1].iter().map(line).collect()
    }
}

fn date_of(day: u8) -> Date {
    START_DATE.checked_add(SignedDuration::from_hours(24 * i64::from(day))).expect("date in range")
}

fn any_history() -> impl Strategy<Value = ListHistory> {
    let initial = proptest::collection::btree_set(0u8..60, 10..30);
    let toggles = proptest::collection::vec(proptest::collection::btree_set(0u8..60, 1..4), usize::from(DAYS));
    (initial, toggles).prop_map(|(initial, toggles)| ListHistory { initial, toggles })
}

fn any_upload() -> impl Strategy<Value = Upload> {
    prop_oneof![
        1 => (0..=DAYS).prop_map(Upload::Full),
        3 => proptest::collection::btree_set(1..=DAYS, 1..4).prop_map(Upload::Changes),
    ]
}

async fn check_uploads(history: ListHistory, uploads: Vec<Upload>) -> Result<(), TestCaseError> {
    let fake = FakeCluster::bootstrapped();
    let imports = imports(&fake);
    for upload in uploads {
        let files = history.files(&upload);
        let files: Vec<_> = files.iter().map(|(name, text)| (name.as_str(), text.as_str())).collect();
        let header = v1::ImportHeader { list_date: String::new(), ..header() };
        let (outcome, _) = run_parts(&imports, parts(header, &files)).await;
        if let Err(error) = outcome {
            prop_assert!(matches!(error, Error::Held { .. } | Error::Incompatible(_)), "{}", error);
        }
        let snapshot = fake.snapshot();
        let Some((_, content)) = snapshot.catalog.registry_named("federal").expect("registry exists").active_version()
        else {
            continue;
        };
        let source: &SourceFile = content.coverage.source("201".parse().expect("valid area code")).expect("covered");
        let day = (0..=DAYS).find(|day| date_of(*day) == source.list_date).expect("the list date is a simulated day");
        let listed = numbers(&fake, "federal");
        for line in history.lines_on(day) {
            let number = 12_015_550_100 + u64::from(line);
            prop_assert!(listed.contains(&number), "line {} of {} is gone after {:?}", line, source.list_date, upload);
        }
    }
    Ok(())
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(96))]
    #[test]
    fn unforced_imports_never_lose_listed_numbers(
        history in any_history(),
        uploads in proptest::collection::vec(any_upload(), 1..12),
    ) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().start_paused(true).build();
        runtime.expect("runtime should start").block_on(check_uploads(history, uploads))?;
    }
}
