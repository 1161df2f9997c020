//! What a registry covered, or has to, it goes on owing: whatever people ordinarily do, a number is CLEAR only while every list that
//! speaks for it does so.

use std::collections::{BTreeMap, BTreeSet};

use dnc_core::area::Area;
use dnc_core::catalog::{Catalog, Change, Decision, Founding, NewRegistry};
use dnc_core::ids::{RegistryId, VersionId};
use dnc_core::number::PhoneNumber;
use dnc_core::registry::{Content, Coverage, Extent, LoadReport, RegistryKind, Settings, Source, VersionState, Waiver};
use dnc_core::tenant::{AreaSet, DEFAULT_TENANT_ID, Requires, Terms};
use dnc_core::verdict::{CallScope, Cause, Fault, Findings, Judgement, Now, Verdict, judge};
use dnc_core::view::View;
use jiff::civil::{Date, date};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::subsequence;

const TODAY: Date = date(2027, 3, 31);
const FRESH: Date = date(2027, 3, 20);
const OLD: Date = date(2027, 2, 20);
const NOT_COVERED: Verdict = Verdict::Unknown(Cause::NotCovered);
const STALE: Verdict = Verdict::Unknown(Cause::Stale);

/// A catalog, and somebody who works with it.
struct Desk {
    catalog: Catalog,
    loads: u128,
    /// Areas in which lists have numbers, whatever they cover.
    held: BTreeMap<Area, u64>,
    /// Areas without a number, of which nobody said that this is right.
    unconfirmed: BTreeSet<Area>,
}

fn area(code: &str) -> Area {
    code.parse().unwrap()
}

fn areas(codes: &[&str]) -> BTreeSet<Area> {
    codes.iter().map(|code| area(code)).collect()
}

fn source(list_date: Date, file: u128) -> Source {
    Source { list_date, file: file.to_string(), sha256: [0; 32], numbers: 1, changed: None }
}

fn ask(view: &View, number: &str) -> Judgement {
    let number = PhoneNumber::parse(number).unwrap();
    judge(number, &Findings::default(), view, &CallScope::tenant(DEFAULT_TENANT_ID), Now { today: TODAY, ms: 1 })
}

impl Desk {
    /// With a federal list of the United States, which covers all of it.
    fn new() -> Desk {
        let mut desk =
            Desk { catalog: Catalog::default(), loads: 0, held: BTreeMap::new(), unconfirmed: BTreeSet::new() };
        let founding = Founding { cluster: 1, log_key: [0; 32], shards: 1, replication: 1, initial_nodes: 1 };
        desk.make(Change::Found(founding));
        desk.make(Change::CreateTenant { name: "default".into(), terms: Terms::everything() });
        desk.create("federal", RegistryKind::Federal, "US");
        desk.load("federal", &[], FRESH);
        desk
    }

    fn make(&mut self, change: Change) -> Decision {
        let decision = self.catalog.apply(change);
        assert!(!matches!(decision, Decision::Refused(_)), "{decision:?}");
        decision
    }

    fn create(&mut self, name: &str, kind: RegistryKind, jurisdiction: &str) {
        let settings = Settings { jurisdiction: jurisdiction.into(), ..Settings::default() };
        self.make(Change::CreateRegistry(NewRegistry { settings, ..NewRegistry::named(name, kind) }));
    }

    fn id(&self, name: &str) -> RegistryId {
        self.catalog.registry_named(name).unwrap().id
    }

