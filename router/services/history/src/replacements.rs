//! Finds a tenant's *replacements*: the imports that withdraw the exemptions that their files omit.
//!
//! A replacement withdraws only active exemptions, so it leaves no trace on one that a mistake had already ended. A
//! bulk write that names no import may be part of a replacement too, so the latest one of each source is recorded.

use dnc_clock::{DAY_MS, now_ms};
use dnc_core::base::ids::{RequestId, TenantId};
use dnc_core::base::release::LEVEL_6;
use dnc_core::optouts::undo::{Replacement, Replacements, UndoTarget, source_key};
use dnc_core::shard::job::{Job, JobKind, JobSearch};
use dnc_core::shard::query::{MAX_PAGE_SIZE, ShardQuery};

use crate::Error;
use crate::History;

/// How far back an undo looks for replacements. Their records are kept at least this long.
pub const LOOKBACK_DAYS: u16 = 90;
/// How long an import is assumed to run at most.
const MAX_RUN_MS: u64 = DAY_MS;

impl History {
    /// Records a bulk write of exemptions that named no import. An empty `source` stands for any.
    pub async fn record_untracked(&self, tenant: TenantId, source: &str) -> Result<(), Error> {
        if self.cluster.snapshot().catalog.level < LEVEL_6 {
            return Ok(());
        }
        let mut job = Job::new(source_key(source).namespaced(b"untracked"), tenant, JobKind::Untracked, now_ms());
        (job.version, job.finished_ms, job.details.source) = (job.started_ms, Some(job.started_ms), source.into());
        self.put(job).await.map(drop)
    }

    /// When the source of an exemption import was last replaced by a file with the same columns.
    pub async fn previous_export_ms(&self, tenant: TenantId, import: RequestId) -> Result<Option<u64>, Error> {
        let own = self.get(tenant, &import.to_string()).await?.details;
        let is_previous = |job: &Job| {
            let is_whole = job.details.replace && job.finished_ms.is_some() && job.undo.is_none();
            is_whole && source_key(&job.details.source) == source_key(&own.source)
        };
        let Some(job) = self.latest(tenant, JobKind::Exemptions).await?.into_iter().find(is_previous) else {
            return Ok(None);
        };
        Ok((self.get(tenant, &job.id.to_string()).await?.details.layout == own.layout).then_some(job.started_ms))
    }

    /// The recent replacements, except for `target` and those that were undone.
    pub(super) async fn replacements(&self, tenant: TenantId, target: UndoTarget) -> Result<Replacements, Error> {
        let since_ms = now_ms().saturating_sub(u64::from(LOOKBACK_DAYS) * DAY_MS + MAX_RUN_MS);
        let kinds = vec![JobKind::Exemptions, JobKind::Untracked];
        let search = JobSearch { tenant, kinds, since_ms, before: None, limit: MAX_PAGE_SIZE };
        let mut jobs = self.query_jobs(tenant, ShardQuery::Jobs(search)).await?;
        let since_ms = jobs.get(MAX_PAGE_SIZE as usize - 1).map_or(since_ms, |oldest| oldest.started_ms) + MAX_RUN_MS;
        jobs.retain(|job| job.details.replace || job.kind == JobKind::Untracked);
        jobs.retain(|job| job.id != target.id() && job.undo.is_none());
        let replacement = |job: &Job| Replacement {
            import: job.id,
            source: (!job.details.source.is_empty()).then(|| source_key(&job.details.source)),
            started_ms: job.started_ms,
            until_ms: job.finished_ms.unwrap_or(job.started_ms + MAX_RUN_MS),
            is_complete: job.details.replace
                && job.finished_ms.is_some()
                && !job.details.withdrawals_only
                && !job.details.source.is_empty(),
        };
        Ok(Replacements { since_ms, known: jobs.iter().map(replacement).collect() })
    }
}
