//! Tests lead lists in use, on two routers that share their storage.

use anyhow::{Context, Result, ensure};
use dnc_core::number::PhoneNumber;
use dnc_proto::v1;
use dnc_tests::cluster::{Cluster, ClusterSize, Loopback, READY_TIMEOUT};
use dnc_tests::numbers::{list_file, today};
use dnc_tests::{http, wait};
use serde_json::{Value, json};

use crate::backups::backup::client;
use crate::backups::continuous_backup::run_cli;
use crate::compliance::audit::expect_cli;

const LEADS: &str = "phone\n2015550100\n2015550101\n2015550102\n2015550103\n2015550104\n2015550105\n";

async fn load_list(cluster: &Cluster, lines: &[u64]) -> Result<()> {
    let numbers = (0..50).chain(lines.iter().copied()).map(|line| PhoneNumber::from_u64(12_015_550_000 + line));
    cluster.import(&[list_file(today(), 201, &numbers.collect::<Result<Vec<_>, _>>()?)]).await.map(drop)
}

async fn opt_out(cluster: &Cluster, arguments: &str) -> Result<()> {
    expect_cli(cluster, &format!("suppress add {arguments} --reason asked --added-by agent"), 0, &[]).await.map(drop)
}

/// The second router's file of newly blocked numbers, and the ID to confirm.
async fn blocked(cluster: &Cluster) -> Result<(String, String)> {
    let response = http::get(cluster.routers[1].http, "/api/v1/dnc/leads/blocked").await?;
    ensure!(response.status == 200, "{}", response.text());
    Ok((response.text().replace("\r\n", " "), response.header("dnc-download-id").into()))
}

