//! Applies a file of answers from the Reassigned Numbers Database, or a carrier's deactivation file. An invalid row does
//! not hold up the others, because they can only block calls.

use std::collections::BTreeMap;

use dnc_api::upload::UploadedFile;
use dnc_core::base::failure::{InvalidField, MAX_ID_BYTES};
use dnc_core::number::PhoneNumber;
use dnc_core::optouts::reassigned::{AnswerKind, ReassignedAnswer, next_refresh};
use dnc_core::registry::list_name::date_in_name;
use dnc_diagnostic::{Diagnose, Diagnostic, reason};
use dnc_files::{Field, FileDates, FileKind, Layout, Record, TimeParser};
use dnc_optouts::exempt::reassigned::{parse, parse_day};
use dnc_proto::v1;
use jiff::civil::Date;

use super::exemptions::MAX_BATCH_ROWS;
use super::{SeekableContent, Upload, UploadTally, describe, read_blocking};
use crate::error::{Error, Result};
use crate::for_each_record;

type Row = (PhoneNumber, ReassignedAnswer);

impl Upload<'_> {
    /// Returns the file's layout, and the count of its valid answers.
    pub async fn apply_reassigned(
        &mut self,
        mut file: UploadedFile<impl SeekableContent>,
        job: &v1::UploadReassignedHeader,
        max_rows: usize,
    ) -> Result<(Layout, u64)> {
        InvalidField::check_len("source", &job.source, MAX_ID_BYTES)?;
        InvalidField::check_len("recorded_by", &job.recorded_by, MAX_ID_BYTES)?;
        file.read_options.kind = if job.deactivations { FileKind::Deactivations } else { FileKind::Reassigned };
        let date = (!job.date.is_empty()).then(|| parse_day("date", &job.date)).transpose()?;
        let (named, mut tally) = (date_in_name(&file.name, dnc_clock::today()), std::mem::take(&mut self.tally));
        let date = date.or(named).zip(named.or(date)).map(|(one, other)| [one.min(other), one.max(other)]);
        file.read_options.layout.lacks_date = date.is_none();
        tally.notes.extend(date.filter(|[first, last]| first != last).map(|[first, last]| {
            // Reference: The date in the file's name differs from the specified one, so each answer counts as of the
            // stricter date.
            reason!("answer_dates_differ").info(format!(
                "the file's name has another date, so disconnections \
                 count as of {last}, and other answers as of {first}"
            ))
        }));
        // An uploaded file keeps its upload slot while its rows are in memory.
        let (record, rows, layout, tally, _file) = read_blocking(move || {
            let (rows, layout) = read(&mut file, date, max_rows, &mut tally)?;
            Ok((describe(&mut file, &layout)?, rows, layout, tally, file))
        })
        .await?;
        self.tally = tally;
        let (author, source) = (job.recorded_by.clone(), job.source.clone());
        self.start(v1::StartImportRecordRequest { author, source, ..record }, job.dry_run).await;
        let mut kept = 0;
        for rows in rows.chunks(MAX_BATCH_ROWS) {
            if self.stop.is_cancelled() {
                return Err(Error::Canceled("the import was stopped"));
            }
            let request = v1::RecordReassignedRequest {
                items: rows.iter().map(to_proto).collect(),
                source: job.source.clone(),
                recorded_by: job.recorded_by.clone(),
                import_id: self.tally.import_id.clone(),
                dry_run: job.dry_run,
            };
            let response = self.destination.record_reassigned(request).await?;
            kept += response.exemptions_kept;
            let (applied, ended) = match &mut self.tally.effect {
                Some(effect) => (&mut effect.applied, &mut effect.exemptions_ended),
                None => (&mut self.tally.acknowledged, &mut self.tally.consents_ended),
            };
            *applied += rows.len() as u64;
            *ended += response.exemptions_ended;
        }
        let ended = self.tally.effect.map_or(self.tally.consents_ended, |effect| effect.exemptions_ended);
        self.tally.notes.extend(effect_notes(&rows, ended, kept));
        if !job.dry_run {
            self.finish(false).await;
        }
        Ok((layout, rows.len() as u64))
    }
}

/// Reads the file twice, because any row can show the order of day and month.
fn read(
    file: &mut UploadedFile<impl SeekableContent>,
    date: Option<[Date; 2]>,
    max_rows: usize,
    tally: &mut UploadTally,
) -> Result<(Vec<Row>, Layout)> {
    let mut dates = FileDates::default();
    let tables = for_each_record(file, &mut |record| {
        dates.observe(&record);
        Ok(())
    })?;
    if date.is_none() && !tables.iter().all(|table| table.layout.has(Field::AnsweredOn)) {
        // Reference: Neither the file nor its name has the day of the query or of the deactivations; specify it.
        return Err(Error::Rejected(reason!("answer_date_missing").message(
            "neither this file nor its name has the day of the query or of the deactivations; nothing was imported",
        )));
    }
    let (times, warning) = dates.settle(&tables[0].layout);
    let (mut rows, mut undated) = (Vec::new(), 0);
    tally.notes.extend(tables.iter().flat_map(|table| table.diagnostics()).chain(warning));
    tally.notes.extend(tables.iter().any(|table| table.ends_mid_line).then(|| {
        reason!("last_line_truncated").warning("the last line has no line ending; check that the download is complete")
    }));
    file.content.rewind()?;
    for_each_record(file, &mut |record| {
        let (answers, error) = match parse_row(&record, &times, date) {
            Ok(answers) => (answers, None),
            Err(error) => (Vec::new(), Some(error)),
        };
        undated += usize::from(record.layout.kind == FileKind::Reassigned && record.get(Field::DateAsked).is_empty())
            * answers.len();
        rows.extend(answers);
        record
            .error
            .map(|error| error.diagnostic())
            .or(error)
            .into_iter()
            .for_each(|error| tally.add_invalid(&record, error));
        if rows.len() > max_rows {
            let message = format!("the file has more than {max_rows} numbers; split it, or use the dnc command");
            return Err(Error::too_many_rows(message));
        }
        Ok(())
    })?;
    rows.sort_unstable();
    rows.dedup();
    tally.notes.extend(notes(&rows, undated));
    Ok((rows, Layout::clone(&tables[0].layout)))
}

