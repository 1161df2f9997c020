//! Generates cluster states, and runs every command that the status or an explanation names, as an operator would.
//! `dnc doctor` repeats the advice of the status.

use std::collections::BTreeSet;

use dnc_cluster::testing::FakeCluster;
use dnc_core::base::ids::{NodeId, Position, RequestId, ShardId};
use dnc_core::catalog::moving::plan;
use dnc_core::catalog::testing::apply_ok;
use dnc_core::catalog::{Catalog, Change, NodeAddresses, NodeMode, PlanInfo, Survivor};
use dnc_proto::internal::VoterState;
use dnc_proto::v1::{self, explain_request::What};
use rand::rngs::StdRng;
use rand::seq::IteratorRandom;
use rand::{Rng, SeedableRng};

use crate::fixture::{FakeReports, four_node_catalog};
use crate::{ClusterAdmin, Error};

const SEEDS: u64 = 2_000;

/// Returns a cluster after a random history of operator actions and failures. Equal seeds give equal clusters.
fn generate(seed: u64) -> FakeCluster {
    let rng = &mut StdRng::seed_from_u64(seed);
    let mut catalog = four_node_catalog();
    catalog.nodes.values_mut().for_each(|node| node.zone = format!("z{}", rng.random_range(0..4)));
    for step in 0..rng.random_range(0..14) {
        // The catalog rejects the changes that its state does not allow.
        if let Some(change) = random_change(&catalog, 100 + step, rng) {
            catalog.apply(change);
        }
    }
    let mut reports = FakeReports::healthy(&catalog);
    for node in catalog.nodes.values() {
        let is_gone = !node.has_addresses() || (catalog.node_mode(node.id) == NodeMode::Lost && rng.random_bool(0.7));
        reports = match (rng.random_range(0..20), catalog.shard_map.shards_of(node.id).next()) {
            (draw, _) if is_gone || draw < 3 => reports.with_node_down(node.id),
            (3, _) => reports.with_disk_error(node.id, "its disk is full"),
            (4, Some(shard)) => reports.without_replica(node.id, shard.0),
            _ => reports,
        };
    }
    let fake = FakeCluster::empty();
    fake.set_catalog(catalog);
    fake.set_replicas(reports.nodes);
    if rng.random_bool(0.3) {
        use VoterState::{Learns, Lost, New, Outside, Silent, Votes};
        let states = [Votes, Votes, Votes, Votes, Learns, Lost, New, Outside, Silent];
        fake.set_voter_states([(); 4].map(|()| states[rng.random_range(0..states.len())]));
        if rng.random_bool(0.3) {
            fake.set_configured_voters(&[1, 2, 3]);
        }
    }
    fake
}

fn random_change(catalog: &Catalog, unique: u128, rng: &mut StdRng) -> Option<Change> {
    let (node, other) = (catalog.nodes.values().choose(rng)?, catalog.nodes.values().choose(rng)?);
    let (running, id) = (catalog.rebalance.plan.as_ref(), RequestId(unique));
    let join = |addresses| {
        let zone = node.zone.clone();
        Change::RegisterNode { incarnation: unique, addresses, zone, release: Default::default() }
    };
    let repair = catalog.rebalance.repairs.keys().choose(rng).map(|node| &catalog.nodes[node]);
    Some(match rng.random_range(0..17) {
        0 | 1 => join(NodeAddresses { service: format!("n{unique}:1"), raft: format!("n{unique}:2") }),
        2 => join(node.has_addresses().then(|| node.addresses.clone())?),
        3 => Change::SetNodeMode { node: node.id, mode: NodeMode::Draining },
        4 | 5 => Change::SetNodeMode { node: node.id, mode: NodeMode::Lost },
        6..=8 => {
            let moves = plan::plan(&catalog.replica_slots(), &plan::plan_nodes(catalog, &BTreeSet::new())).ok()?;
            Change::AdoptPlan { id, info: PlanInfo { reason: String::new(), throttle: 0, created_ms: 0 }, moves }
        }
        9 => Change::FinishMove { plan: running?.id, step: running?.remaining[0], now_ms: 0 },
        10 => Change::CancelPlan { id: running?.id },
        11 => Change::DropMove { plan: running?.id, step: running?.remaining[0], now_ms: 0 },
        12 => Change::ReportCorruption { incarnation: node.incarnation },
        13 | 14 => Change::GrantRepair { node: repair?.id },
        15 => Change::RecordNodeRepair { old_incarnation: repair?.incarnation, incarnation: other.incarnation },
        _ => {
            let (survivor, lost) = catalog.shard_map.replicas(ShardId(0)).split_first()?;
            let shards = vec![Survivor {
                shard: ShardId(0),
                node: *survivor,
                last: Position { term: 1, index: 1 },
                generation: 0,
            }];
            Change::Recover { id, reason: String::new(), lost: lost.iter().copied().collect(), shards, now_ms: 0 }
        }
    })
}

/// Returns the advice of the status, and of the explanation of every node and shard.
async fn all_advice(admin: &ClusterAdmin) -> Vec<String> {
    let status = admin.status(/* is_router_ready */ true).await;
    let mut advice: Vec<String> = status.problems.into_iter().map(|problem| problem.advice).collect();
    for what in status.nodes.iter().map(|node| What::Node(node.node)).chain((0..status.shards).map(What::Shard)) {
        advice.extend(admin.explain(v1::ExplainRequest { what: Some(what) }).await.expect("an explanation").advice);
    }
    advice
}

