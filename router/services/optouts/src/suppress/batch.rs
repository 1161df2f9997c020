//! Writes many opt-outs to their shards in batched commands, and tracks the outcome of each.

use std::collections::BTreeMap;

use dnc_cluster::WriteError;
use dnc_core::base::ids::{RequestId, ShardId, TenantId};
use dnc_core::base::release::LEVEL_7;
use dnc_core::shard::command::{Addition, ShardCommand, ShardReply};
use dnc_core::shard::record::Record;
use dnc_diagnostic::{Diagnose, Diagnostic, reason};
use tokio::time::Instant;

use super::{Suppressions, commands, ids};

#[derive(Clone, Debug)]
pub struct PendingEntry {
    /// The item's index in a bulk request, or its line number in an import.
    pub position: u64,
    /// The opt-out to add.
    pub addition: Addition,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BulkItemOutcome {
    /// The write is durable.
    Acknowledged,
    /// The write was rejected, and a retry will not help.
    Rejected(Diagnostic),
    /// The write was not applied and should be retried.
    NotApplied(String),
    /// The write may have been applied. A retry is safe.
    Unknown,
}

/// The combined outcomes of a set of writes.
#[derive(Debug, Default)]
pub struct WriteSummary {
    /// Each item's position and outcome, in no particular order.
    pub outcomes: Vec<(u64, BulkItemOutcome)>,
    /// How many entries did not exist before.
    pub added: u64,
    /// The position of each item that revoked exemptions of its number, and how many it revoked.
    pub exemptions_ended: Vec<(u64, u64)>,
    /// The position of each row of a file that added nothing, and the ID of its entry.
    pub repeats: Vec<(u64, RequestId)>,
}

// === impl BulkItemOutcome ===

impl From<WriteError> for BulkItemOutcome {
    /// Returns the outcome for every item of a command that failed with `error`.
    fn from(error: WriteError) -> Self {
        match error {
            WriteError::NoLeader(_)
            | WriteError::NotAccepting { .. }
            | WriteError::NotPlaced
            | WriteError::Fenced(_) => BulkItemOutcome::NotApplied(error.to_string()),
            WriteError::OutcomeUnknown(_) | WriteError::InvalidReply(_) => BulkItemOutcome::Unknown,
        }
    }
}

// === impl Suppressions ===

impl Suppressions {
    /// Writes `items` to their shards. Each command's ID is derived from the request ID and the entries that it
    /// contains.
    pub(super) async fn write_items(
        &self,
        tenant: TenantId,
        request_id: RequestId,
        items: Vec<PendingEntry>,
        deadline: Instant,
    ) -> WriteSummary {
        let shards = self.cluster.snapshot().catalog.shard_map.shards();
        let shard_of = |item: &PendingEntry| ShardId(item.addition.number.block().shard(shards));
        let size_of = |item: &PendingEntry| item.addition.suppression.size();
        let write = |shard, batch| self.write_batch(tenant, request_id, shard, batch, deadline);
        let mut total = WriteSummary::default();
        for summary in
            commands::write_all(&self.limiter.for_tenant(tenant), items, deadline, shard_of, size_of, write).await
        {
            total.outcomes.extend(summary.outcomes);
            total.added += summary.added;
            total.exemptions_ended.extend(summary.exemptions_ended);
            total.repeats.extend(summary.repeats);
        }
        total
    }

