//! What the records say of a period. The calls are read first, then the changes, then the checks, each once.
//!
//! [`calls`] says what a violation is, [`tally`] counts, [`html`] prints.

mod calls;
pub mod html;
mod safe_harbor;
mod tally;

use std::time::Duration;

use dnc_cluster::shares::Account;
use dnc_core::failure::Invalid;
use dnc_core::ids::TenantId;
use dnc_proof::entry::{CLUSTER, Kind};
use dnc_proto::v1;
use jiff::Span;
use jiff::civil::Date;
use tokio::time::Instant;

use self::tally::Tally;
use crate::archive::{Omissions, Scope};
use crate::search::CATCH_UP;
use crate::{Audit, Error, LONG, filter, words};

/// Time for reading, unless more is asked for: callers of before there were records wait six seconds.
const USUAL: Duration = Duration::from_secs(3);

// === impl Audit ===

impl Audit {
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
        self.archiver.as_ref()?;
        let work = self.try_report(tenant, counted, limit);
        let made = async { self.bounded(self.slot(Account::Tenant(tenant))?, limit, work).await }.await;
        Some(made.unwrap_or_else(|why| {
            let more = if matches!(why, Error::TooSlow(_)) { "; allow more time with `audit_time_s`" } else { "" };
            v1::AuditReport {
                note: format!("the audit records could not be read: {why}{more}"),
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
        let (log, behind) = self.read(&folder, "report", Instant::now() + CATCH_UP.min(limit / 2)).await?;
        let mut omissions = Omissions::default();
        let mut tally = Tally::new(first..=last, &counted.list_ages, &self.cluster.known().catalog);
        for (folder, kind) in
            [(&*folder, Kind::Calls), (&folder, Kind::Changes), (&folder, Kind::Checks), (CLUSTER, Kind::Changes)]
        {
            // A call rests on what came before its period, and a gap is closed after it.
            let days = match kind {
                Kind::Changes if folder == CLUSTER => first..=last.saturating_add(Span::new().days(1)),
                // An opt-out of any age can be in force.
                Kind::Changes if tally.has_calls() => Date::MIN..=last.saturating_add(Span::new().days(1)),
                Kind::Checks if tally.has_calls() => {
                    first.saturating_sub(Span::new().days(calls::WINDOW_DAYS))
                        ..=last.saturating_add(Span::new().days(1))
                }
                _ => first..=last,
            };
            let mut walk = self.walk(&log, Scope::days(folder, days, Some(kind))).await?;
            while let Some((name, Some(block))) = walk.next().await? {
                tally = tokio::task::spawn_blocking(move || tally.take(&name, &block).map(|()| tally)).await??;
            }
            // The report lists the gaps of its period itself.
            omissions.merge(&Omissions { gaps: Vec::new(), ..walk.omissions().clone() });
        }
        let expired = omissions.expired.iter().filter(|(_, kind)| *kind == Kind::Checks).map(|(day, _)| *day).collect();
        let (mut report, unjudged) = tokio::task::spawn_blocking(move || tally.finish(&expired)).await?;
        report.checkpoint = log.checkpoint().to_string();
        let notes = [
            behind.then(|| "the most recent records are not archived yet and are not included".to_owned()),
            (unjudged > 0).then(|| {
                format!(
                    "{unjudged} reported calls cannot be determined and are excluded, because checks from the 31 days \
                    before them are past the retention period"
                )
            }),
        ];
        report.note = notes.into_iter().flatten().chain(omissions.notes()).collect::<Vec<_>>().join("; ");
        report.safe_harbor = safe_harbor::of(&report, counted, unjudged);
        Ok(report)
    }
}
