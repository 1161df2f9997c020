//! What the records say of a period. [`evaluation`] reads them as [`events`], [`findings`] decides what a violation is, [`tally`]
//! counts, and [`page`] prints.

mod evaluation;
pub mod events;
pub mod findings;
pub mod page;
pub mod policy;
pub mod recording;
mod safe_harbor;
mod sort;
mod tally;
mod violations;

use std::time::Duration;

use dnc_audit::archive::Scope;
use dnc_audit::search::CATCH_UP;
use dnc_audit::{Error, LONG, filter, words};
use dnc_cluster::shares::Account;
use dnc_core::failure::Invalid;
use dnc_core::ids::TenantId;
use dnc_diagnostic::{Diagnose, reason};
use dnc_proof::entry::{CLUSTER, Kind};
use dnc_proto::v1;
use tokio::time::Instant;

use self::findings::Selection;
use crate::Compliance;

/// Time for reading, unless more is asked for: callers of before there were records wait six seconds.
const USUAL: Duration = Duration::from_secs(3);

// === impl Compliance ===

impl Compliance {
    /// How long the records of a report may be read.
    pub fn report_time(seconds: u32) -> Result<Duration, Invalid> {
        match Duration::from_secs(seconds.into()) {
            Duration::ZERO => Ok(USUAL),
            asked if asked <= LONG => Ok(asked),
            _ => Err(Invalid::new("audit_time_s", format!("must be at most {} seconds", LONG.as_secs()))),
        }
    }

    /// What the records say to a report of counts, if this router has the archive. A report does not fail by it.
    pub async fn report(
        &self,
        tenant: TenantId,
        counted: &v1::ComplianceReport,
        limit: Duration,
    ) -> Option<v1::AuditReport> {
        self.audit.archiver().ok()?;
        let work = self.try_report(tenant, counted, limit);
        let made = async { self.audit.bounded(self.audit.slot(Account::Tenant(tenant))?, limit, work).await }.await;
        Some(made.unwrap_or_else(|why| {
            let more = if matches!(why, Error::TooSlow(_)) { "; allow more time with `audit_time_s`" } else { "" };
            let diagnostic = reason!("audit_records_unreadable", cause = why.reason().code)
                .message(format!("the audit records could not be read: {why}"));
            v1::AuditReport {
                note: format!("{diagnostic}{more}"),
                diagnostic: Some(diagnostic),
                ..v1::AuditReport::default()
            }
        }))
    }

    async fn try_report(
        &self,
        tenant: TenantId,
        counted: &v1::ComplianceReport,
        limit: Duration,
    ) -> Result<v1::AuditReport, Error> {
        let folder = words::folder(&self.cluster.known().catalog, Some(tenant))?;
        let period = counted.period.clone().unwrap_or_default();
        let (first, last) =
            (filter::date("start_date", &period.start_date)?, filter::date("end_date", &period.end_date)?);
        let (log, behind) = self.audit.read(&folder, "report", Instant::now() + CATCH_UP.min(limit / 2)).await?;
        let mut evaluation = self.evaluation((&log, behind), &folder, first..=last).await?;
        // Only the shared registries that the tenant may know of. A retired one has syncs, but no age.
        let is_known = |registry: &str| {
            counted.list_ages.iter().any(|list| list.registry == registry)
                || counted.sync_history.iter().any(|sync| sync.registry == registry)
        };
        let mut walk = self.audit.walk(&log, Scope::days(CLUSTER, first..=last, Some(Kind::Changes))).await?;
        while let Some((_, Some(block))) = walk.next().await? {
            for outcome in events::outcomes(&block) {
                if is_known(outcome.detail("registry")) {
                    evaluation.tally.change(&outcome);
                }
            }
        }
        evaluation.omissions.merge(walk.omissions());
        // The records that were read reach beyond the period, and so can their gaps.
        let diagnostics = evaluation.omissions.notes_with_gaps();
        let omissions = dnc_diagnostic::messages(&diagnostics);
        let (tally, first_violations) =
            evaluation.first(violations::PAGE as usize, Default::default(), Selection::Violations).await?;
        let (safety, report) = (tally.safety, tally.finish());
        Ok(v1::AuditReport {
            first_violations: first_violations.into_iter().map(|it| it.shown(Selection::Violations)).collect(),
            safe_harbor: safe_harbor::of(&report, safety, counted.total_checks),
            not_assessed: safe_harbor::NOT_ASSESSED.map(String::from).into(),
            checkpoint: log.checkpoint().to_string(),
            generated_at: dnc_clock::time(dnc_clock::now_ms() / 1_000 * 1_000),
            note: omissions.join("; "),
            omissions,
            diagnostics,
            ..report
        })
    }
}
