//! Brings the last opt-outs of a replaced server to its replacement. If changes remain missing, stops the replacement's
//! calls until an admin confirms the restore again.
//!
//! A replaced server that comes back writes its last changes to its backup location. That is another location than this
//! server's if the restore used a copy.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use dnc_api::{Error, Result};
use dnc_cluster::{SharedCluster, actor, commit};
use dnc_core::catalog::history::PreviousValue;
use dnc_core::catalog::tenant::DEFAULT_TENANT_ID;
use dnc_core::catalog::{Catalog, Change};
use dnc_proto::v1;

use crate::lineage::Lineage;
use crate::{ServerDir, ServerState, StandaloneApi, disk_error};

const POLL_INTERVAL: Duration = Duration::from_secs(2);
const MAX_NAMED_CHANGES: usize = 20;

impl ServerState {
    /// A warning that is shown for a week. It blocks no call, because the numbers in question stay blocked.
    pub(crate) fn skipped_entries_warning(&self, now_ms: u64) -> Option<&'static str> {
        (now_ms < self.skipped_entries_ms + 7 * dnc_clock::DAY_MS).then_some(
            "the old server came back with exemptions or removed opt-outs from after the backup. They were not applied \
             here, so those numbers stay blocked; import your customer files again, and re-enter the rest from its audit log",
        )
    }
}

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

