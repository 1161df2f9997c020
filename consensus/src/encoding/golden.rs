//! Compares the exact bytes of stored values and wire messages with the files in `tests/golden`.
//!
//! Those files are append-only. Every line must still decode, and the last line for each name must match the current
//! encoding. Never change the samples here either: add a new sample for a new field.
//!
//! The sample names are fixed too. In them, `floor` is a discarded replica's last log position, `generation` counts
//! recoveries from quorum loss, and `agreed` and `standing` mean success.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;

use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, SnapshotResponse, TransferLeaderError, TransferLeaderRequest,
    TransferLeaderResponse, VoteResponse,
};
use prost::Message;

use crate::encoding::codec::{self, StoredValue};
use crate::encoding::messages::MissingField;
use crate::encoding::messages::{Candidacy, HeartbeatOutcome};
use crate::encoding::wire;
use crate::raft::raft_types::{
    Command, Entry, LogId, Payload, RaftMembership, SnapshotMeta, StoredMembership, TypeConfig, Vote, log_id,
};
use crate::raft::replica::{AppliedState, LogGrowth};
use crate::types::LogPosition;

/// A golden file of `name hex` lines, and the failures found while checking samples against it.
struct GoldenFile {
    file: &'static str,
    lines: BTreeMap<&'static str, Vec<Vec<u8>>>,
    failures: Vec<String>,
}

impl GoldenFile {
    fn new(file: &'static str, text: &'static str) -> Self {
        let mut lines: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for line in text.lines().filter(|line| !line.starts_with('#')) {
            let (name, hex) = line.split_once(' ').unwrap_or((line, ""));
            let byte = |offset| u8::from_str_radix(&hex[offset..offset + 2], 16).expect("hexadecimal digits");
            lines.entry(name).or_default().push((0..hex.len()).step_by(2).map(byte).collect());
        }
        Self { file, lines, failures: Vec::new() }
    }

    /// Checks one sample. `current` is its current encoding, and `verify_decode` checks that bytes decode to the
    /// sample.
    fn check(&mut self, name: &'static str, current: &[u8], verify_decode: impl Fn(&[u8]) -> Result<(), String>) {
        let recorded = self.lines.remove(name).unwrap_or_default();
        for line in &recorded {
            if let Err(error) = verify_decode(line) {
                self.failures.push(format!("{name} no longer decodes: {error}\n  {}", hex(line)));
            }
        }
        if recorded.last().map(Vec::as_slice) != Some(current) {
            self.failures.push(format!(
                "{name} differs from its last golden line. It now encodes as\n  {name} {}",
                hex(current)
            ));
        }
    }

