//! Findings about disks that are about to fill up.

use dnc_diagnostic::reason;

use super::Severity::Warning;
use super::{Finding, FindingInputs};

const GIB: u64 = 1 << 30;

/// 15% of the disk, but 2 to 5 GiB: the upper limit keeps a large disk quiet while it has room for years.
fn is_low(usable_bytes: u64, total_bytes: u64) -> bool {
    usable_bytes < (total_bytes / 100 * 15).clamp(2 * GIB, 5 * GIB)
}

/// Rounds up to a power of 2, so that an acknowledged warning returns whenever the space has halved.
fn less_than(bytes: u64) -> String {
    match (bytes >> 20).saturating_add(1).next_power_of_two() {
        mib @ ..1_024 => format!("{mib} MiB"),
        mib => format!("{} GiB", mib >> 10),
    }
}

pub fn all(inputs: &FindingInputs<'_>) -> Vec<Finding> {
    let storage = inputs.setup.storage.as_ref();
    let node_disks = inputs.members.iter().filter_map(|member| {
        let (node, usable, total) = (member.id?, member.disk_usable_bytes?, member.disk_bytes?);
        // A disk that is full has its own finding.
        let left = (usable > 0 && is_low(usable, total)).then(|| less_than(usable))?;
        let message = match storage {
            Some(_) => format!("opt-outs will be refused when the disk is full, and less than {left} is usable"),
            None => format!("node {node} will become read-only when its disk is full, and less than {left} is usable"),
        };
        // Reference: A node's disk is almost full; free up space, or enlarge it.
        Some(Finding::new(Warning, reason!("disk_low", node, left), message, "free up disk space, or enlarge the disk"))
    });
    // The three nodes that a server keeps from `dnc dev` share its disk.
    let mut findings = Vec::from_iter(node_disks.take(if storage.is_some() { 1 } else { usize::MAX }));
    let backup_disk = storage.and_then(|storage| storage.free_bytes.zip(storage.total_bytes));
    findings.extend(backup_disk.filter(|(free, total)| is_low(*free, *total)).map(|(free, _)| {
        let left = less_than(free);
        let message = format!("backups will stop when the backup disk is full, and less than {left} is left");
        let fix = "free up space there, or change the location under System, Backups";
        // Reference: The disk with the backups is almost full; free up space, or change the location.
        Finding::new(Warning, reason!("backup_disk_low", left), message, fix)
    }));
    findings
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disk_is_low_at_15_percent_within_2_to_5_gib() {
        for (total_gib, last_low_mib) in [(3, 2_047), (20, 3_071), (2_000, 5_119)] {
            assert_eq!([0, 1].map(|more| is_low((last_low_mib + more) << 20, total_gib * GIB)), [true, false]);
        }
        assert_eq!([34 << 20, GIB].map(less_than), ["64 MiB", "2 GiB"]);
    }
}
