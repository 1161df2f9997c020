//! The handle to the local replica of a Raft group.
//!
//! A replica is *discarded* when its log and state are deleted; its last log position is kept as its *floor*.
//! `dnc_planted` injects deliberate bugs in chaos test builds only.

pub mod discard;
pub mod handover;
pub mod lease;
pub mod membership;
pub mod recover;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use dnc_planted::Bug;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::errors::{ClientWriteError, Fatal, InitializeError, LinearizableReadError, RaftError};
use openraft::type_config::alias::WatchReceiverOf;
use openraft::{EmptyNode, Instant as _, RaftMetrics, ReadPolicy, ServerState};
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout_at};

use crate::config::COMMAND_BYTES_MAX;
use crate::error::{GroupError, ReadError, WriteError};
use crate::group::lease::{ClockReading, Leadership, Lease};
use crate::raft::raft_types::{Command, Raft, TypeConfig, position};
use crate::raft::replica::Replica;
use crate::storage::backpressure;
use crate::storage::keyspace::Keyspace;
use crate::types::{GroupId, LogPosition, LogTail, NodeId, Role};

/// A handle to a replica that runs in this process. Cheap to clone; clones refer to the same replica.
#[derive(Clone)]
pub struct Group {
    inner: Arc<Inner>,
}

struct Inner {
    raft: Raft,
    /// Cached, because the read path uses the metrics too often to create a receiver each time.
    metrics: WatchReceiverOf<TypeConfig, RaftMetrics<TypeConfig>>,
    replica: Arc<Replica>,
    lease: Arc<Lease>,
    /// Until this time, a lease that the replica granted before it restarted may still be valid.
    elections_start_at: Instant,
    runtime: Handle,
    /// Resolves when the apply task has exited.
    apply_done: tokio::sync::Mutex<oneshot::Receiver<()>>,
}

/// A point-in-time view of a replica, which may already be stale.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupStatus {
    /// The replica's Raft role.
    pub role: Role,
    /// The latest Raft election term that this replica has seen.
    pub term: u64,
    /// The last known leader.
    pub leader: Option<NodeId>,
    /// The last entry in the log.
    pub last: Option<LogPosition>,
    /// The last entry known to be committed.
    pub committed: Option<LogPosition>,
    /// The last entry applied to the state machine.
    pub applied: Option<LogPosition>,
    /// The position of the latest snapshot, up to which the log may be purged.
    pub snapshot: Option<LogPosition>,
    /// The last entry purged from the log.
    pub purged: Option<LogPosition>,
    /// The bytes received of the incoming snapshot, or 0 if there is none.
    pub snapshot_bytes_received: u64,
    /// Whether the replica takes part in elections. After a restart it must first wait out any earlier lease, and after
    /// being discarded it must first catch up.
    pub can_vote: bool,
    /// On the leader, the last entry known to be replicated to each replica.
    pub matched: BTreeMap<NodeId, Option<LogPosition>>,
    /// The fatal error that stopped the replica, if any. Only a restart recovers from it.
    pub failure: Option<String>,
}

/// The Raft state that the read path needs. It may already be stale.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct GroupSummary {
    /// The last known leader.
    pub leader: Option<NodeId>,
    /// The last entry applied to the state machine.
    pub applied: Option<LogPosition>,
    /// Whether the replica holds the leader lease, so a read that starts now sees every write acknowledged earlier.
    pub has_lease: bool,
    /// The number of times that the group has been recovered from quorum loss.
    pub generation: u64,
}

// === impl Group ===

impl Group {
    pub(crate) fn new(
        raft: Raft,
        replica: Arc<Replica>,
        lease: Arc<Lease>,
        elections_start_at: Instant,
        runtime: Handle,
        apply_done: oneshot::Receiver<()>,
    ) -> Self {
        let (metrics, apply_done) = (raft.metrics(), tokio::sync::Mutex::new(apply_done));
        Self { inner: Arc::new(Inner { raft, metrics, replica, lease, elections_start_at, runtime, apply_done }) }
    }

    pub(crate) fn raft(&self) -> &Raft {
        &self.inner.raft
    }

    pub(crate) fn replica(&self) -> &Replica {
        &self.inner.replica
    }

    pub(crate) fn lease(&self) -> &Lease {
        &self.inner.lease
    }

    pub(crate) fn runtime(&self) -> &Handle {
        &self.inner.runtime
    }

    /// Whether any lease granted before the restart has expired.
    fn startup_delay_has_passed(&self) -> bool {
        Instant::now() >= self.inner.elections_start_at || dnc_planted::is_bug_enabled(Bug::VotesTooSoon)
    }

