//! Converts digits and separators to a phone number, by the rules of a country.

use std::borrow::Cow;

use crate::layout::vocabulary::{Phrase, VOCABULARY};

use crate::{LineError, ListFileError, Options};
use dnc_core::number::area::is_country_code;
use dnc_core::number::input::is_decimal_point;
use dnc_core::number::{NumberError, PhoneNumber, has_trunk_prefix};

/// Parses phone numbers. Those without a country code belong to its country.
#[derive(Clone, Copy)]
pub(crate) struct PhoneParser {
    code: u16,
    /// The length of the country's national numbers, if it is fixed.
    national_digits: Option<u32>,
    /// Padded with zeros.
    dial_prefix: [u8; 8],
    source: CountrySource,
}

/// What a row says about the country of its numbers.
#[derive(Clone, Copy, PartialEq, Eq)]
enum CountrySource {
    Default,
    /// A calling code, which a number of another country contradicts.
    Code,
    /// A name that is not in the vocabulary, so a number needs its country code.
    UnknownName,
}

impl Default for PhoneParser {
    fn default() -> Self {
        Self { code: 1, national_digits: Some(10), dial_prefix: [0; 8], source: CountrySource::Default }
    }
}

impl PhoneParser {
    pub fn new(options: &Options) -> Result<Self, ListFileError> {
        Self::for_country(options.default_country, options.national_digits)
    }

    pub fn for_country(code: u16, national_digits: Option<u8>) -> Result<Self, ListFileError> {
        let national_digits = match national_digits {
            Some(given) if code == 1 && given != 10 => return Err(ListFileError::DefaultCountry),
            Some(given @ 4..=14) => Some(u32::from(given)),
            Some(_) => return Err(ListFileError::DefaultCountry),
            // Australia has longer service numbers too, but they are not on lists.
            None if code == 61 => Some(9),
            None => usual_digits(code),
        };
        if is_country_code(code) {
            Ok(Self { code, national_digits, ..Self::default() })
        } else {
            Err(ListFileError::DefaultCountry)
        }
    }

    /// Returns the parser for the calling code in a cell.
    pub fn named(self, text: &[u8]) -> Result<Self, LineError> {
        let digits = text.strip_prefix(b"+").unwrap_or(text);
        if !matches!(digits, [b'1'..=b'9', rest @ ..] if rest.len() <= 2) {
            return Err(LineError::Country);
        }
        let code = value_of(digits).map_err(|_| LineError::Country)? as u16;
        match code {
            _ if code == self.code => Ok(Self { source: CountrySource::Code, ..self }),
            _ if is_country_code(code) => {
                Ok(Self { code, national_digits: usual_digits(code), source: CountrySource::Code, ..self })
            }
            _ => Err(LineError::Country),
        }
    }

