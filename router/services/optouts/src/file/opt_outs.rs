//! The numbers of an opt-out file, with the other cells of their rows.

use std::io::{Read, Seek};
use std::sync::Arc;

use anyhow::Result;
use dnc_core::number::{NumberError, PhoneNumber};
use dnc_diagnostic::{Diagnose, Diagnostic, Reason, reason};
use dnc_files::{FileRow, LineError, ListFileError, Options, ReadAs};

use super::{Fields, NAMED, RejectTable};

/// One number of a file, or a row that should have one.
pub struct Line {
    /// Its first line in the file, counted from 1.
    pub line: u64,
    /// The number.
    pub number: Result<PhoneNumber, NoNumber>,
    /// The cells of its row, with the names of their columns.
    pub cells: Arc<Vec<(String, String)>>,
}

/// Why a row has no number that a person can have.
#[derive(Clone, Copy, Debug, thiserror::Error)]
pub enum NoNumber {
    /// It cannot be read.
    #[error(transparent)]
    Unread(#[from] LineError),
    /// Nobody can dial it. Lists may hold such numbers, but people do not opt them out.
    #[error(transparent)]
    Undialable(#[from] NumberError),
}

/// What a first pass over a whole file finds.
#[derive(Clone, Debug, Default)]
pub struct Survey {
    /// How many numbers it has, including invalid ones.
    pub numbers: u64,
    /// How many of them are invalid.
    pub invalid: u64,
    /// The first invalid lines, and why.
    pub first_invalid: Vec<(u64, Diagnostic)>,
    /// Bytes in the cells of its longest row.
    pub longest: usize,
    /// Each column's name and meaning.
    pub columns: Vec<(String, String)>,
    /// How each table was read.
    pub read_as: Vec<String>,
    /// What is stored differently from what the file says.
    pub warnings: Vec<Diagnostic>,
}

impl Line {
    /// The number in E.164 format; empty if it is invalid.
    pub fn phone_number(&self) -> String {
        self.number.map_or_else(|_| String::new(), |number| number.to_string())
    }

    /// Adds its row to a table of rejected rows.
    pub fn reject(&self, table: &mut RejectTable, why: &str) {
        table.add(self.cells.iter().map(|(name, cell)| (name.as_str(), cell.as_str())), why);
    }
}

/// Passes the lines of a file to `take`, until it fails.
pub fn read(
    name: &str,
    input: impl Read + Seek,
    options: &Options,
    take: &mut dyn FnMut(Line) -> Result<()>,
) -> Result<Vec<ReadAs>> {
    let mut failure = None;
    let mut each = |row: FileRow<'_>| -> Result<(), &'static str> {
        let cells: Arc<Vec<_>> = Arc::new(row.cells.into_iter().map(|(name, cell)| (name.to_owned(), cell)).collect());
        let numbers = row.numbers.iter().map(|number| Ok(PhoneNumber::asked(number.to_u64())?));
        let mut numbers = numbers.chain(row.bad.map(|why| Err(why.into())));
        failure = numbers.try_for_each(|number| take(Line { line: row.line, number, cells: Arc::clone(&cells) })).err();
        if failure.is_some() { Err("reading was stopped") } else { Ok(()) }
    };
    let tables = dnc_files::rows(name, input, options, &mut each);
    failure.map_or(Ok(()), Err)?;
    match tables {
        // Its usual advice is for lists, which can have a mapping.
        Err(ListFileError::ChangeList { file }) => Err(reason!("action_column", file).message(format!(
            "{file}: a column says to add or delete rows; keep only the rows that you want to apply, and delete that column"
        )).into()),
        tables => Ok(tables?),
    }
}

/// Reads a whole file before any of it is applied, and passes each invalid line to `reject`. A removal has no `fields`.
pub fn survey(
    name: &str,
    input: impl Read + Seek,
    options: &Options,
    mut fields: Option<&mut Fields>,
    reject: &mut dyn FnMut(&Line, &str) -> Result<()>,
) -> Result<Survey> {
    let mut survey = Survey::default();
    let tables = read(name, input, options, &mut |line| {
        survey.numbers += 1;
        survey.longest = survey.longest.max(line.cells.iter().map(|(_, text)| text.len()).sum());
        let why = line.number.err().map(|why| why.diagnostic());
        let Some(why) = why.or_else(|| Some(reason!("invalid_row").message(fields.as_mut()?.examine(&line)?))) else {
            return Ok(());
        };
        survey.invalid += 1;
        reject(&line, &why.message)?;
        if survey.first_invalid.len() < NAMED {
            survey.first_invalid.push((line.line, why));
        }
        Ok(())
    })?;
    survey.read_as = tables.iter().map(ReadAs::to_string).filter(|text| !text.is_empty()).collect();
    for (name, meaning) in tables.into_iter().flat_map(|table| table.meanings) {
        let meaning = match fields.as_ref().and_then(|fields| fields.meaning(&name)) {
            _ if !meaning.is_empty() => meaning,
            Some(field) => format!("stored as {field}"),
            None => "not used".into(),
        };
        survey.columns.push((name, meaning));
    }
    survey.warnings = fields.map_or(Ok(Vec::new()), Fields::conclude)?;
    Ok(survey)
}

impl Survey {
    /// Why the file is rejected unless invalid lines may be skipped.
    pub fn fault(&self) -> Option<Diagnostic> {
        let mut named: Vec<String> =
            self.first_invalid.iter().map(|(line, why)| format!("line {line}: {why}")).collect();
        let more = self.invalid - named.len() as u64;
        named.extend((more > 0).then(|| format!("and {more} more")));
        (self.invalid > 0).then(|| {
            let causes = dnc_diagnostic::distinct(self.first_invalid.iter().map(|(_, why)| &why.code));
            reason!("invalid_opt_out_rows", count = self.invalid, causes).message(format!(
                "nothing was sent; fix the invalid lines, or choose to skip them: {}",
                named.join("; ")
            ))
        })
    }
}

impl Diagnose for NoNumber {
    fn reason(&self) -> Reason {
        match self {
            Self::Unread(why) => why.reason(),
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

    fn lines(text: &str) -> Result<Vec<Line>> {
        let mut lines = Vec::new();
        read("numbers.csv", Cursor::new(text), &Options::default(), &mut |line| {
            lines.push(line);
            Ok(())
        })?;
        Ok(lines)
    }

    fn items(text: &str, mappings: &[&str]) -> Result<(Survey, Vec<Addition>)> {
        let usual = Addition { reason: "usual".into(), added_by: "job".into(), ..Addition::default() };
        let mut fields = Fields::new(usual, mappings.iter().map(|text| text.parse().unwrap()).collect(), NOW_MS)?;
        let survey =
            survey("numbers.csv", Cursor::new(text), &Options::default(), Some(&mut fields), &mut |_, _| Ok(()))?;
        Ok((survey, lines(text)?.iter().map(|line| fields.item(line)).collect()))
    }

    #[test]
    fn files_are_read_as_people_write_them() {
        let bare = lines("(201) 555-0100\n\n2015550101 x4\n").unwrap();
        let places: Vec<_> = bare.iter().map(|line| (line.line, line.number.unwrap().to_u64())).collect();
        assert_eq!(places, [(1, 12_015_550_100), (3, 12_015_550_101)]);
        let named = lines("Name;Phone;reason\nAda;201-555-0100, 2015550101;asked\nBo;x;\n").unwrap();
        assert_eq!(named.len(), 3);
        assert_eq!(named[1].cells[2], ("reason".to_owned(), "asked".to_owned()));
        assert!(named[2].number.is_err());
        assert!(lines("2015550100,2026-12-01,D\n").is_err(), "a change list");
    }

    #[test]
    fn an_old_opt_out_keeps_its_date_name_agent_and_notes() {
        let text = "First Name,Last Name,Phone,Opt-Out Date,Agent,Comments,Reason\n\
                    Ada,Example,2015550100,3/4/2020,kim,asked twice,'=own\n,,2015550101,3/25/2020,,,\n\
                    ,,2015550102,1/1/1900,,,\n";
        let (survey, items) = items(text, &[]).unwrap();
        let shown = |it: &Addition| {
            [&it.requested_at, &it.consumer_name, &it.added_by, &it.notes, &it.reason].map(String::as_str).join("|")
        };
        let expected = [
            "2020-03-04T00:00:00Z|Ada Example|kim|asked twice|=own",
            "2020-03-25T00:00:00Z||job||usual",
            "||job||usual",
        ];
        assert_eq!(items.iter().map(shown).collect::<Vec<_>>(), expected);
        assert_eq!((survey.invalid, survey.warnings.len()), (0, 0));
    }

    #[test]
    fn the_latest_of_several_request_dates_counts_unless_one_column_is_mapped() {
        let text =
            "Phone,Request Date,Opt-Out Date\n2015550100,2025-01-05,2026-11-20\n2015550101,2026-11-20,2025-01-05\n";
        let dates =
            |mappings| items(text, mappings).unwrap().1.into_iter().map(|it| it.requested_at).collect::<Vec<_>>();
        assert_eq!(dates(&[]), ["2026-11-20T00:00:00Z"; 2]);
        assert_eq!(dates(&["requested_at=Request Date"]), ["2025-01-05T00:00:00Z", "2026-11-20T00:00:00Z"]);
    }

    #[test]
    fn a_column_of_dates_that_is_not_used_is_named_whatever_it_is_called() {
        let (survey, _) = items("Phone,Asked on\n2015550100,3/4/2020\n", &[]).unwrap();
        assert!(
            survey.warnings[0].reason() == reason!("date_column_unused", column = "Asked on"),
            "{:?}",
            survey.warnings
        );
    }

    #[test]
    fn ambiguous_dates_of_us_numbers_have_the_month_first_unless_the_file_shows_otherwise() {
        let (survey, alone) = items("Phone,Request Date\n2015550100,3/4/2019\n", &[]).unwrap();
        assert_eq!(alone[0].requested_at, "2019-03-04T00:00:00Z");
        assert!(survey.warnings.len() == 1 && survey.warnings[0].code == "month_first", "{survey:?}");
        let (survey, both) = items("Phone,Request Date\n2015550100,3/4/2019\n2015550101,25/4/2019\n", &[]).unwrap();
        assert_eq!((both[0].requested_at.as_str(), survey.warnings.len()), ("2019-04-03T00:00:00Z", 0));
    }

    #[test]
    fn a_date_that_cannot_be_read_blocks_no_opt_out_and_is_reported() {
        // Canadians write the day or the month first.
        let (survey, items) = items("phone,opt_out_date\n4165550100,3/4/2020\n4165550101,2099-01-01\n", &[]).unwrap();
        assert!(
            survey.invalid == 0 && survey.warnings[0].reason() == reason!("request_dates_invalid", count = 2),
            "{survey:?}"
        );
        assert_eq!((items[0].requested_at.as_str(), items[0].metadata["requested_at_text"].as_str()), ("", "3/4/2020"));
    }

    #[test]
    fn a_date_of_unknown_meaning_is_used_only_if_it_is_mapped() {
        let text = "phone,Date Added\n2015550100,2020-03-04\n";
        let (survey, unmapped) = items(text, &[]).unwrap();
        assert!(
            unmapped[0].requested_at.is_empty()
                && survey.warnings[0].reason() == reason!("date_column_unused", column = "Date Added")
        );
        assert_eq!(items(text, &["requested_at=date added"]).unwrap().1[0].requested_at, "2020-03-04T00:00:00Z");
        assert!(items(text, &["requested_at=When"]).is_err() && items(text, &["when=Date Added"]).is_err());
    }

    #[test]
    fn invalid_numbers_and_cells_are_named_by_line_before_anything_is_sent() {
        let text =
            "Phone,Origin,Expires At\n2015550100,Inbound call,\n2015550101,,2026-01-01T00:00:00Z\n2012115501,,\n";
        let fault = items(text, &[]).unwrap().0.fault().unwrap();
        for part in ["line 2: origin", "line 3: expires_at", "line 4: not a North American exchange"] {
            assert!(fault.message.contains(part), "{fault}");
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
