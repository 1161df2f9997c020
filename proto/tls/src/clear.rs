//! Clear connections of a process that has certificates: while a cluster goes from clear to secured, its processes speak both, and
//! count what is still clear.

use std::net::SocketAddr;

use metrics::Gauge;
use serde::{Deserialize, Serialize};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::accept::Port;
use crate::{HANDSHAKE, Shared};

/// A TLS connection begins with this byte: a record of a handshake. HTTP and check channels begin with letters.
const HANDSHAKE_RECORD: u8 = 0x16;

/// Whether a process that has certificates speaks with those who do not use TLS.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Mode {
    /// It does not.
    #[default]
    Required,
    /// It does, until all have certificates. Whoever shows none is believed, as in a clear cluster.
    Permitted,
}

/// Who is at the other end of a clear connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Other {
    /// A caller of a router.
    Caller,
    /// Another process of the cluster.
    Process,
}

/// A clear connection that is to become a secured one. It is counted for as long as it is open.
pub(crate) struct Counted(Gauge);

/// Starts the metrics that alerts use at zero, so that their first increase is visible.
pub(crate) fn initialize() {
    for other in [Other::Caller, Other::Process] {
        metrics::gauge!("dnc_clear_connections", "with" => other.word()).increment(0.0);
        metrics::counter!("dnc_clear_connections_total", "with" => other.word()).increment(0);
    }
}

/// Whether whoever has connected begins to speak TLS; none if he has left.
pub(crate) async fn begins_tls(socket: &TcpStream) -> Option<bool> {
    let mut first = [0];
    match timeout(HANDSHAKE, socket.peek(&mut first)).await {
        Ok(Ok(1)) => Some(first[0] == HANDSHAKE_RECORD),
        Ok(_) => None,
        // With TLS he would have spoken first, and at once.
        Err(_) => Some(false),
    }
}

// === impl Other ===

impl Other {
    pub(crate) fn at(port: Port) -> Other {
        match port {
            Port::Only(_) | Port::Internal(_) => Other::Process,
            Port::Grpc | Port::Http => Other::Caller,
        }
    }

    fn word(self) -> &'static str {
        match self {
            Other::Caller => "callers",
            Other::Process => "processes",
        }
    }
}

// === impl Counted ===

impl Counted {
    pub(crate) fn new(other: Other) -> Counted {
        metrics::counter!("dnc_clear_connections_total", "with" => other.word()).increment(1);
        let gauge = metrics::gauge!("dnc_clear_connections", "with" => other.word());
        gauge.increment(1.0);
        Counted(gauge)
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        self.0.decrement(1.0);
    }
}

// === impl Shared ===

impl Shared {
    /// Names who still connects in the clear, now and then, to whoever wants to secure the cluster.
    pub(crate) fn tell_clear(&self, from: Option<SocketAddr>, other: Other) {
        let host = from.map_or_else(|| "an unknown host".into(), |from| from.ip().to_string());
        let who = match other {
            Other::Caller => "a client",
            Other::Process => "a cluster process",
        };
        self.clear.say(&format!("{who} at {host} connected in plaintext, which tls.mode = \"required\" will reject"));
    }
}
