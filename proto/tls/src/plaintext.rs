//! Plaintext connections of a process that has certificates. While a cluster migrates to TLS, its processes support
//! both, and count the connections that are still plaintext.

use std::net::SocketAddr;

use metrics::Gauge;
use serde::{Deserialize, Serialize};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::accept::PortKind;
use crate::{HANDSHAKE_TIMEOUT, Shared};

/// The first byte of a TLS connection: the handshake record type. HTTP and the router-to-node check protocol start with
/// letters.
const HANDSHAKE_RECORD: u8 = 0x16;

/// Whether a process that has certificates also communicates with peers that do not use TLS.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum TlsMode {
    /// All connections must use TLS.
    #[default]
    Required,
    /// Plaintext is allowed, for use until every process has a certificate. Plaintext peers are trusted without
    /// authentication, as in a cluster without TLS.
    Permitted,
}

/// The kind of peer on a plaintext connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PeerKind {
    /// An API client of a router.
    Client,
    /// Another process of the cluster.
    Process,
}

/// Counts a plaintext connection in the metrics until it is dropped.
pub(crate) struct PlaintextGuard(Gauge);

/// Starts the metrics that alerts use at zero, so that their first increase is visible. In their names and labels,
/// `clear` means plaintext, and `callers` are API clients.
pub(crate) fn init_metrics() {
    for kind in [PeerKind::Client, PeerKind::Process] {
        metrics::gauge!("dnc_clear_connections", "with" => kind.label()).increment(0.0);
        metrics::counter!("dnc_clear_connections_total", "with" => kind.label()).increment(0);
    }
}

/// Peeks at the first byte to detect a TLS handshake. Returns `None` if the peer has disconnected.
pub(crate) async fn detect_tls(socket: &TcpStream) -> Option<bool> {
    let mut first = [0];
    match timeout(HANDSHAKE_TIMEOUT, socket.peek(&mut first)).await {
        Ok(Ok(1)) => Some(first[0] == HANDSHAKE_RECORD),
        Ok(_) => None,
        // A TLS client would have sent its first message immediately.
        Err(_) => Some(false),
    }
}

// === impl PeerKind ===

impl PeerKind {
    pub(crate) fn for_port(port: PortKind) -> PeerKind {
        match port {
            PortKind::InternalSingleRole(_) | PortKind::Internal(_) => PeerKind::Process,
            PortKind::Grpc | PortKind::Http => PeerKind::Client,
        }
    }

    fn label(self) -> &'static str {
        match self {
            PeerKind::Client => "callers",
            PeerKind::Process => "processes",
        }
    }
}

// === impl PlaintextGuard ===

impl PlaintextGuard {
    pub(crate) fn new(kind: PeerKind) -> PlaintextGuard {
        metrics::counter!("dnc_clear_connections_total", "with" => kind.label()).increment(1);
        let gauge = metrics::gauge!("dnc_clear_connections", "with" => kind.label());
        gauge.increment(1.0);
        PlaintextGuard(gauge)
    }
}

impl Drop for PlaintextGuard {
    fn drop(&mut self) {
        self.0.decrement(1.0);
    }
}

// === impl Shared ===

impl Shared {
    /// Logs a rate-limited warning, so that operators can find the peers that still use plaintext.
    pub(crate) fn warn_plaintext(&self, remote: Option<SocketAddr>, kind: PeerKind) {
        let host = remote.map_or_else(|| "an unknown host".into(), |remote| remote.ip().to_string());
        let peer = match kind {
            PeerKind::Client => "a client",
            PeerKind::Process => "a cluster process",
        };
        self.plaintext_log
            .warn(&format!("{peer} at {host} connected in plaintext, which tls.mode = \"required\" will reject"));
    }
}
