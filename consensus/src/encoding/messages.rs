//! Conversions between openraft's types and our protobuf messages.
//!
//! Explicit conversions keep the names and order of openraft's fields out of the wire format. If openraft gains a field
//! that peers need, add a field to the message.
//!
//! In the generated names, `Answer` is a response's result, `Agreed` and `Standing` mean success, `at` is a log
//! position, and `PlacedMembership` is a membership with its log position.

use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, SnapshotResponse, TransferLeaderError, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};

use crate::encoding::wire;
use crate::raft::raft_types::{
    Command, Entry, LogId, Payload, RaftMembership, SnapshotMeta, StoredMembership, TypeConfig, Vote, log_id, position,
};
use crate::types::LogPosition;

/// A message lacks a required field, because its sender is faulty or runs a different release.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("{message} is missing {field_name}")]
pub struct MissingField {
    /// A description of the message.
    pub message: &'static str,
    /// A description of the missing field.
    pub field_name: &'static str,
}

/// Converts a required field, or fails if it is absent.
pub(crate) fn required<M, T: From<M>>(
    field: Option<M>,
    message: &'static str,
    field_name: &'static str,
) -> Result<T, MissingField> {
    field.map(T::from).ok_or(MissingField { message, field_name })
}

/// Converts an optional field.
fn optional<M, T: From<M>>(field: Option<M>) -> Option<T> {
    field.map(T::from)
}

// === log entries and their parts ===

impl From<LogPosition> for wire::LogPosition {
    fn from(LogPosition { term, index }: LogPosition) -> Self {
        Self { term, index }
    }
}

impl From<wire::LogPosition> for LogPosition {
    fn from(wire::LogPosition { term, index }: wire::LogPosition) -> Self {
        Self { term, index }
    }
}

impl From<LogId> for wire::LogPosition {
    fn from(id: LogId) -> Self {
        position(&id).into()
    }
}

impl From<wire::LogPosition> for LogId {
    fn from(at: wire::LogPosition) -> Self {
        log_id(at.into())
    }
}

impl From<Vote> for wire::Vote {
    fn from(vote: Vote) -> Self {
        Self { term: vote.leader_id.term, node: vote.leader_id.voted_for, committed: vote.committed }
    }
}

impl From<wire::Vote> for Vote {
    fn from(vote: wire::Vote) -> Self {
        if vote.committed { Self::new_committed(vote.term, vote.node) } else { Self::new(vote.term, vote.node) }
    }
}

impl From<&RaftMembership> for wire::Membership {
    fn from(membership: &RaftMembership) -> Self {
        let voters = |config: &std::collections::BTreeSet<_>| wire::Voters { nodes: config.iter().copied().collect() };
        Self {
            configs: membership.get_joint_config().iter().map(voters).collect(),
            learners: membership.non_write_voter_ids().collect(),
        }
    }
}

impl From<wire::Membership> for RaftMembership {
    fn from(membership: wire::Membership) -> Self {
        let configs = membership.configs.into_iter().map(|config| config.nodes.into_iter().collect()).collect();
        Self::new_with_defaults(configs, membership.learners)
    }
}

impl From<&StoredMembership> for wire::PlacedMembership {
    fn from(stored: &StoredMembership) -> Self {
        Self { at: optional(*stored.log_id()), membership: Some(stored.membership().into()) }
    }
}

impl TryFrom<wire::PlacedMembership> for StoredMembership {
    type Error = MissingField;

    fn try_from(message: wire::PlacedMembership) -> Result<Self, MissingField> {
        let membership = required(message.membership, "a stored membership", "the membership")?;
        Ok(Self::new(optional(message.at), membership))
    }
}

impl From<Entry> for wire::Entry {
    fn from(entry: Entry) -> Self {
        let payload = match entry.payload {
            Payload::Blank => wire::entry::Payload::Blank(wire::Blank {}),
            Payload::Normal(Command(command)) => wire::entry::Payload::Command(command),
            Payload::Membership(membership) => wire::entry::Payload::Membership((&membership).into()),
        };
        Self { at: Some(entry.log_id.into()), payload: Some(payload) }
    }
}

/// Converts a protobuf entry to an openraft entry.
pub(crate) fn entry_from_proto(message: wire::Entry) -> Result<Entry, MissingField> {
    const ENTRY: &str = "a log entry";
    let payload = match message.payload {
        Some(wire::entry::Payload::Blank(_)) => Payload::Blank,
        Some(wire::entry::Payload::Command(command)) => Payload::Normal(Command(command)),
        Some(wire::entry::Payload::Membership(membership)) => Payload::Membership(membership.into()),
        None => return Err(MissingField { message: ENTRY, field_name: "a payload that this release supports" }),
    };
    Ok(Entry { log_id: required(message.at, ENTRY, "its position")?, payload })
}

