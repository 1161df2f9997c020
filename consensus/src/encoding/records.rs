//! The stored form of each group's log entries and `raft_state` records.
//!
//! Each value is stored as a protobuf message from `proto/dnc/raft/v1`. Its `V1` type is the form that release 0.1
//! stored, which is still read.

use crate::encoding::codec::StoredValue;
use crate::encoding::first_format as v1;
use crate::encoding::messages::{self, MissingField, required};
use crate::encoding::wire;
use crate::raft::raft_types::{Command, Entry, LogId, Payload, RaftMembership, StoredMembership, Vote, log_id};
use crate::raft::replica::{AppliedState, LogGrowth};
use crate::types::LogPosition;

impl From<v1::LogId> for LogPosition {
    fn from(v1::LogId { term, index }: v1::LogId) -> Self {
        Self { term, index }
    }
}

impl From<v1::Membership> for RaftMembership {
    fn from(membership: v1::Membership) -> Self {
        Self::new_with_defaults(membership.configs, membership.nodes.into_keys())
    }
}

impl StoredValue for Entry {
    type Message = wire::Entry;
    type V1<'a> = v1::Entry<'a>;

    fn to_message(&self) -> wire::Entry {
        self.clone().into()
    }

    fn from_message(message: wire::Entry) -> Result<Self, MissingField> {
        messages::entry_from_proto(message)
    }

    fn from_v1(entry: v1::Entry<'_>) -> Result<Self, MissingField> {
        let payload = match entry.payload {
            v1::Payload::Blank => Payload::Blank,
            v1::Payload::Normal(command) => Payload::Normal(Command(command.to_vec().into())),
            v1::Payload::Membership(membership) => Payload::Membership(membership.into()),
        };
        Ok(Self { log_id: log_id(entry.log_id.into()), payload })
    }
}

/// `Record::Vote`: the replica's current term and vote.
impl StoredValue for Vote {
    type Message = wire::VoteRecord;
    type V1<'a> = v1::Vote;

    fn to_message(&self) -> wire::VoteRecord {
        wire::VoteRecord { vote: Some((*self).into()) }
    }

    fn from_message(message: wire::VoteRecord) -> Result<Self, MissingField> {
        required(message.vote, "a vote record", "the vote")
    }

    fn from_v1(v1::Vote { term, voted_for, committed }: v1::Vote) -> Result<Self, MissingField> {
        required(voted_for.map(|node| wire::Vote { term, node, committed }), "a vote record", "the node")
    }
}

/// `Record::Committed`: the last entry known to be committed.
impl StoredValue for Option<LogId> {
    type Message = wire::CommittedRecord;
    type V1<'a> = Option<v1::LogId>;

    fn to_message(&self) -> wire::CommittedRecord {
        wire::CommittedRecord { at: self.map(wire::LogPosition::from) }
    }

    fn from_message(message: wire::CommittedRecord) -> Result<Self, MissingField> {
        Ok(message.at.map(LogId::from))
    }

    fn from_v1(at: Option<v1::LogId>) -> Result<Self, MissingField> {
        Ok(at.map(|at| log_id(at.into())))
    }
}

/// `Record::Purged`: the last entry purged from the log.
impl StoredValue for LogId {
    type Message = wire::PurgedRecord;
    type V1<'a> = v1::LogId;

    fn to_message(&self) -> wire::PurgedRecord {
        wire::PurgedRecord { at: Some((*self).into()) }
    }

    fn from_message(message: wire::PurgedRecord) -> Result<Self, MissingField> {
        required(message.at, "a log compaction record", "the position")
    }

    fn from_v1(at: v1::LogId) -> Result<Self, MissingField> {
        Ok(log_id(at.into()))
    }
}

/// `Record::Applied`: the last applied entry, and the number (`epoch`) of the active copy of the state.
impl StoredValue for AppliedState {
    type Message = wire::AppliedRecord;
    type V1<'a> = v1::Applied;

    fn to_message(&self) -> wire::AppliedRecord {
        wire::AppliedRecord { epoch: self.epoch, at: self.at.map(wire::LogPosition::from) }
    }

    fn from_message(message: wire::AppliedRecord) -> Result<Self, MissingField> {
        Ok(Self { epoch: message.epoch, at: message.at.map(LogPosition::from) })
    }

    fn from_v1(applied: v1::Applied) -> Result<Self, MissingField> {
        Ok(Self { epoch: applied.epoch, at: applied.at.map(LogPosition::from) })
    }
}

/// `Record::Membership`: the last applied membership with its log position (a `PlacedMembership` in protobuf).
impl StoredValue for StoredMembership {
    type Message = wire::MembershipRecord;
    type V1<'a> = v1::StoredMembership;

    fn to_message(&self) -> wire::MembershipRecord {
        wire::MembershipRecord { membership: Some(self.into()) }
    }

    fn from_message(message: wire::MembershipRecord) -> Result<Self, MissingField> {
        let membership: wire::PlacedMembership = required(message.membership, "a membership record", "the membership")?;
        membership.try_into()
    }

    fn from_v1(stored: v1::StoredMembership) -> Result<Self, MissingField> {
        Ok(Self::new(stored.log_id.map(|at| log_id(at.into())), stored.membership.into()))
    }
}

/// `Record::Floor`: the last log position before the replica's data was deleted. It must get there again to vote.
impl StoredValue for Option<LogPosition> {
    type Message = wire::FloorRecord;
    type V1<'a> = Option<v1::LogId>;

    fn to_message(&self) -> wire::FloorRecord {
        wire::FloorRecord { at: self.map(wire::LogPosition::from) }
    }

    fn from_message(message: wire::FloorRecord) -> Result<Self, MissingField> {
        Ok(message.at.map(LogPosition::from))
    }

    fn from_v1(at: Option<v1::LogId>) -> Result<Self, MissingField> {
        Ok(at.map(LogPosition::from))
    }
}

/// `Record::Generation`: the number of times that the group has been recovered from quorum loss.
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

impl StoredValue for LogGrowth {
    type Message = wire::LogGrowthRecord;
    /// Release 0.1 never wrote this record.
    type V1<'a> = u64;

    fn to_message(&self) -> wire::LogGrowthRecord {
        wire::LogGrowthRecord { bytes: self.bytes }
    }

    fn from_message(message: wire::LogGrowthRecord) -> Result<Self, MissingField> {
        Ok(Self { bytes: message.bytes })
    }

    fn from_v1(bytes: u64) -> Result<Self, MissingField> {
        Ok(Self { bytes })
    }
}
