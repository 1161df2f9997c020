//! Tests of lists that were cut at a line ending, and of old lists that are loaded again in another form.

use std::ops::Range;

use dnc_core::registry::SafetyFailure;
use jiff::ToSpan;

use super::*;

/// A sorted list with `each` numbers in each exchange.
fn list(area: u16, exchanges: Range<u16>, each: u16) -> String {
    exchanges.flat_map(|exchange| (0..each).map(move |line| format!("{area}{exchange}{line:04}\n"))).collect()
}

/// The same numbers in reverse order, with a header and other line endings.
fn resaved(list: &str) -> String {
    ["phone"].into_iter().chain(list.lines().rev()).map(|line| format!("{line}\r\n")).collect()
}

fn days_ago(days: i64) -> String {
    today().saturating_sub(days.days()).to_string()
}

fn covering(areas: &[u16], age_days: i64) -> v1::ImportHeader {
    v1::ImportHeader { covers: areas.iter().map(u16::to_string).collect(), list_date: days_ago(age_days), ..header() }
}

async fn load(fake: &FakeCluster, header: v1::ImportHeader, text: &str) -> Result<v1::ImportResult, Error> {
    let imports = Imports::new(fake.shared(), Arc::new(Options::default()), CancellationToken::new());
    let mut parts = parts(header, &[("list.csv", "")]);
    parts.push(Ok(v1::ImportRequest { part: Some(Part::Chunk(text.as_bytes().to_vec().into())) }));
    run_parts(&imports, parts).await.0
}

async fn loaded_date(fake: &FakeCluster, header: v1::ImportHeader, text: &str) -> String {
    load(fake, header, text).await.expect("imported").files.remove(0).list_date
}

fn held<T: std::fmt::Debug>(result: Result<T, Error>) -> (VersionId, Vec<SafetyFailure>) {
    match result {
        Err(Error::Held { version, failures, .. }) => (version, failures),
        other => panic!("expected a held version: {other:?}"),
    }
}

fn ends_early(area: u16) -> [SafetyFailure; 1] {
    [SafetyFailure::EndsEarly { areas: vec![area.to_string().parse().expect("valid area code")] }]
}

#[tokio::test]
async fn list_that_ends_at_the_row_limit_is_held_until_it_is_confirmed() {
    for top in ["", "phone\n", "Do Not Call List\n\nphone\n"] {
        let fake = FakeCluster::at_latest_level();
        let cut: String = (top.to_owned() + &list(201, 200..1_000, 83)).split_inclusive('\n').take(65_536).collect();
        let (version, failures) = held(load(&fake, covering(&[201], 1), &cut).await);
        assert_eq!(failures, [SafetyFailure::RowLimit { file: "list.csv".into(), limit: 65_536 }]);
        assert_eq!(held(imports(&fake).activate("federal", version, false).await).1, failures);
        imports(&fake).activate("federal", version, true).await.expect("confirmed");
    }
}

#[tokio::test]
async fn first_list_of_an_area_code_that_ends_early_is_held_but_its_successor_is_not() {
    let fake = FakeCluster::at_latest_level();
    load(&fake, covering(&[818], 2), &list(818, 200..990, 2)).await.expect("complete");
    let cut = list(201, 200..930, 2);
    let preview = load(&fake, v1::ImportHeader { dry_run: true, ..covering(&[201], 2) }, &cut).await.expect("read");
    assert!(preview.objections[0].message.contains("looks cut off"));
    assert_eq!(held(load(&fake, covering(&[201], 2), &cut).await).1, ends_early(201));
    assert!(load(&fake, v1::ImportHeader { force: true, ..covering(&[201], 2) }, &cut).await.expect("forced").forced);
    load(&fake, covering(&[201], 1), &list(201, 200..931, 2)).await.expect("the end was confirmed");
}

#[tokio::test]
async fn multi_area_file_that_is_cut_early_in_an_area_code_is_held() {
    let fake = FakeCluster::at_latest_level();
    fake.create_registry("ported", RegistryKind::LineType(dnc_core::policy::LineFile::PortedToWireless));
    let cut = list(201, 200..1_000, 13) + &list(202, 200..210, 13);
    for header in [covering(&[201, 202], 1), v1::ImportHeader { registry: "ported".into(), ..header() }] {
        assert_eq!(held(load(&fake, header, &cut).await).1, ends_early(202));
    }
}

#[tokio::test]
async fn sample_lists_are_not_held() {
    for sample in [list(201, 200..299, 10), list(201, 555..557, 10_000)] {
        load(&FakeCluster::at_latest_level(), covering(&[201], 1), &sample).await.expect("imported");
    }
}

