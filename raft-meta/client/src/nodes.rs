//! Connection setup and request metadata for RPCs to nodes, shared by routers and the meta leader.

use std::sync::Arc;
use std::time::Duration;

use dnc_core::base::ids::NodeId;
use dnc_core::catalog::Catalog;
use dnc_proto::internal::node_service_client::NodeServiceClient;
use dnc_proto::{CLUSTER_KEY, NODE_KEY};
use dnc_tls::{Role, Tls};
use tonic::metadata::AsciiMetadataValue;
use tonic::transport::Endpoint;
use tonic::{Request, Status};

use crate::client::format_cluster_id;
pub use crate::node_channel::NodeChannel;
use crate::trace;

/// Creates a channel to an address.
pub type NodeConnector = Arc<dyn Fn(&str) -> Result<NodeChannel, Status> + Send + Sync>;

/// Returns a connector that opens TCP connections with this TLS configuration.
pub fn tcp_connector(tls: &Tls) -> NodeConnector {
    let tls = tls.clone();
    Arc::new(move |address| connect(&tls, address))
}

const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);
/// Matches the nodes' own limit.
const MAX_MESSAGE_BYTES: usize = dnc_core::catalog::allowance::MAX_CATALOG_MESSAGE_BYTES;

/// Returns a channel that connects on first use and reconnects after a failure, resolving the host name each time.
#[allow(clippy::result_large_err)] // tonic's own error type.
pub fn connect(tls: &Tls, address: &str) -> Result<NodeChannel, Status> {
    let endpoint = Endpoint::from_shared(format!("http://{address}"))
        .map_err(|error| Status::unavailable(format!("invalid address {address}: {error}")))?;
    let endpoint = endpoint
        .connect_timeout(CONNECT_TIMEOUT)
        .tcp_nodelay(true)
        .http2_keep_alive_interval(Duration::from_secs(2))
        .keep_alive_timeout(Duration::from_secs(2))
        .keep_alive_while_idle(true);
    Ok(NodeChannel::new(address, tls.channel(&endpoint, Role::Node), tls.clone()))
}

/// Creates a node client with the message size limits set.
pub fn client(channel: NodeChannel) -> NodeServiceClient<NodeChannel> {
    NodeServiceClient::new(channel)
        .max_decoding_message_size(MAX_MESSAGE_BYTES)
        .max_encoding_message_size(MAX_MESSAGE_BYTES)
}

/// Builds a request with the catalog's cluster ID, the target node's ID and a timeout.
pub fn request<T>(catalog: &Catalog, node: NodeId, message: T, timeout: Duration) -> Request<T> {
    request_for_cluster(catalog.bootstrap.as_ref().map(|bootstrap| bootstrap.cluster), node, message, timeout)
}

/// Like [`request`], with an explicit cluster ID. If it is `None`, the request carries none.
pub fn request_for_cluster<T>(cluster: Option<u128>, node: NodeId, message: T, timeout: Duration) -> Request<T> {
    let mut request = Request::new(message);
    request.metadata_mut().insert(NODE_KEY, AsciiMetadataValue::from(node));
    if let Some(cluster) = cluster {
        let value = AsciiMetadataValue::try_from(format_cluster_id(cluster)).expect("hexadecimal is ASCII");
        request.metadata_mut().insert(CLUSTER_KEY, value);
    }
    if let Ok(traceparent) = AsciiMetadataValue::try_from(trace::current())
        && !traceparent.is_empty()
    {
        request.metadata_mut().insert(trace::TRACEPARENT, traceparent);
    }
    request.set_timeout(timeout);
    request
}

#[cfg(test)]
mod tests {
    use super::*;
    use dnc_core::catalog::BootstrapConfig;
    use dnc_core::catalog::testing::{CONFIG, CatalogBuilder};

    #[test]
    fn request_carries_cluster_and_node_ids() {
        let catalog = CatalogBuilder::new(BootstrapConfig { cluster: 10, ..CONFIG }).build();
        let request = request(&catalog, 42, (), Duration::from_secs(1));
        assert_eq!(request.metadata().get(NODE_KEY).expect("the header should be set"), "42");
        assert_eq!(
            request.metadata().get(CLUSTER_KEY).expect("the header should be set"),
            "0000000000000000000000000000000a"
        );
    }
}
