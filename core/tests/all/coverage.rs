//! Tests that a registry must keep covering the area codes that it once covered or is required to cover, unless they
//! are waived. After any ordinary administrative action, a number is CLEAR only if every such registry has a current
//! list for it.
//!
//! `dncl` is Canada's national list. An `edition` is the resource version of a registry or tenant.
//!
//! A tenant's *terms* are its list subscriptions and coverage requirements.

use std::collections::{BTreeMap, BTreeSet};

use dnc_core::base::ids::{RegistryId, VersionId};
use dnc_core::catalog::tenant::{DEFAULT_TENANT_ID, ListTerms, RequiredCoverage};
use dnc_core::catalog::testing::{CatalogBuilder, SINGLE_NODE_CONFIG, apply_ok};
use dnc_core::catalog::view::View;
use dnc_core::catalog::{Catalog, Change, Decision, NewRegistry};
use dnc_core::number::PhoneNumber;
use dnc_core::number::area::{Area, AreaSet};
use dnc_core::registry::{
    ContentSummary, Coverage, CoverageUnion, ImportReport, RegistryKind, Settings, SourceFile, VersionState, Waiver,
};
use dnc_core::verdict::{CallScope, Cause, CheckTime, Evaluation, ListFault, Matches, Verdict, evaluate};
use jiff::civil::{Date, date};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::subsequence;

const TODAY: Date = date(2027, 3, 31);
const FRESH: Date = date(2027, 3, 20);
const EXPIRED: Date = date(2027, 2, 20);
const NOT_COVERED: Verdict = Verdict::Unknown(Cause::NotCovered);
const STALE: Verdict = Verdict::Unknown(Cause::Stale);

/// A catalog with helpers for administrative actions.
struct Fixture {
    catalog: Catalog,
    last_import_id: u128,
    /// The count of numbers per area code in the next loaded list, regardless of its declared coverage.
    numbers_by_area: BTreeMap<Area, u64>,
    /// Area codes that are empty in the next loaded list, without an operator's confirmation that this is expected.
    unconfirmed: BTreeSet<Area>,
}

fn area(code: &str) -> Area {
    code.parse().unwrap()
}

fn areas(codes: &[&str]) -> BTreeSet<Area> {
    codes.iter().map(|code| area(code)).collect()
}

fn source(list_date: Date, file: u128) -> SourceFile {
    SourceFile { list_date, file: file.to_string(), sha256: [0; 32], numbers: 1, last_change: None }
}

fn evaluate_unlisted(view: &View, number: &str) -> Evaluation {
    let number = PhoneNumber::parse(number).unwrap();
    evaluate(
        number,
        &Matches::default(),
        view,
        &CallScope::tenant(DEFAULT_TENANT_ID),
        CheckTime { today: TODAY, ms: 1 },
    )
}

impl Fixture {
    /// Creates a catalog with a federal list that covers the whole United States.
    fn new() -> Fixture {
        let mut fixture = Fixture {
            catalog: CatalogBuilder::new(SINGLE_NODE_CONFIG).build(),
            last_import_id: 0,
            numbers_by_area: BTreeMap::new(),
            unconfirmed: BTreeSet::new(),
        };
        fixture.apply(Change::CreateTenant { name: "default".into(), terms: ListTerms::everything() });
        fixture.create("federal", RegistryKind::Federal, "US");
        fixture.load("federal", &[], FRESH);
        fixture
    }

    fn apply(&mut self, change: Change) -> Decision {
        apply_ok(&mut self.catalog, change)
    }

    fn create(&mut self, name: &str, kind: RegistryKind, jurisdiction: &str) {
        let settings = Settings { jurisdiction: jurisdiction.into(), ..Settings::default() };
        self.apply(Change::CreateRegistry(NewRegistry { settings, ..NewRegistry::named(name, kind) }));
    }

    fn id(&self, name: &str) -> RegistryId {
        self.catalog.registry_named(name).unwrap().id
    }

