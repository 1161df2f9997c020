//! Tests scrubbing, which splits a file of sales leads into callable and blocked rows: from the command line, from a
//! watched directory and over gRPC.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::process::Stdio;

use anyhow::{Context, Result, ensure};
use dnc_proto::v1;
use dnc_proto::v1::scrub_request::Part;
use dnc_proto::v1::scrub_response::Event;
use dnc_proto::v1::scrub_service_client::ScrubServiceClient;
use dnc_tests::binary::dnc;
use dnc_tests::cluster::READY_TIMEOUT;
use dnc_tests::dev_cli::DevCli;
use dnc_tests::ordinary::days_ago;
use dnc_tests::wait::until;
use serde_json::Value;

/// 0100 and 0101 are on the federal list.
const LEADS: &str = "Name,Zip,Phone\r\nA,06010,312-555-0100\r\nB,06010,312-555-9001\r\nC,06010,312-555-0101\r\nD,06010,312-555-9002\r\n";
const CLEAN: &str = "Name,Zip,Phone\r\nB,06010,312-555-9001\r\nD,06010,312-555-9002\r\n";

fn read(cli: &DevCli, name: &str) -> Result<String> {
    fs::read_to_string(cli.directory.path().join(name)).with_context(|| format!("read {name}"))
}

#[tokio::test]
async fn a_scrub_applies_opt_outs_and_exemptions_and_can_be_traced_in_the_audit_log() -> Result<()> {
    let cli = DevCli::start().await?;
    cli.write("leads.csv", LEADS)?;
    // Notes on stderr follow the receipt.
    let output = cli.run("scrub leads.csv --out out -o json")?;
    let receipt: Value = serde_json::from_str(output.lines().next().unwrap_or_default())?;
    ensure!(read(&cli, "out/clean.csv")? == CLEAN);
    // The list is 20 days old, and is valid through its 31st day.
    ensure!(
        receipt["valid_until"] == format!("{}T00:00:00Z", days_ago(-12)) && receipt["tenant"] == "default",
        "{receipt}"
    );
    let id = receipt["scrub_id"].as_str().context("the receipt has no scrub ID")?;
    cli.expect_output(&format!("imports show {id}"), "leads.csv")?;
    until(READY_TIMEOUT, "the audit record", async || {
        Ok(cli.run("audit history 3125559002 -o json")?.contains(id).then_some(()))
    })
    .await?;

    cli.run("suppress add 3125559002 --reason asked --added-by agent")?;
    cli.run(&format!("exempt grant 3125550101 --basis consent --since {} --granted-by crm", days_ago(2)))?;
    cli.expect_error("scrub leads.csv --out out", "--overwrite")?;
    cli.expect_error("scrub out/clean.csv --out out --overwrite", "is the input")?;
    cli.run("scrub leads.csv --out out --overwrite")?;
    ensure!(read(&cli, "out/clean.csv")? == "Name,Zip,Phone\r\nB,06010,312-555-9001\r\nC,06010,312-555-0101\r\n");
    ensure!(read(&cli, "out/blocked.csv")?.contains("D,06010,312-555-9002,LISTED,consumer_opt_out"));

    cli.write("other.csv", "Phone\n212-555-0100\n")?;
    cli.expect_error("scrub other.csv --out other", "1 of 1 numbers could not be verified")?;
    ensure!(read(&cli, "other/clean.csv")? == "Phone\n");
    cli.expect_error("scrub leads.csv --out none --tenant nobody", "tenant")?;
    ensure!(cli.directory.path().join("none").read_dir()?.next().is_none(), "a failed scrub left a file");
    cli.dev.stop().await
}