    /// A replica may vote once any earlier lease has expired and its log is as recent as before any discard. No fsync
    /// may have failed, or the vote and log that it reads back might not be durable.
    pub(crate) fn may_vote(&self) -> bool {
        let replica = &self.inner.replica;
        self.startup_delay_has_passed()
            && replica.has_reached_floor()
            && replica.store.wal().ensure_not_failed().is_ok()
    }

    /// Enables campaigning, unless the process is read-only or a lease granted before the restart may still be valid.
    pub(crate) fn update_campaigning(&self) {
        let can_campaign = self.startup_delay_has_passed() && self.inner.replica.store.read_only().is_none();
        self.inner.raft.runtime_config().elect(can_campaign);
    }

    /// The number of other replicas, if this one is running as their leader.
    pub(crate) fn follower_count(&self) -> Option<usize> {
        let metrics = self.inner.metrics.borrow_watched();
        let replicas = metrics.replication.as_ref().filter(|_| metrics.running_state.is_ok())?;
        Some(replicas.keys().filter(|node| **node != metrics.id).count())
    }

    pub(crate) fn has_applied(&self, at: Option<LogPosition>) -> bool {
        let applied = self.inner.metrics.borrow_watched().last_applied.as_ref().map(position);
        at <= applied
    }

    pub fn id(&self) -> GroupId {
        self.inner.replica.group
    }

    /// The number of times that the group has been recovered from quorum loss.
    pub fn generation(&self) -> u64 {
        self.inner.replica.generation
    }

    /// Returns the current keyspace. It becomes stale when a snapshot is installed, so call this for each use, or use
    /// the keyspace passed to [`StateMachine::load`](crate::StateMachine::load).
    pub fn keyspace(&self) -> Keyspace {
        self.inner.replica.state()
    }

    /// The last position and latest membership in the log, including unapplied entries.
    pub fn tail(&self) -> LogTail {
        self.inner.replica.tail.read()
    }

    /// The position of the last log entry, which may not be applied yet.
    pub fn last_position(&self) -> Option<LogPosition> {
        self.inner.replica.tail.last()
    }

    /// The last leader known to this replica.
    pub fn leader(&self) -> Option<NodeId> {
        self.inner.metrics.borrow_watched().current_leader
    }

    /// Whether this replica considers itself the leader. Another may have been elected since, so use
    /// [`Self::linearize`] for consistent reads.
    pub fn is_leader(&self) -> bool {
        self.inner.metrics.borrow_watched().state == ServerState::Leader
    }

    /// The time since `member` last responded to this leader, or `None` if it has not during this leadership.
    pub fn since_last_response(&self, member: NodeId) -> Option<Duration> {
        let responded_at = self.inner.metrics.borrow_watched().heartbeat.as_ref()?.get(&member).copied().flatten()?;
        Some(responded_at.into_inner().elapsed())
    }

    /// Returns the leader, the applied position, and whether this replica holds the leader lease at `now`.
    pub fn summary(&self, now: ClockReading) -> GroupSummary {
        let metrics = self.inner.metrics.borrow_watched();
        let applied = metrics.last_applied.as_ref().map(position);
        let is_leader = metrics.state == ServerState::Leader && metrics.running_state.is_ok();
        let leadership = Leadership {
            node: metrics.id,
            leader_term: is_leader.then_some(metrics.current_term),
            applied_term: applied.map(|at| at.term),
            voters: metrics.membership_config.get_joint_config(),
        };
        let has_lease = self.inner.lease.is_valid(&leadership, now);
        GroupSummary { leader: metrics.current_leader, applied, has_lease, generation: self.generation() }
    }

    /// Returns the replica's detailed status.
    pub fn status(&self) -> GroupStatus {
        let can_vote = self.may_vote();
        let tail = self.tail();
        let metrics = self.inner.metrics.borrow_watched();
        let failure = metrics.running_state.as_ref().err().map(ToString::to_string);
        let role = match metrics.state {
            _ if failure.is_some() => Role::Stopped,
            ServerState::Learner => Role::Learner,
            ServerState::Follower => Role::Follower,
            ServerState::Candidate => Role::Candidate,
            ServerState::Leader => Role::Leader,
            ServerState::Shutdown => Role::Stopped,
        };
        let matched = metrics.replication.iter().flatten();
        GroupStatus {
            role,
            term: metrics.current_term,
            leader: metrics.current_leader,
            last: tail.last,
            committed: metrics.local_committed.as_ref().map(position),
            applied: metrics.last_applied.as_ref().map(position),
            snapshot: metrics.snapshot.as_ref().map(position),
            purged: metrics.purged.as_ref().map(position),
            snapshot_bytes_received: self.inner.replica.snapshot_bytes_received.load(Ordering::Relaxed),
            can_vote,
            matched: matched.map(|(node, at)| (*node, at.as_ref().map(position))).collect(),
            failure,
        }
    }