    /// Loads a list of these areas over what is there; of everything, if none is named.
    fn load(&mut self, name: &str, codes: &[&str], list_date: Date) -> VersionId {
        self.loads += 1;
        let (registry, load) = (self.id(name), self.loads);
        let Decision::Version { id: version, .. } = self.make(Change::BeginVersion { registry, load, now_ms: 5 })
        else {
            panic!("not begun");
        };
        let loaded = match codes {
            [] => Coverage::Everywhere(source(list_date, load)),
            codes => Coverage::Areas(codes.iter().map(|code| (area(code), source(list_date, load))).collect()),
        };
        let before = self.catalog.registries[&registry].active_version().map(|(_, content)| &content.coverage);
        let content = Content {
            coverage: Coverage::over(before, loaded),
            numbers: 1,
            by_area: self.held.clone(),
            checksum: 0,
            additions: Default::default(),
            unconfirmed: self.unconfirmed.clone(),
            report: LoadReport::default(),
        };
        self.make(Change::SealVersion { registry, version, content });
        self.activate(name, version);
        version
    }

    fn activate(&mut self, name: &str, version: VersionId) {
        let registry = self.id(name);
        let from = self.catalog.active(registry);
        self.make(Change::Activate { registry, version, from, now_ms: 6 });
    }

    fn set(&mut self, name: &str, change: impl FnOnce(&mut Settings)) {
        let registry = self.id(name);
        let known = &self.catalog.registries[&registry];
        let (edition, mut settings) = (known.edition, known.settings.clone());
        change(&mut settings);
        self.make(Change::UpdateRegistry { registry, edition, settings });
    }

    fn waive(&mut self, name: &str, areas: AreaSet) {
        let waiver = Waiver { areas, except: BTreeSet::new(), because: "no calls there".into() };
        self.set(name, |settings| settings.waivers.push(waiver));
    }

    fn retire(&mut self, name: &str) {
        let registry = self.id(name);
        self.make(Change::RetireRegistry { registry });
    }

    fn require(&mut self, federal: bool) {
        let requires = Requires { federal, ..Requires::default() };
        let edition = self.catalog.tenants.get(&DEFAULT_TENANT_ID).expect("founded").edition;
        let terms = Terms { requires, ..Terms::everything() };
        self.make(Change::UpdateTenant { tenant: DEFAULT_TENANT_ID, edition, terms });
    }

    /// What a number is judged that nothing lists.
    fn ask(&self, number: &str) -> Judgement {
        ask(&View::of(&self.catalog), number)
    }

    fn verdict(&self, number: &str) -> Verdict {
        self.ask(number).verdict
    }

    /// What is missing for a number, each with its registry.
    fn missing(&self, number: &str) -> Vec<(String, Fault)> {
        let missing = self.ask(number).missing;
        missing.into_iter().map(|missing| (missing.registry.unwrap_or_default(), missing.fault)).collect()
    }
}

const NEW_JERSEY: &str = "201-555-0142";
const DALLAS: &str = "214-555-0142";
const AUSTIN: &str = "512-555-0142";
const VANCOUVER: &str = "604-555-0142";
const LONDON: &str = "+44 20 7946 0958";

#[test]
fn a_list_speaks_for_its_country_alone_whatever_was_loaded() {
    let mut desk = Desk::new();
    assert_eq!(desk.verdict(NEW_JERSEY), Verdict::Clear);
    for abroad in [VANCOUVER, LONDON, "876-555-0142", "+33 1 23 45 67 89"] {
        assert_eq!(desk.verdict(abroad), NOT_COVERED, "{abroad}");
        assert_eq!(desk.missing(abroad), [(String::new(), Fault::NoRegistry)], "{abroad}");
    }
    // Nor if somebody says that it covers them.
    desk.load("federal", &["201", "604", "+44"], FRESH);
    assert_eq!((desk.verdict(VANCOUVER), desk.verdict(LONDON)), (NOT_COVERED, NOT_COVERED));
    desk.create("dncl", RegistryKind::Federal, "CA");
    assert_eq!(desk.missing(VANCOUVER), [("dncl".into(), Fault::NeverLoaded)]);
    desk.load("dncl", &[], FRESH);
    assert_eq!((desk.verdict(VANCOUVER), desk.verdict(NEW_JERSEY)), (Verdict::Clear, Verdict::Clear));
}

