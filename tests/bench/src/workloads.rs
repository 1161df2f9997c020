//! The workloads, and the peers that each is compared with. Each workload is one group of rows in the table.

use crate::ours::{How, Rpc};
use crate::postgres;
use crate::redis::Flavor::{Redis, Valkey};
use crate::redis::{self, Flavor};
use crate::wrk::Endpoint;

/// Numbers in a bulk request.
const BULK: usize = 1_000;
/// Pipelined commands on each connection to Redis or Valkey.
const DEPTH: usize = 100;
/// Concurrent single calls on each gRPC connection.
const CALLS: usize = 16;

/// One way to load a cluster.
pub struct Workload {
    /// Its name for `--only` and in the JSON report.
    pub name: &'static str,
    /// Its name in the table.
    pub title: &'static str,
    pub how: How,
    pub peers: &'static [Peer],
}

/// A load that a workload is compared with.
#[derive(Clone, Copy)]
pub enum Peer {
    Redis(Flavor, redis::How),
    Postgres(postgres::How),
    Nginx,
    /// Another load on the same cluster, and its name.
    Cluster(&'static str, How),
}

/// All workloads, in the order of the table.
pub static WORKLOADS: [Workload; 9] = [
    Workload { name: "rest_check", title: "REST check, wrk", how: How::Wrk(Endpoint::Check), peers: &[Peer::Nginx] },
    Workload { name: "rest_gate", title: "REST gate, wrk", how: How::Wrk(Endpoint::Gate), peers: &[Peer::Nginx] },
    Workload {
        name: "packed_bulk",
        title: "PackedCheck of 1,000",
        how: How::Packed(BULK),
        peers: &[Peer::Redis(Redis, redis::How::Many(BULK)), Peer::Redis(Valkey, redis::How::Many(BULK))],
    },
    Workload {
        name: "stream",
        title: "CheckStream, window 256",
        how: How::Stream(256),
        peers: &[
            Peer::Redis(Redis, redis::How::Each(DEPTH)),
            Peer::Redis(Valkey, redis::How::Each(DEPTH)),
            Peer::Redis(Redis, redis::How::Packed(DEPTH)),
            Peer::Redis(Valkey, redis::How::Packed(DEPTH)),
        ],
    },
    Workload {
        name: "unary",
        title: "Check, 64 in flight",
        how: How::Unary(CALLS),
        peers: &[
            Peer::Redis(Redis, redis::How::Each(1)),
            Peer::Redis(Valkey, redis::How::Each(1)),
            Peer::Postgres(postgres::How::One),
        ],
    },
    Workload {
        name: "unary_frames",
        title: "Check, 64 in flight, minimal client",
        how: How::Frames(Rpc::Check, CALLS),
        peers: &[Peer::Redis(Redis, redis::How::Each(1)), Peer::Redis(Valkey, redis::How::Each(1))],
    },
    Workload {
        name: "grpc_gate",
        title: "Gate, 64 in flight, minimal client",
        how: How::Frames(Rpc::Gate, CALLS),
        peers: &[Peer::Cluster("Check of CLEAR numbers", How::Frames(Rpc::CheckClear, CALLS))],
    },
    Workload {
        name: "json_bulk",
        title: "REST bulk of 1,000",
        how: How::Json(BULK),
        peers: &[Peer::Postgres(postgres::How::Any(BULK))],
    },
    Workload { name: "idle", title: "Check, sequential", how: How::Idle, peers: &[] },
];

// === impl Peer ===

impl Peer {
    /// Its name in the reports.
    pub fn name(self) -> String {
        match self {
            Peer::Redis(flavor, redis::How::Many(_)) => format!("{flavor:?} SMISMEMBER"),
            Peer::Redis(flavor, redis::How::Each(1)) => format!("{flavor:?} SISMEMBER"),
            Peer::Redis(flavor, redis::How::Each(depth)) => format!("{flavor:?} SISMEMBER, pipeline of {depth}"),
            Peer::Redis(flavor, redis::How::Packed(depth)) => format!("{flavor:?} small sets, pipeline of {depth}"),
            Peer::Postgres(postgres::How::One) => "PostgreSQL by primary key".into(),
            Peer::Postgres(postgres::How::Any(_)) => "PostgreSQL = ANY".into(),
            Peer::Nginx => "nginx return 204".into(),
            Peer::Cluster(name, _) => name.into(),
        }
    }
}