    /// Bootstraps a new group with its initial membership. Every initial member may call this any number of times with
    /// the same voters. It does nothing on a member that already knows the group.
    ///
    /// Waits until the startup election delay has passed.
    pub async fn initialize(&self, voters: BTreeSet<NodeId>) -> Result<(), GroupError> {
        let (raft, elections_start_at) = (self.inner.raft.clone(), self.inner.elections_start_at);
        let members: BTreeMap<NodeId, EmptyNode> = voters.into_iter().map(|node| (node, EmptyNode {})).collect();
        // Spawned on the Raft runtime, so that it completes even if the caller is canceled.
        let task = self.inner.runtime.spawn(async move {
            tokio::time::sleep_until(elections_start_at).await;
            raft.initialize(members).await
        });
        match task.await {
            Ok(Ok(())) => Ok(()),
            // A log or vote already exists. Either this member is initialized, or another member has requested its vote
            // and will send it the membership.
            Ok(Err(RaftError::APIError(InitializeError::NotAllowed(_)))) => Ok(()),
            Ok(Err(RaftError::APIError(error))) => Err(GroupError::Rejected(error.to_string())),
            Ok(Err(RaftError::Fatal(_))) | Err(_) => Err(GroupError::Stopped),
        }
    }

    /// Proposes a command on the leader. Returns its log position and the state machine's reply, once it is durable on
    /// a majority and applied locally.
    ///
    /// After `timeout` the outcome is unknown, so a caller that retries must be able to detect duplicates.
    pub async fn write(&self, command: Vec<u8>, timeout: Duration) -> Result<(LogPosition, Vec<u8>), WriteError> {
        if command.len() > COMMAND_BYTES_MAX {
            return Err(WriteError::TooLarge { size: command.len(), limit: COMMAND_BYTES_MAX });
        }
        if self.inner.metrics.borrow_watched().running_state.is_err() {
            return Err(WriteError::Stopped);
        }
        if let Some(read_only) = self.inner.replica.store.read_only() {
            return Err(WriteError::ReadOnly(read_only.reason.clone()));
        }
        let deadline = Instant::now() + timeout;
        // Only the leader applies backpressure. A follower fails immediately.
        if command.len() >= backpressure::BULK_COMMAND_BYTES && self.is_leader() {
            backpressure::wait_for_backlog(self.inner.replica.store.db(), Instant::now() + timeout / 4).await;
        }
        let write = self.inner.raft.client_write(Command(command.into()));
        match timeout_at(deadline, write).await {
            Ok(Ok(response)) => Ok((position(&response.log_id), response.data.0)),
            Ok(Err(RaftError::APIError(ClientWriteError::ForwardToLeader(forward)))) => {
                Err(WriteError::NotLeader { leader: forward.leader_id })
            }
            Ok(Err(error)) => Err(WriteError::Unknown(error.to_string())),
            Err(_) => Err(WriteError::Unknown(format!("no quorum within {timeout:?}"))),
        }
    }

    /// Waits until the local state includes every write that any replica acknowledged before this call. Uses Raft's
    /// ReadIndex, which relies on no clock: a majority confirms this replica's leadership, and then the replica catches
    /// up.
    pub async fn linearize(&self, timeout: Duration) -> Result<(), ReadError> {
        let raft = &self.inner.raft;
        let ready = async {
            let linearizer = raft.get_read_linearizer(ReadPolicy::ReadIndex).await.map_err(|error| match error {
                RaftError::APIError(LinearizableReadError::ForwardToLeader(forward)) => {
                    ReadError::NotLeader { leader: forward.leader_id }
                }
                RaftError::APIError(LinearizableReadError::QuorumNotEnough(error)) => {
                    ReadError::NoMajority(error.to_string())
                }
                RaftError::Fatal(_) => ReadError::Stopped,
            })?;
            linearizer.await_ready(raft).await.map_err(|_| ReadError::Stopped)?;
            Ok(())
        };
        tokio::time::timeout(timeout, ready).await.unwrap_or(Err(ReadError::TimedOut))
    }