#[test]
fn a_list_of_everything_does_not_speak_where_it_has_no_number_and_nobody_said_that_this_is_right() {
    let mut desk = Desk::new();
    desk.unconfirmed = areas(&["214"]);
    desk.load("federal", &[], FRESH);
    assert_eq!((desk.verdict(NEW_JERSEY), desk.verdict(DALLAS)), (Verdict::Clear, NOT_COVERED));
    assert_eq!(desk.missing(DALLAS).first().map(|(name, _)| name.as_str()), Some("federal"));
    desk.unconfirmed.clear();
    desk.load("federal", &[], FRESH);
    assert_eq!(desk.verdict(DALLAS), Verdict::Clear);
}

#[test]
fn a_federal_list_of_no_known_country_proves_nothing_and_the_answer_says_so() {
    let mut desk = Desk::new();
    desk.set("federal", |settings| settings.jurisdiction = "Atlantis".into());
    assert_eq!(desk.missing(NEW_JERSEY), [("federal".into(), Fault::NoPlace)]);
}

#[test]
fn what_a_rollback_takes_away_is_missing_until_it_is_waived() {
    let mut desk = Desk::new();
    desk.create("partners", RegistryKind::Partner, "");
    let first = desk.load("partners", &["201"], OLD);
    desk.load("partners", &["214"], OLD);
    // Nobody minds how old such a list is.
    assert_eq!(desk.verdict(DALLAS), Verdict::Clear);
    desk.activate("partners", first);
    assert_eq!((desk.verdict(DALLAS), desk.verdict(NEW_JERSEY)), (NOT_COVERED, Verdict::Clear));
    assert_eq!(desk.missing(DALLAS), [("partners".into(), Fault::NotCovered)]);
    // Also when the version that had it is given up and forgotten.
    let id = desk.id("partners");
    for _ in 0..4 {
        desk.load("partners", &["201"], OLD);
    }
    let kept =
        desk.catalog.registries[&id].versions.values().filter(|version| version.state != VersionState::Discarded);
    assert!(kept.filter_map(|version| version.content()).all(|content| content.coverage.areas() == Some(1)));
    assert_eq!(desk.verdict(DALLAS), NOT_COVERED);
    desk.waive("partners", AreaSet::These(areas(&["214", "512"])));
    assert_eq!(desk.verdict(DALLAS), Verdict::Clear);
}

#[test]
fn a_disabled_registry_owes_what_it_covered_and_a_retired_one_nothing() {
    let mut desk = Desk::new();
    desk.create("litigators", RegistryKind::Litigation, "");
    assert_eq!(desk.verdict(AUSTIN), Verdict::Clear);
    desk.load("litigators", &[], FRESH);
    desk.set("litigators", |settings| settings.enabled = false);
    assert_eq!(desk.missing(AUSTIN), [("litigators".into(), Fault::Disabled)]);
    desk.retire("litigators");
    assert_eq!(desk.verdict(AUSTIN), Verdict::Clear);
}

#[test]
fn numbers_of_elsewhere_on_a_list_are_not_forgotten_when_it_is_disabled() {
    let mut desk = Desk::new();
    desk.create("dncl", RegistryKind::Federal, "CA");
    desk.load("dncl", &[], FRESH);
    // Somebody from New Jersey lives in Texas, and somebody in Canada sues.
    desk.create("tx", RegistryKind::State, "TX");
    desk.held = BTreeMap::from([(area("201"), 1)]);
    desk.load("tx", &[], FRESH);
    desk.create("litigators", RegistryKind::Litigation, "US");
    desk.load("litigators", &[], FRESH);
    assert_eq!((desk.verdict(NEW_JERSEY), desk.verdict(VANCOUVER)), (Verdict::Clear, Verdict::Clear));
    desk.set("tx", |settings| settings.enabled = false);
    assert_eq!(desk.missing(NEW_JERSEY), [("tx".into(), Fault::Disabled)]);
    desk.set("litigators", |settings| settings.enabled = false);
    assert_eq!(desk.missing(VANCOUVER), [("litigators".into(), Fault::Disabled)]);
    desk.waive("tx", AreaSet::These(areas(&["201"])));
    desk.retire("litigators");
    assert_eq!((desk.verdict(NEW_JERSEY), desk.verdict(VANCOUVER)), (Verdict::Clear, Verdict::Clear));
}

