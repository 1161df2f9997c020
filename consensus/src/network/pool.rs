//! Connections to the other processes: one per peer and traffic class, shared by all groups.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use dnc_proto::ProtocolVersions;
use dnc_tls::{AuthenticatedPeer, Role, Tls};
use parking_lot::Mutex;
use tokio::time::Instant;
use tonic::transport::{Channel, Endpoint};

use crate::config::{HostOptions, MESSAGE_BYTES_MAX};
use crate::encoding::wire::raft_client::RaftClient;
use crate::network::heartbeats::HeartbeatQueue;
use crate::network::identity::{Envelope, is_application_error};
use crate::network::throttle::Throttle;
use crate::types::{GroupId, NodeId};
use dnc_proto::ClusterId;

/// Resolves and authenticates the other processes of the cluster.
pub trait Peers: Send + Sync + 'static {
    /// Returns the `host:port` of a node's Raft listener, if known. Called whenever a connection is opened, including
    /// after each failure.
    fn address(&self, node: NodeId) -> Option<String>;

    /// Returns the TLS configuration for peer connections, and the role that all peers must have. Defaults to
    /// plaintext.
    fn tls(&self) -> (Tls, Role) {
        (Tls::plaintext(), Role::Node)
    }

    /// Whether `peer` is `node`, meaning that its certificate is valid for the node's host.
    fn matches_certificate(&self, node: NodeId, peer: &AuthenticatedPeer) -> bool {
        self.address(node).is_some_and(|address| peer.matches_host(&address))
    }
}

/// The kind of traffic on a connection. Each kind has its own connection, so heartbeats never queue behind appends or
/// snapshots.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum TrafficClass {
    /// Heartbeats and votes, which are small and latency-sensitive.
    Control,
    /// Log entries.
    Append,
    Snapshot,
}

/// A group ID and the group's generation (its count of recoveries from quorum loss).
pub(crate) type GroupGeneration = (GroupId, u64);

/// All connections of this process.
pub(crate) struct Pool {
    pub(crate) cluster: ClusterId,
    pub(crate) local_id: NodeId,
    pub(crate) options: HostOptions,
    pub(crate) throttle: Arc<Throttle>,
    pub(crate) peers: Arc<dyn Peers>,
    pub(crate) heartbeats: HeartbeatQueue,
    slots: Mutex<HashMap<(NodeId, TrafficClass), Slot>>,
}

/// An open connection, or the time at which to reconnect. `sequence` increases with each reconnect.
enum Slot {
    Open { channel: Channel, sequence: u64 },
    Down { until: Instant, sequence: u64 },
}

/// A handle to a connection from the pool.
pub(crate) struct PooledConnection {
    pub(crate) client: RaftClient<Channel>,
    to: NodeId,
    class: TrafficClass,
    sequence: u64,
}

// === impl Pool ===

impl Pool {
    pub(crate) fn new(cluster: ClusterId, local_id: NodeId, options: HostOptions, peers: Arc<dyn Peers>) -> Self {
        let throttle = Arc::new(Throttle::new());
        Self {
            cluster,
            local_id,
            options,
            throttle,
            peers,
            heartbeats: HeartbeatQueue::default(),
            slots: Mutex::new(HashMap::new()),
        }
    }

    pub(crate) fn envelope(&self, to: NodeId, (group, generation): GroupGeneration) -> Envelope {
        let protocol = ProtocolVersions::OURS;
        Envelope { cluster: self.cluster, from: self.local_id, to, group, generation, protocol }
    }

    /// Returns the connection to a peer, which connects on its first RPC. Fails during the reconnect delay, or if the
    /// peer has no valid address.
    pub(crate) fn get(&self, to: NodeId, class: TrafficClass) -> Result<PooledConnection, String> {
        let mut slots = self.slots.lock();
        let sequence = match slots.get(&(to, class)) {
            Some(Slot::Open { channel, sequence }) => {
                return Ok(self.make_handle(channel.clone(), to, class, *sequence));
            }
            Some(Slot::Down { until, .. }) if *until > Instant::now() => {
                return Err(format!("the connection to node {to} has just failed"));
            }
            Some(Slot::Down { sequence, .. }) => sequence + 1,
            None => 0,
        };
        let address = self.peers.address(to).ok_or_else(|| format!("the address of node {to} is not known"))?;
        let channel = self.connect(&address)?;
        slots.insert((to, class), Slot::Open { channel: channel.clone(), sequence });
        Ok(self.make_handle(channel, to, class, sequence))
    }