#[tokio::test]
async fn cut_list_is_held_during_an_upgrade_in_a_form_that_older_releases_read() {
    let fake = FakeCluster::bootstrapped();
    let (version, failures) = held(load(&fake, covering(&[201], 1), &list(201, 200..700, 2)).await);
    assert_eq!(failures, ends_early(201));
    assert_eq!(held(imports(&fake).activate("federal", version, false).await).1, [SafetyFailure::Unchecked]);
}

#[tokio::test]
async fn resaved_list_keeps_its_date_unless_it_is_confirmed_or_its_name_is_dated() {
    let (fake, old) = (FakeCluster::bootstrapped(), list(212, 200..1_000, 1));
    let all = list(201, 200..1_000, 1) + &old + &list(818, 200..1_000, 1);
    load(&fake, covering(&[201, 212, 818], 20), &all).await.expect("imported");
    assert_eq!(loaded_date(&fake, covering(&[201, 212, 818], 9), &resaved(&all)).await, days_ago(20));
    assert_eq!(loaded_date(&fake, covering(&[212], 9), &resaved(&old)).await, days_ago(20));
    let confirmed = v1::ImportHeader { confirm_unchanged: true, ..covering(&[212], 9) };
    assert_eq!(loaded_date(&fake, confirmed, &resaved(&old)).await, days_ago(9));
    assert_eq!(loaded_date(&fake, covering(&[212], 5), &old).await, days_ago(9));
    let (name, text) = (format!("list-{}.csv", days_ago(1)), old.replace('\n', "\r\n"));
    let dated = run(&fake, covering(&[212], 1), &[(&name, &text)]).await.expect("imported");
    assert_eq!(dated.files[0].list_date, days_ago(1));
}

#[tokio::test]
async fn one_changed_number_renews_a_whole_file_and_its_resaved_predecessor_is_held() {
    let (fake, old) = (FakeCluster::bootstrapped(), list(201, 555..556, 50) + &list(818, 555..556, 50));
    load(&fake, covering(&[201, 818], 20), &old).await.expect("imported");
    let new = old.replace("8185550007", "8185550070");
    assert_eq!(loaded_date(&fake, covering(&[201, 818], 9), &new).await, days_ago(9));
    let (_, failures) = held(load(&fake, covering(&[201, 818], 1), &resaved(&old)).await);
    assert!(matches!(failures[..], [SafetyFailure::Older { .. }]), "{failures:?}");
}

#[tokio::test]
async fn list_that_is_held_for_an_earlier_date_says_where_the_date_comes_from() {
    let (fake, misdated) = (FakeCluster::at_latest_level(), list(201, 555..556, 50));
    load(&fake, covering(&[201], 1), &list(201, 555..556, 51)).await.expect("imported");
    for (age_days, keeps_date) in [(20, false), (0, true)] {
        let error = load(&fake, covering(&[201], age_days), &misdated).await.expect_err("held");
        assert_eq!(error.to_string().contains("keeps that date"), keeps_date, "{error}");
        let diagnostic = dnc_diagnostic::Diagnose::diagnostic(&error);
        assert_eq!(diagnostic.codes().contains(&"list_unchanged"), keeps_date);
    }
}

#[tokio::test]
async fn list_keeps_its_date_if_an_unreadable_version_has_as_many_numbers() {
    let (fake, old) = (FakeCluster::bootstrapped(), list(201, 555..556, 50));
    load(&fake, covering(&[201, 818], 20), &(list(818, 555..556, 5) + &old)).await.expect("imported");
    fake.fail_queries();
    assert_eq!(loaded_date(&fake, covering(&[201], 1), &old).await, days_ago(20));
}

#[tokio::test]
async fn resaved_litigation_list_keeps_its_date_despite_manual_additions() {
    let (fake, old) = (FakeCluster::at_latest_level(), list(201, 555..556, 50));
    fake.create_registry("people", RegistryKind::Litigation);
    let undated = || v1::ImportHeader { registry: "people".into(), ..v1::ImportHeader::default() };
    load(&fake, v1::ImportHeader { list_date: days_ago(20), ..undated() }, &old).await.expect("imported");
    load(&fake, v1::ImportHeader { add: true, ..undated() }, "8185550100\n").await.expect("added");
    assert_eq!(loaded_date(&fake, undated(), &resaved(&old)).await, days_ago(20));
}

