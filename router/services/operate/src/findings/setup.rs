//! Findings about alerts and TLS files, and about the unfinished setup of `dnc server`.

use dnc_core::catalog::Catalog;
use dnc_diagnostic::reason;
use dnc_proto::v1;
use dnc_standalone::RenewalFailure;

use super::Finding;
use super::Severity::{Critical, Warning};

const BACKUPS: &str = "in the console, open System, and then Backups";
const RECONNECT: &str =
    "check that the backup location is connected and has free space, or change it under System, Backups";
const REPLACED: &str = "use the new server, and keep this one running until the new one has its last opt-outs, or reports \
    them as missing; then shut this one down. To use this one instead, shut the new one down, run dnc backup reinstate \
    here, and import the new one's opt-outs before you call";
/// The terms of a cluster, and what the manager of one server calls them.
const TERMS: [(&str, &str); 10] = [
    ("this router", "the server"),
    ("the routers", "the server"),
    ("the router at", "the server at"),
    ("the cluster", "the server"),
    ("this cluster", "this server"),
    ("by cluster", "by server"),
    ("tls.cert, tls.key and tls.ca", "the certificate and its key"),
    ("backup.place", "the backup location"),
    ("audit.place", "the backup location"),
    ("backup.key_file", "backup.key"),
];
const INSTALL: &str = "install a valid certificate with its key";

fn in_server_terms(text: &str) -> String {
    TERMS.iter().fold(text.into(), |text: String, (old, new)| text.replace(old, new))
}

#[derive(Default)]
pub struct Setup {
    /// `None` unless this is `dnc server`.
    pub storage: Option<v1::ServerStorage>,
    /// Whether its bucket denies access.
    pub is_key_rejected: bool,
    /// When its process started.
    pub started_ms: Option<u64>,
    /// Whether it has only a certificate of its own CA.
    pub is_untrusted: bool,
    /// When it last stopped using a public certificate, or 0.
    pub public_name_removed_ms: u64,
    pub renewal_failure: Option<RenewalFailure>,
    /// Whether the setup link of `dnc server` still works.
    pub is_link_open: bool,
    pub are_alerts_off: bool,
    pub alert_problems: Vec<String>,
    pub reload_problem: Option<String>,
    /// Why clients reject the certificate in use.
    pub certificate_problem: Option<String>,
}

impl Setup {
    /// Replaces advice about routers and settings, which `dnc server` manages itself.
    /// Returns `false` if the finding is only an effect of another.
    pub(super) fn adapt(&self, finding: &mut Finding, catalog: &Catalog) -> bool {
        let Some(storage) = &self.storage else { return true };
        finding.message = in_server_terms(&finding.message);
        finding.fix = finding.fix.replace("LOCATION", &format!("{}/backups", storage.location));
        let cause = finding.reason.params.get("cause").map(ToString::to_string);
        let fix = match finding.reason.code.as_str() {
            "cluster_down" if cause.as_deref() == Some("cluster_replaced") => REPLACED,
            "cluster_down" if cause.as_deref() == Some("restore_unconfirmed") => BACKUPS,
            "archive_failing" if catalog.audit.awaited_archive.is_some() => {
                if catalog.is_restore_unconfirmed() {
                    return false;
                }
                finding.message = "the audit log continues once the restore is finished".into();
                "run dnc backup take-over"
            }
            "archive_failing" if cause.as_deref() != Some("archive_behind") => {
                finding.message = "the audit log cannot be written to the backup location".into();
                RECONNECT
            }
            "replaced_cluster_unreadable" if storage.disconnected => RECONNECT,
            "certificate_expired" if self.certificate_problem.is_some() => return false,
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
            _ => return true,
        };
        finding.fix = fix.into();
        !(storage.disconnected && fix.ends_with(RECONNECT))
    }

    /// Says so if the cause of a finding about the backup location is its key.
    pub(super) fn name_key(&self, finding: &mut Finding) {
        if self.is_key_rejected {
            finding.message.push_str(". The bucket rejects the server's key");
            finding.fix = "in the console, open System, then Backups, and select Change the key".into();
        }
    }

