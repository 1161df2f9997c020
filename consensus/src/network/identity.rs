//! The metadata on every Raft RPC: the sender's cluster and node, and the target node, group and generation (the
//! group's count of recoveries from quorum loss).
//!
//! An address may have been reassigned since it was resolved, and a process may have been started with another
//! cluster's data. Such RPCs are rejected before their messages are processed, as are RPCs from a release with no
//! protocol version in common with this one.
//!
//! With TLS, the sender's certificate must be valid for the host of the node that it claims to be, and the votes in its
//! messages must be that node's. So a compromised node cannot impersonate a node on another host.

use dnc_proto::{PROTOCOL_KEY, ProtocolVersions};
use tonic::metadata::{AsciiMetadataValue, MetadataMap};
use tonic::{Code, Status};

use crate::network::pool::Peers;
use crate::raft::raft_types::Vote;
use crate::types::{GroupId, NodeId};
use dnc_proto::ClusterId;
use dnc_tls::AuthenticatedPeer;

const CLUSTER_KEY: &str = "dnc-cluster";
const FROM_KEY: &str = "dnc-from";
const TO_KEY: &str = "dnc-to";
const GROUP_KEY: &str = "dnc-group";
const GENERATION_KEY: &str = "dnc-generation";

/// The addressing metadata of an RPC.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Envelope {
    pub(crate) cluster: ClusterId,
    pub(crate) from: NodeId,
    pub(crate) to: NodeId,
    pub(crate) group: GroupId,
    /// The group's generation on the sender.
    pub(crate) generation: u64,
    /// The protocol versions that the sender supports.
    pub(crate) protocol: ProtocolVersions,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct RpcSender {
    id: NodeId,
    /// Whether a certificate for the node's host backs `id`. On a plaintext connection, the claimed ID is trusted.
    is_authenticated: bool,
}

// === impl RpcSender ===

impl RpcSender {
    /// Checks the sender in `envelope` against the peer's certificate, if there is one.
    pub(crate) fn authenticate(
        envelope: &Envelope,
        peer: Option<&AuthenticatedPeer>,
        peers: &dyn Peers,
    ) -> Result<Self, Status> {
        let id = envelope.from;
        match peer {
            Some(peer) if !peers.matches_certificate(id, peer) => Err(Status::permission_denied(format!(
                "the certificate of {} does not include the known host of node {id}",
                peer.identity
            ))),
            peer => Ok(Self { id, is_authenticated: peer.is_some() }),
        }
    }

    /// Rejects a vote that an authenticated sender sent on behalf of another node.
    pub(crate) fn verify_vote(&self, vote: &Vote) -> Result<(), Status> {
        let voted_for = vote.leader_id.voted_for;
        if self.is_authenticated && voted_for != self.id {
            return Err(Status::permission_denied(format!(
                "node {} sent a message on behalf of node {voted_for}",
                self.id
            )));
        }
        Ok(())
    }
}

// === impl Envelope ===

impl Envelope {
    /// Builds a request with this envelope as its metadata.
    pub(crate) fn wrap<T>(&self, message: T) -> tonic::Request<T> {
        let mut request = tonic::Request::new(message);
        let metadata = request.metadata_mut();
        let cluster = self.cluster.to_string();
        metadata.insert(CLUSTER_KEY, cluster.parse().expect("hexadecimal digits are ascii"));
        metadata.insert(FROM_KEY, AsciiMetadataValue::from(self.from));
        metadata.insert(TO_KEY, AsciiMetadataValue::from(self.to));
        metadata.insert(GROUP_KEY, AsciiMetadataValue::from(self.group.0));
        metadata.insert(GENERATION_KEY, AsciiMetadataValue::from(self.generation));
        let protocol = self.protocol.to_string();
        metadata.insert(PROTOCOL_KEY, protocol.parse().expect("digits are ascii"));
        request
    }