    fn finish(mut self) {
        self.failures.extend(self.lines.keys().map(|name| format!("no sample for {name}")));
        assert!(
            self.failures.is_empty(),
            "{}\n\nEarlier releases store and send the bytes in tests/golden/{}. A field keeps its number, type and \
             meaning; new data needs a new field and a new sample. If the bytes must change anyway, add the new line \
             below the old one, which must still decode, and make sure that no older release gets the new bytes.",
            self.failures.join("\n"),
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

/// A joint membership with 2 voter sets and a learner.
fn joint_membership() -> RaftMembership {
    RaftMembership::new_with_defaults(vec![BTreeSet::from([1, 2, 3]), BTreeSet::from([2, 3, 70_000])], [9])
}

fn stored_membership() -> StoredMembership {
    StoredMembership::new(Some(id(2, 40)), joint_membership())
}

#[test]
fn stored_values_match_golden_bytes() {
    fn check<T: StoredValue + PartialEq + Debug>(golden: &mut GoldenFile, name: &'static str, value: T) {
        golden.check(name, &codec::encode(&value), |bytes| {
            let decoded: T = codec::decode(bytes).map_err(|error| format!("{error:?}"))?;
            if decoded == value { Ok(()) } else { Err(format!("got {decoded:?}, expected {value:?}")) }
        });
    }
    let mut golden = GoldenFile::new("stored.txt", include_str!("../../tests/golden/stored.txt"));
    let g = &mut golden;
    check(g, "entry_blank", entry(0, Payload::Blank));
    check(g, "entry_command", entry(300, Payload::Normal(Command(vec![0, 255, 7].into()))));
    check(g, "entry_command_long", entry(u64::MAX - 1, Payload::Normal(Command(vec![7; 300].into()))));
    check(g, "entry_command_empty", entry(1, Payload::Normal(Command(vec![].into()))));
    check(g, "entry_membership", entry(70_000, Payload::Membership(joint_membership())));
    check(g, "vote", Vote::new(7, 70_000));
    check(g, "vote_committed", Vote::new_committed(300, 1));
    check::<Option<LogId>>(g, "committed", Some(id(3, 41)));
    check::<Option<LogId>>(g, "committed_nothing", None);
    check(g, "purged", id(3, 300));
    check(g, "applied", AppliedState { epoch: 2, at: Some(at(3, 41)) });
    check(g, "applied_nothing", AppliedState { epoch: 300, at: None });
    check(g, "membership", stored_membership());
    check(g, "membership_none", StoredMembership::default());
    check::<Option<LogPosition>>(g, "floor", Some(at(0, 0)));
    check::<Option<LogPosition>>(g, "floor_none", None);
    check::<u64>(g, "generation", 2);
    check(g, "log_growth", LogGrowth { bytes: 300 });
    golden.finish();
}

#[test]
fn wire_messages_match_golden_bytes() {
    /// Some openraft types cannot be compared, so this converts the decoded value back to a message and compares that.
    fn check<M, T>(golden: &mut GoldenFile, name: &'static str, value: T)
    where
        M: Message + Default + Debug + PartialEq + From<T>,
        T: TryFrom<M, Error = MissingField>,
    {
        let sent = M::from(value);
        golden.check(name, &sent.encode_to_vec(), |bytes| {
            let decoded = M::decode(bytes).map_err(|error| error.to_string())?;
            let round_tripped = M::from(T::try_from(decoded).map_err(|error| error.to_string())?);
            if round_tripped == sent { Ok(()) } else { Err(format!("got {round_tripped:?}, expected {sent:?}")) }
        });
    }
    let mut golden = GoldenFile::new("sent.txt", include_str!("../../tests/golden/sent.txt"));
    let g = &mut golden;
    let (leader, higher_vote) = (Vote::new_committed(3, 1), Vote::new(4, 2));

    let entries = vec![
        entry(42, Payload::Blank),
        entry(43, Payload::Normal(Command(vec![0, 255, 7].into()))),
        entry(44, Payload::Membership(joint_membership())),
    ];
    let (prev_log_id, leader_commit) = (Some(id(2, 41)), Some(id(2, 40)));
    let append = AppendEntriesRequest::<TypeConfig> { vote: leader, prev_log_id, entries, leader_commit };
    check::<wire::AppendRequest, _>(g, "append", append);
    let first =
        AppendEntriesRequest::<TypeConfig> { vote: leader, prev_log_id: None, entries: vec![], leader_commit: None };
    check::<wire::AppendRequest, _>(g, "append_first", first);
    let responses: [(_, AppendResult<TypeConfig>); 4] = [
        ("append_accepted", Ok(Some(id(3, 44)))),
        ("append_accepted_nothing", Ok(None)),
        ("append_conflict", Err(AppendError::Conflict { log_id: id(2, 41), hint: None })),
        ("append_higher_vote", Err(AppendError::HigherVote(higher_vote))),
    ];
    for (name, response) in responses {
        check::<wire::AppendResponse, _>(g, name, response);
    }

    let heartbeat = AppendEntriesRequest::<TypeConfig> { vote: leader, prev_log_id, entries: vec![], leader_commit };
    check::<wire::HeartbeatRequest, _>(g, "heartbeat", heartbeat);
    let responses = [
        ("heartbeat_agreed", HeartbeatOutcome::Agreed),
        ("heartbeat_conflict", HeartbeatOutcome::Conflict),
        ("heartbeat_higher_vote", HeartbeatOutcome::HigherVote(higher_vote)),
    ];
    for (name, response) in responses {
        check::<wire::HeartbeatResponse, _>(g, name, response);
    }

    let vote = Candidacy { vote: higher_vote, last: Some(id(3, 44)), is_transfer: false };
    check::<wire::VoteRequest, _>(g, "vote", vote);
    check::<wire::VoteRequest, _>(g, "vote_after_transfer", Candidacy { is_transfer: true, ..vote });
    check::<wire::VoteResponse, _>(
        g,
        "vote_granted",
        VoteResponse::<TypeConfig>::new(higher_vote, Some(id(3, 43)), /* granted */ true),
    );
    check::<wire::VoteResponse, _>(
        g,
        "vote_refused",
        VoteResponse::<TypeConfig>::new(leader, None, /* granted */ false),
    );

    let transfer = TransferLeaderRequest::<TypeConfig>::new(leader, 2, Some(id(3, 44)));
    check::<wire::TransferLeaderRequest, _>(g, "transfer_leader", transfer);
    let responses: [(_, TransferLeaderResponse<TypeConfig>); 3] = [
        ("transfer_leader_standing", Ok(())),
        (
            "transfer_leader_vote_changed",
            Err(TransferLeaderError::VoteChanged { expected: leader, actual: higher_vote }),
        ),
        (
            "transfer_leader_log_behind",
            Err(TransferLeaderError::LogNotFlushed { expected: Some(id(3, 44)), actual: None }),
        ),
    ];
    for (name, response) in responses {
        check::<wire::TransferLeaderResponse, _>(g, name, response);
    }

    let meta = SnapshotMeta { last_log_id: Some(id(3, 44)), last_membership: stored_membership() };
    check::<wire::SnapshotHeader, _>(g, "snapshot_header", (leader, meta));
    check::<wire::InstallSnapshotResponse, _>(g, "snapshot_installed", SnapshotResponse::<TypeConfig>::new(leader));
    golden.finish();
}
