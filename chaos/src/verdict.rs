//! The verdict of a chaos run: how often each guarantee was checked, and how often it was violated.
//!
//! A guarantee that was never checked does not count as held. Only [`RunOutcome::Held`] exits with status 0. In the
//! JSON and HTML reports, a guarantee is a `promise`, and `broken` means violated.

use std::time::Duration;

use dnc_tests::history::{Report, Violation, ViolationKind};
use serde::Serialize;

use crate::audit::AuditValidation;
use crate::stats::{FaultWindow, Latency};
use crate::workloads::Validation;

/// In scenarios that allow failed checks, how long after recovery a failure is still excused, because retries may be in
/// progress.
const GRACE_PERIOD: Duration = Duration::from_secs(2);

/// The guarantee that the scenario-specific workloads verify.
const WORKLOAD_GUARANTEE: &str = "the scenario's workloads see no violation";

const MAX_REPORTED_VIOLATIONS: usize = 50;

/// The overall result of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum RunOutcome {
    /// Every guarantee was checked and held.
    Held,
    /// At least one guarantee was violated.
    Broken,
    /// Inconclusive: a fault could not be injected, or a guarantee was never checked.
    NotTried,
}

/// The totals for one guarantee.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct GuaranteeResult {
    /// The guarantee's description.
    pub promise: &'static str,
    /// How often the guarantee was checked.
    pub checked: usize,
    /// How often the guarantee was violated.
    pub broken: usize,
}

/// The observations that a verdict is based on.
pub struct Evidence<'a> {
    /// The history checker's report.
    pub report: &'a Report,
    /// The number of checks in the final sweep over all numbers.
    pub sweep_checks: usize,
    /// The number of bulk check requests.
    pub bulk_checks: usize,
    /// The periods with active faults or ongoing recovery.
    pub windows: &'a [FaultWindow],
    /// Whether checks may fail during `windows`.
    pub may_fail: bool,
    /// How long the cluster took to recover in each round.
    pub recovery_times: &'a [Duration],
    /// Whether the replicas were equal at the end, or `None` if they could not be compared.
    pub replicas_equal: Option<bool>,
    /// The findings of the scenario-specific workloads, if there were any.
    pub workloads: Option<&'a Validation>,
    /// The audit log findings, if auditing was enabled.
    pub audit_validation: Option<&'a AuditValidation>,
    /// Why a fault could not be injected.
    pub injection_error: Option<&'a str>,
    /// Why the cluster did not recover.
    pub recovery_error: Option<&'a str>,
}

/// The outcome of a run, with the supporting details.
#[derive(Clone, Debug, Serialize)]
pub struct Verdict {
    /// The overall result.
    pub outcome: RunOutcome,
    /// The reason for the outcome, if the totals alone do not explain it.
    pub why: Option<String>,
    /// The totals for each guarantee.
    pub promises: Vec<GuaranteeResult>,
    /// Failed checks that the scenario allows.
    pub failed_by_design: usize,
    /// Descriptions of the first violations.
    pub broken: Vec<String>,
}

/// Informational statistics that do not affect the outcome.
#[derive(Clone, Debug, Serialize)]
pub struct RunStats {
    /// Checked numbers, including each number of a bulk check and of the final sweep.
    pub checks: usize,
    /// Acknowledged opt-outs.
    pub suppressed: usize,
    /// Acknowledged removals of opt-outs.
    pub released: usize,
    /// Rejected writes.
    pub refused: usize,
    /// Writes whose outcome the client never learned.
    pub unknown: usize,
    /// Check latency during faults.
    pub during: Latency,
    /// Check latency without faults.
    #[serde(rename = "undisturbed")]
    pub baseline: Latency,
    /// The recovery time of each round after its fault was removed, in seconds.
    pub healed_s: Vec<f64>,
    /// The longest time without an acknowledged write, in seconds.
    pub longest_without_writes_s: f64,
    /// The number of active entries in the shards at the end.
    #[serde(rename = "live_entries")]
    pub active_entries: Option<u64>,
}

// === impl Verdict ===

