//! Finds the header of a table among its first lines, and reads what it says.

use super::change::looks_like_change;
use super::columns::{Role, normal};
use super::decode::text_of;
use super::field::Country;
use super::name::printable;
use super::split::{Splitter, without_end};
use super::{ListFileError, Options, text};

/// What stands between columns.
const DELIMITERS: [u8; 4] = *b",;\t|";
/// How many lines may stand in front of a header, it included: titles, dates, blank ones.
const MAX_LINES: usize = 100;
/// Names of columns are shown up to this length.
const MAX_NAME_CHARS: usize = 64;

/// What a header says.
#[derive(Clone, Debug, Default)]
pub(super) struct Header {
    pub delimiter: u8,
    /// The columns as they are named.
    pub names: Vec<String>,
    /// Those that hold the numbers.
    pub numbers: Vec<usize>,
    /// The one that holds their area code.
    pub area_code: Option<usize>,
    /// Those that say which country they are of.
    pub countries: Vec<usize>,
    /// Those that say whether a number must not be called, or may.
    pub flags: Vec<Flag>,
    /// Whether a column says that rows are added or deleted.
    pub has_action: bool,
    /// Whether all of `numbers` are whose numbers are to be listed.
    pub is_clear: bool,
    /// Its line, counted from 1.
    pub line: u64,
}

/// A column that says whether the number of a row belongs on the list.
#[derive(Clone, Copy, Debug)]
pub(super) struct Flag {
    pub column: usize,
    /// Yes means that it may be called.
    pub callable: bool,
}

/// The header in the beginning of a file, or what stands for it where the caller gives the number of a column.
pub(super) fn find(head: &[u8], options: &Options) -> Option<Header> {
    by_name(head, options).or_else(|| by_position(head, options.csv_column.as_deref()?.trim().parse().ok()?))
}

/// The columns as the first row has them, the numbers in this one of them, counted from 1. A row that has no digit there
/// is a header.
fn by_position(head: &[u8], column: usize) -> Option<Header> {
    let mut lines = head.split_inclusive(|&byte| byte == b'\n').map(without_end).enumerate();
    let (at, first) = lines.find(|(_, line)| !line.trim_ascii().is_empty())?;
    let columns = |delimiter: u8| {
        let mut splitter = Splitter::new(delimiter, true);
        splitter.split(first).ok()?;
        let holds_digit = splitter.field(column.checked_sub(1)?)?.iter().any(u8::is_ascii_digit);
        Some((splitter.count(), delimiter, holds_digit))
    };
    // Of two that make as many columns, the more usual one.
    let (count, delimiter, is_row) = DELIMITERS.into_iter().rev().filter_map(columns).max_by_key(|found| found.0)?;
    Some(Header {
        delimiter,
        names: (1..=count).map(|at| format!("column {at}")).collect(),
        numbers: vec![column - 1],
        is_clear: true,
        line: if is_row { 0 } else { at as u64 + 1 },
        ..Header::default()
    })
}

/// Of several lines that could be a header, such as a title above it, the one with the most columns.
fn by_name(head: &[u8], options: &Options) -> Option<Header> {
    let country = Country::new(options).ok()?;
    let mut told = None;
    let mut found: Option<Header> = None;
    for (at, line) in head.split_inclusive(|&byte| byte == b'\n').enumerate().take(MAX_LINES) {
        let line = without_end(line);
        if let Some(delimiter) = delimiter_line(line) {
            told = Some(delimiter);
            continue;
        }
        // A row may say `mobile` beside its number: then it is no header, and its number must not be passed over.
        let is_number = |name: &String| text::numbers_of(name.as_bytes(), country, &mut Vec::new()).is_ok();
        let header = parse(line, told, options).filter(|header| !header.names.iter().any(is_number));
        let Some(header) = header else {
            match &found {
                // The first row of the table: what looks like a header behind it is another row.
                Some(header) if header.fits(line, country) => break,
                // A list without a header.
                None if looks_like_change(line) => return None,
                None if text::numbers_of(line.trim_ascii(), country, &mut Vec::new()).is_ok() => return None,
                _ => continue,
            }
        };
        if found.as_ref().is_none_or(|known| header.names.len() > known.names.len()) {
            found = Some(Header { line: at as u64 + 1, ..header });
        }
    }
    found
}

/// `sep=;`, which Excel writes and reads in front of a table.
pub(super) fn delimiter_line(line: &[u8]) -> Option<u8> {
    match line.trim_ascii_start().trim_ascii_end() {
        [b'"', inner @ .., b'"'] => delimiter_line(inner),
        line if line.get(..4).is_some_and(|start| start.eq_ignore_ascii_case(b"sep=")) => match line[4..] {
            // Trimming has taken it for white space.
            [] => Some(b'\t'),
            [delimiter] => Some(delimiter),
            _ => None,
        },
        _ => None,
    }
}

/// Reads a line as a header; `None` if no column could hold a number.
fn parse(line: &[u8], told: Option<u8>, options: &Options) -> Option<Header> {
    let candidates = DELIMITERS.into_iter().filter(|delimiter| told.is_none() && line.contains(delimiter)).chain(told);
    // One column needs no delimiter.
    let alone = (told.is_none() && !DELIMITERS.iter().any(|delimiter| line.contains(delimiter))).then_some(b',');
    let headers = candidates.chain(alone).filter_map(|delimiter| with(line, delimiter, options));
    headers.reduce(|best, other| if other.names.len() > best.names.len() { other } else { best })
}