    /// Loads and activates a list for `codes`, merged with the existing coverage. Empty `codes` means that it covers
    /// everything.
    fn load(&mut self, name: &str, codes: &[&str], list_date: Date) -> VersionId {
        self.last_import_id += 1;
        let (registry, import_id) = (self.id(name), self.last_import_id);
        let Decision::Version { id: version, .. } = self.apply(Change::BeginVersion { registry, import_id, now_ms: 5 })
        else {
            panic!("expected a new version");
        };
        let loaded = match codes {
            [] => Coverage::Everywhere(source(list_date, import_id)),
            codes => Coverage::Areas(codes.iter().map(|code| (area(code), source(list_date, import_id))).collect()),
        };
        let before = self.catalog.registries[&registry].active_version().map(|(_, content)| &content.coverage);
        let content = ContentSummary {
            coverage: Coverage::merge(before, loaded),
            numbers: 1,
            by_area: self.numbers_by_area.clone(),
            checksum: 0,
            additions: Default::default(),
            unconfirmed: self.unconfirmed.clone(),
            report: ImportReport::default(),
        };
        self.apply(Change::SealVersion { registry, version, content });
        self.activate(name, version);
        version
    }

    fn activate(&mut self, name: &str, version: VersionId) {
        let registry = self.id(name);
        let from = self.catalog.active(registry);
        self.apply(Change::Activate { registry, version, from, now_ms: 6 });
    }

    fn update_settings(&mut self, name: &str, change: impl FnOnce(&mut Settings)) {
        let registry = self.id(name);
        let current = &self.catalog.registries[&registry];
        let (edition, mut settings) = (current.edition, current.settings.clone());
        change(&mut settings);
        self.apply(Change::UpdateRegistry { registry, edition, settings });
    }

    fn waive(&mut self, name: &str, areas: AreaSet) {
        let waiver = Waiver { areas, except: BTreeSet::new(), justification: "no calls there".into() };
        self.update_settings(name, |settings| settings.waivers.push(waiver));
    }

    fn retire(&mut self, name: &str) {
        let registry = self.id(name);
        self.apply(Change::RetireRegistry { registry });
    }

    fn require_federal(&mut self, federal: bool) {
        let requires = RequiredCoverage { federal, ..RequiredCoverage::default() };
        let edition = self.catalog.tenants.get(&DEFAULT_TENANT_ID).expect("the default tenant should exist").edition;
        let terms = ListTerms { requires, ..ListTerms::everything() };
        self.apply(Change::UpdateTenant { tenant: DEFAULT_TENANT_ID, edition, terms });
    }

    /// Evaluates a number that is not on any list.
    fn check(&self, number: &str) -> Evaluation {
        evaluate_unlisted(&View::from_catalog(&self.catalog), number)
    }

    fn verdict(&self, number: &str) -> Verdict {
        self.check(number).verdict
    }

    /// Returns the name and fault of each registry that lacks a usable list for the number.
    fn missing(&self, number: &str) -> Vec<(String, ListFault)> {
        let missing = self.check(number).missing;
        missing.into_iter().map(|missing| (missing.registry.unwrap_or_default(), missing.fault)).collect()
    }
}

const NEW_JERSEY: &str = "201-555-0142";
const DALLAS: &str = "214-555-0142";
const AUSTIN: &str = "512-555-0142";
const VANCOUVER: &str = "604-555-0142";
const LONDON: &str = "+44 20 7946 0958";

#[test]
fn federal_list_covers_only_its_country() {
    let mut fixture = Fixture::new();
    assert_eq!(fixture.verdict(NEW_JERSEY), Verdict::Clear);
    for abroad in [VANCOUVER, LONDON, "876-555-0142", "+33 1 23 45 67 89"] {
        assert_eq!(fixture.verdict(abroad), NOT_COVERED, "{abroad}");
        assert_eq!(fixture.missing(abroad), [(String::new(), ListFault::NoRegistry)], "{abroad}");
    }
    // Declaring coverage of foreign area codes makes no difference.
    fixture.load("federal", &["201", "604", "+44"], FRESH);
    assert_eq!((fixture.verdict(VANCOUVER), fixture.verdict(LONDON)), (NOT_COVERED, NOT_COVERED));
    fixture.create("dncl", RegistryKind::Federal, "CA");
    assert_eq!(fixture.missing(VANCOUVER), [("dncl".into(), ListFault::NeverLoaded)]);
    fixture.load("dncl", &[], FRESH);
    assert_eq!((fixture.verdict(VANCOUVER), fixture.verdict(NEW_JERSEY)), (Verdict::Clear, Verdict::Clear));
}

