//! Computes findings: issues that need attention, each with its fix, limited to those that the client may see. Does no
//! I/O.

mod backups;
mod causes;
mod disks;
mod lead_lists;
mod lists;
mod operations;
mod platform;
mod policies;
mod setup;
mod tenants;
#[cfg(test)]
mod tests;

use dnc_audit::archive::GapCounts;
use dnc_backup::BackupStatus;
use dnc_core::base::ids::TenantId;
use dnc_core::catalog::Catalog;
use dnc_core::catalog::access::Principal;
use dnc_diagnostic::Reason;
use dnc_proto::v1;
use jiff::civil::Date;

pub use self::lists::{days_left, list_title};
pub use self::operations::MEMBER_PARAMS;
pub use self::setup::Setup;

/// The maximum number of findings in a response.
const MAX_FINDINGS: usize = 500;

/// The cluster state from which findings are computed.
pub struct FindingInputs<'a> {
    /// The cluster metadata.
    pub catalog: &'a Catalog,
    /// The problems from the cluster status.
    pub problems: &'a [v1::ClusterProblem],
    /// The cluster's meta voters, nodes and routers.
    pub members: &'a [v1::ClusterMember],
    /// The audit log's status, if it is known.
    pub audit: Option<&'a v1::AuditStatus>,
    /// The audit log's gaps in the last 24 hours, if the archive could be read.
    pub audit_gaps: Option<GapCounts>,
    /// The state of this router's backup location.
    pub backup: &'a BackupStatus,
    /// The webhooks of all tenants, with their delivery state.
    pub webhooks: &'a [(TenantId, v1::Webhook)],
    /// For each tenant that imports answers about reassigned numbers, its exemptions without a current one.
    pub due_exemptions: &'a [(TenantId, Option<crate::DueCount>)],
    /// The lead lists of each tenant that has used any, if they could be read.
    pub lead_lists: &'a [(TenantId, Option<v1::LeadLists>)],
    /// The size of the encoded catalog.
    pub catalog_bytes: usize,
    pub setup: Setup,
    /// The cluster's date.
    pub today: Date,
    /// The cluster's time, in Unix milliseconds.
    pub now_ms: u64,
}

/// Ordered from most to least severe.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Severity {
    /// Checks return UNKNOWN, or data is at risk.
    Critical,
    /// The issue will become critical, or calls are allowed that a list would block.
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
pub fn list(inputs: &FindingInputs<'_>, principal: &Principal) -> v1::Findings {
    let mut findings = match principal.tenant {
        None => operations::all(inputs),
        Some(_) => operations::outage(inputs).into_iter().collect(),
    };
    // Skip list findings while a restore is pending: it brings the lists, and none can be loaded before it.
    if !inputs.catalog.is_kept_empty() {
        findings.extend(lists::all(inputs, principal.tenant));
    }
    findings.extend(tenants::all(inputs, principal));
    findings.extend(policies::outdated_law(inputs).filter(|_| principal.tenant.is_none()));
    findings.extend(policies::unenforced_closures(inputs, principal.tenant));
    findings.extend(policies::lost_attempts(inputs, principal.tenant));
    findings.extend(policies::unconfirmed_clock(inputs, principal.tenant));
    findings.extend(policies::due_exemptions(inputs));
    findings.extend(lead_lists::all(inputs));
    findings.extend(if principal.tenant.is_none() { platform::all(inputs) } else { Vec::new() });
    let is_closed = |id| inputs.catalog.tenants.get(&id).is_some_and(|tenant| tenant.options.is_closed);
    findings.retain(|finding| !finding.tenant.is_some_and(is_closed));
    findings.sort_by_key(|finding| finding.severity);
    let omitted = findings.len().saturating_sub(MAX_FINDINGS) as u64;
    let findings = findings.into_iter().take(MAX_FINDINGS).map(|finding| finding.into_proto(inputs.catalog)).collect();
    v1::Findings { findings, omitted }
}

/// Formats a count as "1 day" or "3 days".
fn format_days(count: i64) -> String {
    if count == 1 { "1 day".into() } else { format!("{count} days") }
}

impl Finding {
    fn new(severity: Severity, reason: Reason, message: impl Into<String>, fix: impl Into<String>) -> Self {
        Self { severity, reason, message: message.into(), fix: fix.into(), tenant: None, subject: String::new() }
    }

    fn with_subject(self, tenant: Option<TenantId>, subject: &str) -> Self {
        Self { tenant, subject: subject.into(), ..self }
    }

    fn into_proto(self, catalog: &Catalog) -> v1::Finding {
        let severity = match self.severity {
            Severity::Critical => "critical",
            Severity::Warning => "warning",
            Severity::Info => "info",
        };
        let tenant = self.tenant.and_then(|id| catalog.tenants.get(&id)).map(|tenant| tenant.name.clone());
        let Finding { reason, message, fix, subject, .. } = self;
        let finding = v1::Finding {
            severity: severity.into(),
            code: reason.code,
            params: reason.params,
            message,
            fix,
            tenant: tenant.unwrap_or_default(),
            subject,
            ..v1::Finding::default()
        };
        v1::Finding { id: crate::acknowledgments::id_of(&finding), ..finding }
    }

    /// The code of the problem behind the finding, if it has one, or else its own.
    fn cause(&self) -> String {
        self.reason.params.get("cause").map_or_else(|| self.reason.code.clone(), ToString::to_string)
    }
}
