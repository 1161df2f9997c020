//! Replaces, updates and rolls back a list while checks run and processes crash. All results of a bulk check must match
//! a single version of the list.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use dnc_core::verdict::{Cause, Verdict};
use dnc_proto::v1;
use dnc_tests::binary::{dnc, is_unoptimized};
use dnc_tests::cluster::{Cluster, ClusterSize, LoopbackWith};
use dnc_tests::grpc::{RouterClient, Upload, import_header, import_result, verdict};
use dnc_tests::lists::{ListContents, ListGenerator, VersionTracker, checkable, full_files};
use dnc_tests::numbers::today;
use dnc_tests::process::Role;
use jiff::ToSpan;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

/// Numbers on each full list. The nightly run tests the optimized binary, with the larger size.
fn list_size() -> Result<usize> {
    Ok(if is_unoptimized(&dnc()?) { 250_000 } else { 1_000_000 })
}

/// Each change list adds this many numbers and removes as many.
const CHANGE_LIST_SIZE: usize = 5_000;

/// Numbers in one bulk check.
const BULK_SIZE: usize = 500;

/// The test proves nothing unless at least this many background checks complete.
const MIN_CHECKS: usize = 100;

/// Indexes of the list versions, in activation order.
const FIRST: usize = 0;
const SECOND: usize = 1;
const THIRD: usize = 2;
const CHANGED: usize = 3;
const CHANGED_AGAIN: usize = 4;
const ROLLED_BACK: usize = 5;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bulk_checks_see_one_list_version_during_imports_and_crashes() -> Result<()> {
    let list_size = list_size()?;
    let generator = ListGenerator::new(7);
    let first = generator.full(list_size);
    let second = generator.next_version(&first, 20);
    let third = ListGenerator::new(8).next_version(&second, 50);
    let (first_changes, second_changes) =
        (generator.changes(&third, CHANGE_LIST_SIZE), ListGenerator::new(9).changes(&third, CHANGE_LIST_SIZE));
    let changed = first_changes.apply(&third);
    let changed_again = second_changes.apply(&changed);
    let versions = vec![first, second, third, changed.clone(), changed_again, changed];
    let versions = Arc::new(VersionTracker::new(versions));
    let day = |days_ago: i32| today().checked_sub(days_ago.days()).expect("the date should be in range");

    let mut cluster =
        Cluster::start_in(ClusterSize::default(), &mut LoopbackWith(Role::Meta, "DNC_SHARDS", "16")).await?;
    let routers = [cluster.router(0).await?, cluster.router(1).await?];
    let imported = import_federal(&routers[0], &full_files(versions.contents(FIRST), day(4))).await?;
    ensure!(imported.numbers == list_size as u64, "{imported:?}");
    let background = BackgroundChecks::start(&versions, &routers);

    // Kill and restart a node during the second import.
    versions.mark_started(SECOND);
    let files = full_files(versions.contents(SECOND), day(3));
    let importing = routers[1].import_until_phase(import_header("federal"), &files, v1::ImportPhase::Staging).await?;
    cluster.nodes[0].kill9()?;
    cluster.nodes[0].spawn()?;
    let imported = import_result(importing).await.context("import the second list")?;
    versions.mark_acknowledged(SECOND);
    ensure!(imported.numbers == list_size as u64 && imported.added == imported.dropped, "{imported:?}");
    cluster.wait_ready(Duration::from_secs(60)).await?;

    // Kill the router during the third import, which must apply completely or not at all. Then retry the import.
    versions.mark_started(THIRD);
    let files = full_files(versions.contents(THIRD), day(2));
    let staging = v1::ImportPhase::Staging;
    let importing = routers[0].import_until_phase(import_header("federal"), &files, staging).await?;
    cluster.routers[0].kill9()?;
    let interrupted = import_result(importing).await;
    ensure!(interrupted.is_err(), "the import should fail when its router is killed: {interrupted:?}");
    let imported = import_federal(&routers[1], &files).await.context("import the third list again")?;
    versions.mark_acknowledged(THIRD);
    ensure!(imported.numbers == list_size as u64, "{imported:?}");
    cluster.routers[0].spawn()?;
    cluster.wait_ready(Duration::from_secs(60)).await?;

    for (changes, version, days_ago) in [(&first_changes, CHANGED, 1), (&second_changes, CHANGED_AGAIN, 0)] {
        versions.mark_started(version);
        let imported =
            import_federal(&routers[1], &changes.files(day(days_ago))).await.context("import a change list")?;
        versions.mark_acknowledged(version);
        ensure!(imported.numbers == versions.contents(version).len() as u64, "{imported:?}");
    }

    versions.mark_started(ROLLED_BACK);
    let rolled_back = routers[1].rollback("federal").await?;
    versions.mark_acknowledged(ROLLED_BACK);
    ensure!(rolled_back.numbers == versions.contents(ROLLED_BACK).len() as u64, "{rolled_back:?}");

    let checks = background.stop().await?;
    ensure!(checks >= MIN_CHECKS, "only {checks} background checks completed");
    let router = cluster.router(0).await?;
    let checked = verify_all_numbers(&router, &versions).await?;
    println!("{checks} bulk checks of {BULK_SIZE} in the background, {checked} numbers at the end, no mismatch");
    let cluster_id = cluster.id().await?;
    cluster.wait_in_sync(&cluster_id).await?;
    cluster.compare_replicas(&cluster_id).await?;
    cluster.passed()
}