#[test]
fn the_list_of_a_state_owes_all_of_it_and_no_more_from_the_beginning() {
    let mut desk = Desk::new();
    desk.create("tx", RegistryKind::State, "TX");
    assert_eq!(desk.missing(AUSTIN), [("tx".into(), Fault::NeverLoaded)]);
    assert_eq!(desk.verdict(NEW_JERSEY), Verdict::Clear);
    desk.load("tx", &["214"], FRESH);
    assert_eq!((desk.verdict(DALLAS), desk.verdict(AUSTIN)), (Verdict::Clear, NOT_COVERED));
    // Another list of the same state makes up for what this one never had, and not for what it had.
    desk.create("texas", RegistryKind::State, "US-TX");
    desk.load("texas", &[], FRESH);
    assert_eq!(desk.verdict(AUSTIN), Verdict::Clear);
    desk.set("tx", |settings| settings.enabled = false);
    assert_eq!((desk.verdict(DALLAS), desk.verdict(AUSTIN)), (NOT_COVERED, Verdict::Clear));
}

#[test]
fn a_federal_list_owes_its_country_also_to_those_who_require_none() {
    let mut desk = Desk::new();
    desk.create("dncl", RegistryKind::Federal, "CA");
    desk.require(false);
    assert_eq!((desk.verdict(VANCOUVER), desk.verdict(LONDON)), (NOT_COVERED, Verdict::Clear));
    desk.waive("dncl", AreaSet::All);
    assert_eq!(desk.verdict(VANCOUVER), Verdict::Clear);
    // A waiver is for what a registry owes, and not for what a tenant requires.
    desk.require(true);
    assert_eq!(desk.missing(VANCOUVER), [("dncl".into(), Fault::NeverLoaded)]);
    assert!(desk.ask(VANCOUVER).missing[0].required);
}

#[test]
fn lists_of_the_law_and_of_those_who_sue_may_not_be_too_old() {
    for (name, kind, place) in [("tx", RegistryKind::State, "TX"), ("litigators", RegistryKind::Litigation, "US")] {
        let mut desk = Desk::new();
        desk.create(name, kind, place);
        desk.load(name, &["214", "512"], OLD);
        let stale = Fault::Stale { list_date: OLD, days: 8 };
        assert_eq!((desk.verdict(DALLAS), desk.missing(DALLAS)), (STALE, vec![(name.into(), stale)]));
        desk.waive(name, AreaSet::All);
        assert_eq!((desk.verdict(DALLAS), desk.verdict(AUSTIN)), (Verdict::Clear, Verdict::Clear));
        // The waiver ends where a new list comes, and nowhere else.
        let edition = desk.catalog.registries[&desk.id(name)].edition;
        desk.load(name, &["214"], OLD);
        assert!(desk.catalog.registries[&desk.id(name)].edition > edition);
        assert_eq!((desk.verdict(DALLAS), desk.verdict(AUSTIN)), (STALE, Verdict::Clear));
    }
}

#[test]
fn a_required_federal_list_that_is_too_old_is_not_waived() {
    let mut desk = Desk::new();
    desk.load("federal", &[], OLD);
    desk.waive("federal", AreaSet::All);
    assert_eq!(desk.verdict(NEW_JERSEY), STALE);
    desk.require(false);
    assert_eq!(desk.verdict(NEW_JERSEY), Verdict::Clear);
}

