//! Cluster operations over REST: status, rebalancing plans and shard recovery.
//!
//! In the JSON, `duty` is a node's mode, `answers` is whether it responds, `gone` lists the lost nodes, `why` is a
//! reason, and `place` is a backup location. The `why` endpoint explains the state of a shard or a node.

use dnc_cluster::NodeReplicas;
use dnc_cluster::testing::SHARDS;
use dnc_core::catalog::{Change, NodeAddresses};
use dnc_proto::internal::{Replica, ReplicasResponse};

use super::*;

const CLUSTER: &str = "/api/v1/cluster";

/// Nodes 1 to 3 host every shard, and node 4 is empty. All nodes respond, and node 1 leads every shard.
fn four_node_cluster() -> FakeCluster {
    let fake = FakeCluster::bootstrapped();
    let addresses = NodeAddresses { service: "n4:1".into(), raft: "n4:2".into() };
    fake.change(Change::RegisterNode { incarnation: 4, addresses, zone: String::new(), release: Default::default() });
    let replicas = |node| {
        let shards = 0..if node == 4 { 0 } else { SHARDS };
        shards.map(|shard| Replica { shard, leader: 1, ..Replica::default() }).collect()
    };
    let node_status = |node| {
        let response = ReplicasResponse { node, replicas: replicas(node), ..ReplicasResponse::default() };
        NodeReplicas { node, round_trip: None, result: Ok(response) }
    };
    fake.set_replicas((1..=4).map(node_status).collect());
    fake
}

fn cluster_path(path: &str) -> String {
    format!("{CLUSTER}/{path}")
}

#[tokio::test]
async fn status_json_shape() {
    let status = expect_json(&four_node_cluster(), get(&cluster_path("status")), StatusCode::OK).await;
    assert_eq!((&status["healthy"], &status["failures_tolerated"]), (&json!(true), &json!(1)));
    assert_eq!((&status["shards"], &status["shards_led"], &status["plan"]), (&json!(16), &json!(16), &json!(null)));
    assert_eq!(status["problems"][0]["severity"], "notice");
    let node = json!({
        "node": 4,
        "address": "n4:1",
        "raft_address": "n4:2",
        "zone": "",
        "duty": "serving",
        "answers": true,
        "error": null,
        "replicas": 0,
        "leaders": 0,
        "incoming": 0,
        "failed": 0,
        "bytes": 0,
        "idle": true,
    });
    assert_eq!(status["nodes"][3], node);
    let nodes = expect_json(&four_node_cluster(), get(&cluster_path("nodes")), StatusCode::OK).await;
    assert_eq!(nodes["nodes"][3], node);
    let shards = expect_json(&four_node_cluster(), get(&cluster_path("shards")), StatusCode::OK).await;
    assert_eq!(shards["shards"][0]["replicas"][0], json!({"node": 1, "state": "leader"}));
}

#[tokio::test]
async fn drain_can_be_canceled_and_the_node_recommissioned() {
    let fake = four_node_cluster();
    let payload = json!({"leaving": [3], "throttle": 1_000_000});
    let plan = expect_json(&fake, post(&cluster_path("plan"), &payload), StatusCode::OK).await;
    assert!(plan["moves"].as_array().is_some_and(|moves| moves.len() >= 16), "{plan}");
    assert_eq!(plan["bytes_per_second"], 1_000_000);
    let started =
        expect_json(&fake, post(&cluster_path("nodes/3/drain"), &json!({"throttle": 2_000_000})), StatusCode::ACCEPTED)
            .await;
    assert_eq!((&started["plan"]["why"], &started["plan"]["throttle"]), (&json!("drain node 3"), &json!(2_000_000)));
    let history = expect_json(&fake, get(&cluster_path("history")), StatusCode::OK).await;
    assert_eq!(history["plans"][0]["plan_id"], started["plan"]["plan_id"]);
    let busy = expect_problem(&fake, post(&cluster_path("apply"), &json!({})), StatusCode::CONFLICT).await;
    assert_eq!(busy["code"], "not-possible");
    expect_problem(&fake, post(&cluster_path("nodes/3/decommission"), &json!({})), StatusCode::CONFLICT).await;
    let cancelled = expect_json(&fake, delete(&cluster_path("plan")), StatusCode::OK).await;
    assert_eq!(cancelled["state"], "cancelling");
    let node = expect_json(&fake, post(&cluster_path("nodes/3/recommission"), &json!({})), StatusCode::OK).await;
    assert_eq!(node["duty"], "serving");
}

#[tokio::test]
async fn infeasible_plan_reports_a_reason_per_node() {
    let fake = four_node_cluster();
    let payload = json!({"leaving": [3, 4]});
    let problem = expect_problem(&fake, post(&cluster_path("plan"), &payload), StatusCode::CONFLICT).await;
    let detail = problem["detail"].as_str().expect("text");
    assert!(detail.contains("node 1 already has a replica of it") && detail.contains("node 4 is being drained"));
}

