//! Tests that a replica's data is deleted only when the replica is fully stopped, never while it is starting or
//! stopping.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use dnc_consensus::testing::{Cluster, GROUP, KvMachine, Node, TIMEOUT, wait_until};
use dnc_consensus::{ApplyTransaction, HostError, Keyspace, LogPosition, MachineError, StateMachine};
use tokio::sync::Semaphore;

/// A state machine whose `load` and `apply` block while its gate is closed.
struct GatedMachine {
    inner: KvMachine,
    gate: Semaphore,
    reached_gate: AtomicBool,
}

impl GatedMachine {
    fn closed() -> Arc<Self> {
        Arc::new(Self { inner: KvMachine::counting(), gate: Semaphore::new(0), reached_gate: AtomicBool::new(false) })
    }

    /// Blocks the calling thread until the gate opens, like a slow disk.
    fn wait_at_gate(&self) {
        self.reached_gate.store(true, Ordering::SeqCst);
        while self.gate.available_permits() == 0 {
            std::thread::yield_now();
        }
    }

    fn open(&self) {
        self.gate.add_permits(1);
    }

    fn close(&self) {
        self.gate.forget_permits(1);
        self.reached_gate.store(false, Ordering::SeqCst);
    }
}

impl StateMachine for GatedMachine {
    fn load(&self, state: &Keyspace) -> Result<(), MachineError> {
        self.wait_at_gate();
        self.inner.load(state)
    }

    fn apply(&self, command: &[u8], tx: &mut ApplyTransaction<'_>) -> Result<Vec<u8>, MachineError> {
        self.wait_at_gate();
        self.inner.apply(command, tx)
    }

    fn appended(&self, at: LogPosition, command: &[u8]) {
        self.inner.appended(at, command);
    }

    fn truncated(&self, after_index: u64) {
        self.inner.truncated(after_index);
    }

    fn applied(&self, at: LogPosition) {
        StateMachine::applied(&self.inner, at);
    }
}

/// Restarts the replica and asserts that it is empty. It receives no entries, because the leader still considers it up
/// to date.
async fn assert_empty(node: &Node) {
    let machine = Arc::new(KvMachine::counting());
    let group = node.host.start_group(GROUP, machine.clone()).await.expect("start");
    assert_eq!(group.tail().last, None);
    assert!(machine.contents().is_empty());
    assert!(!group.status().can_vote, "a discarded replica must catch up before it votes");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn starting_or_stopping_replica_is_not_discarded() {
    let cluster = Cluster::start().await;
    let (at, _) = cluster.write("a=1").await;
    cluster.wait_applied(at).await;
    let leader = cluster.leader().await;
    let node = cluster.nodes.values().find(|node| node.id != leader).expect("a follower");
    node.host.stop_group(GROUP).await.expect("stop");

    // While starting: startup continues even though its caller was canceled.
    let machine = GatedMachine::closed();
    let (host, starting) = (node.host.clone(), machine.clone());
    let start = tokio::spawn(async move { host.start_group(GROUP, starting).await.map(drop) });
    wait_until("the state machine is loading", || machine.reached_gate.load(Ordering::SeqCst)).await;
    start.abort();
    let busy = node.host.discard_group(GROUP).await;
    assert!(matches!(busy, Err(HostError::Busy(GROUP))), "{busy:?}");
    machine.open();
    wait_until("the group is running", || node.host.group(GROUP).is_some()).await;
    wait_until("the state is restored", || machine.inner.applied() >= Some(at)).await;

    // While stopping: a command is still being applied.
    machine.close();
    cluster.write("b=1").await;
    wait_until("the command is being applied", || machine.reached_gate.load(Ordering::SeqCst)).await;
    let host = node.host.clone();
    let stop = tokio::spawn(async move { host.stop_group(GROUP).await });
    wait_until("the group is stopping", || node.host.group(GROUP).is_none()).await;
    let busy = node.host.discard_group(GROUP).await;
    assert!(matches!(busy, Err(HostError::Busy(GROUP))), "{busy:?}");
    stop.abort();
    machine.open();
    // The discard succeeds once the replica has fully stopped.
    let started = Instant::now();
    while let Err(busy) = node.host.discard_group(GROUP).await {
        assert!(matches!(busy, HostError::Busy(GROUP)), "{busy:?}");
        assert!(started.elapsed() < TIMEOUT, "the group did not stop");
        tokio::task::yield_now().await;
    }
    assert_empty(node).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn running_replica_is_stopped_before_discard() {
    let cluster = Cluster::start().await;
    let (at, _) = cluster.write("a=1").await;
    cluster.wait_applied(at).await;
    let leader = cluster.leader().await;
    let node = cluster.nodes.values().find(|node| node.id != leader).expect("a follower");
    for _ in 0..2 {
        node.host.discard_group(GROUP).await.expect("discarding is idempotent");
        assert!(node.host.group(GROUP).is_none());
    }
    assert_empty(node).await;
    cluster.stop().await;
}
