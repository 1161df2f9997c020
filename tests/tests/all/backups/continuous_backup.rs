//! Deletes all data directories of a cluster, and restores it from its full backups and its change log.
//!
//! A *segment* is one file of the change log. A *drill* is a trial restore that is compared with the running cluster. A
//! registry in `shadow` rollout is reported but not enforced.

use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use dnc_core::number::PhoneNumber;
use dnc_core::verdict::{Cause, Verdict};
use dnc_proto::v1;
use dnc_tests::cluster::{Cluster, ClusterSize, Loopback, READY_TIMEOUT, WithAuditLog, WithBackup};
use dnc_tests::grpc::{Upload, import_header};
use dnc_tests::numbers::{self, TestNumbers, list_file};
use dnc_tests::process::Process;
use dnc_tests::wait::until;
use serde_json::Value;

use crate::backups::backup::{
    backup_command, client, expect_failure, expect_success, populate, read_contents, run, suppression_request,
    verify_verdicts,
};

pub const UNKNOWN_RESTORED: Verdict = Verdict::Unknown(Cause::Restored);

/// Runs any client command, and returns its exit code and its JSON.
pub async fn run_cli(cluster: &Cluster, arguments: &[&str]) -> Result<(i32, Value)> {
    let mut command = Command::new(cluster.binary());
    command.args(arguments).args(["--output", "json", "--router"]).arg(cluster.router_urls().join(","));
    let output = run(command).await?;
    let json =
        serde_json::from_slice(&output.stdout).with_context(|| String::from_utf8_lossy(&output.stderr).into_owned())?;
    Ok((output.status.code().context("the CLI was killed by a signal")?, json))
}

pub async fn verdicts<const N: usize>(cluster: &Cluster, numbers: [PhoneNumber; N]) -> Result<Vec<Verdict>> {
    let router = cluster.router(0).await?;
    futures::future::try_join_all(numbers.map(|number| router.check(number))).await
}

pub async fn restart_empty(cluster: &mut Cluster) -> Result<()> {
    cluster.lose_all_data()?;
    cluster.start_all().await
}

/// The marks by which other clusters claim to have replaced one in the backup location.
pub fn marks(cluster: &Cluster) -> Result<Vec<PathBuf>> {
    let is_mark = |path: &PathBuf| path.parent().is_some_and(|dir| dir.ends_with("replaced-by"));
    Ok(backup_files(cluster, "json")?.into_iter().filter(is_mark).collect())
}

/// Waits until `dnc doctor` has a finding with `code`, as its own code or as the cause, and returns that finding.
pub async fn wait_for_finding(cluster: &Cluster, code: &str) -> Result<Value> {
    until(READY_TIMEOUT, &format!("doctor to report {code}"), || async {
        let (_, doctor) = run_cli(cluster, &["doctor"]).await?;
        let mut findings = doctor["findings"].as_array().into_iter().flatten();
        let found = findings.find(|finding| finding["code"] == code || finding["params"]["cause"] == code);
        Ok(Some(found.with_context(|| doctor.to_string())?.clone()))
    })
    .await
}

/// Waits until `dnc doctor` finds nothing critical.
pub async fn wait_doctor_passes(cluster: &Cluster) -> Result<()> {
    until(READY_TIMEOUT, "doctor to find nothing critical", || async {
        let (code, doctor) = run_cli(cluster, &["doctor"]).await?;
        ensure!(code == 0, "{doctor}");
        Ok(Some(()))
    })
    .await
}

