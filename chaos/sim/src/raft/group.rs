//! A local replica of a Raft group ([`Group`]), and the simulated host that runs such replicas ([`Host`]).
//!
//! A [`PlantedBug`] is a defect that is enabled on purpose, to verify that the simulation detects it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use dnc_consensus::{
    GroupId, Lease, LogPosition, LogTail, MachineError, Membership, MembershipChange, NodeId, ScratchStore,
    StateMachine,
};
use dnc_core::codec;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::errors::{ClientWriteError, PreconditionFailed, RaftError};
use openraft::raft::{AppendEntriesRequest, StreamAppendError, TransferLeaderRequest, VoteRequest};
use openraft::{ChangeMembers, EmptyNode, Precondition, RaftMetrics, ServerState};
use openraft_rt::AsyncRuntime;
use parking_lot::Mutex;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep, timeout};

use super::leadership::to_lease_clock;
use super::log::LogStore;
use super::machine::StateMachineAdapter;
use super::network::NetworkFactory;
use super::{Command, Raft, SimRuntime, SnapshotMeta, SnapshotPairs, TypeConfig, Vote, log_id, position};
use crate::config::PlantedBug;
use crate::disk::{Disk, DiskWrite};
use crate::net::Endpoint;
use crate::world::{SimRng, World};

/// The leader lease period, as in production. A replica waits this long after it starts, because it may have granted a
/// lease before the restart.
const LEASE_DURATION: Duration = Duration::from_millis(1_000);

/// Maps a member's node ID to its host name.
pub type PeerResolver = Arc<dyn Fn(NodeId) -> Option<String> + Send + Sync>;

/// A shared handle to a running host. A restart creates a new one.
#[derive(Clone)]
pub struct Host {
    inner: Arc<HostInner>,
}

struct HostInner {
    world: World,
    endpoint: Endpoint,
    disk: Disk,
    flusher: Flusher,
    rng: SimRng,
    groups: Mutex<BTreeMap<GroupId, Group>>,
}

/// Syncs the disk for all groups of a host, one batch at a time.
#[derive(Clone)]
pub struct Flusher {
    queue: mpsc::UnboundedSender<(u64, Box<dyn FnOnce() + Send>)>,
}

/// The state shared by a replica's log, state machine and readers. All state machines keep their data in one scratch
/// database. `store_group_id` is the group's ID there, and equals `id`.
pub struct ReplicaContext {
    pub(super) id: GroupId,
    pub(super) store_group_id: GroupId,
    pub(super) machine: Arc<dyn StateMachine>,
    pub(super) tail: dnc_consensus::LogTailTracker,
    host: Host,
}

/// A shared handle to a running replica.
#[derive(Clone)]
pub struct Group {
    pub(super) raft: Raft,
    pub(super) context: Arc<ReplicaContext>,
    /// The production lease implementation.
    pub(super) lease: Arc<Lease>,
    pub(super) ready_at: Instant,
}

/// A write that did not return a reply.
#[derive(Debug)]
pub enum WriteError {
    /// The write was not applied. Contains the leader's ID, if known.
    NotLeader(Option<NodeId>),
    /// The write may or may not be applied.
    Unknown(String),
}

/// A membership change or leadership transfer that was not confirmed.
#[derive(Debug)]
pub enum GroupChangeError {
    /// Nothing changed, because this replica is not the leader. Contains the leader's ID, if known.
    NotLeader(Option<NodeId>),
    /// Nothing changed, for the given reason.
    Rejected(String),
    /// The change may or may not take effect.
    Unknown(String),
}

// === impl Host ===

impl Host {
    /// Creates a freshly booted host with no running replicas.
    pub fn new(world: World, endpoint: Endpoint, disk: Disk, rng: SimRng) -> Host {
        let flusher = Flusher::start(disk.clone(), rng.clone());
        let groups = Mutex::default();
        Host { inner: Arc::new(HostInner { world, endpoint, disk, flusher, rng, groups }) }
    }

    /// The host name in the simulation.
    pub fn name(&self) -> &str {
        self.inner.endpoint.name()
    }

    /// The state shared by the whole simulation.
    pub fn world(&self) -> &World {
        &self.inner.world
    }

    /// Sends and receives the host's RPCs over the simulated network.
    pub fn endpoint(&self) -> &Endpoint {
        &self.inner.endpoint
    }

    /// The host's disk, which survives restarts.
    pub fn disk(&self) -> &Disk {
        &self.inner.disk
    }

    /// The host's seeded random number generator.
    pub fn rng(&self) -> &SimRng {
        &self.inner.rng
    }

