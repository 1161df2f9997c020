//! The history of removal files, and their undo: it adds a copy of each removed opt-out, with its first dates.

use std::collections::BTreeSet;

use dnc_cluster::commit;
use dnc_core::base::ids::{RequestId, ShardId, TenantId};
use dnc_core::base::release::LEVEL_7;
use dnc_core::catalog::CatalogRejection;
use dnc_core::shard::command::{ShardCommand, ShardReply};
use dnc_core::shard::job::{Job, JobKind};
use dnc_core::shard::query::{QueryResponse, ShardQuery};
use dnc_diagnostic::reason;
use dnc_proto::v1;
use futures::{StreamExt, stream};
use tokio::time::{Instant, timeout_at};

use crate::preview::MAX_CONCURRENT_SHARDS;
use crate::undo::UNDO_TIMEOUT;
use crate::{Error, History};

/// What the latest records say about one file.
#[derive(Default)]
pub struct FileHistory {
    /// When it was first applied in full as removals, unless that was undone.
    pub first_removal_ms: Option<u64>,
    /// Its latest unfinished import as removals. Release 0.4 starts one, but does not name it in its batches.
    pub running_removal: Option<RequestId>,
    /// Its imports as opt-outs.
    pub additions: BTreeSet<RequestId>,
}

impl History {
    pub async fn of_file(&self, tenant: TenantId, sha256: &str) -> Result<FileHistory, Error> {
        if sha256.is_empty() {
            return Ok(FileHistory::default());
        }
        let (mut removals, mut additions) =
            futures::try_join!(self.latest(tenant, JobKind::Removals), self.latest(tenant, JobKind::OptOuts))?;
        for jobs in [&mut removals, &mut additions] {
            jobs.retain(|job| job.details.sha256 == sha256 && job.undo.is_none());
        }
        Ok(FileHistory {
            first_removal_ms: removals.iter().filter_map(|job| job.finished_ms).min(),
            running_removal: removals.iter().find(|job| job.finished_ms.is_none()).map(|job| job.id),
            additions: additions.iter().map(|job| job.id).collect(),
        })
    }

    pub(super) async fn undo_removals(
        &self,
        mut job: Job,
        v1::UndoImportRequest { reason, undone_by, dry_run, .. }: v1::UndoImportRequest,
    ) -> Result<v1::UndoResult, Error> {
        let (tenant, import, current) = (job.tenant, job.id, self.cluster.snapshot().catalog.level);
        if current < LEVEL_7 {
            return Err(Error::LevelTooLow(CatalogRejection::LevelTooLow { current, needed: LEVEL_7 }));
        }
        let is_first = job.undo.is_none();
        if !dry_run {
            job = self.mark_undone(job, reason.clone(), undone_by.clone(), /* is_complete */ false).await?;
        }
        let deadline = Instant::now() + UNDO_TIMEOUT;
        let mut shards = stream::iter(0..self.shards())
            .map(|shard| timeout_at(deadline, self.restore_opt_outs(ShardId(shard), tenant, import, dry_run)))
            .buffer_unordered(MAX_CONCURRENT_SHARDS);
        let (mut restored, mut failure) = (0, None);
        while let Some(result) = shards.next().await {
            match result {
                Ok(Ok(count)) => restored += count,
                Ok(Err(error)) => failure = Some(error.to_string()),
                Err(_) => failure = Some("it reached its time limit".into()),
            }
        }
        failure.map_or(Ok(()), |cause| Err(Error::UndoStopped(cause)))?;
        let removed = job.details.counts.iter().find(|(name, _)| name == "removed").map_or(0, |(_, count)| *count);
        if !dry_run {
            commit::change_options(&self.cluster, tenant, |options| {
                options.unconfirmed_removals.retain(|id| *id != import)
            })
            .await
            .map_err(|error| Error::UndoStopped(error.to_string()))?;
            self.mark_undone(job, reason, undone_by, /* is_complete */ true).await?;
        }
        let count = if is_first { removed.saturating_sub(restored) } else { 0 };
        let diagnostics = (count > 0).then(|| {
            // Reference: Some opt-outs do not return, because they were undone since, or removed before the upgrade.
            reason!("undo_missed_opt_outs", count).warning(format!(
                "opt-outs that do not return, because they were undone since or removed before the upgrade: {count}"
            ))
        });
        let diagnostics = diagnostics.into_iter().collect();
        Ok(v1::UndoResult { dry_run, opt_outs_restored: restored, diagnostics, ..Default::default() })
    }

    /// Returns how many opt-outs of the shard return. `Restore` ends no exemption, and no limit rejects it.
    async fn restore_opt_outs(
        &self,
        shard: ShardId,
        tenant: TenantId,
        import: RequestId,
        dry_run: bool,
    ) -> Result<u64, Error> {
        let (mut restored, mut from) = (0, None);
        loop {
            let page = self.query(shard, ShardQuery::RestorableOptOuts { tenant, import, from }).await?;
            let QueryResponse::RestorableOptOuts { copies, next } = page else { return Err(Error::Unexpected) };
            restored += copies.len() as u64;
            if !dry_run && !copies.is_empty() {
                let reply = self.write(shard, import, ShardCommand::Restore { records: copies }).await?;
                let ShardReply::Restored { .. } = reply else { return Err(Error::Unexpected) };
            }
            from = next;
            if from.is_none() {
                return Ok(restored);
            }
        }
    }
}
