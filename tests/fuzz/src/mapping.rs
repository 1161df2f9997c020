//! Generates mappings (descriptions of a custom list file layout). Most are valid, because an invalid mapping is
//! rejected before any content is read.

use arbitrary::Arbitrary;
use dnc_files::{ActionColumn, Columns, LineFormat, Mapping, NumberColumns, Position, TimeColumn, TimeFormat};

use crate::content::Row;

const DELIMITERS: [u8; 8] = *b",|;\t -^\"";
const ACTION_CODES: [&str; 8] = ["A", "D", "ADD", "DEL", "1", "0", "a", ""];
const TIME_PATTERNS: [&str; 6] =
    ["%m/%d/%Y", "%Y%m%d", "%d-%b-%y", "%m/%d/%Y %I:%M %p", "%Y-%m-%d %H:%M:%S.%f", "%Y%m%d%H%M%S%z"];

/// Fuzzer input from which a mapping is built.
#[derive(Arbitrary, Debug)]
pub struct ArbitraryMapping {
    delimiter: Option<(u8, bool)>,
    skip_lines: u8,
    single_number_column: bool,
    /// The positions of the number (or its area code), its local part, the country, the time and the action.
    positions: [(u8, u8); 5],
    has_country: bool,
    time: Option<u8>,
    pattern: Option<String>,
    action_codes: Option<Vec<(u8, bool)>>,
    /// Use the national list's `A` and `D` instead of `action_codes`.
    standard_codes: bool,
}

impl ArbitraryMapping {
    /// Builds the mapping, which may be invalid.
    pub fn build(&self) -> Mapping {
        let layout = match self.delimiter {
            Some((index, quoted)) => {
                LineFormat::Delimited { delimiter: DELIMITERS[usize::from(index) % DELIMITERS.len()], quoted }
            }
            None => LineFormat::FixedWidth,
        };
        let position = |index: usize| match (layout, self.positions[index]) {
            (LineFormat::Delimited { .. }, (column, _)) => Position::Column(u16::from(column % 8)),
            (LineFormat::FixedWidth, (start, length)) => {
                Position::Span { start: u16::from(start % 32), length: u16::from(length % 16) }
            }
        };
        let number = match self.single_number_column {
            true => NumberColumns::Whole(position(0)),
            false => NumberColumns::Parts { area_code: position(0), local: position(1) },
        };
        let format = |index: u8| match (usize::from(index).checked_sub(1), &self.pattern) {
            (None, _) => TimeFormat::Iso,
            (Some(_), Some(pattern)) => TimeFormat::Pattern(pattern.clone()),
            (Some(index), None) => TimeFormat::Pattern(TIME_PATTERNS[index % TIME_PATTERNS.len()].into()),
        };
        let codes = |codes: &[(u8, bool)], add: bool| {
            if self.standard_codes {
                return vec![if add { "A".to_owned() } else { "D".to_owned() }];
            }
            let matching = codes.iter().filter(|(_, is_add)| *is_add == add);
            matching.map(|(index, _)| ACTION_CODES[usize::from(*index) % ACTION_CODES.len()].to_owned()).collect()
        };
        let columns = Columns {
            number,
            country: self.has_country.then(|| position(2)),
            time: self.time.map(|index| TimeColumn { at: position(3), format: format(index) }),
            action: self.action_codes.as_ref().map(|all_codes| ActionColumn {
                at: position(4),
                add: codes(all_codes, /* add */ true),
                delete: codes(all_codes, /* add */ false),
            }),
        };
        Mapping { layout, skip_lines: u16::from(self.skip_lines % 4), columns }
    }
}

/// Writes the rows in the mapping's layout. Returns `None` if a value does not fit, an action has no code, or the time
/// format is a custom pattern.
pub fn write_rows(mapping: &Mapping, rows: &[Row]) -> Option<Vec<u8>> {
    let mut content = b"head\n".repeat(usize::from(mapping.skip_lines));
    for row in rows {
        let mut cells = Vec::new();
        let national = row.national();
        match mapping.columns.number {
            NumberColumns::Whole(position) => cells.push((position, national)),
            NumberColumns::Parts { area_code, local } => {
                cells.push((area_code, national[..3].to_owned()));
                cells.push((local, national[3..].to_owned()));
            }
        }
        cells.extend(mapping.columns.country.map(|position| (position, "1".to_owned())));
        match &mapping.columns.time {
            Some(TimeColumn { at: position, format: TimeFormat::Iso }) => cells.push((*position, row.day())),
            Some(TimeColumn { format: TimeFormat::Pattern(_), .. }) => return None,
            None => {}
        }
        if let Some(action) = &mapping.columns.action {
            let codes = if row.add { &action.add } else { &action.delete };
            cells.push((action.at, codes.first()?.clone()));
        }
        content.extend(format_line(mapping.layout, &cells)?);
        content.push(b'\n');
    }
    Some(content)
}

fn format_line(layout: LineFormat, cells: &[(Position, String)]) -> Option<Vec<u8>> {
    match layout {
        LineFormat::Delimited { delimiter, quoted } => {
            let mut columns = vec![if quoted { "\"x\"".to_owned() } else { "x".to_owned() }; 9];
            for (position, text) in cells {
                let Position::Column(position @ 1..) = position else { return None };
                columns[usize::from(*position) - 1] = text.clone();
            }
            Some(columns.join(&char::from(delimiter).to_string()).into_bytes())
        }
        LineFormat::FixedWidth => {
            let mut bytes = vec![b'x'; 64];
            for (position, text) in cells {
                let Position::Span { start: start @ 1.., length } = position else { return None };
                let (start, length) = (usize::from(*start) - 1, usize::from(*length));
                let field = &mut bytes[start..start + length];
                field.fill(b' ');
                field.get_mut(..text.len())?.copy_from_slice(text.as_bytes());
            }
            Some(bytes)
        }
    }
}
