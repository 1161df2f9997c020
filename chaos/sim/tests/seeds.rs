//! Verifies that a seed fully determines a run, even across processes, and that the simulation detects its planted
//! (deliberate) bugs.

use std::process::Command;
use std::sync::Arc;

use dnc_consensus::ScratchStore;
use dnc_sim::run::{SimOptions, SimReport, simulate};

/// A planted bug must be detected within this many seeds.
const MAX_SEEDS: u64 = 90;

fn open_store() -> (tempfile::TempDir, Arc<ScratchStore>) {
    let dir = tempfile::tempdir().expect("temp dir");
    let store = Arc::new(ScratchStore::open(dir.path()).expect("the store should open"));
    (dir, store)
}

/// Asserts that some seed detects a planted bug. Running dozens of seeds needs the optimized simulator, whose path is
/// in `DNC_TESTS_SIM`.
fn assert_detected(bug: &str) {
    let program = std::env::var_os("DNC_TESTS_SIM").unwrap_or_else(|| env!("CARGO_BIN_EXE_dnc-sim").into());
    let output =
        Command::new(program).args(["run", "--seeds", &MAX_SEEDS.to_string(), "--plant", bug]).output().expect("run");
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.code() == Some(1) && text.contains("violation: "), "{bug}: {output:?}");
}

/// Runs a seed in a separate process, and returns its output lines in reverse order.
fn subprocess_trace(seed: u64) -> String {
    let program = env!("CARGO_BIN_EXE_dnc-sim");
    let output = Command::new(program).args(["run", "--seed", &seed.to_string(), "--trace"]).output().expect("run");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stdout));
    let text = String::from_utf8(output.stdout).expect("the output should be UTF-8");
    // Skip the last line, which contains the wall-clock duration.
    text.lines().rev().skip(1).map(|line| format!("{line}\n")).collect()
}

#[test]
fn seed_determines_trace() {
    let (_dir, store) = open_store();
    let runs: Vec<SimReport> = [11, 12, 11].map(|seed| simulate(seed, SimOptions::default(), &store)).into();
    for report in &runs {
        assert!(report.passed(), "{report}: {:?}", report.violations);
        assert!(report.counts.evaluated > 100 && report.counts.writes > 10, "{report}");
    }
    assert_eq!((runs[0].hash, runs[0].steps), (runs[2].hash, runs[2].steps));
    assert_ne!(runs[0].hash, runs[1].hash);
}

#[test]
fn trace_is_identical_across_processes() {
    let (_dir, store) = open_store();
    let in_process = simulate(13, SimOptions::default(), &store);
    let subprocess = subprocess_trace(13);
    assert_eq!(subprocess, subprocess_trace(13));
    assert!(subprocess.contains(&format!("trace {:016x}", in_process.hash)), "{in_process}");
}

#[test]
fn detects_read_without_quorum() {
    assert_detected("answer-from-one-replica");
}

#[test]
#[ignore = "slow: simulates dozens of seeds; run by `make nightly`"]
fn detects_ack_before_sync() {
    assert_detected("ack-before-sync");
}

#[test]
#[ignore = "slow: simulates dozens of seeds; run by `make nightly`"]
fn detects_lease_bugs() {
    for bug in ["lease-never-ends", "lease-across-handover", "votes-too-soon"] {
        assert_detected(bug);
    }
}

#[test]
fn detects_a_reservation_that_is_not_atomic() {
    assert_detected("reserve-after-read");
}