fn parse_row(record: &Record, times: &TimeParser, date: Option<[Date; 2]>) -> Result<Vec<Row>, Diagnostic> {
    let kind = match record.layout.kind {
        FileKind::Deactivations => Some(AnswerKind::Deactivated),
        _ if record.layout.has(Field::NotReassigned) => dnc_files::parse_answer(record.get(Field::NotReassigned), true),
        _ => dnc_files::parse_answer(record.get(Field::Reassigned), false),
    };
    // Reference: The row's answer is not yes, no or no_data.
    let kind = kind.ok_or_else(|| reason!("invalid_answer").message("the answer must be yes, no or no_data"))?;
    let date = date.map(|[first, last]| if kind.ends_exemptions() { last } else { first });
    let day = |field, default: Option<Date>| match record.get(field) {
        "" => Ok(default.map(|day| day.to_string()).unwrap_or_default()),
        text => times.day(text).map(|day| day.to_string()).map_err(|error| error.diagnostic()),
    };
    let (answered_on, since) = (day(Field::AnsweredOn, date)?, day(Field::DateAsked, None)?);
    let item = v1::ReassignedAnswer { phone_number: String::new(), answer: kind.as_str().into(), answered_on, since };
    let row =
        |number: &PhoneNumber| parse(&v1::ReassignedAnswer { phone_number: number.to_string(), ..item.clone() }, None);
    record.numbers.iter().map(row).collect::<Result<_, _>>().map_err(|error| error.diagnostic())
}

fn notes(rows: &[Row], undated: usize) -> Vec<Diagnostic> {
    let (mut counts, mut outdated, today) = (BTreeMap::<_, u64>::new(), 0, dnc_clock::today());
    for (_, answer) in rows {
        *counts.entry(answer.kind).or_default() += 1;
        outdated += u64::from(!answer.kind.ends_exemptions() && next_refresh(answer.answered_on) <= today);
    }
    let totals = Vec::from_iter(counts.iter().map(|(kind, count)| format!("{count} {}", kind.as_str()))).join(", ");
    let latest = rows.iter().map(|(_, answer)| answer.answered_on).max();
    let mut notes = dnc_files::reading_notes(latest.map(|day| format!("{totals}, as of {day}")));
    let count = |kind| counts.get(&kind).copied().unwrap_or(0);
    notes.extend((count(AnswerKind::Yes) > count(AnswerKind::No).max(10)).then(|| {
        // Reference: Most answers are yes, which is unusual; check that yes means disconnected in this file.
        reason!("answers_mostly_yes")
            .warning("most answers are yes, which is unusual; check that yes means disconnected in this file")
    }));
    notes.extend((undated > 0).then(|| {
        // Reference: Some answers lack the date that was asked about, so a yes ends every exemption up to the day of
        // the query, and a no covers no earlier one.
        reason!("answers_undated", count = undated).warning(format!(
            "answers without the date that was asked about: {undated}. A yes ends every exemption up to the day of the query, \
             and a no covers no earlier one"
        ))
    }));
    notes.extend((outdated > 0).then(|| {
        // Reference: Some answers predate the database's last update, so their numbers are due for another query.
        reason!("answers_outdated", count = outdated)
            .info(format!("answers from before the database's last update, whose numbers are due again: {outdated}"))
    }));
    notes
}

fn effect_notes(rows: &[Row], ended: u64, kept: u64) -> impl Iterator<Item = Diagnostic> {
    let count = |kind| rows.iter().filter(|(_, answer)| answer.kind == kind).count() as u64;
    let deactivated = count(AnswerKind::Deactivated);
    [
        (kept > 0).then(|| {
            // Reference: Some exemptions stay because they are dated after the file's dates, but they may be the
            // previous subscriber's.
            reason!("later_exemption_stays", count = kept).warning(format!(
                "exemptions that stay because they are dated after the file's \
                 dates, but may be the previous subscriber's: {kept}"
            ))
        }),
        (ended + kept == 0 && count(AnswerKind::Yes) > 0).then(|| {
            // Reference: No number with a yes has an active exemption; check the tenant, unless you imported these
            // answers before.
            reason!("answers_match_nothing").warning(
                "no number with a yes has an active exemption; unless \
                 you imported these before, check the tenant",
            )
        }),
        (deactivated >= 10 && ended * 2 > deactivated).then(|| {
            // Reference: Most of the deactivated numbers have an exemption, which is unusual; check that this is a
            // carrier's file.
            reason!("deactivations_mostly_exempt").warning(
                "most of these numbers have an exemption, which \
                 is unusual; check that this is a carrier's file",
            )
        }),
    ]
    .into_iter()
    .flatten()
}

fn to_proto((number, answer): &Row) -> v1::ReassignedAnswer {
    v1::ReassignedAnswer {
        phone_number: number.to_string(),
        answer: answer.kind.as_str().into(),
        answered_on: answer.answered_on.to_string(),
        since: answer.since.to_string(),
    }
}
