//! Current statistics: list sizes, opt-outs and today's checks.

use dnc_clock::{format_rfc3339, now_ms, today};
use dnc_core::catalog::Catalog;
use dnc_core::registry::Registry;
use dnc_proto::v1;

use super::filters::total_filter_stats;
use super::lists::{sync_to_proto, visible_registries};
use super::{Error, Period, ReportScope, Reports, mean_ms, ratio};

// === impl Reports ===

impl Reports {
    /// Returns the current list sizes, active (`live`) opt-outs and Bloom filter statistics, and today's check counts.
    pub async fn stats(&self, scope: ReportScope) -> Result<v1::Stats, Error> {
        let deadline = self.deadline();
        let counts = self.counts(scope, Period::day(today()), deadline).await?.remove(&today()).unwrap_or_default();
        let active_opt_outs = self.active_opt_outs(scope, deadline).await?;
        let filter = total_filter_stats(&self.cluster.replicas(deadline).await);
        let snapshot = self.cluster.snapshot();
        Ok(v1::Stats {
            suppressions: Some(v1::SuppressionCounts {
                added: counts.suppressions_added,
                removed: counts.suppressions_removed,
                live: active_opt_outs,
            }),
            checks_today: counts.checks,
            listed_today: counts.listed,
            hit_rate: ratio(counts.listed, counts.checks),
            avg_check_time_ms: mean_ms(&counts),
            filter: Some(filter),
            revision: snapshot.catalog.revision,
            ..list_totals(&snapshot.catalog, scope, now_ms())
        })
    }
}

/// Returns statistics with only the list fields filled in.
fn list_totals(catalog: &Catalog, scope: ReportScope, now_ms: u64) -> v1::Stats {
    let mut stats = v1::Stats::default();
    for registry in visible_registries(catalog, scope) {
        let list = list_stats(registry, now_ms);
        stats.total_numbers += list.numbers;
        *stats.numbers_by_type.entry(list.r#type.clone()).or_default() += list.numbers;
        stats.lists.push(list);
    }
    stats
}

fn list_stats(registry: &Registry, now_ms: u64) -> v1::ListStats {
    let active = registry.active_version();
    v1::ListStats {
        registry: registry.name.clone(),
        r#type: registry.kind.as_str().into(),
        state: registry.state_at(now_ms).as_str().into(),
        numbers: active.map_or(0, |(_, content)| content.numbers),
        version: active.map(|(version, _)| version.0),
        oldest_list_date: active
            .and_then(|(_, content)| content.coverage.oldest_list_date())
            .map(|date| date.to_string()),
        last_sync: registry.sync.last().map(|record| sync_to_proto(registry, record)),
        next_sync_at: registry.sync.next_ms.map(format_rfc3339),
    }
}