#[tokio::test]
async fn why_endpoint_takes_one_subject_and_never_echoes_a_number() {
    let fake = four_node_cluster();
    let explanation = expect_json(&fake, get(&cluster_path("why?phone_number=2015550100")), StatusCode::OK).await;
    assert!(
        explanation["state"].as_str().expect("text").starts_with("it is led by node 1")
            && !explanation.to_string().contains("555")
    );
    assert_eq!(expect_json(&fake, get(&cluster_path("why?node=2")), StatusCode::OK).await["subject"], "node 2");
    expect_problem(&fake, get(&cluster_path("why?shard=16")), StatusCode::NOT_FOUND).await;
    expect_problem(&fake, get(&cluster_path("why?shard=1&node=1")), StatusCode::BAD_REQUEST).await;
    let problem = expect_problem(&fake, get(&cluster_path("why?phone_number=20155501")), StatusCode::BAD_REQUEST).await;
    assert_eq!(problem["code"], "invalid-number");
    assert!(!problem.to_string().contains("20155501"), "{problem}");
}

#[tokio::test]
async fn bad_request_errors_point_at_the_field() {
    let fake = four_node_cluster();
    let problem =
        expect_problem(&fake, post(&cluster_path("nodes/x/drain"), &json!({})), StatusCode::BAD_REQUEST).await;
    assert_eq!(problem["errors"][0]["pointer"], "id");
    let payload = json!({"request_id": "7"});
    let problem = expect_problem(&fake, post(&cluster_path("apply"), &payload), StatusCode::BAD_REQUEST).await;
    assert_eq!(problem["errors"][0]["pointer"], "#/request_id");
    expect_problem(&fake, post(&cluster_path("nodes/9/replace"), &json!({})), StatusCode::NOT_FOUND).await;
    expect_problem(&fake, delete(&cluster_path("plan")), StatusCode::NOT_FOUND).await;
}

#[tokio::test(start_paused = true)]
async fn recovery_must_list_all_shards_without_quorum_and_all_lost_nodes() {
    let fake = four_node_cluster();
    let healthy = expect_json(&fake, get(&cluster_path("recovery")), StatusCode::OK).await;
    assert_eq!((&healthy["shards"], &healthy["confirm"]), (&json!([]), &json!("")));
    let recover_all = json!({"shards": (0..SHARDS).collect::<Vec<_>>(), "gone": [2, 3], "why": "two machines burnt"});
    expect_problem(&fake, post(&cluster_path("recovery"), &recover_all), StatusCode::CONFLICT).await;
    fake.set_replicas((1..=4).map(|node| status_after_outage(node, &[1, 4])).collect());
    let preview = expect_json(&fake, get(&cluster_path("recovery")), StatusCode::OK).await;
    assert_eq!((&preview["confirm"], &preview["gone"][1]["node"]), (&json!("shard-0..15,node-2,node-3"), &json!(3)));
    let replica = json!({"node": 1, "state": "survivor", "term": 2, "index": 7, "applied": 0});
    assert_eq!(preview["shards"][3]["replicas"][0], replica);
    for (field, value) in [("shards", json!([1])), ("gone", json!([2]))] {
        let mut partial = recover_all.clone();
        partial[field] = value;
        let problem = expect_problem(&fake, post(&cluster_path("recovery"), &partial), StatusCode::BAD_REQUEST).await;
        assert_eq!(problem["errors"][0]["pointer"], format!("#/{field}"));
    }
    let recovery = expect_json(&fake, post(&cluster_path("recovery"), &recover_all), StatusCode::OK).await;
    assert_eq!((&recovery["gone"], &recovery["shards"][5]["survivor"]), (&json!([2, 3]), &json!(1)));
    let history = expect_json(&fake, get(&cluster_path("history")), StatusCode::OK).await;
    assert_eq!(history["recoveries"][0], recovery);
}

/// The status of one of the 4 nodes after an outage in which only the `responding` nodes survive.
fn status_after_outage(node: u64, responding: &[u64]) -> NodeReplicas {
    let shards = 0..if node == 1 { SHARDS } else { 0 };
    let last = Some(dnc_proto::internal::LogPosition { term: 2, index: 7 });
    let replicas = shards.map(|shard| Replica { shard, last, ..Replica::default() }).collect();
    let response = ReplicasResponse { node, replicas, ..ReplicasResponse::default() };
    NodeReplicas {
        node,
        round_trip: None,
        result: responding.contains(&node).then_some(response).ok_or_else(|| "no answer".to_owned()),
    }
}

#[tokio::test]
async fn missing_required_field_is_rejected() {
    for (path, field) in
        [("recovery", "shards"), ("backups", "place"), ("backups/verify", "place"), ("backups/restore", "place")]
    {
        let problem =
            expect_problem(&four_node_cluster(), post(&cluster_path(path), &json!({})), StatusCode::BAD_REQUEST).await;
        let detail = problem["detail"].as_str().expect("text");
        assert!(detail.starts_with(&format!("missing field `{field}`")), "{path}: {detail}");
    }
}
