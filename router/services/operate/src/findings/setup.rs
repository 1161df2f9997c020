//! Findings about alerts, and about the unfinished setup of `dnc server`.

use dnc_core::catalog::Catalog;
use dnc_diagnostic::reason;
use dnc_proto::v1;

use super::Finding;
use super::Severity::{Critical, Warning};

const BACKUPS: &str = "in the console, open Backups and alerts";
const RECONNECT: &str =
    "check that the backup location is connected and has free space, or change it under Backups and alerts";

#[derive(Default)]
pub struct Setup {
    /// `None` unless this is `dnc server`.
    pub storage: Option<v1::ServerStorage>,
    pub are_alerts_off: bool,
    pub alert_problems: Vec<String>,
}

impl Setup {
    /// Replaces advice about routers and settings, which `dnc server` manages itself.
    pub(super) fn adapt(&self, finding: &mut Finding, catalog: &Catalog) {
        if self.storage.is_none() {
            return;
        }
        let fix = match finding.reason.code.as_str() {
            "archive_failing" if catalog.audit.awaited_archive.is_some() => {
                finding.message = "the audit log continues once the restore is confirmed".into();
                BACKUPS
            }
            "archive_failing"
            | "archive_unreachable"
            | "backup_location_unreachable"
            | "backup_failing"
            | "backup_lag" => RECONNECT,
            "backup_unverified" if finding.severity == Critical => RECONNECT,
            "backup_missing" | "backup_corrupt" => {
                &format!("a new backup is made automatically; if none appears, {RECONNECT}")
            }
            "certificate_expiring" | "certificate_expired" => {
                "renew the file of --tls-cert; without one, see the server's log"
            }
            _ => return,
        };
        finding.fix = fix.into();
    }

    pub(super) fn findings(&self) -> Vec<Finding> {
        const ALERTS: &str = "in the console, open Backups and alerts, and then Alerts";
        let failing = |problem| {
            Finding::new(
                Warning,
                reason!("alerts_failing"),
                format!("alerts are not being delivered: {problem}"),
                ALERTS,
            )
        };
        let mut findings = Vec::from_iter(self.alert_problems.iter().map(failing));
        let Some(storage) = &self.storage else { return findings };
        let candidates = [
            (!storage.problem.is_empty(), reason!("backup_setup_failed"), storage.problem.as_str(), BACKUPS),
            (
                storage.disconnected,
                reason!("backup_disk_disconnected"),
                "the backup disk is not connected, and the server would not start again without it",
                RECONNECT,
            ),
            (
                storage.on_same_disk,
                reason!("backup_on_same_disk"),
                "backups are not safe yet: they are on the server's own disk, and would be lost with it",
                BACKUPS,
            ),
            (
                !storage.recovery_file_saved,
                reason!("backup_recovery_file_unsaved"),
                "the current recovery file has not been downloaded: backups cannot be restored without it",
                BACKUPS,
            ),
            (
                self.are_alerts_off,
                reason!("alerts_off"),
                "alerts are off: no one is notified before a list expires",
                ALERTS,
            ),
        ];
        let open = candidates.into_iter().filter(|(applies, ..)| *applies);
        findings.extend(open.map(|(_, reason, message, fix)| Finding::new(Warning, reason, message, fix)));
        findings
    }
}
