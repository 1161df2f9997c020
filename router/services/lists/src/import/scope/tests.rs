//! Tests of how an import's coverage and list dates are resolved.

use dnc_files::{FileSummary, Format, Latest, ListMetadata, Times};
use jiff::civil::date;

use super::*;
use crate::import::read::Entries;

const TODAY: Date = date(2026, 11, 21);

pub fn area(text: &str) -> Area {
    text.parse().expect("valid area code")
}

pub fn list(name: &str, areas: &[&str], list_date: Option<Date>) -> FileSummary {
    FileSummary {
        name: name.into(),
        format: Format::FtcFlat,
        declared: ListMetadata { areas: areas.iter().map(|a| area(a)).collect(), list_date },
        kind: ListKind::Full,
        times: None,
        numbers: 1,
        lines: 1,
        bad_count: 0,
        is_truncated: false,
        read_as: Default::default(),
    }
}

pub fn lists(files: Vec<(&str, Vec<FileSummary>)>) -> ParsedLists {
    ParsedLists {
        files: files
            .into_iter()
            .zip(1u8..)
            .map(|((name, lists), hash_byte)| ParsedFile { name: name.into(), sha256: [hash_byte; 32], lists })
            .collect(),
        entries: Entries::Full(Vec::new()),
        previews: Vec::new(),
        processed: 0,
        failed: 0,
        bad_lines: Vec::new(),
        rejects: Default::default(),
    }
}

/// Returns the scope of one list for `areas`, dated the day before `TODAY`.
pub fn areas_scope(areas: &[&str]) -> ImportScope {
    let dated = single_list(areas, Some(date(2026, 11, 20)));
    resolve(RegistryKind::Federal, &declaration("", &[], false), &dated).expect("the file declares its coverage")
}

pub fn resolve(kind: RegistryKind, declaration: &Declaration, lists: &ParsedLists) -> Result<ImportScope, Error> {
    ImportScope::resolve(kind, declaration, lists, &mut Vec::new())
}

fn oldest_date(scope: &ImportScope) -> Option<Date> {
    scope.coverage(&AreaCounts::new()).oldest_list_date()
}

/// Returns a change list for `areas`, with changes from 08:00 to 09:00 on `change_date`.
pub fn change_list(areas: &[&str], list_date: Option<Date>, change_date: Date) -> ParsedLists {
    let mut list = list("c.txt", areas, list_date);
    list.kind = ListKind::Changes;
    list.times = Some(Times { earliest: change_date.at(8, 0, 0, 0), latest: change_date.at(9, 0, 0, 0), utc: false });
    ParsedLists { entries: Entries::Changes(Latest::default()), ..lists(vec![("c.txt", vec![list])]) }
}

pub fn single_list(areas: &[&str], list_date: Option<Date>) -> ParsedLists {
    lists(vec![("a.txt", vec![list("a.txt", areas, list_date)])])
}

pub fn declaration(list_date: &str, covers: &[&str], everywhere: bool) -> Declaration {
    let header = v1::ImportHeader {
        list_date: list_date.into(),
        covers: covers.iter().map(|c| (*c).into()).collect(),
        covers_everywhere: everywhere,
        ..v1::ImportHeader::default()
    };
    Declaration::from_header(&header, TODAY).expect("valid declaration")
}

#[test]
fn federal_and_state_lists_require_coverage_and_date() {
    for kind in [RegistryKind::Federal, RegistryKind::State] {
        let dated = single_list(&["201"], Some(date(2026, 11, 9)));
        let scope = resolve(kind, &declaration("", &[], false), &dated).expect("the file declares its coverage");
        let Coverage::Areas(areas) = scope.coverage(&AreaCounts::new()) else {
            panic!("expected per-area coverage");
        };
        assert_eq!(areas[&area("201")].list_date, date(2026, 11, 9));
        for (declaration, lists) in [
            (declaration("2026-11-09", &[], false), single_list(&[], None)),
            (declaration("", &[], false), single_list(&["201"], None)),
            (declaration("", &["201"], false), single_list(&[], None)),
            (declaration("", &[], true), single_list(&[], None)),
        ] {
            assert!(matches!(resolve(kind, &declaration, &lists), Err(Error::Coverage(_))));
        }
        let declared = declaration("2026-11-09", &["201", "+65"], false);
        let scope = resolve(kind, &declared, &single_list(&[], None)).expect("the request declares the coverage");
        assert_eq!(scope.coverage(&AreaCounts::new()).area_count(), Some(2));
    }
}

