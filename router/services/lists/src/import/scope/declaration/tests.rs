use dnc_cluster::testing::Fake;
use dnc_core::block::BlockSetBuilder;
use dnc_core::registry::{Coverage, Settings};
use jiff::civil::date;

use super::*;
use crate::import::areas::Counts;
use crate::import::error::Error;
use crate::import::read::Entries;
use crate::import::scope::Scope;
use crate::import::scope::tests::{list, lists};

/// A registry without lists.
fn registry(kind: RegistryKind, jurisdiction: &str, covers: Option<AreaSet>) -> Registry {
    let fake = Fake::founded();
    fake.registry("one", kind);
    let mut registry = fake.known().catalog.registry_named("one").expect("made").clone();
    registry.settings = Settings { jurisdiction: jurisdiction.into(), ..Settings::default() };
    registry.settings.reading.covers = covers;
    registry
}

fn said(covers: &[&str], covers_everywhere: bool) -> v1::ImportHeader {
    let covers = covers.iter().map(|text| text.to_string()).collect();
    v1::ImportHeader { list_date: "2026-11-09".into(), covers, covers_everywhere, ..v1::ImportHeader::default() }
}

fn declaration(registry: &Registry, header: &v1::ImportHeader) -> Result<Declaration, Invalid> {
    Declaration::of(header, date(2026, 11, 21))?.within(registry)
}

/// What a list that names these areas covers, and what is noted.
fn covered(
    registry: &Registry,
    header: &v1::ImportHeader,
    areas: &[&str],
    numbers: &[&str],
) -> Result<(Option<usize>, Vec<String>), String> {
    let declaration = declaration(registry, header).map_err(|why| why.to_string())?;
    let mut blocks = BlockSetBuilder::new();
    numbers.iter().for_each(|number| blocks.insert(number.parse().expect("a number")).expect("few"));
    let mut lists = lists(vec![("a.txt", vec![list("a.txt", areas, None)])]);
    lists.entries = Entries::Full(blocks.into_sorted());
    let mut notes = Vec::new();
    let scope = Scope::settle(registry.kind, &declaration, &lists, &mut notes);
    match scope.map(|scope| scope.coverage(&Counts::new())) {
        Ok(Coverage::Everywhere(_)) => Ok((None, dnc_diagnostic::messages(&notes))),
        Ok(Coverage::Areas(areas)) => Ok((Some(areas.len()), dnc_diagnostic::messages(&notes))),
        Err(Error::Coverage(why)) => Err(why.message),
        Err(other) => panic!("{other}"),
    }
}

#[test]
fn the_place_of_a_registry_is_everything_there_is() {
    let texas = registry(RegistryKind::State, "TX", None);
    for header in [said(&[], true), said(&["tx"], false), said(&["US-TX", "214"], false)] {
        assert_eq!(covered(&texas, &header, &[], &[]), Ok((None, Vec::new())));
    }
    let canada = registry(RegistryKind::Federal, "CA", None);
    assert_eq!(covered(&canada, &said(&["CA"], false), &[], &[]), Ok((None, Vec::new())));
    let ontario = covered(&canada, &said(&["CA-ON"], false), &[], &[]).expect("a part of it").0;
    assert!(ontario.is_some_and(|areas| areas > 15), "{ontario:?}");
}

#[test]
fn areas_outside_of_the_registrys_place_are_refused_whoever_names_them() {
    let federal = registry(RegistryKind::Federal, "US", None);
    for (header, areas) in [
        (said(&["604"], false), &[][..]),
        (said(&["+44"], false), &[]),
        (said(&["CA"], false), &[]),
        (said(&[], false), &["416"]),
    ] {
        let refused = covered(&federal, &header, areas, &[]).expect_err("elsewhere");
        assert!(refused.contains("outside this registry's jurisdiction, US"), "{refused}");
    }
    // Toll-free numbers, and an area code that no table knows.
    assert_eq!(covered(&federal, &said(&["800", "999"], false), &[], &[]), Ok((Some(2), Vec::new())));
    let partner = registry(RegistryKind::Partner, "US", None);
    assert_eq!(covered(&partner, &said(&["604", "+44"], false), &[], &[]), Ok((Some(2), Vec::new())));
}

#[test]
fn numbers_of_other_places_are_noted_and_none_of_them_is_named() {
    let texas = registry(RegistryKind::State, "TX", None);
    let numbers = ["+12145550100", "+12125550101", "+442079460958", "+18005550102"];
    let (covers, notes) = covered(&texas, &said(&[], true), &[], &numbers).expect("loads");
    assert_eq!((covers, notes.len()), (None, 1));
    assert!(notes[0].starts_with("2 of the numbers") && notes[0].contains("+44, 212"), "{notes:?}");
    assert!(!notes[0].contains("555"), "{notes:?}");
}

#[test]
fn where_nobody_knows_the_place_everything_is_nothing_and_it_is_said_what_to_do() {
    for (kind, jurisdiction, remedy) in [
        (RegistryKind::State, "Texas", "such as TX"),
        (RegistryKind::State, "", "such as TX"),
        (RegistryKind::Federal, "Utopia", "such as US"),
    ] {
        let registry = registry(kind, jurisdiction, Some(AreaSet::All));
        let refused = covered(&registry, &said(&[], true), &[], &[]).expect_err("nobody knows");
        assert!(refused.contains(remedy), "{refused}");
        assert!(covered(&registry, &said(&[], false), &[], &[]).is_err(), "what is set does not help");
        assert_eq!(covered(&registry, &said(&["214"], false), &[], &[]), Ok((Some(1), Vec::new())));
    }
}

#[test]
fn what_is_set_for_a_registrys_files_counts_where_nothing_else_is_said() {
    let all = registry(RegistryKind::State, "TX", Some(AreaSet::All));
    assert_eq!(covered(&all, &said(&[], false), &[], &[]), Ok((None, Vec::new())));
    assert_eq!(covered(&all, &said(&["214"], false), &[], &[]), Ok((Some(1), Vec::new())), "the caller says otherwise");
    assert_eq!(covered(&all, &said(&[], false), &["512"], &[]), Ok((Some(1), Vec::new())), "the file says otherwise");
    let some = AreaSet::These(["214", "512"].map(|area| area.parse().expect("an area")).into());
    let some = registry(RegistryKind::State, "TX", Some(some));
    assert_eq!(covered(&some, &said(&[], false), &[], &[]), Ok((Some(2), Vec::new())));
    assert_eq!(covered(&some, &said(&[], false), &["713"], &[]), Ok((Some(1), Vec::new())));
}

#[test]
fn a_text_that_names_no_area_is_refused_by_field() {
    let federal = registry(RegistryKind::Federal, "US", None);
    for text in ["XX", "Texas", "20", ""] {
        assert_eq!(declaration(&federal, &said(&[text], false)).expect_err("no area").field, "covers", "{text}");
    }
}
