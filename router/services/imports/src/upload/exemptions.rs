//! Grants the exemptions of a file. With `replace`, also withdraws those from the same source that the file omits.

use std::collections::BTreeSet;

use dnc_api::upload::UploadedFile;
use dnc_core::number::PhoneNumber;
use dnc_diagnostic::{Diagnostic, reason};
use dnc_proto::v1;
use jiff::Zoned;

use super::{Batch, SeekableContent, Upload, describe, read_blocking};
use crate::absent::AbsentNumbers;
use crate::error::{Error, Result};
use crate::exemptions::{self, ExemptionFile, ReadOptions};
use crate::notes::ConsentNotes;
use crate::replace::{self, Withdrawals};

/// A retry resends the whole batch, so a slow cluster must be able to write it within one deadline.
const MAX_BATCH_BYTES: usize = 2 << 20;
pub(super) const MAX_BATCH_ROWS: usize = 5_000;

impl Upload<'_> {
    /// Reads a whole file into memory, and counts its invalid rows in the tally. Also returns the file.
    pub async fn read_exemptions<R: SeekableContent>(
        &mut self,
        mut file: UploadedFile<R>,
        job: &v1::UploadExemptionsHeader,
        max_rows: u64,
    ) -> Result<(ExemptionFile, R)> {
        let (mut tally, options) = (std::mem::take(&mut self.tally), ReadOptions::new(job, &Zoned::now(), max_rows));
        let (result, tally) = read_blocking(move || {
            let mut contents = exemptions::read(&mut file, &options, &mut tally)?;
            contents.record = describe(&mut file, &contents.layout)?;
            Ok(((contents, file.content), tally))
        })
        .await?;
        self.tally = tally;
        Ok(result)
    }

    /// Applies or previews a file. Nothing is changed if the file is rejected.
    pub async fn apply_exemptions(&mut self, file: &ExemptionFile, job: &v1::UploadExemptionsHeader) -> Result<()> {
        let v1::UploadExemptionsHeader { source, granted_by, replace, withdrawals_only, restore_withdrawn, .. } =
            job.clone();
        let (destination, mut withdrawals) = (self.destination, Withdrawals::default());
        if replace {
            withdrawals = replace::find_withdrawals(destination, &source, &file.rows, &file.unreadable).await?;
            if !job.force && !withdrawals_only {
                self.tally.safety_warning = withdrawals.safety_warning(destination, &source).await?;
            }
        }
        let doubt = self.tally.safety_warning.clone().filter(|_| !job.dry_run).map(replace::safety_error);
        if let Some(error) = file.error.clone().filter(|_| !withdrawals_only).or(doubt) {
            let error = withdrawals.rejection(&error);
            return Err(Error::Rejected(match file.refusals.len() {
                0 => error,
                count => Diagnostic {
                    message: format!(
                        "{error}\nWARNING: refusals of consent and requests not to be called in this file that were NOT APPLIED: {count}"
                    ),
                    ..error
                },
            }));
        }
        let (author, record) = (granted_by.clone(), file.record.clone());
        self.start(
            v1::StartImportRecordRequest { author, source: source.clone(), replace, withdrawals_only, ..record },
            job.dry_run,
        )
        .await;
        // Without a record or a write, a later undo could restore an exemption that this file omits.
        let unrecorded = self.tally.notes.iter().find(|note| note.code == "import_not_recorded");
        if let Some(note) = unrecorded.filter(|_| withdrawals_only && withdrawals.count() == 0) {
            return Err(Error::Rejected(note.clone()));
        }
        let refused = self.apply_refusals(file, job).await;
        if !replace {
            self.warn_about_skipped_consents(file, &source).await;
        }
        // This comes first, because a retry finds no absent number once its exemption is withdrawn.
        AbsentNumbers::find(destination, withdrawals.items(), file, &source)
            .await?
            .settle(destination, job, &mut self.tally)
            .await?;
        // Withdraw before granting, so that the active exemptions are always a subset of the old file or of the new one.
        match job.dry_run {
            true => self.tally.removed = withdrawals.count(),
            false => withdrawals.apply(destination, &source, &granted_by, &mut self.tally).await?,
        }
        refused.map_err(|error| {
            error.context("consents that this file refuses may still be active, and none were granted")
        })?;

        if let Some(notes) = &file.unread_notes
            && !(job.dry_run || withdrawals_only)
        {
            self.record_notes(notes)
                .await
                .map_err(|error| error.context("failed to record the unread notes, so no consent was granted"))?;
        }
        let (rows, defaults) = (
            if withdrawals_only { &[][..] } else { &file.rows },
            v1::GrantExemptionRequest { granted_by, ..Default::default() },
        );
        let mut consenting = BTreeSet::new();
        let longest = rows.iter().map(|row| row.encoded_size(&defaults)).fold(1, usize::max);
        for rows in rows.chunks((MAX_BATCH_BYTES / longest).clamp(1, MAX_BATCH_ROWS)) {
            let (items, import_id) =
                (rows.iter().map(|row| row.to_request(&defaults)).collect(), self.tally.import_id.clone());
            let batch = Batch::Grant(v1::BulkGrantExemptionsRequest {
                items,
                source: source.clone(),
                request_id: String::new(),
                restore_withdrawn,
                import_id,
            });
            if self.stop.is_cancelled() {
                self.tally.effect = None;
            } else if job.dry_run {
                self.preview(batch).await;
            } else {
                self.tally.unknown += rows.len() as u64;
                for (row, result) in rows.iter().zip(destination.write(batch).await?.results) {
                    self.tally.unknown -= 1;
                    if self.tally.add_result(row.line, result).is_none() && row.basis.is_consent() {
                        consenting.insert(row.number);
                    }
                }
            }
        }
        if job.dry_run {
            self.tally.effect.iter_mut().for_each(|effect| effect.exemptions_ended += self.tally.consents_ended);
            return Ok(());
        }
        if replace && !self.stop.is_cancelled() {
            // An undo, or another import of the same source, may have run concurrently.
            let left = replace::find_withdrawals(destination, &source, &file.rows, &file.unreadable).await;
            let left = left.map_err(|error| error.context("cannot confirm that the source now matches the file"))?;
            (self.tally.extra, self.tally.missing) =
                (left.count(), self.tally.acknowledged.saturating_sub(left.retained_count()));
        }
        self.note_opt_outs(&Vec::from_iter(consenting)).await;
        self.finish(false).await;
        Ok(())
    }

    /// Records and names the notes that no one has read in an earlier import.
    async fn record_notes(&mut self, notes: &ConsentNotes) -> Result<()> {
        let request = v1::ReportCallLogRequest { import_id: self.tally.import_id.clone(), ..Default::default() };
        if request.import_id.is_empty() {
            self.tally.notes.push(notes.warning());
            return Ok(());
        }
        let all = v1::ReportCallLogRequest { note_checksums: notes.checksums(), ..request.clone() };
        let response = self.destination.record_notes(all).await?;
        if let Some(unread) = notes.without(&response.read_note_checksums) {
            let progress = Some(unread.progress(dnc_clock::now_ms()));
            self.destination.record_notes(v1::ReportCallLogRequest { progress, ..request }).await?;
            self.tally.notes.push(unread.warning());
        }
        Ok(())
    }

    /// A consent removes no opt-out, which the user may not expect.
    async fn note_opt_outs(&mut self, numbers: &[PhoneNumber]) {
        let mut count = 0;
        for numbers in numbers.chunks(MAX_BATCH_ROWS).take_while(|_| !self.stop.is_cancelled()) {
            let request = v1::BulkRemoveSuppressionsRequest {
                phone_numbers: numbers.iter().map(PhoneNumber::to_string).collect(),
                reason: "preview".into(),
                ..Default::default()
            };
            // The import is complete either way, and these numbers stay blocked.
            let Ok(effect) = self.destination.preview(Batch::Remove(request)).await else { break };
            count += effect.applied;
        }
        self.tally.notes.extend((count > 0).then(|| {
            // Reference: Some numbers with a consent stay LISTED because of an earlier opt-out; remove it if the person
            // has opted in again.
            reason!("opt_outs_outrank_consent", count)
                .info(format!("numbers that stay LISTED despite their consent, because of an earlier opt-out: {count}"))
        }));
    }
}
