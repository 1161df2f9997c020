//! Replicas move and processes stop in order while checks and opt-outs go on: no check fails, nothing acknowledged is lost, and who is
//! exempted stays so.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use dnc_client::Client;
use dnc_core::number::PhoneNumber;
use dnc_proto::v1::{
    ApplyPlanRequest, BulkCheckRequest, BulkGrantExemptionsRequest, BulkItem, DrainNodeRequest, GrantExemptionRequest,
    PlanProgress, ReplaceNodeRequest, Verdict,
};
use dnc_tests::cluster::{Cluster, ClusterName, Contact, LoopbackWith, READY_LIMIT, Size, Victim};
use dnc_tests::numbers::{Numbers, covered, list_file, number, today};
use dnc_tests::process::Role;
use dnc_tests::wait::until;
use dnc_tests::workload::{Load, Routers, Workload};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

/// How long a plan may take on a machine that is busy.
const PLAN_LIMIT: Duration = Duration::from_secs(240);
/// How long a process may take to end when it is asked to.
const END_LIMIT: Duration = Duration::from_secs(20);
/// Replicas of each shard.
const REPLICAS: usize = 3;
/// The line of each area code that is on its list and exempted. The load asks for no such line.
const EXEMPTED: u16 = 190;

/// Numbers that are on a list and exempted, asked again and again. None of them is ever LISTED.
struct Exempted {
    asking: JoinHandle<Result<u64>>,
    end: CancellationToken,
}

