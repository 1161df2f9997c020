//! The wireless block file: an area code, an exchange, a block digit and a category in each row, for 1,000 numbers.

use dnc_core::number::PhoneNumber;

use super::tally::Tally;
use crate::container::encoding::text_of;
use crate::container::input::Input;
use crate::header::DELIMITERS;
use crate::rows::RowReader;
use crate::{LineError, ListFileError, ReadAs, format, plain_name};

/// The names of the four columns. Without a header, they come first and in this order.
const NAMES: [&[&str]; 4] = [
    &["npa", "areacode"],
    &["nxx", "exchange"],
    &["x", "block", "blockid", "blockdigit", "thousandsblock"],
    &["category", "type"],
];
/// The categories that are not wireless. Any other is, because a wrong "landline" could allow a call without consent.
const LANDLINE: [&str; 3] = ["l", "landline", "wireline"];
/// How far down the header or the first block can be.
const MAX_START_LINE: usize = 20;

/// Reads the whole file.
pub(crate) fn read(input: &mut Input<'_, '_>, tally: &mut Tally<'_>) -> Result<(), ListFileError> {
    format::reject_messages(input)?;
    let (start_line, delimiter) = start(input.window()).unwrap_or((1, b','));
    let mut read_as = ReadAs { delimiter: Some(delimiter.into()), ..ReadAs::default() };
    let (mut records, mut columns, mut is_first, mut other_categories) =
        (RowReader::new(delimiter), [0, 1, 2, 3], true, 0);
    while let Some(record) = records.next(input, tally.line(), &mut |_| Some(true))? {
        let cells: Vec<String> = records.splitter.fields().map(|cell| plain_name(&text_of(cell))).collect();
        let is_blank = cells.iter().all(String::is_empty);
        let is_title = tally.line() < start_line && may_be_title(&cells);
        let may_be_header = !is_blank && !is_title && std::mem::take(&mut is_first) && is_header(&cells);
        match record.bad.map_or_else(|| block(&cells, columns), Err) {
            _ if (is_blank || is_title) && record.bad.is_none() => read_as.blank += 1,
            _ if may_be_header => {
                let position = |index: usize| cells.iter().position(|cell| NAMES[index].contains(&cell.as_str()));
                columns = std::array::from_fn(|index| position(index).unwrap_or(index));
                read_as.header_line = tally.line();
                tally.header(records.text());
            }
            Ok((_, category)) if LANDLINE.contains(&category) => {}
            Ok((first, category)) => {
                other_categories += u64::from(category != "c");
                for digits in first..first + 1_000 {
                    let number = PhoneNumber::from_u64(digits).expect("1 and 10 digits are a number");
                    tally.accept(number, record.offset)?;
                }
            }
            Err(why) => tally.reject(record.offset, why)?,
        }
        tally.next_lines(record.lines);
    }
    let note = || format!("{other_categories} blocks have a category other than C or L, and count as wireless");
    read_as.notes.extend((other_categories > 0).then(note));
    tally.read_as(&read_as);
    Ok(())
}

/// The line of the header or the first block, counted from 1, and its delimiter.
fn start(head: &[u8]) -> Option<(u64, u8)> {
    head.split(|byte| *byte == b'\n').take(MAX_START_LINE).zip(1_u64..).find_map(|(line, number)| {
        let delimiter = *line.iter().find(|byte| DELIMITERS.contains(byte))?;
        let cells: Vec<String> = text_of(line).replace('"', "").split(char::from(delimiter)).map(plain_name).collect();
        (is_header(&cells) || block(&cells, [0, 1, 2, 3]).is_ok()).then_some((number, delimiter))
    })
}

fn is_header(cells: &[String]) -> bool {
    cells.iter().any(|cell| NAMES[0].contains(&cell.as_str()))
}

/// Whether a row starts with a word and is narrower than the table. Skipping a damaged block or an unknown header could make
/// wireless numbers landlines.
fn may_be_title(cells: &[String]) -> bool {
    let filled: Vec<&String> = cells.iter().filter(|cell| !cell.is_empty()).collect();
    let has_word = |cell: &str| cell.as_bytes().windows(3).any(|three| three.iter().all(u8::is_ascii_alphabetic));
    (1..NAMES.len()).contains(&filled.len()) && has_word(filled[0])
}

/// The first number of a row's block, and its category.
fn block(cells: &[String], columns: [usize; 4]) -> Result<(u64, &str), LineError> {
    let mut first = 1;
    for (column, length) in columns.into_iter().zip([3, 3, 1]) {
        let cell = cells.get(column).ok_or(LineError::NotBlock)?;
        let digits = cell.parse::<u64>().ok().filter(|_| cell.len() == length && !cell.starts_with('+'));
        first = first * 10_u64.pow(length as u32) + digits.ok_or(LineError::NotBlock)?;
    }
    Ok((first * 1_000, cells.get(columns[3]).ok_or(LineError::NotBlock)?))
}

#[cfg(test)]
mod tests {
    use std::io::Cursor;

    use crate::{Entry, FileKind, Options};

    /// The first number of each block.
    fn blocks(text: &str) -> Result<Vec<u64>, String> {
        let (options, mut numbers) = (Options { kind: FileKind::WirelessBlocks, ..Options::default() }, Vec::new());
        let mut sink = |entry| {
            let Entry::Number(number) = entry else { return Err("a change") };
            numbers.push(number.to_u64());
            Ok(())
        };
        crate::read("blocks.csv", Cursor::new(text), &options, &mut sink, &mut |_| {})
            .map_err(|why| why.to_string())?;
        assert!(numbers.chunks(1_000).all(|block| block.len() == 1_000 && block[999] == block[0] + 999));
        Ok(numbers.into_iter().step_by(1_000).collect())
    }

    #[test]
    fn each_row_that_is_not_a_landline_stands_for_a_thousand_numbers() {
        for text in [
            "NPA,NXX,X,CATEGORY,FUTURE USE\r\n201,555,0,C,\r\n201,555,1,L,\r\n\r\n212,555,9,P,\r\n",
            "201,555,0,C\n212,555,9,c",
            "\u{feff}Category;Block;NXX;NPA\n\"C\";0;555;201\nC;9;555;212\n",
        ] {
            assert_eq!(blocks(text), Ok(vec![12_015_550_000, 12_125_559_000]), "{text}");
        }
    }

    #[test]
    fn titles_above_the_table_are_skipped_but_a_damaged_block_is_not() {
        for text in [
            "Wireless Block Identifier\r\nNPA,NXX,X,CATEGORY\r\n201,555,0,C\r\n",
            "Wireless blocks, December 2026\nRecords: 1,234,567\n\nCategory;X;NXX;NPA\nC;0;555;201\n",
            "2026-12-01 wireless blocks,,,\n201,555,0,C\n",
        ] {
            assert_eq!(blocks(text), Ok(vec![12_015_550_000]), "{text}");
        }
        for first in ["X12,555,9,C", "212,555,A,wireless", "Prefix,Area,Digit,Kind", "201,555,1,C\nWireless blocks"] {
            let text = format!("{first}\n201,555,0,C\n");
            assert!(blocks(&text).is_err_and(|why| why.contains("wireless block")), "{text}");
        }
    }

    #[test]
    fn a_list_of_numbers_or_a_cut_off_row_is_rejected() {
        for text in ["2015550100\n", "201,5550100\n", "201,555,0,C\n212,555", "201,555,A,C\n"] {
            assert!(blocks(text).is_err_and(|why| why.contains("wireless block")), "{text}");
        }
    }
}
