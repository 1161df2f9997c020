//! Tests that a group that has permanently lost its quorum recovers from one replica, and ignores its former members.
//! Each recovery starts a new *generation* of the group. The last argument of `enter_generation` is `true` for the
//! survivor.

use std::collections::BTreeSet;
use std::time::Duration;

use dnc_consensus::testing::{Cluster, GROUP, TIMEOUT, wait_until};
use dnc_consensus::{GroupError, HostError, MembershipChange, NodeId, WriteError};
use tokio::time::Instant;

/// The surviving node, and the nodes that are presumed lost.
struct QuorumLoss {
    survivor: NodeId,
    lost: [NodeId; 2],
}

/// Writes 50 entries to 3 replicas, then stops both followers.
async fn lose_quorum() -> (Cluster, QuorumLoss) {
    let mut cluster = Cluster::start().await;
    let mut last = cluster.write("key0=0").await.0;
    for number in 1..50 {
        last = cluster.write(&format!("key{number}={number}")).await.0;
    }
    cluster.wait_applied(last).await;
    let survivor = cluster.leader().await;
    let lost: Vec<NodeId> = (1..=3).filter(|id| *id != survivor).collect();
    let lost = [lost[0], lost[1]];
    for id in lost {
        cluster.stop_node(id).await;
    }
    (cluster, QuorumLoss { survivor, lost })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn recovery_keeps_every_entry_of_the_survivor() {
    let (mut cluster, QuorumLoss { survivor, .. }) = lose_quorum().await;
    let node = &cluster.nodes[&survivor];
    // An entry that is not known to be committed may still have been acknowledged, so recovery keeps it. The state
    // machine's overlay holds such unapplied entries.
    let uncommitted_write = node.group.write(b"tail=1".to_vec(), Duration::from_millis(300)).await;
    let was_appended = matches!(uncommitted_write, Err(WriteError::Unknown(_))) && !node.machine.overlay().is_empty();
    let running = node.host.enter_generation(GROUP, 1, /* is_survivor */ true).await;
    assert!(matches!(running, Err(HostError::AlreadyRunning(GROUP))), "recovery requires a stopped group: {running:?}");
    let before = node.group.tail().last;
    let node = cluster.enter_generation(survivor, 1, /* is_survivor */ true).await;
    assert_eq!(node.group.generation(), 1);
    assert!(node.group.tail().last > before);
    wait_until("the survivor is the leader", || node.group.is_leader()).await;
    node.group.write(b"after=1".to_vec(), TIMEOUT).await.expect("the survivor alone is a quorum");
    for number in 0..50 {
        assert_eq!(node.machine.get(&format!("key{number}")), Some(number.to_string()));
    }
    assert_eq!(node.machine.get("tail").is_some(), was_appended);
    assert_eq!(node.group.tail().membership.expect("a membership").voters(), BTreeSet::from([survivor]));
    // The recovery survives an ordinary process restart.
    cluster.stop_node(survivor).await;
    let node = cluster.start_node(survivor).await;
    assert_eq!((node.group.generation(), node.machine.get("after").as_deref()), (1, Some("1")));
    wait_until("the survivor is the leader again", || node.group.is_leader()).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn returning_majority_of_former_members_is_ignored() {
    let (mut cluster, QuorumLoss { survivor, lost }) = lose_quorum().await;
    let node = cluster.enter_generation(survivor, 1, /* is_survivor */ true).await;
    wait_until("the survivor is the leader", || node.group.is_leader()).await;
    node.group.write(b"after=1".to_vec(), TIMEOUT).await.expect("written");

    // The 2 lost nodes are a quorum of the old membership, and nothing in this crate stops them from resuming it.
    for id in lost {
        cluster.start_node(id).await;
    }
    let survivor_term = cluster.nodes[&survivor].group.status().term;
    // Both nodes must agree, because right after a transfer the old leader may still consider itself the leader.
    let agreed_leader = |cluster: &Cluster| {
        let leader = lost.into_iter().find(|id| cluster.nodes[id].group.is_leader())?;
        let agrees = |id: &NodeId| cluster.nodes[id].group.leader() == Some(leader);
        lost.iter().all(agrees).then_some(leader)
    };
    // Raise their term above the survivor's, so that any vote or entry that it accepted from them would depose it.
    for _ in 0..20 {
        wait_until("the former members elect a leader", || agreed_leader(&cluster).is_some()).await;
        let leader = agreed_leader(&cluster).expect("a leader");
        if cluster.nodes[&leader].group.status().term > survivor_term + 2 {
            break;
        }
        let other = if leader == lost[0] { lost[1] } else { lost[0] };
        cluster.nodes[&leader].group.transfer_leader(other, TIMEOUT).await.ok();
    }
    // An incomplete transfer causes an election, and writes fail until it finishes.
    let deadline = Instant::now() + TIMEOUT;
    let leader = loop {
        wait_until("a former member is the leader", || agreed_leader(&cluster).is_some()).await;
        let leader = agreed_leader(&cluster).unwrap_or(lost[0]);
        if cluster.nodes[&leader].group.write(b"ghost=1".to_vec(), TIMEOUT).await.is_ok() {
            break leader;
        }
        assert!(Instant::now() < deadline, "the former members should form a quorum");
        tokio::time::sleep(Duration::from_millis(20)).await;
    };
    assert!(cluster.nodes[&leader].group.status().term > survivor_term, "the old group should have a higher term");

    let node = &cluster.nodes[&survivor];
    let (at, _) = node.group.write(b"after=2".to_vec(), TIMEOUT).await.expect("the survivor still accepts writes");
    assert!(node.group.is_leader());
    assert_eq!(node.group.status().term, survivor_term, "the survivor should not have needed a new election");
    assert_eq!((node.machine.get("ghost"), node.machine.get("after").as_deref()), (None, Some("2")));
    assert_eq!(cluster.nodes[&leader].machine.get("after"), None, "former members must not get new writes");

    // One former member joins the new generation with no data. The other stays in the old generation.
    let joiner = leader;
    let joined = cluster.enter_generation(joiner, 1, /* is_survivor */ false).await;
    assert!(joined.machine.contents().is_empty() && joined.group.tail().last.is_none());
    let group = cluster.nodes[&survivor].group.clone();
    let membership_at = group.tail().membership_at;
    let added =
        group.change_membership(MembershipChange::AddLearner(joiner), membership_at, TIMEOUT).await.expect("learner");
    wait_until("the learner has caught up", || group.status().matched.get(&joiner).copied().flatten() >= Some(at))
        .await;
    let set_voters = MembershipChange::SetVoters([survivor, joiner].into());
    let changed: Result<_, GroupError> = group.change_membership(set_voters, Some(added), TIMEOUT).await;
    changed.expect("two voters");
    let (at, _) = group.write(b"after=3".to_vec(), TIMEOUT).await.expect("both voters commit the write");
    let joined = &cluster.nodes[&joiner];
    wait_until("the new voter has applied the write", || joined.machine.applied() >= Some(at)).await;
    assert!(joined.machine.contents() == cluster.nodes[&survivor].machine.contents());
    assert_eq!((joined.machine.get("ghost"), joined.group.generation()), (None, 1));
    let outsider = if joiner == lost[0] { lost[1] } else { lost[0] };
    assert_eq!(cluster.nodes[&outsider].machine.get("after"), None);
    cluster.stop().await;
}