    /// Transfers leadership to another voter, and returns once this replica sees it as the leader. The other voters
    /// vote for the target immediately, so transferring to a dead node costs an election.
    pub async fn transfer_leader(&self, to: NodeId, timeout: Duration) -> Result<(), GroupError> {
        if !self.is_leader() {
            return Err(GroupError::NotLeader { leader: self.leader() });
        }
        let inner = self.inner.clone();
        // Must complete even if the caller is canceled, or the lease would stay disabled.
        let transfer = self.inner.runtime.spawn(async move {
            inner.lease.start_transfer();
            inner.raft.trigger().transfer_leader(to).await?;
            // openraft handles commands in order, so the transfer was triggered in this term or an earlier one.
            let term = inner.raft.with_raft_state(|state| state.vote_ref().leader_id.term).await?;
            inner.lease.finish_transfer(term);
            Ok(())
        });
        transfer.await.map_err(|_| GroupError::Stopped)?.map_err(stopped_error)?;
        self.wait_for(timeout, |metrics| metrics.current_leader == Some(to)).await
    }

    /// Purges the log up to the applied position. Replicas that are further behind will receive a snapshot.
    pub async fn compact(&self, timeout: Duration) -> Result<(), GroupError> {
        self.compact_retaining(0, timeout).await
    }

    /// Like [`Self::compact`], but retains the last `keep` applied entries.
    pub(crate) async fn compact_retaining(&self, keep: u64, timeout: Duration) -> Result<(), GroupError> {
        let deadline = Instant::now() + timeout;
        let remaining = || deadline.saturating_duration_since(Instant::now());
        let applied = self.inner.metrics.borrow_watched().last_applied;
        let Some(applied) = applied else { return Ok(()) };
        let trigger = self.inner.raft.trigger();
        trigger.snapshot().await.map_err(stopped_error)?;
        self.wait_for(remaining(), |metrics| metrics.snapshot >= Some(applied)).await?;
        let Some(upto) = applied.index.checked_sub(keep) else { return Ok(()) };
        trigger.purge_log(upto).await.map_err(stopped_error)?;
        self.wait_for(remaining(), |metrics| metrics.purged.is_some_and(|purged| purged.index >= upto)).await
    }

    /// On the leader, purges the entries that every voter has. A new member then receives a snapshot instead of the
    /// whole log, which may be many times larger.
    pub(crate) async fn compact_replicated(&self, timeout: Duration) -> Result<(), GroupError> {
        let (status, voters) = (self.status(), self.tail().membership.map(|membership| membership.voters()));
        let Some(applied) = status.applied else { return Ok(()) };
        // A voter whose progress is unknown may need the whole log.
        let matched_index = |node: NodeId| match status.leader {
            Some(leader) if leader == node => applied.index,
            _ => status.matched.get(&node).copied().flatten().map_or(0, |at| at.index),
        };
        match voters.into_iter().flatten().map(matched_index).min().unwrap_or(0).min(applied.index) {
            0 => Ok(()),
            min_matched => self.compact_retaining(applied.index - min_matched, timeout).await,
        }
    }

    /// Waits until the Raft metrics satisfy `condition`.
    pub(crate) async fn wait_for(
        &self,
        timeout: Duration,
        condition: impl Fn(&RaftMetrics<TypeConfig>) -> bool,
    ) -> Result<(), GroupError> {
        let mut metrics = self.inner.metrics.clone();
        let satisfied = async {
            loop {
                {
                    let current = metrics.borrow_watched();
                    if condition(&current) {
                        return Ok(());
                    }
                    if current.running_state.is_err() {
                        return Err(GroupError::Stopped);
                    }
                }
                metrics.changed().await.map_err(|_| GroupError::Stopped)?;
            }
        };
        tokio::time::timeout(timeout, satisfied).await.unwrap_or(Err(GroupError::TimedOut))
    }

    /// Waits until the replica has been stopped or has failed.
    pub async fn stopped(&self) {
        // Heartbeats do not change these metrics, and openraft drops their sender when it exits.
        let mut metrics = self.inner.raft.server_metrics();
        while metrics.changed().await.is_ok() {}
    }

    /// Stops the replica and keeps its data. Nothing is written or applied after this returns.
    pub(crate) async fn stop(&self) {
        if let Err(error) = self.inner.raft.shutdown().await {
            tracing::error!(group = %self.id(), %error, "replica did not stop cleanly");
        }
        // openraft does not wait for its apply task, which may still have commands queued.
        let mut apply_done = self.inner.apply_done.lock().await;
        if !apply_done.is_terminated() {
            (&mut *apply_done).await.ok();
        }
    }
}

fn stopped_error(_: Fatal<TypeConfig>) -> GroupError {
    GroupError::Stopped
}
