//! Tests that a cluster that may lack opt-outs returns no CLEAR: after it was replaced, after it lost its disks, and after
//! its shards were recovered. A *mark* is the file by which a restored cluster tells the old one that it was replaced.

use std::path::Path;

use anyhow::{Context, Result, ensure};
use dnc_core::number::PhoneNumber;
use dnc_core::verdict::{Cause, Verdict};
use dnc_tests::cluster::{
    Cluster, ClusterEnv, ClusterSize, Loopback, Placement, ProcessRef, READY_TIMEOUT, WithAuditLog, WithBackup,
};
use dnc_tests::numbers::{self, TestNumbers, list_file};
use dnc_tests::process::{Process, Role};
use dnc_tests::wait::until;

use crate::backups::backup::{backup_command, client, expect_failure, expect_success, suppression_request};
use crate::backups::continuous_backup::{
    UNKNOWN_RESTORED, backup_files, marks, verdicts, wait_doctor_passes, wait_for_finding,
};
use crate::compliance::audit::{copy_dir, expect_cli};
use crate::notifications::events::WebhookEnv;
use crate::notifications::webhooks::MockTarget;

const SIZE: ClusterSize = ClusterSize { meta: 1, nodes: 3, routers: 1 };
const UNAVAILABLE: Verdict = Verdict::Unknown(Cause::Unavailable);

/// An environment whose routers have these variables.
struct RouterEnv(Vec<(String, String)>);

impl ClusterEnv for RouterEnv {
    fn place(&mut self, process: ProcessRef, data_dir: &Path) -> Result<Placement> {
        let mut placement = Loopback.place(process, data_dir)?;
        placement.options.env_vars.extend(self.0.iter().filter(|_| process.role == Role::Router).cloned());
        Ok(placement)
    }
}

/// Starts a second cluster with the router settings that `env` gives `old`, so that both use the same files.
async fn start_beside(old: &Cluster, mut env: impl ClusterEnv, without: &str) -> Result<Cluster> {
    let router = ProcessRef { role: Role::Router, index: 0 };
    let mut variables = env.place(router, &old.routers[0].data_dir)?.options.env_vars;
    variables.retain(|(name, _)| name != without);
    Cluster::start_unlocked_in(SIZE, &mut RouterEnv(variables)).await
}

async fn opt_out(cluster: &Cluster, number: PhoneNumber) -> Result<()> {
    Ok(client(cluster, "default")?.add_suppression(suppression_request(number)).await.map(drop)?)
}

/// Copies everything that was acknowledged so far to `mirror`. The router is paused, so that no file changes meanwhile.
async fn update_mirror(cluster: &Cluster, mirror: &Path) -> Result<()> {
    cluster.wait_backed_up().await?;
    cluster.routers[0].pause()?;
    copy_dir(&cluster.backup_dir().join("."), mirror)?;
    cluster.routers[0].resume()
}

