//! Uploads that add or remove opt-outs.

use std::sync::Arc;

use anyhow::anyhow;
use dnc_core::failure::{InvalidField, MAX_ID_BYTES};
use dnc_core::ids::{RequestId, TenantId};
use dnc_core::suppression::MAX_TEXT_BYTES;
use dnc_diagnostic::reason;
use dnc_files::Purpose;
use dnc_proto::v1::{UploadRemovalsHeader, UploadResult, UploadSuppressionsHeader};
use tokio::sync::mpsc;

use super::{
    MAX_BATCH_ROWS, MAX_REJECT_BYTES, SeekableContent, UploadReport, UploadedFile, column_mappings, file_error,
    read_blocking, send_with_retries,
};
use crate::file::opt_outs::{self, NumberRow};
use crate::file::{FieldMapper, RejectTable};
use crate::suppress::{
    Addition, Bulk, BulkItemOutcome, BulkRemoval, BulkWriteResult, Error, Suppressions, request_id_or_new,
};

/// The maximum total size of the cells in a batch.
const MAX_BATCH_BYTES: usize = 4 << 20;

/// The options shared by uploads of additions and removals. `csv_column` selects the phone columns, and `partial` skips
/// invalid rows instead of rejecting the file.
struct UploadOptions {
    request_id: RequestId,
    csv_column: String,
    partial: bool,
    dry_run: bool,
}

impl Suppressions {
    /// Adds the numbers of a file.
    pub async fn upload(
        &self,
        tenant: TenantId,
        header: UploadSuppressionsHeader,
        file: UploadedFile<impl SeekableContent>,
    ) -> Result<UploadResult, Error> {
        let UploadSuppressionsHeader { csv_column, partial, dry_run, registry, reason, added_by, .. } = header;
        let UploadSuppressionsHeader { source, origin, scope, .. } = header;
        if !dry_run {
            InvalidField::require("reason", &reason, MAX_TEXT_BYTES)?;
            InvalidField::require("added_by", &added_by, MAX_ID_BYTES)?;
        }
        let defaults = Addition { registry, reason, added_by, source, origin, scope, ..Addition::default() };
        self.validate_defaults(tenant, &defaults).await?;
        let fields =
            FieldMapper::new(defaults, column_mappings(&header.column)?, dnc_clock::now_ms()).map_err(file_error)?;
        let options =
            UploadOptions { request_id: request_id_or_new(&header.request_id)?, csv_column, partial, dry_run };
        let send = |fields: Option<&FieldMapper>, lines: &[NumberRow], request_id| {
            let items = fields.iter().flat_map(|fields| lines.iter().map(|line| fields.to_request(line))).collect();
            self.add_bulk(tenant, Bulk { items, partial: true, request_id, import_id: String::new() })
        };
        apply(file, options, Some(fields), send).await
    }

    /// Removes the opt-outs of the numbers of a file.
    pub async fn upload_removals(
        &self,
        tenant: TenantId,
        header: UploadRemovalsHeader,
        mut file: UploadedFile<impl SeekableContent>,
    ) -> Result<UploadResult, Error> {
        let UploadRemovalsHeader { csv_column, partial, dry_run, registry, reason, removed_by, scope, .. } = header;
        if !dry_run {
            InvalidField::require("reason", &reason, MAX_TEXT_BYTES)?;
        }
        self.validate_removal(tenant, &registry, &scope).await?;
        file.read_options.purpose = Purpose::OptOutRemoval;
        let defaults = BulkRemoval { registry, reason, removed_by, scope, partial: true, ..BulkRemoval::default() };
        let options =
            UploadOptions { request_id: request_id_or_new(&header.request_id)?, csv_column, partial, dry_run };
        let send = |_: Option<&FieldMapper>, lines: &[NumberRow], request_id| {
            let phone_numbers = lines.iter().map(NumberRow::phone_number).collect();
            self.remove_bulk(tenant, BulkRemoval { phone_numbers, request_id, ..defaults.clone() })
        };
        apply(file, options, None, send).await
    }
}