#[test]
fn full_list_does_not_cover_unconfirmed_empty_areas() {
    let mut fixture = Fixture::new();
    fixture.unconfirmed = areas(&["214"]);
    fixture.load("federal", &[], FRESH);
    assert_eq!((fixture.verdict(NEW_JERSEY), fixture.verdict(DALLAS)), (Verdict::Clear, NOT_COVERED));
    assert_eq!(fixture.missing(DALLAS).first().map(|(name, _)| name.as_str()), Some("federal"));
    fixture.unconfirmed.clear();
    fixture.load("federal", &[], FRESH);
    assert_eq!(fixture.verdict(DALLAS), Verdict::Clear);
}

#[test]
fn federal_list_with_unknown_jurisdiction_is_reported_missing() {
    let mut fixture = Fixture::new();
    fixture.update_settings("federal", |settings| settings.jurisdiction = "Atlantis".into());
    assert_eq!(fixture.missing(NEW_JERSEY), [("federal".into(), ListFault::NoJurisdiction)]);
}

#[test]
fn coverage_lost_by_rollback_is_missing_until_waived() {
    let mut fixture = Fixture::new();
    fixture.create("partners", RegistryKind::Partner, "");
    let first = fixture.load("partners", &["201"], EXPIRED);
    fixture.load("partners", &["214"], EXPIRED);
    // An expired partner list still counts, unless the tenant requires the registry.
    assert_eq!(fixture.verdict(DALLAS), Verdict::Clear);
    fixture.activate("partners", first);
    assert_eq!((fixture.verdict(DALLAS), fixture.verdict(NEW_JERSEY)), (NOT_COVERED, Verdict::Clear));
    assert_eq!(fixture.missing(DALLAS), [("partners".into(), ListFault::NotCovered)]);
    // The area code remains required after the version that covered it is discarded.
    let id = fixture.id("partners");
    for _ in 0..4 {
        fixture.load("partners", &["201"], EXPIRED);
    }
    let retained =
        fixture.catalog.registries[&id].versions.values().filter(|version| version.state != VersionState::Discarded);
    assert!(retained.filter_map(|version| version.content()).all(|content| content.coverage.area_count() == Some(1)));
    assert_eq!(fixture.verdict(DALLAS), NOT_COVERED);
    fixture.waive("partners", AreaSet::Only(areas(&["214", "512"])));
    assert_eq!(fixture.verdict(DALLAS), Verdict::Clear);
}

#[test]
fn disabled_registry_is_required_until_retired() {
    let mut fixture = Fixture::new();
    fixture.create("litigators", RegistryKind::Litigation, "");
    assert_eq!(fixture.verdict(AUSTIN), Verdict::Clear);
    fixture.load("litigators", &[], FRESH);
    fixture.update_settings("litigators", |settings| settings.enabled = false);
    assert_eq!(fixture.missing(AUSTIN), [("litigators".into(), ListFault::Disabled)]);
    fixture.retire("litigators");
    assert_eq!(fixture.verdict(AUSTIN), Verdict::Clear);
}

