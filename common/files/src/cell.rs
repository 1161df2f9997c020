//! The numbers in a cell, or on a line, as people type them.
//!
//! Most are digits with the usual separators, and are read at once. What remains is looked at more closely: characters
//! that nobody sees, what spreadsheets put around a number, extensions, several numbers side by side. Nothing is taken
//! in part: a cell gives all of its numbers, or is bad.

use super::decode::text_of;
use super::field::{Country, local_number, not_digits};
use super::{LineError, Options};
use dnc_core::number::PhoneNumber;
use dnc_core::number_input;

/// What stands between the numbers of a cell.
const BETWEEN: [char; 7] = [',', ';', '|', '&', '/', '\n', '\t'];

const MAX_TYPED_BYTES: usize = 1_024;

/// Reads one number, with separators between its digits at most.
pub(super) type One<'a> = dyn Fn(&[u8]) -> Result<PhoneNumber, LineError> + 'a;

/// Adds the numbers of a cell to `found`.
#[inline]
pub(super) fn numbers(text: &[u8], one: &One<'_>, found: &mut Vec<PhoneNumber>) -> Result<(), LineError> {
    match one(text) {
        Ok(number) => {
            found.push(number);
            Ok(())
        }
        Err(why) => unusual(text, one, found, why),
    }
}

/// The same for a place that holds one number.
pub(super) fn number(text: &[u8], one: &One<'_>) -> Result<PhoneNumber, LineError> {
    one(text).or_else(|why| {
        let plain = number_input::normalize_to_ascii(&text_of(text)).ok_or(why)?;
        single(&plain, one).ok_or_else(|| cause(&plain).unwrap_or(why))
    })
}

/// The one number in a cell, read with the default country of the options.
pub fn phone_number(cell: &str, options: &Options) -> Option<PhoneNumber> {
    let country = Country::new(options).ok()?;
    number(cell.as_bytes(), &|text| country.separated_number(text)).ok()
}

/// All numbers in a typed text of at most 1 KiB. Without a country code, they are North American.
pub fn phone_numbers(text: &str) -> Option<Vec<PhoneNumber>> {
    let (country, mut found) = (Country::new(&Options::default()).ok()?, Vec::new());
    let one = |text: &[u8]| country.separated_number(text);
    (text.len() <= MAX_TYPED_BYTES && numbers(text.as_bytes(), &one, &mut found).is_ok()).then_some(found)
}

#[cold]
fn unusual(text: &[u8], one: &One<'_>, found: &mut Vec<PhoneNumber>, why: LineError) -> Result<(), LineError> {
    let Some(plain) = number_input::normalize_to_ascii(&text_of(text)) else {
        return Err(not_digits(text).unwrap_or(why));
    };
    let before = found.len();
    if let Some(number) = single(&plain, one) {
        found.push(number);
        return Ok(());
    }
    let words = plain.replace(" or ", ",").replace(" and ", ",");
    if all(words.split(BETWEEN), one, found) || side_by_side(&plain, one, found) {
        return Ok(());
    }
    found.truncate(before);
    // The national registry's lines, as spreadsheets save them: `"201";"5550100"`.
    if let Some((area_code, local)) = number_input::strip_wrappers(&plain).split_once([',', ';', '\t', '|'])
        && let Ok(number) = local_number(
            number_input::strip_wrappers(area_code).as_bytes(),
            number_input::strip_wrappers(local).as_bytes(),
        )
    {
        found.push(number);
        return Ok(());
    }
    Err(cause(&plain).unwrap_or(why))
}

/// One number with what may stand around it.
fn single(plain: &str, one: &One<'_>) -> Option<PhoneNumber> {
    let text = number_input::strip_wrappers(plain);
    if let Some(digits) = number_input::expand_scientific_notation(text) {
        return one(digits.as_bytes()).ok();
    }
    let text = number_input::without_extension(text).unwrap_or(text);
    one(text.as_bytes()).ok().or_else(|| {
        // In most of the world 00 is dialled where a plus sign is written.
        let abroad = text.strip_prefix("00")?;
        let is_whole = abroad.bytes().filter(u8::is_ascii_digit).count() > 8;
        is_whole.then(|| one(format!("+{abroad}").as_bytes()).ok())?
    })
}

/// Whether all parts that are not blank are numbers.
fn all<'a>(parts: impl Iterator<Item = &'a str>, one: &One<'_>, found: &mut Vec<PhoneNumber>) -> bool {
    let before = found.len();
    for part in parts.filter(|part| !part.trim().is_empty()) {
        match single(part, one) {
            Some(number) => found.push(number),
            None => {
                found.truncate(before);
                return false;
            }
        }
    }
    found.len() > before
}

