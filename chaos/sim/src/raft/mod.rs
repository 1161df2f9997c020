//! openraft on the simulated disks and network, with seeded randomness.
//!
//! This is a compact equivalent of `dnc_consensus` that follows the same rules. The state machine is notified of an
//! entry before anything else can see it, the log tail is published for readers, a restarted replica waits out any
//! lease that it may have granted, and a membership change is conditional on the membership that it was based on.

mod group;
mod leadership;
mod log;
mod machine;
mod network;
mod runtime;

use std::fmt;
use std::sync::Arc;

use dnc_consensus::{LogPosition, Membership, NodeId};
use openraft::alias::{CommittedLeaderIdOf, EntryOf, LogIdOf, SnapshotMetaOf, SnapshotOf, StoredMembershipOf, VoteOf};
use openraft::impls::{BoxedErrorSource, InlineBatch, ProgressResponder};
use openraft::vote::RaftLeaderId;
use openraft::{EmptyNode, OptionalSend, RaftTypeConfig};
use openraft_rt::deterministic_rng::DeterministicRng;
use serde::{Deserialize, Serialize};

pub use self::group::{Group, GroupChangeError, Host, PeerResolver, WriteError};

/// The Tokio runtime in simulated time, with seeded randomness.
pub type SimRuntime = DeterministicRng<runtime::OrderedRuntime>;

/// The openraft type configuration. It differs from production only in the runtime.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct TypeConfig;

/// An encoded state machine command.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Command(pub Vec<u8>);

/// The state machine's encoded reply to a command.
#[derive(Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Reply(pub Vec<u8>);

/// The term and index of a log entry.
pub type LogId = LogIdOf<TypeConfig>;
/// A Raft log entry.
pub type Entry = EntryOf<TypeConfig>;
pub type Vote = VoteOf<TypeConfig>;
/// A membership with its log ID.
pub type StoredMembership = StoredMembershipOf<TypeConfig>;
/// A snapshot's last log ID and membership.
pub type SnapshotMeta = SnapshotMetaOf<TypeConfig>;
/// A snapshot's keys and values, in key order.
pub type SnapshotPairs = Arc<Vec<(Vec<u8>, Vec<u8>)>>;

type RaftMembership = openraft::Membership<NodeId, EmptyNode>;
type Payload = openraft::EntryPayload<Command, RaftMembership>;
type Snapshot = SnapshotOf<TypeConfig, SnapshotPairs>;
type Raft = openraft::Raft<TypeConfig, machine::StateMachineAdapter>;

impl RaftTypeConfig for TypeConfig {
    type D = Command;
    type R = Reply;
    type NodeId = NodeId;
    type Node = EmptyNode;
    type Term = u64;
    type LeaderId = openraft::impls::leader_id_std::LeaderId<u64, NodeId>;
    type Vote = openraft::Vote<Self::LeaderId>;
    type Membership = RaftMembership;
    type MembershipEdit = openraft::ChangeMembers<NodeId, EmptyNode>;
    type Payload = Payload;
    type Entry = openraft::Entry<<Self::LeaderId as RaftLeaderId>::Committed, Payload>;
    type AsyncRuntime = SimRuntime;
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
pub fn position(log_id: &LogId) -> LogPosition {
    LogPosition { term: log_id.leader_id.term, index: log_id.index }
}

fn log_id(log_position: LogPosition) -> LogId {
    LogId::new(CommittedLeaderIdOf::<TypeConfig>::from(log_position.term), log_position.index)
}

fn membership(config: &RaftMembership) -> Arc<Membership> {
    Arc::new(Membership {
        configs: config.get_joint_config().clone(),
        learners: config.non_write_voter_ids().collect(),
    })
}

macro_rules! impl_fmt_as_size {
    ($($name:ident),*) => {$(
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

impl_fmt_as_size!(Command, Reply);
