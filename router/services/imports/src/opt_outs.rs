//! Reads the numbers of an opt-out or removal file, and validates the whole file before any of it is applied.

use std::io::{Read, Seek};
use std::sync::Arc;

use dnc_api::upload::UploadedFile;
use dnc_core::number::PhoneNumber;
use dnc_diagnostic::{Diagnostic, reason};
use dnc_files::{Field, FileDates, ReadAs, Record};
use dnc_optouts::suppress::parse_requested_at;
use tokio_util::sync::CancellationToken;

use super::FieldMapper;
use super::upload::UploadTally;
use crate::error::{Error, Result};

/// One number of a row, or the row's error.
pub struct NumberRow {
    pub number: Result<PhoneNumber, Diagnostic>,
    pub record: Arc<Record>,
}

/// The result of the first pass over a file.
#[derive(Clone, Debug, Default)]
pub struct ScanReport {
    /// The count of numbers, including invalid ones.
    pub numbers: u64,
    pub invalid: u64,
    /// Lists the invalid lines. It rejects the file, unless the user chose to skip them.
    pub error: Option<Diagnostic>,
    /// The total size of the cells in the longest row.
    pub max_row_bytes: usize,
    /// There is at least one.
    pub tables: Vec<ReadAs>,
    pub notes: Vec<Diagnostic>,
}

impl NumberRow {
    /// The number in E.164 format; empty if it is invalid.
    pub fn phone_number(&self) -> String {
        self.number.as_ref().map_or_else(|_| String::new(), PhoneNumber::to_string)
    }

    pub(super) fn error(&self, fields: Option<&FieldMapper>) -> Option<Diagnostic> {
        self.number.clone().err().or_else(|| self.opted_in_at()?.err()).or_else(|| fields?.validate(self))
    }

    /// The time of the opt-in, if this is a removal file that has such a column.
    pub(super) fn opted_in_at(&self) -> Option<Result<String, Diagnostic>> {
        let column = self.record.layout.label(self.record.layout.position(Field::OptedInAt)?);
        let time = self.record.layout.time_parser().earliest(self.record.get(Field::OptedInAt));
        let time = time.ok().map(|time| time.to_string());
        Some(time.filter(|time| parse_requested_at(time, dnc_clock::now_ms()).is_ok()).ok_or_else(|| {
            reason!("invalid_date")
                .message(format!("the opt-in date in {column:?} is missing, invalid or in the future"))
        }))
    }
}

impl ScanReport {
    /// Each column's name and meaning.
    pub fn columns(&self) -> Vec<(String, String)> {
        self.tables.iter().flat_map(|table| table.layout.meanings()).collect()
    }
}

pub(super) fn read(
    file: &mut UploadedFile<impl Read + Seek>,
    on_row: &mut dyn FnMut(NumberRow) -> Result<()>,
) -> Result<Vec<ReadAs>> {
    super::for_each_record(file, &mut |record| {
        let record = Arc::new(record);
        // Lists may contain numbers that cannot be dialed, but a consumer cannot opt one out.
        let dialable = |number: &PhoneNumber| {
            PhoneNumber::from_u64_strict(number.to_u64())
                .map_err(|error| reason!("invalid_number").message(error.to_string()))
        };
        let mut numbers = record.numbers.iter().map(dialable).chain(record.problem().map(Err));
        numbers.try_for_each(|number| on_row(NumberRow { number, record: Arc::clone(&record) }))
    })
}

/// Sets the order of day and month for the later passes over a removal file, if any of its dates shows it.
fn settle_opt_in_dates(file: &mut UploadedFile<impl Read + Seek>) -> Result<Option<Diagnostic>> {
    let mut dates = FileDates::default();
    let tables = super::for_each_record(file, &mut |record| {
        dates.observe(&record);
        Ok(())
    })?;
    let (times, warning) = dates.settle(&tables[0].layout);
    if let (Some(order), "") = (times.observed_order(), tables[0].layout.formats.time_format.as_str()) {
        file.read_options.layout.formats.time_format = order.into();
    }
    Ok(warning)
}

