//! The check counts and list ages of the compliance report, for auditors.

use dnc_clock::today;
use dnc_core::shard::counts::Counts;
use dnc_proto::v1;

use super::lists::{list_age, saturating_u32, sync_history, visible_registries};
use super::{Error, Period, ReportScope, Reports, mean_ms, ratio};

// === impl Reports ===

impl Reports {
    /// Returns the check counts of a period and the current list ages, without the audit section. In the API,
    /// `violations_found` counts LISTED checks, and `live` counts active opt-outs.
    pub async fn compliance(&self, scope: ReportScope, period: Period) -> Result<v1::ComplianceReport, Error> {
        let deadline = self.deadline();
        let days = self.counts(scope, period, deadline).await?;
        let active_opt_outs = self.active_opt_outs(scope, deadline).await?;
        let snapshot = self.cluster.snapshot();
        let catalog = &snapshot.catalog;
        let mut sum = Counts::default();
        days.values().for_each(|counts| sum.add(counts));
        let unknown = total_unknown(&sum);
        Ok(v1::ComplianceReport {
            period: Some(v1::Period {
                start_date: period.first().to_string(),
                end_date: period.last().to_string(),
                days: saturating_u32(usize::try_from(period.day_count()).unwrap_or(usize::MAX)),
            }),
            tenant: scope.name(catalog),
            total_checks: sum.checks,
            violations_found: sum.listed,
            clear: sum.clear,
            unknown,
            hit_rate: ratio(sum.listed, sum.checks),
            clear_rate: ratio(sum.clear, sum.checks),
            unknown_rate: ratio(unknown, sum.checks),
            avg_check_time_ms: mean_ms(&sum),
            requests: sum.requests,
            exempted: sum.exempted,
            invalid_numbers: sum.errors,
            suppressions: Some(v1::SuppressionCounts {
                added: sum.suppressions_added,
                removed: sum.suppressions_removed,
                live: active_opt_outs,
            }),
            listed_by_reason: sum.reasons,
            unknown_by_cause: sum.unknown,
            sync_history: sync_history(catalog, scope, period),
            list_ages: visible_registries(catalog, scope)
                .filter(|registry| !registry.kind.is_internal() && !registry.retired)
                .map(|registry| list_age(registry, today()))
                .collect(),
            days: days
                .iter()
                .map(|(day, counts)| v1::DayCounts {
                    date: day.to_string(),
                    checks: counts.checks,
                    listed: counts.listed,
                    clear: counts.clear,
                    unknown: self::total_unknown(counts),
                })
                .collect(),
            audit: None,
            company_name: String::new(),
            ftc_account_number: String::new(),
            ftc_expires_on: String::new(),
        })
    }
}

/// The number of UNKNOWN verdicts across all causes.
fn total_unknown(counts: &Counts) -> u64 {
    counts.unknown.values().sum()
}