    /// Waits until all earlier writes are synced.
    pub async fn flush(&self) {
        let (tx, rx) = oneshot::channel();
        let seq = self.disk().write(DiskWrite::Noop);
        self.inner.flusher.submit(
            seq,
            Box::new(move || {
                let _ = tx.send(());
            }),
        );
        let _ = rx.await;
    }

    /// Returns the local replica of a group, if it is running.
    pub fn group(&self, id: GroupId) -> Option<Group> {
        self.inner.groups.lock().get(&id).cloned()
    }

    /// Drops the handles to all replicas after the host has gone down.
    pub fn clear_groups(&self) {
        let groups = std::mem::take(&mut *self.inner.groups.lock());
        drop(groups);
    }

    /// Starts a replica from its state on disk.
    pub async fn start(
        &self,
        id: GroupId,
        node_id: NodeId,
        machine: Arc<dyn StateMachine>,
        peers: PeerResolver,
    ) -> Result<Group, MachineError> {
        let ready_at = Instant::now() + LEASE_DURATION;
        let context =
            Arc::new(ReplicaContext { id, store_group_id: id, machine, tail: Default::default(), host: self.clone() });
        let state_machine = StateMachineAdapter::open(context.clone())?;
        let log = LogStore { context: context.clone() };
        let lease = Arc::new(Lease::new(LEASE_DURATION, to_lease_clock(Instant::now())));
        let network = NetworkFactory { endpoint: self.endpoint().clone(), group: id, peers, lease: lease.clone() };
        let config = Arc::new(config(self.inner.world.config().snapshot_entries));
        let raft = Raft::new(node_id, config, network, log, state_machine).await.map_err(MachineError::new)?;
        let group = Group { raft, context, lease, ready_at };
        self.inner.groups.lock().insert(id, group.clone());
        drop(SimRuntime::spawn(group.clone().monitor_lease()));
        let replica = group.clone();
        drop(SimRuntime::spawn(async move {
            if !replica.is_ready() {
                tokio::time::sleep_until(ready_at).await;
            }
            replica.raft.runtime_config().elect(true);
        }));
        Ok(group)
    }

    /// Stops a replica.
    pub async fn stop(&self, id: GroupId) {
        let group = self.inner.groups.lock().remove(&id);
        if let Some(group) = group {
            let _ = group.raft.shutdown().await;
        }
    }

    /// Handles a Raft RPC from another member. `path` has the form `raft/<group>/<node>/<kind>`.
    pub async fn handle_rpc(&self, path: &str, body: Vec<u8>) -> Result<Vec<u8>, String> {
        let mut segments = path.split('/').skip(1);
        let mut next_number =
            || segments.next().and_then(|segment| segment.parse::<u64>().ok()).ok_or("invalid Raft RPC path");
        let (id, to) = (GroupId(next_number()?), next_number()?);
        let kind = segments.next().unwrap_or_default();
        let group = self
            .group(id)
            .filter(|group| group.node_id() == to)
            .ok_or("the target replica is not running on this host")?;
        if kind != "append" && kind != "snapshot" && !group.may_vote() {
            return Err("this replica cannot vote yet".to_owned());
        }
        let raft = &group.raft;
        match kind {
            "append" => {
                let result = raft.append_entries(decode_request::<AppendEntriesRequest<TypeConfig>>(&body)?).await;
                // As in production, the conflict hint is not sent.
                encode_response(result.map(|result| result.map_err(StreamAppendError::from)))
            }
            "vote" => {
                let request = decode_request::<VoteRequest<TypeConfig>>(&body)?;
                let term = request.vote.leader_id.term;
                let response = raft.vote(request).await;
                if response.as_ref().is_ok_and(|response| response.vote_granted) {
                    group.lease.record_vote(term);
                }
                encode_response(response)
            }
            "prevote" => encode_response(raft.pre_vote(decode_request::<VoteRequest<TypeConfig>>(&body)?).await),
            "transfer" => encode_response(
                raft.handle_transfer_leader(decode_request::<TransferLeaderRequest<TypeConfig>>(&body)?).await,
            ),
            "snapshot" => {
                let (vote, meta, pairs) = decode_request::<(Vote, SnapshotMeta, Vec<(Vec<u8>, Vec<u8>)>)>(&body)?;
                let snapshot = super::Snapshot { meta, snapshot: SnapshotPairs::new(pairs) };
                encode_response(raft.install_full_snapshot(vote, snapshot).await)
            }
            _ => Err("invalid Raft RPC path".to_owned()),
        }
    }
}

fn decode_request<T: DeserializeOwned>(body: &[u8]) -> Result<T, String> {
    codec::decode(body).map_err(|error| error.to_string())
}