async fn rechecks(cluster: &Cluster) -> Result<Vec<Value>> {
    let (_, page) = run_cli(cluster, &["imports", "list", "--kind", "scrub"]).await?;
    Ok(page["records"].as_array().context("records")?.iter().filter(|it| it["source"] == "recheck").cloned().collect())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn numbers_that_become_blocked_stay_in_the_file_until_their_download_is_confirmed() -> Result<()> {
    let mut cluster = Cluster::start_in(ClusterSize { meta: 1, nodes: 3, routers: 2 }, &mut Loopback).await?;
    let (location, key_file) = (cluster.dir().join("results"), cluster.dir().join("results.key"));
    std::fs::create_dir(&location)?;
    std::fs::write(&key_file, "07".repeat(32))?;
    for router in &mut cluster.routers {
        router.set_env("DNC_SCRUB_RESULTS__LOCATION", &format!("file://{}", location.display()));
        router.set_env("DNC_SCRUB_RESULTS__KEY_FILE", &key_file.to_string_lossy());
        router.restart(READY_TIMEOUT).await?;
    }
    load_list(&cluster, &[100]).await?;
    let filter = v1::EventFilter { event_types: vec!["dnc.leads.blocked".into()], ..Default::default() };
    let request = v1::SubscribeRequest { filter: Some(filter), ..Default::default() };
    let mut events = client(&cluster, "default")?.subscribe(request).await?;
    ensure!(events.next().await?.r#type == "dnc.stream.subscribed");
    std::fs::write(cluster.dir().join("leads.csv"), LEADS)?;
    expect_cli(&cluster, "scrub leads.csv --out out --campaign spring --in-use", 0, &["numbers: 5, newly blocked: 0"])
        .await?;

    // An opt-out is in the next file, unless it is for another campaign or is undone.
    for arguments in ["2015550101", "2015550102 --campaign fall", "2015550105"] {
        opt_out(&cluster, arguments).await?;
    }
    ensure!(blocked(&cluster).await?.0 == "2015550101 2015550105 ");
    expect_cli(&cluster, "suppress undo 2015550105 --reason typo", 0, &[]).await?;
    let (numbers, first) = blocked(&cluster).await?;
    ensure!(numbers == "2015550101 ");
    let event = loop {
        let event = tokio::time::timeout(READY_TIMEOUT, events.next()).await??;
        if event.r#type == "dnc.leads.blocked" {
            break serde_json::from_str::<Value>(&event.json)?;
        }
    };
    ensure!(event["data"]["blocked"] == 2, "{event}");

    // A list update starts a recorded scrub, and the earlier download does not cover what that finds.
    load_list(&cluster, &[100, 103]).await?;
    let has_found_both = |record: &Value| {
        record["counts"].as_array().is_some_and(|counts| counts.contains(&json!({"name": "blocked", "count": 2})))
    };
    wait::until(READY_TIMEOUT, "the list is checked again", || async {
        Ok(rechecks(&cluster).await?.iter().any(has_found_both).then_some(()))
    })
    .await?;
    expect_cli(&cluster, &format!("leads confirm {first}"), 0, &[]).await?;
    ensure!(blocked(&cluster).await?.0 == "2015550103 ");
    let findings = http::get(cluster.routers[0].http, "/api/v1/dnc/findings").await?.text();
    ensure!(findings.contains("1 newly blocked number is waiting"), "{findings}");

    // A policy's effect is in the other file immediately, in both directions.
    for (mode, expected) in [("enforce", "2015550102\r\n2015550104\r\n2015550105\r\n"), ("off", "")] {
        expect_cli(&cluster, &format!("policy set --consent {mode}"), 0, &[]).await?;
        let paused = http::get(cluster.routers[0].http, "/api/v1/dnc/leads/unknown").await?.text();
        ensure!(paused == expected, "{mode}: {paused}");
    }
    ensure!(blocked(&cluster).await?.0 == "2015550103 ");
    let (_, page) = run_cli(&cluster, &["imports", "list"]).await?;
    ensure!(page.to_string().contains("leads.csv") && !page.to_string().contains("recheck"), "{page}");

    // An erased number is no longer checked, but an opt-out that came first still reaches the dialer.
    opt_out(&cluster, "2015550104").await?;
    expect_cli(&cluster, "erase 2015550104", 0, &["from lead lists in use", "until you confirm"]).await?;
    expect_cli(&cluster, "erase 2015550105", 0, &["delete its lead from your dialer"]).await?;
    opt_out(&cluster, "2015550105").await?;
    expect_cli(&cluster, "leads blocked blocked.csv --e164", 0, &["dnc leads confirm"]).await?;
    ensure!(std::fs::read_to_string(cluster.dir().join("blocked.csv"))? == "+12015550103\r\n+12015550104\r\n");
    let files =
        Vec::from_iter(std::fs::read_dir(location.join("leads"))?.next().context("a tenant")??.path().read_dir()?);
    ensure!(files.len() == 2, "replaced files remain: {files:?}");
    for file in files {
        ensure!(std::fs::read(file?.path())?.starts_with(b"dncseal1"), "a file is not encrypted");
    }

    // Another tenant neither sees nor changes the list.
    let (_, lists) = run_cli(&cluster, &["leads", "list"]).await?;
    let id = lists["lists"][0]["id"].as_str().context("an ID")?;
    expect_cli(&cluster, "tenant create other", 0, &[]).await?;
    for command in [format!("use {id}"), format!("end {id}"), format!("confirm {first}"), "blocked x.csv".into()] {
        expect_cli(&cluster, &format!("leads {command} --tenant other"), 2, &["no "]).await?;
    }

    // Without the stored numbers, no file claims to be complete.
    std::fs::remove_dir_all(location.join("leads"))?;
    expect_cli(&cluster, "leads blocked blocked.csv --tenant default", 2, &["stored numbers of a lead list are gone"])
        .await?;
    expect_cli(&cluster, "leads list --tenant default", 1, &["lost"]).await?;
    expect_cli(&cluster, &format!("leads end {id} --tenant default"), 0, &[]).await?;
    expect_cli(&cluster, "leads list --tenant default", 0, &["no lead list is in use"]).await?;
    cluster.passed()
}