/// Waits until the catalog has stopped the cluster as replaced. Fails if `number` is CLEAR meanwhile.
async fn wait_stopped(cluster: &Cluster, number: PhoneNumber) -> Result<()> {
    let verdict = until(2 * READY_TIMEOUT, "the cluster to stop as replaced", || async {
        let [verdict] = verdicts(cluster, [number]).await?[..] else { unreachable!("one number has one verdict") };
        Ok((verdict == Verdict::Clear || cluster.catalog().await?.fence().is_some()).then_some(verdict))
    });
    ensure!(verdict.await? == UNAVAILABLE, "a replaced cluster returned a verdict");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replaced_cluster_that_starts_again_stops_and_hands_over_its_last_changes() -> Result<()> {
    let env = || WithBackup(WithAuditLog(WebhookEnv, 1));
    let mut old = Cluster::start_in(SIZE, &mut env()).await?;
    let (location, numbers) = (old.backup_url(), TestNumbers::for_clients(1));
    let [unlogged, meanwhile, only_new, rejected] = [0, 1, 2, 3].map(|index| numbers.writable[0][index]);
    old.import(&numbers.list_files()).await?;
    let mut target = MockTarget::start().await?;
    for line in [
        format!("webhook add crm {}", target.url),
        format!("webhook add off {}", target.url),
        "webhook pause off".into(),
    ] {
        expect_cli(&old, &line, 0, &[]).await?;
    }
    old.wait_backed_up().await?;
    let old_id = old.id().await?.0;
    // An opt-out that the location lacks, because the location is unmounted when the power fails.
    let unmounted = old.dir().join("unmounted");
    std::fs::rename(old.backup_dir(), &unmounted)?;
    opt_out(&old, unlogged).await?;
    old.kill_all()?;
    std::fs::rename(&unmounted, old.backup_dir())?;

    let new = start_beside(&old, env(), "").await?;
    opt_out(&new, meanwhile).await?;
    let restore = ["restore", &location, "--latest", "--replaces"];
    let result = expect_success(backup_command(&new, &restore)).await?;
    ensure!(
        result["kind"] == "replacement" && result["kind_inferred"].is_null() && !result.to_string().contains("mark_"),
        "{result}"
    );
    let head = old.backup_dir().join(format!("changes-{old_id}/head.json"));
    let intact = std::fs::read(&head)?;
    std::fs::write(&head, &intact[..intact.len() / 2])?;
    ensure!(expect_failure(backup_command(&new, &["take-over"])).await?.contains("cannot read the change log"));
    wait_for_finding(&new, "replaced_cluster_unreadable").await?;
    std::fs::write(&head, intact)?;
    let result = expect_success(backup_command(&new, &["take-over"])).await?;
    ensure!(result["audit_log_open"] == true && result["resumed_webhooks"] == 1, "{result}");
    while target.respond(|_| 204).await?["subject"] != meanwhile.to_string() {}
    tokio::spawn(async move { while target.respond(|_| 204).await.is_ok() {} });
    expect_cli(&new, &format!("audit history {meanwhile}"), 0, &["opt-out added"]).await?;
    opt_out(&new, only_new).await?;
    ensure!(verdicts(&new, [numbers.clear[0], meanwhile]).await? == [Verdict::Clear, Verdict::Listed]);
    wait_doctor_passes(&new).await?;

    old.processes().try_for_each(Process::spawn)?;
    wait_stopped(&old, only_new).await?;
    ensure!(old.routers[0].get("/readyz").await?.status == 503);
    ensure!(
        old.router(0).await?.suppress(&rejected.to_string(), "").await.is_err(),
        "a replaced cluster accepted a write"
    );
    ensure!(wait_for_finding(&old, "cluster_replaced").await?["severity"] == "critical");
    expect_cli(&old, "suppress export -", 0, &[&unlogged.to_string()]).await?;

    wait_for_finding(&new, "changes_not_restored").await?;
    let result = expect_success(backup_command(&new, &restore)).await?;
    ensure!(result["replayed_changes"] == 1 && verdicts(&new, [unlogged]).await? == [Verdict::Listed], "{result}");
    wait_doctor_passes(&new).await?;

    expect_success(backup_command(&old, &["reinstate"])).await?;
    old.routers[0].restart(READY_TIMEOUT).await?;
    ensure!(verdicts(&old, [numbers.clear[0]]).await? == [Verdict::Clear]);
    wait_for_finding(&new, "replaced_cluster_serving").await?;
    expect_success(backup_command(&new, &restore)).await?;
    until(READY_TIMEOUT, "the reinstated cluster to stop again", || async { Ok(old.catalog().await?.fence()) }).await?;
    new.passed()?;
    old.passed()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deleted_mark_is_written_again_and_stops_the_old_cluster_even_if_its_successor_is_down() -> Result<()> {
    let mut old = Cluster::start_in(SIZE, &mut WithBackup(Loopback)).await?;
    let (location, numbers) = (old.backup_url(), TestNumbers::for_clients(1));
    let log = old.backup_dir().join(format!("changes-{}", old.id().await?.0));
    old.import(&numbers.list_files()).await?;
    old.wait_backed_up().await?;
    old.kill_all()?;
    std::fs::remove_dir_all(&log)?;
    let mut new = start_beside(&old, WithBackup(Loopback), "").await?;
    expect_success(backup_command(&new, &["restore", &location, "--latest", "--replaces", "--confirm"])).await?;
    std::fs::remove_dir_all(&log)?;
    until(READY_TIMEOUT, "the mark to be written again", || async { Ok(marks(&old)?.pop()) }).await?;

    new.wait_backed_up_in(&location).await?;
    new.kill_all()?;
    std::fs::remove_dir_all(&log)?;
    old.processes().try_for_each(Process::spawn)?;
    wait_stopped(&old, numbers.clear[0]).await?;
    new.passed()?;
    old.passed()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restore_from_a_stale_mirror_catches_up_and_its_inferred_mark_stops_the_source_only_after_a_break() -> Result<()>
{
    let mut old = Cluster::start_in(SIZE, &mut WithBackup(Loopback)).await?;
    let (numbers, mirror) = (TestNumbers::for_clients(1), old.dir().join("mirror"));
    let (later, mirror_url) = (numbers.writable[0][0], format!("file://{}", mirror.display()));
    old.import(&numbers.list_files()).await?;
    let [removed, repeated] = [1, 2].map(|index| numbers.writable[0][index]);
    let file = old.dir().join("opt-outs.txt");
    std::fs::write(&file, format!("{repeated}\n"))?;
    let bulk_add = format!("suppress bulk-add {} --reason asked --added-by kim", file.display());
    expect_cli(&old, &bulk_add, 0, &[]).await?;
    opt_out(&old, removed).await?;
    update_mirror(&old, &mirror).await?;
    opt_out(&old, later).await?;
    for number in [removed, repeated] {
        expect_cli(&old, &format!("suppress remove {number} --reason mistake --removed-by kim"), 0, &[]).await?;
    }

    let new = start_beside(&old, WithBackup(Loopback), "DNC_BACKUP__PLACE").await?;
    let restore = ["restore", &mirror_url, "--latest"];
    let result = expect_success(backup_command(&new, &restore)).await?;
    ensure!(result["kind"] == "replacement" && result["kind_inferred"] == true, "{result}");
    ensure!(result["diagnostics"][0]["code"] == "mark_in_mirror" && marks(&old)?.is_empty(), "{result}");
    ensure!(verdicts(&new, [later]).await? == [UNKNOWN_RESTORED]);
    expect_cli(&new, &bulk_add, 0, &[]).await?;
    update_mirror(&old, &mirror).await?;
    let second = expect_success(backup_command(&new, &restore)).await?;
    ensure!(second["replayed_changes"] == 1 && second["complete_through"] != result["complete_through"], "{second}");
    ensure!(verdicts(&new, [later, repeated, removed]).await? == [Verdict::Listed, Verdict::Listed, UNKNOWN_RESTORED]);

    // The same restore from the real location delivers the mark to a cluster that has served all along.
    expect_success(backup_command(&new, &["restore", &old.backup_url(), "--latest"])).await?;
    ensure!(wait_for_finding(&old, "replacement_contested").await?["severity"] == "critical");
    ensure!(verdicts(&old, [numbers.clear[0]]).await? == [Verdict::Clear]);
    old.routers[0].kill9()?;
    old.routers[0].spawn()?;
    wait_stopped(&old, numbers.clear[0]).await?;

    let result = expect_success(backup_command(&new, &["restore", &old.backup_url(), "--latest", "--copy"])).await?;
    ensure!(result["kind"] == "copy", "{result}");
    old.wait_ready(READY_TIMEOUT).await?;
    ensure!(expect_failure(backup_command(&new, &["take-over"])).await?.contains("not restored as a replacement"));
    new.passed()?;
    old.passed()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn empty_cluster_shares_a_location_with_a_running_one_but_awaits_one_that_stopped() -> Result<()> {
    let mut cluster = Cluster::start_in(SIZE, &mut WithBackup(Loopback)).await?;
    let (location, numbers) = (cluster.backup_url(), TestNumbers::for_clients(1));
    let (source, last) = (client(&cluster, "default")?.cluster_status().await?.cluster_id, numbers.writable[0][0]);
    cluster.import(&numbers.list_files()).await?;
    cluster.wait_backed_up().await?;
    let staging = start_beside(&cluster, WithBackup(Loopback), "").await?;
    ensure!(!staging.catalog().await?.awaits_restore());
    let result = expect_success(backup_command(&staging, &["restore", &location, "--latest"])).await?;
    ensure!(result["kind"] == "copy" && result["kind_inferred"] == true && marks(&cluster)?.is_empty(), "{result}");
    staging.wait_backed_up_in(&location).await?;

    // Stopping all processes at once must still write this opt-out to the log.
    opt_out(&cluster, last).await?;
    cluster.processes().try_for_each(|process| process.send_sigterm())?;
    for process in cluster.processes() {
        process.wait_exit(READY_TIMEOUT).await?;
    }
    // The running copy is no successor.
    crate::backups::continuous_backup::restart_empty(&mut cluster).await?;
    ensure!(cluster.import(&numbers.list_files()).await.is_err(), "an import was accepted before the restore");
    ensure!(wait_for_finding(&cluster, "awaiting_restore").await?["message"].to_string().contains(&source));
    expect_success(backup_command(&cluster, &["restore", &location, "--latest", "--replaces", "--confirm"])).await?;
    ensure!(verdicts(&cluster, [last, numbers.clear[0]]).await? == [Verdict::Listed, Verdict::Clear]);
    staging.passed()?;
    cluster.passed()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn second_replacement_stops_the_first_and_a_later_one_still_collects_its_opt_outs() -> Result<()> {
    let mut first = Cluster::start_in(SIZE, &mut WithBackup(Loopback)).await?;
    let (location, numbers, source) = (first.backup_url(), TestNumbers::for_clients(1), first.id().await?.0);
    let only_first = numbers.writable[0][0];
    let restore = async |cluster: &Cluster, id: &str, flags: &[&str]| {
        let arguments = [&["restore", &location, "--latest", "--cluster", id], flags].concat();
        expect_success(backup_command(cluster, &arguments)).await
    };
    first.import(&numbers.list_files()).await?;
    first.wait_backed_up().await?;
    crate::backups::continuous_backup::restart_empty(&mut first).await?;
    restore(&first, &source, &["--replaces", "--confirm"]).await?;
    opt_out(&first, only_first).await?;
    first.wait_backed_up().await?;
    let first_id = first.id().await?.0;

    let mut second = start_beside(&first, WithBackup(Loopback), "").await?;
    ensure!(restore(&second, &source, &[]).await?["kind"] == "copy", "a serving successor must imply a copy");
    first.kill_all()?;
    let result = restore(&second, &source, &["--replaces", "--confirm"]).await?;
    ensure!(result["unconfirmed"] == true && result["notes"].to_string().contains(&first_id), "{result}");
    ensure!(expect_failure(backup_command(&second, &["take-over"])).await?.contains(&first_id));
    first.processes().try_for_each(Process::spawn)?;
    wait_stopped(&first, numbers.clear[0]).await?;
    first.kill_all()?;

    // The debt passes to the next replacement.
    second.wait_backed_up_in(&location).await?;
    let second_id = second.id().await?.0;
    crate::backups::continuous_backup::restart_empty(&mut second).await?;
    restore(&second, &second_id, &["--replaces"]).await?;
    ensure!(wait_for_finding(&second, "changes_not_restored").await?["params"]["cluster_id"] == first_id);
    restore(&second, &first_id, &["--confirm"]).await?;
    ensure!(verdicts(&second, [only_first, numbers.clear[0]]).await? == [Verdict::Listed, Verdict::Clear]);
    wait_doctor_passes(&second).await?;
    second.passed()?;
    first.passed()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn recovered_shards_get_the_logged_opt_outs_and_are_unknown_until_confirmed() -> Result<()> {
    let mut cluster = Cluster::start_in(SIZE, &mut WithBackup(Loopback)).await?;
    let (numbers, admin) = (TestNumbers::for_clients(1), client(&cluster, "default")?);
    let [in_backup, in_log] = [0, 1].map(|index| numbers.writable[0][index]);
    cluster.import(&numbers.list_files()).await?;
    cluster.wait_backed_up().await?;
    cluster.wait_in_sync(&cluster.id().await?).await?;
    cluster.nodes[0].kill9()?;
    until(READY_TIMEOUT, "an opt-out to be accepted", || async { opt_out(&cluster, in_backup).await.map(Some) })
        .await?;
    expect_success(backup_command(&cluster, &["create", &cluster.backup_url()])).await?;
    opt_out(&cluster, in_log).await?;
    // The survivor misses this version of the list too.
    let (newly_listed, area) = (numbers.clear[1], numbers.clear[1].area());
    let listed = numbers.listed.iter().copied().filter(|number| number.area() == area).chain([newly_listed]);
    let file = list_file(numbers::today(), area.to_string().parse()?, &listed.collect::<Vec<_>>());
    let suffix = format!("-{:020}.blocks", cluster.import(std::slice::from_ref(&file)).await?.version);
    until(READY_TIMEOUT, "the list to reach the backup location", || async {
        Ok(backup_files(&cluster, "blocks")?.into_iter().find(|path| path.to_string_lossy().ends_with(&suffix)))
    })
    .await?;
    let logged_at = cluster.wait_backed_up().await?;
    cluster.nodes[1..].iter_mut().try_for_each(Process::kill9)?;
    let lost_at = jiff::Timestamp::now();
    cluster.nodes[0].spawn()?;

    let names = until(READY_TIMEOUT, "every shard to be recoverable", || async {
        let preview = admin.preview_recovery().await?;
        Ok((preview.refused.is_empty() && !preview.confirm.is_empty()).then_some(preview.confirm))
    });
    let recover = format!("cluster recover --unsafe --confirm {}", names.await?);
    expect_cli(&cluster, &recover, 0, &["the change log was replayed", "confirm-recovery"]).await?;
    ensure!(
        verdicts(&cluster, [in_backup, in_log, numbers.clear[0]]).await?
            == [Verdict::Listed, Verdict::Listed, UNKNOWN_RESTORED]
    );
    let unconfirmed = cluster.catalog().await?.recoveries.unconfirmed.context("the recovery is not unconfirmed")?;
    let since = jiff::Timestamp::from_millisecond(unconfirmed.complete_through_ms.context("no window")?.try_into()?)?;
    ensure!((logged_at..lost_at).contains(&since), "{since} is not between {logged_at} and {lost_at}");
    expect_cli(&cluster, "cluster confirm-recovery", 0, &["can be CLEAR again"]).await?;
    ensure!(verdicts(&cluster, [numbers.clear[0], newly_listed]).await? == [Verdict::Clear, Verdict::Listed]);
    cluster.import(&[file]).await?;
    cluster.passed()
}
