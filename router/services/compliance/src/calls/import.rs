//! Imports a dialer's call log, for the command line and for uploads. Valid rows are recorded as calls. The others are
//! recorded as unread, and the invalid ones are also returned. Importing a file again does not count any call twice.

use std::io::{Read, Seek};

use dnc_api::upload::UploadedFile;
use dnc_core::base::failure::InvalidField;
use dnc_core::base::ids::RequestId;
use dnc_core::shard::job::OPT_OUTS_COUNT;
use dnc_diagnostic::{Diagnose, Diagnostic, Param, ToParam, reason};
use dnc_files::{REJECT_COLUMNS, ReadAs, RejectTable};
use dnc_imports::upload::describe;
use dnc_proto::v1::{self, ReportCallLogRequest, ReportCallsResponse, UploadColumn, UploadLine, UploadResult};
use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use tokio::sync::mpsc;
use tokio::task::spawn_blocking;
use xxhash_rust::xxh3::xxh3_128;

use super::RowKind;
use super::log_reader::{RowReader, for_each_record, own_cells};
use super::replacement::ReplacedImport;
use crate::Error;
use crate::violations::UndeterminedCause;

/// Rows per request, and their `other_text`. Even with all fields at their limits, a request stays below gRPC's 4 MiB.
const BATCH_SIZE: usize = 1_800;
const BATCH_TEXT_BYTES: usize = 256 << 10;
/// One request is evaluated while another waits for its shards. Reports order calls by their times, not by their records.
const MAX_IN_FLIGHT: usize = 2;
/// Limits the invalid lines that the result lists individually.
const MAX_LISTED_ERRORS: usize = 20;
/// Leaves space for the ID of the replacing import.
const MAX_REASON_BYTES: usize = 800;
/// The name in the import history for the count of rows that say not to call again.
pub(super) const REQUESTS_COUNT: &str = "do_not_call_requests";

/// A call log, and how to read it.
pub struct CallLog<R> {
    pub file: UploadedFile<R>,
    /// `FIELD=VALUE` for rows that have no value of their own.
    pub defaults: Vec<String>,
    /// Whether to read the file without recording it.
    pub dry_run: bool,
    /// The size limit for the rejected rows in the result.
    pub max_reject_bytes: usize,
    /// The ID of an import to withdraw afterward, and why. Both may be empty.
    pub replaces: String,
    pub reason: String,
    /// Whether the opt-outs that only the replaced import has are taken back.
    pub undo_opt_outs: bool,
    /// Whether requests not to be called add no opt-outs.
    pub no_opt_outs: bool,
}

/// The cluster, as a client or a router reaches it.
pub trait CallDestination {
    type Error: From<Error>;

    fn start(
        &self,
        request: v1::StartImportRecordRequest,
    ) -> BoxFuture<'_, Result<v1::StartImportRecordResponse, Self::Error>>;
    fn send(&self, request: ReportCallLogRequest) -> BoxFuture<'_, Result<ReportCallsResponse, Self::Error>>;
    /// Returns whether the result was stored.
    fn finish(&self, request: v1::FinishImportRecordRequest) -> BoxFuture<'_, bool>;
    fn undo(&self, request: v1::UndoImportRequest) -> BoxFuture<'_, Result<v1::UndoResult, Self::Error>>;
}