/// `fields` is `None` for a file of removals. `stop` is polled for each number, because a few rows can have thousands.
pub(super) fn scan(
    file: &mut UploadedFile<impl Read + Seek>,
    mut fields: Option<&mut FieldMapper>,
    tally: &mut UploadTally,
    stop: &CancellationToken,
) -> Result<ScanReport> {
    let (mut numbers, mut max_row_bytes) = (0, 0_usize);
    let about_dates = if fields.is_none() { settle_opt_in_dates(file)? } else { None };
    let tables = read(file, &mut |row| {
        if stop.is_cancelled() {
            return Err(Error::CANCELED);
        }
        numbers += 1;
        max_row_bytes = max_row_bytes.max(row.record.cells.iter().map(String::len).sum());
        match row.error(fields.as_deref()) {
            Some(error) => tally.add_invalid(&row.record, error),
            None => fields.iter_mut().for_each(|fields| fields.observe(&row)),
        }
        Ok(())
    })?;
    let mut notes = Vec::from_iter(tables.iter().flat_map(ReadAs::diagnostics).chain(about_dates));
    if let Some(fields) = fields {
        notes.retain(|note| note.code != "date_column_unused" || fields.defaults.requested_at.is_empty());
        if fields.is_scoped() {
            notes.retain(|note| note.code != "opt_outs_for_all_brands");
        }
        notes.extend(fields.finish_scan(&tables[0].layout)?);
    }
    let (count, (lines, causes)) = (tally.rejected, tally.describe_invalid());
    // Reference: The file has invalid rows, so nothing was sent; fix them, or choose to skip them.
    let error = reason!("invalid_opt_out_rows", count, causes)
        .message(format!("nothing was sent; fix the invalid lines, or choose to skip them: {lines}"));
    Ok(ScanReport { numbers, invalid: count, error: (count > 0).then_some(error), max_row_bytes, tables, notes })
}

#[cfg(test)]
mod tests {
    use crate::test_file;
    use dnc_diagnostic::Diagnose;
    use dnc_files::{FileKind, LayoutChoices, RejectTable};

    use super::*;
    use dnc_optouts::suppress::Addition;

    /// January 15, 2027.
    const NOW_MS: u64 = 1_800_000_000_000;

    fn lines(text: &str) -> Result<Vec<NumberRow>> {
        rows(&mut test_file(text, FileKind::OptOuts, LayoutChoices::default()))
    }

    fn rows(file: &mut UploadedFile<impl Read + Seek>) -> Result<Vec<NumberRow>> {
        let mut rows = Vec::new();
        read(file, &mut |row| {
            rows.push(row);
            Ok(())
        })?;
        Ok(rows)
    }

    fn scan_and_parse(text: &str, mappings: &[&str]) -> Result<(ScanReport, Vec<Addition>)> {
        let defaults = Addition { reason: "usual".into(), added_by: "job".into(), ..Addition::default() };
        let columns = mappings.iter().map(|text| text.parse().unwrap()).collect();
        let mut file = test_file(text, FileKind::OptOuts, LayoutChoices { columns, ..Default::default() });
        let mut fields = FieldMapper::new(defaults, NOW_MS);
        let mut report = scan(&mut file, Some(&mut fields), &mut UploadTally::default(), &CancellationToken::new())?;
        report.notes.retain(|note| note.code != "file_layout");
        Ok((report, rows(&mut file)?.iter().map(|row| fields.to_request(row)).collect()))
    }

