//! Brings the last opt-outs of a replaced server to its replacement. If changes remain missing, stops the replacement's
//! calls until an admin confirms the restore again.
//!
//! A replaced server that comes back writes its last changes to its backup location. That is another location than this
//! server's if the restore used a copy.

use std::time::Duration;

use dnc_api::{Error, Result};
use dnc_cluster::{SharedCluster, actor, commit};
use dnc_core::catalog::Change;
use dnc_proto::v1;

use crate::lineage::Lineage;
use crate::{ServerDir, ServerState, StandaloneApi, disk_error};

const POLL_INTERVAL: Duration = Duration::from_secs(2);

fn missing_changes(cluster: &SharedCluster, old: &Lineage) -> u64 {
    let merged = cluster.snapshot().catalog.predecessors.merged_changes.get(&old.cluster).copied();
    old.logged_changes.saturating_sub(merged.unwrap_or(0))
}

/// Lists, rules and settings are not merged, because this server has its own by now.
fn has_later_settings(cluster: &SharedCluster, old: &Lineage) -> bool {
    let restored = &cluster.snapshot().catalog.restored;
    restored
        .as_ref()
        .is_some_and(|restored| restored.cluster == old.cluster && restored.revision < old.settings_revision)
}

impl StandaloneApi {
    /// Never returns on a restored server.
    pub(crate) async fn watch_late_changes(&self, dir: &ServerDir, cluster: &SharedCluster) {
        while !dir.state().subdirectory.is_empty() {
            tokio::time::sleep(POLL_INTERVAL).await;
            if let Err(Error(error)) = actor::run_as("setup".into(), self.apply_late_changes(dir, cluster)).await {
                tracing::warn!(%error, "failed to apply the last changes of the replaced server; retrying");
            }
        }
    }

    async fn apply_late_changes(&self, dir: &ServerDir, cluster: &SharedCluster) -> Result<()> {
        if !dir.state().missing_changes.is_empty() && !cluster.snapshot().catalog.is_restore_unconfirmed() {
            let clear =
                |state: &mut ServerState| (state.missing_changes, state.missing_changes_command) = Default::default();
            dir.update(clear).await.map_err(disk_error)?;
        }
        for old in dir.peers().predecessors() {
            let (changes, revision) =
                dir.state().handled_changes.remove(&format!("{:032x}", old.cluster)).unwrap_or_default();
            let lacks_entries = old.logged_changes > changes && missing_changes(cluster, &old) > 0;
            if lacks_entries || (old.settings_revision > revision && has_later_settings(cluster, &old)) {
                self.fetch_or_stop(dir, cluster, old).await?;
            }
        }
        let replaced = self.backups.status().replaced;
        match replaced.iter().find(|(_, old)| old.missing_changes > 0) {
            Some((id, _)) => self.merge(&dir.access().url, *id).await,
            None => Ok(()),
        }
    }

    async fn merge(&self, location: &str, cluster: u128) -> Result<()> {
        let request = v1::RestoreBackupRequest { cluster_id: format!("{cluster:032x}"), ..Default::default() };
        self.restore_latest(location, request).await
    }

    /// Looks for an old server's changes in this server's location, and then in its own.
    async fn fetch_or_stop(&self, dir: &ServerDir, cluster: &SharedCluster, old: Lineage) -> Result<()> {
        for location in dnc_diagnostic::distinct([dir.access().url, old.location.clone()]) {
            if missing_changes(cluster, &old) > 0
                && let Err(Error(error)) = self.merge(&location, old.cluster).await
            {
                tracing::warn!(%error, location, "cannot read the replaced server's last changes here");
            }
        }
        let (id, count) = (format!("{:032x}", old.cluster), missing_changes(cluster, &old));
        let missing = [
            (count > 0)
                .then(|| format!("changes of opt-outs or exemptions ({count}), whose backups are in {}", old.location)),
            has_later_settings(cluster, &old).then(|| "changes of lists, rules or settings".into()),
        ];
        let missing = Vec::from_iter(missing.into_iter().flatten()).join(", and ");
        if missing.is_empty() {
            return Ok(());
        }
        let notice = format!(
            "the old server is back with changes that are missing here: it has {missing}. Look them up in its console, \
             re-enter them here, and then confirm the restore again"
        );
        let command =
            (count > 0).then(|| format!("dnc backup restore file:///DIRECTORY/backups --latest --cluster {id}"));
        tracing::error!("no number is CLEAR, because {notice}");
        commit::propose_and_confirm(cluster, &Change::ReopenRestore, commit::deadline()).await?;
        let remember = move |state: &mut ServerState| {
            (state.missing_changes, state.missing_changes_command) = (notice, command.unwrap_or_default());
            // A server that has just started does not know its number of changes yet.
            let handled = state.handled_changes.entry(id).or_default();
            *handled = (handled.0.max(old.logged_changes), old.settings_revision);
        };
        dir.update(remember).await.map_err(disk_error)
    }
}