impl<R: Read + Seek + Send + 'static> CallLog<R> {
    /// A replaced import is withdrawn last, so that a failure leaves no call out.
    pub async fn import<D: CallDestination>(self, cluster: &D) -> Result<UploadResult, D::Error> {
        let (withdrawal, dry_run) = (self.withdrawal().map_err(Error::from)?, self.dry_run);
        let (mut replaced, no_opt_outs, replaces) = (None, self.no_opt_outs, self.replaces.clone());
        if let Some(request) = withdrawal {
            let preview = cluster.undo(v1::UndoImportRequest { dry_run: true, ..request.clone() }).await?;
            replaced = Some(ReplacedImport::new(request, &preview)?);
        }
        let (log, mut reader, table, start) = spawn_blocking(|| self.prepare()).await.map_err(Error::from)??;
        if let Some(old) = &replaced {
            old.check_file(&reader, &start.sha256).map_err(Error::File)?;
            reader.unmatched = old.expected_calls(&start.sha256);
        }
        let v1::StartImportRecordResponse { import_id, diagnostics } =
            if dry_run { Default::default() } else { cluster.start(start).await? };
        if let Some(error) = diagnostics.iter().find(|note| note.code == "call_log_times_differ") {
            return Err(Error::File(error.clone()).into());
        }
        // Reports could not show that such an import was interrupted, or has unread notes.
        if let Some(cause) = diagnostics.iter().find(|note| note.code == "import_not_recorded") {
            return Err(Error::File(
                // Reference: The history record of the job is missing or unfinished, and the message says what was
                // applied.
                reason!("import_not_recorded").message(format!("no calls were recorded: {cause}")),
            )
            .into());
        }
        send_progress(cluster, &import_id, Default::default()).await?;
        let default_fields = reader.default_fields.clone();
        let (sender, mut batches) = mpsc::channel(1);
        let own_id = import_id.clone();
        let reader = spawn_blocking(move || log.read(reader, (&table, &own_id), &sender));
        let (mut total, mut unread, mut inbound) = (ReportCallsResponse::default(), 0, 0);
        let mut in_flight = FuturesUnordered::new();
        loop {
            tokio::select! {
                Some(batch) = batches.recv(), if in_flight.len() < MAX_IN_FLIGHT => {
                    unread += batch.unread_rows.len() as u64;
                    inbound += batch.unread_rows.iter().filter(|row| row.kind == RowKind::Inbound.as_str()).count() as u64;
                    let (import_id, default_fields, replaces) = (import_id.clone(), default_fields.clone(), replaces.clone());
                    in_flight.push(cluster.send(ReportCallLogRequest { import_id, default_fields, no_opt_outs, replaces, ..batch }));
                }
                Some(response) = in_flight.next() => add(&mut total, response?),
                else => break,
            }
        }
        let (result, reader) = reader.await.map_err(Error::from)??;
        send_progress(cluster, &import_id, reader.progress()).await?;
        let mut result = UploadResult { applied: total.recorded, import_id, ..result };
        if result.import_id.is_empty() && !dry_run && reader.requests + u64::from(reader.progress().unread_notes) > 0 {
            // Reference: The call log has no history record, so reports may miss its notes and requests not to be
            // called; import it again later.
            result.diagnostics.push(reason!("call_requests_not_tracked").warning(
                "this import has no history record, so reports may miss its notes and requests not to be called; import it again later",
            ));
        }
        let replacement = replaced.filter(|_| !dry_run).map(|old| (old.check_calls(&reader, &total), old.withdrawal));
        if replacement.is_some() {
            (total.repeated, total.changed) = (0, 0);
        }
        // The same file with the same options differs only by the dispositions that were explained since.
        let id = Param { value: Some(result.import_id.to_param()) };
        if diagnostics.iter().any(|note| note.code == "call_log_imported_before" && note.params.get("id") == Some(&id))
        {
            total.repeated += std::mem::take(&mut total.changed);
        }
        result.diagnostics.extend(diagnostics.into_iter().chain(notes(&total, unread, inbound)));
        result.diagnostics.extend(super::requests::notes(reader.requests, &total, (dry_run, no_opt_outs)));
        let skipped = unread.saturating_sub(result.rejected) + total.not_dialed;
        let counts = [
            ("applied", result.applied),
            ("rejected", result.rejected),
            ("listed", total.listed),
            ("skipped", skipped),
            (REQUESTS_COUNT, reader.requests),
            (OPT_OUTS_COUNT, total.opt_outs),
        ];
        let counts = counts.map(|(name, count)| v1::ImportCount { name: name.into(), count }).into();
        let finish = v1::FinishImportRecordRequest {
            import_id: result.import_id.clone(),
            counts,
            receipt: reader.sample.encode(),
        };
        if !result.import_id.is_empty() && !cluster.finish(finish).await {
            result.diagnostics.push(
                reason!("import_not_recorded")
                    .warning("this import is complete, but its history record may be unfinished"),
            );
        }
        if let Some((note, request)) = replacement {
            result.diagnostics.push(note.map_err(|error| {
                Error::File(error.reason().message(format!("{error} (this import is {})", result.import_id)))
            })?);
            let reason = format!("{} (replaced by import {})", request.reason, result.import_id);
            let (replaced_by, undoes_opt_outs) = (result.import_id.clone(), request.undo_opt_outs);
            let undone = cluster.undo(v1::UndoImportRequest { reason, replaced_by, ..request }).await?;
            if let count @ 1.. =
                if undoes_opt_outs { undone.opt_outs_undone.saturating_sub(undone.still_opted_out) } else { 0 }
            {
                // Reference: The replaced call log had opt-outs that this one lacks, and they were taken back.
                let note = reason!("replaced_opt_outs_undone", count);
                result.diagnostics.push(
                    note.warning(format!(
                        "opt-outs that only the replaced import had, and that were taken back: {count}"
                    )),
                );
            }
        }
        Ok(UploadResult { notes: dnc_diagnostic::messages(&result.diagnostics), ..result })
    }

    fn withdrawal(&self) -> Result<Option<v1::UndoImportRequest>, InvalidField> {
        if !self.replaces.is_empty() && !self.dry_run {
            InvalidField::require("reason", &self.reason, MAX_REASON_BYTES)?;
        }
        let request = v1::UndoImportRequest {
            import_id: self.replaces.clone(),
            reason: self.reason.clone(),
            undo_opt_outs: self.undo_opt_outs,
            ..Default::default()
        };
        Ok(Some(request).filter(|request| !request.import_id.is_empty()))
    }

    fn prepare(mut self) -> Result<(Self, RowReader, ReadAs, v1::StartImportRecordRequest), Error> {
        let (reader, table) = RowReader::scan(&mut self.file, &self.defaults)?;
        let mut start = describe(&mut self.file, &table.layout).map_err(dnc_audit::Error::from)?;
        // The same file with the same options resumes its record, so that one withdrawal covers all of its runs.
        let options = format!("{} {:?} {}", start.layout, self.defaults, self.replaces);
        start.request_id = RequestId(xxh3_128(options.as_bytes())).to_string();
        start.source = reader.first_time.map(|(line, time)| format!("line {line} at {time}")).unwrap_or_default();
        start.replace = !self.replaces.is_empty();
        Ok((self, reader, table, start))
    }

    fn read(
        mut self,
        mut reader: RowReader,
        (table, import_id): (&ReadAs, &str),
        batches: &mpsc::Sender<ReportCallLogRequest>,
    ) -> Result<(UploadResult, RowReader), Error> {
        // The result lists all columns, so the summary need not name the called number's.
        let diagnostics = ReadAs { columns: Vec::new(), ..table.clone() }.diagnostics();
        let mut result =
            UploadResult { diagnostics, layout_name: table.layout.name.clone(), ..UploadResult::default() };
        let (mut rejects, mut batch, mut undated) =
            (RejectTable::new(self.max_reject_bytes), ReportCallLogRequest::default(), Vec::new());
        let mut text_bytes = 0;
        let send = |batch| {
            _ = (!self.dry_run && batch != ReportCallLogRequest::default())
                .then(|| batches.blocking_send(batch).is_ok())
        };
        let send_undated = |rows: &mut Vec<_>, reader: &RowReader, is_last| {
            let unread_rows = rows.drain(..).map(|row| reader.with_any_time(row, is_last)).collect();
            send(ReportCallLogRequest { unread_rows, ..Default::default() });
        };
        for_each_record(&mut self.file, &mut |record| {
            let unread = match RowReader::skipped_as(&record) {
                _ if batches.is_closed() => return,
                Some(kind) => Some(reader.unread_row(&record, kind, "")),
                None => match reader.parse(&record) {
                    Ok((call, origin)) => {
                        result.valid += 1;
                        text_bytes += call.other_text.len();
                        batch
                            .calls_with_notes
                            .extend(record.remarks.has_unread_note.then_some(batch.calls.len() as u32));
                        if !origin.import.is_empty() {
                            batch.rejected_imports.resize(batch.calls.len(), String::new());
                            batch.rejected_imports.push(origin.import);
                        }
                        batch.calls.push(call);
                        batch.lines.push(origin.line);
                        None
                    }
                    Err(error) => {
                        let (line, row) = (record.line, reader.unread_row(&record, RowKind::Rejected, &error.code));
                        let import = if row.rejected_import.is_empty() { import_id } else { &row.rejected_import };
                        let origin = [(REJECT_COLUMNS[0], import), (REJECT_COLUMNS[1], &row.line.to_string())];
                        rejects.add(own_cells(&record).chain(origin), &format!("line {}: {error}", row.line));
                        let item = UploadLine { line, error: error.to_string(), diagnostic: Some(error) };
                        result.lines.extend((result.lines.len() < MAX_LISTED_ERRORS).then_some(item));
                        Some(row)
                    }
                },
            };
            reader.count_note(&record);
            batch.dated_requests.extend(reader.dated_requests(&record));
            match unread {
                Some(row) if row.earliest.is_empty() => undated.push(row),
                row => batch.unread_rows.extend(row),
            }
            if undated.len() == BATCH_SIZE {
                send_undated(&mut undated, &reader, false);
            }
            if batch.calls.len() + batch.unread_rows.len() + batch.dated_requests.len() >= BATCH_SIZE
                || text_bytes >= BATCH_TEXT_BYTES
            {
                text_bytes = 0;
                send(std::mem::take(&mut batch));
            }
        })?;
        send_undated(&mut undated, &reader, true);
        send(batch);
        result.diagnostics.extend(reader.notes());
        result.diagnostics.extend(
            // Reference: The response has only the first of the rejected rows.
            (rejects.is_truncated && self.max_reject_bytes > 0)
                .then(|| reason!("rejects_truncated").info("only the first rejected rows are returned")),
        );
        result.diagnostics.extend(
            // Reference: The file changed nothing; check that it is the right file.
            (result.valid == 0).then(|| reason!("nothing_applied").warning("the file has no valid outbound calls")),
        );
        let result = UploadResult {
            columns: table
                .layout
                .meanings()
                .into_iter()
                .map(|(name, meaning)| UploadColumn { name, meaning })
                .collect(),
            rejected: rejects.rows,
            rejects: String::from_utf8_lossy(&rejects.take()).into_owned(),
            ..result
        };
        Ok((result, reader))
    }
}

