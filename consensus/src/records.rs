//! The stored form of each group's log entries and `raft_state` records.
//!
//! Each value is stored as a protobuf message from `proto/dnc/raft/v1`. Its `V1` type is the form that release 0.1
//! stored, which is still read.

use crate::codec::StoredValue;
use crate::first_format as first;
use crate::messages::{self, MissingField, required};
use crate::raft_types::{Command, Entry, LogId, Payload, RaftMembership, StoredMembership, Vote, log_id};
use crate::replica::AppliedState;
use crate::types::LogPosition;
use crate::wire;

impl From<first::LogId> for LogPosition {
    fn from(first::LogId { term, index }: first::LogId) -> Self {
        Self { term, index }
    }
}

impl From<first::Membership> for RaftMembership {
    fn from(membership: first::Membership) -> Self {
        Self::new_with_defaults(membership.configs, membership.nodes.into_keys())
    }
}

impl StoredValue for Entry {
    type Message = wire::Entry;
    type V1<'a> = first::Entry<'a>;

    fn to_message(&self) -> wire::Entry {
        self.clone().into()
    }

    fn from_message(message: wire::Entry) -> Result<Self, MissingField> {
        messages::entry_from_proto(message)
    }

    fn from_v1(entry: first::Entry<'_>) -> Result<Self, MissingField> {
        let payload = match entry.payload {
            first::Payload::Blank => Payload::Blank,
            first::Payload::Normal(command) => Payload::Normal(Command(command.to_vec().into())),
            first::Payload::Membership(membership) => Payload::Membership(membership.into()),
        };
        Ok(Self { log_id: log_id(entry.log_id.into()), payload })
    }
}

/// `Record::Vote`.
impl StoredValue for Vote {
    type Message = wire::VoteRecord;
    type V1<'a> = first::Vote;

    fn to_message(&self) -> wire::VoteRecord {
        wire::VoteRecord { vote: Some((*self).into()) }
    }

    fn from_message(message: wire::VoteRecord) -> Result<Self, MissingField> {
        required(message.vote, "a vote record", "the vote")
    }

    fn from_v1(first::Vote { term, voted_for, committed }: first::Vote) -> Result<Self, MissingField> {
        required(voted_for.map(|node| wire::Vote { term, node, committed }), "a vote record", "the node")
    }
}

/// `Record::Committed`.
impl StoredValue for Option<LogId> {
    type Message = wire::CommittedRecord;
    type V1<'a> = Option<first::LogId>;

    fn to_message(&self) -> wire::CommittedRecord {
        wire::CommittedRecord { at: self.map(wire::LogPosition::from) }
    }

    fn from_message(message: wire::CommittedRecord) -> Result<Self, MissingField> {
        Ok(message.at.map(LogId::from))
    }

    fn from_v1(at: Option<first::LogId>) -> Result<Self, MissingField> {
        Ok(at.map(|at| log_id(at.into())))
    }
}

/// `Record::Purged`.
impl StoredValue for LogId {
    type Message = wire::PurgedRecord;
    type V1<'a> = first::LogId;

    fn to_message(&self) -> wire::PurgedRecord {
        wire::PurgedRecord { at: Some((*self).into()) }
    }

    fn from_message(message: wire::PurgedRecord) -> Result<Self, MissingField> {
        required(message.at, "a log compaction record", "the position")
    }

    fn from_v1(at: first::LogId) -> Result<Self, MissingField> {
        Ok(log_id(at.into()))
    }
}

/// `Record::Applied`.
impl StoredValue for AppliedState {
    type Message = wire::AppliedRecord;
    type V1<'a> = first::Applied;

    fn to_message(&self) -> wire::AppliedRecord {
        wire::AppliedRecord { epoch: self.epoch, at: self.at.map(wire::LogPosition::from) }
    }

    fn from_message(message: wire::AppliedRecord) -> Result<Self, MissingField> {
        Ok(Self { epoch: message.epoch, at: message.at.map(LogPosition::from) })
    }

    fn from_v1(applied: first::Applied) -> Result<Self, MissingField> {
        Ok(Self { epoch: applied.epoch, at: applied.at.map(LogPosition::from) })
    }
}

/// `Record::Membership`.
impl StoredValue for StoredMembership {
    type Message = wire::MembershipRecord;
    type V1<'a> = first::StoredMembership;

    fn to_message(&self) -> wire::MembershipRecord {
        wire::MembershipRecord { membership: Some(self.into()) }
    }

    fn from_message(message: wire::MembershipRecord) -> Result<Self, MissingField> {
        let membership: wire::PlacedMembership = required(message.membership, "a membership record", "the membership")?;
        membership.try_into()
    }

    fn from_v1(stored: first::StoredMembership) -> Result<Self, MissingField> {
        Ok(Self::new(stored.log_id.map(|at| log_id(at.into())), stored.membership.into()))
    }
}

/// `Record::Floor`.
impl StoredValue for Option<LogPosition> {
    type Message = wire::FloorRecord;
    type V1<'a> = Option<first::LogId>;

    fn to_message(&self) -> wire::FloorRecord {
        wire::FloorRecord { at: self.map(wire::LogPosition::from) }
    }

    fn from_message(message: wire::FloorRecord) -> Result<Self, MissingField> {
        Ok(message.at.map(LogPosition::from))
    }

    fn from_v1(at: Option<first::LogId>) -> Result<Self, MissingField> {
        Ok(at.map(LogPosition::from))
    }
}

/// `Record::Generation`.
impl StoredValue for u64 {
    type Message = wire::GenerationRecord;
    type V1<'a> = u64;

    fn to_message(&self) -> wire::GenerationRecord {
        wire::GenerationRecord { generation: *self }
    }

    fn from_message(message: wire::GenerationRecord) -> Result<Self, MissingField> {
        Ok(message.generation)
    }

    fn from_v1(generation: u64) -> Result<Self, MissingField> {
        Ok(generation)
    }
}
