//! No process is open to a network by accident: where more than this machine reaches it, it starts with TLS, and a router also with
//! authentication, or because it is told to do without.

use std::fs::File;
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};
use dnc_data_dir::PROTECTED;

use crate::config::Setting;
use crate::listen::Bound;

/// What a data folder tells of how its process ran.
pub struct History {
    mark: PathBuf,
    is_older: bool,
}

/// Refuses to start a process that lacks some protection at ports that others reach, unless it is told to, by `insecure`, or `goes_on`: it
/// belongs to a cluster that ran like this before there was this rule, which an upgrade must not end. If it may start all the same, gives
/// what is to be logged of that.
pub async fn check(
    ports: &[(Setting, &Bound)],
    lacks: &[&str],
    insecure: bool,
    goes_on: impl Future<Output = bool>,
) -> Result<Option<String>> {
    let ports: Vec<_> = ports.iter().map(|(setting, bound)| (*setting, bound.address)).collect();
    judge(&ports, lacks, insecure, goes_on).await
}

async fn judge(
    ports: &[(Setting, SocketAddr)],
    lacks: &[&str],
    insecure: bool,
    goes_on: impl Future<Output = bool>,
) -> Result<Option<String>> {
    let open = ports.iter().filter(|(_, address)| !address.ip().to_canonical().is_loopback());
    let open: Vec<String> = open.map(|(Setting(key), address)| format!("{address} ({key})")).collect();
    if open.is_empty() || lacks.is_empty() {
        return Ok(None);
    }
    let (open, lacks) = (open.join(" and "), lacks.join(" and no "));
    let fact = format!("anyone who can reach {open} can use this process: it has no {lacks}");
    if insecure {
        return Ok(Some(format!("{fact}, and `insecure` is set")));
    }
    if goes_on.await {
        return Ok(Some(format!(
            "{fact}. It starts only because its cluster already ran this way. Secure the running cluster \
             (docs/security.md), or set `insecure = true` if this is intended"
        )));
    }
    bail!(
        "{fact}. Secure it (docs/security.md) or, if this is intended, set --insecure, \
         DNC_INSECURE=true, or `insecure = true` in the configuration file"
    )
}

// === impl History ===

impl History {
    /// That of a folder which this process holds. `is_older`: it has data, or takes the place of one in an open cluster.
    pub fn of(folder: &Path, is_older: bool) -> History {
        History { mark: folder.join(PROTECTED), is_older }
    }

    /// Whether nothing but `insecure` opens the process, whatever others of its cluster say.
    pub fn is_protected(&self) -> bool {
        self.mark.exists()
    }

    /// Whether the process may have been open to others, as all of release 0.1 could be.
    pub fn may_have_run_open(&self) -> bool {
        self.is_older && !self.is_protected()
    }

    /// Marks a folder that begins closed, or is secured: a lost or changed setting must not open it later. An older one on loopback
    /// gets no mark, since its routers may be open.
    pub fn note(&self, is_open: bool, requires_tls: bool) -> Result<()> {
        let needs_mark = requires_tls || !(self.is_older || is_open);
        if !needs_mark || self.is_protected() {
            return Ok(());
        }
        let folder = self.mark.parent().expect("it was joined to one");
        match File::create(&self.mark).and_then(|mark| mark.sync_all()).and_then(|()| File::open(folder)?.sync_all()) {
            // A server starts on a full disk.
            Err(error) if matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded) => Ok(()),
            made => made.with_context(|| format!("failed to write {}", self.mark.display())),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn judged(address: &str, lacks: &[&str], insecure: bool, goes_on: bool) -> Result<Option<String>> {
        let loopback = (Setting("http_listen"), "127.0.0.1:7480".parse().unwrap());
        let ports = [loopback, (Setting("grpc_listen"), address.parse().unwrap())];
        judge(&ports, lacks, insecure, async { goes_on }).await
    }

    #[tokio::test]
    async fn a_port_that_others_reach_needs_protection_or_a_word() {
        let refused = judged("0.0.0.0:7400", &["TLS", "authentication"], false, false).await.unwrap_err().to_string();
        for part in ["0.0.0.0:7400 (grpc_listen)", "no TLS and no authentication", "docs/security.md", "--insecure"] {
            assert!(refused.contains(part), "{refused}");
        }
        assert!(!refused.contains("http_listen"), "{refused}");
        for (insecure, goes_on) in [(true, false), (false, true)] {
            assert!(judged("10.0.0.1:7400", &["TLS"], insecure, goes_on).await.unwrap().is_some());
        }
    }

    #[tokio::test]
    async fn nothing_is_asked_on_loopback_nor_where_nothing_lacks() {
        for loopback in ["127.0.0.1:1", "127.8.9.1:1", "[::1]:1", "[::ffff:127.0.0.1]:1"] {
            assert_eq!(judged(loopback, &["TLS"], false, false).await.unwrap(), None);
        }
        assert_eq!(judged("[::]:7400", &[], false, false).await.unwrap(), None);
    }

    #[test]
    fn a_folder_that_began_closed_or_was_secured_does_not_count_as_open_later() {
        for (what, is_older, is_open, requires_tls, later) in [
            ("new on loopback", false, false, false, false),
            ("new and secured", false, false, true, false),
            ("new and open", false, true, false, true),
            ("upgraded on loopback", true, false, false, true),
            ("upgraded and open", true, true, false, true),
            ("upgraded and secured", true, false, true, false),
        ] {
            let folder = tempfile::tempdir().unwrap();
            History::of(folder.path(), is_older).note(is_open, requires_tls).unwrap();
            assert_eq!(History::of(folder.path(), true).may_have_run_open(), later, "{what}");
        }
    }
}
