//! Runs the uploads of REST and gRPC inside the router.

use std::time::Duration;

use dnc_api::upload::{SpooledFile, UploadedFile};
use dnc_core::base::failure::{InvalidField, MAX_ID_BYTES};
use dnc_core::base::ids::TenantId;
use dnc_core::optouts::suppression::MAX_TEXT_BYTES;
use dnc_diagnostic::{Diagnose, Diagnostic, reason};
use dnc_optouts::suppress::{Addition, BulkItemOutcome, BulkRemoval, BulkWriteResult, Error, request_id_or_new};
use dnc_optouts::suppressions_response;
use dnc_proto::v1;
use dnc_retry::RetryPolicy;
use futures::future::BoxFuture;
use futures::{FutureExt, TryFutureExt};
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use crate::FieldMapper;
use crate::ImportsApi;
use crate::replace::safety_error;
use crate::upload::{Batch, BatchPlan, Destination, FailedLine, Operation, Upload, UploadTally};

/// How long a batch is retried.
const RETRY_TIMEOUT: Duration = Duration::from_secs(60);
const RETRY_POLICY: RetryPolicy = RetryPolicy::jittered(Duration::from_millis(100), Duration::from_secs(2));
const MAX_REJECT_BYTES: usize = 1 << 20;
/// An exemption file is kept in memory.
const MAX_EXEMPTION_ROWS: u64 = 250_000;
const MAX_EXEMPTION_BYTES: u64 = 128 << 20;
const MAX_ANSWER_ROWS: usize = 1_000_000;

type File = UploadedFile<SpooledFile>;

pub struct TenantUploads<'a> {
    pub api: &'a ImportsApi,
    pub tenant: TenantId,
}

