//! The figures in the daily summary: each tenant's recent activity, and the days left on each list.

use std::time::Duration;

use dnc_core::base::digits::thousands;
use dnc_core::base::ids::TenantId;
use dnc_core::catalog::Catalog;
use dnc_core::catalog::tenant::DEFAULT_TENANT_ID;
use dnc_proto::v1;
use futures::future::BoxFuture;
use tokio::time::{Instant, timeout_at};

use super::digest::plain_text;
use crate::findings::{days_left, list_title};

/// Counts of scrubs, reviews and violations stop here.
pub const MAX_COUNT: u32 = 1_000;
/// Call logs often arrive weekly or monthly, so violations are counted further back than yesterday.
pub const VIOLATION_DAYS: u64 = 35;
const MAX_TENANTS: usize = 10;
const MAX_LISTS: usize = 20;
/// Alerts wait this long at most.
const TIMEOUT: Duration = Duration::from_secs(30);

/// `None` stands for a figure that could not be read.
#[derive(Default)]
pub struct TenantActivity {
    /// In the last 24 hours.
    pub scrubs: Option<u64>,
    pub opt_outs: Option<u64>,
    /// Text replies that may be opt-outs.
    pub open_reviews: Option<u64>,
    /// The violations that no one has reviewed, and the calls that could not be evaluated.
    pub violations: Option<(u64, u64)>,
}

pub trait ActivitySource: Send + Sync {
    fn activity(&self, tenant: TenantId) -> BoxFuture<'_, TenantActivity>;

    /// The tenant's lead lists in use as of their last checks, or `None` if they cannot be read.
    fn lead_lists(&self, tenant: TenantId) -> BoxFuture<'_, Option<v1::LeadLists>>;
}

pub async fn lines(catalog: &Catalog, source: &dyn ActivitySource, findings: &[v1::Finding]) -> Vec<String> {
    let tenants = Vec::from_iter(catalog.tenants.values().filter(|tenant| !tenant.options.is_closed));
    let (deadline, mut lines) = (Instant::now() + TIMEOUT, Vec::new());
    for tenant in tenants.iter().take(MAX_TENANTS) {
        let mut text = describe(&timeout_at(deadline, source.activity(tenant.id)).await.unwrap_or_default());
        if tenant.options.has_lead_lists {
            text += &describe_lead_lists(timeout_at(deadline, source.lead_lists(tenant.id)).await.unwrap_or_default());
        }
        lines.push(match tenant.id {
            DEFAULT_TENANT_ID => text,
            _ => format!("Tenant {}: {text}", plain_text(&tenant.name)),
        });
    }
    let others = tenants.len().saturating_sub(MAX_TENANTS);
    lines.extend((others > 0).then(|| format!("Tenants that are not counted here: {}.", thousands(others as u64))));
    lines.extend(list_ages(catalog, findings));
    lines
}

fn describe(activity: &TenantActivity) -> String {
    let exact = |count: Option<u64>| count.map_or_else(|| "unknown".into(), thousands);
    let capped = |count: Option<u64>| exact(count) + if count >= Some(MAX_COUNT.into()) { " or more" } else { "" };
    let (violations, undetermined) = activity.violations.unzip();
    let undetermined = undetermined.filter(|count| *count > 0);
    format!(
        "Scrubs in the last 24 hours: {}. New opt-outs: {}. Text replies to review: {}. Unreviewed violations in the \
         reported calls of the last {VIOLATION_DAYS} days: {}.{}",
        capped(activity.scrubs),
        exact(activity.opt_outs),
        capped(activity.open_reviews),
        capped(violations),
        undetermined
            .map_or_else(String::new, |count| format!(" Calls that could not be evaluated: {}.", thousands(count)))
    )
}

fn describe_lead_lists(lists: Option<v1::LeadLists>) -> String {
    let Some(v1::LeadLists { lists, newly_blocked, unknown, .. }) = lists else {
        return " Newly blocked numbers in lead lists: unknown.".into();
    };
    if lists.is_empty() {
        return String::new();
    }
    let more = if lists.iter().all(|list| list.state == "current") { "" } else { " or more" };
    format!(
        " Lead lists in use: {}. Newly blocked numbers to add to the dialer: {}{more}. Numbers not to call for now: {}{more}.",
        lists.len(),
        thousands(newly_blocked),
        thousands(unknown)
    )
}

/// Names the lists that expire first, except those whose alert already says so.
fn list_ages(catalog: &Catalog, findings: &[v1::Finding]) -> Option<String> {
    let alerts = findings.iter().filter(|finding| finding.code.starts_with("list_expir") && finding.severity != "info");
    let registries =
        catalog.registries.values().filter(|registry| alerts.clone().all(|it| it.subject != registry.name));
    let today = dnc_clock::today();
    let mut lists =
        Vec::from_iter(registries.filter_map(|registry| Some((days_left(registry, today)?, list_title(registry)))));
    lists.sort();
    let describe = |(days, title): &(i64, String)| match days {
        ..0 => format!("{} has expired", plain_text(title)),
        days => format!("{days} on {}", plain_text(title)),
    };
    let more = if lists.len() > MAX_LISTS { "; more on the other lists" } else { "" };
    let named = Vec::from_iter(lists.iter().take(MAX_LISTS).map(describe));
    (!lists.is_empty()).then(|| format!("Days left: {}{more}.", named.join("; ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_figure_that_could_not_be_read_is_not_zero() {
        let text = describe(&TenantActivity { scrubs: Some(1_000), opt_outs: Some(0), ..Default::default() });
        assert!(text.starts_with("Scrubs in the last 24 hours: 1,000 or more. New opt-outs: 0."), "{text}");
        assert!(text.ends_with("days: unknown."), "{text}");
    }
}
