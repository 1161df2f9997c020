//! Tests of [`ClusterAdmin`] against a fake cluster of 16 shards: rejected requests change nothing, and retries are
//! idempotent.
//!
//! In the API, `duty` is a node's mode, `why` is a plan's reason, and `what` is the subject to explain.

use dnc_cluster::testing::{FakeCluster, ProposalLoss};
use dnc_core::base::failure::FailureKind;
use dnc_core::base::ids::RequestId;
use dnc_core::catalog::{Change, NodeAddresses};

use super::fixture::FakeReports;
use super::*;

const REQUEST_ID: &str = "0123456789abcdef0123456789abcdef";

/// Creates a cluster of `nodes` healthy nodes, with all shards on the first 3.
fn cluster(nodes: u128) -> (FakeCluster, ClusterAdmin) {
    let fake = FakeCluster::bootstrapped();
    for node in 4..=nodes {
        let addresses = NodeAddresses { service: format!("n{node}:1"), raft: format!("n{node}:2") };
        fake.change(Change::RegisterNode {
            incarnation: node,
            addresses,
            zone: String::new(),
            release: Default::default(),
        });
    }
    fake.set_replicas(FakeReports::healthy(&fake.snapshot().catalog).nodes);
    (fake.clone(), ClusterAdmin::new(fake.into()))
}

fn take_down(fake: &FakeCluster, node: NodeId) {
    fake.set_replicas(FakeReports::healthy(&fake.snapshot().catalog).with_node_down(node).nodes);
}

fn drain_request(node: NodeId) -> v1::DrainNodeRequest {
    v1::DrainNodeRequest { node, throttle: 1_000_000, request_id: REQUEST_ID.into() }
}

fn replace_request(node: NodeId, replacement: NodeId) -> v1::ReplaceNodeRequest {
    v1::ReplaceNodeRequest { node, replacement, ..v1::ReplaceNodeRequest::default() }
}

/// Completes all moves of the running plan.
fn finish_plan(fake: &FakeCluster) {
    while let Some(plan) = fake.snapshot().catalog.rebalance.plan.clone() {
        fake.change(Change::FinishMove { plan: plan.id, step: plan.remaining[0], now_ms: 0 });
    }
    fake.set_replicas(FakeReports::healthy(&fake.snapshot().catalog).nodes);
}

#[tokio::test]
async fn a_node_is_drained_and_retired() {
    let (fake, admin) = cluster(4);
    let started = admin.drain(drain_request(3)).await.expect("the plan should start").plan.expect("a plan");
    assert_eq!(
        (started.why.as_str(), started.throttle, started.plan_id.as_str()),
        ("drain node 3", 1_000_000, REQUEST_ID)
    );
    assert_eq!(fake.snapshot().catalog.node_mode(3), NodeMode::Draining);
    let error = admin.retire(v1::RetireNodeRequest { node: 3 }).await.expect_err("the node has replicas");
    assert_eq!(error.kind(), FailureKind::Precondition);
    // A retry returns the same plan.
    assert_eq!(admin.drain(drain_request(3)).await.expect("a retry").plan.expect("a plan").plan_id, REQUEST_ID);
    finish_plan(&fake);
    assert_eq!(admin.drain(drain_request(3)).await.expect("a retry").plan.expect("a plan").state, "done");
    let nodes = admin.nodes().await.nodes;
    assert!(nodes[2].idle && nodes[2].duty == "draining");
    admin.retire(v1::RetireNodeRequest { node: 3 }).await.expect("the node is idle");
    assert_eq!(admin.nodes().await.nodes.len(), 3);
    assert_eq!(admin.history().await.plans.len(), 1);
}