async fn apply<F: Future<Output = Result<BulkWriteResult, Error>>>(
    mut file: UploadedFile<impl SeekableContent>,
    options: UploadOptions,
    mut fields: Option<FieldMapper>,
    send: impl Fn(Option<&FieldMapper>, &[NumberRow], String) -> F,
) -> Result<UploadResult, Error> {
    file.read_options.csv_column = Some(options.csv_column).filter(|columns| !columns.is_empty());
    // The receiver is dropped with the request, which stops both passes over the file.
    let (sender, mut batches) = mpsc::channel(1);
    let request = sender.clone();
    let (scan, rejects, fields, file) = read_blocking(move || {
        let mut rejects = RejectTable::new(MAX_REJECT_BYTES);
        let mut reject = |line: &NumberRow, error: &str| {
            line.reject(&mut rejects, error);
            Ok(())
        };
        let scan =
            opt_outs::scan(&file.name, &mut file.content, &file.read_options, fields.as_mut(), &mut reject, &|| {
                request.is_closed()
            })?;
        file.content.rewind()?;
        Ok((scan, rejects, Arc::new(fields), file))
    })
    .await?;
    if let Some(error) = scan.error().filter(|_| !options.partial && !options.dry_run) {
        return Err(Error::InvalidFile(error));
    }
    let mut report = UploadReport::new(
        scan.columns,
        [dnc_files::reading_notes(scan.read_as), scan.warnings].concat(),
        scan.first_invalid,
        rejects,
    );
    report.result.valid = scan.numbers - scan.invalid;
    if options.dry_run {
        return Ok(report.finish());
    }
    report.result.request_id = options.request_id.to_string();
    let reader_fields = Arc::clone(&fields);
    let reading = read_blocking(move || read_batches(file, Option::as_ref(&reader_fields), &sender));
    let writing = async move {
        // Derive each batch's ID by changing the low bits, which are random in every UUID version.
        let mut ids = (0_u128..).map(|batch| RequestId(options.request_id.0 ^ batch));
        while let Some((lines, id)) = batches.recv().await.zip(ids.next()) {
            let result =
                send_with_retries(report.result.applied, || send(Option::as_ref(&fields), &lines, id.to_string()))
                    .await?;
            record_batch(&mut report, &lines, result);
        }
        Ok(report.finish())
    };
    Ok(tokio::try_join!(writing, reading)?.0)
}

/// Sends the valid lines in batches. The same file always produces the same batches.
fn read_batches(
    file: UploadedFile<impl SeekableContent>,
    fields: Option<&FieldMapper>,
    batches: &mpsc::Sender<Vec<NumberRow>>,
) -> anyhow::Result<()> {
    let send = |batch: Vec<NumberRow>| batches.blocking_send(batch).map_err(|_| anyhow!("the upload was canceled"));
    let (mut batch, mut bytes) = (Vec::new(), 0);
    opt_outs::read(&file.name, file.content, &file.read_options, &mut |line| {
        anyhow::ensure!(!batches.is_closed(), "the upload was canceled");
        if line.number.is_err() || fields.is_some_and(|fields| fields.validation_error(&line).is_some()) {
            return Ok(());
        }
        bytes += line
            .cells
            .iter()
            .map(|(name, text)| size_of::<(String, String)>() + name.len() + text.len())
            .sum::<usize>();
        batch.push(line);
        if batch.len() < MAX_BATCH_ROWS && bytes < MAX_BATCH_BYTES {
            return Ok(());
        }
        bytes = 0;
        send(std::mem::take(&mut batch))
    })?;
    if batch.is_empty() { Ok(()) } else { send(batch) }
}

fn record_batch(report: &mut UploadReport, lines: &[NumberRow], result: BulkWriteResult) {
    for note in result.notes {
        if !report.result.diagnostics.contains(&note) {
            report.result.diagnostics.push(note);
        }
    }
    for (line, item) in lines.iter().zip(result.items) {
        report.result.removed += item.removed;
        let error = match item.outcome {
            BulkItemOutcome::Rejected(error) => error,
            _ if item.kept > 0 => reason!("newer_opt_out_kept")
                .message("the number has an opt-out that is newer than this request, and it was kept"),
            _ => {
                report.result.applied += 1;
                continue;
            }
        };
        report.result.rejected += 1;
        report.add_line_error(line.line, &error);
        line.reject(&mut report.rejects, &error.message);
    }
}