#[tokio::test]
async fn a_placeholder_number_with_many_opt_outs_does_not_make_its_shard_unavailable() -> Result<()> {
    let cli = DevCli::start().await?;
    let opt_outs: String = (0..16).map(|campaign| format!("3125559002,campaign {campaign:0120}\n")).collect();
    cli.write("opt-outs.csv", &format!("phone,scope\n{opt_outs}"))?;
    cli.run("suppress bulk-add opt-outs.csv --reason asked --added-by agent")?;
    cli.write("leads.csv", &format!("Phone\n3125550100\n{}3125559001\n", "3125559002\n".repeat(9_000)))?;
    // Notes on stderr follow the receipt.
    let output = cli.run("scrub leads.csv --out out -o json")?;
    let receipt: Value = serde_json::from_str(output.lines().next().unwrap_or_default())?;
    ensure!(receipt["numbers_unknown"] == 0 && receipt["numbers_checked"] == 9_002, "{receipt}");
    ensure!(read(&cli, "out/clean.csv")? == "Phone\n3125559001\n");
    cli.dev.stop().await
}

#[tokio::test]
async fn watcher_scrubs_complete_files_once_and_skips_unfinished_ones() -> Result<()> {
    let cli = DevCli::start().await?;
    let (inbox, out) = (cli.directory.path().join("inbox"), cli.directory.path().join("out"));
    fs::create_dir(&inbox)?;
    for (name, text) in [("leads.csv", LEADS), ("later.csv.part", LEADS), ("notes.txt", "no numbers here\n")] {
        fs::write(inbox.join(name), text)?;
    }
    let _still_writing = fs::File::create(inbox.join("stalled.csv"))?;
    let mut watcher = tokio::process::Command::new(dnc()?);
    watcher.args(["scrub", "--watch", "inbox", "--out", "out", "--settle", "0"]).current_dir(&cli.directory);
    watcher.env("DNC_ROUTER", format!("http://{}", cli.dev.grpc_addr())).stdout(Stdio::null()).kill_on_drop(true);
    let _watcher = watcher.spawn()?;
    until(READY_TIMEOUT, "both files to be processed", async || Ok((inbox.read_dir()?.count() == 2).then_some(())))
        .await?;

    let results: Vec<PathBuf> = out.read_dir()?.flatten().map(|entry| entry.path()).collect();
    let result_dir =
        |name: &str| results.iter().find(|path| path.join("input").join(name).exists()).context("no result directory");
    ensure!(
        results.len() == 2 && inbox.join("later.csv.part").exists() && inbox.join("stalled.csv").exists(),
        "{results:?}"
    );
    ensure!(
        fs::read_to_string(result_dir("leads.csv")?.join("clean.csv"))? == CLEAN
            && result_dir("leads.csv")?.join("receipt.json").exists()
    );
    ensure!(
        result_dir("notes.txt")?.join("error.txt").exists() && !result_dir("notes.txt")?.join("receipt.json").exists()
    );
    cli.dev.stop().await
}

#[tokio::test]
async fn the_grpc_stream_returns_the_files_with_the_receipt_last() -> Result<()> {
    let cli = DevCli::start().await?;
    let mut client = ScrubServiceClient::connect(format!("http://{}", cli.dev.grpc_addr())).await?;
    let chunks = LEADS.as_bytes().chunks(7).map(|chunk| Part::Chunk(chunk.into()));
    let parts = [Part::Header(v1::ScrubHeader::default())].into_iter().chain(chunks);
    let parts: Vec<_> = parts.map(|part| v1::ScrubRequest { part: Some(part) }).collect();
    let mut events = client.scrub(futures::stream::iter(parts)).await?.into_inner();
    let (mut files, mut name) = (BTreeMap::<String, Vec<u8>>::new(), String::new());
    while let Some(response) = events.message().await? {
        match response.event.context("the response has no event")? {
            Event::BytesRead(_) => {}
            Event::FileName(next) => name = next,
            Event::Chunk(chunk) => files.entry(name.clone()).or_default().extend(chunk),
        }
    }
    ensure!(name == "receipt.json" && files.len() == 4 && files["clean.csv"] == CLEAN.as_bytes(), "{:?}", files.keys());
    cli.dev.stop().await
}