async fn send_progress<D: CallDestination>(
    cluster: &D,
    import_id: &str,
    progress: v1::CallLogProgress,
) -> Result<(), D::Error> {
    if !import_id.is_empty() {
        cluster
            .send(ReportCallLogRequest { import_id: import_id.into(), progress: Some(progress), ..Default::default() })
            .await?;
    }
    Ok(())
}

fn add(total: &mut ReportCallsResponse, more: ReportCallsResponse) {
    total.recorded += more.recorded;
    total.not_dialed += more.not_dialed;
    total.listed += more.listed;
    total.repeated += more.repeated;
    total.changed += more.changed;
    total.not_compared += more.not_compared;
    total.unread_rows += more.unread_rows;
    total.opt_outs += more.opt_outs;
    total.opt_outs_outranked += more.opt_outs_outranked;
    more.undetermined.into_iter().for_each(|(cause, count)| *total.undetermined.entry(cause).or_default() += count);
}

/// Describes the cluster's response to a log that has `unread` rejected and skipped rows. Its `inbound` ones need no fix.
fn notes(total: &ReportCallsResponse, unread: u64, inbound: u64) -> Vec<Diagnostic> {
    let &ReportCallsResponse { listed, repeated, changed, not_compared, not_dialed, .. } = total;
    let (unread_rows, lost) = (total.unread_rows.saturating_sub(inbound), unread.saturating_sub(total.unread_rows));
    let counts = [
        // Reference: Some calls went to a number that was LISTED at the time.
        (listed, reason!("calls_to_listed_numbers", count = listed).warning("calls to a number that was LISTED at the time")),
        // Reference: Some rows are attempts that were not dialed, such as blocked ones, and do not count as calls.
        (
            not_dialed,
            reason!("calls_not_dialed", count = not_dialed).info("attempts that were not dialed, and are not calls"),
        ),
        // Reference: Some calls were already reported, and count once.
        (repeated, reason!("calls_repeated", count = repeated).info("calls that were already reported, and count once")),
        (
            changed,
            // Reference: Some calls were already reported with other facts, and both reports count unless an import is
            // withdrawn.
            reason!("calls_changed", count = changed).warning("calls that were already reported with other facts or in another time zone (both reports are kept, and each counts unless its import is withdrawn)"),
        ),
        (
            not_compared,
            // Reference: Some calls were not compared with earlier imports, which the compliance report will do.
            reason!("calls_not_compared", count = not_compared).info("calls that only the report will compare with earlier imports"),
        ),
        (
            unread_rows,
            // Reference: Some call log rows were rejected or skipped, and the report counts them until they are fixed
            // or dismissed.
            reason!("call_rows_unread", count = unread_rows).warning("rejected and skipped rows, which the report counts until they are fixed or dismissed"),
        ),
        (
            lost,
            // Reference: The report cannot count the rejected and skipped rows, because the cluster's upgrade is not
            // finished.
            reason!("call_rows_not_recorded", count = lost).warning("rejected and skipped rows that the report cannot count, because the cluster's upgrade is not finished"),
        ),
    ];
    let counts = counts
        .into_iter()
        .filter(|(count, _)| *count > 0)
        .map(|(count, note)| Diagnostic { message: format!("{note}: {count}"), ..note });
    // With daily lists, that is so for most calls of a weekly log, and the report uses their checks.
    let undetermined = total.undetermined.iter().filter(|(cause, _)| *cause != UndeterminedCause::ListDeleted.as_str());
    let undetermined = undetermined.map(|(cause, count)| {
        let reason = UndeterminedCause::parse(cause).map_or(cause.as_str(), |parsed| parsed.explanation());
        // Reference: Some calls cannot be evaluated, for the cause in `doubt`.
        reason!("calls_undetermined", count, doubt = cause).info(format!(
            "calls that cannot be determined unless they were reported before, because {reason}: {count}"
        ))
    });
    counts.chain(undetermined).collect()
}
