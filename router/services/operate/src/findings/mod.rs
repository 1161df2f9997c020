//! Everything that needs attention, with the fix for each, as far as a client may see it. Pure.

mod lists;
mod operations;
mod policies;
mod tenants;
#[cfg(test)]
mod tests;

use dnc_backup::BackupStatus;
use dnc_core::access::Principal;
use dnc_core::catalog::Catalog;
use dnc_core::ids::TenantId;
use dnc_diagnostic::Reason;
use dnc_proto::v1;
use jiff::civil::Date;

/// The most findings in a response.
const MAX_FINDINGS: usize = 500;
const DAY_MS: u64 = 86_400_000;

/// What findings are made from.
pub struct Facts<'a> {
    /// The catalog.
    pub catalog: &'a Catalog,
    /// The cluster's problems.
    pub problems: &'a [v1::ClusterProblem],
    /// Its processes.
    pub members: &'a [v1::ClusterMember],
    /// The audit log's status, if it is known.
    pub audit: Option<&'a v1::AuditStatus>,
    /// The state of this router's backup location.
    pub backup: &'a BackupStatus,
    /// The webhooks of all tenants, and whether each is abandoned: no router runs its delivery, or one has paused it after a day of failures.
    pub webhooks: &'a [(TenantId, v1::Webhook)],
    /// The cluster's date.
    pub today: Date,
    /// Its time, in milliseconds since 1970.
    pub now_ms: u64,
}

/// The most severe comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Severity {
    /// Numbers are UNKNOWN, or data is at risk.
    Critical,
    /// That will happen, or calls are allowed that a list would block.
    Warning,
    Info,
}

struct Finding {
    severity: Severity,
    reason: Reason,
    message: String,
    fix: String,
    tenant: Option<TenantId>,
    subject: String,
}

/// The findings that a client may see, most severe first.
pub fn list(facts: &Facts<'_>, by: &Principal) -> v1::Findings {
    let mut found = match by.tenant {
        None => operations::all(facts),
        Some(_) => operations::outage(facts).into_iter().collect(),
    };
    // The restore brings the lists, and they cannot be loaded before it.
    if !facts.catalog.is_kept_empty() {
        found.extend(lists::all(facts, by.tenant));
    }
    found.extend(tenants::all(facts, by));
    found.extend(policies::closures(facts, by.tenant));
    found.sort_by_key(|finding| finding.severity);
    let omitted = found.len().saturating_sub(MAX_FINDINGS) as u64;
    let findings = found.into_iter().take(MAX_FINDINGS).map(|finding| finding.shown(facts.catalog)).collect();
    v1::Findings { findings, omitted }
}

/// "1 day" or "3 days".
fn days(count: i64) -> String {
    if count == 1 { "1 day".into() } else { format!("{count} days") }
}

impl Finding {
    fn new(severity: Severity, reason: Reason, message: impl Into<String>, fix: impl Into<String>) -> Self {
        Self { severity, reason, message: message.into(), fix: fix.into(), tenant: None, subject: String::new() }
    }

    fn about(self, tenant: Option<TenantId>, subject: &str) -> Self {
        Self { tenant, subject: subject.into(), ..self }
    }

    fn shown(self, catalog: &Catalog) -> v1::Finding {
        let severity = match self.severity {
            Severity::Critical => "critical",
            Severity::Warning => "warning",
            Severity::Info => "info",
        };
        let tenant = self.tenant.and_then(|id| catalog.tenants.get(&id)).map(|tenant| tenant.name.clone());
        let Finding { reason, message, fix, subject, .. } = self;
        v1::Finding {
            severity: severity.into(),
            code: reason.code,
            params: reason.params,
            message,
            fix,
            tenant: tenant.unwrap_or_default(),
            subject,
        }
    }
}
