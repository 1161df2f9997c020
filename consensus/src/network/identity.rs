//! Every call says from which cluster and node it comes, and which node, group and generation of the group it is for.
//!
//! An address may have been given to another process since it was looked up, and a process may have
//! been started with another cluster's data. Such calls are refused before anything is read from them, and so are those
//! of a release that has no version of the protocol in common with this one.
//!
//! Where connections are secured, the sender's certificate must be that of the process which it says it is, and so must the votes in
//! its messages: a node that is not itself any more speaks for no other one.

use dnc_proto::{PROTOCOL_KEY, ProtocolVersions};
use tonic::metadata::{AsciiMetadataValue, MetadataMap};
use tonic::{Code, Status};

use crate::network::pool::Peers;
use crate::raft_types::Vote;
use crate::types::{GroupId, NodeId};
use dnc_proto::ClusterId;
use dnc_tls::Peer;

const CLUSTER: &str = "dnc-cluster";
const FROM: &str = "dnc-from";
const TO: &str = "dnc-to";
const GROUP: &str = "dnc-group";
const GENERATION: &str = "dnc-generation";

/// The envelope of a call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Envelope {
    pub(crate) cluster: ClusterId,
    pub(crate) from: NodeId,
    pub(crate) to: NodeId,
    pub(crate) group: GroupId,
    /// Of the group, at the sender's.
    pub(crate) generation: u64,
    /// What the sender speaks.
    pub(crate) protocol: ProtocolVersions,
}

/// Who sent a call.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Sender {
    id: NodeId,
    /// By a certificate; in the clear its word is taken.
    is_proven: bool,
}

// === impl Sender ===

impl Sender {
    /// The sender of a call in this envelope, or why it cannot be who it says.
    pub(crate) fn of(envelope: &Envelope, peer: Option<&Peer>, peers: &dyn Peers) -> Result<Self, Status> {
        let id = envelope.from;
        match peer {
            Some(peer) if !peers.is(id, peer) => Err(Status::permission_denied(format!(
                "the certificate of {} does not include the known host of node {id}",
                peer.identity
            ))),
            peer => Ok(Self { id, is_proven: peer.is_some() }),
        }
    }

