//! Sends checks to a node over check channels (dedicated connections), or as ordinary gRPC calls if the node's channel
//! has no network address.

use std::time::Duration;

use dnc_core::base::ids::NodeId;
use dnc_meta_client::check_channel::CheckChannel;
use dnc_meta_client::nodes::{NodeChannel, client, request_for_cluster};
use dnc_proto::internal as wire;
use tonic::Status;

/// The transport for checks to one node. Clones share it.
#[derive(Clone)]
pub enum CheckTransport {
    /// Dedicated connections that carry only checks.
    CheckChannel(CheckChannel),
    /// gRPC calls on a simulated connection, with the IDs of the target cluster and node.
    Grpc(NodeChannel, u128, NodeId),
}

// === impl CheckTransport ===

impl CheckTransport {
    /// Selects the transport for the node at the other end of `channel`.
    pub fn new(channel: &NodeChannel, cluster: u128, node: NodeId) -> CheckTransport {
        match channel.address() {
            Some((address, tls)) => {
                CheckTransport::CheckChannel(CheckChannel::new(address, cluster, node, tls.clone()))
            }
            None => CheckTransport::Grpc(channel.clone(), cluster, node),
        }
    }

    /// Sends a check. The caller must enforce `timeout`.
    pub async fn check(
        &self,
        message: wire::NodeCheckRequest,
        timeout: Duration,
    ) -> Result<wire::NodeCheckResponse, Status> {
        match self {
            CheckTransport::CheckChannel(channel) => channel.check(message).await,
            CheckTransport::Grpc(channel, cluster, node) => {
                let request = request_for_cluster(Some(*cluster), *node, message, timeout);
                client(channel.clone()).check(request).await.map(tonic::Response::into_inner)
            }
        }
    }
}
