//! A property test that applies random operations to a registry, and compares it with a model that stores a plain set
//! of numbers per version.

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;

use super::*;
use crate::import::prune;

#[derive(Clone, Debug)]
enum Operation {
    /// Imports full lists: the line numbers for each index into `AREAS`.
    ImportFull(BTreeMap<u8, BTreeSet<u8>>),
    /// Imports a change list of `(area index, line number, is addition)`, in order.
    ImportChanges(Vec<(u8, u8, bool)>),
    Rollback,
    Prune,
}

const AREAS: [&str; 3] = ["201", "414", "818"];

/// Builds a 10-digit number that ends in `line`. Lines are spread over 3 exchanges, so that each shard has only some of
/// them.
fn digits(area: u8, line: u8) -> String {
    format!("{}55{}01{:02}", AREAS[usize::from(area)], line % 3, line)
}

fn any_operation() -> impl Strategy<Value = Operation> {
    let lines = proptest::collection::btree_set(0u8..30, 1..12);
    let change = (0u8..3, 0u8..30, any::<bool>());
    prop_oneof![
        3 => proptest::collection::btree_map(0u8..3, lines, 1..4).prop_map(Operation::ImportFull),
        3 => proptest::collection::vec(change, 1..12).prop_map(Operation::ImportChanges),
        1 => Just(Operation::Rollback),
        1 => Just(Operation::Prune),
    ]
}

/// The expected state of the registry.
#[derive(Clone, Default)]
struct Model {
    /// The covered areas and the numbers of each version that was activated.
    versions: BTreeMap<u64, (BTreeSet<u8>, BTreeSet<String>)>,
    active: Option<u64>,
}

impl Model {
    fn current(&self) -> (BTreeSet<u8>, BTreeSet<String>) {
        self.active.map(|id| self.versions[&id].clone()).unwrap_or_default()
    }

    fn activate(&mut self, version: u64, areas: BTreeSet<u8>, numbers: BTreeSet<String>) {
        self.versions.insert(version, (areas, numbers));
        self.active = Some(version);
    }
}

async fn check_against_model(operations: Vec<Operation>) -> Result<(), TestCaseError> {
    let fake = FakeCluster::bootstrapped();
    let imports = imports(&fake);
    let mut model = Model::default();
    for (minute, operation) in operations.into_iter().enumerate() {
        let (mut areas, mut set) = model.current();
        match operation {
            Operation::ImportFull(lists) => {
                let names = lists.keys().map(|area| format!("2026-11-9_{}_x.txt", AREAS[usize::from(*area)]));
                let names: Vec<String> = names.collect();
                let texts = lists.iter().map(|(area, lines)| {
                    lines.iter().map(|line| format!("{}\n", digits(*area, *line))).collect::<String>()
                });
                let texts: Vec<String> = texts.collect();
                let files: Vec<_> = names.iter().map(String::as_str).zip(texts.iter().map(String::as_str)).collect();
                let (outcome, _) = run_parts(&imports, parts(forced_header(), &files)).await;
                let result = outcome.map_err(|error| TestCaseError::fail(error.to_string()))?;
                let before = set.clone();
                set.retain(|number| lists.keys().all(|area| !number.starts_with(AREAS[usize::from(*area)])));
                set.extend(lists.iter().flat_map(|(area, lines)| lines.iter().map(|line| digits(*area, *line))));
                prop_assert_eq!(result.added, set.difference(&before).count() as u64);
                prop_assert_eq!(result.dropped, before.difference(&set).count() as u64);
                areas.extend(lists.keys());
                model.activate(result.version, areas, set);
            }
            Operation::ImportChanges(changes) => {
                let all_areas_covered = changes.iter().all(|(area, ..)| areas.contains(area));
                let line = |(second, (area, line, add)): (usize, &(u8, u8, bool))| {
                    let day = today();
                    format!(
                        "{},{day}T00:{minute:02}:{second:02},{}\n",
                        digits(*area, *line),
                        if *add { "A" } else { "D" }
                    )
                };
                let text: String = changes.iter().enumerate().map(line).collect();
                let covers: BTreeSet<&str> = changes.iter().map(|(area, ..)| AREAS[usize::from(*area)]).collect();
                let covers = covers.into_iter().map(str::to_owned).collect();
                // A file with only deletions is accepted only if its format is specified as a change list.
                let header = v1::ImportHeader { covers, format: "change".into(), ..forced_header() };
                let (outcome, _) = run_parts(&imports, parts(header, &[("changes.txt", &text)])).await;
                if !all_areas_covered {
                    prop_assert!(matches!(outcome, Err(Error::Incompatible(_))));
                    continue;
                }
                let result = outcome.map_err(|error| TestCaseError::fail(error.to_string()))?;
                let before = set.clone();
                for (area, line, add) in &changes {
                    match add {
                        true => set.insert(digits(*area, *line)),
                        false => set.remove(&digits(*area, *line)),
                    };
                }
                prop_assert_eq!(result.added, set.difference(&before).count() as u64);
                prop_assert_eq!(result.dropped, before.difference(&set).count() as u64);
                model.activate(result.version, areas, set);
            }
            Operation::Rollback => {
                // A rollback is rejected, and changes nothing, if there is no parent or it is no longer retained.
                if let Ok(rollback) = imports.roll_back("federal", None).await {
                    prop_assert!(model.versions.contains_key(&rollback.version.0));
                    model.active = Some(rollback.version.0);
                }
            }
            Operation::Prune => {
                let registry = fake.snapshot().catalog.registry_named("federal").expect("registry exists").id;
                prune::prune(&fake.shared(), registry).await.map_err(|error| TestCaseError::fail(error.to_string()))?;
            }
        }
        let (areas, expected) = model.current();
        let actual: Vec<String> =
            numbers(&fake, "federal").iter().map(|number| number.to_string()[1..].into()).collect();
        prop_assert_eq!(actual, expected.into_iter().collect::<Vec<_>>());
        let snapshot = fake.snapshot();
        let active = snapshot.catalog.registry_named("federal").expect("registry exists").active_version();
        if let Some((_, content)) = active {
            prop_assert_eq!(content.coverage.area_count(), Some(areas.len()));
            prop_assert_eq!(content.by_area.values().sum::<u64>(), content.numbers);
        }
    }
    Ok(())
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]
    #[test]
    fn registry_matches_model(operations in proptest::collection::vec(any_operation(), 1..14)) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().start_paused(true).build();
        runtime.expect("runtime should start").block_on(check_against_model(operations))?;
    }
}