/// Names the lists, rules and settings that changed last, each with the revision of its latest change.
pub fn changed_settings(catalog: &Catalog) -> Vec<(u64, String)> {
    use PreviousValue::*;
    let name = |value: &PreviousValue| match value {
        NoRegistry(id) | Settings(id, _) | Active(id, _) | EverCovered(id, _) | NotRetired(id) => {
            Some(format!("the list {}", catalog.registries.get(id)?.name))
        }
        Tenant(DEFAULT_TENANT_ID, _) | TenantParts(DEFAULT_TENANT_ID, _) => {
            Some("the calling policies or company settings".into())
        }
        NoTenant(id) | Tenant(id, _) | TenantParts(id, _) => {
            Some(format!("the policies or settings of {}", catalog.tenants.get(id)?.name))
        }
        NoRule(id) => Some(format!("the new rule {id}")),
        Rule(rule) => Some(format!("the rule {}", rule.id)),
        Law(_) => Some("the law table".into()),
        RestoreUnconfirmed(_) | UnconfirmedShards(_) => None,
    };
    let steps = catalog.history.steps.by_revision().values();
    let latest = BTreeMap::from_iter(
        steps.flat_map(|step| step.before.iter().filter_map(name).map(|name| (name, step.revision))),
    );
    let by_revision = BTreeSet::from_iter(latest.into_iter().map(|(name, revision)| (revision, name)));
    by_revision.into_iter().rev().take(MAX_NAMED_CHANGES).collect()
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
            let (mut state, id) = (dir.state(), format!("{:032x}", old.cluster));
            let handled = state.handled_changes.remove(&id).unwrap_or_default();
            let (positions, restored) = (old.positions(), old.restored_positions(cluster));
            let is_new = |index: usize| positions[index] > handled[index].max(restored[index]);
            if (0..positions.len()).any(is_new) || (old.is_uncounted && !state.uncounted_servers.contains(&id)) {
                // A notice that is still open must keep naming the earlier changes.
                let is_open = !state.missing_changes.is_empty();
                let is_missing = |index: usize| is_new(index) || (is_open && positions[index] > restored[index]);
                self.fetch_or_stop(dir, cluster, old, std::array::from_fn(is_missing)).await?;
            }
        }
        let replaced = self.backups.status().replaced;
        match replaced.iter().find(|(_, old)| old.missing_changes > 0) {
            Some((id, _)) => self.merge(dir, &dir.access().url, *id).await,
            None => Ok(()),
        }
    }

    async fn merge(&self, dir: &ServerDir, location: &str, cluster: u128) -> Result<()> {
        let request = v1::RestoreBackupRequest { cluster_id: format!("{cluster:032x}"), ..Default::default() };
        self.restore_latest(location, request).await?;
        if self.backups.status().restore_gaps.get(&cluster).is_some_and(|gaps| gaps.skipped_entries > 0) {
            dir.update(|state| state.skipped_entries_ms = dnc_clock::now_ms()).await.map_err(disk_error)?;
        }
        Ok(())
    }

    /// Merges an old server's opt-outs and revocations from this server's location, and from its own. Lists, rules and
    /// settings are not merged, because this server has its own by now.
    async fn fetch_or_stop(
        &self,
        dir: &ServerDir,
        cluster: &SharedCluster,
        old: Lineage,
        [_, lacks_settings, has_later_keys]: [bool; 3],
    ) -> Result<()> {
        let missing_changes = || old.logged_changes.saturating_sub(old.restored_positions(cluster)[0]);
        // The same path can be a stale copy on this machine, so only the revision shows what a merge has read.
        let gaps = || self.backups.status().restore_gaps.remove(&old.cluster).unwrap_or_default();
        let lacks_keys = || has_later_keys && gaps().revision < old.keys_revision;
        for location in dnc_diagnostic::distinct([dir.access().url, old.location.clone()]) {
            if (missing_changes() > 0 || lacks_keys())
                && let Err(Error(error)) = self.merge(dir, &location, old.cluster).await
            {
                tracing::warn!(%error, location, "cannot read the old server's changes here");
            }
        }
        let (id, count, lacks_keys) = (format!("{:032x}", old.cluster), missing_changes(), lacks_keys());
        let settings =
            old.changed_settings.iter().filter(|(revision, _)| *revision > old.restored_positions(cluster)[1]);
        let settings = Vec::from_iter(settings.map(|(_, name)| name.as_str())).join("; ");
        let access = if has_later_keys && !lacks_keys { gaps().access } else { Vec::new() };
        let missing = [
            (count > 0).then(|| match old.is_stranded {
                true => format!("changes of opt-outs or exemptions ({count}) that it cannot write to {}", old.location),
                false => format!("changes of opt-outs or exemptions ({count}), whose backups are in {}", old.location),
            }),
            old.is_uncounted.then(|| "stored opt-outs that it cannot read, which may be newer than the backup".into()),
            lacks_settings.then(|| format!("changes of lists, rules or settings (most recently: {settings})")),
            lacks_keys.then(|| {
                "activity of people or API keys that cannot be read from here, which may include revocations".into()
            }),
            (!access.is_empty()).then(|| {
                format!(
                    "changes of people or API keys ({}: {})",
                    access.len(),
                    access[..access.len().min(MAX_NAMED_CHANGES)].join("; ")
                )
            }),
        ];
        let missing = Vec::from_iter(missing.into_iter().flatten()).join(", and ");
        let notice = (!missing.is_empty()).then(|| {
            format!(
                "the old server is back with changes that are missing here: it has {missing}. Look them up in its \
                 console, re-enter them here, and then confirm the restore again"
            )
        });
        if let Some(notice) = &notice {
            tracing::error!("no number is CLEAR, because {notice}");
            commit::propose_and_confirm(cluster, &Change::ReopenRestore, commit::deadline()).await?;
        }
        let command = format!("dnc backup restore file:///DIRECTORY/backups --latest --cluster {id}");
        let remember = move |state: &mut ServerState| {
            state.uncounted_servers.extend(old.is_uncounted.then(|| id.clone()));
            let handled = state.handled_changes.entry(id).or_default();
            *handled = std::array::from_fn(|index| handled[index].max(old.positions()[index]));
            if let Some(notice) = notice {
                state.missing_changes = notice;
                state.missing_changes_command =
                    if (count > 0 || lacks_keys) && !old.is_stranded { command } else { String::new() };
            }
        };
        dir.update(remember).await.map_err(disk_error)
    }
}