impl TenantUploads<'_> {
    pub async fn add(&self, header: v1::UploadSuppressionsHeader, file: File) -> Result<v1::UploadResult, Error> {
        let v1::UploadSuppressionsHeader { partial, dry_run, registry, source, origin, scope, .. } = header;
        let reason = required("reason", header.reason, MAX_TEXT_BYTES, dry_run)?;
        let added_by = required("added_by", header.added_by, MAX_ID_BYTES, dry_run)?;
        let defaults = Addition { registry, reason, added_by, source, origin, scope, ..Addition::default() };
        self.api.suppressions.validate_defaults(self.tenant, &defaults).await?;
        let operation = Operation::Add(Box::new(FieldMapper::new(defaults, dnc_clock::now_ms())));
        self.opt_outs(file, operation, &header.request_id, partial, dry_run).await
    }

    pub async fn remove(&self, header: v1::UploadRemovalsHeader, file: File) -> Result<v1::UploadResult, Error> {
        let v1::UploadRemovalsHeader { partial, dry_run, registry, removed_by, scope, .. } = header;
        let reason = required("reason", header.reason, MAX_TEXT_BYTES, dry_run)?;
        self.api.suppressions.validate_removal(self.tenant, &registry, &scope).await?;
        let operation =
            Operation::Remove(BulkRemoval { registry, reason, removed_by, scope, ..BulkRemoval::default() });
        self.opt_outs(file, operation, &header.request_id, partial, dry_run).await
    }

    async fn opt_outs(
        &self,
        file: File,
        operation: Operation,
        id: &str,
        partial: bool,
        is_dry_run: bool,
    ) -> Result<v1::UploadResult, Error> {
        let (request_id, mut upload) =
            (request_id_or_new(id)?, Upload::new(self, CancellationToken::new(), MAX_REJECT_BYTES));
        let file = upload.scan_opt_outs(file, operation).await.map_err(to_error)?;
        let scan = file.scan.clone();
        if let Some(error) = scan.error.clone().filter(|_| !partial && !is_dry_run) {
            return Err(Error::InvalidFile(error));
        }
        let plan = BatchPlan {
            request_id,
            max_rows: 5_000,
            max_bytes: 4 << 20,
            includes_invalid: false,
            concurrency: 1,
            partial: true,
            is_dry_run,
        };
        upload
            .apply_opt_outs(file, plan)
            .await
            .map_err(|error| stopped(to_error(error), upload.tally.acknowledged, 0))?;
        let request_id = if is_dry_run { String::new() } else { request_id.to_string() };
        Ok(v1::UploadResult {
            request_id,
            valid: scan.numbers - scan.invalid,
            ..to_result(upload.tally, scan.columns(), scan.notes)
        })
    }

    pub async fn grant(&self, header: v1::UploadExemptionsHeader, mut file: File) -> Result<v1::UploadResult, Error> {
        InvalidField::require("source", &header.source, MAX_TEXT_BYTES)?;
        InvalidField::require("granted_by", &header.granted_by, MAX_ID_BYTES)?;
        if (header.force || header.withdrawals_only || header.revoke_absent) && !header.replace {
            return Err(
                InvalidField::new("replace", "is required for force, withdrawals_only and revoke_absent").into()
            );
        }
        file.read_options.max_bytes = file.read_options.max_bytes.min(MAX_EXEMPTION_BYTES);
        let mut upload = Upload::new(self, CancellationToken::new(), MAX_REJECT_BYTES);
        // The spooled file keeps its upload slot while its rows are in memory.
        let (mut contents, _file) =
            upload.read_exemptions(file, &header, MAX_EXEMPTION_ROWS).await.map_err(to_error)?;
        // A dry run reports invalid rows in its result.
        let file_error =
            contents.error.take_if(|_| header.dry_run && (upload.tally.rejected > 0 || header.withdrawals_only));
        let result = upload.apply_exemptions(&contents, &header).await;
        let mut tally = upload.tally;
        let overlap = "another import of this source overlapped, and left exemptions that are not in this file";
        let overlap = (tally.extra > 0).then(|| Error::ImportStopped { reason: overlap.into(), imported: 0 });
        if let Some(error) = result.err().map(to_error).or(overlap) {
            return Err(stopped(error, tally.acknowledged, tally.removed));
        }
        contents.notes.extend(file_error.or(tally.safety_warning.take().map(safety_error)));
        Ok(v1::UploadResult {
            valid: contents.rows.len() as u64,
            ..to_result(tally, contents.layout.meanings(), contents.notes)
        })
    }

    pub async fn record_answers(
        &self,
        header: v1::UploadReassignedHeader,
        file: File,
    ) -> Result<v1::UploadResult, Error> {
        let mut upload = Upload::new(self, CancellationToken::new(), MAX_REJECT_BYTES);
        let result = upload.apply_reassigned(file, &header, MAX_ANSWER_ROWS).await;
        let (layout, valid) = result.map_err(|error| stopped(to_error(error), upload.tally.acknowledged, 0))?;
        Ok(v1::UploadResult { valid, ..to_result(upload.tally, layout.meanings(), Vec::new()) })
    }

    async fn write_once(&self, batch: Batch) -> Result<BulkWriteResult, Error> {
        let (ImportsApi { suppressions, exemptions, .. }, tenant) = (self.api, self.tenant);
        match batch {
            Batch::Add(request) => suppressions.add_bulk(tenant, request).await,
            Batch::Grant(request) => exemptions.grant_bulk(tenant, request).await,
            Batch::Revoke(request) => exemptions.revoke_bulk(tenant, request).await,
            Batch::Remove(request) => suppressions.remove_bulk(tenant, request).await.map(|mut result| {
                for item in result
                    .items
                    .iter_mut()
                    .filter(|item| item.kept > 0 && item.outcome == BulkItemOutcome::Acknowledged)
                {
                    let message = "the number has an opt-out that is newer than this request, and it was kept";
                    (item.outcome, item.kept) =
                        (BulkItemOutcome::Rejected(reason!("newer_opt_out_kept").message(message)), 0);
                }
                result
            }),
        }
    }
}