// === appends and heartbeats ===

impl From<AppendEntriesRequest<TypeConfig>> for wire::AppendRequest {
    fn from(request: AppendEntriesRequest<TypeConfig>) -> Self {
        Self {
            vote: Some(request.vote.into()),
            previous: optional(request.prev_log_id),
            entries: request.entries.into_iter().map(wire::Entry::from).collect(),
            committed: optional(request.leader_commit),
        }
    }
}

impl TryFrom<wire::AppendRequest> for AppendEntriesRequest<TypeConfig> {
    type Error = MissingField;

    fn try_from(request: wire::AppendRequest) -> Result<Self, MissingField> {
        Ok(Self {
            vote: required(request.vote, "an append request", "the leader's vote")?,
            prev_log_id: optional(request.previous),
            entries: request.entries.into_iter().map(entry_from_proto).collect::<Result<_, _>>()?,
            leader_commit: optional(request.committed),
        })
    }
}

impl From<AppendResult<TypeConfig>> for wire::AppendResponse {
    fn from(result: AppendResult<TypeConfig>) -> Self {
        use wire::append_response::Answer;
        let outcome = match result {
            Ok(upto) => Answer::Accepted(wire::Accepted { upto: optional(upto) }),
            // The hint is not sent, so the leader finds the last common entry by binary search.
            Err(AppendError::Conflict { log_id, hint: _ }) => Answer::Conflict(log_id.into()),
            Err(AppendError::HigherVote(vote)) => Answer::HigherVote(vote.into()),
        };
        Self { answer: Some(outcome) }
    }
}

impl TryFrom<wire::AppendResponse> for AppendResult<TypeConfig> {
    type Error = MissingField;

    fn try_from(response: wire::AppendResponse) -> Result<Self, MissingField> {
        use wire::append_response::Answer;
        match response.answer {
            Some(Answer::Accepted(accepted)) => Ok(Ok(optional(accepted.upto))),
            Some(Answer::Conflict(at)) => Ok(Err(AppendError::Conflict { log_id: at.into(), hint: None })),
            Some(Answer::HigherVote(vote)) => Ok(Err(AppendError::HigherVote(vote.into()))),
            None => Err(MissingField { message: "an append response", field_name: "its result" }),
        }
    }
}

/// Omits the entries, because a heartbeat has none.
impl From<AppendEntriesRequest<TypeConfig>> for wire::HeartbeatRequest {
    fn from(request: AppendEntriesRequest<TypeConfig>) -> Self {
        Self {
            vote: Some(request.vote.into()),
            previous: optional(request.prev_log_id),
            committed: optional(request.leader_commit),
        }
    }
}

impl TryFrom<wire::HeartbeatRequest> for AppendEntriesRequest<TypeConfig> {
    type Error = MissingField;

    fn try_from(request: wire::HeartbeatRequest) -> Result<Self, MissingField> {
        Ok(Self {
            vote: required(request.vote, "a heartbeat", "the leader's vote")?,
            prev_log_id: optional(request.previous),
            entries: Vec::new(),
            leader_commit: optional(request.committed),
        })
    }
}

/// A follower's response to a heartbeat. Unlike openraft's result, it does not repeat the request's log position.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum HeartbeatOutcome {
    Agreed,
    Conflict,
    HigherVote(Vote),
}

impl HeartbeatOutcome {
    /// The result of a heartbeat that named `previous` as the follower's last entry.
    pub(crate) fn into_result(self, previous: Option<LogId>) -> Result<AppendResult<TypeConfig>, MissingField> {
        match self {
            Self::Agreed => Ok(Ok(previous)),
            Self::Conflict => {
                let log_id =
                    previous.ok_or(MissingField { message: "a conflicting heartbeat", field_name: "its position" })?;
                Ok(Err(AppendError::Conflict { log_id, hint: None }))
            }
            Self::HigherVote(vote) => Ok(Err(AppendError::HigherVote(vote))),
        }
    }
}

impl From<AppendResult<TypeConfig>> for HeartbeatOutcome {
    fn from(result: AppendResult<TypeConfig>) -> Self {
        match result {
            Ok(_) => Self::Agreed,
            Err(AppendError::Conflict { .. }) => Self::Conflict,
            Err(AppendError::HigherVote(vote)) => Self::HigherVote(vote),
        }
    }
}

