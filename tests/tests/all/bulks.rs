//! Opt-outs and exemptions in bulk: files that take several requests, and shards that cannot write.

use std::path::PathBuf;

use anyhow::{Context, Result, ensure};
use dnc_client::Client;
use dnc_core::ids::ShardId;
use dnc_core::number::PhoneNumber;
use dnc_proto::v1::suppression_service_client::SuppressionServiceClient;
use dnc_proto::v1::{AddSuppressionRequest, BulkAddSuppressionsRequest, CheckResponse, Verdict, WriteOutcome};
use dnc_tests::binary::dnc;
use dnc_tests::cluster::{Cluster, Dev, LoopbackWith, READY_LIMIT, Size, url};
use dnc_tests::process::Role;
use dnc_tests::wait::until;
use serde_json::Value;
use tempfile::TempDir;
use tokio::process::Command;
use uuid::Uuid;

const ADD: &str = "suppress bulk-add file.csv --reason asked --added-by tests -o json";

/// A cluster, and a folder with `file.csv`.
struct Prompt {
    cluster: Dev,
    binary: PathBuf,
    folder: TempDir,
}

impl Prompt {
    async fn with(header: &str, rows: impl Iterator<Item = String>) -> Result<Self> {
        let (binary, folder) = (dnc()?, tempfile::tempdir()?);
        let lines: Vec<String> = std::iter::once(header.to_owned()).chain(rows).collect();
        std::fs::write(folder.path().join("file.csv"), lines.join("\n"))?;
        let cluster = Dev::start(&binary, &folder.path().join("data")).await?;
        Ok(Self { cluster, binary, folder })
    }

    async fn run(&self, line: &str) -> Result<String> {
        let mut command = Command::new(&self.binary);
        command.args(line.split(' ')).current_dir(self.folder.path()).env("DNC_ROUTER", url(self.cluster.grpc()));
        let done = command.output().await?;
        let stdout = String::from_utf8(done.stdout)?;
        ensure!(done.status.success(), "dnc {line}: {}{stdout}", String::from_utf8_lossy(&done.stderr));
        Ok(stdout)
    }

    /// Exactly so many entries of a kind stand.
    async fn holds(&self, kind: &str, entries: usize) -> Result<()> {
        let exported = self.run(&format!("{kind} export")).await?.lines().count() - 1;
        ensure!(exported == entries, "{exported} entries, not {entries}");
        Ok(())
    }
}

/// So many, in many blocks.
fn numbers(count: usize) -> impl Iterator<Item = String> {
    (0..count).map(|at| format!("+1201{}{:04}", 220 + at % 80, at / 80))
}

