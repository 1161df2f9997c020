//! Node configuration.

use std::path::PathBuf;

use dnc_consensus::{DiskOptions, HostOptions};
use dnc_tls::Tls;
use serde::{Deserialize, Serialize};

/// Settings of a node.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Options {
    /// Directory for all of the node's data.
    pub data_dir: PathBuf,
    /// `host:port` at which routers reach this node.
    pub advertise: String,
    /// `host:port` at which other nodes reach this node for Raft traffic.
    pub advertise_raft: String,
    /// Failure zone: replicas of a shard are spread over zones.
    pub zone: String,
    /// Service addresses of the meta voters, each `host:port`.
    pub meta: Vec<String>,
    /// Maximum number of router requests in flight. Further requests are rejected with RESOURCE_EXHAUSTED.
    pub max_in_flight: usize,
    /// Thresholds for a full or stalled disk, at which the node transfers its leaderships and stops writing.
    pub disk: DiskOptions,
    /// Interval and rate of the checksum scan that detects corruption.
    pub scrub: ScrubOptions,
    /// Raft timeouts and limits.
    pub raft: HostOptions,
    /// Whether the whole cluster runs in this process, which stops its router before its nodes.
    #[serde(skip)]
    pub is_one_process: bool,
}

/// Settings of the background checksum scan, which finds corrupt data before a request needs it.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ScrubOptions {
    /// Seconds from the end of one scan to the start of the next; 0 disables scans. The first scan starts at a random
    /// time within the interval.
    pub interval_s: u64,
    /// Maximum read rate, in MiB per second.
    pub mib_per_s: u64,
}

/// The node's listening sockets. The caller binds them, so it handles the error if a port is in use.
#[derive(Debug)]
pub struct Listeners {
    /// For routers.
    pub service: std::net::TcpListener,
    /// For Raft traffic from other nodes.
    pub raft: std::net::TcpListener,
    /// TLS configuration for both listeners and for outgoing connections.
    pub tls: Tls,
}

// === impl Options ===

impl Default for Options {
    fn default() -> Self {
        Options {
            data_dir: PathBuf::from("data/node"),
            advertise: String::new(),
            advertise_raft: String::new(),
            zone: String::new(),
            meta: Vec::new(),
            max_in_flight: 4_096,
            disk: DiskOptions::default(),
            scrub: ScrubOptions::default(),
            raft: HostOptions::default(),
            is_one_process: false,
        }
    }
}

// === impl ScrubOptions ===

impl Default for ScrubOptions {
    fn default() -> Self {
        ScrubOptions { interval_s: 24 * 60 * 60, mib_per_s: 8 }
    }
}

// === impl Listeners ===

impl Listeners {
    /// Duplicates the sockets, so that the node can restart within the same process.
    pub fn try_clone(&self) -> std::io::Result<Listeners> {
        Ok(Listeners { service: self.service.try_clone()?, raft: self.raft.try_clone()?, tls: self.tls.clone() })
    }
}
