//! Finds the header of a table among its first lines, and reads what it says.

use super::change::looks_like_change;
use super::columns::{Role, normal};
use super::decode::text_of;
use super::field::Country;
use super::flags::Flags;
use super::name::printable;
use super::sample::{Sample, is_phone};
use super::split::{Splitter, is_blank, without_end};
use super::{ListFileError, Options, Purpose, text};

/// What stands between columns.
pub(super) const DELIMITERS: [u8; 4] = *b",;\t|";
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
    /// Phone columns that have their area code in another column, each with that column.
    pub area_codes: Vec<(usize, usize)>,
    /// Those that say which country they are of.
    pub countries: Vec<usize>,
    /// Those that say whether a number must not be called, or may.
    pub flags: Flags,
    /// Those that are not read, and in which a phone number makes its row invalid.
    pub watched: Vec<usize>,
    /// Those of them that no note names, so that a phone number with a short remark makes its row invalid too.
    pub unnoted: Vec<usize>,
    /// Decisions that the user should know about.
    pub notes: Vec<String>,
    /// Whether the file has no header, so that the names are `column 1` and so on.
    pub is_unnamed: bool,
    /// Whether a column says that rows are added or deleted.
    pub has_action: bool,
    /// Whether all of `numbers` are whose numbers are to be listed.
    pub is_clear: bool,
    /// The number of lines above the first row. The header, if there is one, is the last of them.
    pub line: u64,
}

/// Finds the table at the start of a file, and decides what its columns mean.
pub(super) fn find(head: &[u8], options: &Options) -> Option<Header> {
    let country = Country::new(options).ok()?;
    let sample = |header: &Header| Sample::new(head, header.line, header.delimiter, country);
    let Some(mut header) = by_name(head, options) else {
        return match &options.csv_column {
            Some(wanted) => by_position(head, wanted, options).map(|mut header| {
                // Area code and country columns apply here too. An action column does not: the user asked for all rows.
                header.assign(&sample(&header), Some(header.numbers.clone()), options);
                Header { has_action: false, ..header }
            }),
            None => by_content(head, country, options),
        };
    };
    let selected = options.csv_column.is_some().then(|| header.numbers.clone());
    let rows = sample(&header);
    let mut above = lines(head).take(header.line as usize - 1);
    if let Some(at) = above.position(|line| has_phone(line, header.delimiter, country)) {
        // A row such as `Bo,,mobile` only looks like a header.
        if selected.is_none() && header.numbers.iter().all(|&at| rows.content(at).phones == 0) {
            return by_content(head, country, options);
        }
        header.notes.push(format!("the phone number on line {}, above the header, is not read", at + 1));
    }
    header.assign(&rows, selected, options);
    (!header.numbers.is_empty()).then_some(header)
}

fn lines(head: &[u8]) -> impl Iterator<Item = &[u8]> {
    head.split_inclusive(|&byte| byte == b'\n').map(without_end).take(MAX_LINES)
}

fn has_phone(line: &[u8], delimiter: u8, country: Country) -> bool {
    let mut splitter = Splitter::new(delimiter, true);
    splitter.split(line).is_ok() && splitter.fields().any(|cell| is_phone(cell, country, &mut Vec::new()))
}

/// Whether a line belongs to a change list. A second phone number can look like its timestamp.
fn is_change(line: &[u8], country: Country) -> bool {
    let mut cells = line.split(|byte| DELIMITERS.contains(byte));
    let has_second_phone = cells.nth(1).is_some_and(|cell| {
        cell.iter().any(|byte| b"-(".contains(byte)) && is_phone(cell.trim_ascii(), country, &mut Vec::new())
    });
    !has_second_phone && looks_like_change(line)
}

fn has_many_digits(text: &[u8]) -> bool {
    text.iter().filter(|byte| byte.is_ascii_digit()).count() >= 7
}

