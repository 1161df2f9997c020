//! What an operator does and waits for after losing a zone or the whole cluster.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Result, ensure};
use dnc_proto::v1::{ClusterStatus, RestoreBackupRequest};
use dnc_tests::cluster::{Cluster, Contact, Credentials, Place, Places, READY_LIMIT, Victim};
use dnc_tests::history::Moment;
use dnc_tests::numbers::Numbers;
use dnc_tests::process::Role;
use dnc_tests::wait::until;
use dnc_tests::workload::{Load, Routers, Workload};
use jiff::Timestamp;

use crate::nemesis::HEAL_LIMIT;
use crate::say;

/// The most that losing the cluster may lose.
const MAX_WINDOW: Duration = Duration::from_secs(60);

/// These places, with each voter in the zone of the node with its index, and with these settings.
pub struct ZonedVoters<'a>(pub &'a mut dyn Places, pub &'static [(&'static str, &'static str)]);

impl Places for ZonedVoters<'_> {
    fn place(&mut self, process: Victim, data: &Path) -> Result<Place> {
        let mut place = self.0.place(process, data)?;
        if process.role == Role::Meta {
            place.around.variables.push(("DNC_ZONE".into(), format!("zone-{}", process.index)));
            place.around.variables.extend(self.1.iter().map(|(name, value)| ((*name).into(), (*value).into())));
        }
        Ok(place)
    }

    fn binary(&self) -> Result<PathBuf> {
        self.0.binary()
    }

    fn credentials(&self) -> Option<Credentials> {
        self.0.credentials()
    }
}

/// Loads the usual lists, as a nightly job would. The cluster may reject them.
pub async fn list_job(cluster: &mut Cluster) -> Result<()> {
    cluster.wait_ready(READY_LIMIT).await?;
    let loaded = cluster.import(&Numbers::for_clients(Load::default().clients as usize).list_files()).await;
    say(if loaded.is_ok() { "    the lists were loaded" } else { "    the lists were rejected" });
    Ok(())
}

/// Restores the cluster that was lost at a moment, sends the printed window again, and confirms.
pub async fn restore(cluster: &Cluster, workload: &Workload, lost: Moment) -> Result<()> {
    let client = Contact::client(&cluster.contacts())?;
    let request = RestoreBackupRequest { place: cluster.backup_place(), latest: true, ..Default::default() };
    let through: Timestamp = client.restore_backup(request, |_| {}).await?.complete_through.parse()?;
    let ago = u64::try_from(Timestamp::now().duration_since(through).as_nanos())?;
    // The time is printed in milliseconds, and a client hears of a write after the shard has it.
    let from = Moment(workload.now().0.saturating_sub(ago + 10_000_000));
    ensure!(lost.since(from) < MAX_WINDOW, "the restore may lack {:?}", lost.since(from));
    let resent = workload.resend(&Routers::new(&cluster.contacts())?, from..lost).await?;
    say(&format!("    the window was {:.1} s; {resent} suppressions were sent again", lost.since(from).as_secs_f64()));
    client.confirm_restore().await?;
    Ok(())
}

/// Waits until a lost zone's replicas are rebuilt, which the status must not call healthy.
pub async fn rebuilt(cluster: &Cluster) -> Result<()> {
    wait_for(cluster, "the zone's replicas to be rebuilt in another", |status| {
        let is_crowded = status.problems.iter().any(|problem| problem.what.contains("has too many replicas"));
        is_crowded && !status.healthy && status.shards_under_replicated == 0
    })
    .await
}

/// Waits until the status says that any zone may be lost.
pub async fn spread(cluster: &Cluster) -> Result<()> {
    wait_for(cluster, "the cluster to tolerate the loss of any zone", |status| {
        status.healthy
            && status.zone_tolerance.as_ref().is_some_and(|it| it.includes_voters && it.critical_zones.is_empty())
    })
    .await
}

async fn wait_for(cluster: &Cluster, what: &str, holds: fn(&ClusterStatus) -> bool) -> Result<()> {
    let client = Contact::client(&cluster.contacts())?;
    until(HEAL_LIMIT, what, || async {
        let status = client.cluster_status().await?;
        Ok((status.plan.is_none() && holds(&status)).then_some(()))
    })
    .await
}