#[tokio::test]
async fn resaved_list_is_held_after_its_version_was_deleted() {
    // The second list ends early, so it is held and then confirmed.
    for (exchange, was_held) in [(555, false), (201, true)] {
        let (fake, old) = (FakeCluster::at_latest_level(), list(201, exchange..exchange + 1, 1_000));
        let first = load(&fake, covering(&[201], 20), &old).await;
        let version = if was_held { held(first).0 } else { VersionId(first.expect("imported").version) };
        let imports = Imports::new(fake.shared(), Arc::new(Options::default()), CancellationToken::new());
        imports.activate("federal", version, true).await.expect("active");
        load(&fake, covering(&[201], 9), &list(201, exchange..exchange + 1, 1_001)).await.expect("imported");
        for area in [212, 609, 732, 818, 908, 973, 856, 551] {
            load(&fake, covering(&[area], 9), &list(area, 555..556, 5)).await.expect("imported");
        }
        let registry = || fake.snapshot().catalog.registry_named("federal").expect("created").clone();
        crate::import::prune::prune(&fake.shared(), registry().id).await.expect("pruned");
        assert!(!registry().versions.contains_key(&version));
        let (_, failures) = held(load(&fake, covering(&[201], 1), &resaved(&old)).await);
        assert!(matches!(failures[..], [SafetyFailure::Older { .. }]), "{failures:?}");
    }
}

#[tokio::test]
async fn old_list_keeps_its_date_after_a_hold_without_some_lines_and_beside_a_new_file() {
    let (fake, old) = (FakeCluster::at_latest_level(), list(201, 201..202, 1_100));
    held(load(&fake, covering(&[201], 20), &old).await);
    assert_eq!(loaded_date(&fake, v1::ImportHeader { force: true, ..covering(&[201], 1) }, &old).await, days_ago(20));
    let shorter = String::from_iter(old.split_inclusive('\n').skip(5));
    assert_eq!(loaded_date(&fake, covering(&[201], 1), &shorter).await, days_ago(20));

    let imports = Imports::new(fake.shared(), Arc::new(Options::default()), CancellationToken::new());
    let mut parts = parts(covering(&[201, 212], 1), &[("new.txt", "2125550100\n"), ("old.txt", "")]);
    parts.push(Ok(v1::ImportRequest { part: Some(Part::Chunk(old.into_bytes().into())) }));
    run_parts(&imports, parts).await.0.expect("imported");
    let snapshot = fake.snapshot();
    let (_, content) =
        snapshot.catalog.registry_named("federal").and_then(|registry| registry.active_version()).expect("active");
    let date =
        |area: &str| content.coverage.source(area.parse().expect("an area")).expect("covered").list_date.to_string();
    assert_eq!([date("201"), date("212")], [days_ago(20), days_ago(1)]);
}

#[tokio::test]
async fn list_that_loses_only_its_last_few_lines_is_held() {
    let fake = FakeCluster::at_latest_level();
    load(&fake, covering(&[201], 9), &list(201, 200..1_000, 2)).await.expect("imported");
    let new = |end| "2012009999\n".to_owned() + &list(201, 200..end, 2);
    held(load(&fake, covering(&[201], 1), &new(998)).await);
    load(&fake, covering(&[201], 1), &new(999)).await.expect("2 numbers can leave by chance");
}

#[tokio::test]
async fn large_list_with_a_few_typed_numbers_keeps_its_date_after_two_weeks() {
    for (age, added, expected_age) in [(20, 3, 20), (20, 4, 1), (9, 1, 1)] {
        let fake = FakeCluster::at_latest_level();
        let text = |added: u16| list(201, 555..556, 10_000) + &list(201, 556..557, 1 + added);
        load(&fake, covering(&[201], age), &text(0)).await.expect("imported");
        assert_eq!(loaded_date(&fake, covering(&[201], 1), &text(added)).await, days_ago(expected_age));
    }
}

#[tokio::test]
async fn a_lead_file_becomes_a_federal_list_only_by_force() {
    let fake = FakeCluster::at_latest_level();
    let table = |column: &str| {
        let rows = list(201, 200..1_000, 1).replace('\n', ",x\n");
        format!("Phone,{column}\n{rows}")
    };
    for column in ["First Name", "Name", "E-mail Address"] {
        let error = load(&fake, covering(&[201], 0), &table(column)).await.expect_err(column);
        assert!(matches!(&error, Error::Incompatible(it) if it.code == "list_has_personal_data"), "{error}");
    }
    load(&fake, covering(&[201], 0), &table("Date Added")).await.expect("a reseller's copy");
    let forced = v1::ImportHeader { force: true, ..covering(&[201], 0) };
    let result = load(&fake, forced, &table("Name")).await.expect("forced");
    assert!(result.diagnostics.iter().any(|note| note.code == "list_has_personal_data"));
}
