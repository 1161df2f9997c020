//! Reads the numbers of an opt-out file, together with the other cells of their rows.

use std::io::{Read, Seek};
use std::sync::Arc;

use anyhow::Result;
use dnc_core::number::{NumberError, PhoneNumber};
use dnc_diagnostic::{Diagnose, Diagnostic, Reason, reason};
use dnc_files::{FileRow, LineError, ListFileError, Options, ReadAs};

use super::{FieldMapper, MAX_REPORTED_LINES, RejectTable};

/// One number of a file, or a row that should have one.
pub struct NumberRow {
    /// The 1-based line on which the row starts.
    pub line: u64,
    /// The parsed number, or the reason that the row has none.
    pub number: Result<PhoneNumber, RowNumberError>,
    /// The cells of the row, as (column name, text).
    pub cells: Arc<Vec<(String, String)>>,
}

/// The reason that a row has no usable phone number.
#[derive(Clone, Copy, Debug, thiserror::Error)]
pub enum RowNumberError {
    /// The row or its number cannot be parsed.
    #[error(transparent)]
    Unparsable(#[from] LineError),
    /// The number is not dialable. Imported lists may contain such numbers, but a consumer cannot opt one out.
    #[error(transparent)]
    Undialable(#[from] NumberError),
}

/// The result of the first (validation) pass over a file.
#[derive(Clone, Debug, Default)]
pub struct ScanReport {
    /// How many numbers the file has, including invalid ones.
    pub numbers: u64,
    /// How many of them are invalid.
    pub invalid: u64,
    /// The first invalid lines, with their errors.
    pub first_invalid: Vec<(u64, Diagnostic)>,
    /// The total size of the cells in the longest row.
    pub max_row_bytes: usize,
    /// Each column's name and meaning.
    pub columns: Vec<(String, String)>,
    /// A description of the detected format of each table in the file.
    pub read_as: Vec<String>,
    /// Warnings about values that will be stored differently from how they appear in the file.
    pub warnings: Vec<Diagnostic>,
}

impl NumberRow {
    /// The number in E.164 format; empty if it is invalid.
    pub fn phone_number(&self) -> String {
        self.number.map_or_else(|_| String::new(), |number| number.to_string())
    }

    /// Adds the row to a table of rejected rows.
    pub fn reject(&self, table: &mut RejectTable, reason: &str) {
        table.add(self.cells.iter().map(|(name, cell)| (name.as_str(), cell.as_str())), reason);
    }
}

/// Calls `on_line` for each line of a file, and stops at its first error.
pub fn read(
    name: &str,
    input: impl Read + Seek,
    options: &Options,
    on_line: &mut dyn FnMut(NumberRow) -> Result<()>,
) -> Result<Vec<ReadAs>> {
    let mut failure = None;
    let mut on_row = |row: FileRow<'_>| -> Result<(), &'static str> {
        let cells: Arc<Vec<_>> = Arc::new(row.cells.into_iter().map(|(name, cell)| (name.to_owned(), cell)).collect());
        let numbers = row.numbers.iter().map(|number| Ok(PhoneNumber::from_u64_strict(number.to_u64())?));
        let mut numbers = numbers.chain(row.bad.map(|error| Err(error.into())));
        failure = numbers
            .try_for_each(|number| on_line(NumberRow { line: row.line, number, cells: Arc::clone(&cells) }))
            .err();
        if failure.is_some() { Err("reading was stopped") } else { Ok(()) }
    };
    let tables = dnc_files::rows(name, input, options, &mut on_row);
    failure.map_or(Ok(()), Err)?;
    match tables {
        // Replace this error's standard advice, which is meant for registry lists, where a mapping can be configured.
        Err(ListFileError::ChangeList { file }) => Err(reason!("action_column", file).message(format!(
            "{file}: a column says to add or delete rows; keep only the rows that you want to apply, and delete that column"
        )).into()),
        tables => Ok(tables?),
    }
}

/// Validates a whole file before any of it is applied, and passes each invalid line to `reject`. `fields` is `None` for
/// a file of removals. `is_canceled` is polled for each number, because a few rows can have thousands.
pub fn scan(
    name: &str,
    input: impl Read + Seek,
    options: &Options,
    mut fields: Option<&mut FieldMapper>,
    reject: &mut dyn FnMut(&NumberRow, &str) -> Result<()>,
    is_canceled: &dyn Fn() -> bool,
) -> Result<ScanReport> {
    let mut report = ScanReport::default();
    let tables = read(name, input, options, &mut |line| {
        anyhow::ensure!(!is_canceled(), "the upload was canceled");
        report.numbers += 1;
        report.max_row_bytes = report.max_row_bytes.max(line.cells.iter().map(|(_, text)| text.len()).sum());
        let error = line.number.err().map(|error| error.diagnostic());
        let Some(error) = error.or_else(|| Some(reason!("invalid_row").message(fields.as_mut()?.scan_line(&line)?)))
        else {
            return Ok(());
        };
        report.invalid += 1;
        reject(&line, &error.message)?;
        if report.first_invalid.len() < MAX_REPORTED_LINES {
            report.first_invalid.push((line.line, error));
        }
        Ok(())
    })?;
    report.read_as = tables.iter().map(ReadAs::to_string).filter(|text| !text.is_empty()).collect();
    for (name, meaning) in tables.into_iter().flat_map(|table| table.meanings) {
        let meaning = match fields.as_ref().and_then(|fields| fields.field_name(&name)) {
            _ if !meaning.is_empty() => meaning,
            Some(field) => format!("stored as {field}"),
            None => "not used".into(),
        };
        report.columns.push((name, meaning));
    }
    report.warnings = fields.map_or(Ok(Vec::new()), FieldMapper::finish_scan)?;
    Ok(report)
}

impl ScanReport {
    /// Returns an error that lists the invalid lines, if any. It rejects the file unless the user chose to skip them.
    pub fn error(&self) -> Option<Diagnostic> {
        let mut messages: Vec<String> =
            self.first_invalid.iter().map(|(line, error)| format!("line {line}: {error}")).collect();
        let more = self.invalid - messages.len() as u64;
        messages.extend((more > 0).then(|| format!("and {more} more")));
        (self.invalid > 0).then(|| {
            let causes = dnc_diagnostic::distinct(self.first_invalid.iter().map(|(_, error)| &error.code));
            reason!("invalid_opt_out_rows", count = self.invalid, causes).message(format!(
                "nothing was sent; fix the invalid lines, or choose to skip them: {}",
                messages.join("; ")
            ))
        })
    }
}

impl Diagnose for RowNumberError {
    fn reason(&self) -> Reason {
        match self {
            Self::Unparsable(error) => error.reason(),
            Self::Undialable(..) => reason!("invalid_number"),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::Cursor;

    use super::*;
    use crate::suppress::Addition;

    /// January 15, 2027.
    const NOW_MS: u64 = 1_800_000_000_000;

    fn lines(text: &str) -> Result<Vec<NumberRow>> {
        let mut lines = Vec::new();
        read("numbers.csv", Cursor::new(text), &Options::default(), &mut |line| {
            lines.push(line);
            Ok(())
        })?;
        Ok(lines)
    }

    fn scan_and_parse(text: &str, mappings: &[&str]) -> Result<(ScanReport, Vec<Addition>)> {
        let defaults = Addition { reason: "usual".into(), added_by: "job".into(), ..Addition::default() };
        let mut fields =
            FieldMapper::new(defaults, mappings.iter().map(|text| text.parse().unwrap()).collect(), NOW_MS)?;
        let report = scan(
            "numbers.csv",
            Cursor::new(text),
            &Options::default(),
            Some(&mut fields),
            &mut |_, _| Ok(()),
            &|| false,
        )?;
        Ok((report, lines(text)?.iter().map(|line| fields.to_request(line)).collect()))
    }

    #[test]
    fn common_file_layouts_are_parsed() {
        let headerless = lines("(201) 555-0100\n\n2015550101 x4\n").unwrap();
        let positions: Vec<_> = headerless.iter().map(|line| (line.line, line.number.unwrap().to_u64())).collect();
        assert_eq!(positions, [(1, 12_015_550_100), (3, 12_015_550_101)]);
        let with_header = lines("Name;Phone;reason\nAda;201-555-0100, 2015550101;asked\nBo;x;\n").unwrap();
        assert_eq!(with_header.len(), 3);
        assert_eq!(with_header[1].cells[2], ("reason".to_owned(), "asked".to_owned()));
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
        assert_eq!((report.invalid, report.warnings.len()), (0, 0));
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
    fn unused_date_column_is_reported_regardless_of_name() {
        let (report, _) = scan_and_parse("Phone,Asked on\n2015550100,3/4/2020\n", &[]).unwrap();
        assert!(
            report.warnings[0].reason() == reason!("date_column_unused", column = "Asked on"),
            "{:?}",
            report.warnings
        );
    }

    #[test]
    fn ambiguous_dates_of_us_numbers_have_the_month_first_unless_the_file_shows_otherwise() {
        let (report, alone) = scan_and_parse("Phone,Request Date\n2015550100,3/4/2019\n", &[]).unwrap();
        assert_eq!(alone[0].requested_at, "2019-03-04T00:00:00Z");
        assert!(report.warnings.len() == 1 && report.warnings[0].code == "month_first", "{report:?}");
        let (report, both) =
            scan_and_parse("Phone,Request Date\n2015550100,3/4/2019\n2015550101,25/4/2019\n", &[]).unwrap();
        assert_eq!((both[0].requested_at.as_str(), report.warnings.len()), ("2019-04-03T00:00:00Z", 0));
    }

    #[test]
    fn unparsable_date_warns_but_keeps_the_opt_out() {
        // Canadian dates may have either the day or the month first.
        let (report, items) =
            scan_and_parse("phone,opt_out_date\n4165550100,3/4/2020\n4165550101,2099-01-01\n", &[]).unwrap();
        assert!(
            report.invalid == 0 && report.warnings[0].reason() == reason!("request_dates_invalid", count = 2),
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
                && report.warnings[0].reason() == reason!("date_column_unused", column = "Date Added")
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
        let error = scan_and_parse(text, &[]).unwrap().0.error().unwrap();
        for part in ["line 2: origin", "line 3: expires_at", "line 4: not a North American exchange"] {
            assert!(error.message.contains(part), "{error}");
        }
    }

    #[test]
    fn rejected_lines_can_be_corrected_and_sent_again() {
        let mut table = RejectTable::new(usize::MAX);
        lines("Name,Phone\n=Ada,20155501\n").unwrap()[0].reject(&mut table, "too few digits");
        let text = String::from_utf8(table.take()).unwrap();
        assert_eq!(text, "Name,Phone,rejected_because\n'=Ada,20155501,too few digits\n");
        assert!(lines(&text.replace("20155501", "2015550101")).unwrap()[0].number.is_ok());
    }
}