    #[test]
    fn common_file_layouts_are_parsed() {
        let headerless = lines("(201) 555-0100\n\n2015550101 x4\n").unwrap();
        let positions: Vec<_> =
            headerless.iter().map(|line| (line.record.line, line.number.clone().unwrap().to_u64())).collect();
        assert_eq!(positions, [(1, 12_015_550_100), (3, 12_015_550_101)]);
        let with_header = lines("Name;Phone;reason\nAda;201-555-0100, 2015550101;asked\nBo;x;\n").unwrap();
        assert_eq!(with_header.len(), 3);
        assert_eq!(with_header[1].record.cells[2], "asked");
        assert!(with_header[2].number.is_err());
        assert!(lines("2015550100,2026-12-01,D\n").is_err(), "a change list");
    }

    #[test]
    fn an_old_opt_out_keeps_its_date_name_agent_and_notes() {
        let text = "First Name,Last Name,Phone,Opt-Out Date,Agent,Comments,Reason\n\
                    Ada,Example,2015550100,3/4/2020,kim,asked twice,'=own\n,,2015550101,3/25/2020,,,\n\
                    ,,2015550102,1/1/1900,,,\n";
        let (report, items) = scan_and_parse(text, &[]).unwrap();
        let summarize = |item: &Addition| {
            [&item.requested_at, &item.consumer_name, &item.added_by, &item.notes, &item.reason]
                .map(String::as_str)
                .join("|")
        };
        let expected = [
            "2020-03-04T00:00:00Z|Ada Example|kim|asked twice|=own",
            "2020-03-25T00:00:00Z||job||usual",
            "||job||usual",
        ];
        assert_eq!(items.iter().map(summarize).collect::<Vec<_>>(), expected);
        assert_eq!((report.invalid, report.notes.len()), (0, 0));
    }

    #[test]
    fn the_latest_of_several_request_dates_counts_unless_one_column_is_mapped() {
        let text =
            "Phone,Request Date,Opt-Out Date\n2015550100,2025-01-05,2026-11-20\n2015550101,2026-11-20,2025-01-05\n";
        let dates = |mappings| {
            scan_and_parse(text, mappings).unwrap().1.into_iter().map(|item| item.requested_at).collect::<Vec<_>>()
        };
        assert_eq!(dates(&[]), ["2026-11-20T00:00:00Z"; 2]);
        assert_eq!(dates(&["requested_at=Request Date"]), ["2025-01-05T00:00:00Z", "2026-11-20T00:00:00Z"]);
    }

    #[test]
    fn another_number_in_a_note_is_reported() {
        let text =
            "Phone,Notes,Order\n2015550100,from 201-555-0100,2015550108\n2015550101,also (201) 555-0102 please,\n";
        let expected = reason!("other_numbers_mentioned", column = "Notes", count = 1, line = 3);
        let notes = scan_and_parse(text, &[]).unwrap().0.notes;
        assert!(notes.len() == 1 && notes[0].reason() == expected, "{notes:?}");
    }

    #[test]
    fn a_row_that_names_another_brand_or_none_applies_to_all_brands() {
        let scopes = |filters: &[&str], ignored: &[&str]| {
            let text = "Phone,Brand,Region\n2015550100,Acme Inc,East\n2015550101,Harbor,East\n2015550102,,West\n";
            let filters = filters.iter().map(|text| text.parse().unwrap()).collect();
            let ignored = ignored.iter().map(|name| name.to_string()).collect();
            let mut file = test_file(text, FileKind::OptOuts, LayoutChoices { filters, ignored, ..Default::default() });
            let mut fields = FieldMapper::new(Addition { scope: "brand acme".into(), ..Addition::default() }, NOW_MS);
            let report = scan(&mut file, Some(&mut fields), &mut UploadTally::default(), &CancellationToken::new());
            let scopes = Vec::from_iter(rows(&mut file).unwrap().iter().map(|row| fields.to_request(row).scope));
            let warns = report.unwrap().notes.iter().any(|note| note.code == "brand_column_overruled");
            assert_eq!(warns, scopes.contains(&String::new()));
            scopes
        };
        assert_eq!(scopes(&[], &[]), ["brand acme", "", ""]);
        assert_eq!(scopes(&["Region=East"], &[]), ["brand acme", ""]);
        assert_eq!(scopes(&["Brand=Harbor"], &[]), [""]);
        assert_eq!(scopes(&["Region=West"], &[]), ["brand acme"]);
        assert_eq!(scopes(&["Brand=Harbor"], &["Brand"]), ["brand acme"]);
    }