    /// Returns the parser for a row with these country codes and names.
    pub fn for_row<'a>(self, countries: impl Iterator<Item = &'a [u8]>) -> Result<Self, LineError> {
        let mut parser = self;
        // Most rows of most files need no lookup.
        for cell in countries.filter(|cell| !self.is_nanp() || !matches!(*cell, b"US" | b"USA" | b"United States")) {
            if cell.iter().any(u8::is_ascii_digit) {
                return self.named(cell);
            }
            let name = Phrase::new(&crate::text_of(cell));
            match VOCABULARY.countries.iter().find(|(_, names)| name.has(names)) {
                Some((code, _)) => parser = Self { source: parser.source, ..self.named(code.as_bytes())? },
                None if VOCABULARY.countries.contains_key(&self.code.to_string()) => {
                    parser.source = CountrySource::UnknownName
                }
                None => {}
            }
        }
        Ok(parser)
    }

    /// The prefix is removed from numbers that are invalid with it.
    pub fn with_dial_prefix(mut self, prefix: &str) -> Option<Self> {
        self.dial_prefix.get_mut(..prefix.len())?.copy_from_slice(prefix.as_bytes());
        prefix.bytes().all(|byte| b"0123456789*#".contains(&byte)).then_some(self)
    }

    /// Whether the country is in the North American Numbering Plan.
    pub fn is_nanp(self) -> bool {
        self.code == 1
    }

    /// Parses bare digits, with an optional plus sign. Without one, a leading country code is recognized by the length.
    pub fn number(self, text: &[u8]) -> Result<PhoneNumber, LineError> {
        if let Some(digits) = text.strip_prefix(b"+") {
            let value = value_of(digits)?;
            if has_trunk_prefix(value) {
                return Err(LineError::TrunkPrefix);
            }
            return PhoneNumber::from_international(value, digits.len() as u32, false).map_err(line_error);
        }
        let value = value_of(text)?;
        let digits = text.len() as u32;
        let national_digits = self.national_digits.ok_or(LineError::CountryMissing)?;
        let scale = 10_u64.pow(national_digits);
        let has_code = digits > national_digits && value / scale == u64::from(self.code) && text.first() != Some(&b'0');
        let national = match digits {
            _ if digits < national_digits => return Err(LineError::TooFewDigits),
            _ if digits == national_digits => value,
            // These countries write their national numbers with a trunk prefix.
            _ if digits == national_digits + 1 && value < scale && matches!(self.code, 44 | 61 | 91) => value,
            _ if has_code => value % scale,
            _ => return Err(LineError::TooManyDigits),
        };
        // North American lists can contain any 10 digits. Elsewhere, a leading zero is a trunk prefix.
        if self.code != 1 && national < scale / 10 {
            return Err(LineError::TrunkPrefix);
        }
        PhoneNumber::from_national(national, self.code).map_err(line_error)
    }

    /// Parses digits with separators.
    pub fn separated_number(self, text: &[u8]) -> Result<PhoneNumber, LineError> {
        match self.source {
            CountrySource::Code => return self.own_number(text),
            CountrySource::UnknownName if !text.starts_with(b"+") => return Err(LineError::OtherCountry),
            _ => {}
        }
        let compact = Compact::new(&[text])?;
        let number = self.number(compact.as_bytes()).or_else(|error| {
            let prefix = self.dial_prefix.split(|byte| *byte == 0).next().unwrap_or_default();
            self.number(compact.as_bytes().strip_prefix(prefix).ok_or(error)?)
        });
        self.verify_plus_sign(text, number?)
    }

    /// Rejects a plus sign before 10 North American digits, which would turn a New Jersey number into an Egyptian one.
    /// A space after the country code removes the doubt.
    pub fn verify_plus_sign(self, text: &[u8], number: PhoneNumber) -> Result<PhoneNumber, LineError> {
        let is_doubtful = self.is_nanp() && !number.is_nanp() && lacks_country_code(text, number);
        if is_doubtful { Err(LineError::CodeMissing) } else { Ok(number) }
    }

    /// Whether a file's last number may be truncated: it is shorter than the previous one, and could start a longer
    /// number.
    pub fn may_be_cut(self, text: &[u8], previous_length: usize) -> bool {
        let begins_longer_one = || {
            let compact = Compact::new(&[text]);
            !self.is_nanp() || compact.is_ok_and(|compact| matches!(compact.as_bytes(), [b'+' | b'1', ..]))
        };
        text.len() < previous_length && (self.separated_number(text).is_err() || begins_longer_one())
    }

    /// Parses a number whose row has this country's calling code. If national numbers have no fixed length, digits that
    /// start with that code are ambiguous.
    fn own_number(self, text: &[u8]) -> Result<PhoneNumber, LineError> {
        let compact = Compact::new(&[text])?;
        let digits = compact.as_bytes();
        let number = match self.national_digits {
            None if !digits.starts_with(b"+") => {
                let value = value_of(digits)?;
                if digits.starts_with(b"0") {
                    return Err(LineError::TrunkPrefix);
                }
                if digits.starts_with(self.code.to_string().as_bytes()) {
                    return Err(LineError::CountryMissing);
                }
                PhoneNumber::from_national(value, self.code).map_err(line_error)?
            }
            _ => self.number(digits)?,
        };
        let is_own = if self.is_nanp() { number.is_nanp() } else { number.area().to_u16() == self.code };
        if is_own { Ok(number) } else { Err(LineError::OtherCountry) }
    }

    /// Parses a number that is split into an area code and a local part.
    pub fn joined_number(self, area_code: &[u8], local: &[u8]) -> Result<PhoneNumber, LineError> {
        if self.is_nanp() {
            return local_number(Compact::new(&[area_code])?.as_bytes(), Compact::new(&[local])?.as_bytes());
        }
        if area_code.is_empty() || local.is_empty() {
            return Err(LineError::Missing);
        }
        let compact = Compact::new(&[area_code, local])?;
        // Neither column can include a country code.
        match self.national_digits {
            Some(expected) if compact.count > expected as usize => Err(LineError::TooManyDigits),
            _ => self.own_number(compact.as_bytes()),
        }
    }
}

/// Digits without their separators.
struct Compact {
    digits: [u8; 24],
    count: usize,
}

