//! Files of opt-outs and exemptions that take several requests.

use std::path::PathBuf;

use anyhow::{Context, Result, ensure};
use dnc_client::Client;
use dnc_proto::v1::{AddSuppressionRequest, BulkAddSuppressionsRequest};
use dnc_tests::binary::dnc;
use dnc_tests::cluster::{Dev, url};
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
        ensure!(done.status.success(), "dnc {line}: {}", String::from_utf8_lossy(&done.stderr));
        Ok(String::from_utf8(done.stdout)?)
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
    let item = |phone_number| AddSuppressionRequest {
        phone_number,
        reason: "asked".into(),
        added_by: "tests".into(),
        ..AddSuppressionRequest::default()
    };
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
    let rows = numbers(7_000).map(|number| format!("{number},{text},{text}"));
    let prompt = Prompt::with("phone_number,notes,source", rows).await?;
    prompt.run(&ADD.replace("asked", &text)).await?;
    prompt.holds("suppress", 7_000).await?;

    let rows = numbers(7_000).map(|number| format!("{},2026-01-31,{text},{text}\n", number.replace("+1201", "+1202")));
    let file = format!("phone_number,consent_date,notes,proof\n{}", rows.collect::<String>());
    std::fs::write(prompt.folder.path().join("file.csv"), file)?;
    prompt.run(&format!("exempt import file.csv --granted-by tests --source {text}")).await?;
    prompt.holds("exempt", 7_000).await?;
    prompt.cluster.end().await
}
