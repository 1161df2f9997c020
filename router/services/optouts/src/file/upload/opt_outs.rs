//! Uploads that add or remove opt-outs.

use std::sync::Arc;

use anyhow::anyhow;
use dnc_core::failure::{Invalid, MAX_ID_BYTES};
use dnc_core::ids::{RequestId, TenantId};
use dnc_core::suppression::MAX_TEXT;
use dnc_diagnostic::reason;
use dnc_files::Purpose;
use dnc_proto::v1::{UploadRemovalsHeader, UploadResult, UploadSuppressionsHeader};
use tokio::sync::mpsc;

use super::{BATCH, Content, MAX_REJECT_BYTES, Report, UploadedFile, bad_file, blocking, mappings, settled};
use crate::file::opt_outs::{self, Line};
use crate::file::{Fields, RejectTable};
use crate::suppress::{Addition, Bulk, BulkAnswer, BulkRemoval, Error, Outcome, Suppressions, request_id};

/// The most bytes of cells in a batch.
const BATCH_BYTES: usize = 4 << 20;

/// What additions and removals have in common.
struct Settings {
    request: RequestId,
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
        file: UploadedFile<impl Content>,
    ) -> Result<UploadResult, Error> {
        let UploadSuppressionsHeader { csv_column, partial, dry_run, registry, reason, added_by, .. } = header;
        let UploadSuppressionsHeader { source, origin, scope, .. } = header;
        if !dry_run {
            Invalid::require("reason", &reason, MAX_TEXT)?;
            Invalid::require("added_by", &added_by, MAX_ID_BYTES)?;
        }
        let usual = Addition { registry, reason, added_by, source, origin, scope, ..Addition::default() };
        self.validate(tenant, &usual).await?;
        let fields = Fields::new(usual, mappings(&header.column)?, dnc_clock::now_ms()).map_err(bad_file)?;
        let settings = Settings { request: request_id(&header.request_id)?, csv_column, partial, dry_run };
        let send = |fields: Option<&Fields>, lines: &[Line], request_id| {
            let items = fields.iter().flat_map(|fields| lines.iter().map(|line| fields.item(line))).collect();
            self.add_bulk(tenant, Bulk { items, partial: true, request_id })
        };
        apply(file, settings, Some(fields), send).await
    }

    /// Removes the opt-outs of the numbers of a file.
    pub async fn upload_removals(
        &self,
        tenant: TenantId,
        header: UploadRemovalsHeader,
        mut file: UploadedFile<impl Content>,
    ) -> Result<UploadResult, Error> {
        let UploadRemovalsHeader { csv_column, partial, dry_run, registry, reason, removed_by, scope, .. } = header;
        if !dry_run {
            Invalid::require("reason", &reason, MAX_TEXT)?;
        }
        self.validate_removal(tenant, &registry, &scope).await?;
        file.reading.purpose = Purpose::OptOutRemoval;
        let usual = BulkRemoval { registry, reason, removed_by, scope, partial: true, ..BulkRemoval::default() };
        let settings = Settings { request: request_id(&header.request_id)?, csv_column, partial, dry_run };
        let send = |_: Option<&Fields>, lines: &[Line], request_id| {
            let phone_numbers = lines.iter().map(Line::phone_number).collect();
            self.remove_bulk(tenant, BulkRemoval { phone_numbers, request_id, ..usual.clone() })
        };
        apply(file, settings, None, send).await
    }
}

async fn apply<F: Future<Output = Result<BulkAnswer, Error>>>(
    mut file: UploadedFile<impl Content>,
    settings: Settings,
    mut fields: Option<Fields>,
    send: impl Fn(Option<&Fields>, &[Line], String) -> F,
) -> Result<UploadResult, Error> {
    file.reading.csv_column = Some(settings.csv_column).filter(|columns| !columns.is_empty());
    let (survey, rejects, fields, file) = blocking(move || {
        let mut rejects = RejectTable::new(MAX_REJECT_BYTES);
        let mut reject = |line: &Line, why: &str| {
            line.reject(&mut rejects, why);
            Ok(())
        };
        let survey = opt_outs::survey(&file.name, &mut file.content, &file.reading, fields.as_mut(), &mut reject)?;
        file.content.rewind()?;
        Ok((survey, rejects, Arc::new(fields), file))
    })
    .await?;
    if let Some(fault) = survey.fault().filter(|_| !settings.partial && !settings.dry_run) {
        return Err(Error::File(fault));
    }
    let mut report = Report::new(
        survey.columns,
        [dnc_files::reading_notes(survey.read_as), survey.warnings].concat(),
        survey.first_invalid,
        rejects,
    );
    report.result.valid = survey.numbers - survey.invalid;
    if settings.dry_run {
        return Ok(report.finish());
    }
    report.result.request_id = settings.request.to_string();
    let (sender, mut batches) = mpsc::channel(1);
    let reader = Arc::clone(&fields);
    let reading = blocking(move || read_batches(file, Option::as_ref(&reader), &sender));
    let writing = async move {
        // The last bits of a UUID are random in every version.
        let mut ids = (0_u128..).map(|batch| RequestId(settings.request.0 ^ batch));
        while let Some((lines, id)) = batches.recv().await.zip(ids.next()) {
            let answer =
                settled(report.result.applied, || send(Option::as_ref(&fields), &lines, id.to_string())).await?;
            count(&mut report, &lines, answer);
        }
        Ok(report.finish())
    };
    Ok(tokio::try_join!(writing, reading)?.0)
}

/// Sends the valid lines in batches, which are the same for the same file.
fn read_batches(
    file: UploadedFile<impl Content>,
    fields: Option<&Fields>,
    batches: &mpsc::Sender<Vec<Line>>,
) -> anyhow::Result<()> {
    let send = |batch: Vec<Line>| batches.blocking_send(batch).map_err(|_| anyhow!("the upload was canceled"));
    let (mut batch, mut bytes) = (Vec::new(), 0);
    opt_outs::read(&file.name, file.content, &file.reading, &mut |line| {
        if line.number.is_err() || fields.is_some_and(|fields| fields.fault(&line).is_some()) {
            return Ok(());
        }
        bytes += line
            .cells
            .iter()
            .map(|(name, text)| size_of::<(String, String)>() + name.len() + text.len())
            .sum::<usize>();
        batch.push(line);
        if batch.len() < BATCH && bytes < BATCH_BYTES {
            return Ok(());
        }
        bytes = 0;
        send(std::mem::take(&mut batch))
    })?;
    if batch.is_empty() { Ok(()) } else { send(batch) }
}

fn count(report: &mut Report, lines: &[Line], answer: BulkAnswer) {
    for note in answer.notes {
        if !report.result.diagnostics.contains(&note) {
            report.result.diagnostics.push(note);
        }
    }
    for (line, item) in lines.iter().zip(answer.items) {
        report.result.removed += item.removed;
        let why = match item.outcome {
            Outcome::Refused(why) => why,
            _ if item.kept > 0 => reason!("newer_opt_out_kept")
                .message("the number has an opt-out that is newer than this request, and it was kept"),
            _ => {
                report.result.applied += 1;
                continue;
            }
        };
        report.result.rejected += 1;
        report.name(line.line, &why);
        line.reject(&mut report.rejects, &why.message);
    }
}