impl Compact {
    fn new(texts: &[&[u8]]) -> Result<Self, LineError> {
        let mut compact = Self { digits: [0; 24], count: 0 };
        for text in texts {
            for (at, &byte) in text.iter().enumerate() {
                match byte {
                    b'.' if is_decimal_point(text, at) => break,
                    b' ' | b'-' | b'.' | b'/' | b'(' | b')' => {}
                    _ if compact.count == compact.digits.len() => {
                        return Err(not_digits(text).unwrap_or(LineError::TooManyDigits));
                    }
                    _ => {
                        compact.digits[compact.count] = byte;
                        compact.count += 1;
                    }
                }
            }
            if compact.count == 0 {
                return Err(not_digits(text).unwrap_or(LineError::Missing));
            }
        }
        // `+44 (0)20`: the digits would make another number.
        let has_trunk_prefix = texts.iter().any(|text| text.windows(3).any(|three| three == b"(0)"));
        if has_trunk_prefix && compact.digits.starts_with(b"+") {
            return Err(LineError::TrunkPrefix);
        }
        Ok(compact)
    }

    fn as_bytes(&self) -> &[u8] {
        &self.digits[..self.count]
    }
}

/// The countries that have numbers of 10 digits, including the country code.
const HAVE_TEN_DIGITS: [u16; 64] = [
    32, 36, 39, 43, 45, 46, 47, 49, 51, 53, 60, 62, 63, 64, 65, 66, 82, 95, 220, 230, 231, 234, 238, 239, 241, 245,
    246, 248, 252, 263, 265, 267, 269, 291, 297, 352, 353, 354, 358, 359, 372, 381, 385, 423, 501, 507, 592, 597, 599,
    670, 673, 674, 675, 679, 680, 691, 692, 880, 960, 961, 964, 967, 975, 977,
];

/// Whether a number with a plus sign is probably a North American one without its 1.
fn lacks_country_code(text: &[u8], number: PhoneNumber) -> bool {
    let digits = number.to_u64();
    if HAVE_TEN_DIGITS.contains(&number.area().to_u16()) {
        return false;
    }
    let leading =
        text.iter().skip_while(|byte| !byte.is_ascii_digit()).take_while(|byte| byte.is_ascii_digit()).count();
    (2_000_000_000..10_000_000_000).contains(&digits)
        && leading > 2
        && PhoneNumber::from_u64_strict(10_000_000_000 + digits).is_ok()
}

/// The length of a country's national numbers, if it is fixed.
fn usual_digits(country: u16) -> Option<u32> {
    match country {
        1 | 44 | 91 => Some(10),
        65 => Some(8),
        _ => None,
    }
}

/// A number written as an area code and seven digits.
pub(crate) fn local_number(area_code: &[u8], local: &[u8]) -> Result<PhoneNumber, LineError> {
    let (high, low) = (value_of(area_code)?, value_of(local)?);
    for (digits, expected) in [(area_code.len(), 3), (local.len(), 7)] {
        match digits {
            _ if digits < expected => return Err(LineError::TooFewDigits),
            _ if digits > expected => return Err(LineError::TooManyDigits),
            _ => {}
        }
    }
    PhoneNumber::from_national(high * 10_000_000 + low, 1).map_err(line_error)
}

/// Restores the leading zeros that a spreadsheet dropped: national lists contain undialable numbers such as `0000201`.
/// A value of 5 or 6 digits is unchanged, because it may be truncated instead.
pub(crate) fn with_zeros(local: &[u8]) -> Cow<'_, [u8]> {
    if (1..=4).contains(&local.len()) && local.iter().all(u8::is_ascii_digit) {
        return Cow::Owned([&b"000000"[local.len() - 1..], local].concat());
    }
    Cow::Borrowed(local)
}

/// The value of up to 15 digits.
fn value_of(digits: &[u8]) -> Result<u64, LineError> {
    if !digits.iter().all(u8::is_ascii_digit) {
        return Err(not_digits(digits).unwrap_or(LineError::NotDigits));
    }
    match digits.len() {
        0 => Err(LineError::TooFewDigits),
        1..=15 => Ok(digits.iter().fold(0, |value, digit| value * 10 + u64::from(digit - b'0'))),
        _ => Err(LineError::TooManyDigits),
    }
}

/// Returns an error for binary data.
pub(crate) fn not_digits(bytes: &[u8]) -> Option<LineError> {
    if bytes.contains(&0) {
        return Some(LineError::NulByte);
    }
    std::str::from_utf8(bytes).is_err().then_some(LineError::NotUtf8)
}

