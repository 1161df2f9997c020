//! The operator's recovery steps after the loss of a zone, a quorum or the whole cluster.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Result, ensure};
use dnc_proto::v1::{self, ClusterStatus};
use dnc_tests::cluster::{Cluster, ClusterEnv, Credentials, Placement, ProcessRef, READY_TIMEOUT, RouterEndpoint};
use dnc_tests::history::Moment;
use dnc_tests::numbers::TestNumbers;
use dnc_tests::process::Role;
use dnc_tests::wait::until;
use dnc_tests::workload::{ClusterTarget, Workload, WorkloadConfig};
use jiff::Timestamp;

use crate::nemesis::RECOVERY_TIMEOUT;
use crate::print_line;

/// The longest period of writes that may be missing after a restore.
const MAX_LOSS_WINDOW: Duration = Duration::from_secs(60);

/// Wraps an environment to put each meta voter in the zone of the node with the same index, and to give the voters
/// extra environment variables.
pub struct ZonedVoters<'a>(pub &'a mut dyn ClusterEnv, pub &'static [(&'static str, &'static str)]);

impl ClusterEnv for ZonedVoters<'_> {
    fn place(&mut self, process: ProcessRef, data_dir: &Path) -> Result<Placement> {
        let mut placement = self.0.place(process, data_dir)?;
        if process.role == Role::Meta {
            placement.options.env_vars.push(("DNC_ZONE".into(), format!("zone-{}", process.index)));
            placement.options.env_vars.extend(self.1.iter().map(|(name, value)| ((*name).into(), (*value).into())));
        }
        Ok(placement)
    }

    fn binary(&self) -> Result<PathBuf> {
        self.0.binary()
    }

    fn credentials(&self) -> Option<Credentials> {
        self.0.credentials()
    }
}

/// Imports the standard test lists, as a nightly job would. The cluster may reject them.
pub async fn run_list_job(cluster: &mut Cluster) -> Result<()> {
    cluster.wait_ready(READY_TIMEOUT).await?;
    let result =
        cluster.import(&TestNumbers::for_clients(WorkloadConfig::default().clients as usize).list_files()).await;
    print_line(if result.is_ok() { "    the lists were loaded" } else { "    the lists were rejected" });
    Ok(())
}

/// Creates a full backup, in addition to the scheduled ones.
pub async fn create_backup(cluster: &Cluster) -> Result<()> {
    let client = RouterEndpoint::client(&cluster.router_endpoints())?;
    let request = v1::CreateBackupRequest { place: cluster.backup_url() };
    Ok(client.create_backup(request, |_| {}).await.map(drop)?)
}

/// Restores the cluster that was lost at `lost_at` from its backup location (`place`), resends the writes that the
/// restore reports as possibly missing, and confirms the restore.
pub async fn restore(cluster: &Cluster, workload: &Workload, lost_at: Moment) -> Result<()> {
    let client = RouterEndpoint::client(&cluster.router_endpoints())?;
    let request =
        v1::RestoreBackupRequest { place: cluster.backup_url(), latest: true, replaces: true, ..Default::default() };
    let through = client.restore_backup(request, |_| {}).await?.complete_through.parse()?;
    resend(cluster, workload, through, lost_at).await?;
    client.confirm_restore().await?;
    Ok(())
}

/// Recovers the shards that lost their quorum at `lost_at`, through the first router. If the cluster then asks for a
/// confirmation, resends the writes that may be missing and confirms.
pub async fn recover_shards(cluster: &Cluster, workload: &Workload, lost_at: Moment) -> Result<()> {
    let client = RouterEndpoint::client(&cluster.router_endpoints()[..1])?;
    let preview = until(RECOVERY_TIMEOUT, "every shard to be recoverable", || async {
        Ok(Some(client.preview_recovery().await?)
            .filter(|preview| preview.gone.len() == 2 && preview.refused.is_empty()))
    })
    .await?;
    let request = v1::RecoverShardsRequest {
        shards: preview.shards.iter().map(|shard| shard.shard).collect(),
        gone: preview.gone.iter().map(|node| node.node).collect(),
        why: "two disks were lost".into(),
        ..Default::default()
    };
    client.recover_shards(request).await?;
    let through_ms = until(RECOVERY_TIMEOUT, "the change log to be replayed", || async {
        let unconfirmed = cluster.catalog().await?.recoveries.unconfirmed;
        Ok(unconfirmed.map_or(Some(None), |recovery| recovery.complete_through_ms.map(Some)))
    });
    if let Some(through_ms) = through_ms.await? {
        // Until the replay, the survivor still has the opt-outs whose removal it missed.
        workload.allow_stale_listings_since(lost_at);
        resend(cluster, workload, Timestamp::from_millisecond(through_ms.try_into()?)?, lost_at).await?;
        client.confirm_recovery(v1::ConfirmRecoveryRequest::default()).await?;
    }
    Ok(())
}

/// Resends the suppressions that were acknowledged between `through` and `lost_at`.
async fn resend(cluster: &Cluster, workload: &Workload, through: Timestamp, lost_at: Moment) -> Result<()> {
    // A time in the future tells an operator that nothing is missing.
    let age_ns = u64::try_from(Timestamp::now().duration_since(through).as_nanos()).unwrap_or(0);
    // Add a 10 ms margin: the reported time has millisecond precision, and a client sees a write's acknowledgment after
    // the shard has it.
    let from = Moment(workload.now().0.saturating_sub(age_ns + 10_000_000)).min(lost_at);
    ensure!(lost_at.since(from) < MAX_LOSS_WINDOW, "the restore may lack {:?}", lost_at.since(from));
    let resent = workload.resend(&ClusterTarget::new(&cluster.router_endpoints())?, from..lost_at).await?;
    print_line(&format!(
        "    the window was {:.1} s; {resent} suppressions were sent again",
        lost_at.since(from).as_secs_f64()
    ));
    Ok(())
}

/// Waits until a lost zone's replicas are rebuilt in another. The status must report that placement as unhealthy.
pub async fn wait_zone_rebuilt(cluster: &Cluster) -> Result<()> {
    wait_for(cluster, "the zone's replicas to be rebuilt in another", |status| {
        let has_overfull_zone = status.problems.iter().any(|problem| problem.what.contains("has too many replicas"));
        has_overfull_zone && !status.healthy && status.shards_under_replicated == 0
    })
    .await
}

/// Waits until the status reports that the cluster can survive the loss of any zone.
pub async fn wait_zone_tolerant(cluster: &Cluster) -> Result<()> {
    wait_for(cluster, "the cluster to tolerate the loss of any zone", |status| {
        status.healthy
            && status
                .zone_tolerance
                .as_ref()
                .is_some_and(|tolerance| tolerance.includes_voters && tolerance.critical_zones.is_empty())
    })
    .await
}

async fn wait_for(cluster: &Cluster, description: &str, condition: fn(&ClusterStatus) -> bool) -> Result<()> {
    let client = RouterEndpoint::client(&cluster.router_endpoints())?;
    until(RECOVERY_TIMEOUT, description, || async {
        let status = client.cluster_status().await?;
        Ok((status.plan.is_none() && condition(&status)).then_some(()))
    })
    .await
}
