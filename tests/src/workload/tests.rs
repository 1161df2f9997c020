use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use anyhow::Result;
use dnc_core::number::PhoneNumber;
use dnc_core::verdict::{Cause, Verdict};

use super::chooser::{CheckChooser, RecentSuppressions, Write, WriteChooser};
use super::{Target, Workload, WorkloadConfig};
use crate::history::{GroundTruth, Report, ViolationKind, WriteOutcome};
use crate::numbers::TestNumbers;
use crate::wait::until;

/// An in-memory cluster with an optional injected bug.
#[derive(Clone)]
struct FakeTarget {
    truth: Arc<GroundTruth>,
    suppressed: Arc<Mutex<BTreeSet<PhoneNumber>>>,
    bug: InjectedBug,
}

#[derive(Clone, Copy, PartialEq)]
enum InjectedBug {
    None,
    /// Acknowledges all suppressions, but loses 1 in 5.
    LoseWrites,
    /// Returns an error for numbers that no list covers.
    FailChecks,
}

impl FakeTarget {
    fn verdict(&self, number: PhoneNumber) -> Result<Verdict, String> {
        let covered = self.truth.covered.contains(&number.area());
        if self.bug == InjectedBug::FailChecks && !covered {
            return Err("no router answers".into());
        }
        let suppressed = self.suppressed.lock().expect("not poisoned").contains(&number);
        Ok(if suppressed || self.truth.listed.contains(&number) {
            Verdict::Listed
        } else if covered {
            Verdict::Clear
        } else {
            Verdict::Unknown(Cause::NotCovered)
        })
    }
}

impl Target for FakeTarget {
    async fn check(&self, number: PhoneNumber) -> Result<Verdict, String> {
        self.verdict(number)
    }

    async fn check_all(&self, numbers: &[PhoneNumber]) -> Vec<Result<Verdict, String>> {
        numbers.iter().map(|number| self.verdict(*number)).collect()
    }

    async fn suppress(&self, number: PhoneNumber) -> WriteOutcome {
        if self.bug != InjectedBug::LoseWrites || !number.to_u64().is_multiple_of(5) {
            self.suppressed.lock().expect("not poisoned").insert(number);
        }
        WriteOutcome::Acknowledged
    }

    async fn remove_suppression(&self, number: PhoneNumber) -> WriteOutcome {
        self.suppressed.lock().expect("not poisoned").remove(&number);
        WriteOutcome::Acknowledged
    }
}

async fn run(bug: InjectedBug) -> Report {
    let numbers = TestNumbers::for_clients(2);
    let target = FakeTarget { truth: Arc::new(numbers.ground_truth()), suppressed: Arc::default(), bug };
    let config = WorkloadConfig { clients: 2, checks_per_s: 2_000, writes_per_s: 1_000, ..WorkloadConfig::default() };
    let workload = Workload::start(vec![target.clone(), target.clone()], numbers, config);
    until(std::time::Duration::from_secs(20), "enough recorded operations", || {
        let counts = workload.report().counts;
        let enough = counts.checks > 500 && counts.suppressed > 100 && counts.removed > 20;
        async move { Ok(enough.then_some(())) }
    })
    .await
    .expect("the workload should make progress");
    workload.stop().await.expect("the workload should stop").validate(&target).await
}

#[tokio::test]
async fn correct_cluster_passes() {
    let report = run(InjectedBug::None).await;
    assert!(report.is_valid(), "{report}");
}

#[tokio::test]
async fn detects_lost_writes_during_run_and_in_final_sweep() {
    let report = run(InjectedBug::LoseWrites).await;
    assert!(report.count(ViolationKind::FalseClear) > 0, "{report}");
    assert!(report.count(ViolationKind::LostSuppression) > 0, "{report}");
}

#[tokio::test]
async fn detects_failed_checks() {
    let report = run(InjectedBug::FailChecks).await;
    assert!(report.count(ViolationKind::FailedCheck) > 0, "{report}");
    assert_eq!(report.count(ViolationKind::FalseClear), 0, "{report}");
}

#[test]
fn seed_determines_checked_numbers() {
    let numbers = Arc::new(TestNumbers::for_clients(4));
    let checked = |seed| -> Vec<PhoneNumber> {
        let mut chooser = CheckChooser::new(numbers.clone(), Arc::new(RecentSuppressions::default()), 20, seed);
        (0..200).flat_map(|_| chooser.next()).collect()
    };
    assert_eq!(checked(7), checked(7));
    assert_ne!(checked(7), checked(8));
    let numbers = numbers.clone();
    for group in [&numbers.listed, &numbers.clear, &numbers.uncovered, &numbers.writable[0], &numbers.writable[3]] {
        assert!(checked(7).iter().any(|number| group.contains(number)));
    }
}

#[test]
fn writer_never_reuses_permanent_or_uncertain_numbers() {
    let numbers: Vec<PhoneNumber> = TestNumbers::for_clients(4).writable[0].clone();
    let mut writer = WriteChooser::new(numbers, 3);
    let mut permanent = BTreeSet::new();
    let mut uncertain = BTreeSet::new();
    let mut suppressed: BTreeMap<PhoneNumber, bool> = BTreeMap::new();
    for step in 0..2_000 {
        let Some(write) = writer.next() else { break };
        let outcome = match step % 10 {
            0 => WriteOutcome::Unknown,
            1 => WriteOutcome::Rejected,
            _ => WriteOutcome::Acknowledged,
        };
        match write {
            Write::SuppressPermanently(number) => {
                assert!(permanent.insert(number), "a number should be permanently suppressed only once")
            }
            Write::Suppress(number) => {
                assert_ne!(suppressed.insert(number, outcome != WriteOutcome::Rejected), Some(true));
                assert!(!uncertain.contains(&number) && !permanent.contains(&number));
            }
            Write::Remove(number) => {
                assert_eq!(suppressed.get(&number), Some(&true));
                assert!(!uncertain.contains(&number) && !permanent.contains(&number));
                match outcome {
                    WriteOutcome::Acknowledged => drop(suppressed.insert(number, false)),
                    WriteOutcome::Unknown => drop(uncertain.insert(number)),
                    WriteOutcome::Rejected => {}
                }
            }
        }
        writer.record_outcome(write, outcome);
    }
    assert!(permanent.len() > 50 && uncertain.len() > 20, "{} {}", permanent.len(), uncertain.len());
}