    #[test]
    fn unused_date_column_is_reported_regardless_of_name() {
        let (report, _) = scan_and_parse("Phone,Asked on\n2015550100,3/4/2020\n", &[]).unwrap();
        assert!(report.notes[0].reason() == reason!("date_column_unused", column = "Asked on"), "{:?}", report.notes);
    }

    #[test]
    fn ambiguous_dates_of_us_numbers_have_the_month_first_unless_the_file_shows_otherwise() {
        let (report, alone) = scan_and_parse("Phone,Request Date\n2015550100,3/4/2019\n", &[]).unwrap();
        assert_eq!(alone[0].requested_at, "2019-03-04T00:00:00Z");
        assert!(report.notes.len() == 1 && report.notes[0].code == "month_first", "{report:?}");
        let (report, both) =
            scan_and_parse("Phone,Request Date\n2015550100,3/4/2019\n2015550101,25/4/2019\n", &[]).unwrap();
        assert_eq!((both[0].requested_at.as_str(), report.notes.len()), ("2019-04-03T00:00:00Z", 0));
    }

    #[test]
    fn unparsable_date_warns_but_keeps_the_opt_out() {
        // Canadian dates may have either the day or the month first.
        let (report, items) =
            scan_and_parse("phone,opt_out_date\n4165550100,3/4/2020\n4165550101,2099-01-01\n", &[]).unwrap();
        assert!(
            report.invalid == 0 && report.notes[0].reason() == reason!("request_dates_invalid", count = 2),
            "{report:?}"
        );
        assert_eq!((items[0].requested_at.as_str(), items[0].metadata["requested_at_text"].as_str()), ("", "3/4/2020"));
    }

    #[test]
    fn a_date_of_unknown_meaning_is_used_only_if_it_is_mapped() {
        let text = "phone,Date Added\n2015550100,2020-03-04\n";
        let (report, unmapped) = scan_and_parse(text, &[]).unwrap();
        assert!(
            unmapped[0].requested_at.is_empty()
                && report.notes[0].reason() == reason!("date_column_unused", column = "Date Added")
        );
        assert_eq!(
            scan_and_parse(text, &["requested_at=date added"]).unwrap().1[0].requested_at,
            "2020-03-04T00:00:00Z"
        );
        assert!(
            scan_and_parse(text, &["requested_at=When"]).is_err()
                && scan_and_parse(text, &["when=Date Added"]).is_err()
        );
    }

    #[test]
    fn scan_reports_invalid_numbers_and_cells_by_line() {
        let text =
            "Phone,Origin,Expires At\n2015550100,Inbound call,\n2015550101,,2026-01-01T00:00:00Z\n2012115501,,\n";
        let error = scan_and_parse(text, &[]).unwrap().0.error.unwrap();
        for part in ["line 2: origin", "line 3: expires_at", "line 4: not a North American exchange"] {
            assert!(error.message.contains(part), "{error}");
        }
    }

    #[test]
    fn rejected_lines_can_be_corrected_and_sent_again() {
        let mut table = RejectTable::new(usize::MAX);
        table.add(lines("Name,Phone\n=Ada,20155501\n").unwrap()[0].record.named_cells(), "too few digits");
        let text = String::from_utf8(table.take()).unwrap();
        assert_eq!(text, "Name,Phone,rejected_because\n'=Ada,20155501,too few digits\n");
        assert!(lines(&text.replace("20155501", "2015550101")).unwrap()[0].number.is_ok());
    }
}