/// Numbers with nothing but spaces between them: a new one begins at a plus sign, or where the digits so far are one.
fn side_by_side(plain: &str, one: &One<'_>, found: &mut Vec<PhoneNumber>) -> bool {
    if plain.contains('+') {
        // How long a number of another country is cannot be told: its end would be a guess.
        let (front, numbers) = plain.split_at(plain.find('+').unwrap_or_default());
        return front.trim().is_empty()
            && all(numbers.split('+').skip(1), &|text| one(&[b"+".as_slice(), text].concat()), found);
    }
    let (before, mut start) = (found.len(), 0);
    let ends = plain.match_indices(' ').map(|(at, _)| at).chain([plain.len()]);
    for end in ends {
        if let Ok(number) = one(plain[start..end].trim().as_bytes()) {
            found.push(number);
            start = end;
        }
    }
    let is_whole = plain[start..].trim().is_empty() && found.len() > before;
    if !is_whole {
        found.truncate(before);
    }
    is_whole
}

/// Why a text is no number, where that can be told better than by its first wrong character.
fn cause(plain: &str) -> Option<LineError> {
    match () {
        () if number_input::is_scientific_notation(number_input::strip_wrappers(plain)) => Some(LineError::Shortened),
        () if number_input::is_pattern(plain) => Some(LineError::Pattern),
        () if plain.bytes().any(|byte| byte.is_ascii_alphabetic()) => Some(LineError::NotDigits),
        () => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: u64 = 12_015_550_100;
    const B: u64 = 12_015_550_101;

    fn read(text: &str) -> Result<Vec<u64>, LineError> {
        read_bytes(text.as_bytes())
    }

    fn read_bytes(text: &[u8]) -> Result<Vec<u64>, LineError> {
        let country = Country::new(&Options::default()).unwrap();
        let mut found = Vec::new();
        numbers(text, &|text| country.separated_number(text), &mut found)?;
        Ok(found.into_iter().map(PhoneNumber::to_u64).collect())
    }

    #[test]
    fn a_number_is_read_as_people_and_spreadsheets_write_it() {
        for text in [
            "2015550100",
            "(201) 555-0100",
            "+1 201.555.0100",
            "'2015550100",
            "=\"2015550100\"",
            "2015550100.0",
            "2015550100.00",
            "2.015550100E+09",
            "201-555-0100 x45",
            "2015550100,,12",
            "+12015550100;ext=8",
            "tel:+1-201-555-0100",
            "\u{202d}201\u{2011}555\u{a0}0100\u{202c}",
            "001 201 555 0100",
            "201,5550100",
            "\"201\";\"5550100\"",
            "201\t5550100",
        ] {
            assert_eq!(read(text), Ok(vec![A]), "{text}");
        }
        assert_eq!(read_bytes(b"201\x96555\x960100"), Ok(vec![A]), "Windows-1252");
        assert_eq!(read("0044 20 1555 0100"), Ok(vec![442_015_550_100]));
    }

    #[test]
    fn all_numbers_of_a_cell_are_taken() {
        for text in [
            "201-555-0100, 201-555-0101",
            "201-555-0100 / 201-555-0101",
            "2015550100 2015550101",
            "(201) 555-0100 (201) 555-0101",
            "1 201 555 0100 201 555 0101",
            "+1 201 555 0100 +1 201 555 0101",
            "2015550100 x1; 2015550101 ext. 2",
            "201-555-0100 or 201-555-0101",
            "2015550100\n2015550101",
        ] {
            assert_eq!(read(text), Ok(vec![A, B]), "{text}");
        }
    }

    #[test]
    fn a_cell_that_is_not_understood_as_a_whole_gives_nothing() {
        for (text, why) in [
            ("2.01556E+09", LineError::Shortened),
            ("202XXXXXXX", LineError::Pattern),
            ("+2015550100", LineError::CodeMissing),
            ("201555010.0", LineError::TooFewDigits),
            ("20155501.00", LineError::TooFewDigits),
            ("N/A", LineError::NotDigits),
            ("201-555-CALL", LineError::NotDigits),
            ("2015550100, ask for Ada", LineError::NotDigits),
            ("2015550100 55501", LineError::TooManyDigits),
            ("+44 20 1555 0100 2015550101", LineError::TooManyDigits),
        ] {
            assert_eq!(read(text), Err(why), "{text}");
        }
        assert_eq!(read("+44 20 1555 0100"), Ok(vec![442_015_550_100]));
        assert_eq!(read("+6562345678"), Ok(vec![6_562_345_678]), "Singapore has such numbers");
        assert_eq!(read("+31 20 555 010"), Ok(vec![3_120_555_010]), "its country code stands apart");
    }
}
