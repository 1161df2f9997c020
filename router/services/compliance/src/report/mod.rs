//! Builds the audit section of a compliance report. [`evaluation`] reads a period's records for [`crate::violations`],
//! [`tally`] computes the totals, and [`page`] renders them.

mod chart;
mod delays;
mod evaluation;
pub mod page;
mod pauses;
mod process;
mod reviews;
mod safe_harbor;
mod sort;
mod tables;
mod tally;
mod unreported;
mod violations;

use std::time::Duration;

use dnc_audit::archive::ScanScope;
use dnc_audit::search::CATCH_UP_TIMEOUT;
use dnc_audit::{Error, JOB_TIMEOUT, convert};
use dnc_cluster::shares::Account;
use dnc_core::base::failure::InvalidField;
use dnc_core::base::ids::TenantId;
use dnc_diagnostic::{Diagnose, reason};
use dnc_proof::entry::{CLUSTER, RecordKind};
use dnc_proto::v1;
use tokio::time::Instant;

use self::violations::{DEFAULT_PAGE_SIZE, FirstCalls};
use crate::ComplianceService;
use crate::calendar::Calendar;
use crate::violations::{AssessedCall, Conclusion, Selection, events};

/// The default time limit for reading records. Clients that predate the audit log wait only 6 seconds for a report.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(3);

// === impl ComplianceService ===

impl ComplianceService {
    /// Validates a request's `audit_time_s`. 0 selects the default.
    pub fn report_timeout(seconds: u32) -> Result<Duration, InvalidField> {
        match Duration::from_secs(seconds.into()) {
            Duration::ZERO => Ok(DEFAULT_TIMEOUT),
            timeout if timeout <= JOB_TIMEOUT => Ok(timeout),
            _ => Err(InvalidField::new("audit_time_s", format!("must be at most {} seconds", JOB_TIMEOUT.as_secs()))),
        }
    }

    /// Builds the audit section for `base`, a report of check counts. Returns `None` if this router has no archive. An
    /// error becomes a note in the section, so it does not fail the report.
    pub async fn report(
        &self,
        tenant: TenantId,
        (base, calendar): (&v1::ComplianceReport, &Calendar),
        has_default_start: bool,
        timeout: Duration,
    ) -> Option<v1::AuditReport> {
        self.audit.archiver().ok()?;
        // Boxed, because the nested futures would exceed the compiler's recursion limit in callers.
        let work = Box::pin(self.try_report(tenant, (base, calendar), has_default_start, timeout));
        let result =
            async { self.audit.run_job(self.audit.acquire_slot(Account::Tenant(tenant))?, timeout, work).await }.await;
        Some(result.unwrap_or_else(|error| {
            let hint = if matches!(error, Error::TimedOut(_)) { "; allow more time with `audit_time_s`" } else { "" };
            // Reference: The report could not read the audit records, and `cause` is the code of that error.
            let diagnostic = reason!("audit_records_unreadable", cause = error.reason().code)
                .warning(format!("the audit records could not be read: {error}"));
            v1::AuditReport {
                note: format!("{diagnostic}{hint}"),
                diagnostic: Some(diagnostic),
                ..v1::AuditReport::default()
            }
        }))
    }

    async fn try_report(
        &self,
        tenant: TenantId,
        (base, calendar): (&v1::ComplianceReport, &Calendar),
        has_default_start: bool,
        timeout: Duration,
    ) -> Result<v1::AuditReport, Error> {
        let dir = convert::archive_dir(&self.cluster.snapshot().catalog, Some(tenant))?;
        let (log, behind) =
            self.audit.prepare_read(&dir, "report", Instant::now() + CATCH_UP_TIMEOUT.min(timeout / 2)).await?;
        let mut evaluation = self.read_period((&log, behind), (tenant, &dir), calendar, has_default_start).await?;
        // Include only the shared registries that are visible to the tenant. A retired one appears only in the sync
        // history.
        let is_visible = |registry: &str| {
            base.list_ages.iter().any(|list| list.registry == registry)
                || base.sync_history.iter().any(|sync| sync.registry == registry)
        };
        let mut scan =
            self.audit.scan(&log, ScanScope::new(CLUSTER, calendar.utc_days(), Some(RecordKind::Changes))).await?;
        while let Some((_, Some(block))) = scan.next().await? {
            for (at_ms, outcome) in events::timed_outcomes(&block, &events::decode_outcomes(&block)) {
                if calendar.times().contains(&at_ms) && is_visible(outcome.detail("registry")) {
                    evaluation.tally.add_change(outcome);
                }
            }
        }
        evaluation.period.omissions.merge(scan.omissions());
        let keep = |[violations, undetermined, breaches]: &mut [FirstCalls<Conclusion>; 3], call: &AssessedCall| {
            if call.result.is_policy_breach() {
                breaches.push(Conclusion::Compliant, call);
            }
            match call.result.conclusion() {
                conclusion @ Conclusion::Violation(_) => violations.push(conclusion, call),
                conclusion @ Conclusion::Undetermined(_) => undetermined.push(conclusion, call),
                Conclusion::Compliant => {}
            }
            Ok(())
        };
        let (totals, [violations, undetermined, breaches]) =
            evaluation.finish([DEFAULT_PAGE_SIZE as usize; 3].map(FirstCalls::new), keep).await?;
        // The records that were read extend beyond the period, so their gaps can too.
        let diagnostics = totals.omissions(totals.period.omissions.notes_with_gaps());
        let omissions = dnc_diagnostic::messages(&diagnostics);
        let list = |calls: FirstCalls<_>, selection| {
            calls.finish().into_iter().map(|call| call.into_proto(selection, &totals.dictionary)).collect()
        };
        let (safe_harbor, record_gaps) = safe_harbor::assess(&totals, base.total_checks);
        Ok(v1::AuditReport {
            first_violations: list(violations, Selection::Violations),
            first_undetermined: list(undetermined, Selection::Undetermined),
            first_policy_breaches: list(breaches, Selection::PolicyWarnings),
            safe_harbor,
            record_gaps,
            not_assessed: safe_harbor::NOT_ASSESSED.map(String::from).into(),
            checkpoint: log.checkpoint().to_string(),
            generated_at: dnc_clock::format_rfc3339(dnc_clock::now_ms() / 1_000 * 1_000),
            note: omissions.join("; "),
            omissions,
            diagnostics,
            ..totals.report
        })
    }
}