impl Destination for TenantUploads<'_> {
    fn write(&self, batch: Batch) -> BoxFuture<'_, anyhow::Result<v1::BulkSuppressionsResponse>> {
        let is_withdrawal = matches!(batch, Batch::Revoke(_));
        let name_progress = move |error| match error {
            Error::ImportStopped { reason, imported } if is_withdrawal => {
                stopped(Error::ImportStopped { reason, imported: 0 }, 0, imported)
            }
            error => error,
        };
        with_retries(move || self.write_once(batch.clone()))
            .map_ok(suppressions_response)
            .map_err(name_progress)
            .err_into()
            .boxed()
    }

    fn may_have_applied(&self, _: &anyhow::Error) -> bool {
        true
    }

    fn preview(&self, batch: Batch) -> BoxFuture<'_, anyhow::Result<v1::BulkEffect>> {
        match batch {
            Batch::Add(request) => self.api.suppressions.preview_additions(self.tenant, request).err_into().boxed(),
            Batch::Remove(request) => self.api.suppressions.preview_removals(self.tenant, request).err_into().boxed(),
            Batch::Grant(request) => self.api.exemptions.preview_grants(self.tenant, request).err_into().boxed(),
            Batch::Revoke(_) => async { anyhow::bail!("withdrawals have no preview") }.boxed(),
        }
    }

    fn record_refusals(
        &self,
        request: v1::RecordRefusalsRequest,
    ) -> BoxFuture<'_, anyhow::Result<v1::RecordRefusalsResponse>> {
        self.api.exemptions.record_refusals(self.tenant, request).err_into().boxed()
    }

    fn record_reassigned(
        &self,
        request: v1::RecordReassignedRequest,
    ) -> BoxFuture<'_, anyhow::Result<v1::RecordReassignedResponse>> {
        self.api.exemptions.record_reassigned(self.tenant, request).err_into().boxed()
    }

    fn search_exemptions(
        &self,
        request: v1::SearchExemptionsRequest,
    ) -> BoxFuture<'_, anyhow::Result<v1::SearchExemptionsResponse>> {
        async move { Ok(self.api.exemptions.search(self.tenant, &request).await?) }.boxed()
    }

    fn start_record(
        &self,
        request: v1::StartImportRecordRequest,
    ) -> BoxFuture<'_, anyhow::Result<v1::StartImportRecordResponse>> {
        async move { Ok(self.api.suppressions.history().start(self.tenant, request).await?) }.boxed()
    }

    fn finish_record(&self, request: v1::FinishImportRecordRequest) -> BoxFuture<'_, anyhow::Result<()>> {
        async move { Ok(self.api.suppressions.history().finish(self.tenant, request).await.map(drop)?) }.boxed()
    }
}

/// Validates a parameter that a dry run may omit.
fn required(field: &'static str, value: String, max_bytes: usize, is_dry_run: bool) -> Result<String, InvalidField> {
    match InvalidField::require(field, &value, max_bytes) {
        Err(_) if is_dry_run => Ok("dry run".into()),
        result => result.map(|_| value),
    }
}

/// Any error that is not the cluster's is the file's.
pub fn to_error(error: anyhow::Error) -> Error {
    error.downcast().unwrap_or_else(|error: anyhow::Error| {
        let file_reason = error.downcast_ref::<dnc_files::ListFileError>().map(Diagnose::reason);
        let reason = file_reason.or_else(|| error.downcast_ref::<Diagnostic>().map(Diagnose::reason));
        Error::InvalidFile(reason.unwrap_or_else(|| reason!("file_unreadable")).message(format!("{error:#}")))
    })
}

/// Adds an upload's progress to the error that stopped it.
fn stopped(error: Error, applied: u64, withdrawn: u64) -> Error {
    if applied + withdrawn == 0 {
        return error;
    }
    let imported = applied + if let Error::ImportStopped { imported, .. } = error { imported } else { 0 };
    let withdrawals = if withdrawn > 0 { format!("; {withdrawn} exemptions were withdrawn") } else { String::new() };
    Error::ImportStopped { reason: failure_reason(error) + &withdrawals, imported }
}

/// Returns an error's message without the claim that nothing was changed, because earlier steps may have written data.
fn failure_reason(error: Error) -> String {
    match error {
        Error::NotApplied { reason, .. } | Error::ImportStopped { reason, .. } => reason,
        Error::NotReady => "this router has not loaded the catalog yet".into(),
        Error::InvalidItems(item_errors) => format!("a batch has {} invalid items", item_errors.len()),
        Error::OutcomeUnknown { .. } | Error::Unconfirmed => {
            "a batch was not confirmed in time and may have been applied".into()
        }
        other => other.to_string(),
    }
}