#[test]
fn other_lists_default_to_everywhere_and_today() {
    let scope = resolve(RegistryKind::Litigation, &declaration("", &[], false), &single_list(&[], None));
    let Coverage::Everywhere(source) = scope.expect("valid scope").coverage(&AreaCounts::new()) else {
        panic!("expected coverage of all areas");
    };
    assert_eq!(source.list_date, TODAY);
    let scope = resolve(RegistryKind::Partner, &declaration("", &[], false), &single_list(&["201"], None));
    assert_eq!(scope.expect("valid scope").coverage(&AreaCounts::new()).area_count(), Some(1));
}

#[test]
fn older_date_wins_and_future_date_is_rejected() {
    let lists = single_list(&["201"], Some(date(2026, 10, 1)));
    for (given, expected) in [("2026-11-09", date(2026, 10, 1)), ("2026-09-09", date(2026, 9, 9))] {
        let mut notes = Vec::new();
        let scope = ImportScope::resolve(RegistryKind::Federal, &declaration(given, &[], false), &lists, &mut notes);
        assert_eq!(oldest_date(&scope.expect("valid scope")), Some(expected));
        assert!(notes[0].message.contains(&expected.to_string()) && notes[0].message.contains(given), "{notes:?}");
    }
    let future = single_list(&["201"], Some(date(2026, 11, 23)));
    let result = resolve(RegistryKind::Federal, &declaration("", &[], false), &future);
    assert!(matches!(result, Err(Error::Coverage(error)) if error.message.contains("future")));
}

#[test]
fn declared_coverage_is_never_widened() {
    let dated = Some(date(2026, 11, 9));
    let declared = single_list(&["201"], dated);
    for kind in RegistryKind::ALL {
        let result = resolve(kind, &declaration("2026-11-09", &[], true), &declared);
        assert!(matches!(result, Err(Error::Coverage(error)) if error.message.contains("as covering all area codes")));
    }
    let mixed = lists(vec![("a.txt", vec![list("a.txt", &["201"], dated), list("b.txt", &[], dated)])]);
    let result = resolve(RegistryKind::Litigation, &declaration("", &[], false), &mixed);
    assert!(
        matches!(result, Err(Error::Coverage(error)) if error.message.contains("a.txt") && error.message.contains("b.txt"))
    );
    let scope = resolve(RegistryKind::Litigation, &declaration("", &["818"], false), &mixed)
        .expect("the request declares the coverage");
    assert_eq!(scope.coverage(&AreaCounts::new()).area_count(), Some(2));
}

#[test]
fn change_list_requires_matching_full_list() {
    let dated = |month, day| Some(date(2026, month, day));
    let declared = declaration("", &[], false);
    let check = |lists: &ParsedLists, before: Option<&Coverage>| {
        resolve(RegistryKind::Litigation, &declared, lists)
            .and_then(|scope| scope.check_compatible(ListKind::Changes, false, before))
    };
    let active = resolve(RegistryKind::Federal, &declared, &single_list(&["201"], dated(11, 9))).expect("valid scope");
    let active = active.coverage(&AreaCounts::new());
    let change_date = date(2026, 11, 9);
    assert!(check(&change_list(&["201"], dated(11, 10), change_date), Some(&active)).is_ok());
    assert!(check(&change_list(&["201"], dated(11, 9), change_date), Some(&active)).is_ok());
    assert!(matches!(check(&change_list(&[], dated(11, 10), change_date), Some(&active)), Err(Error::Coverage(_))));
    for (lists, before) in [
        (change_list(&["201"], dated(11, 10), change_date), None),
        (change_list(&["201", "202"], dated(11, 10), change_date), Some(&active)),
    ] {
        assert!(matches!(check(&lists, before), Err(Error::Incompatible(_))));
    }
    let all = resolve(RegistryKind::Litigation, &declared, &single_list(&[], dated(11, 9)))
        .expect("valid scope")
        .coverage(&AreaCounts::new());
    assert!(check(&change_list(&["201"], dated(11, 10), change_date), Some(&all)).is_err());
    let everything = declaration("2026-11-10", &[], true);
    let scope =
        resolve(RegistryKind::Litigation, &everything, &change_list(&[], None, change_date)).expect("valid scope");
    assert!(scope.check_compatible(ListKind::Changes, false, Some(&all)).is_ok());
    assert!(scope.check_compatible(ListKind::Changes, false, Some(&active)).is_err());
}