#[tokio::test]
async fn drain_without_target_is_rejected_with_per_node_reasons() {
    let (fake, admin) = cluster(3);
    let before = fake.snapshot().catalog.clone();
    let error = admin.drain(drain_request(3)).await.expect_err("no node is eligible");
    assert_eq!(error.kind(), FailureKind::Precondition);
    assert!(error.to_string().contains("node 1 already has a replica of it, node 2 already has"), "{error}");
    let request = v1::PreviewPlanRequest { leaving: vec![3], ..v1::PreviewPlanRequest::default() };
    assert!(matches!(admin.preview(request).await, Err(Error::NoTarget(_))));
    assert_eq!(admin.drain(drain_request(9)).await.expect_err("the request should fail").kind(), FailureKind::NotFound);
    assert_eq!(fake.snapshot().catalog, before);
}

#[tokio::test]
async fn second_plan_is_rejected_until_the_first_finishes_canceling() {
    let (fake, admin) = cluster(4);
    admin.rebalance(v1::ApplyPlanRequest::default()).await.expect("node 4 is empty");
    let error = admin.drain(drain_request(3)).await.expect_err("another plan is running");
    assert!(error.kind() == FailureKind::Precondition && error.to_string().contains("cancel it"), "{error}");
    assert_eq!(fake.snapshot().catalog.node_mode(3), NodeMode::Serving);
    let cancelled = admin.cancel(v1::CancelPlanRequest::default()).await.expect("a plan is running");
    assert_eq!((cancelled.state.as_str(), cancelled.seconds_left), ("cancelling", None));
    let plan = fake.snapshot().catalog.rebalance.plan.clone().expect("the plan is still canceling");
    for replica_move in plan.remaining {
        fake.change(Change::DropMove { plan: plan.id, step: replica_move, now_ms: 0 });
    }
    assert!(matches!(admin.cancel(v1::CancelPlanRequest::default()).await, Err(Error::NoPlan)));
    admin.drain(drain_request(3)).await.expect("no plan is running");
}

#[tokio::test]
async fn node_mode_rolls_back_on_rejection_but_not_on_unknown_outcome() {
    let (fake, admin) = cluster(4);
    // Another router's plan is adopted first.
    let (other, replica_move) = (RequestId(1), dnc_core::catalog::Move { shard: ShardId(0), to: 4, from: 1 });
    let info = dnc_core::catalog::PlanInfo { reason: String::new(), throttle: 0, created_ms: 0 };
    fake.change_before(
        |change| matches!(change, Change::AdoptPlan { .. }),
        Change::AdoptPlan { id: other, info, moves: vec![replica_move] },
    );
    assert_eq!(
        admin.drain(drain_request(3)).await.expect_err("another plan came first").kind(),
        FailureKind::Precondition
    );
    assert_eq!(fake.snapshot().catalog.node_mode(3), NodeMode::Serving);
    finish_plan(&fake);
    fake.lose_proposals(|change| matches!(change, Change::AdoptPlan { .. }).then_some(ProposalLoss::Request));
    let error = admin.drain(drain_request(3)).await.expect_err("the proposal was lost");
    assert!(
        error.kind() == FailureKind::Unavailable && error.to_string().starts_with("node 3 is draining, but"),
        "{error}"
    );
    assert_eq!(fake.snapshot().catalog.node_mode(3), NodeMode::Draining);
    fake.lose_proposals(|_| None);
    admin.drain(drain_request(3)).await.expect("the retry should succeed");
}

#[tokio::test]
async fn lost_node_is_replaced_by_the_specified_node() {
    let (fake, admin) = cluster(5);
    let error = admin.replace(replace_request(3, 5)).await.expect_err("the node is healthy");
    assert!(error.to_string().contains("drain it instead"), "{error}");
    take_down(&fake, 3);
    for (replacement, expected) in [(3, "cannot replace itself"), (9, "no node 9")] {
        let error = admin.replace(replace_request(3, replacement)).await.expect_err(expected).to_string();
        assert!(error.contains(expected), "{error}");
    }
    let started = admin.replace(replace_request(3, 5)).await.expect("the plan should start").plan.expect("a plan");
    assert_eq!(started.why, "replace node 3 by node 5");
    let catalog = &fake.snapshot().catalog;
    assert_eq!(catalog.node_mode(3), NodeMode::Lost);
    let plan = catalog.rebalance.plan.as_ref().expect("a running plan");
    assert!(
        plan.remaining.len() == 16
            && plan.remaining.iter().all(|replica_move| (replica_move.from, replica_move.to) == (3, 5))
    );
    assert!(admin.drain(v1::DrainNodeRequest { node: 3, ..Default::default() }).await.is_err());
}

