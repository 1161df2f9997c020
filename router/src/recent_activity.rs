//! Collects a tenant's figures for the daily summary from the services that have them.

use dnc_clock::{DAY_MS, HOUR_MS, format_rfc3339, now_ms, utc_date};
use dnc_compliance::{Calendar, ComplianceService};
use dnc_core::base::ids::TenantId;
use dnc_events::Reviews;
use dnc_history::{History, RECHECK_SOURCE};
use dnc_operate::{ActivitySource, MAX_COUNT, TenantActivity, VIOLATION_DAYS};
use dnc_proto::v1;
use dnc_stats::Reports;
use futures::future::BoxFuture;

pub struct RecentActivity {
    pub reports: Reports,
    pub history: History,
    pub reviews: Reviews,
    pub compliance: ComplianceService,
}

impl ActivitySource for RecentActivity {
    fn lead_lists(&self, tenant: TenantId) -> BoxFuture<'_, Option<v1::LeadLists>> {
        Box::pin(async move { dnc_scrub_service::stored_lead_lists(&self.history, tenant).await.ok() })
    }

    fn activity(&self, tenant: TenantId) -> BoxFuture<'_, TenantActivity> {
        Box::pin(async move {
            // Times in this format sort as text, and the counts of opt-outs are by the hour.
            let since = &format_rfc3339(now_ms() / HOUR_MS * HOUR_MS - DAY_MS)[.."2027-01-01T00".len()];
            let violations: BoxFuture<'_, _> = Box::pin(self.violations(tenant));
            let (scrubs, opt_outs, reviews, violations) = tokio::join!(
                self.scrubs(tenant, since),
                self.reports.activity(tenant),
                self.reviews.list(tenant, v1::ListReviewsRequest { limit: MAX_COUNT, ..Default::default() }),
                violations
            );
            let recent = |activity: v1::Activity| {
                activity.hours.iter().filter(|hour| hour.starts_at.as_str() >= since).map(|hour| hour.opt_outs).sum()
            };
            TenantActivity {
                scrubs,
                opt_outs: opt_outs.ok().map(recent),
                open_reviews: reviews.ok().map(|page| page.reviews.len() as u64),
                violations,
            }
        })
    }
}

impl RecentActivity {
    async fn scrubs(&self, tenant: TenantId, since: &str) -> Option<u64> {
        let request = v1::ListImportRecordsRequest { kind: "scrub".into(), limit: MAX_COUNT, cursor: String::new() };
        let records = self.history.list(tenant, &request).await.ok()?.records;
        let is_counted =
            |record: &&v1::ImportRecord| record.started_at.as_str() >= since && record.source != RECHECK_SOURCE;
        Some(records.iter().filter(is_counted).count() as u64)
    }

    /// The violations that no one has reviewed, and the calls that could not be evaluated.
    async fn violations(&self, tenant: TenantId) -> Option<(u64, u64)> {
        let [first, last] = [VIOLATION_DAYS, 0].map(|days| utc_date(now_ms() - days * DAY_MS).to_string());
        let request = v1::ListViolationsRequest { limit: MAX_COUNT, default_start: true, ..Default::default() };
        let page = Box::pin(self.compliance.violations(tenant, Calendar::parse(&first, &last, "").ok()?, request));
        let page = page.await.ok()?;
        let open = page.violations.iter().filter(|violation| violation.review.is_none()).count() as u64;
        Some((if page.cursor.is_empty() { open } else { MAX_COUNT.into() }, page.undetermined))
    }
}
