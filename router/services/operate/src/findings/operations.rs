//! Findings (issues that need attention) about the cluster, its certificates and the audit archive, whose storage location
//! is the setting `audit.place`. Only cluster-wide keys see the details.

use dnc_audit::archive::GapCounts;
use dnc_clock::DAY_MS;
use dnc_diagnostic::reason;
use dnc_proto::v1;

use super::Severity::{Critical, Info, Warning};
use super::{Finding, FindingInputs, backups, causes, disks};

/// How long before its expiry a certificate is reported.
const CERTIFICATE_NOTICE_MS: u64 = 7 * DAY_MS;
/// Twice the longest interval of the archiver.
const MAX_ARCHIVE_LAG_MS: i64 = 600_000;
/// A minute more than the usual interval of the archiver.
const MAX_BRIEF_LAG_MS: i64 = 90_000;
/// A gap up to this long is a crash and a prompt restart, or the time that the log takes to notice a crash.
const MAX_SHORT_GAP_MS: u64 = 300_000;
/// The parameters that say which member of the cluster has a problem.
pub const MEMBER_PARAMS: [&str; 2] = ["node", "voter"];

pub fn all(inputs: &FindingInputs<'_>) -> Vec<Finding> {
    let problem = |problem: &v1::ClusterProblem| {
        let (severity, mut reason) = match problem.severity.as_str() {
            // Reference: The cluster has an outage, so some checks return UNKNOWN and some changes may fail.
            "down" => (Critical, reason!("cluster_down", cause = problem.code)),
            // Reference: The cluster is serving, but has a problem that needs attention, whose code is in `cause`.
            "degraded" => (Critical, reason!("cluster_degraded", cause = problem.code)),
            // Reference: The cluster has a condition that is not urgent, whose code is in `cause`.
            _ => (Info, reason!("cluster_notice", cause = problem.code)),
        };
        for name in MEMBER_PARAMS {
            reason.params.extend(problem.params.get(name).map(|member| (name.to_owned(), member.clone())));
        }
        Finding::new(severity, reason, &problem.what, &problem.advice)
    };
    let mut findings: Vec<Finding> =
        backups::search_obstacle(inputs.backup).into_iter().chain(inputs.problems.iter().map(problem)).collect();
    let running = inputs.members.iter().filter(|member| member.silent_s.is_none());
    findings.extend(running.filter_map(|member| certificate_expiry(member, inputs.now_ms)));
    findings.extend(inputs.members.iter().filter_map(silent_router));
    findings.extend(disks::all(inputs));
    findings.extend(inputs.audit.and_then(|status| archive_finding(status, inputs.now_ms)));
    findings.extend(gap_findings(inputs));
    findings.extend(backups::all(inputs));
    findings.retain_mut(|finding| inputs.setup.adapt(finding, inputs.catalog));
    findings.extend(inputs.setup.findings());
    if inputs.setup.storage.is_some() {
        causes::keep_only_causes(&mut findings);
        findings
            .iter_mut()
            .filter(|finding| causes::is_about_location(finding))
            .for_each(|it| inputs.setup.name_key(it));
    }
    findings
}

/// Reports an outage without any details, which is all that a tenant may see of the cluster's problems.
pub fn outage(inputs: &FindingInputs<'_>) -> Option<Finding> {
    inputs.problems.iter().any(|problem| problem.severity == "down").then(|| {
        let message = "the service has an outage: some checks return UNKNOWN, and some changes may fail";
        Finding::new(Critical, reason!("cluster_down"), message, "contact the operator of the service")
    })
}

fn silent_router(member: &v1::ClusterMember) -> Option<Finding> {
    let (seconds, address) = (member.silent_s?, &member.address);
    let since = if seconds < 120 { format!("{seconds} seconds") } else { format!("{} minutes", seconds / 60) };
    let message = format!(
        "clients may be unable to use the router at {address}, because it went silent {since} ago without a shutdown"
    );
    let fix = "restart it, or check its network; if another router has replaced it, acknowledge this warning";
    // Reference: A router lost contact with the cluster without shutting down; restart it, or check its network.
    Some(Finding::new(Warning, reason!("router_silent", seconds), message, fix).with_subject(None, address))
}