fn with(line: &[u8], delimiter: u8, options: &Options) -> Option<Header> {
    let mut splitter = Splitter::new(delimiter, true);
    splitter.split(line).ok()?;
    let names = (0..splitter.count()).filter_map(|at| splitter.field(at));
    let names: Vec<String> = names.map(|name| printable(&text_of(name), MAX_NAME_CHARS)).collect();
    let mut header = Header { delimiter, is_clear: true, ..Header::default() };
    for (column, name) in names.iter().enumerate() {
        match Role::of(name) {
            Role::Number { of_party } => {
                header.numbers.push(column);
                header.is_clear &= !of_party;
            }
            Role::AreaCode => header.area_code = Some(column),
            Role::Country => header.countries.push(column),
            Role::Flag { callable } => header.flags.push(Flag { column, callable }),
            Role::Action => header.has_action = true,
            Role::Other => {}
        }
    }
    header.names = names;
    if let Some(wanted) = &options.csv_column {
        header.take_named(wanted);
    }
    if options.all_rows {
        header.flags.clear();
    }
    (!header.numbers.is_empty()).then_some(header)
}

// === impl Header ===

impl Header {
    /// The caller names the columns of the numbers, and so takes all rows.
    fn take_named(&mut self, wanted: &str) {
        let named = |wanted: &str| {
            let wanted = normal(wanted);
            (0..self.names.len()).filter(|&at| normal(&self.names[at]) == wanted).collect::<Vec<_>>()
        };
        let whole = named(wanted);
        let all: Vec<Vec<usize>> = wanted.split(',').map(named).collect();
        self.numbers = match () {
            () if !whole.is_empty() => whole,
            () if all.iter().all(|columns| !columns.is_empty()) => all.concat(),
            () => Vec::new(),
        };
        self.is_clear = self.numbers.len() <= 1 || wanted.contains(',');
        self.flags.clear();
    }

    /// Refuses a header that leaves open which numbers are to be listed.
    pub fn check(&self, file: &str) -> Result<(), ListFileError> {
        if self.has_action {
            return Err(ListFileError::ChangeList { file: file.into() });
        }
        if self.is_clear { Ok(()) } else { Err(ListFileError::Column { file: file.into(), found: self.columns() }) }
    }

    /// The names of the columns that hold the numbers.
    pub fn columns(&self) -> Vec<String> {
        self.numbers.iter().map(|&at| self.names[at].clone()).collect()
    }

    /// Whether a line has a number in a column of numbers.
    fn fits(&self, line: &[u8], country: Country) -> bool {
        let mut splitter = Splitter::new(self.delimiter, true);
        let holds_number = |cell: &[u8]| text::numbers_of(cell, country, &mut Vec::new()).is_ok();
        splitter.split(line).is_ok() && self.numbers.iter().filter_map(|&at| splitter.field(at)).any(holds_number)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn header(text: &str) -> Option<(u8, Vec<usize>, u64)> {
        find(text.as_bytes(), &Options::default()).map(|header| (header.delimiter, header.numbers, header.line))
    }

    #[test]
    fn the_header_tells_the_columns_and_the_delimiter() {
        assert_eq!(header("name,Phone Number\r\n"), Some((b',', vec![1], 1)));
        assert_eq!(header("PHONE;name"), Some((b';', vec![0], 1)));
        assert_eq!(header("\"mobile\"\tname"), Some((b'\t', vec![0], 1)));
        assert_eq!(header("phone,mobile"), Some((b',', vec![0, 1], 1)));
        assert_eq!(header("name, first;phone;city"), Some((b';', vec![1], 1)));
        assert_eq!(header("name,address"), None);
        assert_eq!(header("2015550100,Doe"), None);
        assert_eq!(header("2015550100,mobile\n2015550101,\n"), None, "a row");
    }

    #[test]
    fn a_column_may_be_named_by_its_number() {
        let options = Options { csv_column: Some("2".into()), ..Options::default() };
        let header =
            |text: &str| find(text.as_bytes(), &options).map(|found| (found.delimiter, found.numbers, found.line));
        assert_eq!(header("Ada, B.;2015550100;x\n"), Some((b';', vec![1], 0)));
        assert_eq!(header("who,where to\nAda,2015550100\n"), Some((b',', vec![1], 1)));
        assert_eq!(header("2015550100\n"), None);
    }

    #[test]
    fn what_stands_above_a_header_is_passed_over() {
        assert_eq!(header("sep=;\r\nName;Phone\r\n"), Some((b';', vec![1], 2)));
        assert_eq!(header("\"sep=|\"\nName,x|Phone\n"), Some((b'|', vec![1], 2)));
        let titled = "Phone list of December\nexported 2026-12-01\n\nName,Phone\nAda,2015550100\nPhone shop,phone,x\n";
        assert_eq!(header(titled), Some((b',', vec![1], 4)));
    }
}