/// Returns each `dnc cluster` subcommand in `advice`, with its ID argument or 0.
fn commands_in(advice: &str) -> impl Iterator<Item = (String, u64)> {
    advice.split("dnc cluster ").skip(1).map(|rest| {
        let mut words = rest.split([' ', ',', ';']);
        (words.next().unwrap_or_default().to_owned(), words.next().and_then(|id| id.parse().ok()).unwrap_or(0))
    })
}

/// Makes the requests that the command line makes for a subcommand.
async fn run(admin: &ClusterAdmin, command: &str, id: u64) -> Result<(), Error> {
    match command {
        "history" => Ok(()),
        "plan" => admin.preview(v1::PreviewPlanRequest::default()).await.map(drop),
        "recover" => admin.preview_recovery().await.map(drop),
        "apply" => admin.rebalance(v1::ApplyPlanRequest::default()).await.map(drop),
        "cancel" => admin.cancel(v1::CancelPlanRequest::default()).await.map(drop),
        "recommission" => admin.recommission(v1::RecommissionNodeRequest { node: id }).await.map(drop),
        "replace" => match admin.replace(v1::ReplaceNodeRequest { node: id, ..Default::default() }).await?.plan {
            Some(_) => Ok(()),
            None => admin.retire(v1::RetireNodeRequest { node: id }).await.map(drop),
        },
        "decommission" => {
            if admin.nodes().await.nodes.iter().any(|node| node.node == id && node.duty == "serving") {
                admin.drain(v1::DrainNodeRequest { node: id, ..Default::default() }).await?;
            }
            admin.retire(v1::RetireNodeRequest { node: id }).await.map(drop)
        }
        "add-voter" => admin.add_voter(v1::AddVoterRequest { voter: id }).await.map(drop),
        "remove-voter" => admin.remove_voter(v1::RemoveVoterRequest { voter: id }).await.map(drop),
        "replace-voter" => admin.replace_voter(v1::ReplaceVoterRequest { voter: id }).await.map(drop),
        unknown => panic!("this test cannot run dnc cluster {unknown} yet"),
    }
}

#[tokio::test]
async fn every_advised_command_is_accepted_in_the_state_that_it_is_advised_in() {
    let mut tested = BTreeSet::new();
    for seed in 0..SEEDS {
        let fake = generate(seed);
        let has_meta_quorum = fake.shared().voters().await.is_ok_and(|voters| voters.has_quorum());
        let advice = all_advice(&ClusterAdmin::new(fake.into())).await;
        for (command, id) in advice.iter().flat_map(|advice| commands_in(advice)).collect::<BTreeSet<_>>() {
            // The fake commits changes even without a quorum of voters.
            let is_read_only = ["history", "plan", "recover"].contains(&command.as_str());
            assert!(has_meta_quorum || is_read_only, "seed {seed}: {command} needs the meta group: {advice:#?}");
            let result = run(&ClusterAdmin::new(generate(seed).into()), &command, id).await;
            assert!(result.is_ok(), "seed {seed}: {command} {id} was rejected: {result:?}\n{advice:#?}");
            tested.insert(command);
        }
    }
    let expected = "add-voter apply cancel decommission history plan recommission recover remove-voter replace \
                    replace-voter";
    assert_eq!(Vec::from_iter(tested).join(" "), expected, "the generated states should cover every command");
}

/// Returns the status of a cluster that rebuilds node 3 on node 4, while the nodes in `down` do not respond.
async fn status_during_rebuild(down: &[NodeId], is_canceled: bool) -> v1::ClusterStatus {
    let (mut catalog, id) = (four_node_catalog(), RequestId(7));
    apply_ok(&mut catalog, Change::SetNodeMode { node: 3, mode: NodeMode::Lost });
    let moves = plan::plan(&catalog.replica_slots(), &plan::plan_nodes(&catalog, &BTreeSet::new())).expect("a plan");
    let info = PlanInfo { reason: String::new(), throttle: 0, created_ms: 0 };
    apply_ok(&mut catalog, Change::AdoptPlan { id, info, moves });
    if is_canceled {
        apply_ok(&mut catalog, Change::CancelPlan { id });
    }
    let fake = FakeCluster::empty();
    let reports = down.iter().fold(FakeReports::healthy(&catalog), |reports, node| reports.with_node_down(*node));
    fake.set_catalog(catalog);
    fake.set_replicas(reports.nodes);
    ClusterAdmin::new(fake.into()).status(/* is_router_ready */ true).await
}

#[tokio::test]
async fn status_says_that_replicas_are_being_rebuilt_only_while_the_plan_can_finish() {
    for (down, is_canceled, state) in [
        (&[3][..], false, "carried out"),
        (&[3, 4], false, "stalled"),
        (&[2, 3], false, "stalled"),
        (&[3, 4], true, "cancelling"),
    ] {
        let status = status_during_rebuild(down, is_canceled).await;
        assert_eq!(status.plan.expect("a plan").state, state);
        let claims_rebuild = status.problems.iter().any(|problem| problem.advice.contains("are being rebuilt"));
        assert_eq!(claims_rebuild, state == "carried out", "{:#?}", status.problems);
        let blames_target = status.problems.iter().any(|problem| problem.code == "plan_stalled");
        assert_eq!(blames_target, down.contains(&4) && !is_canceled, "{:#?}", status.problems);
    }
}
