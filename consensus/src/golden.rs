//! The exact bytes of everything that is stored and sent, held against what is written down in `tests/golden`.
//!
//! There, lines are only ever added. Each must still be understood, and the last one of a name is what is written today.
//! The samples here are never changed either: a new field has a new sample.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;

use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, StreamAppendError, StreamAppendResult,
    TransferLeaderError, TransferLeaderRequest, TransferLeaderResponse, VoteRequest, VoteResponse,
};
use prost::Message;

use crate::codec::{self, Stored};
use crate::messages::MissingField;
use crate::raft_types::{
    Command, Entry, LogId, Payload, RaftMembership, SnapshotMeta, StoredMembership, Types, Vote, log_id,
};
use crate::replica::Applied;
use crate::types::LogPosition;
use crate::wire;

/// A file of lines `name hexadecimal`, and what the samples say of it.
struct Golden {
    file: &'static str,
    lines: BTreeMap<&'static str, Vec<Vec<u8>>>,
    wrong: Vec<String>,
}

impl Golden {
    fn new(file: &'static str, text: &'static str) -> Self {
        let mut lines: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for line in text.lines().filter(|line| !line.starts_with('#')) {
            let (name, hex) = line.split_once(' ').unwrap_or((line, ""));
            let byte = |at| u8::from_str_radix(&hex[at..at + 2], 16).expect("hexadecimal digits");
            lines.entry(name).or_default().push((0..hex.len()).step_by(2).map(byte).collect());
        }
        Self { file, lines, wrong: Vec::new() }
    }

    /// `now` is what is written today, `reads` whether bytes are understood as the sample.
    fn check(&mut self, name: &'static str, now: &[u8], reads: impl Fn(&[u8]) -> Result<(), String>) {
        let known = self.lines.remove(name).unwrap_or_default();
        for line in &known {
            if let Err(why) = reads(line) {
                self.wrong.push(format!("{name} is not understood any more: {why}\n  {}", hex(line)));
            }
        }
        if known.last().map(Vec::as_slice) != Some(now) {
            self.wrong
                .push(format!("{name} is not written as the last line of it says. Today it is\n  {name} {}", hex(now)));
        }
    }