fn names_of(line: &[u8], delimiter: u8) -> Option<Vec<String>> {
    let mut splitter = Splitter::new(delimiter, true);
    splitter.split(line).ok()?;
    Some(splitter.fields().map(|name| printable(&text_of(name), MAX_NAME_CHARS)).collect())
}

/// The table whose phone columns the user gave as positions, counted from 1.
fn by_position(head: &[u8], wanted: &str, options: &Options) -> Option<Header> {
    let numbers = wanted.split(',').map(|column| column.trim().parse::<usize>().ok()?.checked_sub(1));
    let numbers: Vec<usize> = numbers.collect::<Option<_>>()?;
    let last = *numbers.iter().max()?;
    let found = find(head, &Options { csv_column: None, ..options.clone() }).filter(|found| last < found.names.len());
    if let Some(Header { delimiter, names, line, is_unnamed, .. }) = found {
        return Some(Header { delimiter, names, line, is_unnamed, numbers, is_clear: true, ..Header::default() });
    }
    let (at, first) = lines(head).enumerate().find(|(_, line)| !is_blank(line) && delimiter_line(line).is_none())?;
    let split = |delimiter| Some((names_of(first, delimiter).filter(|names| last < names.len())?, delimiter));
    // Of two delimiters that give as many columns, the more common one.
    let (names, delimiter) = DELIMITERS.into_iter().rev().filter_map(split).max_by_key(|(names, _)| names.len())?;
    let header = match numbers.iter().any(|&at| names[at].contains(|c: char| c.is_ascii_digit())) {
        true => Header::unnamed(delimiter, names.len(), at),
        false => Header::named(delimiter, names, at),
    };
    Some(Header { numbers, ..header })
}

/// A table of several columns whose header has no known name, or that has no header.
fn by_content(head: &[u8], country: Country, options: &Options) -> Option<Header> {
    if lines(head).any(|line| is_change(line, country)) {
        return None;
    }
    let told = lines(head).next().and_then(delimiter_line);
    let delimiters = || DELIMITERS.into_iter().rev().filter(move |_| told.is_none()).chain(told);
    let (row, delimiter) = lines(head).find_map(|line| {
        let rows = delimiters().filter(|delimiter| line.contains(delimiter) && has_phone(line, *delimiter, country));
        rows.filter_map(|delimiter| Some((names_of(line, delimiter)?, delimiter))).max_by_key(|(row, _)| row.len())
    })?;
    // Titles have one filled cell at most, and nothing like a number.
    let filled =
        |line| names_of(line, delimiter).map_or(0, |cells| cells.iter().filter(|cell| !cell.is_empty()).count());
    let is_date = |line: &[u8]| {
        line.iter().filter(|byte| byte.is_ascii_digit()).count() == 8 && line.iter().any(u8::is_ascii_alphabetic)
    };
    let is_title =
        |line| delimiter_line(line).is_some() || (filled(line) <= 1 && (!has_many_digits(line) || is_date(line)));
    let (at, first) = lines(head).enumerate().find(|(_, line)| !is_title(line))?;
    let names = names_of(first, delimiter)?;
    let mut columns = names.iter().zip(&row);
    let is_header = !names.iter().any(|name| has_many_digits(name.as_bytes()))
        && columns.any(|(name, cell)| name.contains(char::is_alphabetic) && has_many_digits(cell.as_bytes()));
    let mut header = match is_header {
        true => Header::named(delimiter, names, at),
        false => Header::unnamed(delimiter, row.len(), at),
    };
    let sample = Sample::new(head, header.line, delimiter, country);
    let width = header.names.len();
    let is_table = width > 1 && sample.rows.iter().filter(|row| row.len() > 1).count() * 2 > sample.rows.len();
    // Lines of nothing but numbers are a plain list, unless their cells must be written out again.
    let is_plain =
        |line: &[u8]| is_blank(line) || text::numbers_of(line.trim_ascii(), country, &mut Vec::new()).is_ok();
    if !is_table || (!is_header && options.purpose != Purpose::Leads && lines(head).skip(at).all(is_plain)) {
        return None;
    }
    header.assign(&sample, None, options);
    (!header.numbers.is_empty()).then_some(header)
}