fn line_error(error: NumberError) -> LineError {
    match error {
        NumberError::TooFewDigits => LineError::TooFewDigits,
        NumberError::TooManyDigits => LineError::TooManyDigits,
        NumberError::CountryCode => LineError::CountryCode,
        _ => LineError::NotDigits,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn country(default_country: u16, national_digits: Option<u8>) -> Result<PhoneParser, ListFileError> {
        PhoneParser::new(&Options { default_country, national_digits, ..Options::default() })
    }

    fn values(country: PhoneParser, cases: &[(&str, Result<u64, LineError>)]) {
        for (text, expected) in cases {
            assert_eq!(country.number(text.as_bytes()).map(PhoneNumber::to_u64), *expected, "{text}");
        }
    }

    #[test]
    fn north_american_digits_are_kept_whatever_they_are() {
        values(
            country(1, None).unwrap(),
            &[
                ("2015550100", Ok(12_015_550_100)),
                ("12015550100", Ok(12_015_550_100)),
                ("+12015550100", Ok(12_015_550_100)),
                ("0000000000", Ok(10_000_000_000)),
                ("2010000201", Ok(12_010_000_201)),
                ("+6561234567", Ok(6_561_234_567)),
                ("22015550100", Err(LineError::TooManyDigits)),
                ("0012015550100", Err(LineError::TooManyDigits)),
                ("201555010", Err(LineError::TooFewDigits)),
                ("+1201555010", Err(LineError::TooFewDigits)),
                ("+0201555010", Err(LineError::CountryCode)),
                ("+4402079460958", Err(LineError::TrunkPrefix)),
                ("", Err(LineError::TooFewDigits)),
                ("+", Err(LineError::TooFewDigits)),
                ("1234567890123456", Err(LineError::TooManyDigits)),
                ("201555010x", Err(LineError::NotDigits)),
                ("201555010\0", Err(LineError::NulByte)),
            ],
        );
    }

    #[test]
    fn other_countries_need_a_known_length_or_a_plus_sign() {
        values(
            country(65, None).unwrap(),
            &[
                ("61234567", Ok(6_561_234_567)),
                ("6561234567", Ok(6_561_234_567)),
                ("65612345", Ok(6_565_612_345)),
                ("+12015550100", Ok(12_015_550_100)),
                ("01234567", Err(LineError::TrunkPrefix)),
                ("6501234567", Err(LineError::TrunkPrefix)),
                ("6612345678", Err(LineError::TooManyDigits)),
                ("2015550100", Err(LineError::TooManyDigits)),
                ("6123456", Err(LineError::TooFewDigits)),
            ],
        );
        values(
            country(353, None).unwrap(),
            &[("12345678", Err(LineError::CountryMissing)), ("+35312345678", Ok(35_312_345_678))],
        );
        values(country(353, Some(9)).unwrap(), &[("861234567", Ok(353_861_234_567))]);
    }

    #[test]
    fn impossible_defaults_are_rejected() {
        for (code, digits) in [(0, None), (650, None), (1, Some(9)), (65, Some(0)), (65, Some(15)), (65, Some(255))] {
            assert!(matches!(country(code, digits), Err(ListFileError::DefaultCountry)), "{code}");
        }
        assert!(country(1, Some(10)).is_ok());
    }

    #[test]
    fn columns_may_hold_separators() {
        let country = country(1, None).unwrap();
        for (text, expected) in [
            ("(201) 555-0100", Ok(12_015_550_100)),
            ("+1.201.555.0100", Ok(12_015_550_100)),
            ("+44 (0)20 7946 0958", Err(LineError::TrunkPrefix)),
            ("2.01555E+09", Err(LineError::NotDigits)),
            ("201555010.0", Err(LineError::TooFewDigits)),
            ("+2015550100", Err(LineError::CodeMissing)),
            ("+31 25550100", Ok(3_125_550_100)),
            (" - ", Err(LineError::Missing)),
            ("2015550100 x 12345678901234567", Err(LineError::TooManyDigits)),
        ] {
            assert_eq!(country.separated_number(text.as_bytes()).map(PhoneNumber::to_u64), expected, "{text}");
        }
    }

    #[test]
    fn local_numbers_have_three_and_seven_digits() {
        for (area_code, local, expected) in [
            ("201", "0000201", Ok(12_010_000_201)),
            ("20", "5550100", Err(LineError::TooFewDigits)),
            ("201", "555010", Err(LineError::TooFewDigits)),
            ("201", "55501000", Err(LineError::TooManyDigits)),
            ("1201", "5550100", Err(LineError::TooManyDigits)),
            ("2o1", "5550100", Err(LineError::NotDigits)),
        ] {
            let number = local_number(area_code.as_bytes(), local.as_bytes());
            assert_eq!(number.map(PhoneNumber::to_u64), expected, "{area_code} {local}");
        }
    }
}
