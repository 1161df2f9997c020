//! The workloads, and the peers that each is compared with. Each workload is one group of rows in the table.

use crate::cluster::{CheckMode, Rpc};
use crate::postgres;
use crate::redis::Flavor::{Redis, Valkey};
use crate::redis::{self, Flavor};
use crate::wrk::Endpoint;

/// Numbers in a bulk request.
const BULK_SIZE: usize = 1_000;
/// Pipelined commands on each connection to Redis or Valkey.
const PIPELINE_DEPTH: usize = 100;
/// Concurrent single calls on each gRPC connection.
const CALLS_IN_FLIGHT: usize = 16;

/// One way to load a cluster.
pub struct Workload {
    /// Its name for `--only` and in the JSON report.
    pub name: &'static str,
    /// Its name in the table.
    pub title: &'static str,
    pub mode: CheckMode,
    pub peers: &'static [Peer],
}

/// A load that a workload is compared with.
#[derive(Clone, Copy)]
pub enum Peer {
    Redis(Flavor, redis::LookupMode),
    Postgres(postgres::LookupMode),
    Nginx,
    /// Another load on the same cluster, and its name.
    Cluster(&'static str, CheckMode),
}

/// All workloads, in the order of the table.
pub static WORKLOADS: [Workload; 9] = [
    Workload {
        name: "rest_check",
        title: "REST check, wrk",
        mode: CheckMode::Wrk(Endpoint::Check),
        peers: &[Peer::Nginx],
    },
    Workload {
        name: "rest_gate",
        title: "REST gate, wrk",
        mode: CheckMode::Wrk(Endpoint::Gate),
        peers: &[Peer::Nginx],
    },
    Workload {
        name: "packed_bulk",
        title: "PackedCheck of 1,000",
        mode: CheckMode::Packed(BULK_SIZE),
        peers: &[
            Peer::Redis(Redis, redis::LookupMode::Batch(BULK_SIZE)),
            Peer::Redis(Valkey, redis::LookupMode::Batch(BULK_SIZE)),
        ],
    },
    Workload {
        name: "stream",
        title: "CheckStream, window 256",
        mode: CheckMode::Stream(256),
        peers: &[
            Peer::Redis(Redis, redis::LookupMode::Pipelined(PIPELINE_DEPTH)),
            Peer::Redis(Valkey, redis::LookupMode::Pipelined(PIPELINE_DEPTH)),
            Peer::Redis(Redis, redis::LookupMode::SmallSets(PIPELINE_DEPTH)),
            Peer::Redis(Valkey, redis::LookupMode::SmallSets(PIPELINE_DEPTH)),
        ],
    },
    Workload {
        name: "unary",
        title: "Check, 64 in flight",
        mode: CheckMode::Unary(CALLS_IN_FLIGHT),
        peers: &[
            Peer::Redis(Redis, redis::LookupMode::Pipelined(1)),
            Peer::Redis(Valkey, redis::LookupMode::Pipelined(1)),
            Peer::Postgres(postgres::LookupMode::Single),
        ],
    },
    Workload {
        name: "unary_frames",
        title: "Check, 64 in flight, minimal client",
        mode: CheckMode::Frames(Rpc::Check, CALLS_IN_FLIGHT),
        peers: &[
            Peer::Redis(Redis, redis::LookupMode::Pipelined(1)),
            Peer::Redis(Valkey, redis::LookupMode::Pipelined(1)),
        ],
    },
    Workload {
        name: "grpc_gate",
        title: "Gate, 64 in flight, minimal client",
        mode: CheckMode::Frames(Rpc::Gate, CALLS_IN_FLIGHT),
        peers: &[Peer::Cluster("Check of CLEAR numbers", CheckMode::Frames(Rpc::CheckClear, CALLS_IN_FLIGHT))],
    },
    Workload {
        name: "json_bulk",
        title: "REST bulk of 1,000",
        mode: CheckMode::Json(BULK_SIZE),
        peers: &[Peer::Postgres(postgres::LookupMode::Any(BULK_SIZE))],
    },
    Workload { name: "idle", title: "Check, sequential", mode: CheckMode::Idle, peers: &[] },
];

// === impl Peer ===

impl Peer {
    /// Its name in the reports.
    pub fn name(self) -> String {
        match self {
            Peer::Redis(flavor, redis::LookupMode::Batch(_)) => format!("{flavor:?} SMISMEMBER"),
            Peer::Redis(flavor, redis::LookupMode::Pipelined(1)) => format!("{flavor:?} SISMEMBER"),
            Peer::Redis(flavor, redis::LookupMode::Pipelined(depth)) => {
                format!("{flavor:?} SISMEMBER, pipeline of {depth}")
            }
            Peer::Redis(flavor, redis::LookupMode::SmallSets(depth)) => {
                format!("{flavor:?} small sets, pipeline of {depth}")
            }
            Peer::Postgres(postgres::LookupMode::Single) => "PostgreSQL by primary key".into(),
            Peer::Postgres(postgres::LookupMode::Any(_)) => "PostgreSQL = ANY".into(),
            Peer::Nginx => "nginx return 204".into(),
            Peer::Cluster(name, _) => name.into(),
        }
    }
}