    /// Refuses what is said in another one's name.
    pub(crate) fn owns(&self, vote: &Vote) -> Result<(), Status> {
        let voted_for = vote.leader_id.voted_for;
        if self.is_proven && voted_for != self.id {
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
    /// Puts a message into this envelope.
    pub(crate) fn seal<T>(&self, message: T) -> tonic::Request<T> {
        let mut request = tonic::Request::new(message);
        let metadata = request.metadata_mut();
        let cluster = self.cluster.to_string();
        metadata.insert(CLUSTER, cluster.parse().expect("hexadecimal digits are ascii"));
        metadata.insert(FROM, AsciiMetadataValue::from(self.from));
        metadata.insert(TO, AsciiMetadataValue::from(self.to));
        metadata.insert(GROUP, AsciiMetadataValue::from(self.group.0));
        metadata.insert(GENERATION, AsciiMetadataValue::from(self.generation));
        let protocol = self.protocol.to_string();
        metadata.insert(PROTOCOL_KEY, protocol.parse().expect("digits are ascii"));
        request
    }

    /// Reads the envelope of a call that arrived at node `me` of `cluster`, or refuses it.
    pub(crate) fn open(metadata: &MetadataMap, cluster: ClusterId, me: NodeId) -> Result<Self, Status> {
        let envelope = Self {
            cluster: field(metadata, CLUSTER)?,
            from: field(metadata, FROM)?,
            to: field(metadata, TO)?,
            group: GroupId(field(metadata, GROUP)?),
            generation: field(metadata, GENERATION)?,
            protocol: match metadata.contains_key(PROTOCOL_KEY) {
                true => field(metadata, PROTOCOL_KEY)?,
                false => ProtocolVersions::UNSAID,
            },
        };
        if envelope.cluster != cluster {
            let theirs = envelope.cluster;
            return Err(Status::failed_precondition(format!(
                "this node belongs to cluster {cluster}, but the request is for cluster {theirs}"
            )));
        }
        if envelope.to != me {
            let meant = envelope.to;
            return Err(Status::failed_precondition(format!("this is node {me}, but the request is for node {meant}")));
        }
        let common = ProtocolVersions::OURS.common(envelope.protocol);
        common.map_err(|error| Status::failed_precondition(error.to_string()))?;
        Ok(envelope)
    }
}

fn field<T: std::str::FromStr>(metadata: &MetadataMap, name: &str) -> Result<T, Status> {
    metadata
        .get(name)
        .and_then(|value| value.to_str().ok())
        .and_then(|text| text.parse().ok())
        .ok_or_else(|| Status::failed_precondition(format!("the request has no valid {name}")))
}

/// The peer was reached and is the right one, but could not do what was asked. After any other
/// error the connection is given up, and the peer's address is asked for again.
pub(crate) fn is_answer_of_peer(code: Code) -> bool {
    matches!(code, Code::NotFound | Code::Aborted | Code::InvalidArgument)
}

#[cfg(test)]
mod tests {
    use super::*;

    const HERE: ClusterId = ClusterId(7);

    fn envelope() -> Envelope {
        Envelope { cluster: HERE, from: 1, to: 2, group: GroupId(3), generation: 4, protocol: ProtocolVersions::OURS }
    }

    #[test]
    fn an_envelope_survives_the_metadata() {
        let sealed = envelope().seal(());
        assert_eq!(Envelope::open(sealed.metadata(), HERE, 2).expect("open"), envelope());
    }

    #[test]
    fn a_call_from_another_cluster_is_refused_with_both_ids() {
        let sealed = envelope().seal(());
        let refused = Envelope::open(sealed.metadata(), ClusterId(8), 2).expect_err("refused");
        assert_eq!(refused.code(), Code::FailedPrecondition);
        assert!(refused.message().contains(&HERE.to_string()));
        assert!(refused.message().contains(&ClusterId(8).to_string()));
    }

    #[test]
    fn a_call_for_another_node_is_refused_with_both_ids() {
        let sealed = envelope().seal(());
        let refused = Envelope::open(sealed.metadata(), HERE, 9).expect_err("refused");
        assert_eq!(refused.code(), Code::FailedPrecondition);
        assert_eq!(refused.message(), "this is node 9, but the request is for node 2");
    }

    #[test]
    fn a_call_of_a_release_that_speaks_no_version_of_ours_is_refused_with_both_ranges() {
        let newer = ProtocolVersions::new(7, 9).expect("versions");
        let sealed = Envelope { protocol: newer, ..envelope() }.seal(());
        let refused = Envelope::open(sealed.metadata(), HERE, 2).expect_err("refused");
        assert_eq!(refused.code(), Code::FailedPrecondition);
        assert!(refused.message().contains("7-9"), "{refused}");
        assert!(refused.message().contains(&ProtocolVersions::OURS.to_string()), "{refused}");
    }

    #[test]
    fn a_call_that_does_not_name_its_protocol_speaks_the_first() {
        let mut sealed = envelope().seal(());
        sealed.metadata_mut().remove(PROTOCOL_KEY);
        let opened = Envelope::open(sealed.metadata(), HERE, 2).expect("open");
        assert_eq!(opened.protocol, ProtocolVersions::UNSAID);
        sealed.metadata_mut().insert(PROTOCOL_KEY, AsciiMetadataValue::from_static("latest"));
        assert!(Envelope::open(sealed.metadata(), HERE, 2).is_err(), "nonsense is not taken for nothing");
    }

    #[test]
    fn a_call_without_an_envelope_is_refused() {
        let refused = Envelope::open(&MetadataMap::new(), HERE, 2).expect_err("refused");
        assert_eq!(refused.code(), Code::FailedPrecondition);
        assert!(refused.message().contains(CLUSTER));
    }
}
