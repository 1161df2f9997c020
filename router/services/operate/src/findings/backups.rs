//! Findings (issues that need attention) about the backup location, which is the setting `backup.place`, and about the
//! other clusters that have data there.

use dnc_backup::{BackupStatus, Damage, Integrity, ReplacedCluster, SearchObstacle};
use dnc_clock::{DAY_MS, format_rfc3339};
use dnc_diagnostic::reason;

use super::Severity::{Critical, Warning};
use super::{Finding, FindingInputs};

/// The longest acceptable backup lag, which is the window of changes that would be lost with the cluster.
const MAX_LAG_MS: u64 = 60_000;
const CHECK_ACCESS: &str = "check that the routers can read and write backup.place, and that every shard has a quorum";

pub fn all(inputs: &FindingInputs<'_>) -> Vec<Finding> {
    let status = inputs.backup;
    if !status.is_configured {
        let message = "automatic backups are off: if no other router makes them, losing the cluster loses all opt-outs";
        let fix = "set backup.place on the routers (dnc dev: --backup-location)";
        return vec![Finding::new(Warning, reason!("backup_off"), message, fix)];
    }
    let findings = [
        lost_key(status),
        // These often have one cause. The most severe one is reported.
        [damage(status), lag(status, inputs.now_ms), unverified(status)]
            .into_iter()
            .flatten()
            .min_by_key(|finding| finding.severity),
        past_damage(status, inputs.now_ms),
        failed_replay(inputs),
        other_clusters(inputs),
    ];
    let replaced = status.replaced.iter().filter_map(|(id, cluster)| replaced_cluster(*id, *cluster));
    findings.into_iter().flatten().chain(replaced).collect()
}

/// Reports an empty cluster that cannot tell whether it replaces a lost one.
pub fn search_obstacle(status: &BackupStatus) -> Option<Finding> {
    let (reason, obstacle, fix) = match status.search_obstacle.as_ref()? {
        SearchObstacle::Archive => (
            reason!("archive_unreachable"),
            "open its audit archive".into(),
            "make audit.place readable and writable (see the router's log)",
        ),
        SearchObstacle::Location(error) => (
            reason!("backup_location_unreachable"),
            format!("read its backup location ({error})"),
            "make backup.place readable",
        ),
    };
    let message = format!(
        "this cluster is empty and cannot {obstacle}, so it cannot tell whether it replaces a lost cluster: the router is \
         not ready, and rejects lists and settings"
    );
    Some(Finding::new(Critical, reason, message, fix))
}

fn lost_key(status: &BackupStatus) -> Option<Finding> {
    // A key file that cannot be read has its own finding, and no key to confirm.
    let is_readable = !matches!(status.integrity, Integrity::Damaged { damage: Damage::KeyFile(_), .. });
    let key = status.lost_key.as_ref().filter(|_| is_readable)?;
    let message = format!(
        "backup.key_file no longer has key {key}: older backups need that key, and newer ones cannot be restored with \
         the copy of the file that you saved"
    );
    let fix = "put the old key back in the file; or save the new file apart from the cluster, then run: dnc backup confirm-key";
    // Reference: `backup.key_file` no longer has the key that was saved; put the old key back, or save and confirm the
    // new file.
    Some(Finding::new(Critical, reason!("backup_key_changed", key), message, fix))
}

/// The last error of the change log, of a scheduled backup or of the copy of lead lists, in parentheses.
fn cause(status: &BackupStatus) -> String {
    let problem = status.log_problem.as_ref().or(status.backup_problem.as_ref()).or(status.lead_list_problem.as_ref());
    problem.map(|problem| format!(" ({problem})")).unwrap_or_default()
}