impl Verdict {
    /// Tallies each guarantee and derives the outcome.
    pub fn from_evidence(evidence: &Evidence<'_>) -> Verdict {
        let counts = evidence.report.counts;
        let (by_design, broken): (Vec<&Violation>, Vec<&Violation>) =
            evidence.report.violations.iter().partition(|violation| evidence.excuses(violation));
        let count = |kind| broken.iter().filter(|violation| violation.kind == kind).count();
        let guarantee = |guarantee, checked, broken| GuaranteeResult { promise: guarantee, checked, broken };
        // A failed recovery also counts as one check of that guarantee.
        let failed_recoveries = usize::from(evidence.recovery_error.is_some());
        let mut guarantees = vec![
            guarantee(
                "no acknowledged suppression is lost",
                evidence.sweep_checks,
                count(ViolationKind::LostSuppression),
            ),
            guarantee("no false clear", counts.listed, count(ViolationKind::FalseClear)),
            guarantee("no removed opt-out comes back", counts.removed, count(ViolationKind::FalseListed)),
            guarantee("each bulk check sees one revision", evidence.bulk_checks, count(ViolationKind::MixedRevisions)),
            guarantee("checks fail only where the design allows it", counts.checks, count(ViolationKind::FailedCheck)),
            guarantee(
                "the replicas are equal at the end",
                usize::from(evidence.replicas_equal.is_some()),
                usize::from(evidence.replicas_equal == Some(false)),
            ),
            guarantee(
                "the cluster heals in time",
                evidence.recovery_times.len() + failed_recoveries,
                failed_recoveries,
            ),
        ];
        let workloads = evidence.workloads.map(|validation| (WORKLOAD_GUARANTEE, validation));
        let others: Vec<_> = workloads
            .into_iter()
            .chain(evidence.audit_validation.into_iter().flat_map(AuditValidation::guarantees))
            .collect();
        guarantees.extend(
            others
                .iter()
                .map(|(description, validation)| guarantee(description, validation.checked, validation.violations)),
        );
        let unchecked = guarantees.iter().find(|guarantee| guarantee.checked == 0).map(|guarantee| guarantee.promise);
        let outcome = if guarantees.iter().any(|guarantee| guarantee.broken > 0) {
            RunOutcome::Broken
        } else if evidence.injection_error.is_some() || unchecked.is_some() {
            RunOutcome::NotTried
        } else {
            RunOutcome::Held
        };
        let reason = evidence.injection_error.or(evidence.recovery_error).map(String::from);
        let reason = reason.or_else(|| unchecked.map(|guarantee| format!("never checked: {guarantee}")));
        Verdict {
            outcome,
            why: reason,
            promises: guarantees,
            failed_by_design: by_design.len(),
            broken: others
                .iter()
                .flat_map(|(_, validation)| validation.messages.iter().cloned())
                .chain(broken.iter().map(ToString::to_string))
                .take(MAX_REPORTED_VIOLATIONS)
                .collect(),
        }
    }
}

// === impl Evidence ===

