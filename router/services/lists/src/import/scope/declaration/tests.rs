use dnc_cluster::testing::FakeCluster;
use dnc_core::number::block::BlockSetBuilder;
use dnc_core::registry::{Coverage, Settings};
use jiff::civil::date;

use super::*;
use crate::import::areas::AreaCounts;
use crate::import::error::Error;
use crate::import::read::Entries;
use crate::import::scope::ImportScope;
use crate::import::scope::tests::{list, lists};

/// Returns a registry without lists. `covers` is its default coverage.
fn registry(kind: RegistryKind, jurisdiction: &str, covers: Option<AreaSet>) -> Registry {
    let fake = FakeCluster::bootstrapped();
    fake.create_registry("one", kind);
    let mut registry = fake.snapshot().catalog.registry_named("one").expect("registry exists").clone();
    registry.settings = Settings { jurisdiction: jurisdiction.into(), ..Settings::default() };
    registry.settings.reading.covers = covers;
    registry
}

fn header_with(covers: &[&str], covers_everywhere: bool) -> v1::ImportHeader {
    let covers = covers.iter().map(|text| text.to_string()).collect();
    v1::ImportHeader { list_date: "2026-11-09".into(), covers, covers_everywhere, ..v1::ImportHeader::default() }
}

fn declaration(registry: &Registry, header: &v1::ImportHeader) -> Result<Declaration, InvalidField> {
    Declaration::from_header(header, date(2026, 11, 21))?.resolve_for(registry)
}

/// Resolves the scope of a list that declares `areas`. Returns the count of covered areas (`None` for all) and the
/// notes.
fn resolve_coverage(
    registry: &Registry,
    header: &v1::ImportHeader,
    areas: &[&str],
    numbers: &[&str],
) -> Result<(Option<usize>, Vec<String>), String> {
    let declaration = declaration(registry, header).map_err(|error| error.to_string())?;
    let mut blocks = BlockSetBuilder::new();
    numbers
        .iter()
        .for_each(|number| blocks.insert(number.parse().expect("valid number")).expect("within the block limit"));
    let mut lists = lists(vec![("a.txt", vec![list("a.txt", areas, None)])]);
    lists.entries = Entries::Full(blocks.into_sorted());
    let mut notes = Vec::new();
    let scope = ImportScope::resolve(registry.kind, &declaration, &lists, &mut notes);
    match scope.map(|scope| scope.coverage(&AreaCounts::new())) {
        Ok(Coverage::Everywhere(_)) => Ok((None, dnc_diagnostic::messages(&notes))),
        Ok(Coverage::Areas(areas)) => Ok((Some(areas.len()), dnc_diagnostic::messages(&notes))),
        Err(Error::Coverage(error)) => Err(error.message),
        Err(other) => panic!("{other}"),
    }
}

#[test]
fn declaring_the_jurisdiction_covers_everywhere() {
    let texas = registry(RegistryKind::State, "TX", None);
    for header in [header_with(&[], true), header_with(&["tx"], false), header_with(&["US-TX", "214"], false)] {
        assert_eq!(resolve_coverage(&texas, &header, &[], &[]), Ok((None, Vec::new())));
    }
    let canada = registry(RegistryKind::Federal, "CA", None);
    assert_eq!(resolve_coverage(&canada, &header_with(&["CA"], false), &[], &[]), Ok((None, Vec::new())));
    let ontario = resolve_coverage(&canada, &header_with(&["CA-ON"], false), &[], &[]).expect("Ontario is in Canada").0;
    assert!(ontario.is_some_and(|areas| areas > 15), "{ontario:?}");
}

#[test]
fn areas_outside_jurisdiction_are_rejected() {
    let federal = registry(RegistryKind::Federal, "US", None);
    for (header, areas) in [
        (header_with(&["604"], false), &[][..]),
        (header_with(&["+44"], false), &[]),
        (header_with(&["CA"], false), &[]),
        (header_with(&[], false), &["416"]),
    ] {
        let error = resolve_coverage(&federal, &header, areas, &[]).expect_err("outside the jurisdiction");
        assert!(error.contains("outside this registry's jurisdiction, US"), "{error}");
    }
    // A toll-free area code and an unassigned one are accepted.
    assert_eq!(resolve_coverage(&federal, &header_with(&["800", "999"], false), &[], &[]), Ok((Some(2), Vec::new())));
    let partner = registry(RegistryKind::Partner, "US", None);
    assert_eq!(resolve_coverage(&partner, &header_with(&["604", "+44"], false), &[], &[]), Ok((Some(2), Vec::new())));
}

#[test]
fn numbers_outside_jurisdiction_are_noted_but_not_revealed() {
    let texas = registry(RegistryKind::State, "TX", None);
    let numbers = ["+12145550100", "+12125550101", "+442079460958", "+18005550102"];
    let (covers, notes) =
        resolve_coverage(&texas, &header_with(&[], true), &[], &numbers).expect("scope should resolve");
    assert_eq!((covers, notes.len()), (None, 1));
    assert!(notes[0].starts_with("2 of the numbers") && notes[0].contains("+44, 212"), "{notes:?}");
    assert!(!notes[0].contains("555"), "{notes:?}");
}

#[test]
fn unknown_jurisdiction_rejects_everywhere_with_a_remedy() {
    for (kind, jurisdiction, remedy) in [
        (RegistryKind::State, "Texas", "such as TX"),
        (RegistryKind::State, "", "such as TX"),
        (RegistryKind::Federal, "Utopia", "such as US"),
    ] {
        let registry = registry(kind, jurisdiction, Some(AreaSet::All));
        let error = resolve_coverage(&registry, &header_with(&[], true), &[], &[]).expect_err("unknown jurisdiction");
        assert!(error.contains(remedy), "{error}");
        assert!(
            resolve_coverage(&registry, &header_with(&[], false), &[], &[]).is_err(),
            "the default coverage must not apply"
        );
        assert_eq!(resolve_coverage(&registry, &header_with(&["214"], false), &[], &[]), Ok((Some(1), Vec::new())));
    }
}

#[test]
fn registry_coverage_setting_is_the_default() {
    let all = registry(RegistryKind::State, "TX", Some(AreaSet::All));
    assert_eq!(resolve_coverage(&all, &header_with(&[], false), &[], &[]), Ok((None, Vec::new())));
    assert_eq!(
        resolve_coverage(&all, &header_with(&["214"], false), &[], &[]),
        Ok((Some(1), Vec::new())),
        "the request overrides the default"
    );
    assert_eq!(
        resolve_coverage(&all, &header_with(&[], false), &["512"], &[]),
        Ok((Some(1), Vec::new())),
        "the file overrides the default"
    );
    let some = AreaSet::Only(["214", "512"].map(|area| area.parse().expect("valid area code")).into());
    let some = registry(RegistryKind::State, "TX", Some(some));
    assert_eq!(resolve_coverage(&some, &header_with(&[], false), &[], &[]), Ok((Some(2), Vec::new())));
    assert_eq!(resolve_coverage(&some, &header_with(&[], false), &["713"], &[]), Ok((Some(1), Vec::new())));
}

#[test]
fn invalid_area_name_is_a_covers_error() {
    let federal = registry(RegistryKind::Federal, "US", None);
    for text in ["XX", "Texas", "20", ""] {
        assert_eq!(
            declaration(&federal, &header_with(&[text], false)).expect_err("invalid area").field,
            "covers",
            "{text}"
        );
    }
}