/// Of several lines that could be a header, such as a title above it, the one with the most columns.
pub(super) fn by_name(head: &[u8], options: &Options) -> Option<Header> {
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
                None if is_change(line, country) => return None,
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
    let mut header = Header::named(delimiter, names_of(line, delimiter)?, 0);
    match &options.csv_column {
        Some(wanted) => header.take_named(wanted),
        None => {
            let is_number = |&at: &usize| matches!(Role::of(&header.names[at]), Role::Number { .. });
            header.numbers = (0..header.names.len()).filter(is_number).collect();
        }
    }
    (!header.numbers.is_empty()).then_some(header)
}

// === impl Header ===

impl Header {
    /// A header below `above` other lines.
    fn named(delimiter: u8, names: Vec<String>, above: usize) -> Self {
        Self { delimiter, names, is_clear: true, line: above as u64 + 1, ..Self::default() }
    }

    fn unnamed(delimiter: u8, width: usize, above: usize) -> Self {
        let names = (1..=width).map(|at| format!("column {at}")).collect();
        Self { is_unnamed: true, line: above as u64, ..Self::named(delimiter, names, above) }
    }

    /// A column's name for a message, which must not contain a phone number.
    pub fn label(&self, column: usize) -> String {
        match &self.names[column] {
            name if name.is_empty() || has_many_digits(name.as_bytes()) => format!("column {}", column + 1),
            name => name.clone(),
        }
    }

    pub fn labels(&self, columns: &[usize]) -> Vec<String> {
        columns.iter().map(|&at| self.label(at)).collect()
    }

    /// The caller names the columns of the numbers, and so takes all rows.
    fn take_named(&mut self, wanted: &str) {
        let named = |wanted: &str| {
            let wanted = normal(wanted);
            (0..self.names.len()).filter(|&at| normal(&self.names[at]) == wanted).collect::<Vec<_>>()
        };
        let whole = named(wanted);
        // A position may appear next to names.
        let has_name = wanted.split(',').any(|part| !named(part).is_empty());
        let position = |part: &str| {
            part.trim().parse::<usize>().ok()?.checked_sub(1).filter(|&at| has_name && at < self.names.len())
        };
        let columns =
            |part: &str| Some(named(part)).filter(|found| !found.is_empty()).or(position(part).map(|at| vec![at]));
        let all: Vec<Vec<usize>> = wanted.split(',').map(|part| columns(part).unwrap_or_default()).collect();
        self.numbers = match () {
            () if !whole.is_empty() => whole,
            () if all.iter().all(|columns| !columns.is_empty()) => all.concat(),
            () => Vec::new(),
        };
        self.is_clear = self.numbers.len() <= 1 || wanted.contains(',');
    }

    /// Refuses a header that leaves open which numbers are to be listed.
    pub fn check(&self, file: &str) -> Result<(), ListFileError> {
        if self.has_action {
            return Err(ListFileError::ChangeList { file: file.into() });
        }
        let has_no_flag = |&&at: &&usize| !self.flags.flags.is_empty() && self.flags.of(at).next().is_none();
        if let Some(&column) = self.numbers.iter().find(has_no_flag) {
            let why =
                format!("other phone columns have their own do-not-call flag, but {:?} has none", self.label(column));
            return Err(ListFileError::UnclearRows { file: file.into(), line: self.line, why });
        }
        if self.is_clear { Ok(()) } else { Err(ListFileError::Column { file: file.into(), found: self.columns() }) }
    }

    /// The names of the columns that hold the numbers.
    pub fn columns(&self) -> Vec<String> {
        self.labels(&self.numbers)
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
        assert_eq!(header("2015550100,Doe"), Some((b',', vec![0], 0)));
        assert_eq!(header("2015550100,mobile\n2015550101,\n"), Some((b',', vec![0], 0)), "a row");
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