/// A cluster under load.
struct Busy {
    cluster: Cluster,
    name: ClusterName,
    contacts: Vec<Contact>,
    client: Client,
    workload: Workload,
    exempted: Exempted,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_joins_and_another_one_leaves_though_who_carries_it_out_is_killed() -> Result<()> {
    let mut busy = Busy::start().await?;
    let newcomer = busy.cluster.add_node().await?;
    let started = busy.client.apply_plan(ApplyPlanRequest::default()).await?;
    let grown = busy.ended(&started.plan.context("the new node takes a share")?).await?;
    ensure!(grown.dropped == 0, "{grown:?}");
    let held = busy.held().await?;
    let (least, most) = (held.values().min().copied(), held.values().max().copied());
    ensure!(held.len() == 4 && most <= least.map(|least| least + 1), "not even: {held:?}");

    let leaver = 0;
    let node = busy.cluster.node_id(leaver).await?;
    let started = busy.client.drain_node(DrainNodeRequest { node, ..DrainNodeRequest::default() }).await?;
    let plan = started.plan.context("a node that holds replicas has to give them away")?;
    busy.begun(&plan).await?;
    let leader = until(READY_LIMIT, "a meta leader", || async { Ok(busy.cluster.meta_leader().await) }).await?;
    let voter = Victim { role: Role::Meta, index: leader };
    busy.cluster.process(voter).kill9()?;
    // Its successor finds out by itself how far each move is.
    let drained = busy.ended(&plan).await?;
    ensure!(drained.dropped == 0 && drained.done == plan.moves, "{drained:?}");
    busy.cluster.process(voter).run()?;
    busy.cluster.process(voter).wait_ready(READY_LIMIT).await?;

    busy.client.retire_node(node).await?;
    ensure!(!busy.held().await?.contains_key(&leaver), "a retired node holds replicas");
    let mut process = busy.cluster.forget_node(leaver)?;
    let catalog = busy.cluster.catalog().await?;
    ensure!(!catalog.nodes.contains_key(&node), "the catalog still has node {node}");
    process.terminate(END_LIMIT).await?;
    ensure!(busy.held().await?.keys().any(|at| *at == newcomer));
    busy.judge(REPLICAS).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_is_drained_while_another_one_is_killed() -> Result<()> {
    let mut busy = Busy::start().await?;
    busy.cluster.add_node().await?;
    let node = busy.cluster.node_id(0).await?;
    let started = busy.client.drain_node(DrainNodeRequest { node, ..DrainNodeRequest::default() }).await?;
    let plan = started.plan.context("a node that holds replicas has to give them away")?;
    busy.begun(&plan).await?;
    busy.cluster.nodes[1].kill9()?;
    // It stays away until every shard that moves had to do without it.
    until(PLAN_LIMIT, "moves without the killed node", || async {
        let now = busy.progress(&plan).await?;
        Ok((now.done > plan.moves / 2 || now.ended_at.is_some()).then_some(()))
    })
    .await?;
    busy.cluster.nodes[1].run()?;
    let drained = busy.ended(&plan).await?;
    ensure!(drained.dropped == 0, "{drained:?}");
    ensure!(!busy.held().await?.contains_key(&0), "a drained node holds replicas");
    busy.judge(REPLICAS).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_replicas_of_a_lost_node_are_made_anew_elsewhere() -> Result<()> {
    let mut busy = Busy::start().await?;
    busy.cluster.add_node().await?;
    let lost = busy.cluster.node_id(2).await?;
    busy.cluster.nodes[2].kill9()?;
    let (volume, mislaid) = (busy.cluster.nodes[2].data.clone(), busy.cluster.folder().join("mislaid"));
    std::fs::rename(&volume, &mislaid).context("lose a data folder")?;
    let request = ReplaceNodeRequest { node: lost, ..ReplaceNodeRequest::default() };
    let plan = busy.client.replace_node(request).await?.plan.context("it held replicas")?;
    let replaced = busy.ended(&plan).await?;
    ensure!(replaced.dropped == 0, "{replaced:?}");
    busy.client.retire_node(lost).await?;
    let newest = busy.cluster.catalog().await?.nodes.keys().copied().max().context("nodes are left")?;

    // The volume turns up again: it is nobody's any more, and whoever starts on it is told so.
    std::fs::rename(&mislaid, &volume).context("find the data folder again")?;
    busy.cluster.nodes[2].run()?;
    let status = busy.cluster.nodes[2].ended(END_LIMIT).await?;
    let told = busy.cluster.nodes[2].log_text()?.contains(&format!("node {lost}, which was removed"));
    ensure!(!status.success() && told, "it ended with {status}, and was told: {told}");

    // What comes back at its place is another node, and the only one that was made since.
    std::fs::remove_dir_all(&volume).context("delete the data folder")?;
    busy.cluster.nodes[2].run()?;
    busy.cluster.nodes[2].wait_ready(READY_LIMIT).await?;
    let back = busy.cluster.node_id(2).await?;
    ensure!(back == newest + 1, "it is node {back}, and the newest before was {newest}");
    busy.judge(REPLICAS).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cancelled_plan_leaves_every_shard_with_all_its_replicas() -> Result<()> {
    let mut busy = Busy::start().await?;
    busy.cluster.add_node().await?;
    let node = busy.cluster.node_id(0).await?;
    let started = busy.client.drain_node(DrainNodeRequest { node, ..DrainNodeRequest::default() }).await?;
    let plan = started.plan.context("a node that holds replicas has to give them away")?;
    busy.begun(&plan).await?;
    busy.client.cancel_plan(&plan.plan_id).await?;
    let ended = busy.ended(&plan).await?;
    ensure!(ended.dropped > 0 && ended.done + ended.dropped == plan.moves, "{ended:?}");
    let serving = busy.client.recommission_node(node).await?;
    ensure!(serving.duty == "serving", "{serving:?}");
    busy.judge(REPLICAS).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_check_fails_while_every_process_is_restarted_in_turn() -> Result<()> {
    let mut busy = Busy::start().await?;
    for victim in busy.cluster.size().victims() {
        let process = busy.cluster.process(victim);
        let status = process.terminate(END_LIMIT).await?;
        ensure!(status.success(), "{victim} ended with {status}");
        process.run()?;
        process.wait_ready(READY_LIMIT).await?;
        if victim.role == Role::Node {
            busy.cluster.wait_caught_up(&busy.name, victim.index).await?;
        }
    }
    busy.judge(REPLICAS).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_zone_that_was_lost_gets_its_replicas_back_so_that_another_one_can_be_lost() -> Result<()> {
    let mut cluster =
        Cluster::start_in(Size::default(), &mut LoopbackWith(Role::Meta, "DNC_REPLACE_AFTER_S", "10")).await?;
    let spare = cluster.add_node().await?;
    cluster.nodes[spare].set_flag("--zone", "zone-0")?;
    cluster.nodes[spare].restart(READY_LIMIT).await?;
    for voter in &mut cluster.meta {
        voter.set_variable("DNC_ZONE", &format!("zone-{}", voter.index));
        voter.restart(READY_LIMIT).await?;
    }
    let mut busy = Busy::load(cluster).await?;
    busy.survives_any_zone().await?;

    busy.cluster.nodes[2].kill9()?;
    busy.cluster.meta[2].kill9()?;
    until(PLAN_LIMIT, "the zone's replicas to be rebuilt in another", || async {
        let status = busy.client.cluster_status().await?;
        let is_crowded = status.problems.iter().any(|it| it.what.contains("zone \"zone-0\" has too many replicas"));
        Ok((is_crowded && status.plan.is_none() && status.shards_under_replicated == 0).then_some(()))
    })
    .await?;
    busy.cluster.nodes[2].run()?;
    busy.cluster.meta[2].run()?;
    busy.survives_any_zone().await?;

    busy.cluster.meta[0].kill9()?;
    [0, spare].into_iter().try_for_each(|node| busy.cluster.nodes[node].kill9())?;
    until(READY_LIMIT, "every shard to have a leader without that zone", || async {
        let status = busy.client.cluster_status().await?;
        Ok((status.shards_led == status.shards && status.shards_without_majority == 0).then_some(()))
    })
    .await?;
    busy.cluster.meta[0].run()?;
    [0, spare].into_iter().try_for_each(|node| busy.cluster.nodes[node].run())?;
    busy.survives_any_zone().await?;
    busy.judge(REPLICAS).await
}

// === impl Exempted ===

impl Exempted {
    /// Exempts these numbers, waits until they are CLEAR, and goes on asking.
    async fn start(client: Client, numbers: &[PhoneNumber]) -> Result<Exempted> {
        let grant = |number: &PhoneNumber| GrantExemptionRequest {
            phone_number: number.to_string(),
            ground: "consent".into(),
            since: today().to_string(),
            granted_by: "tests".into(),
            ..GrantExemptionRequest::default()
        };
        let items = numbers.iter().map(grant).collect();
        let grants = BulkGrantExemptionsRequest { items, source: "tests".into(), ..Default::default() };
        let granted = client.bulk_grant_exemptions(grants).await?;
        ensure!(granted.results.iter().all(|result| result.error.is_empty()), "{granted:?}");
        let item = |number: &PhoneNumber| BulkItem { phone_number: number.to_string(), ..BulkItem::default() };
        let all = BulkCheckRequest { items: numbers.iter().map(item).collect(), ..BulkCheckRequest::default() };
        until(READY_LIMIT, "the exemptions to hold", || async {
            let answer = client.bulk_check(all.clone()).await?;
            Ok(answer.results.iter().all(|result| result.may_call).then_some(()))
        })
        .await?;
        let end = CancellationToken::new();
        let ended = end.clone();
        let asking = tokio::spawn(async move {
            let mut clear = 0;
            while !ended.is_cancelled() {
                for result in client.bulk_check(all.clone()).await?.results {
                    ensure!(result.verdict() != Verdict::Listed, "an exempted number is LISTED: {result:?}");
                    clear += u64::from(result.may_call);
                }
            }
            Ok(clear)
        });
        Ok(Exempted { asking, end })
    }

    async fn stop(self) -> Result<()> {
        self.end.cancel();
        let clear = self.asking.await??;
        ensure!(clear > 1_000, "too few answers: {clear}");
        Ok(())
    }
}

// === impl Busy ===

impl Busy {
    async fn start() -> Result<Busy> {
        // The tests cancel and count moves, so plans need more shards than the harness's default.
        let mut places = LoopbackWith(Role::Meta, "DNC_SHARDS", "16");
        Busy::load(Cluster::start_in(Size::default(), &mut places).await?).await
    }

    async fn load(cluster: Cluster) -> Result<Busy> {
        let load = Load::default();
        let numbers = Numbers::for_clients(load.clients as usize);
        let name = cluster.name().await?;
        let mut files = numbers.list_files();
        let exempted: Vec<PhoneNumber> = covered().map(|area_code| number(area_code, EXEMPTED)).collect();
        for ((area_code, number), file) in covered().zip(&exempted).zip(&mut files) {
            file.text.push_str(&list_file(today(), area_code, &[*number]).text);
        }
        cluster.import(&files).await?;
        let contacts = cluster.contacts();
        let client = Contact::client(&contacts)?;
        let exempted = Exempted::start(client.clone(), &exempted).await?;
        let workload = Workload::start(Routers::for_clients(&contacts, load.clients)?, numbers, load);
        Ok(Busy { cluster, name, contacts, client, workload, exempted })
    }

    async fn survives_any_zone(&self) -> Result<()> {
        until(PLAN_LIMIT, "the cluster to tolerate the loss of any zone", || async {
            let status = self.client.cluster_status().await?;
            let survives = status.zone_tolerance.is_some_and(|it| it.includes_voters && it.critical_zones.is_empty());
            Ok((survives && status.healthy && status.plan.is_none()).then_some(()))
        })
        .await
    }

    async fn progress(&self, plan: &PlanProgress) -> Result<PlanProgress> {
        let history = self.client.plan_history().await?;
        history.plans.into_iter().find(|known| known.plan_id == plan.plan_id).context("a plan is not forgotten")
    }

    /// Waits until some of its moves are done and others are not.
    async fn begun(&self, plan: &PlanProgress) -> Result<()> {
        until(PLAN_LIMIT, "a plan to begin", || async {
            let now = self.progress(plan).await?;
            Ok((now.done > 0).then_some(()))
        })
        .await?;
        match self.progress(plan).await?.ended_at {
            None => Ok(()),
            Some(_) => bail!("the plan had ended before anything could be done to it"),
        }
    }

    async fn ended(&self, plan: &PlanProgress) -> Result<PlanProgress> {
        until(PLAN_LIMIT, "a plan to end", || async {
            let now = self.progress(plan).await?;
            Ok(now.ended_at.is_some().then_some(now))
        })
        .await
    }

    /// How many replicas each node holds, by its own word.
    async fn held(&self) -> Result<BTreeMap<usize, usize>> {
        // A replica that was moved away is deleted a moment after the catalog says so.
        until(READY_LIMIT, "each shard to have its replicas and no other", || async {
            let shards = self.cluster.replicas(&self.name, false).await?;
            if shards.is_empty() || shards.values().any(|replicas| replicas.len() != REPLICAS) {
                return Ok(None);
            }
            let mut held = BTreeMap::new();
            for node in shards.values().flat_map(BTreeMap::keys) {
                *held.entry(*node).or_default() += 1;
            }
            Ok(Some(held))
        })
        .await
    }

    async fn judge(self, replicas: usize) -> Result<()> {
        self.exempted.stop().await?;
        let history = self.workload.stop().await?;
        self.cluster.wait_level_of(&self.name, replicas).await?;
        let report = history.judge(&Routers::new(&self.contacts)?).await;
        ensure!(report.holds(), "{report}");
        ensure!(report.counts.checks > 1_000 && report.counts.suppressed > 20, "too little load: {report}");
        let entries = self.cluster.compare_replicas_of(&self.name, replicas).await?;
        ensure!(entries > 0, "the replicas are equal because they are empty");
        self.cluster.passed()
    }
}