#[test]
fn disabled_registry_is_required_for_numbers_outside_its_jurisdiction() {
    let mut fixture = Fixture::new();
    fixture.create("dncl", RegistryKind::Federal, "CA");
    fixture.load("dncl", &[], FRESH);
    // A Texas resident has a New Jersey number, and a litigator may have a Canadian one.
    fixture.create("tx", RegistryKind::State, "TX");
    fixture.numbers_by_area = BTreeMap::from([(area("201"), 1)]);
    fixture.load("tx", &[], FRESH);
    fixture.create("litigators", RegistryKind::Litigation, "US");
    fixture.load("litigators", &[], FRESH);
    assert_eq!((fixture.verdict(NEW_JERSEY), fixture.verdict(VANCOUVER)), (Verdict::Clear, Verdict::Clear));
    fixture.update_settings("tx", |settings| settings.enabled = false);
    assert_eq!(fixture.missing(NEW_JERSEY), [("tx".into(), ListFault::Disabled)]);
    fixture.update_settings("litigators", |settings| settings.enabled = false);
    assert_eq!(fixture.missing(VANCOUVER), [("litigators".into(), ListFault::Disabled)]);
    fixture.waive("tx", AreaSet::Only(areas(&["201"])));
    fixture.retire("litigators");
    assert_eq!((fixture.verdict(NEW_JERSEY), fixture.verdict(VANCOUVER)), (Verdict::Clear, Verdict::Clear));
}

#[test]
fn state_registry_must_cover_exactly_its_state_from_creation() {
    let mut fixture = Fixture::new();
    fixture.create("tx", RegistryKind::State, "TX");
    assert_eq!(fixture.missing(AUSTIN), [("tx".into(), ListFault::NeverLoaded)]);
    assert_eq!(fixture.verdict(NEW_JERSEY), Verdict::Clear);
    fixture.load("tx", &["214"], FRESH);
    assert_eq!((fixture.verdict(DALLAS), fixture.verdict(AUSTIN)), (Verdict::Clear, NOT_COVERED));
    // A second registry for the state can cover area codes that the first never covered, but not those that it did.
    fixture.create("texas", RegistryKind::State, "US-TX");
    fixture.load("texas", &[], FRESH);
    assert_eq!(fixture.verdict(AUSTIN), Verdict::Clear);
    fixture.update_settings("tx", |settings| settings.enabled = false);
    assert_eq!((fixture.verdict(DALLAS), fixture.verdict(AUSTIN)), (NOT_COVERED, Verdict::Clear));
}

#[test]
fn federal_registry_must_cover_its_country_without_tenant_requirement() {
    let mut fixture = Fixture::new();
    fixture.create("dncl", RegistryKind::Federal, "CA");
    fixture.require_federal(false);
    assert_eq!((fixture.verdict(VANCOUVER), fixture.verdict(LONDON)), (NOT_COVERED, Verdict::Clear));
    fixture.waive("dncl", AreaSet::All);
    assert_eq!(fixture.verdict(VANCOUVER), Verdict::Clear);
    // A waiver applies to the registry's own required coverage, not to a tenant's requirement.
    fixture.require_federal(true);
    assert_eq!(fixture.missing(VANCOUVER), [("dncl".into(), ListFault::NeverLoaded)]);
    assert!(fixture.check(VANCOUVER).missing[0].required);
}

#[test]
fn state_and_litigation_lists_expire() {
    for (name, kind, jurisdiction) in
        [("tx", RegistryKind::State, "TX"), ("litigators", RegistryKind::Litigation, "US")]
    {
        let mut fixture = Fixture::new();
        fixture.create(name, kind, jurisdiction);
        fixture.load(name, &["214", "512"], EXPIRED);
        let stale = ListFault::Stale { list_date: EXPIRED, days: 8 };
        assert_eq!((fixture.verdict(DALLAS), fixture.missing(DALLAS)), (STALE, vec![(name.into(), stale)]));
        fixture.waive(name, AreaSet::All);
        assert_eq!((fixture.verdict(DALLAS), fixture.verdict(AUSTIN)), (Verdict::Clear, Verdict::Clear));
        // A new list ends the waiver only for the area codes that it covers.
        let edition = fixture.catalog.registries[&fixture.id(name)].edition;
        fixture.load(name, &["214"], EXPIRED);
        assert!(fixture.catalog.registries[&fixture.id(name)].edition > edition);
        assert_eq!((fixture.verdict(DALLAS), fixture.verdict(AUSTIN)), (STALE, Verdict::Clear));
    }
}