#[test]
fn undated_change_list_uses_its_latest_change() {
    let lists = change_list(&["201"], None, date(2026, 11, 12));
    let scope = resolve(RegistryKind::Partner, &declaration("", &[], false), &lists).expect("valid scope");
    assert_eq!(oldest_date(&scope), Some(date(2026, 11, 12)));
    assert!(resolve(RegistryKind::Federal, &declaration("", &[], false), &lists).is_err());
}

#[test]
fn addition_to_an_everywhere_list_is_widened() {
    let partial = resolve(
        RegistryKind::Partner,
        &declaration("", &[], false),
        &single_list(&["201", "818"], Some(date(2026, 11, 9))),
    );
    let partial = partial.expect("valid scope");
    let all =
        resolve(RegistryKind::Partner, &declaration("", &[], true), &single_list(&[], None)).expect("valid scope");
    let (all, some) = (all.coverage(&AreaCounts::new()), partial.coverage(&AreaCounts::new()));
    assert!(partial.check_compatible(ListKind::Full, true, Some(&all)).is_err());
    let widened = partial.into_everywhere();
    assert!(widened.check_compatible(ListKind::Full, true, Some(&all)).is_ok());
    assert!(widened.check_compatible(ListKind::Full, true, Some(&some)).is_err(), "it would overstate the coverage");
    assert_eq!(oldest_date(&widened), Some(date(2026, 11, 9)));
}

#[test]
fn lists_of_one_area_merge_with_the_oldest_date() {
    let lists = lists(vec![
        ("a.txt", vec![list("a.txt", &["201"], Some(date(2026, 11, 9)))]),
        ("b.zip", vec![list("b.txt", &["201"], Some(date(2026, 11, 2)))]),
    ]);
    let scope = resolve(RegistryKind::Federal, &declaration("", &[], false), &lists).expect("valid scope");
    let Coverage::Areas(areas) = scope.coverage(&AreaCounts::new()) else {
        panic!("expected per-area coverage");
    };
    let source = &areas[&area("201")];
    assert_eq!(source.list_date, date(2026, 11, 2));
    assert_eq!(source.file, "a.txt; b.zip");
    let files = scope.imported_files(&lists);
    assert_eq!(files.len(), 2);
    assert_eq!(files[1].covers, ["201"]);
    assert_eq!(files[1].sha256, "02".repeat(32));
}

#[test]
fn declared_area_without_a_file_is_rejected() {
    let lists = single_list(&["201"], Some(date(2026, 11, 9)));
    let result = resolve(RegistryKind::Federal, &declaration("", &["202"], false), &lists);
    assert!(matches!(result, Err(Error::Coverage(error)) if error.message.contains("202")));
    let same = resolve(RegistryKind::Federal, &declaration("", &["201"], false), &lists);
    assert!(same.is_ok());
}

#[test]
fn error_names_the_invalid_header_field() {
    for (field, header) in [
        ("list_date", v1::ImportHeader { list_date: "9.11.2026".into(), ..Default::default() }),
        ("list_date", v1::ImportHeader { list_date: "2026-02-30".into(), ..Default::default() }),
        ("covers", v1::ImportHeader { covers: vec!["201".into()], covers_everywhere: true, ..Default::default() }),
    ] {
        assert_eq!(Declaration::from_header(&header, TODAY).expect_err("invalid header").field, field);
    }
}

#[test]
fn block_ranges_are_sorted_and_disjoint() {
    let declared = declaration("2026-11-09", &["201", "818", "+65", "+7", "+353"], false);
    let scope =
        resolve(RegistryKind::Federal, &declared, &single_list(&[], None)).expect("the request declares the coverage");
    let ranges = scope.block_ranges();
    assert!(ranges.len() > 5);
    assert!(ranges.windows(2).all(|two| two[0].end() < two[1].start()));
}