fn damage(status: &BackupStatus) -> Option<Finding> {
    let Integrity::Damaged { damage, .. } = &status.integrity else { return None };
    let (reason, effect) = match damage {
        // Reference: The backup location has no backup of this cluster, so losing the cluster would lose all opt-outs;
        // create one.
        Damage::NoBackup => (reason!("backup_missing"), "losing the cluster would lose all opt-outs".into()),
        Damage::File { file, .. } => (reason!("backup_corrupt", file), "it cannot be restored".into()),
        Damage::MissingKey(key) => (reason!("backup_key_missing", key), "this router cannot restore it".into()),
        Damage::KeyFile(_) => {
            let message = format!("{damage}: this router can neither write nor restore backups");
            return Some(Finding::new(
                Critical,
                reason!("invalid_key_file"),
                message,
                "put your saved copy of backup.key_file back",
            ));
        }
        Damage::List(registry) => (reason!("backup_corrupt", registry), "a restore would lack that list".into()),
        Damage::Log(corruption) => {
            let complete_through = format_rfc3339(corruption.complete_through_ms);
            (
                reason!("backup_corrupt", complete_through),
                format!("losing the cluster could lose changes since {complete_through}"),
            )
        }
    };
    let fix = format!(
        "the routers create a new full backup automatically, after any restore; if none appears, {CHECK_ACCESS}"
    );
    Some(Finding::new(Critical, reason, format!("{damage}{}: {effect}", cause(status)), fix))
}

fn lag(status: &BackupStatus, now_ms: u64) -> Option<Finding> {
    let cause = cause(status);
    let Some(seconds) = status.lag_ms(now_ms).filter(|lag_ms| *lag_ms > MAX_LAG_MS).map(|lag_ms| lag_ms / 1_000) else {
        // A router that has never read the log does not know how far behind it is.
        let is_unknown = status.expected_since_ms.is_some() && status.recovery_point_ms.is_none();
        let (severity, message) = match is_unknown {
            true => (Critical, format!("this router has not been able to read the backup since it started{cause}")),
            false => (Warning, format!("backups are delayed by a failure{cause}")),
        };
        // Reference: Backups are failing; check the router's access to the backup location.
        return (!cause.is_empty()).then(|| Finding::new(severity, reason!("backup_failing"), message, CHECK_ACCESS));
    };
    let message = match status.recovery_point_ms {
        Some(ms) => format!(
            "losing the cluster would lose the changes since {}, because the continuous backup is {seconds} s behind{cause}",
            format_rfc3339(ms)
        ),
        None if status.log_problem.is_some() => format!("changes are not being backed up{cause}"),
        None => format!("the backup location has no usable backup of this cluster{cause}"),
    };
    // Reference: The backup is behind, so losing the cluster would lose recent changes; check the backup location.
    Some(Finding::new(Critical, reason!("backup_lag", seconds), message, CHECK_ACCESS))
}

/// A single failure to read is only a warning, because object storage has occasional errors.
fn unverified(status: &BackupStatus) -> Option<Finding> {
    let (severity, detail, fix) = match &status.integrity {
        Integrity::Unchecked if status.expected_since_ms.is_some() => {
            (Warning, "it is still reading it", "wait a minute")
        }
        Integrity::Unreadable { reason, failures: 1 } => (Warning, reason.as_str(), CHECK_ACCESS),
        Integrity::Unreadable { reason, .. } => (Critical, reason.as_str(), CHECK_ACCESS),
        _ => return None,
    };
    let message = format!("this router has not verified that the backup can be restored: {detail}");
    // Reference: The router has not verified that the backup can be restored.
    Some(Finding::new(severity, reason!("backup_unverified"), message, fix))
}

fn past_damage(status: &BackupStatus, now_ms: u64) -> Option<Finding> {
    let is_recent = |(_, at_ms): &&(Damage, u64)| now_ms.abs_diff(*at_ms) < DAY_MS;
    let (damage, at_ms) = status.last_damage.as_ref().filter(is_recent)?;
    matches!(status.integrity, Integrity::Intact).then(|| {
        let found_at = format_rfc3339(*at_ms);
        let message = format!("the backup can be restored again, but at {found_at} it could not: {damage}");
        Finding::new(
            Warning,
            // Reference: A backup was recently found damaged; find out what changes files in the backup location.
            reason!("backup_was_damaged", found_at),
            message,
            "find out what changes files in backup.place",
        )
    })
}

