//! Findings (issues that need attention) about the cluster, its certificates, the audit archive and backups. Only
//! cluster-wide keys see the details.
//!
//! A *predecessor* is a lost cluster that this one replaces. The settings `audit.place` and `backup.place` are storage
//! locations.

use dnc_diagnostic::reason;
use dnc_proto::v1;

use super::Severity::{Critical, Info, Warning};
use super::{DAY_MS, Finding, FindingInputs};

/// How long before its expiry a certificate is reported.
const CERTIFICATE_NOTICE_MS: u64 = 7 * DAY_MS;
/// The longest acceptable backup lag, which is the window of changes that would be lost with the cluster.
const MAX_BACKUP_LAG_MS: u64 = 60_000;
/// Twice the longest interval of the archiver.
const MAX_ARCHIVE_LAG_MS: i64 = 600_000;

pub fn all(inputs: &FindingInputs<'_>) -> Vec<Finding> {
    let problem = |problem: &v1::ClusterProblem| {
        let (severity, reason) = match problem.severity.as_str() {
            "down" => (Critical, reason!("cluster_down", cause = problem.code)),
            "degraded" => (Critical, reason!("cluster_degraded", cause = problem.code)),
            _ => (Info, reason!("cluster_notice", cause = problem.code)),
        };
        Finding::new(severity, reason, &problem.what, &problem.advice)
    };
    let mut findings: Vec<Finding> =
        unknown_predecessor(inputs).into_iter().chain(inputs.problems.iter().map(problem)).collect();
    findings.extend(inputs.members.iter().filter_map(|member| certificate_expiry(member, inputs.now_ms)));
    findings.extend(inputs.audit.and_then(|status| archive_finding(status, inputs.now_ms)));
    findings.extend(backup_findings(inputs));
    findings
}

/// Reports an outage without any details, which is all that a tenant may see of the cluster's problems.
pub fn outage(inputs: &FindingInputs<'_>) -> Option<Finding> {
    inputs.problems.iter().any(|problem| problem.severity == "down").then(|| {
        let message = "the service has an outage: some checks return UNKNOWN, and some changes may fail";
        Finding::new(Critical, reason!("cluster_down"), message, "contact the operator of the service")
    })
}

fn unknown_predecessor(inputs: &FindingInputs<'_>) -> Option<Finding> {
    inputs.backup.is_predecessor_unknown.then(|| {
        let message = "this cluster is empty and cannot open its audit archive, so it cannot tell whether it replaces a lost \
            cluster: the router is not ready, and rejects lists and settings";
        let fix = "make audit.place readable and writable (see the router's log); or restore: dnc backup restore LOCATION --latest \
            --with-keys";
        Finding::new(Critical, reason!("archive_unreachable"), message, fix)
    })
}

fn certificate_expiry(member: &v1::ClusterMember, now_ms: u64) -> Option<Finding> {
    let expires_ms = u64::try_from(member.certificate_ends_at.as_ref()?.seconds).ok()? * 1_000;
    let (severity, reason, verb) = match expires_ms.checked_sub(now_ms) {
        None => (Critical, reason!("certificate_expired", address = member.address), "expired"),
        Some(..CERTIFICATE_NOTICE_MS) => (
            Warning,
            reason!(
                "certificate_expiring",
                address = member.address,
                expires_at = dnc_clock::format_rfc3339(expires_ms)
            ),
            "expires",
        ),
        Some(_) => return None,
    };
    let message = format!(
        "the certificate of the {} at {} {verb} at {}",
        member.role,
        member.address,
        dnc_clock::format_rfc3339(expires_ms)
    );
    Some(Finding::new(severity, reason, message, "renew tls.cert; if the cluster issues it, check that process's log"))
}

fn archive_finding(status: &v1::AuditStatus, now_ms: u64) -> Option<Finding> {
    let archived_ms = status.archived_at.parse::<jiff::Timestamp>().map(|time| time.as_millisecond());
    let is_behind =
        archived_ms.is_ok_and(|ms| i64::try_from(now_ms).is_ok_and(|now_ms| now_ms - ms > MAX_ARCHIVE_LAG_MS));
    let detail = match status.problem.as_str() {
        "" if is_behind => format!("the last records were archived at {}", status.archived_at),
        "" if !status.open && !status.has_archive => {
            let message = "there is no audit log, so checks and changes leave no evidence";
            return Some(Finding::new(
                Warning,
                reason!("audit_off"),
                message,
                "set audit.place and audit.key_file on the routers",
            ));
        }
        "" => return None,
        detail => detail.to_owned(),
    };
    let cause = if status.problem.is_empty() { "archive_behind" } else { &status.problem_code };
    let message = format!("audit records are not being {}: {detail}", if status.open { "archived" } else { "written" });
    Some(Finding::new(
        Critical,
        reason!("archive_failing", cause),
        message,
        "check the routers' audit settings and their access to the archive: dnc audit status",
    ))
}

fn backup_findings(inputs: &FindingInputs<'_>) -> Vec<Finding> {
    let status = inputs.backup;
    if !status.is_configured {
        let message = "this router has no backup location; if no router has one, losing the cluster loses all opt-outs";
        return vec![Finding::new(
            Warning,
            reason!("backup_off"),
            message,
            "set backup.place on the routers (dnc dev: --backup-location)",
        )];
    }
    let mut findings = Vec::new();
    let fix = "check that the routers can write to backup.place, and that every shard has a quorum";
    let problem = status.log_problem.as_ref().or(status.backup_problem.as_ref());
    if let Some(corruption) = &status.log_corruption {
        let description =
            corruption.file.as_ref().map_or("lacks a file".into(), |file| format!("has a corrupt file, {file}"));
        let message = format!(
            "the backup's change log {description}: losing the cluster could lose changes since {}",
            dnc_clock::format_rfc3339(corruption.complete_through_ms)
        );
        let fix = "create a full backup in backup.place: dnc backup create LOCATION; then check that storage";
        findings.push(Finding::new(
            Critical,
            reason!("backup_corrupt", complete_through = dnc_clock::format_rfc3339(corruption.complete_through_ms)),
            message,
            fix,
        ));
    } else if let Some(lag_ms) = status.lag_ms(inputs.now_ms).filter(|lag_ms| *lag_ms > MAX_BACKUP_LAG_MS) {
        let detail = problem.map(|detail| format!(" ({detail})")).unwrap_or_default();
        let message = match status.recovery_point_ms {
            Some(ms) => format!(
                "the continuous backup is {} s behind{detail}: losing the cluster would lose the changes since {}",
                lag_ms / 1_000,
                dnc_clock::format_rfc3339(ms)
            ),
            None => format!("the backup location has no usable backup of this cluster{detail}"),
        };
        findings.push(Finding::new(Critical, reason!("backup_lag", seconds = lag_ms / 1_000), message, fix));
    } else if let Some(detail) = problem {
        findings.push(Finding::new(
            Warning,
            reason!("backup_failing"),
            format!("writing to the backup location failed: {detail}"),
            fix,
        ));
    }
    let is_unknown = |id: &&String| u128::from_str_radix(id, 16).is_ok_and(|id| !inputs.catalog.knows_cluster(id));
    let others: Vec<&str> = status.other_clusters.iter().filter(is_unknown).map(String::as_str).collect();
    if !others.is_empty() {
        let message = format!("the backup location also has backups of cluster {}", others.join(", "));
        let fix = "if this cluster replaces that one, restore it before you load anything: dnc backup restore LOCATION --latest --with-keys";
        findings.push(Finding::new(Warning, reason!("other_cluster_backups", cluster_ids = others), message, fix));
    }
    findings
}