#[tokio::test]
async fn shard_without_quorum_blocks_plan_before_any_change() {
    let (fake, admin) = cluster(4);
    fake.set_replicas(FakeReports::healthy(&fake.snapshot().catalog).with_node_down(3).with_node_down(2).nodes);
    let error = admin.replace(replace_request(3, 4)).await.expect_err("no quorum");
    assert!(matches!(error, Error::NoQuorum(_)) && error.to_string().contains("1 of 3"), "{error}");
    assert_eq!(fake.snapshot().catalog.node_mode(3), NodeMode::Serving);
}

#[tokio::test]
async fn drained_node_can_be_recommissioned() {
    let (fake, admin) = cluster(4);
    let drained = admin.drain(drain_request(4)).await.expect("the node is empty");
    assert_eq!(drained.plan, None);
    let node = admin.recommission(v1::RecommissionNodeRequest { node: 4 }).await.expect("the node exists");
    assert_eq!((node.node, node.duty.as_str()), (4, "serving"));
    let error = admin.recommission(v1::RecommissionNodeRequest { node: 9 }).await.expect_err("the request should fail");
    assert_eq!((error.kind(), fake.snapshot().catalog.node_mode(4)), (FailureKind::NotFound, NodeMode::Serving));
}

#[tokio::test]
async fn explain_describes_shard_without_echoing_phone_number() {
    let (_, admin) = cluster(3);
    let explain = async |subject| admin.explain(v1::ExplainRequest { what: subject }).await;
    let explanation = explain(Some(What::PhoneNumber("2015550100".into()))).await.expect("a number");
    assert!(explanation.details[0].starts_with("the number belongs to shard"), "{:?}", explanation.details);
    assert!(!format!("{explanation:?}").contains("555"));
    assert_eq!(explain(Some(What::Node(2))).await.expect("the node exists").subject, "node 2");
    for (subject, kind) in [
        (None, FailureKind::Invalid),
        (Some(What::PhoneNumber("2".into())), FailureKind::Invalid),
        (Some(What::Shard(16)), FailureKind::NotFound),
        (Some(What::Node(9)), FailureKind::NotFound),
    ] {
        assert_eq!(explain(subject).await.expect_err("the request should fail").kind(), kind);
    }
}

#[tokio::test]
async fn invalid_ids_are_rejected_with_field_name() {
    let (_, admin) = cluster(4);
    let request = v1::ApplyPlanRequest { request_id: "7".into(), ..v1::ApplyPlanRequest::default() };
    assert!(matches!(admin.rebalance(request).await, Err(Error::Invalid(error)) if error.field == "request_id"));
    let request = v1::CancelPlanRequest { plan_id: "7".into() };
    assert!(matches!(admin.cancel(request).await, Err(Error::Invalid(error)) if error.field == "plan_id"));
    let request = v1::PreviewPlanRequest { replacement: 4, ..v1::PreviewPlanRequest::default() };
    assert!(matches!(admin.preview(request).await, Err(Error::Invalid(error)) if error.field == "replacement"));
}

#[tokio::test]
async fn router_without_catalog_reports_down_and_rejects_plans() {
    let admin = ClusterAdmin::new(FakeCluster::empty().into());
    let status = admin.status(/* is_router_ready */ true).await;
    assert!(!status.healthy && status.problems[0].severity == "down");
    assert!(matches!(admin.rebalance(v1::ApplyPlanRequest::default()).await, Err(Error::NotReady)));
}