#[test]
fn expiry_of_required_federal_list_cannot_be_waived() {
    let mut fixture = Fixture::new();
    fixture.load("federal", &[], EXPIRED);
    fixture.waive("federal", AreaSet::All);
    assert_eq!(fixture.verdict(NEW_JERSEY), STALE);
    fixture.require_federal(false);
    assert_eq!(fixture.verdict(NEW_JERSEY), Verdict::Clear);
}

#[test]
fn missing_list_suggests_a_remedy() {
    let mut fixture = Fixture::new();
    fixture.create("tx", RegistryKind::State, "TX");
    fixture.load("tx", &["214"], EXPIRED);
    let missing = &fixture.check(DALLAS).missing[0];
    assert_eq!(missing.to_string(), "the list in registry tx is dated 2027-02-20 and expired 8 days ago");
    let remedy = missing.remedy();
    assert!(remedy.contains("dnc import --registry tx FILE") && remedy.contains("dnc registry update tx --waive"));
    assert!(fixture.check(LONDON).missing[0].remedy().contains("--type federal"));
}

#[test]
fn retained_versions_define_required_coverage() {
    let mut fixture = Fixture::new();
    fixture.create("partners", RegistryKind::Partner, "");
    let first = fixture.load("partners", &["201"], FRESH);
    fixture.load("partners", &["214"], FRESH);
    let id = fixture.id("partners");
    assert_eq!(fixture.catalog.registries[&id].discarded_coverage, CoverageUnion::default());
    fixture.activate("partners", first);
    assert_eq!(fixture.verdict(DALLAS), NOT_COVERED);
}

// --- Property test: random administrative actions ---

/// Each registry's name, kind and jurisdiction, and which of [`NUMBERS`] it applies to.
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
enum Action {
    Load { registry: usize, codes: Vec<usize>, fresh: bool },
    RollBack { registry: usize, to: usize },
    Enable { registry: usize, enabled: bool },
    Waive { registry: usize, codes: Vec<usize> },
    Unwaive { registry: usize },
    Retire { registry: usize },
}

fn any_action() -> impl Strategy<Value = Action> {
    let (registry, codes) = (|| 0..REGISTRIES.len(), || subsequence(vec![0, 1, 2, 3], 0..=4));
    prop_oneof![
        8 => (registry(), codes(), prop::bool::weighted(0.8))
            .prop_map(|(registry, codes, fresh)| Action::Load { registry, codes, fresh }),
        3 => (registry(), 0..3usize).prop_map(|(registry, to)| Action::RollBack { registry, to }),
        3 => (registry(), prop::bool::weighted(0.7)).prop_map(|(registry, enabled)| Action::Enable { registry, enabled }),
        3 => (registry(), codes()).prop_map(|(registry, codes)| Action::Waive { registry, codes }),
        1 => registry().prop_map(|registry| Action::Unwaive { registry }),
        1 => registry().prop_map(|registry| Action::Retire { registry }),
    ]
}

/// A list version. For each of [`NUMBERS`], `parts` has the ID of the import that covers it, and whether that import is
/// fresh.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
struct ListModel {
    everywhere: bool,
    parts: [Option<(u128, bool)>; 4],
}

/// The expected state of one registry. The arrays are indexed like [`NUMBERS`].
#[derive(Clone, Default)]
struct RegistryModel {
    list: ListModel,
    versions: BTreeMap<VersionId, ListModel>,
    ever_covered: [bool; 4],
    waived: [bool; 4],
    disabled: bool,
    retired: bool,
}

impl RegistryModel {
    fn activate(&mut self, list: ListModel) {
        for (index, part) in list.parts.iter().enumerate() {
            self.waived[index] &= part.is_none() || *part == self.list.parts[index];
            self.ever_covered[index] |= part.is_some();
        }
        self.list = list;
    }
}