    pub(super) fn findings(&self) -> Vec<Finding> {
        const ALERTS: &str = "in the console, open System, and then Alerts";
        // Reference: Alerts are not being delivered; check their destination.
        let failing = |problem: &String| Finding::new(Warning, reason!("alerts_failing"), problem, ALERTS);
        let mut findings = Vec::from_iter(self.alert_problems.iter().map(failing));
        findings.extend(self.reload_problem.iter().map(|problem| {
            let problem = if self.storage.is_some() { in_server_terms(problem) } else { problem.clone() };
            let message =
                format!("the new certificate is not in use, and must be corrected before a restart: {problem}");
            // Reference: The server's new certificate is not in use; correct it before the next restart.
            Finding::new(Warning, reason!("certificate_not_loaded"), message, INSTALL)
        }));
        findings.extend(self.certificate_problem.iter().map(|problem| {
            let message = format!("browsers and dialers reject the server's certificate: {problem}");
            // Reference: Browsers and dialers reject the server's certificate; install a valid one.
            Finding::new(Critical, reason!("certificate_rejected"), message, INSTALL)
        }));
        findings.extend(self.renewal_failure.iter().map(|RenewalFailure { name, problem, expires_ms }| {
            let (severity, effect) = match expires_ms {
                Some(ms) => (Warning, format!("will reject {name} from {}", dnc_clock::format_rfc3339(*ms))),
                None => (Critical, format!("reject {name}")),
            };
            let message =
                format!("SMS providers and other clients {effect}, because its certificate is not renewed: {problem}");
            let fix = "correct that; the server keeps trying. To try now, open System, and then Certificate";
            // Reference: The certificate of the server's public name cannot be renewed, and the message says why.
            Finding::new(severity, reason!("certificate_renewal_failing"), message, fix)
        }));
        let Some(storage) = &self.storage else { return findings };
        findings.extend(storage.disconnected.then(|| {
            let message = "nothing is backed up or archived, because the backup disk is not connected; after a restart \
                without it, calls would be blocked";
            // Reference: The disk with the backups is not connected; reconnect it.
            Finding::new(Critical, reason!("backup_disk_disconnected"), message, RECONNECT)
        }));
        findings.extend(
            // Reference: The server that this one replaces has changes that the backup lacked, and the message says how
            // to get them.
            (!storage.missing_changes.is_empty())
                .then(|| Finding::new(Critical, reason!("backup_lacked_changes"), &storage.missing_changes, BACKUPS)),
        );
        let candidates = [
            (
                self.is_link_open,
                // Reference: The setup link still works, and anyone who opens it becomes an admin; use it, or let it expire.
                reason!("setup_link_open"),
                "the setup link is open: anyone who can read the server's output can use it to become an admin",
                "open the link and create the first admin, or wait: it expires an hour after it was printed",
            ),
            // Reference: The server cannot use its backup location, and the message says why.
            (!storage.problem.is_empty(), reason!("backup_setup_failed"), storage.problem.as_str(), BACKUPS),
            (
                storage.on_same_disk,
                // Reference: The backups are on the server's own disk, and would be lost with it; choose another
                // location.
                reason!("backup_on_same_disk"),
                "backups are not safe yet: they are on the server's own disk, and would be lost with it",
                BACKUPS,
            ),
            (
                !storage.recovery_file_saved,
                // Reference: The current recovery file has not been downloaded, and backups cannot be restored without
                // it.
                reason!("backup_recovery_file_unsaved"),
                "a restore could fail, because the current recovery file has not been downloaded",
                BACKUPS,
            ),
            (
                self.are_alerts_off,
                reason!("alerts_off"),
                "no one is notified before a list expires, because alerts are off",
                ALERTS,
            ),
        ];
        let open = candidates.into_iter().filter(|(applies, ..)| *applies);
        findings.extend(open.map(|(_, reason, message, fix)| Finding::new(Warning, reason, message, fix)));
        findings
    }
}
