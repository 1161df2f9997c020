//! Tests the safety checks on imports. A list that is imported out of order, twice or into the wrong registry must not
//! make a listed number CLEAR.
//!
//! In an import's result, `objections` are the failed safety checks, and `passed_over` counts deletions that were
//! ignored as outdated.

use anyhow::{Result, ensure};
use dnc_core::number::PhoneNumber;
use dnc_core::verdict::Verdict;
use dnc_proto::v1;
use dnc_tests::cluster::Cluster;
use dnc_tests::grpc::{RouterClient, Upload, forced_import_header, import_header};
use dnc_tests::numbers::{list_file, number, today};
use jiff::ToSpan;
use jiff::civil::Date;
use tonic::{Code, Status};

const AREA_CODE: u16 = 308;

fn past_date(days_ago: i32) -> Date {
    today().checked_sub(days_ago.days()).expect("the date should be in range")
}

/// Builds a full list dated `days_ago`. Each of `lines` is the last 4 digits of a number.
fn full_list(days_ago: i32, lines: impl IntoIterator<Item = u16>) -> Upload {
    let numbers: Vec<PhoneNumber> = lines.into_iter().map(|line| number(AREA_CODE, line)).collect();
    list_file(past_date(days_ago), AREA_CODE, &numbers).into()
}

/// Builds a change list dated `days_ago`. The action is `A` (add) or `D` (delete).
fn change_list(days_ago: i32, lines: &[(u16, char)]) -> Upload {
    let date = past_date(days_ago);
    let line = |(line, action): &(u16, char)| format!("{AREA_CODE}555{line:04},{date}T12:00:00,{action}\n");
    Upload::new(&format!("{date}_{AREA_CODE}_CHANGES.txt"), lines.iter().map(line).collect::<String>())
}

/// Fails unless a safety check held the import for review because of `reason`. A held import does not change the active
/// version.
fn expect_held(result: Result<v1::ImportResult, Status>, reason: &str) -> Result<()> {
    let Err(status) = result else { anyhow::bail!("the import should be held ({reason}): {result:?}") };
    let is_held = status.code() == Code::FailedPrecondition && status.message().contains(reason);
    ensure!(is_held, "{reason} was expected: {status:?}");
    Ok(())
}

async fn expect_verdicts(router: &RouterClient, lines: impl IntoIterator<Item = u16>, expected: Verdict) -> Result<()> {
    for line in lines {
        let actual = router.check(number(AREA_CODE, line)).await?;
        ensure!(actual == expected, "line {line}: {actual:?}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unforced_import_never_removes_a_number_on_the_newest_list() -> Result<()> {
    let cluster = Cluster::start_small().await?;
    let router = cluster.router(0).await?;
    let federal = || import_header("federal");
    router.import(federal(), &[full_list(9, 100..110)]).await?;

    // Import an outdated download.
    expect_held(router.import(federal(), &[full_list(20, 100..109)]).await, "but the active version has data through")?;
    // Import 2 change lists, and then the older one again.
    router.import(federal(), &[change_list(8, &[(100, 'D'), (110, 'A')])]).await?;
    router.import(federal(), &[change_list(7, &[(100, 'A'), (111, 'A')])]).await?;
    let replayed = router.import(federal(), &[change_list(8, &[(100, 'D'), (110, 'A')])]).await?;
    ensure!((replayed.dropped, replayed.passed_over) == (0, 1), "{replayed:?}");
    expect_verdicts(&router, 100..112, Verdict::Listed).await?;
    // A change list after a gap is held, but is accepted together with the missing one.
    let later = change_list(5, &[(101, 'D'), (113, 'A')]);
    expect_held(router.import(federal(), std::slice::from_ref(&later)).await, "a change list may be missing")?;
    expect_verdicts(&router, [101], Verdict::Listed).await?;
    router.import(federal(), &[later, change_list(6, &[(112, 'A')])]).await?;
    expect_verdicts(&router, (102..114).chain([100]), Verdict::Listed).await?;
    expect_verdicts(&router, [101], Verdict::Clear).await?;

    // The list claims to cover an area code in which it has no numbers.
    let header =
        v1::ImportHeader { covers: vec!["308".into(), "307".into()], list_date: past_date(4).to_string(), ..federal() };
    let plain = Upload::new("list.txt", full_list(4, 102..114).bytes);
    expect_held(router.import(header, &[plain]).await, "area code 307: the list has no numbers there")?;

    // This week's litigators would replace last week's, and a forgotten `--registry` would replace the federal list.
    router.create_registry("litigators", "litigation").await?;
    let litigators = |lines: std::ops::Range<u16>| Upload::new("people.txt", full_list(0, lines).bytes);
    router.import(import_header("litigators"), &[litigators(150..155)]).await?;
    expect_held(router.import(import_header("litigators"), &[litigators(160..165)]).await, "removes 5 of 5 numbers")?;
    let add = v1::ImportHeader { add: true, ..import_header("litigators") };
    let added = router.import(add, &[litigators(160..165)]).await?;
    ensure!((added.added, added.dropped, added.numbers) == (5, 0, 10), "{added:?}");
    expect_held(router.import(federal(), &[full_list(3, 160..175)]).await, ": removes ")?;
    expect_verdicts(&router, (102..114).chain(150..155).chain(160..165), Verdict::Listed).await?;

    // A forced import succeeds, and its result lists the safety checks that it overrode.
    let forced = router.import(forced_import_header("federal"), &[full_list(3, 160..175)]).await?;
    ensure!(forced.forced && forced.objections.iter().any(|objection| objection.kind == "drops"), "{forced:?}");
    expect_verdicts(&router, 102..114, Verdict::Clear).await?;
    cluster.passed()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn list_truncated_at_line_boundary_is_held_but_removals_elsewhere_are_accepted() -> Result<()> {
    let cluster = Cluster::start_small().await?;
    let (router, federal) = (cluster.router(0).await?, || import_header("federal"));
    // There are 5 numbers in each exchange.
    let lines: Vec<String> =
        (2_000..10_000).step_by(2).map(|digits| format!("{AREA_CODE},{}010{}\n", digits / 10, digits % 10)).collect();
    let list = |days_ago, lines: &[String]| {
        [Upload::new(&format!("{}_{AREA_CODE}_FULL.txt", past_date(days_ago)), lines.concat())]
    };
    router.import(federal(), &list(3, &lines)).await?;
    expect_held(router.import(federal(), &list(2, &lines[..3_979])).await, "removes 21 of 4000 numbers")?;
    ensure!(router.check(PhoneNumber::parse("3089990108")?).await? == Verdict::Listed);
    expect_held(router.import(federal(), &list(2, &lines[100..3_980])).await, "removes 120 of 4000 numbers")?;
    let imported = router.import(federal(), &list(1, &lines[118..3_998])).await?;
    ensure!(imported.dropped == 120, "{imported:?}");
    Ok(())
}