/// CLEAR requires a fresh federal list for the number's country, and coverage by every registry that must cover the
/// number.
fn is_clear(models: &[RegistryModel], index: usize) -> bool {
    let mut federal = false;
    for (model, (_, kind, _, applies_to)) in models.iter().zip(&REGISTRIES) {
        if model.retired || !applies_to[index] {
            continue;
        }
        let list = model.list.parts[index].filter(|_| !model.disabled);
        let covers = list.is_some_and(|(_, fresh)| fresh || *kind == RegistryKind::Partner);
        federal |= *kind == RegistryKind::Federal && covers;
        if !covers && (model.ever_covered[index] || kind.is_official()) && !model.waived[index] {
            return false;
        }
    }
    federal
}

/// Applies `action` to both the catalog and the model.
fn perform(fixture: &mut Fixture, models: &mut [RegistryModel], action: Action) {
    let (Action::Load { registry, .. }
    | Action::RollBack { registry, .. }
    | Action::Enable { registry, .. }
    | Action::Waive { registry, .. }
    | Action::Unwaive { registry }
    | Action::Retire { registry }) = action;
    let (name, model) = (REGISTRIES[registry].0, &mut models[registry]);
    if model.retired {
        return;
    }
    match action {
        Action::Load { codes, fresh, .. } => {
            let area_codes: Vec<&str> = codes.iter().map(|index| CODES[*index]).collect();
            let version = fixture.load(name, &area_codes, if fresh { FRESH } else { EXPIRED });
            let part = Some((fixture.last_import_id, fresh));
            let list = match codes.as_slice() {
                [] => ListModel { everywhere: true, parts: [part; 4] },
                codes => {
                    // A partial list merges with an earlier partial list, but completely replaces one that covers
                    // everything.
                    let mut parts = if model.list.everywhere { [None; 4] } else { model.list.parts };
                    codes.iter().for_each(|index| parts[*index] = part);
                    ListModel { everywhere: false, parts }
                }
            };
            model.versions.insert(version, list);
            model.activate(list);
        }
        Action::RollBack { to, .. } => {
            let current = &fixture.catalog.registries[&fixture.id(name)].versions;
            let retained: Vec<VersionId> = current.values().filter(|v| v.content().is_some()).map(|v| v.id).collect();
            if let Some(version) = retained.get(to).copied() {
                fixture.activate(name, version);
                model.activate(model.versions[&version]);
            }
        }
        Action::Enable { enabled, .. } => {
            fixture.update_settings(name, |settings| settings.enabled = enabled);
            model.disabled = !enabled;
        }
        Action::Waive { codes, .. } => {
            let area_codes: Vec<&str> = codes.iter().map(|index| CODES[*index]).collect();
            fixture.waive(name, if codes.is_empty() { AreaSet::All } else { AreaSet::Only(areas(&area_codes)) });
            (0..4)
                .filter(|index| codes.is_empty() || codes.contains(index))
                .for_each(|index| model.waived[index] = true);
        }
        Action::Unwaive { .. } => {
            fixture.update_settings(name, |settings| settings.waivers.clear());
            model.waived = [false; 4];
        }
        Action::Retire { .. } => {
            fixture.retire(name);
            model.retired = true;
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 128, ..ProptestConfig::default() })]

    #[test]
    fn lost_coverage_is_never_clear_unless_waived(actions in vec(any_action(), 1..40)) {
        let mut fixture = Fixture::new();
        let mut models = vec![RegistryModel::default(); REGISTRIES.len()];
        let national = ListModel { everywhere: true, parts: [Some((1, true)); 4] };
        models[0].versions.insert(VersionId(1), national);
        models[0].activate(national);
        REGISTRIES[1..].iter().for_each(|(name, kind, jurisdiction, _)| fixture.create(name, *kind, jurisdiction));
        for action in actions {
            perform(&mut fixture, &mut models, action);
            let view = View::from_catalog(&fixture.catalog);
            for (index, number) in NUMBERS.iter().enumerate() {
                let evaluation = evaluate_unlisted(&view, number);
                prop_assert_eq!(evaluation.verdict == Verdict::Clear, is_clear(&models, index), "{}: {:?}", number, evaluation);
            }
        }
    }
}