async fn import_federal(router: &RouterClient, files: &[Upload]) -> Result<v1::ImportResult> {
    Ok(router.import(import_header("federal"), files).await?)
}

/// Tasks that send bulk checks and verify the results until they are stopped.
struct BackgroundChecks {
    stop: CancellationToken,
    verified: Arc<AtomicUsize>,
    tasks: Vec<JoinHandle<Result<()>>>,
}

impl BackgroundChecks {
    fn start(versions: &Arc<VersionTracker>, routers: &[RouterClient]) -> BackgroundChecks {
        let (stop, verified) = (CancellationToken::new(), Arc::new(AtomicUsize::new(0)));
        let tasks = routers
            .iter()
            .zip(1u64..)
            .map(|(router, seed)| {
                let (router, versions) = (router.clone(), Arc::clone(versions));
                let (stop, verified) = (stop.clone(), Arc::clone(&verified));
                tokio::spawn(async move {
                    let mut round = 0;
                    while !stop.is_cancelled() {
                        round += 1;
                        let numbers = pick_numbers(&versions, seed * 1_000_003 + round);
                        let min_version = versions.acknowledged();
                        // A killed router does not respond, and one that has just started returns UNKNOWN. Real clients
                        // would fail over, which is not what this test verifies.
                        let unavailable = Verdict::Unknown(Cause::Unavailable);
                        let verdicts = match bulk_check(&router, &numbers).await {
                            Ok(verdicts) if verdicts.iter().all(|(_, verdict)| *verdict != unavailable) => verdicts,
                            Ok(_) | Err(_) => {
                                tokio::time::sleep(Duration::from_millis(50)).await;
                                continue;
                            }
                        };
                        versions.verify(min_version, verdicts)?;
                        verified.fetch_add(1, Ordering::Relaxed);
                    }
                    Ok(())
                })
            })
            .collect();
        BackgroundChecks { stop, verified, tasks }
    }

    /// Stops the tasks and returns how many bulk checks they verified. Fails if any result was wrong.
    async fn stop(self) -> Result<usize> {
        self.stop.cancel();
        for task in self.tasks {
            task.await??;
        }
        Ok(self.verified.load(Ordering::Relaxed))
    }
}

/// Picks the numbers for a bulk check, many of which are in some list versions but not in others.
fn pick_numbers(versions: &VersionTracker, seed: u64) -> Vec<u64> {
    let rng = ListGenerator::new(seed);
    let sample = |contents: &ListContents, index: u64| {
        contents[usize::try_from(rng.number(index)).expect("usize is 64 bits") % contents.len()]
    };
    let mut picked: Vec<u64> = Vec::with_capacity(BULK_SIZE);
    for index in 0u64.. {
        let number = match index % 8 {
            0 => rng.number(index),
            version => sample(versions.contents(version as usize % (ROLLED_BACK + 1)), index),
        };
        picked.extend(checkable(number).map(|_| number));
        if picked.len() == BULK_SIZE {
            break;
        }
    }
    picked
}

async fn bulk_check(router: &RouterClient, numbers: &[u64]) -> Result<Vec<(u64, Verdict)>> {
    let texts: Vec<String> = numbers.iter().map(|number| format!("+{number}")).collect();
    let response = router.bulk_check(&texts).await?;
    ensure!(response.results.len() == numbers.len(), "expected 1 result per number");
    let revisions: Vec<u64> = response.results.iter().map(|result| result.revision).collect();
    ensure!(revisions.iter().all(|revision| *revision == response.revision), "mixed revisions: {revisions:?}");
    numbers.iter().zip(&response.results).map(|(number, result)| Ok((*number, verdict(result)?))).collect()
}

/// Verifies every number from any version against the final version, and returns how many it checked.
async fn verify_all_numbers(router: &RouterClient, versions: &VersionTracker) -> Result<usize> {
    let mut all: Vec<u64> =
        (FIRST..=ROLLED_BACK).flat_map(|version| versions.contents(version).iter().copied()).collect();
    all.sort_unstable();
    all.dedup();
    all.retain(|number| checkable(*number).is_some());
    for numbers in all.chunks(10_000) {
        let verdicts = bulk_check(router, numbers).await?;
        versions.verify(ROLLED_BACK, verdicts)?;
    }
    Ok(all.len())
}