/// The files below the backup location with this extension, sorted.
pub fn backup_files(cluster: &Cluster, extension: &str) -> Result<Vec<PathBuf>> {
    let (mut paths, mut directories) = (Vec::new(), vec![cluster.backup_dir()]);
    while let Some(directory) = directories.pop() {
        for entry in std::fs::read_dir(directory)? {
            let path = entry?.path();
            if path.is_dir() {
                directories.push(path);
            } else if path.extension().is_some_and(|actual| actual == extension) {
                paths.push(path);
            }
        }
    }
    paths.sort();
    Ok(paths)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lost_cluster_fails_closed_and_restores_every_change_since_backup() -> Result<()> {
    let size = ClusterSize { meta: 1, nodes: 3, routers: 2 };
    let mut cluster = Cluster::start_in(size, &mut WithBackup(WithAuditLog(Loopback, 1))).await?;
    let (location, numbers) = (cluster.backup_url(), TestNumbers::for_clients(3));
    // The only full backup is empty, so everything comes from the change log.
    cluster.wait_backed_up().await?;
    let mut model = populate(&cluster, &numbers).await?;
    let admin = client(&cluster, "default")?;
    let key = |name: &str| v1::CreateKeyRequest { name: name.into(), role: "telephony".into(), ..Default::default() };
    let (dialer, stolen) = (admin.create_key(key("dialer")).await?, admin.create_key(key("stolen")).await?);
    run_cli(&cluster, &["key", "revoke", &stolen.key.context("the response has no key")?.id]).await?;
    run_cli(&cluster, &["rollout", "set", "tx", "shadow", "--tenant", "acme"]).await?;
    run_cli(&cluster, &["suppress", "verify", &numbers.writable[0][1].to_string(), "--tenant", "default"]).await?;

    // Kill each router in turn. Whichever one was writing the change log, the other takes over.
    for (router, number) in numbers.writable[2][..2].iter().enumerate() {
        cluster.routers[router].kill9()?;
        admin.add_suppression(suppression_request(*number)).await?;
        model.suppress("default", *number);
        cluster.wait_backed_up().await?;
        cluster.routers[router].restart(READY_TIMEOUT).await?;
    }
    for segment in backup_files(&cluster, "changes")? {
        ensure!(std::fs::read(segment)?.starts_with(b"dncseal1"), "a segment is not encrypted");
    }
    let key_file = cluster.backup_key_file().display().to_string();
    let stored = backup_files(&cluster, "changes")?;
    let drill = expect_success(backup_command(&cluster, &["drill", &location, "--backup-key-file", &key_file])).await?;
    ensure!(drill["passed"] == true && drill["compared"][4]["same"] == 104, "{drill}");
    ensure!(drill["restore"]["kind"] == "copy" && marks(&cluster)?.is_empty(), "the drill marked the cluster");
    ensure!(backup_files(&cluster, "changes")? == stored, "the drill wrote to the backup location");
    let before = read_contents(&cluster, &numbers).await?;
    let settings = client(&cluster, "acme")?.get_tenant_settings().await?;

    // An unmounted audit archive looks empty, so the new cluster must not assume that there is nothing to restore.
    let (archive, unmounted) = (cluster.dir().join("archive"), cluster.dir().join("unmounted"));
    cluster.lose_all_data()?;
    std::fs::rename(&archive, &unmounted)?;
    cluster.processes().try_for_each(Process::spawn)?;
    until(READY_TIMEOUT, "doctor to report the unreachable archive", || async {
        Ok((run_cli(&cluster, &["doctor"]).await?.1["findings"][0]["code"] == "archive_unreachable").then_some(()))
    })
    .await?;
    ensure!(cluster.routers[0].get("/readyz").await?.status == 503);
    ensure!(cluster.import(&numbers.list_files()).await.is_err(), "an import was accepted before the restore");
    std::fs::rename(&unmounted, &archive)?;
    cluster.wait_ready(READY_TIMEOUT).await?;
    let (code, status) = run_cli(&cluster, &["cluster", "status"]).await?;
    ensure!(code == 1 && status["problems"].to_string().contains("the audit archive belongs to"), "{status}");
    let (code, doctor) = run_cli(&cluster, &["doctor"]).await?;
    ensure!(code == 1 && doctor["findings"][0]["code"] == "cluster_down", "{doctor}");
    let import_error =
        cluster.import(&numbers.list_files()).await.err().context("an import was accepted before the restore")?;
    ensure!(format!("{import_error:#}").contains("accepts only opt-outs"), "{import_error:#}");
    let backup_error = expect_failure(backup_command(&cluster, &["create", &location])).await?;
    ensure!(backup_error.contains("is not restored yet"), "{backup_error}");
    let added_before_restore = admin.add_suppression(suppression_request(numbers.writable[2][2])).await?;
    model.suppress("default", numbers.writable[2][2]);

    let result =
        expect_success(backup_command(&cluster, &["restore", &location, "--latest", "--with-keys", "--replaces"]))
            .await?;
    ensure!(
        result["restored_keys"] == 1 && result["notes"].to_string().contains("tx for tenant acme (shadow)"),
        "{result}"
    );
    ensure!(verdicts(&cluster, [numbers.clear[0]]).await? == [UNKNOWN_RESTORED]);
    expect_success(backup_command(&cluster, &["confirm"])).await?;
    verify_verdicts(&cluster, &model, &numbers).await?;
    let mut after = read_contents(&cluster, &numbers).await?;
    ensure!(after.entries.remove(&("default", added_before_restore.suppression_id)).is_some());
    ensure!(after.entries == before.entries, "the opt-outs differ");
    ensure!(client(&cluster, "acme")?.get_tenant_settings().await? == settings);

    // The new cluster has a backup of its own, and the old keys work.
    cluster.wait_backed_up().await?;
    cluster.routers[0].set_env("DNC_AUTHENTICATION", "required");
    cluster.routers[0].restart(READY_TIMEOUT).await?;
    for (secret, is_valid) in [(&dialer.secret, true), (&stolen.secret, false)] {
        let client = dnc_client::Client::new(&cluster.router_urls()[..1])?.with_key(secret)?;
        let request = v1::CheckRequest { phone_number: numbers.clear[0].to_string(), ..Default::default() };
        ensure!(client.check(request).await.is_ok() == is_valid);
    }
    cluster.passed()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn partial_restore_reports_gaps_and_keeps_erasures_and_revocations() -> Result<()> {
    let mut cluster =
        Cluster::start_in(ClusterSize { meta: 1, nodes: 3, routers: 1 }, &mut WithBackup(Loopback)).await?;
    let (location, numbers) = (cluster.backup_url(), TestNumbers::for_clients(1));
    let ([erased, early, late, litigator], clear) =
        ([0, 1, 2, 3].map(|index| numbers.writable[0][index]), numbers.clear[0]);
    let admin = client(&cluster, "default")?;
    cluster.wait_backed_up().await?;
    cluster.import(&numbers.list_files()).await?;
    admin
        .add_suppression(v1::AddSuppressionRequest { consumer_name: "Zoë".into(), ..suppression_request(erased) })
        .await?;
    let key = admin
        .create_key(v1::CreateKeyRequest { name: "old".into(), role: "reader".into(), ..Default::default() })
        .await?;
    run_cli(&cluster, &["rollout", "set", "federal", "shadow"]).await?;
    // This removal's request ID contains no timestamp, like an ID derived from an `Idempotency-Key` header.
    let readded = numbers.writable[0][4];
    let removal = v1::RemoveSuppressionRequest {
        phone_number: readded.to_string(),
        reason: "asked to be called".into(),
        request_id: "3f0c1f6e-6c1d-4b7a-9d55-0d7e5b1c2a90".into(),
        ..Default::default()
    };
    admin.add_suppression(suppression_request(readded)).await?;
    let full = expect_success(backup_command(&cluster, &["create", &location])).await?;
    let (name, source_cluster_id) =
        (full["backup"]["name"].as_str().context("the backup has no name")?, full["backup"]["cluster_id"].to_string());
    let source_cluster_id = source_cluster_id.trim_matches('"');

    admin.add_suppression(suppression_request(early)).await?;
    let restore_point = cluster.wait_backed_up().await?.to_string();
    run_cli(&cluster, &["suppress", "remove", &early.to_string(), "--reason", "mistake", "--removed-by", "tests"])
        .await?;
    admin.remove_suppression(removal.clone()).await?;
    admin.add_suppression(suppression_request(readded)).await?;
    run_cli(&cluster, &["erase", &erased.to_string()]).await?;
    run_cli(&cluster, &["key", "revoke", &key.key.context("the response has no key")?.id]).await?;
    cluster.wait_backed_up().await?;
    let (late_segment_index, router) = (backup_files(&cluster, "changes")?.len(), cluster.router(0).await?);
    admin.add_suppression(suppression_request(late)).await?;
    let late_at = cluster.wait_backed_up().await?;
    router.create_registry("suers", "litigation").await?;
    router
        .import(
            import_header("suers"),
            &[Upload::from(list_file(numbers::today(), litigator.area().to_string().parse()?, &[litigator]))],
        )
        .await?;
    cluster.wait_backed_up().await?;
    let (segments, lists) = (backup_files(&cluster, "changes")?, backup_files(&cluster, "blocks")?);
    let restore = async |cluster: &Cluster, arguments: &[&str]| {
        let result = expect_success(backup_command(
            cluster,
            &[&["restore", &location, "--cluster", source_cluster_id, "--with-keys", "--replaces"], arguments].concat(),
        ))
        .await?;
        let search = v1::SearchSuppressionsRequest { number: erased.to_string(), ..Default::default() };
        let actual = client(cluster, "default")?.search_suppressions(search).await?.suppressions;
        ensure!(
            actual.len() == 1 && actual[0].consumer_name.is_empty() && result["restored_keys"].is_null(),
            "{actual:?} {result}"
        );
        Ok(result)
    };

    // The restored clusters write no backups of their own, and so do not watch the location at each start.
    cluster.routers[0].set_env("DNC_BACKUP__PLACE", "");
    restart_empty(&mut cluster).await?;
    let result = restore(&cluster, &["--until", &restore_point, "--enforce-rollouts"]).await?;
    ensure!(
        result["complete_through"].as_str().context("no `complete_through`")?.parse::<jiff::Timestamp>()?
            <= restore_point.parse()?,
        "{result}"
    );
    ensure!(
        verdicts(&cluster, [early, late, litigator]).await? == [Verdict::Listed, UNKNOWN_RESTORED, UNKNOWN_RESTORED]
    );
    ensure!(admin.get_tenant_settings().await?.rollout.is_empty());

    // Restore only the full backup, and then apply the change log on top of it.
    restart_empty(&mut cluster).await?;
    let result = restore(&cluster, &[name]).await?;
    ensure!(result["later_changes_through"].is_string(), "{result}");
    ensure!(verdicts(&cluster, [early, late]).await? == [UNKNOWN_RESTORED; 2]);
    admin.add_suppression(suppression_request(readded)).await?;
    let replayed = admin.remove_suppression(removal.clone()).await?;
    ensure!((replayed.removed, replayed.kept) == (1, 1), "{replayed:?}");
    let result = restore(&cluster, &["--latest", "--confirm"]).await?;
    ensure!(result["later_changes_through"].is_null(), "{result}");
    let (listed, cleared) = (Verdict::Listed, Verdict::Clear);
    ensure!(
        verdicts(&cluster, [early, late, litigator, numbers.listed[0]]).await? == [cleared, listed, listed, listed]
    );

    // A corrupt segment increases the data loss window, and a missing list file gives UNKNOWN instead of CLEAR.
    restart_empty(&mut cluster).await?;
    std::fs::write(&segments[late_segment_index], b"damaged")?;
    ensure!(
        expect_failure(backup_command(&cluster, &["verify", &location, name]))
            .await?
            .contains("of its change log is corrupt")
    );
    lists
        .iter()
        .filter(|list| list.parent().is_some_and(|dir| dir.ends_with("lists")))
        .try_for_each(std::fs::remove_file)?;
    let result = restore(&cluster, &["--latest", "--confirm"]).await?;
    ensure!(
        result["complete_through"].as_str().context("no `complete_through`")?.parse::<jiff::Timestamp>()? < late_at,
        "{result}"
    );
    ensure!(
        ["cannot be read", "registry suers"].iter().all(|note| result["notes"].to_string().contains(note)),
        "{result}"
    );
    let replayed = admin.remove_suppression(removal).await?;
    ensure!((replayed.removed, replayed.kept) == (1, 1), "{replayed:?}");
    let actual = verdicts(&cluster, [litigator, clear]).await?;
    ensure!(actual[0] == Verdict::Unknown(Cause::NotCovered), "{actual:?}");
    cluster.passed()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unexpected_cluster_id_stops_an_empty_cluster_but_only_one_router_of_a_used_one() -> Result<()> {
    let mut cluster = Cluster::start_in(ClusterSize { meta: 1, nodes: 3, routers: 2 }, &mut Loopback).await?;
    let (numbers, lost_id, mistyped_id) = (TestNumbers::for_clients(1), "7".repeat(32), "8".repeat(32));
    // Router 0 has no such setting.
    cluster.routers[1].set_env("DNC_EXPECTED_CLUSTER_ID", &lost_id);
    cluster.routers[1].restart(READY_TIMEOUT).await?;
    ensure!(cluster.import(&numbers.list_files()).await.is_err(), "an import was accepted before the restore");
    ensure!(expect_failure(backup_command(&cluster, &["confirm"])).await?.contains("is not restored yet"));
    let result = expect_success(backup_command(&cluster, &["start-fresh"])).await?;
    ensure!(result["cluster_ids"][0] == *lost_id, "{result}");
    cluster.import(&numbers.list_files()).await?;

    cluster.routers[1].set_env("DNC_EXPECTED_CLUSTER_ID", &mistyped_id);
    cluster.routers[1].kill9()?;
    cluster.routers[1].spawn()?;
    until(READY_TIMEOUT, "router 1 to report the wrong ID", || async {
        let response = cluster.routers[1].get("/readyz").await?;
        Ok((response.status == 503 && response.text().contains("unexpected_cluster")).then_some(()))
    })
    .await?;
    let fenced = cluster.router(1).await?;
    ensure!(fenced.check(numbers.clear[0]).await? == Verdict::Unknown(Cause::Unavailable));
    ensure!(
        fenced.suppress(&numbers.writable[0][0].to_string(), "").await.is_err(),
        "the fenced router accepted a write"
    );
    ensure!(verdicts(&cluster, [numbers.clear[0], numbers.listed[0]]).await? == [Verdict::Clear, Verdict::Listed]);

    cluster.routers[1].set_env("DNC_EXPECTED_CLUSTER_ID", &lost_id);
    cluster.routers[1].restart(READY_TIMEOUT).await?;
    ensure!(cluster.router(1).await?.check(numbers.clear[0]).await? == Verdict::Clear);
    wait_doctor_passes(&cluster).await?;
    cluster.passed()
}