    fn finish(mut self) {
        self.wrong.extend(self.lines.keys().map(|name| format!("nothing checks {name}")));
        assert!(
            self.wrong.is_empty(),
            "{}\n\nDisks and replicas of earlier releases hold what tests/golden/{} says. A field keeps its number, type and \
             meaning; what is new is a new field, with a new sample. If the bytes must change all the same, add the new line \
             below the old one, which must still be understood, and see that no older release meets with it.",
            self.wrong.join("\n"),
            self.file
        );
    }
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

fn at(term: u64, index: u64) -> LogPosition {
    LogPosition { term, index }
}

fn id(term: u64, index: u64) -> LogId {
    log_id(at(term, index))
}

fn entry(index: u64, payload: Payload) -> Entry {
    Entry { log_id: id(3, index), payload }
}

/// Two sets of voters, and a learner.
fn joint() -> RaftMembership {
    RaftMembership::new_with_defaults(vec![BTreeSet::from([1, 2, 3]), BTreeSet::from([2, 3, 70_000])], [9])
}

fn placed() -> StoredMembership {
    StoredMembership::new(Some(id(2, 40)), joint())
}

#[test]
fn what_is_stored_stays_as_it_is_and_what_every_release_stored_opens() {
    fn check<T: Stored + PartialEq + Debug>(golden: &mut Golden, name: &'static str, value: T) {
        golden.check(name, &codec::encode(&value), |bytes| {
            let read: T = codec::decode(bytes).map_err(|error| format!("{error:?}"))?;
            if read == value { Ok(()) } else { Err(format!("it is {read:?}, not {value:?}")) }
        });
    }
    let mut golden = Golden::new("stored.txt", include_str!("../tests/golden/stored.txt"));
    let g = &mut golden;
    check(g, "entry_blank", entry(0, Payload::Blank));
    check(g, "entry_command", entry(300, Payload::Normal(Command(vec![0, 255, 7].into()))));
    check(g, "entry_command_long", entry(u64::MAX - 1, Payload::Normal(Command(vec![7; 300].into()))));
    check(g, "entry_command_empty", entry(1, Payload::Normal(Command(vec![].into()))));
    check(g, "entry_membership", entry(70_000, Payload::Membership(joint())));
    check(g, "vote", Vote::new(7, 70_000));
    check(g, "vote_committed", Vote::new_committed(300, 1));
    check::<Option<LogId>>(g, "committed", Some(id(3, 41)));
    check::<Option<LogId>>(g, "committed_nothing", None);
    check(g, "purged", id(3, 300));
    check(g, "applied", Applied { epoch: 2, at: Some(at(3, 41)) });
    check(g, "applied_nothing", Applied { epoch: 300, at: None });
    check(g, "membership", placed());
    check(g, "membership_none", StoredMembership::default());
    check::<Option<LogPosition>>(g, "floor", Some(at(0, 0)));
    check::<Option<LogPosition>>(g, "floor_none", None);
    check::<u64>(g, "generation", 2);
    golden.finish();
}

#[test]
fn what_is_sent_stays_as_it_is_and_is_understood() {
    /// Not every type of the library can be compared: what was read is the same if it would be sent the same.
    fn check<M, T>(golden: &mut Golden, name: &'static str, value: T)
    where
        M: Message + Default + Debug + PartialEq + From<T>,
        T: TryFrom<M, Error = MissingField>,
    {
        let sent = M::from(value);
        golden.check(name, &sent.encode_to_vec(), |bytes| {
            let read = M::decode(bytes).map_err(|error| error.to_string())?;
            let again = M::from(T::try_from(read).map_err(|error| error.to_string())?);
            if again == sent { Ok(()) } else { Err(format!("it is {again:?}, not {sent:?}")) }
        });
    }
    let mut golden = Golden::new("sent.txt", include_str!("../tests/golden/sent.txt"));
    let g = &mut golden;
    let (leader, later) = (Vote::new_committed(3, 1), Vote::new(4, 2));

    let entries = vec![
        entry(42, Payload::Blank),
        entry(43, Payload::Normal(Command(vec![0, 255, 7].into()))),
        entry(44, Payload::Membership(joint())),
    ];
    let (prev_log_id, leader_commit) = (Some(id(2, 41)), Some(id(2, 40)));
    let append = AppendEntriesRequest::<Types> { vote: leader, prev_log_id, entries, leader_commit };
    check::<wire::AppendRequest, _>(g, "append", append);
    let first = AppendEntriesRequest::<Types> { vote: leader, prev_log_id: None, entries: vec![], leader_commit: None };
    check::<wire::AppendRequest, _>(g, "append_first", first);
    let answers: [(_, StreamAppendResult<Types>); 4] = [
        ("append_accepted", Ok(Some(id(3, 44)))),
        ("append_accepted_nothing", Ok(None)),
        ("append_conflict", Err(StreamAppendError::Conflict(id(2, 41)))),
        ("append_higher_vote", Err(StreamAppendError::HigherVote(later))),
    ];
    for (name, answer) in answers {
        check::<wire::AppendResponse, _>(g, name, answer);
    }

    let heartbeat = AppendEntriesRequest::<Types> { vote: leader, prev_log_id, entries: vec![], leader_commit };
    check::<wire::HeartbeatRequest, _>(g, "heartbeat", heartbeat);
    let answers = [
        ("heartbeat_agreed", AppendEntriesResponse::<Types>::Success),
        ("heartbeat_conflict", AppendEntriesResponse::Conflict),
        ("heartbeat_higher_vote", AppendEntriesResponse::HigherVote(later)),
    ];
    for (name, answer) in answers {
        check::<wire::HeartbeatResponse, _>(g, name, answer);
    }

    let mut vote = VoteRequest::<Types>::new(later, Some(id(3, 44)));
    check::<wire::VoteRequest, _>(g, "vote", vote.clone());
    vote.leadership_transfer = true;
    check::<wire::VoteRequest, _>(g, "vote_after_transfer", vote);
    check::<wire::VoteResponse, _>(g, "vote_granted", VoteResponse::<Types>::new(later, Some(id(3, 43)), true));
    check::<wire::VoteResponse, _>(g, "vote_refused", VoteResponse::<Types>::new(leader, None, false));

    let transfer = TransferLeaderRequest::<Types>::new(leader, 2, Some(id(3, 44)));
    check::<wire::TransferLeaderRequest, _>(g, "transfer_leader", transfer);
    let answers: [(_, TransferLeaderResponse<Types>); 3] = [
        ("transfer_leader_standing", Ok(())),
        ("transfer_leader_vote_changed", Err(TransferLeaderError::VoteChanged { expected: leader, actual: later })),
        (
            "transfer_leader_log_behind",
            Err(TransferLeaderError::LogNotFlushed { expected: Some(id(3, 44)), actual: None }),
        ),
    ];
    for (name, answer) in answers {
        check::<wire::TransferLeaderResponse, _>(g, name, answer);
    }

    let meta = SnapshotMeta { last_log_id: Some(id(3, 44)), last_membership: placed() };
    check::<wire::SnapshotHeader, _>(g, "snapshot_header", (leader, meta));
    check::<wire::InstallSnapshotResponse, _>(g, "snapshot_installed", SnapshotResponse::<Types>::new(leader));
    golden.finish();
}
