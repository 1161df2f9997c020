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

impl Lineage {
    /// How far a server's entries, settings and keys have changed. The first and the last are 0 just after it starts.
    fn positions(&self) -> [u64; 3] {
        [self.logged_changes, self.settings_revision, self.keys_revision]
    }

    /// The positions that this server's restore, and any later merge, had reached.
    fn restored_positions(&self, cluster: &SharedCluster) -> [u64; 3] {
        let catalog = &cluster.snapshot().catalog;
        let source = catalog.restored.as_ref().filter(|restored| restored.cluster == self.cluster);
        let revision = source.map_or(u64::MAX, |restored| restored.revision);
        [catalog.predecessors.merged_changes.get(&self.cluster).copied().unwrap_or(0), revision, revision]
    }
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
            let mut state = dir.state();
            let handled = state.handled_changes.remove(&format!("{:032x}", old.cluster)).unwrap_or_default();
            let (positions, restored) = (old.positions(), old.restored_positions(cluster));
            let is_new = |index: usize| positions[index] > handled[index].max(restored[index]);
            if (0..positions.len()).any(is_new) {
                // A notice that is still open must keep naming the earlier changes.
                let is_open = !state.missing_changes.is_empty();
                let is_missing = |index: usize| is_new(index) || (is_open && positions[index] > restored[index]);
                self.fetch_or_stop(dir, cluster, old, std::array::from_fn(is_missing)).await?;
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

    /// Merges an old server's opt-outs and revocations from this server's location, and from its own. Lists, rules and
    /// settings are not merged, because this server has its own by now.
    async fn fetch_or_stop(
        &self,
        dir: &ServerDir,
        cluster: &SharedCluster,
        old: Lineage,
        [_, lacks_settings, mut lacks_keys]: [bool; 3],
    ) -> Result<()> {
        let missing_changes = || old.logged_changes.saturating_sub(old.restored_positions(cluster)[0]);
        for location in dnc_diagnostic::distinct([dir.access().url, old.location.clone()]) {
            if missing_changes() > 0 || lacks_keys {
                match self.merge(&location, old.cluster).await {
                    Ok(()) => lacks_keys &= location != old.location,
                    Err(Error(error)) => tracing::warn!(%error, location, "cannot read the old server's changes here"),
                }
            }
        }
        let (id, count) = (format!("{:032x}", old.cluster), missing_changes());
        let missing = [
            (count > 0)
                .then(|| format!("changes of opt-outs or exemptions ({count}), whose backups are in {}", old.location)),
            lacks_settings.then(|| "changes of lists, rules or settings".into()),
            lacks_keys.then(|| "sign-ins, or changes of people or API keys".into()),
        ];
        let missing = Vec::from_iter(missing.into_iter().flatten()).join(", and ");
        let notice = (!missing.is_empty()).then(|| {
            format!(
                "the old server is back with changes that are missing here: it has {missing}. Look them up on that \
                 machine, re-enter them here, and then confirm the restore again"
            )
        });
        if let Some(notice) = &notice {
            tracing::error!("no number is CLEAR, because {notice}");
            commit::propose_and_confirm(cluster, &Change::ReopenRestore, commit::deadline()).await?;
        }
        let command = format!("dnc backup restore file:///DIRECTORY/backups --latest --cluster {id}");
        let remember = move |state: &mut ServerState| {
            let handled = state.handled_changes.entry(id).or_default();
            *handled = std::array::from_fn(|index| handled[index].max(old.positions()[index]));
            if let Some(notice) = notice {
                state.missing_changes = notice;
                state.missing_changes_command = if count > 0 || lacks_keys { command } else { String::new() };
            }
        };
        dir.update(remember).await.map_err(disk_error)
    }
}