fn certificate_expiry(member: &v1::ClusterMember, now_ms: u64) -> Option<Finding> {
    let expires_ms = u64::try_from(member.certificate_ends_at.as_ref()?.seconds).ok()? * 1_000;
    let (severity, reason, verb) = match expires_ms.checked_sub(now_ms) {
        // Reference: The TLS certificate of a process has expired; renew it.
        None => (Critical, reason!("certificate_expired", address = member.address), "expired"),
        Some(..CERTIFICATE_NOTICE_MS) => (
            Warning,
            // Reference: The TLS certificate of a process expires soon; renew it.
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
    let lag_ms = archived_ms.ok().map(|ms| now_ms as i64 - ms);
    let is_behind = lag_ms > Some(MAX_ARCHIVE_LAG_MS);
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
    let fix = "check the routers' audit settings and their access to the archive: dnc audit status";
    // Records queue safely during a short failure of the storage.
    let is_brief = cause == "archive_unreachable" && lag_ms.is_some_and(|ms| ms <= MAX_BRIEF_LAG_MS);
    let severity = if is_brief { Warning } else { Critical };
    // Reference: Audit records are not being archived; check the routers' audit settings and their access to the
    // archive.
    Some(Finding::new(severity, reason!("archive_failing", cause), message, fix))
}

fn gap_findings(inputs: &FindingInputs<'_>) -> Vec<Finding> {
    let Some(GapCounts { dropped_records: records, other_gaps }) = &inputs.audit_gaps else {
        let has_log = inputs.audit.is_some_and(|status| status.entries > 0 && status.problem.is_empty());
        let message = "this router could not check the audit log for gaps";
        let fix = "run dnc audit verify against a router that has the archive";
        // Reference: The audit log could not be checked for recent gaps; verify it through a router that has the
        // archive.
        return Vec::from_iter(has_log.then(|| Finding::new(Info, reason!("audit_gaps_unknown"), message, fix)));
    };
    let dropped = (*records > 0).then(|| {
        let message =
            format!("{records} audit records were dropped in the last 24 hours, so those checks have no evidence");
        let fix =
            "find the times with dnc audit verify, and scrub those leads again; add capacity, or use strict recording";
        // Reference: Routers dropped audit records of checks; scrub those leads again, and add capacity or use strict
        // recording.
        Finding::new(Warning, reason!("audit_records_dropped", records = *records), message, fix)
    });
    let gaps = other_gaps.iter().map(|(router, times)| {
        // The process of a single server was gone by the time this one started.
        let restarted_ms = inputs.setup.started_ms.filter(|ms| !router.is_empty() && times.contains(ms));
        (router, *times.start(), restarted_ms.unwrap_or(*times.end()))
    });
    let longest = gaps.max_by_key(|(_, from_ms, to_ms)| to_ms - from_ms);
    let missing = longest.map(|(router, from_ms, to_ms)| {
        let [from, to] = [from_ms, to_ms + 999].map(|ms| dnc_clock::format_rfc3339(ms / 1_000 * 1_000));
        let cause = match (router.is_empty(), inputs.setup.storage.is_some()) {
            (true, _) => "the audit log has a gap from a restore or an outage".into(),
            (false, true) => "the server stopped without a shutdown".into(),
            (false, false) => format!("the router {router} stopped reporting, or its records were lost"),
        };
        let gaps = other_gaps.len();
        let others =
            if gaps > 1 { format!(" (the longest of {gaps} gaps in the last 24 hours)") } else { String::new() };
        let period = if from_ms == 0 { format!("before {to}") } else { format!("from {from} to {to}") };
        let message = format!("checks and changes {period} may have no evidence, because {cause}{others}");
        let fix = "if you scrubbed leads in that time, scrub them again; otherwise, nothing";
        let severity = if to_ms - from_ms > MAX_SHORT_GAP_MS { Warning } else { Info };
        // Reference: A crash, outage or restore left a gap in the audit log in the last 24 hours; scrub the leads of
        // that time again.
        Finding::new(severity, reason!("audit_records_missing", gaps, from, to), message, fix)
    });
    dropped.into_iter().chain(missing).collect()
}
