//! Tests list syncs, on demand and on a schedule. One router at a time fetches a list, and all routers then use it.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use dnc_core::verdict::{Cause, Verdict};
use dnc_proto::v1;
use dnc_proto::v1::registry_service_client::RegistryServiceClient;
use dnc_tests::cluster::{Cluster, ClusterSize, LoopbackWith};
use dnc_tests::http;
use dnc_tests::numbers::{self, list_file, number};
use dnc_tests::process::Role;
use dnc_tests::wait::until;
use serde_json::{Value, json};

/// Treats a file as complete after 2 seconds without changes, instead of the default 30.
const SHORT_SETTLE_TIME: LoopbackWith = LoopbackWith(Role::Router, "DNC_SYNC__SETTLE_S", "2");

const SYNC_TIMEOUT: Duration = Duration::from_secs(60);

/// Configures `federal` to sync from `dir`, optionally on a cron schedule.
async fn set_source(cluster: &Cluster, dir: &Path, schedule: Option<&str>) -> Result<()> {
    let settings = v1::RegistrySettings {
        url: Some(format!("file://{}", dir.display())),
        schedule: schedule.map(|cron| v1::Schedule { cron: cron.into(), time_zone: "UTC".into() }),
        ..v1::RegistrySettings::default()
    };
    let request = v1::UpdateRegistryRequest {
        registry: "federal".into(),
        settings: Some(settings),
        ..v1::UpdateRegistryRequest::default()
    };
    let mut client = RegistryServiceClient::new(cluster.router(0).await?.channel());
    client.update_registry(request).await?;
    Ok(())
}

/// Writes the list file of an area code. `lines` are the final digits of its phone numbers.
fn write_list(dir: &Path, area: u16, lines: &[u16]) -> Result<()> {
    let listed: Vec<_> = lines.iter().map(|line| number(area, *line)).collect();
    let file = list_file(numbers::today(), area, &listed);
    // Write under a temporary name and then rename, as a well-behaved uploader does.
    let partial = dir.join(format!("{}.part", file.name));
    std::fs::write(&partial, &file.text)?;
    std::fs::rename(partial, dir.join(&file.name)).context("rename the list file")
}

async fn sync_history(cluster: &Cluster, router: usize) -> Result<Vec<Value>> {
    let response = http::get(cluster.routers[router].http, "/api/v1/dnc/registries/federal/syncs").await?;
    ensure!(response.status == 200, "{} {}", response.status, response.text());
    Ok(response.json()?["syncs"].as_array().context("`syncs` should be an array")?.clone())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn list_synced_from_dir_takes_effect_on_all_routers() -> Result<()> {
    let cluster = Cluster::start_in(ClusterSize::default(), &mut { SHORT_SETTLE_TIME }).await?;
    let dir = tempfile::tempdir()?;
    set_source(&cluster, dir.path(), None).await?;
    write_list(dir.path(), 301, &[100])?;
    let (listed, clear) = (number(301, 100), number(301, 101));
    let before = cluster.router(1).await?.check(listed).await?;
    ensure!(before == Verdict::Unknown(Cause::NotCovered), "{before:?} before");

    let rest = cluster.routers[0].http;
    let finished = until(SYNC_TIMEOUT, "the list to be fetched", || async {
        let started = http::post(rest, "/api/v1/dnc/sync/federal?wait=5", &json!({})).await?;
        ensure!([200, 202].contains(&started.status), "{} {}", started.status, started.text());
        let sync = started.json()?["syncs"][0].clone();
        ensure!(sync["status"] == "done", "{sync}");
        Ok(Some(sync))
    })
    .await?;
    ensure!(finished["ended"]["records_added"] == 1, "{finished}");
    for router in 0..2 {
        let router = cluster.router(router).await?;
        ensure!(router.check(listed).await? == Verdict::Listed && router.check(clear).await? == Verdict::Clear);
    }
    ensure!(sync_history(&cluster, 1).await?[0]["status"] == "done");

    let again = http::post(rest, "/api/v1/dnc/registries/federal/sync?wait=9", &json!({})).await?;
    ensure!(again.json()?["status"] == "skipped", "{}", again.text());
    let rejected = http::post(rest, "/api/v1/dnc/registries/internal/sync", &json!({})).await?;
    ensure!(rejected.status == 409, "{} {}", rejected.status, rejected.text());
    let not_found = http::post(rest, "/api/v1/dnc/sync/state/TX", &json!({})).await?;
    ensure!(not_found.status == 404, "{} {}", not_found.status, not_found.text());
    let metrics = http::get(rest, "/metrics").await?.text();
    ensure!(metrics.contains("dnc_syncs_total{outcome=\"done\"} 1"), "{metrics}");
    cluster.passed()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "waits for 2 runs of a once-a-minute schedule: make nightly"]
async fn scheduled_sync_runs_on_one_router_and_fails_over() -> Result<()> {
    let mut cluster = Cluster::start_in(ClusterSize::default(), &mut { SHORT_SETTLE_TIME }).await?;
    let dir = tempfile::tempdir()?;
    write_list(dir.path(), 302, &[100])?;
    set_source(&cluster, dir.path(), Some("* * * * *")).await?;
    let count_done = |syncs: &[Value]| syncs.iter().filter(|sync| sync["status"] == "done").count();
    until(Duration::from_secs(180), "the schedule to fetch the list", || async {
        Ok((count_done(&sync_history(&cluster, 1).await?) == 1).then_some(()))
    })
    .await?;
    ensure!(cluster.router(1).await?.check(number(302, 100)).await? == Verdict::Listed);

    cluster.routers[0].kill9()?;
    write_list(dir.path(), 303, &[100])?;
    until(Duration::from_secs(240), "the other router to fetch the next list", || async {
        Ok((count_done(&sync_history(&cluster, 1).await?) == 2).then_some(()))
    })
    .await?;
    ensure!(cluster.router(1).await?.check(number(303, 100)).await? == Verdict::Listed);
    // Only 1 router ran each scheduled sync. The first 16 characters of a timestamp identify its minute.
    let mut minutes: Vec<String> = Vec::new();
    for sync in sync_history(&cluster, 1).await?.iter().filter(|sync| sync["status"] != "failed") {
        minutes.push(sync["started_at"].as_str().context("the sync has no start time")?.chars().take(16).collect());
    }
    let total = minutes.len();
    minutes.dedup();
    ensure!(minutes.len() == total, "{minutes:?}");
    cluster.passed()
}