impl Evidence<'_> {
    fn excuses(&self, violation: &Violation) -> bool {
        let during_fault = || self.windows.iter().any(|window| window.overlaps(&violation.check, GRACE_PERIOD));
        self.may_fail && violation.kind == ViolationKind::FailedCheck && during_fault()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use dnc_tests::history::{Counts, Event, Moment, Operation};
    use dnc_tests::numbers::number;

    const SECOND_NS: u64 = 1_000_000_000;
    static RECOVERY_TIMES: [Duration; 1] = [Duration::from_secs(1)];
    const WINDOW: FaultWindow = FaultWindow { from: Moment(10 * SECOND_NS), until: Moment(20 * SECOND_NS) };

    fn violation(kind: ViolationKind, at_s: u64) -> Violation {
        let check = Event {
            client: 1,
            number: number(212, 150),
            started: Moment(at_s * SECOND_NS),
            ended: Moment(at_s * SECOND_NS + 1),
            operation: Operation::Check(Err("nobody".into())),
        };
        Violation { kind, check, reason: "so".into() }
    }

    fn report(violations: Vec<Violation>) -> Report {
        let counts = Counts { checks: 100, listed: 50, suppressed: 20, removed: 10, ..Counts::default() };
        Report { counts, violations }
    }

    fn evidence(report: &Report) -> Evidence<'_> {
        Evidence {
            report,
            sweep_checks: 100,
            bulk_checks: 10,
            windows: &[WINDOW],
            may_fail: false,
            recovery_times: &RECOVERY_TIMES,
            replicas_equal: Some(true),
            workloads: None,
            audit_validation: None,
            injection_error: None,
            recovery_error: None,
        }
    }

    #[test]
    fn run_without_violations_passes() {
        assert_eq!(Verdict::from_evidence(&evidence(&report(vec![]))).outcome, RunOutcome::Held);
    }

    #[test]
    fn failed_injection_is_inconclusive() {
        let report = report(vec![]);
        let verdict = Verdict::from_evidence(&Evidence { injection_error: Some("no namespaces"), ..evidence(&report) });
        assert_eq!(verdict.outcome, RunOutcome::NotTried);
        assert_eq!(verdict.why.as_deref(), Some("no namespaces"));
    }

    #[test]
    fn unchecked_guarantee_is_inconclusive() {
        let report = report(vec![]);
        for evidence in [
            Evidence { sweep_checks: 0, ..evidence(&report) },
            Evidence { bulk_checks: 0, ..evidence(&report) },
            Evidence { replicas_equal: None, ..evidence(&report) },
            Evidence { recovery_times: &[], ..evidence(&report) },
        ] {
            assert_eq!(Verdict::from_evidence(&evidence).outcome, RunOutcome::NotTried);
        }
    }

    #[test]
    fn workload_findings_affect_outcome() {
        let report = report(vec![]);
        let outcome = |checked, violations| {
            let validation = Validation { checked, violations, messages: Vec::new() };
            Verdict::from_evidence(&Evidence { workloads: Some(&validation), ..evidence(&report) }).outcome
        };
        assert_eq!(outcome(5, 0), RunOutcome::Held);
        assert_eq!(outcome(5, 1), RunOutcome::Broken);
        assert_eq!(outcome(0, 0), RunOutcome::NotTried);
    }

    #[test]
    fn audit_findings_affect_outcome() {
        let report = report(vec![]);
        let outcome = |checked, violations| {
            let passing = || Validation { checked: 5, ..Validation::default() };
            let strict = Validation { checked, violations, messages: Vec::new() };
            let validation = AuditValidation { strict, best_effort: passing(), changes: passing(), archive: passing() };
            Verdict::from_evidence(&Evidence { audit_validation: Some(&validation), ..evidence(&report) }).outcome
        };
        assert_eq!(
            [outcome(5, 0), outcome(5, 1), outcome(0, 0)],
            [RunOutcome::Held, RunOutcome::Broken, RunOutcome::NotTried]
        );
    }

    #[test]
    fn only_allowed_check_failures_during_faults_are_excused() {
        let outcome = |kind, at_s, may_fail| {
            let report = report(vec![violation(kind, at_s)]);
            Verdict::from_evidence(&Evidence { may_fail, ..evidence(&report) }).outcome
        };
        assert_eq!(outcome(ViolationKind::FailedCheck, 15, /* may_fail */ true), RunOutcome::Held);
        assert_eq!(outcome(ViolationKind::FailedCheck, 15, /* may_fail */ false), RunOutcome::Broken);
        assert_eq!(outcome(ViolationKind::FailedCheck, 5, /* may_fail */ true), RunOutcome::Broken);
        assert_eq!(outcome(ViolationKind::FailedCheck, 25, /* may_fail */ true), RunOutcome::Broken);
        for kind in [
            ViolationKind::FalseClear,
            ViolationKind::LostSuppression,
            ViolationKind::FalseListed,
            ViolationKind::MixedRevisions,
        ] {
            assert_eq!(outcome(kind, 15, /* may_fail */ true), RunOutcome::Broken, "{kind:?}");
        }
    }

    #[test]
    fn failed_recovery_or_diverged_replicas_fail_the_run() {
        let report = report(vec![]);
        let unrecovered = Evidence { recovery_error: Some("node 1 is not ready"), ..evidence(&report) };
        assert_eq!(Verdict::from_evidence(&unrecovered).outcome, RunOutcome::Broken);
        assert_eq!(
            Verdict::from_evidence(&Evidence { replicas_equal: Some(false), ..evidence(&report) }).outcome,
            RunOutcome::Broken
        );
    }
}