fn encode_response<T: Serialize, E: std::fmt::Display>(response: Result<T, E>) -> Result<Vec<u8>, String> {
    response.map(|response| codec::encode(&response)).map_err(|error| error.to_string())
}

fn config(snapshot_entries: u64) -> openraft::Config {
    // Election timeouts match production. Heartbeats and snapshots are more frequent, the snapshot timeout is shorter,
    // and each append RPC carries fewer entries.
    openraft::Config {
        cluster_name: "simulated".to_owned(),
        heartbeat_interval: 100,
        election_timeout_min: 500,
        election_timeout_max: 1_000,
        install_snapshot_timeout: 3_000,
        max_payload_entries: 64,
        max_append_entries: Some(1_024),
        snapshot_policy: openraft::SnapshotPolicy::LogsSinceLast(snapshot_entries),
        max_in_snapshot_log_to_keep: snapshot_entries / 2,
        purge_batch_size: (snapshot_entries / 4).max(1),
        backoff: Some("50ms 100ms 200ms ..500ms".to_owned()),
        enable_elect: false,
        enable_pre_vote: Some(true),
        enable_leader_restore: Some(false),
        removed_leader_step_down: openraft::StepDownPolicy::Never,
        ..openraft::Config::default()
    }
    .validate()
    .expect("the settings are valid")
}

// === impl Flusher ===

impl Flusher {
    // Raft limits its writes in flight, and each queue item waits for only one sync.
    #[allow(clippy::disallowed_methods, reason = "bounded by Raft's writes in flight")]
    fn start(disk: Disk, rng: SimRng) -> Flusher {
        let (queue, mut receiver) = mpsc::unbounded_channel::<(u64, Box<dyn FnOnce() + Send>)>();
        drop(SimRuntime::spawn(async move {
            while let Some(first) = receiver.recv().await {
                let mut batch = vec![first];
                while let Ok(next) = receiver.try_recv() {
                    batch.push(next);
                }
                sleep(rng.sync_time()).await;
                let last_seq = batch.iter().map(|(seq, _)| *seq).max().unwrap_or(0);
                disk.sync(last_seq);
                for (_, on_synced) in batch {
                    on_synced();
                }
            }
        }));
        Flusher { queue }
    }

    /// Calls `on_synced` once the write with sequence number `seq` is durable.
    pub fn submit(&self, seq: u64, on_synced: Box<dyn FnOnce() + Send>) {
        // The receiver is gone only after the host has crashed.
        let _ = self.queue.send((seq, on_synced));
    }
}

// === impl ReplicaContext ===

impl ReplicaContext {
    pub(super) fn disk(&self) -> &Disk {
        self.host.disk()
    }

    pub(super) fn flusher(&self) -> &Flusher {
        &self.host.inner.flusher
    }

    pub(super) fn state_store(&self) -> &ScratchStore {
        self.host.world().state_store()
    }

    pub(super) async fn flush(&self) {
        self.host.flush().await;
    }

    /// Occasionally sleeps for a random time, to delay applying an entry.
    pub(super) async fn maybe_delay(&self) {
        if let Some(delay) = self.host.rng().delay_before_apply() {
            sleep(delay).await;
        }
    }

    pub(super) fn has_bug(&self, bug: PlantedBug) -> bool {
        self.host.world().has_bug(bug)
    }

    pub(super) fn observe_commit(&self, term: u64) {
        self.host.world().invariants().observe_commit(self.id, term);
    }

    pub(super) fn observe_lease(&self, node: NodeId, term: u64) {
        self.host.world().invariants().observe_lease(self.id, node, term);
    }

    pub(super) fn observe_membership(&self, log_position: LogPosition, membership: &Membership) {
        self.host.world().invariants().observe_membership(self.id, log_position, membership);
    }
}

// === impl Group ===

impl Group {
    /// Identifies the meta group or a shard. All replicas of a group have the same ID.
    pub fn id(&self) -> GroupId {
        self.context.id
    }

    fn node_id(&self) -> NodeId {
        self.with_metrics(|metrics| metrics.id)
    }

    fn is_ready(&self) -> bool {
        Instant::now() >= self.ready_at || self.context.has_bug(PlantedBug::VotesTooSoon)
    }

    /// Returns whether any lease from before the restart has expired, and the log has reached the vote floor. That is
    /// the last log position of an earlier replica of this group that was deleted from this host, if there was one.
    fn may_vote(&self) -> bool {
        let floor = self.context.disk().group(self.context.id, |state| state.vote_floor);
        self.is_ready() && self.tail().last >= floor
    }

    pub(super) fn with_metrics<T>(&self, read: impl FnOnce(&RaftMetrics<TypeConfig>) -> T) -> T {
        read(&self.raft.metrics().borrow_watched())
    }

