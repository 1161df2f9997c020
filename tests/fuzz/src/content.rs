//! Generates list file contents: arbitrary bytes, or well-formed lists with at most one corrupt byte. Random bytes
//! rarely form a valid list, so on their own they would never reach the code after the first valid line.

use arbitrary::Arbitrary;

/// The contents of a generated file.
#[derive(Arbitrary, Debug)]
pub enum Content<'a> {
    Bytes(&'a [u8]),
    Lists { list_format: ListFormat, bom: bool, crlf: bool, rows: Vec<Row>, bit_flip: Option<(u16, u8)> },
}

#[derive(Arbitrary, Debug)]
pub enum ListFormat {
    Flat,
    Digits,
    Change,
    Csv,
    Xml,
}

/// One list row: a phone number, a date and an action.
#[derive(Arbitrary, Debug, Clone, Copy)]
pub struct Row {
    number: u32,
    day: u8,
    pub add: bool,
}

impl Content<'_> {
    pub fn bytes(&self) -> Vec<u8> {
        let (list_format, bom, crlf, rows, bit_flip) = match self {
            Self::Bytes(bytes) => return bytes.to_vec(),
            Self::Lists { list_format, bom, crlf, rows, bit_flip } => (list_format, bom, crlf, rows, bit_flip),
        };
        let newline = if *crlf { "\r\n" } else { "\n" };
        let mut text = String::from(if *bom { "\u{feff}" } else { "" });
        match list_format {
            ListFormat::Csv => text.push_str(&format!("name,phone{newline}")),
            ListFormat::Xml => text.push_str(&format!("<list><ac val='201'>{newline}")),
            _ => {}
        }
        for row in rows {
            let (national, day) = (row.national(), row.day());
            let action = if row.add { 'A' } else { 'D' };
            let line = match list_format {
                ListFormat::Flat => format!("{},{}", &national[..3], &national[3..]),
                ListFormat::Digits => national,
                ListFormat::Change => format!("{national},{day},{action}"),
                ListFormat::Csv => format!("\"{day}, {action}\",{national}"),
                ListFormat::Xml => format!("<ph val='{}' />", &national[3..]),
            };
            text.push_str(&line);
            text.push_str(newline);
        }
        if matches!(list_format, ListFormat::Xml) {
            text.push_str("</ac></list>");
        }
        let mut bytes = text.into_bytes();
        if let Some((offset, mask)) = bit_flip
            && !bytes.is_empty()
        {
            let offset = usize::from(*offset) % bytes.len();
            bytes[offset] ^= mask;
        }
        bytes
    }
}

impl Row {
    /// Returns a 10-digit number from a small range, so that duplicates are common.
    pub fn national(self) -> String {
        format!("201555{:04}", self.number % 10_000)
    }

    pub fn day(self) -> String {
        format!("202611{:02}", 1 + self.day % 30)
    }
}