#[test]
fn what_is_missing_says_what_to_do() {
    let mut desk = Desk::new();
    desk.create("tx", RegistryKind::State, "TX");
    desk.load("tx", &["214"], OLD);
    let missing = &desk.ask(DALLAS).missing[0];
    assert_eq!(missing.to_string(), "the list in registry tx is dated 2027-02-20 and expired 8 days ago");
    let remedy = missing.remedy();
    assert!(remedy.contains("dnc import --registry tx FILE") && remedy.contains("dnc registry update tx --waive"));
    assert!(desk.ask(LONDON).missing[0].remedy().contains("--type federal"));
}

#[test]
fn a_catalog_that_remembers_nothing_takes_what_its_versions_covered() {
    let mut desk = Desk::new();
    desk.create("partners", RegistryKind::Partner, "");
    let first = desk.load("partners", &["201"], FRESH);
    desk.load("partners", &["214"], FRESH);
    let id = desk.id("partners");
    assert_eq!(desk.catalog.registries[&id].given_up, Extent::default());
    desk.activate("partners", first);
    assert_eq!(desk.verdict(DALLAS), NOT_COVERED);
}

// --- whatever people do ---------------------------------------------------------------------------------------------------

/// A registry: its name, kind and jurisdiction, and which of [`NUMBERS`] it speaks for.
const REGISTRIES: [(&str, RegistryKind, &str, [bool; 4]); 5] = [
    ("federal", RegistryKind::Federal, "US", [true, true, false, false]),
    ("dncl", RegistryKind::Federal, "CA", [false, false, true, false]),
    ("tx", RegistryKind::State, "TX", [false, true, false, false]),
    ("litigators", RegistryKind::Litigation, "", [true; 4]),
    ("partners", RegistryKind::Partner, "", [true; 4]),
];
const CODES: [&str; 4] = ["201", "214", "604", "+44"];
const NUMBERS: [&str; 4] = [NEW_JERSEY, DALLAS, VANCOUVER, LONDON];

#[derive(Clone, Debug)]
enum Act {
    Load { registry: usize, codes: Vec<usize>, fresh: bool },
    RollBack { registry: usize, to: usize },
    Enable { registry: usize, enabled: bool },
    Waive { registry: usize, codes: Vec<usize> },
    Unwaive { registry: usize },
    Retire { registry: usize },
}

fn act() -> impl Strategy<Value = Act> {
    let (registry, codes) = (|| 0..REGISTRIES.len(), || subsequence(vec![0, 1, 2, 3], 0..=4));
    prop_oneof![
        8 => (registry(), codes(), prop::bool::weighted(0.8))
            .prop_map(|(registry, codes, fresh)| Act::Load { registry, codes, fresh }),
        3 => (registry(), 0..3usize).prop_map(|(registry, to)| Act::RollBack { registry, to }),
        3 => (registry(), prop::bool::weighted(0.7)).prop_map(|(registry, enabled)| Act::Enable { registry, enabled }),
        3 => (registry(), codes()).prop_map(|(registry, codes)| Act::Waive { registry, codes }),
        1 => registry().prop_map(|registry| Act::Unwaive { registry }),
        1 => registry().prop_map(|registry| Act::Retire { registry }),
    ]
}

/// A list: for each number the load that its part comes from and whether that is fresh.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
struct List {
    everywhere: bool,
    parts: [Option<(u128, bool)>; 4],
}

/// What is known of one registry, by number.
#[derive(Clone, Default)]
struct Model {
    list: List,
    versions: BTreeMap<VersionId, List>,
    once: [bool; 4],
    waived: [bool; 4],
    disabled: bool,
    retired: bool,
}

impl Model {
    fn answer_from(&mut self, list: List) {
        for (at, part) in list.parts.iter().enumerate() {
            self.waived[at] &= part.is_none() || *part == self.list.parts[at];
            self.once[at] |= part.is_some();
        }
        self.list = list;
    }
}