impl From<HeartbeatOutcome> for wire::HeartbeatResponse {
    fn from(outcome: HeartbeatOutcome) -> Self {
        use wire::heartbeat_response::Answer;
        let answer = match outcome {
            HeartbeatOutcome::Agreed => Answer::Agreed(wire::Agreed {}),
            HeartbeatOutcome::Conflict => Answer::Conflict(wire::Conflict {}),
            HeartbeatOutcome::HigherVote(vote) => Answer::HigherVote(vote.into()),
        };
        Self { answer: Some(answer) }
    }
}

impl TryFrom<wire::HeartbeatResponse> for HeartbeatOutcome {
    type Error = MissingField;

    fn try_from(response: wire::HeartbeatResponse) -> Result<Self, MissingField> {
        use wire::heartbeat_response::Answer;
        match response.answer {
            Some(Answer::Agreed(_)) => Ok(Self::Agreed),
            Some(Answer::Conflict(_)) => Ok(Self::Conflict),
            Some(Answer::HigherVote(vote)) => Ok(Self::HigherVote(vote.into())),
            None => Err(MissingField { message: "a heartbeat response", field_name: "its result" }),
        }
    }
}

// === elections ===

/// A request for a vote or pre-vote. Unlike openraft's, it does not name the leader that authorized a transfer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Candidacy {
    pub(crate) vote: Vote,
    pub(crate) last: Option<LogId>,
    pub(crate) is_transfer: bool,
}

impl Candidacy {
    /// The request for a voter whose own vote is `current`.
    ///
    /// The target of a transfer campaigns in the term after its leader's, and a term has one leader. So the transfer
    /// overrides the voter's lease only if the voter follows a leader of exactly that term. A delayed request must not
    /// end the lease of a later leader.
    pub(crate) fn for_voter(self, current: Vote) -> VoteRequest<TypeConfig> {
        let follows_authorizer =
            current.committed && current.leader_id.term.checked_add(1) == Some(self.vote.leader_id.term);
        VoteRequest {
            vote: self.vote,
            last_log_id: self.last,
            leadership_transfer_from: (self.is_transfer && follows_authorizer).then_some(current),
        }
    }
}

impl From<VoteRequest<TypeConfig>> for Candidacy {
    fn from(request: VoteRequest<TypeConfig>) -> Self {
        Self { vote: request.vote, last: request.last_log_id, is_transfer: request.leadership_transfer_from.is_some() }
    }
}

impl From<Candidacy> for wire::VoteRequest {
    fn from(candidacy: Candidacy) -> Self {
        Self {
            vote: Some(candidacy.vote.into()),
            last: optional(candidacy.last),
            leadership_transfer: candidacy.is_transfer,
        }
    }
}

impl TryFrom<wire::VoteRequest> for Candidacy {
    type Error = MissingField;

    fn try_from(request: wire::VoteRequest) -> Result<Self, MissingField> {
        Ok(Self {
            vote: required(request.vote, "a vote request", "the candidate's vote")?,
            last: optional(request.last),
            is_transfer: request.leadership_transfer,
        })
    }
}

impl From<VoteResponse<TypeConfig>> for wire::VoteResponse {
    fn from(response: VoteResponse<TypeConfig>) -> Self {
        Self { vote: Some(response.vote.into()), granted: response.vote_granted, last: optional(response.last_log_id) }
    }
}

impl TryFrom<wire::VoteResponse> for VoteResponse<TypeConfig> {
    type Error = MissingField;

    fn try_from(response: wire::VoteResponse) -> Result<Self, MissingField> {
        Ok(Self {
            vote: required(response.vote, "a vote response", "the replica's vote")?,
            vote_granted: response.granted,
            last_log_id: optional(response.last),
        })
    }
}

impl From<TransferLeaderRequest<TypeConfig>> for wire::TransferLeaderRequest {
    fn from(request: TransferLeaderRequest<TypeConfig>) -> Self {
        Self {
            from_leader: Some((*request.from_leader()).into()),
            to_node: *request.to_node_id(),
            last: optional(request.last_log_id().copied()),
        }
    }
}

impl TryFrom<wire::TransferLeaderRequest> for TransferLeaderRequest<TypeConfig> {
    type Error = MissingField;

    fn try_from(request: wire::TransferLeaderRequest) -> Result<Self, MissingField> {
        let from = required(request.from_leader, "a leadership transfer request", "the leader's vote")?;
        Ok(Self::new(from, request.to_node, optional(request.last)))
    }
}

impl From<TransferLeaderResponse<TypeConfig>> for wire::TransferLeaderResponse {
    fn from(response: TransferLeaderResponse<TypeConfig>) -> Self {
        use wire::transfer_leader_response::Answer;
        let outcome = match response {
            Ok(()) => Answer::Standing(wire::Standing {}),
            Err(TransferLeaderError::VoteChanged { expected, actual }) => {
                Answer::VoteChanged(wire::VoteChanged { expected: Some(expected.into()), actual: Some(actual.into()) })
            }
            Err(TransferLeaderError::LogNotFlushed { expected, actual }) => {
                Answer::LogBehind(wire::LogBehind { expected: optional(expected), actual: optional(actual) })
            }
        };
        Self { answer: Some(outcome) }
    }
}