fn failed_replay(inputs: &FindingInputs<'_>) -> Option<Finding> {
    let problem = inputs.catalog.recoveries.awaiting_replay().and(inputs.backup.replay_problem.as_ref())?;
    let message = format!("failed to replay the change log on the recovered shards: {problem}");
    // Reference: The change log cannot be replayed on the recovered shards; check the router's access to the backup
    // location.
    Some(Finding::new(Critical, reason!("recovery_replay_failing"), message, CHECK_ACCESS))
}

fn replaced_cluster(id: u128, cluster: ReplacedCluster) -> Option<Finding> {
    let ReplacedCluster { is_serving, is_reinstated, is_unreadable, missing_changes } = cluster;
    let cluster_id = format!("{id:032x}");
    if is_serving {
        let message =
            format!("cluster {cluster_id}, which this one replaces, is serving: each lacks the other's new opt-outs");
        let fix = format!(
            "stop it, and bring its changes here: dnc backup restore LOCATION --latest --cluster {cluster_id} --replaces; or, \
             if both are meant to serve, run that with --copy instead"
        );
        // Reference: The cluster that this one replaces is still serving; stop it, and restore its latest changes here.
        return Some(Finding::new(Critical, reason!("replaced_cluster_serving", cluster_id), message, fix));
    }
    if is_unreadable && missing_changes == 0 {
        let message = format!(
            "cannot read the change log of cluster {cluster_id}, which this one replaces: it may be serving, or have opt-outs \
             that are missing here"
        );
        let fix = format!(
            "check that the routers can read changes-{cluster_id} in backup.place; if its head.json is damaged, run dnc backup \
             restore LOCATION --latest --cluster {cluster_id}, and then delete that file"
        );
        return Some(Finding::new(Warning, reason!("replaced_cluster_unreadable", cluster_id), message, fix));
    }
    if is_reinstated && missing_changes == 0 {
        let message = format!(
            "cluster {cluster_id}, which this one replaces, was reinstated: if it starts, it serves without the opt-outs that \
             were added here"
        );
        let fix = format!("mark it again: dnc backup restore LOCATION --latest --cluster {cluster_id} --replaces");
        // Reference: The cluster that this one replaces is no longer marked as replaced; mark it again.
        return Some(Finding::new(Warning, reason!("replaced_cluster_reinstated", cluster_id), message, fix));
    }
    (missing_changes > 0).then(|| {
        let message = format!(
            "cluster {cluster_id}, which this one replaces, has logged {missing_changes} changes of opt-outs and exemptions \
             that were not restored here"
        );
        let fix = format!("bring them here: dnc backup restore LOCATION --latest --cluster {cluster_id}");
        Finding::new(Critical, reason!("changes_not_restored", cluster_id, changes = missing_changes), message, fix)
    })
}

fn other_clusters(inputs: &FindingInputs<'_>) -> Option<Finding> {
    let is_unknown = |id: &&String| u128::from_str_radix(id, 16).is_ok_and(|id| !inputs.catalog.knows_cluster(id));
    let others: Vec<&str> = inputs.backup.other_clusters.iter().filter(is_unknown).map(String::as_str).collect();
    (!others.is_empty()).then(|| {
        let message = format!("the backup location also has backups of cluster {}", others.join(", "));
        let fix = "nothing, if the clusters share the location; if this one replaces that one, restore that one's backup into \
            a new cluster, and import this one's opt-outs there";
        // Reference: The backup location also has backups of other clusters, whose opt-outs may be missing here.
        Finding::new(Warning, reason!("other_cluster_backups", cluster_ids = others), message, fix)
    })
}
