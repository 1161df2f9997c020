//! Lists with one number per line: `NPA,7digits`, bare digits, or formatted numbers.
//!
//! A national list has 250 million lines, so the first two forms have a fast path that parses 8 digits at a time.

use memchr::memchr;

use super::tally::Tally;
use crate::cells::digits::{PhoneParser, local_number, with_zeros};
use crate::container::encoding::text_of;
use crate::container::input::Input;
use crate::header::delimiter_line;
use crate::rows::split::is_blank;
use crate::{Format, LineError, ListFileError, Options, ReadAs};
use dnc_core::number::PhoneNumber;

pub(crate) fn read(input: &mut Input<'_, '_>, options: &Options, tally: &mut Tally<'_>) -> Result<(), ListFileError> {
    let country = PhoneParser::new(options)?;
    // Only the slow path collects rejected lines.
    let fast = options.default_country == 1 && options.max_reject_bytes == 0;
    // The length of the previous line, trimmed.
    let mut previous_length = 0;
    let mut numbers = Vec::new();
    let is_flat = tally.current().is_some_and(|(file, _)| file.format == Format::FtcFlat);
    let (mut titles, mut ends_mid_line) = (0, false);
    while let Some(lines) = input.lines(tally.line())? {
        let mut at = 0;
        while let Some(rest) = lines.bytes.get(at..).filter(|rest| !rest.is_empty()) {
            let offset = lines.offset + at as u64;
            if let Some((number, text, length)) = fast.then(|| common_line(rest)).flatten() {
                tally.accept(number, offset)?;
                tally.next_lines(1);
                at += length;
                previous_length = text;
                continue;
            }
            let (line, length, ended) = match memchr(b'\n', rest) {
                Some(end) => (&rest[..end], end + 1, true),
                None => (rest, rest.len(), false),
            };
            lines.limit.check(line, tally.line())?;
            let line = line.trim_ascii();
            if previous_length == 0 && is_title(line) {
                titles += u64::from(!is_blank(line));
            } else if !is_blank(line) {
                numbers.clear();
                let mut read = numbers_of(line, country, &mut numbers);
                if read.is_err()
                    && is_flat
                    && let Some(number) = zeros_dropped(line)
                {
                    numbers.push(number);
                    read = Ok(());
                }
                let is_footer = read.is_err() && line.first().is_some_and(u8::is_ascii_alphabetic);
                match read {
                    // A truncated number can look like a valid shorter one.
                    _ if !ended && !is_footer && country.may_be_cut(line, previous_length) => {
                        tally.reject(offset, LineError::CutOff)?;
                    }
                    // An interrupted download manager leaves zeros where data is missing.
                    Err(_) if options.rejects_truncated && line.contains(&0) => {
                        tally.reject(offset, LineError::CutOff)?
                    }
                    _ if memchr(b'\r', line).is_some() => tally.reject(offset, LineError::CarriageReturn)?,
                    Ok(()) => numbers.iter().try_for_each(|number| tally.accept(*number, offset))?,

                    Err(why) => tally.reject(offset, why)?,
                }
                tally.keep_rejected(|| vec![("", text_of(line).into_owned())]);
                previous_length = line.len();
                ends_mid_line = !ended;
            }
            tally.next_lines(1);
            at += length;
        }
    }
    if titles > 0 || ends_mid_line {
        tally.read_as(&ReadAs { blank: titles, ends_mid_line, ..ReadAs::default() });
    }
    Ok(())
}

/// Whether a line before the first number is a title, a column name or `sep=;`. A header of several columns is not,
/// because one of them may contain the company's own numbers.
pub(crate) fn is_title(line: &[u8]) -> bool {
    let cells = line.split(|byte| b",;\t|".contains(byte)).filter(|cell| !is_blank(cell));
    let is_declared = delimiter_line(line).is_some();
    is_declared || (cells.count() <= 1 && !text_of(line).chars().any(|c| c.is_numeric() || c.is_control()))
}

/// The number of `201,201`, which was `201,0000201` until a spreadsheet saved it.
fn zeros_dropped(line: &[u8]) -> Option<PhoneNumber> {
    let delimiter = line.get(3).filter(|byte| b",;\t|".contains(byte))?;
    let mut parts = line.splitn(2, |byte| byte == delimiter);
    local_number(parts.next()?, &with_zeros(parts.next()?)).ok()
}

/// Adds the numbers of a trimmed line to `found`.
pub(crate) fn numbers_of(line: &[u8], country: PhoneParser, found: &mut Vec<PhoneNumber>) -> Result<(), LineError> {
    match number_of(line, country) {
        Ok(number) => found.push(country.verify_plus_sign(line, number)?),
        // Prefer the more specific of the two errors.
        Err(why) => country.parse_all(line, found).map_err(|typed| if typed.is_specific() { typed } else { why })?,
    }
    Ok(())
}