    /// The position of the last log entry, applied or not, and the latest membership in the log.
    pub fn tail(&self) -> LogTail {
        self.context.tail.read()
    }

    /// The current leader, as far as this replica knows.
    pub fn leader(&self) -> Option<NodeId> {
        self.with_metrics(|metrics| metrics.current_leader)
    }

    /// Returns whether this replica believes that it is the leader.
    pub fn is_leader(&self) -> bool {
        self.with_metrics(|metrics| metrics.state == ServerState::Leader)
    }

    /// The position of the last applied entry.
    pub fn applied(&self) -> Option<LogPosition> {
        self.with_metrics(|metrics| metrics.last_applied.as_ref().map(position))
    }

    /// The newest entry that is known to be committed.
    pub fn committed(&self) -> Option<LogPosition> {
        self.with_metrics(|metrics| metrics.local_committed.as_ref().map(position))
    }

    /// On the leader, the last position at which each replica's log matches the leader's.
    pub fn matched(&self) -> BTreeMap<NodeId, Option<LogPosition>> {
        self.with_metrics(|metrics| {
            let matched = metrics.replication.iter().flatten();
            matched.map(|(node, last_match)| (*node, last_match.as_ref().map(position))).collect()
        })
    }

    /// The fatal error that stopped this replica, if any.
    pub fn failure(&self) -> Option<String> {
        self.with_metrics(|metrics| metrics.running_state.as_ref().err().map(ToString::to_string))
    }

    /// Sets the initial membership, unless the group already has one.
    pub async fn initialize(&self, voters: BTreeSet<NodeId>) {
        tokio::time::sleep_until(self.ready_at).await;
        let members: BTreeMap<NodeId, EmptyNode> = voters.into_iter().map(|node| (node, EmptyNode {})).collect();
        let _ = self.raft.initialize(members).await;
    }

    /// Proposes a command, and waits up to `max_wait` for the state machine's reply.
    pub async fn write(&self, command: Vec<u8>, max_wait: Duration) -> Result<Vec<u8>, WriteError> {
        match timeout(max_wait, self.raft.client_write(Command(command))).await {
            Ok(Ok(response)) => Ok(response.data.0),
            Ok(Err(RaftError::APIError(ClientWriteError::ForwardToLeader(to)))) => {
                Err(WriteError::NotLeader(to.leader_id))
            }
            Ok(Err(error)) => Err(WriteError::Unknown(error.to_string())),
            Err(_) => Err(WriteError::Unknown(format!("no majority within {max_wait:?}"))),
        }
    }

    /// Changes the membership, provided that the latest membership entry is still at `expected`. Removed voters are not
    /// retained as learners.
    pub async fn change_membership(
        &self,
        change: MembershipChange,
        expected: Option<LogPosition>,
        max_wait: Duration,
    ) -> Result<(), GroupChangeError> {
        let raft = self.raft.clone();
        let precondition = Precondition::LastMembershipLogId { last_membership_log_id: expected.map(log_id) };
        let task = SimRuntime::spawn(async move {
            raft.change_membership_if(to_change_members(change), false, [precondition]).await
        });
        match timeout(max_wait, task).await {
            Ok(Ok(Ok(_))) => Ok(()),
            Ok(Ok(Err(RaftError::APIError(error)))) => Err(match error {
                ClientWriteError::ForwardToLeader(to) => GroupChangeError::NotLeader(to.leader_id),
                ClientWriteError::PreconditionFailed(PreconditionFailed::LastMembershipLogIdMismatch { .. }) => {
                    GroupChangeError::Rejected("the membership has changed".to_owned())
                }
                error => GroupChangeError::Rejected(error.to_string()),
            }),
            Ok(Ok(Err(error))) => Err(GroupChangeError::Unknown(error.to_string())),
            Ok(Err(error)) => Err(GroupChangeError::Unknown(error.to_string())),
            Err(_) => Err(GroupChangeError::Unknown(format!("no majority within {max_wait:?}"))),
        }
    }
}

fn to_change_members(change: MembershipChange) -> ChangeMembers<NodeId, EmptyNode> {
    match change {
        MembershipChange::AddLearner(node) => ChangeMembers::AddNodes(BTreeMap::from([(node, EmptyNode {})])),
        MembershipChange::RemoveLearner(node) => ChangeMembers::RemoveNodes(BTreeSet::from([node])),
        MembershipChange::SetVoters(voters) => ChangeMembers::ReplaceAllVoters(voters),
        MembershipChange::FinishJoint => ChangeMembers::AddVoterIds(BTreeSet::new()),
    }
}
