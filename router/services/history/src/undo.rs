//! Undoes an import or a single opt-out. The shards decide what changes, one batch of numbers at a time.

use std::collections::BTreeSet;
use std::time::Duration;

use dnc_api::fields::parse_number;
use dnc_clock::now_ms;
use dnc_cluster::actor;
use dnc_core::base::failure::{InvalidField, MAX_ID_BYTES};
use dnc_core::base::ids::{RequestId, ShardId, TenantId};
use dnc_core::base::release::LEVEL_7;
use dnc_core::number::PhoneNumber;
use dnc_core::optouts::exemption::SUPERSEDED_REASON;
use dnc_core::optouts::suppression::Removal;
use dnc_core::optouts::undo::{Undo, UndoCounts, UndoState, UndoTarget};
use dnc_core::shard::command::{ShardCommand, ShardReply};
use dnc_core::shard::job::{Job, JobKind, JobUndo, OPT_OUTS_COUNT};
use dnc_core::shard::number_history::{HistoryQuery, NumberHistory};
use dnc_core::shard::query::{QueryResponse, ShardQuery};
use dnc_core::shard::record::Table;
use dnc_diagnostic::{Diagnostic, reason};
use dnc_proto::v1;
use futures::{StreamExt, stream};
use tokio::time::{Instant, timeout_at};

use crate::Error;
use crate::History;
use crate::messages::{parse_id, undo_result};
use crate::preview::MAX_CONCURRENT_SHARDS;

/// Leaves space for the prefix that the stored reason gets.
const MAX_REASON_BYTES: usize = 900;
/// Less than the client's time limit for one attempt.
pub(super) const UNDO_TIMEOUT: Duration = Duration::from_secs(200);

struct UndoRequest {
    tenant: TenantId,
    target: UndoTarget,
    reason: String,
    author: String,
    dry_run: bool,
    /// Leaves out the numbers that have no active opt-out from this import.
    replaced_by: Option<RequestId>,
}

impl History {
    /// Undoes an import. Repeating the request finds only what is left.
    pub async fn undo_import(&self, tenant: TenantId, request: v1::UndoImportRequest) -> Result<v1::UndoResult, Error> {
        let v1::UndoImportRequest { import_id, reason, undone_by: author, dry_run, .. } = request.clone();
        check_reason(&reason, &author, dry_run)?;
        let job = self.get(tenant, &import_id).await?;
        let target = match job.kind {
            JobKind::OptOuts => UndoTarget::OptOutImport(job.id),
            JobKind::Exemptions => UndoTarget::ExemptionImport(job.id),
            JobKind::Reassigned | JobKind::Deactivations => UndoTarget::AnswerImport(job.id),
            JobKind::Removals => return self.undo_removals(job, request).await,
            kind => return Err(Error::NotUndoable(kind.as_str())),
        };
        let undo = &UndoRequest { tenant, target, reason, author, dry_run, replaced_by: None };
        // Mark the record first, so that running the import again starts a new one, which this undo does not touch.
        let job = self.mark(job, undo, /* is_complete */ false).await?;
        // These come first, because they keep exemptions from being restored.
        let (mut counts, kept) = match job.kind {
            JobKind::Exemptions => self.undo_stop_requests(&job, &request).await?,
            _ => Default::default(),
        };
        counts += self.undo_job(&job, undo).await?;
        let job = self.mark(job, undo, /* is_complete */ true).await?;
        tracing::info!(write = %target.id(), dry_run, ?counts, "undo of an import finished");
        let mut result = undo_result(counts, dry_run);
        result.diagnostics.extend(kept);
        result.diagnostics.extend(job.details.counts.iter().find(|(name, _)| *name == "refusals").map(|(_, count)| {
            // Reference: The undo takes back the file's refusals, so those numbers can become CLEAR again; import those
            // rows again if they were real.
            reason!("undo_takes_back_refusals", count = *count).warning(format!(
                "numbers that refused calls in this file, and can become CLEAR again: {count}; a refusal that another import had too stays. If their refusals were real, import those rows again"
            ))
        }));
        Ok(result)
    }

