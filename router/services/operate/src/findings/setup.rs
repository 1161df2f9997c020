//! Findings about alerts, and about the unfinished setup of `dnc server`.

use dnc_diagnostic::reason;
use dnc_proto::v1;

use super::Finding;
use super::Severity::Warning;

#[derive(Default)]
pub struct Setup {
    /// `None` unless this is `dnc server`.
    pub storage: Option<v1::ServerStorage>,
    pub are_alerts_off: bool,
    pub alert_problems: Vec<String>,
}

impl Setup {
    pub(super) fn findings(&self) -> Vec<Finding> {
        const BACKUPS: &str = "in the console, open Backups and alerts";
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
