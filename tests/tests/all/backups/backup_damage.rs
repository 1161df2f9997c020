//! Tests that `dnc doctor` notices a backup that cannot be restored, and that the routers replace it.

use anyhow::{Context, Result, ensure};
use dnc_proto::v1;
use dnc_tests::cluster::{Cluster, ClusterSize, Loopback, READY_TIMEOUT, WithBackup};
use dnc_tests::numbers::TestNumbers;
use dnc_tests::wait::until;

use crate::backups::backup::{backup_command, client, expect_failure, expect_success};
use crate::backups::continuous_backup::{backup_files, run_cli, wait_doctor_passes, wait_for_finding};

/// Waits until the location has `count` complete backups, and returns their names, newest first.
async fn wait_for_backups(cluster: &Cluster, count: usize) -> Result<Vec<String>> {
    until(READY_TIMEOUT, &format!("{count} backups"), || async {
        let list =
            client(cluster, "default")?.list_backups(v1::ListBackupsRequest { place: cluster.backup_url() }).await?;
        let complete = list.backups.into_iter().filter(|backup| backup.state == "complete");
        Ok(Some(complete.map(|backup| backup.name).collect::<Vec<_>>()).filter(|names| names.len() == count))
    })
    .await
}

/// Fails unless `dnc doctor` exits with 1 and has a critical finding with `code`, at its first run.
async fn expect_critical(cluster: &Cluster, code: &str) -> Result<()> {
    let (exit_code, doctor) = run_cli(cluster, &["doctor"]).await?;
    let mut findings = doctor["findings"].as_array().context("no findings")?.iter();
    ensure!(exit_code == 1 && findings.any(|it| it["code"] == code && it["severity"] == "critical"), "{doctor}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn damaged_backup_is_critical_and_is_replaced_without_pruning() -> Result<()> {
    let mut cluster =
        Cluster::start_in(ClusterSize { meta: 1, nodes: 3, routers: 1 }, &mut WithBackup(Loopback)).await?;
    cluster.routers[0].set_env("DNC_BACKUP__KEEP", "1");
    let (first, location) = (wait_for_backups(&cluster, 1).await?.remove(0), cluster.backup_url());
    cluster.routers[0].restart(READY_TIMEOUT).await?;
    cluster.import(&TestNumbers::for_clients(1).list_files()).await?;
    cluster.wait_backed_up().await?;
    wait_doctor_passes(&cluster).await?;
    ensure!(expect_success(backup_command(&cluster, &["verify", &location, &first])).await?["decrypted"] == true);

    let segment = backup_files(&cluster, "changes")?.pop().context("the log has no segment")?;
    std::fs::remove_file(segment)?;
    ensure!(expect_failure(backup_command(&cluster, &["verify", &location, &first])).await?.contains("is missing"));
    std::fs::remove_dir_all(cluster.backup_dir().join(&first))?;
    expect_critical(&cluster, "backup_missing").await?;
    let second = wait_for_backups(&cluster, 1).await?.remove(0);
    wait_doctor_passes(&cluster).await?;

    std::fs::remove_file(cluster.backup_dir().join(&second).join("catalog.json"))?;
    expect_critical(&cluster, "backup_corrupt").await?;
    let third =
        wait_for_backups(&cluster, 2).await?.into_iter().find(|name| *name != second).context("no new backup")?;
    wait_doctor_passes(&cluster).await?;
    wait_for_finding(&cluster, "backup_was_damaged").await?;

    std::fs::write(cluster.backup_key_file(), "0a".repeat(32))?;
    expect_critical(&cluster, "backup_key_changed").await?;
    ensure!(expect_failure(backup_command(&cluster, &["verify", &location, &third])).await?.contains("does not have"));
    wait_for_backups(&cluster, 3).await?;
    cluster.routers[0].restart(READY_TIMEOUT).await?;
    wait_for_finding(&cluster, "backup_key_changed").await?;
    expect_success(backup_command(&cluster, &["confirm-key"])).await?;
    wait_doctor_passes(&cluster).await?;

    std::fs::remove_file(cluster.backup_key_file())?;
    expect_critical(&cluster, "invalid_key_file").await?;
    cluster.passed()
}