fn item(phone_number: String) -> AddSuppressionRequest {
    let (reason, added_by) = ("asked".into(), "tests".into());
    AddSuppressionRequest { phone_number, reason, added_by, ..AddSuppressionRequest::default() }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_file_that_is_sent_again_adds_nothing_with_its_request_id_or_without() -> Result<()> {
    let prompt = Prompt::with("phone_number", numbers(7_500)).await?;
    let first: Value = prompt.run(ADD).await?.parse()?;
    let id = first["request_id"].as_str().context("an id")?;
    for again in [ADD.to_owned(), format!("{ADD} --request-id {id}")] {
        let said: Value = prompt.run(&again).await?.parse()?;
        ensure!(said["acknowledged"] == 7_500, "{said}");
    }
    prompt.holds("suppress", 7_500).await?;
    prompt.cluster.end().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_load_that_the_first_release_began_goes_on_and_adds_nothing_twice() -> Result<()> {
    let prompt = Prompt::with("phone_number", numbers(4_500)).await?;
    let (client, id) = (Client::new([url(prompt.cluster.grpc())])?, Uuid::now_v7());
    for part in 0..2 {
        let items = numbers(4_500).skip(part * 2_000).take(2_000).map(item).collect();
        let request_id = Uuid::from_u128(id.as_u128() ^ part as u128).to_string();
        client.bulk_add_suppressions(BulkAddSuppressionsRequest { items, partial: false, request_id }).await?;
    }
    prompt.holds("suppress", 4_000).await?;
    prompt.run(&format!("{ADD} --request-id {id}")).await?;
    prompt.holds("suppress", 4_500).await?;
    prompt.cluster.end().await
}

/// A large part of them would be more than a router takes in one request; a small one is more than gRPC takes by default.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rows_with_long_texts_all_get_in() -> Result<()> {
    let text = "x".repeat(1_000);
    let rows = numbers(6_000).map(|number| format!("{number},{text},{text}"));
    let prompt = Prompt::with("phone_number,notes,source", rows).await?;
    prompt.run(&ADD.replace("asked", &text)).await?;
    prompt.holds("suppress", 6_000).await?;

    let rows =
        numbers(6_000).map(|number| format!("{},2026-01-31,{text},{text},{text}\n", number.replace("+1201", "+1202")));
    let file = format!("phone_number,consent_date,notes,proof,source\n{}", rows.collect::<String>());
    std::fs::write(prompt.folder.path().join("file.csv"), file)?;
    prompt.run("exempt import file.csv --granted-by tests --source shop").await?;
    prompt.holds("exempt", 6_000).await?;
    prompt.cluster.end().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn shards_without_a_majority_keep_no_item_of_the_others_out_and_take_theirs_when_they_are_back() -> Result<()> {
    // Or the first three that come get all shards.
    let mut on_four = LoopbackWith(Role::Meta, "DNC_INITIAL_NODES", "4");
    let mut cluster = Cluster::start_in(Size { meta: 1, nodes: 4, routers: 1 }, &mut on_four).await?;
    let (router, map) = (cluster.router(0).await?, cluster.catalog().await?.shard_map);
    let gone = &map.replicas(ShardId(0))[..2];
    let mut victims = Vec::new();
    for node in 0..4 {
        victims.extend(gone.contains(&cluster.node_id(node).await?).then_some(node));
    }
    let asked: Vec<String> = numbers(7_000).collect();
    let mut has_majority = Vec::new();
    for number in &asked {
        let replicas = map.replicas(ShardId(PhoneNumber::parse(number)?.block().shard(map.shards())));
        has_majority.push(!gone.iter().all(|node| replicas.contains(node)));
    }
    ensure!(has_majority.contains(&true) && has_majority.contains(&false), "the test needs shards of both kinds");

    let items = asked.iter().cloned().map(item).collect();
    let bulk = BulkAddSuppressionsRequest { items, partial: false, request_id: Uuid::now_v7().to_string() };
    // One request, without the repetitions of `Client`.
    let acknowledged = async || -> Result<Vec<bool>> {
        let answer = SuppressionServiceClient::new(router.channel()).bulk_add_suppressions(bulk.clone()).await?;
        Ok(answer.get_ref().results.iter().map(|result| result.outcome() == WriteOutcome::Acknowledged).collect())
    };
    victims.iter().try_for_each(|node| cluster.nodes[*node].kill9())?;
    let single = &asked[has_majority.iter().position(|has| *has).context("there is one")?];
    let taken = until(READY_LIMIT, "the items of all shards with a majority to be acknowledged", || async {
        // After a single write the commands of bulks are short, and take turns.
        router.suppress(&format!("{}9999", &single[..8]), "").await?;
        let taken = acknowledged().await?;
        let pairs = || taken.iter().zip(&has_majority);
        let is_settled = pairs().any(|(taken, has)| taken > has) || pairs().all(|(taken, has)| taken == has);
        Ok(is_settled.then_some(taken))
    });
    ensure!(taken.await? == has_majority, "a shard without a majority acknowledged");

    victims.iter().try_for_each(|node| cluster.nodes[*node].run())?;
    until(READY_LIMIT, "all items to be acknowledged", || async {
        Ok((!acknowledged().await?.contains(&false)).then_some(()))
    })
    .await?;
    for some in asked.chunks(1_000) {
        until(READY_LIMIT, "all numbers to be listed, each by one entry", || async {
            let results = router.bulk(some).await?.results;
            let entries = |result: &CheckResponse| result.evidence.iter().filter(|evidence| evidence.listed).count();
            let once = results.iter().filter(|result| result.verdict() == Verdict::Listed && entries(result) == 1);
            Ok((once.count() == some.len()).then_some(()))
        })
        .await?;
    }
    cluster.passed()
}