/// Retries a batch until every item is acknowledged or rejected, or [`RETRY_TIMEOUT`] passes.
async fn with_retries<F: Future<Output = Result<BulkWriteResult, Error>>>(
    send: impl Fn() -> F,
) -> Result<BulkWriteResult, Error> {
    let (deadline, mut backoff) = (Instant::now() + RETRY_TIMEOUT, RETRY_POLICY.backoff());
    // The highest acknowledged count of any attempt. `None` until an attempt may have written something.
    let mut written = None;
    loop {
        let result = send().await.map_err(|error| match written {
            Some(imported) => Error::ImportStopped { reason: failure_reason(error), imported },
            None => error,
        })?;
        let count = |test: fn(&BulkItemOutcome) -> bool| result.items.iter().filter(|item| test(&item.outcome)).count();
        if count(|outcome| matches!(outcome, BulkItemOutcome::Acknowledged | BulkItemOutcome::Unknown)) > 0 {
            written = written.max(Some(result.acknowledged()));
        }
        match count(|outcome| matches!(outcome, BulkItemOutcome::NotApplied(_) | BulkItemOutcome::Unknown)) {
            0 => return Ok(result),
            pending if Instant::now() >= deadline => {
                let reason =
                    format!("{pending} numbers were not confirmed in time, and the rest of the file was not sent");
                return Err(Error::ImportStopped { reason, imported: written.unwrap_or(0) });
            }
            _ => sleep(backoff.next_delay()).await,
        }
    }
}

fn to_result(
    mut tally: UploadTally,
    columns: Vec<(String, String)>,
    mut diagnostics: Vec<Diagnostic>,
) -> v1::UploadResult {
    diagnostics.append(&mut tally.notes);
    diagnostics.extend(
        tally
            .rejects
            .is_truncated
            .then(|| reason!("rejects_truncated").message("only the first 1 MiB of rejected rows is returned")),
    );
    let line =
        |FailedLine { line, error, .. }| v1::UploadLine { line, error: error.to_string(), diagnostic: Some(error) };
    let UploadTally {
        acknowledged: applied,
        rejected,
        superseded,
        removed,
        exemptions_ended,
        effect,
        import_id,
        layout_name,
        ..
    } = tally;
    v1::UploadResult {
        columns: columns.into_iter().map(|(name, meaning)| v1::UploadColumn { name, meaning }).collect(),
        notes: dnc_diagnostic::messages(&diagnostics),
        lines: tally.failures.into_iter().map(line).collect(),
        rejects: String::from_utf8_lossy(&tally.rejects.take()).into_owned(),
        diagnostics,
        applied,
        rejected,
        superseded,
        removed,
        exemptions_ended: exemptions_ended + tally.consents_ended,
        effect,
        import_id,
        layout_name,
        ..Default::default()
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;
    use std::future::ready;

    use dnc_core::base::ids::RequestId;

    use super::*;
    use dnc_optouts::suppress::BulkItemResult;

    fn not_applied() -> Error {
        Error::NotApplied { reason: "no leader".into(), request_id: RequestId(1) }
    }

    #[tokio::test]
    async fn first_batch_error_is_returned_unchanged() {
        let error = with_retries(|| ready(Err(not_applied()))).await.unwrap_err();
        assert!(matches!(error, Error::NotApplied { .. }), "{error}");
    }

    #[tokio::test]
    async fn a_failure_of_a_later_batch_reports_how_much_was_applied() {
        for failure in [not_applied, || Error::NotReady, || Error::InvalidItems(Vec::new()), || Error::UnknownRegistry]
        {
            let message = stopped(failure(), 5_000, 3).to_string();
            assert!(message.contains("3 exemptions were withdrawn"), "{message}");
            assert!(message.contains("5000 entries were imported") && !message.contains("nothing was"), "{message}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_failed_retry_counts_what_the_earlier_attempt_wrote() {
        let item =
            |outcome| BulkItemResult { outcome, id: None, number: None, removed: 0, kept: 0, exemptions_ended: 0 };
        let items = vec![item(BulkItemOutcome::Acknowledged), item(BulkItemOutcome::Unknown)];
        let first = RefCell::new(Some(BulkWriteResult { request_id: RequestId(1), items, notes: Default::default() }));
        let error = with_retries(|| ready(first.take().ok_or_else(not_applied))).await.unwrap_err();
        assert!(matches!(error, Error::ImportStopped { imported: 1, .. }), "{error}");
    }
}