/// CLEAR needs proof: a fresh federal list of the number's country, and no registry that owes the number and does not cover it.
fn is_clear(models: &[Model], at: usize) -> bool {
    let mut federal = false;
    for (model, (_, kind, _, speaks)) in models.iter().zip(&REGISTRIES) {
        if model.retired || !speaks[at] {
            continue;
        }
        let list = model.list.parts[at].filter(|_| !model.disabled);
        let proves = list.is_some_and(|(_, fresh)| fresh || *kind == RegistryKind::Partner);
        federal |= *kind == RegistryKind::Federal && proves;
        if !proves && (model.once[at] || kind.is_official()) && !model.waived[at] {
            return false;
        }
    }
    federal
}

/// Does it, and says what it means.
fn run(desk: &mut Desk, models: &mut [Model], act: Act) {
    let (Act::Load { registry, .. }
    | Act::RollBack { registry, .. }
    | Act::Enable { registry, .. }
    | Act::Waive { registry, .. }
    | Act::Unwaive { registry }
    | Act::Retire { registry }) = act;
    let (name, model) = (REGISTRIES[registry].0, &mut models[registry]);
    if model.retired {
        return;
    }
    match act {
        Act::Load { codes, fresh, .. } => {
            let named: Vec<&str> = codes.iter().map(|at| CODES[*at]).collect();
            let version = desk.load(name, &named, if fresh { FRESH } else { OLD });
            let part = Some((desk.loads, fresh));
            let list = match codes.as_slice() {
                [] => List { everywhere: true, parts: [part; 4] },
                codes => {
                    // Areas are loaded over areas; of a list of everything nothing else would be left.
                    let mut parts = if model.list.everywhere { [None; 4] } else { model.list.parts };
                    codes.iter().for_each(|at| parts[*at] = part);
                    List { everywhere: false, parts }
                }
            };
            model.versions.insert(version, list);
            model.answer_from(list);
        }
        Act::RollBack { to, .. } => {
            let known = &desk.catalog.registries[&desk.id(name)].versions;
            let kept: Vec<VersionId> = known.values().filter(|v| v.content().is_some()).map(|v| v.id).collect();
            if let Some(version) = kept.get(to).copied() {
                desk.activate(name, version);
                model.answer_from(model.versions[&version]);
            }
        }
        Act::Enable { enabled, .. } => {
            desk.set(name, |settings| settings.enabled = enabled);
            model.disabled = !enabled;
        }
        Act::Waive { codes, .. } => {
            let named: Vec<&str> = codes.iter().map(|at| CODES[*at]).collect();
            desk.waive(name, if codes.is_empty() { AreaSet::All } else { AreaSet::These(areas(&named)) });
            (0..4).filter(|at| codes.is_empty() || codes.contains(at)).for_each(|at| model.waived[at] = true);
        }
        Act::Unwaive { .. } => {
            desk.set(name, |settings| settings.waivers.clear());
            model.waived = [false; 4];
        }
        Act::Retire { .. } => {
            desk.retire(name);
            model.retired = true;
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 128, ..ProptestConfig::default() })]

    #[test]
    fn whatever_was_covered_and_is_not_and_was_not_waived_is_never_clear(acts in vec(act(), 1..40)) {
        let mut desk = Desk::new();
        let mut models = vec![Model::default(); REGISTRIES.len()];
        let national = List { everywhere: true, parts: [Some((1, true)); 4] };
        models[0].versions.insert(VersionId(1), national);
        models[0].answer_from(national);
        REGISTRIES[1..].iter().for_each(|(name, kind, place, _)| desk.create(name, *kind, place));
        for act in acts {
            run(&mut desk, &mut models, act);
            let view = View::of(&desk.catalog);
            for (at, number) in NUMBERS.iter().enumerate() {
                let judged = ask(&view, number);
                prop_assert_eq!(judged.verdict == Verdict::Clear, is_clear(&models, at), "{}: {:?}", number, judged);
            }
        }
    }
}