    /// Takes back the opt-outs of a call log or an exemption file, as far as the request says. Returns a note if some stay.
    pub async fn undo_stop_requests(
        &self,
        job: &Job,
        request: &v1::UndoImportRequest,
    ) -> Result<(UndoCounts, Option<Diagnostic>), Error> {
        let v1::UndoImportRequest { reason, undone_by: author, dry_run, undo_opt_outs, replaced_by, .. } =
            request.clone();
        let replaced_by = (!replaced_by.is_empty()).then(|| parse_id("replaced_by", &replaced_by)).transpose()?;
        let (target, replaced_by) =
            (UndoTarget::OptOutImport(job.id), replaced_by.filter(|id| *id != job.id && !undo_opt_outs));
        let undo = UndoRequest { tenant: job.tenant, target, reason, author, dry_run, replaced_by };
        let counts =
            if undo_opt_outs || replaced_by.is_some() { self.undo_job(job, &undo).await? } else { Default::default() };
        let entered =
            job.details.counts.iter().find(|(name, count)| name == OPT_OUTS_COUNT && *count > 0 && !undo_opt_outs);
        Ok((
            counts,
            entered.map(|(_, count)| {
                // Reference: The opt-outs that this import's requests not to be called added stay, unless the undo is
                // repeated with `undo_opt_outs`.
                reason!("opt_outs_stay", count = *count)
                    .info(format!("opt-outs from this import's requests not to be called, which stay: {count}"))
            }),
        ))
    }

    /// One unavailable shard does not stop the others. The record counts the undone opt-outs, for the statistics.
    async fn undo_job(&self, job: &Job, request: &UndoRequest) -> Result<UndoCounts, Error> {
        let deadline = Instant::now() + UNDO_TIMEOUT;
        let tables: &[Table] = match request.target {
            UndoTarget::OptOut(_) | UndoTarget::OptOutImport(_) => &[Table::Active, Table::Removed],
            UndoTarget::ExemptionImport(_) => &[Table::Exemptions],
            UndoTarget::AnswerImport(_) => &[Table::Answers],
        };
        let mut shards = stream::iter(0..self.shards())
            .map(|shard| timeout_at(deadline, self.undo_shard(ShardId(shard), tables, request)))
            .buffer_unordered(MAX_CONCURRENT_SHARDS);
        let (mut counts, mut failure) = (UndoCounts::default(), None);
        while let Some(result) = shards.next().await {
            match result {
                Ok(Ok(more)) => counts += more,
                Ok(Err(error)) => failure = Some(error.to_string()),
                Err(_) => failure = Some("it reached its time limit".into()),
            }
        }
        if counts.opt_outs_undone > 0 && !request.dry_run && self.cluster.snapshot().catalog.level >= LEVEL_7 {
            let count = |job: &mut Job| *job.details.opt_outs_undone.get_or_insert(0) += counts.opt_outs_undone;
            if let Err(error) = self.update(job, count).await {
                tracing::warn!(%error, "failed to record the count of undone opt-outs");
            }
        }
        failure.map_or(Ok(counts), |cause| Err(Error::UndoStopped(cause)))
    }

    /// Undoes one opt-out, whether it is active or removed.
    pub async fn undo_opt_out(
        &self,
        tenant: TenantId,
        request: v1::UndoSuppressionRequest,
    ) -> Result<v1::UndoResult, Error> {
        let v1::UndoSuppressionRequest { phone_number, suppression_id, reason, undone_by: author, dry_run } = request;
        check_reason(&reason, &author, dry_run)?;
        let number = parse_number(&phone_number)?;
        let id = (!suppression_id.is_empty()).then(|| parse_id("suppression_id", &suppression_id)).transpose()?;
        self.require_ready().await?;
        let shard = ShardId(number.block().shard(self.shards()));
        let target = UndoTarget::OptOut(select_opt_out(&self.number_history(tenant, number).await?, id)?);
        let request = UndoRequest { tenant, target, reason, author, dry_run, replaced_by: None };
        Ok(undo_result(self.undo_numbers(shard, [number].into(), &request).await?, dry_run))
    }

    /// Notes the undo in the job's record. It is not complete if the job has finished since `seen` was read.
    async fn mark(&self, seen: Job, request: &UndoRequest, is_complete: bool) -> Result<Job, Error> {
        if request.dry_run {
            return Ok(seen);
        }
        self.mark_undone(seen, request.reason.clone(), request.author.clone(), is_complete).await
    }

    /// Changes only the record. The caller undoes the job's effect.
    pub async fn mark_undone(
        &self,
        seen: Job,
        reason: String,
        author: String,
        is_complete: bool,
    ) -> Result<Job, Error> {
        let first = JobUndo { reason, author, key: actor::current().key, started_ms: now_ms(), is_complete };
        let mark = |job: &mut Job| {
            job.undo.get_or_insert_with(|| first.clone()).is_complete =
                is_complete && job.finished_ms == seen.finished_ms;
        };
        self.update(&seen, mark).await
    }

