//! How a node is asked what checks ask: on check channels, or by calls like all others where there is no connection to open.

use std::time::Duration;

use dnc_core::ids::NodeId;
use dnc_meta_client::check_channel::CheckChannel;
use dnc_meta_client::nodes::{NodeChannel, addressed, client};
use dnc_proto::internal as wire;
use tonic::Status;

/// The way to ask one node. Clones share it.
#[derive(Clone)]
pub enum CheckTransport {
    /// By check channels.
    CheckChannel(CheckChannel),
    /// By calls on a line that stands in for a connection, to this node of this cluster.
    Calls(NodeChannel, u128, NodeId),
}

// === impl CheckTransport ===

impl CheckTransport {
    /// Asks a node of this cluster at the other end of a line.
    pub fn new(line: &NodeChannel, cluster: u128, node: NodeId) -> CheckTransport {
        match line.address() {
            Some((address, tls)) => {
                CheckTransport::CheckChannel(CheckChannel::new(address, cluster, node, tls.clone()))
            }
            None => CheckTransport::Calls(line.clone(), cluster, node),
        }
    }

    /// Asks. Whoever asks limits the time.
    pub async fn check(
        &self,
        question: wire::NodeCheckRequest,
        limit: Duration,
    ) -> Result<wire::NodeCheckResponse, Status> {
        match self {
            CheckTransport::CheckChannel(channel) => channel.check(question).await,
            CheckTransport::Calls(line, cluster, node) => {
                let request = addressed(Some(*cluster), *node, question, limit);
                client(line.clone()).check(request).await.map(tonic::Response::into_inner)
            }
        }
    }
}