impl TryFrom<wire::TransferLeaderResponse> for TransferLeaderResponse<TypeConfig> {
    type Error = MissingField;

    fn try_from(response: wire::TransferLeaderResponse) -> Result<Self, MissingField> {
        use wire::transfer_leader_response::Answer;
        const RESPONSE: &str = "a leadership transfer response";
        match response.answer {
            Some(Answer::Standing(_)) => Ok(Ok(())),
            Some(Answer::VoteChanged(votes)) => Ok(Err(TransferLeaderError::VoteChanged {
                expected: required(votes.expected, RESPONSE, "the expected vote")?,
                actual: required(votes.actual, RESPONSE, "the actual vote")?,
            })),
            Some(Answer::LogBehind(positions)) => Ok(Err(TransferLeaderError::LogNotFlushed {
                expected: optional(positions.expected),
                actual: optional(positions.actual),
            })),
            None => Err(MissingField { message: RESPONSE, field_name: "its result" }),
        }
    }
}

// === snapshots ===

impl From<(Vote, SnapshotMeta)> for wire::SnapshotHeader {
    fn from((vote, meta): (Vote, SnapshotMeta)) -> Self {
        Self {
            vote: Some(vote.into()),
            last: optional(meta.last_log_id),
            membership: Some((&meta.last_membership).into()),
        }
    }
}

impl TryFrom<wire::SnapshotHeader> for (Vote, SnapshotMeta) {
    type Error = MissingField;

    fn try_from(header: wire::SnapshotHeader) -> Result<Self, MissingField> {
        const HEADER: &str = "a snapshot header";
        let membership: wire::PlacedMembership = required(header.membership, HEADER, "the membership")?;
        let meta = SnapshotMeta { last_log_id: optional(header.last), last_membership: membership.try_into()? };
        Ok((required(header.vote, HEADER, "the leader's vote")?, meta))
    }
}

impl From<SnapshotResponse<TypeConfig>> for wire::InstallSnapshotResponse {
    fn from(response: SnapshotResponse<TypeConfig>) -> Self {
        Self { vote: Some(response.vote.into()) }
    }
}

impl TryFrom<wire::InstallSnapshotResponse> for SnapshotResponse<TypeConfig> {
    type Error = MissingField;

    fn try_from(response: wire::InstallSnapshotResponse) -> Result<Self, MissingField> {
        Ok(Self::new(required(response.vote, "a snapshot response", "the replica's vote")?))
    }
}

#[cfg(test)]
mod tests {
    use prost::Message;

    use super::*;

    #[test]
    fn release_0_1_messages_are_rejected_not_misread() {
        // A vote for node 1 in term 7, as release 0.1 encoded it in field 1.
        let sent = [0x0a, 7, 1, 7, 1, 1, 0, 0, 0];
        let vote = Candidacy::try_from(wire::VoteRequest::decode(&sent[..]).expect("a message"));
        assert_eq!(vote.expect_err("should be rejected").to_string(), "a vote request is missing the candidate's vote");
        assert!(AppendEntriesRequest::try_from(wire::AppendRequest::decode(&sent[..]).expect("a message")).is_err());
        assert!(AppendEntriesRequest::try_from(wire::HeartbeatRequest::decode(&sent[..]).expect("a message")).is_err());
        let transfer = wire::TransferLeaderRequest::decode(&sent[..]).expect("a message");
        assert!(TransferLeaderRequest::try_from(transfer).is_err());
        let header = wire::SnapshotHeader::decode(&sent[..]).expect("a message");
        assert!(<(Vote, SnapshotMeta)>::try_from(header).is_err());
    }

    #[test]
    fn a_transfer_overrides_only_the_lease_of_the_leader_that_authorized_it() {
        let transfer = Candidacy { vote: Vote::new(5, 2), last: None, is_transfer: true };
        let authorizer = Vote::new_committed(4, 1);
        assert_eq!(transfer.for_voter(authorizer).leadership_transfer_from, Some(authorizer));
        for other in [Vote::new_committed(3, 1), Vote::new_committed(5, 3), Vote::new(4, 1)] {
            assert_eq!(transfer.for_voter(other).leadership_transfer_from, None, "{other}");
        }
        let election = Candidacy { is_transfer: false, ..transfer };
        assert_eq!(election.for_voter(authorizer).leadership_transfer_from, None);
    }
}