    async fn undo_shard(&self, shard: ShardId, tables: &[Table], request: &UndoRequest) -> Result<UndoCounts, Error> {
        let (mut counts, tenant, import) = (UndoCounts::default(), request.tenant, request.target.id());
        for &table in tables {
            let mut from = None;
            loop {
                let page = self.query(shard, ShardQuery::ImportedNumbers { tenant, import, table, from }).await?;
                let QueryResponse::ImportedNumbers { mut numbers, next } = page else { return Err(Error::Unexpected) };
                for number in Vec::from_iter(numbers.iter().copied().filter(|_| request.replaced_by.is_some())) {
                    let opt_outs = self.number_history(tenant, number).await?.opt_outs;
                    if !opt_outs.iter().any(|(_, entry, end)| end.is_none() && entry.import == request.replaced_by) {
                        numbers.remove(&number);
                    }
                }
                if !numbers.is_empty() {
                    counts += self.undo_numbers(shard, numbers, request).await?;
                }
                from = next;
                if from.is_none() {
                    break;
                }
            }
        }
        Ok(counts)
    }

    async fn undo_numbers(
        &self,
        shard: ShardId,
        numbers: BTreeSet<PhoneNumber>,
        request: &UndoRequest,
    ) -> Result<UndoCounts, Error> {
        let UndoRequest { tenant, target, dry_run, .. } = *request;
        // Read them for each batch, because a replacement may run during a long undo.
        let replacements = self.replacements(tenant, target).await?;
        let (reason, author) = (request.reason.clone(), request.author.clone());
        let undo = Undo { tenant, target, numbers, reason, author, at_ms: now_ms(), replacements };
        let command = ShardCommand::Undo(undo.clone());
        let (reply, ended) = if dry_run {
            (self.preview(shard, command).await, Ok(0))
        } else {
            // Any reply can be that of a retry, and a write without one may have been applied.
            (self.write(shard, target.id(), command).await, self.end_if_replaced(shard, &undo).await)
        };
        let ShardReply::Undone(mut counts) = reply? else { return Err(Error::Unexpected) };
        let ended = ended?.min(counts.exemptions_restored);
        counts.exemptions_restored -= ended;
        counts.exemptions_uncertain += ended;
        Ok(counts)
    }

    /// Ends the exemptions that `undo` restored if a replacement has started since it was prepared, because neither saw the
    /// other. One that starts even later finds them active. Returns their count.
    pub(super) async fn end_if_replaced(&self, shard: ShardId, undo: &Undo) -> Result<u64, Error> {
        let (tenant, mut ended) = (undo.tenant, 0);
        if self.replacements(tenant, undo.target).await.is_ok_and(|now| now.known == undo.replacements.known) {
            return Ok(0);
        }
        let (reason, removed_by) = (SUPERSEDED_REASON.into(), undo.author.clone());
        let removal = Removal {
            request: None,
            reason,
            removed_by,
            removed_ms: now_ms(),
            undo: UndoState::Final,
            opted_in_ms: None,
        };
        for &number in &undo.numbers {
            let all = self.number_history(tenant, number).await?.exemptions.into_iter();
            let restored = all.filter(|(exemption, end)| {
                end.is_none() && exemption.granted_ms == undo.at_ms && !exemption.source().is_empty()
            });
            let exemptions = Vec::from_iter(restored.map(|(exemption, _)| (number, exemption.id)));
            if !exemptions.is_empty() {
                ended += exemptions.len() as u64;
                let command = ShardCommand::RevokeMany { tenant, exemptions, removal: removal.clone() };
                self.write(shard, undo.target.id(), command).await?;
            }
        }
        Ok(ended)
    }

    pub(super) async fn number_history(&self, tenant: TenantId, number: PhoneNumber) -> Result<NumberHistory, Error> {
        let query = ShardQuery::NumberHistory(HistoryQuery { tenant, numbers: vec![number], versions: Vec::new() });
        match self.query(ShardId(number.block().shard(self.shards())), query).await? {
            QueryResponse::NumberHistory(mut page) => page.numbers.pop().ok_or(Error::Unexpected),
            _ => Err(Error::Unexpected),
        }
    }
}

pub fn check_reason(reason: &str, author: &str, dry_run: bool) -> Result<(), InvalidField> {
    if !dry_run || !reason.is_empty() {
        InvalidField::require("reason", reason, MAX_REASON_BYTES)?;
    }
    InvalidField::check_len("undone_by", author, MAX_ID_BYTES)
}

/// Without an ID, the number must only ever have had one opt-out. A retry then cannot undo a newer one.
fn select_opt_out(history: &NumberHistory, id: Option<RequestId>) -> Result<RequestId, Error> {
    let ids = history.opt_outs.iter().map(|(_, opt_out, _)| opt_out.id);
    let ids: BTreeSet<RequestId> = ids.filter(|found| id.is_none_or(|wanted| wanted == *found)).collect();
    if ids.len() > 1 {
        let open = history.opt_outs.iter().filter(|(_, _, removal)| !removal.as_ref().is_some_and(Removal::is_undone));
        return Err(Error::SeveralOptOuts(open.take(8).map(|(_, opt_out, _)| opt_out.id.to_string()).collect()));
    }
    ids.first().copied().ok_or(Error::UnknownOptOut)
}