    /// Writes a batch to one shard. A shard applies a command atomically, so a rejected batch is bisected until the
    /// offending entries are isolated.
    async fn write_batch(
        &self,
        tenant: TenantId,
        request_id: RequestId,
        shard: ShardId,
        batch: Vec<PendingEntry>,
        deadline: Instant,
    ) -> WriteSummary {
        let mut summary = WriteSummary::default();
        let mut pending = vec![batch];
        while let Some(mut batch) = pending.pop() {
            if Instant::now() >= deadline {
                let outcome = BulkItemOutcome::NotApplied("timed out before the write started".into());
                summary.outcomes.extend(batch.into_iter().map(|item| (item.position, outcome.clone())));
                continue;
            }
            let request = ids::for_batch(tenant, request_id, batch.iter().map(|item| item.addition.suppression.id));
            let command = self.addition_command(request, batch.iter().map(|item| item.addition.clone()).collect());
            let outcome =
                match self.write_additions(shard, &command, &batch, deadline).await.map(ShardReply::into_additions) {
                    Ok(Ok((added, repeats, exemptions_ended))) => {
                        summary.added += added;
                        let positions =
                            BTreeMap::from_iter(batch.iter().map(|item| (item.addition.suppression.id, item.position)));
                        let position_of = |id| positions.get(&id).copied();
                        summary
                            .repeats
                            .extend(repeats.into_iter().filter_map(|(id, entry)| Some((position_of(id)?, entry))));
                        let ended =
                            exemptions_ended.into_iter().filter_map(|(id, ended)| Some((position_of(id)?, ended)));
                        summary.exemptions_ended.extend(ended);
                        BulkItemOutcome::Acknowledged
                    }
                    Ok(Err(ShardReply::Rejected(_))) if batch.len() > 1 => {
                        let rest = batch.split_off(batch.len() / 2);
                        pending.extend([rest, batch]);
                        continue;
                    }
                    Ok(Err(ShardReply::Rejected(error))) => BulkItemOutcome::Rejected(error.diagnostic()),
                    Ok(_) => BulkItemOutcome::Unknown,
                    Err(error) => error.into(),
                };
            summary.outcomes.extend(batch.iter().map(|item| (item.position, outcome.clone())));
        }
        summary
    }

    /// The command for opt-outs of one shard. Until a restore or recovery is confirmed, even a file's repeats are stored,
    /// because the removal of the earlier entries may still arrive from the change log.
    pub(super) fn addition_command(&self, request: RequestId, additions: Vec<Addition>) -> ShardCommand {
        let is_row = |first: &Addition| first.suppression.import.is_some() && !self.is_unconfirmed(first.number);
        match additions.first().is_some_and(is_row) && self.cluster.snapshot().catalog.level >= LEVEL_7 {
            true => ShardCommand::SuppressRows { request, additions },
            false => ShardCommand::SuppressMany { request, additions },
        }
    }

    /// A file that is imported again adds no entries. While the removal of its earlier ones can still be restored, they
    /// are verified, so that they stay.
    async fn write_additions(
        &self,
        shard: ShardId,
        command: &ShardCommand,
        batch: &[PendingEntry],
        deadline: Instant,
    ) -> Result<ShardReply, WriteError> {
        let is_unconfirmed = batch.first().is_some_and(|item| self.is_unconfirmed(item.addition.number));
        let reply = self.cluster.write(shard, command, deadline).await?;
        let is_repeated = matches!(reply, ShardReply::SuppressedMany { added, .. } if added < batch.len() as u64);
        if !(is_unconfirmed && is_repeated) {
            return Ok(reply);
        }
        let now_ms = dnc_clock::now_ms();
        let verified = batch.iter().map(|item| {
            let Addition { number, registry, mut suppression } = item.addition.clone();
            suppression.verified_ms = now_ms.max(suppression.added_ms + 1);
            Record::Suppression { number, registry, suppression, removal: None }
        });
        match self.cluster.write(shard, &ShardCommand::Restore { records: verified.collect() }, deadline).await? {
            // The shard rejects this retry if a removal came first.
            ShardReply::Restored { .. } => self.cluster.write(shard, command, deadline).await,
            other => Ok(other),
        }
    }
}

impl BulkItemOutcome {
    /// Returns the reason that the item was not acknowledged, or `None` if it was.
    pub fn diagnostic(&self) -> Option<Diagnostic> {
        Some(match self {
            Self::Acknowledged => return None,
            Self::Rejected(error) => error.clone(),
            Self::NotApplied(error) => reason!("write_not_applied").message(error),
            Self::Unknown => {
                reason!("outcome_unknown").message("the write was not confirmed in time and may have been applied")
            }
        })
    }
}
