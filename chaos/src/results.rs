//! Writes a run's output files to one directory: `verdict.json`, `history.jsonl` and `report.html`.

use std::fmt;
use std::fs::{self, File};
use std::io::{BufWriter, Write};
use std::path::Path;

use anyhow::{Context, Result};
use dnc_tests::command::run;
use dnc_tests::history::{Event, Moment, Operation};
use serde::Serialize;
use serde_json::json;

use crate::page;
use crate::plan::{Action, TargetResolver};
use crate::stats::SecondStats;
use crate::verdict::{RunOutcome, RunStats, Verdict};

/// The complete results of a run, serialized as `verdict.json`.
#[derive(Debug, Serialize)]
pub struct RunResults {
    /// The scenario's name, with a suffix for any concurrent operation.
    pub scenario: String,
    /// The property that a passing run demonstrates.
    pub proves: &'static str,
    /// The seed for all random choices.
    pub seed: u64,
    /// The requested duration of the run, which may differ from the actual one.
    pub minutes: f64,
    /// The deliberate bug that was enabled, if any.
    pub planted: Option<&'static str>,
    /// Whether the cluster required TLS and API keys.
    pub secured: bool,
    /// Whether there was an audit log.
    pub audited: bool,
    /// The Git commit of the source tree.
    pub commit: String,
    /// Whether the guarantees (`promises` in the JSON) held.
    pub verdict: Verdict,
    /// Operation counts and latencies.
    pub figures: RunStats,
    /// The performed actions, in order.
    pub steps: Vec<Step>,
    /// Per-second statistics, used only by the HTML report.
    #[serde(skip)]
    pub seconds: Vec<SecondStats>,
    /// Every client operation, written separately to `history.jsonl`.
    #[serde(skip)]
    pub events: Vec<Event>,
}

/// A performed action with its timing.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Step {
    /// The zero-based round number.
    pub round: usize,
    /// The action's description.
    pub act: String,
    /// The start time, in seconds since the start of the history.
    pub from_s: f64,
    /// The end time, on the same scale.
    pub until_s: f64,
}

// === impl Step ===

impl Step {
    /// Records an action, with the processes that it affected.
    pub fn new(round: usize, action: &Action, targets: &TargetResolver, from: Moment, until: Moment) -> Step {
        let seconds = |moment: Moment| moment.since(Moment(0)).as_secs_f64();
        Step { round, act: action.describe(targets), from_s: seconds(from), until_s: seconds(until) }
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let elapsed = self.until_s - self.from_s;
        write!(f, "{:6.1} s  round {}: {} ({elapsed:.1} s)", self.from_s, self.round + 1, self.act)
    }
}

// === impl RunResults ===

impl RunResults {
    /// Writes the verdict, the history and the report to `dir`.
    pub fn write(&self, dir: &Path) -> Result<()> {
        fs::create_dir_all(dir).with_context(|| format!("create {}", dir.display()))?;
        let verdict = serde_json::to_vec_pretty(self).context("encode the verdict")?;
        fs::write(dir.join("verdict.json"), verdict).context("write the verdict")?;
        self.write_history(&dir.join("history.jsonl")).context("write the history")?;
        fs::write(dir.join("report.html"), page::render_report(self)).context("write the report")
    }

    /// Writes one operation per line; `release` is the removal of an opt-out. The phone numbers are synthetic, so they
    /// need no redaction.
    fn write_history(&self, path: &Path) -> Result<()> {
        let mut file = BufWriter::new(File::create(path)?);
        for event in &self.events {
            let (operation, result) = match &event.operation {
                Operation::Check(Ok(verdict)) => ("check", format!("{verdict:?}")),
                Operation::Check(Err(error)) => ("check", format!("error: {error}")),
                Operation::Suppress(outcome) => ("suppress", format!("{outcome:?}")),
                Operation::Remove(outcome) => ("release", format!("{outcome:?}")),
            };
            let line = json!({
                "client": event.client,
                "number": event.number.to_string(),
                "from_ns": event.started.0,
                "until_ns": event.ended.0,
                "operation": operation,
                "result": result,
            });
            writeln!(file, "{line}")?;
        }
        Ok(file.flush()?)
    }
}

impl fmt::Display for RunResults {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (verdict, stats) = (&self.verdict, &self.figures);
        for guarantee in &verdict.promises {
            writeln!(
                f,
                "  {:<46} checked {:>7} times, broken {}",
                guarantee.promise, guarantee.checked, guarantee.broken
            )?;
        }
        writeln!(
            f,
            "  {} suppressions, {} removals, {} writes of unknown outcome; {} checks failed by design",
            stats.suppressed, stats.released, stats.unknown, verdict.failed_by_design
        )?;
        let (during, baseline) = (&stats.during, &stats.baseline);
        writeln!(
            f,
            "  p99.9 {} ms during the fault ({} calls, slowest {} ms), {} ms undisturbed ({} calls); longest time without a write {:.1} s",
            during.p999_ms,
            during.checks,
            during.max_ms,
            baseline.p999_ms,
            baseline.checks,
            stats.longest_without_writes_s
        )?;
        let recovery_times: Vec<String> = stats.healed_s.iter().map(|seconds| format!("{seconds:.1}")).collect();
        writeln!(f, "  recovered after {} s", recovery_times.join(", "))?;
        for violation in verdict.broken.iter().take(5) {
            writeln!(f, "  {violation}")?;
        }
        let reason = verdict.why.as_ref().map(|reason| format!(": {reason}")).unwrap_or_default();
        let label = match verdict.outcome {
            RunOutcome::Held => "HELD",
            RunOutcome::Broken => "BROKEN",
            RunOutcome::NotTried => "NOT TRIED",
        };
        write!(f, "  {label} {} (seed {}, commit {}){reason}", self.scenario, self.seed, self.commit)
    }
}

/// Returns the source tree's Git commit, noting uncommitted changes, or `unknown` outside a repository.
pub fn git_commit() -> String {
    let git = |arguments: &[&str]| run("git", &[&["-C", env!("CARGO_MANIFEST_DIR")], arguments].concat());
    let Ok(commit) = git(&["rev-parse", "--short=12", "HEAD"]) else { return "unknown".into() };
    let changed = git(&["status", "--porcelain"]).is_ok_and(|changes| !changes.trim().is_empty());
    format!("{}{}", commit.trim(), if changed { " with changes" } else { "" })
}
