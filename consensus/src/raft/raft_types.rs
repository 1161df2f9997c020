//! The openraft type configuration, and conversions to and from this crate's types.
//!
//! Nothing here is exported. Some items are `pub` only because the generated messages are.

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use openraft::alias::{CommittedLeaderIdOf, EntryOf, LogIdOf, SnapshotMetaOf, SnapshotOf, StoredMembershipOf, VoteOf};
use openraft::impls::{BoxedErrorSource, InlineBatch, ProgressResponder};
use openraft::vote::RaftLeaderId;
use openraft::{EmptyNode, OptionalSend, RaftTypeConfig};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::types::{LogPosition, Membership, NodeId};

/// The openraft type configuration for all groups.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct TypeConfig;

/// An opaque state machine command. Clones share the bytes.
#[derive(Clone, PartialEq, Eq)]
pub struct Command(pub Bytes);

/// The state machine's reply to a command.
#[derive(Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Reply(pub Vec<u8>);

pub(crate) type LogId = LogIdOf<TypeConfig>;
pub(crate) type Entry = EntryOf<TypeConfig>;
pub(crate) type Payload = openraft::EntryPayload<Command, RaftMembership>;
pub(crate) type RaftMembership = openraft::Membership<NodeId, EmptyNode>;
pub(crate) type Vote = VoteOf<TypeConfig>;
pub(crate) type StoredMembership = StoredMembershipOf<TypeConfig>;
pub(crate) type SnapshotMeta = SnapshotMetaOf<TypeConfig>;
pub(crate) type Snapshot = SnapshotOf<TypeConfig, crate::raft::snapshot::SnapshotData>;
pub(crate) type Raft = openraft::Raft<TypeConfig, crate::raft::machine_adapter::StateMachineAdapter>;

impl RaftTypeConfig for TypeConfig {
    type D = Command;
    type R = Reply;
    type NodeId = NodeId;
    // Addresses are not part of the membership. `Peers` resolves them.
    type Node = EmptyNode;
    type Term = u64;
    // At most one leader per term, so that (term, index) identifies an entry.
    type LeaderId = openraft::impls::leader_id_std::LeaderId<u64, NodeId>;
    type Vote = openraft::Vote<Self::LeaderId>;
    type Membership = RaftMembership;
    type MembershipEdit = openraft::ChangeMembers<NodeId, EmptyNode>;
    type Payload = Payload;
    type Entry = openraft::Entry<<Self::LeaderId as RaftLeaderId>::Committed, Payload>;
    // openraft deprecates this path only because the runtime has moved to its own crate.
    #[allow(deprecated)]
    type AsyncRuntime = openraft::impls::TokioRuntime;
    type Responder<T>
        = ProgressResponder<Self, T>
    where
        T: OptionalSend + 'static;
    type Batch<T>
        = InlineBatch<T>
    where
        T: OptionalSend + 'static;
    type ErrorSource = BoxedErrorSource;
}

/// Converts an openraft log ID to a [`LogPosition`].
pub(crate) fn position(log_id: &LogId) -> LogPosition {
    LogPosition { term: log_id.leader_id.term, index: log_id.index }
}

/// Converts a [`LogPosition`] to an openraft log ID.
pub(crate) fn log_id(at: LogPosition) -> LogId {
    LogId::new(CommittedLeaderIdOf::<TypeConfig>::from(at.term), at.index)
}

/// Converts an openraft membership to a [`Membership`].
pub(crate) fn membership(source: &RaftMembership) -> Arc<Membership> {
    Arc::new(Membership {
        configs: source.get_joint_config().clone(),
        learners: source.non_write_voter_ids().collect(),
    })
}

// === impl Command, Reply ===

// Required by openraft's `serde` feature, but never used for storage or transport.

impl Serialize for Command {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(&self.0)
    }
}

impl<'de> Deserialize<'de> for Command {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Vec::deserialize(deserializer).map(|bytes| Self(bytes.into()))
    }
}

macro_rules! impl_redacted_fmt {
    ($($name:ident),*) => {$(
        // The bytes may contain personal data, so only their length is printed.
        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "{} bytes", self.0.len())
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "{} bytes", self.0.len())
            }
        }
    )*};
}

impl_redacted_fmt!(Command, Reply);