    /// Parses a request's envelope, and checks that it is addressed to this node and cluster and has a compatible
    /// protocol.
    pub(crate) fn from_metadata(metadata: &MetadataMap, cluster: ClusterId, local_id: NodeId) -> Result<Self, Status> {
        let envelope = Self {
            cluster: parse_field(metadata, CLUSTER_KEY)?,
            from: parse_field(metadata, FROM_KEY)?,
            to: parse_field(metadata, TO_KEY)?,
            group: GroupId(parse_field(metadata, GROUP_KEY)?),
            generation: parse_field(metadata, GENERATION_KEY)?,
            protocol: match metadata.contains_key(PROTOCOL_KEY) {
                true => parse_field(metadata, PROTOCOL_KEY)?,
                false => ProtocolVersions::IMPLICIT,
            },
        };
        if envelope.cluster != cluster {
            let theirs = envelope.cluster;
            return Err(Status::failed_precondition(format!(
                "this node belongs to cluster {cluster}, but the request is for cluster {theirs}"
            )));
        }
        if envelope.to != local_id {
            let target = envelope.to;
            return Err(Status::failed_precondition(format!(
                "this is node {local_id}, but the request is for node {target}"
            )));
        }
        let common = ProtocolVersions::OURS.common(envelope.protocol);
        common.map_err(|error| Status::failed_precondition(error.to_string()))?;
        Ok(envelope)
    }
}

fn parse_field<T: std::str::FromStr>(metadata: &MetadataMap, name: &str) -> Result<T, Status> {
    metadata
        .get(name)
        .and_then(|value| value.to_str().ok())
        .and_then(|text| text.parse().ok())
        .ok_or_else(|| Status::failed_precondition(format!("the request has no valid {name}")))
}

/// Whether `code` means that the correct peer was reached but could not perform the request. After any other error, the
/// connection is dropped and the peer's address is resolved again.
pub(crate) fn is_application_error(code: Code) -> bool {
    matches!(code, Code::NotFound | Code::Aborted | Code::InvalidArgument)
}

#[cfg(test)]
mod tests {
    use super::*;

    const LOCAL_CLUSTER: ClusterId = ClusterId(7);

    fn envelope() -> Envelope {
        Envelope {
            cluster: LOCAL_CLUSTER,
            from: 1,
            to: 2,
            group: GroupId(3),
            generation: 4,
            protocol: ProtocolVersions::OURS,
        }
    }

    #[test]
    fn envelope_round_trips_through_metadata() {
        let request = envelope().wrap(());
        assert_eq!(Envelope::from_metadata(request.metadata(), LOCAL_CLUSTER, 2).expect("valid envelope"), envelope());
    }

    #[test]
    fn wrong_cluster_is_rejected_with_both_ids() {
        let request = envelope().wrap(());
        let error = Envelope::from_metadata(request.metadata(), ClusterId(8), 2).expect_err("should be rejected");
        assert_eq!(error.code(), Code::FailedPrecondition);
        assert!(error.message().contains(&LOCAL_CLUSTER.to_string()));
        assert!(error.message().contains(&ClusterId(8).to_string()));
    }

    #[test]
    fn wrong_node_is_rejected_with_both_ids() {
        let request = envelope().wrap(());
        let error = Envelope::from_metadata(request.metadata(), LOCAL_CLUSTER, 9).expect_err("should be rejected");
        assert_eq!(error.code(), Code::FailedPrecondition);
        assert_eq!(error.message(), "this is node 9, but the request is for node 2");
    }

    #[test]
    fn incompatible_protocol_is_rejected_with_both_ranges() {
        let newer = ProtocolVersions::new(7, 9).expect("versions");
        let request = Envelope { protocol: newer, ..envelope() }.wrap(());
        let error = Envelope::from_metadata(request.metadata(), LOCAL_CLUSTER, 2).expect_err("should be rejected");
        assert_eq!(error.code(), Code::FailedPrecondition);
        assert!(error.message().contains("7-9"), "{error}");
        assert!(error.message().contains(&ProtocolVersions::OURS.to_string()), "{error}");
    }

    #[test]
    fn missing_protocol_defaults_to_the_first_version() {
        let mut request = envelope().wrap(());
        request.metadata_mut().remove(PROTOCOL_KEY);
        let parsed = Envelope::from_metadata(request.metadata(), LOCAL_CLUSTER, 2).expect("valid envelope");
        assert_eq!(parsed.protocol, ProtocolVersions::IMPLICIT);
        request.metadata_mut().insert(PROTOCOL_KEY, AsciiMetadataValue::from_static("latest"));
        assert!(
            Envelope::from_metadata(request.metadata(), LOCAL_CLUSTER, 2).is_err(),
            "an invalid version must not count as absent"
        );
    }

    #[test]
    fn missing_envelope_is_rejected() {
        let error = Envelope::from_metadata(&MetadataMap::new(), LOCAL_CLUSTER, 2).expect_err("should be rejected");
        assert_eq!(error.code(), Code::FailedPrecondition);
        assert!(error.message().contains(CLUSTER_KEY));
    }
}
