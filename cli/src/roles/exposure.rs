//! Prevents a process from being exposed to the network by accident.
//!
//! A process that listens beyond loopback needs TLS, and a router also needs authentication, unless `insecure` is set.
//! A process or cluster is *open* if it is reachable without those protections.

use std::fs::File;
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};
use dnc_data_dir::PROTECTED_MARKER;

use crate::config::Setting;
use crate::listen::BoundSocket;

/// Tracks, with a marker file in the data directory, whether the process may have been open before.
pub struct ExposureHistory {
    marker: PathBuf,
    is_existing: bool,
}

/// Fails if any of `ports` is not on loopback while there are `missing_protections`.
///
/// There are two exceptions, for which it returns a warning to log: `insecure` is set, or the process
/// `is_grandfathered`. The latter means that its cluster was already open before this check existed, and an upgrade
/// must not take it down.
pub async fn check(
    ports: &[(Setting, &BoundSocket)],
    missing_protections: &[&str],
    insecure: bool,
    is_grandfathered: impl Future<Output = bool>,
) -> Result<Option<String>> {
    let ports: Vec<_> = ports.iter().map(|(setting, bound)| (*setting, bound.address)).collect();
    check_addresses(&ports, missing_protections, insecure, is_grandfathered).await
}

async fn check_addresses(
    ports: &[(Setting, SocketAddr)],
    missing_protections: &[&str],
    insecure: bool,
    is_grandfathered: impl Future<Output = bool>,
) -> Result<Option<String>> {
    let exposed = ports.iter().filter(|(_, address)| !address.ip().to_canonical().is_loopback());
    let exposed: Vec<String> = exposed.map(|(Setting(key), address)| format!("{address} ({key})")).collect();
    if exposed.is_empty() || missing_protections.is_empty() {
        return Ok(None);
    }
    let (exposed, missing_protections) = (exposed.join(" and "), missing_protections.join(" and no "));
    let problem = format!("anyone who can reach {exposed} can use this process: it has no {missing_protections}");
    if insecure {
        return Ok(Some(format!("{problem}, and `insecure` is set")));
    }
    if is_grandfathered.await {
        return Ok(Some(format!(
            "{problem}. It starts only because its cluster already ran this way. Secure the running cluster \
             (docs/security.md), or set `insecure = true` if this is intended"
        )));
    }
    bail!(
        "{problem}. Secure it (docs/security.md) or, if this is intended, set --insecure, \
         DNC_INSECURE=true, or `insecure = true` in the configuration file"
    )
}

// === impl ExposureHistory ===

impl ExposureHistory {
    /// Returns the history of a data directory that this process has locked. `is_existing` means that it already has
    /// data, or that it replaces a directory in an open cluster.
    pub fn new(dir: &Path, is_existing: bool) -> ExposureHistory {
        ExposureHistory { marker: dir.join(PROTECTED_MARKER), is_existing }
    }

    /// Whether the directory is marked as protected. If so, only `insecure` can open the process, regardless of what
    /// its peers report.
    pub fn is_protected(&self) -> bool {
        self.marker.exists()
    }

    /// Whether the process may have been open before, as any process of release 0.1 could be.
    pub fn may_have_run_unprotected(&self) -> bool {
        self.is_existing && !self.is_protected()
    }

    /// Marks the directory as protected if it is new and not open, or if it requires TLS, so that a lost or changed
    /// setting cannot open it later. An existing directory on loopback is not marked, because its cluster's routers may
    /// be open.
    pub fn record(&self, is_open: bool, requires_tls: bool) -> Result<()> {
        let needs_marker = requires_tls || !(self.is_existing || is_open);
        if !needs_marker || self.is_protected() {
            return Ok(());
        }
        let dir = self.marker.parent().expect("the marker is inside the data directory");
        match File::create(&self.marker).and_then(|marker| marker.sync_all()).and_then(|()| File::open(dir)?.sync_all())
        {
            // A server must be able to start on a full disk.
            Err(error) if matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded) => Ok(()),
            result => result.with_context(|| format!("failed to write {}", self.marker.display())),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn check_address(
        address: &str,
        missing_protections: &[&str],
        insecure: bool,
        is_grandfathered: bool,
    ) -> Result<Option<String>> {
        let loopback = (Setting("http_listen"), "127.0.0.1:7480".parse().unwrap());
        let ports = [loopback, (Setting("grpc_listen"), address.parse().unwrap())];
        check_addresses(&ports, missing_protections, insecure, async { is_grandfathered }).await
    }

    #[tokio::test]
    async fn exposed_port_needs_protection_or_an_exception() {
        let error =
            check_address("0.0.0.0:7400", &["TLS", "authentication"], false, false).await.unwrap_err().to_string();
        for part in ["0.0.0.0:7400 (grpc_listen)", "no TLS and no authentication", "docs/security.md", "--insecure"] {
            assert!(error.contains(part), "{error}");
        }
        assert!(!error.contains("http_listen"), "{error}");
        for (insecure, is_grandfathered) in [(true, false), (false, true)] {
            assert!(check_address("10.0.0.1:7400", &["TLS"], insecure, is_grandfathered).await.unwrap().is_some());
        }
    }

    #[tokio::test]
    async fn loopback_and_protected_ports_pass() {
        for loopback in ["127.0.0.1:1", "127.8.9.1:1", "[::1]:1", "[::ffff:127.0.0.1]:1"] {
            assert_eq!(check_address(loopback, &["TLS"], false, false).await.unwrap(), None);
        }
        assert_eq!(check_address("[::]:7400", &[], false, false).await.unwrap(), None);
    }

    #[test]
    fn protected_directory_is_not_grandfathered() {
        for (case, is_existing, is_open, requires_tls, may_open_later) in [
            ("new on loopback", false, false, false, false),
            ("new and secured", false, false, true, false),
            ("new and open", false, true, false, true),
            ("upgraded on loopback", true, false, false, true),
            ("upgraded and open", true, true, false, true),
            ("upgraded and secured", true, false, true, false),
        ] {
            let dir = tempfile::tempdir().unwrap();
            ExposureHistory::new(dir.path(), is_existing).record(is_open, requires_tls).unwrap();
            assert_eq!(
                ExposureHistory::new(dir.path(), /* is_existing */ true).may_have_run_unprotected(),
                may_open_later,
                "{case}"
            );
        }
    }
}