fn number_of(line: &[u8], country: PhoneParser) -> Result<PhoneNumber, LineError> {
    let Some(comma) = memchr(b',', line) else {
        return country.number(line);
    };
    let (area_code, local) = (&line[..comma], &line[comma + 1..]);
    if local.contains(&b',') {
        return Err(crate::cells::digits::not_digits(line).unwrap_or(LineError::Columns));
    }
    local_number(area_code.trim_ascii(), local.trim_ascii())
}

/// The fast path. Returns the number, and the line's length without and with its line ending.
#[inline]
fn common_line(rest: &[u8]) -> Option<(PhoneNumber, usize, usize)> {
    let (national, text) = match rest.first_chunk::<11>() {
        Some(&[a, b, c, b',', d, e, f, g, h, i, j]) => {
            (three_digits([a, b, c])? * 10_000_000 + eight_digits([b'0', d, e, f, g, h, i, j])?, 11)
        }
        Some(&[a, b, c, d, e, f, g, h, i, j, _]) => {
            (three_digits([b'0', a, b])? * 100_000_000 + eight_digits([c, d, e, f, g, h, i, j])?, 10)
        }
        None => return None,
    };
    let end = match rest[text..] {
        [b'\n', ..] => 1,
        [b'\r', b'\n', ..] => 2,
        _ => return None,
    };
    Some((PhoneNumber::from_national(national, 1).ok()?, text, text + end))
}

fn three_digits(digits: [u8; 3]) -> Option<u64> {
    let [a, b, c] = digits.map(|digit| u64::from(digit.wrapping_sub(b'0')));
    (a.max(b).max(c) <= 9).then(|| a * 100 + b * 10 + c)
}

/// Parses 8 ASCII digits in one `u64`. Each step combines neighbors: into pairs, then fours, then all 8.
#[inline]
fn eight_digits(digits: [u8; 8]) -> Option<u64> {
    let word = u64::from_le_bytes(digits);
    // A digit has 3 in its upper half, and still has it after 6 is added to its lower half.
    let upper = word & 0xf0f0_f0f0_f0f0_f0f0;
    let upper_plus_six = word.wrapping_add(0x0606_0606_0606_0606) & 0xf0f0_f0f0_f0f0_f0f0;
    if upper | upper_plus_six >> 4 != 0x3333_3333_3333_3333 {
        return None;
    }
    let ones = word & 0x0f0f_0f0f_0f0f_0f0f;
    let pairs = ones.wrapping_mul(1 + (10 << 8)) >> 8 & 0x00ff_00ff_00ff_00ff;
    let fours = pairs.wrapping_mul(1 + (100 << 16)) >> 16 & 0x0000_ffff_0000_ffff;
    Some(fours.wrapping_mul(1 + (10_000 << 32)) >> 32)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn the_common_shapes_are_read_at_once() {
        for (line, text, length) in [
            ("201,5550100\n", 11, 12),
            ("201,5550100\r\n", 11, 13),
            ("2015550100\n", 10, 11),
            ("2015550100\r\n202", 10, 12),
        ] {
            let number = PhoneNumber::from_national(2_015_550_100, 1).unwrap();
            assert_eq!(common_line(line.as_bytes()), Some((number, text, length)), "{line}");
        }
        for line in
            ["", "201,5550100", "201,5550100\r", "201,555010\n", "201-5550100\n", "12015550100\n", "201,55501000\n"]
        {
            assert_eq!(common_line(line.as_bytes()), None, "{line}");
        }
    }

    proptest! {
        #[test]
        fn eight_digits_have_their_value(value in 0_u64..100_000_000) {
            let digits: [u8; 8] = format!("{value:08}").into_bytes().try_into().unwrap();
            prop_assert_eq!(eight_digits(digits), Some(value));
        }

        #[test]
        fn one_byte_that_is_no_digit_spoils_all(at in 0_usize..8, byte in any::<u8>()) {
            let mut digits = *b"20155501";
            digits[at] = byte;
            prop_assert_eq!(eight_digits(digits).is_some(), byte.is_ascii_digit());
        }

        #[test]
        fn the_fast_path_agrees_with_the_slow_one(line in "[0-9,x]{0,3}[0-9]{7,8}[0-9,\r]{0,2}") {
            let country = PhoneParser::new(&Options::default()).unwrap();
            if let Some((number, text, _)) = common_line(format!("{line}\n").as_bytes()) {
                prop_assert_eq!(number_of(&line.as_bytes()[..text], country), Ok(number));
                prop_assert_eq!(text, line.trim_end().len());
            }
        }
    }
}