    fn make_handle(&self, channel: Channel, to: NodeId, class: TrafficClass, sequence: u64) -> PooledConnection {
        let client = RaftClient::new(channel)
            .max_decoding_message_size(MESSAGE_BYTES_MAX)
            .max_encoding_message_size(MESSAGE_BYTES_MAX);
        PooledConnection { client, to, class, sequence }
    }

    fn connect(&self, address: &str) -> Result<Channel, String> {
        let millis = Duration::from_millis;
        let endpoint = Endpoint::from_shared(format!("http://{address}"))
            .map_err(|error| format!("invalid address {address}: {error}"))?
            .connect_timeout(millis(self.options.connect_ms))
            .tcp_nodelay(true)
            .http2_keep_alive_interval(millis(self.options.keepalive_ms))
            .keep_alive_timeout(millis(self.options.keepalive_ms))
            .keep_alive_while_idle(true)
            .initial_stream_window_size(STREAM_WINDOW_BYTES)
            .initial_connection_window_size(CONNECTION_WINDOW_BYTES);
        let (tls, role) = self.peers.tls();
        Ok(tls.channel(&endpoint, role))
    }

    /// Reports an RPC error. Drops the connection, unless the error came from the peer's handler.
    pub(crate) fn report_failure(&self, connection: &PooledConnection, status: &tonic::Status) {
        if is_application_error(status.code()) {
            return;
        }
        let mut slots = self.slots.lock();
        // Many groups report the same failure. Only the first report counts.
        if let Some(slot) = slots.get_mut(&(connection.to, connection.class))
            && matches!(slot, Slot::Open { sequence, .. } if *sequence == connection.sequence)
        {
            let until = Instant::now() + Duration::from_millis(self.options.reconnect_ms);
            *slot = Slot::Down { until, sequence: connection.sequence };
        }
    }
}

/// The HTTP/2 flow control window of each stream.
pub(crate) const STREAM_WINDOW_BYTES: u32 = 2 << 20;

/// The HTTP/2 flow control window of a connection. It is large so that one slow group does not block the others.
pub(crate) const CONNECTION_WINDOW_BYTES: u32 = 32 << 20;

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use super::*;

    #[derive(Default)]
    struct CountingPeers(AtomicUsize);

    impl Peers for CountingPeers {
        fn address(&self, node: NodeId) -> Option<String> {
            self.0.fetch_add(1, Ordering::SeqCst);
            (node == 2).then(|| "127.0.0.1:1".to_owned())
        }
    }

    #[tokio::test]
    async fn failed_connection_is_resolved_again_once_after_a_delay() {
        let peers = Arc::new(CountingPeers::default());
        let options = HostOptions { reconnect_ms: 20, ..HostOptions::default() };
        let pool = Pool::new(ClusterId(1), 1, options, peers.clone());
        let first = pool.get(2, TrafficClass::Control).expect("connecting is lazy, so it cannot fail");
        let second = pool.get(2, TrafficClass::Control).expect("connecting is lazy, so it cannot fail");
        assert_eq!(peers.0.load(Ordering::SeqCst), 1);

        pool.report_failure(&first, &tonic::Status::not_found("no such group"));
        pool.get(2, TrafficClass::Control).expect("an application error should keep the connection");

        let before = Instant::now();
        pool.report_failure(&first, &tonic::Status::unavailable("gone"));
        while pool.get(2, TrafficClass::Control).is_err() {
            tokio::task::yield_now().await;
        }
        assert!(before.elapsed() >= Duration::from_millis(20));
        assert_eq!(peers.0.load(Ordering::SeqCst), 2);

        pool.report_failure(&second, &tonic::Status::unavailable("gone"));
        pool.get(2, TrafficClass::Control).expect("a stale failure should not drop the new connection");
    }

    #[tokio::test]
    async fn unknown_peer_has_no_connection() {
        let pool = Pool::new(ClusterId(1), 1, HostOptions::default(), Arc::new(CountingPeers::default()));
        assert!(pool.get(3, TrafficClass::Append).err().is_some_and(|reason| reason.contains("node 3")));
    }
}
