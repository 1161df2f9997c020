//! Phone numbers, validated once at the system boundary.
//!
//! Numbers come from two sources with different rules. A *query* names a number that someone wants to call, so the
//! number must be dialable: [`PhoneNumber::parse`] is strict and rejects ambiguous input. A *list* names numbers that
//! must not be called, so no entry may be lost: [`PhoneNumber::from_national`] accepts every 10-digit number, dialable
//! or not.
//!
//! Phone numbers are personal data. Errors never include the input, and `Debug`, which ends up in logs, hides the
//! digits.

pub mod area;
pub mod block;
pub mod generate;
pub mod input;
pub mod jurisdiction;
pub mod log_key;
pub mod privacy;

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::number::area::{Area, country_code_of};
use crate::number::block::BlockId;

/// The maximum input length for [`PhoneNumber::parse`], in characters.
pub const MAX_QUERY_CHARS: usize = 32;

/// E.164 allows at most this many digits, country code included.
pub(crate) const MAX_DIGITS: u32 = 15;
/// The fewest digits in a complete international number.
pub(crate) const MIN_DIGITS: u32 = 7;
/// The exclusive upper bound of 10-digit North American national numbers.
const NANP_NATIONAL_END: u64 = 10_000_000_000;
/// The lowest number of the North American Numbering Plan (NANP): country code 1 followed by 10 zeros.
const NANP_START: u64 = 10_000_000_000;
/// One past the last North American number.
const NANP_END: u64 = 20_000_000_000;

/// Whether a 3-digit code is a valid NANP area code or exchange.
#[derive(Clone, Copy)]
struct CodeValidity {
    /// 2 to 9, then 0 to 8, then any digit.
    is_area_code: bool,
    /// 2 to 9, then any two digits except 11.
    is_exchange: bool,
}

/// Indexed by the 3-digit code. A lookup is cheaper than the divisions that it replaces.
static CODE_VALIDITY: [CodeValidity; 1_000] = {
    let mut codes = [CodeValidity { is_area_code: false, is_exchange: false }; 1_000];
    let mut digits = 200;
    while digits < codes.len() {
        codes[digits] = CodeValidity { is_area_code: digits / 10 % 10 != 9, is_exchange: digits % 100 != 11 };
        digits += 1;
    }
    codes
};

/// A phone number in E.164: country code and national number, with no prefix.
///
/// North American numbers always have 11 digits and start with 1. All others have 7 to 15 digits and never start
/// with 1. A `u64` therefore identifies exactly one number, and numbers compare as integers.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "u64", into = "u64")]
pub struct PhoneNumber(u64);

/// An error converting a string or an integer to a phone number. The message never contains the input.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum NumberError {
    /// The input is empty or has only separators.
    #[error("no digits")]
    Empty,
    #[error("longer than {MAX_QUERY_CHARS} characters")]
    TooLong,
    /// A non-ASCII character with no ASCII equivalent, including digits of other scripts.
    #[error("contains a non-ASCII character")]
    NonAscii,
    /// A letter, as in a word or a vanity number.
    #[error("contains a letter")]
    Letter,
    /// An extension such as `x45`. The client must send the number without it.
    #[error("contains an extension: remove it")]
    Extension,
    /// Scientific notation such as `2.01556E+09`, which has lost the last digits.
    #[error("a spreadsheet dropped the last digits of this number")]
    Truncated,
    /// `'2015550100` or `="2015550100"`, which spreadsheets use to keep a number as text.
    #[error("starts with an apostrophe or equals sign: remove it")]
    SpreadsheetEscape,
    #[error("starts with 00: use a plus sign instead")]
    DoubleZero,
    #[error("more than one number")]
    MultipleNumbers,
    /// A character that is neither a digit nor a separator.
    #[error("contains a character that is not allowed in a phone number")]
    Character,
    /// A plus sign after the first digit, or a second one.
    #[error("a plus sign is allowed only at the start")]
    MisplacedPlus,
    /// Fewer digits than a complete number has.
    #[error("too few digits")]
    TooFewDigits,
    /// More digits than a number can have.
    #[error("too many digits")]
    TooManyDigits,
    /// More than 10 digits with no leading 1 and no plus sign, so the country is ambiguous.
    #[error("a number with more than 10 digits must start with a plus sign and country code")]
    CountryMissing,
    #[error("a country code cannot start with 0")]
    CountryCode,
    /// A trunk prefix after the country code, as in `+44 (0)20`. It is not part of the dialed number.
    #[error("remove the trunk prefix (0) after the country code")]
    TrunkPrefix,
    /// A North American area code is 2 to 9, then 0 to 8, then any digit.
    #[error("not a North American area code")]
    AreaCode,
    /// A North American exchange is 2 to 9 and two more digits, and never ends in 11.
    #[error("not a North American exchange")]
    Exchange,
    #[error("not an E.164 number")]
    OutOfRange,
}

/// A number formatted as `+` and digits, without allocating. It deliberately lacks `Debug`, to keep the digits out of
/// logs.
#[derive(Clone, Copy)]
pub struct NumberText {
    text: [u8; 1 + MAX_DIGITS as usize],
    start: usize,
}

// === impl PhoneNumber ===

impl PhoneNumber {
    /// Parses a number in a client's query.
    ///
    /// 10 digits, or 11 starting with 1, are North American and must be valid in the NANP. Other countries need a
    /// leading `+` and 7 to 15 digits. Spaces, dots, hyphens, slashes, parentheses, invisible characters and a `tel:`
    /// prefix are ignored. Ambiguous input (a trunk prefix in parentheses, a country code without its plus) is
    /// rejected, because checking the wrong number could return CLEAR.
    #[inline]
    pub fn parse(text: &str) -> Result<Self, NumberError> {
        Self::parse_nanp_e164(text.as_bytes()).map_or_else(|| Self::parse_any(text), Ok)
    }

    /// The fast path of [`Self::parse`] for `+1` and 10 digits, the form that programs send. Returns `None` for any
    /// other input.
    #[inline]
    pub fn parse_nanp_e164(bytes: &[u8]) -> Option<Self> {
        let digits: &[u8; 10] = bytes.strip_prefix(b"+1")?.try_into().ok()?;
        let push_digit = |value: u64, byte: &u8| Some(value * 10 + u64::from(char::from(*byte).to_digit(10)?));
        Self::strict_nanp(digits.iter().try_fold(0, push_digit)?).ok()
    }

    fn parse_any(text: &str) -> Result<Self, NumberError> {
        if text.len() > MAX_QUERY_CHARS && text.chars().nth(MAX_QUERY_CHARS).is_some() {
            return Err(NumberError::TooLong);
        }
        let parsed = if text.is_ascii() { Self::parse_ascii(text.as_bytes()) } else { Err(NumberError::NonAscii) };
        parsed.or_else(|error| Self::parse_fallback(text, error))
    }

    /// Handles input that failed with `error`: retries non-ASCII text after normalizing it, and otherwise finds a more
    /// specific error.
    #[cold]
    fn parse_fallback(text: &str, error: NumberError) -> Result<Self, NumberError> {
        let normalized = input::normalize_to_ascii(text).ok_or(error)?;
        let error = match error {
            NumberError::NonAscii => match Self::parse_ascii(normalized.as_bytes()) {
                Ok(number) => return Ok(number),
                Err(error) => error,
            },
            _ => error,
        };
        let digits = normalized.bytes().filter(u8::is_ascii_digit).count();
        let has_separator = normalized.trim().bytes().skip(1).any(|byte| !byte.is_ascii_digit());
        Err(match error {
            _ if input::is_scientific_notation(&normalized) => NumberError::Truncated,
            _ if input::without_extension(&normalized).is_some() => NumberError::Extension,
            NumberError::Character if normalized.trim_start().starts_with(['\'', '=']) => {
                NumberError::SpreadsheetEscape
            }
            NumberError::Character | NumberError::TooManyDigits if digits >= 20 && has_separator => {
                NumberError::MultipleNumbers
            }
            NumberError::CountryMissing if normalized.trim_start().starts_with("00") => NumberError::DoubleZero,
            _ => error,
        })
    }

    #[inline]
    fn parse_ascii(bytes: &[u8]) -> Result<Self, NumberError> {
        let bytes = match bytes.get(..4) {
            Some(scheme) if scheme.eq_ignore_ascii_case(b"tel:") => &bytes[4..],
            _ => bytes,
        };
        let Digits { value, count, has_plus } = Digits::parse(bytes)?;
        match (has_plus, count) {
            (_, 0) => Err(NumberError::Empty),
            (true, _) => Self::from_international(value, count, /* strict */ true),
            (false, 10) => Self::strict_nanp(value),
            (false, 11) if value / NANP_START == 1 => Self::strict_nanp(value - NANP_START),
            (false, 0..10) => Err(NumberError::TooFewDigits),
            (false, _) => Err(NumberError::CountryMissing),
        }
    }

    /// Validates a queried number given as an integer of E.164 digits, such as 12015550100. It is as strict as
    /// [`Self::parse`].
    #[inline]
    pub fn from_u64_strict(digits: u64) -> Result<Self, NumberError> {
        if (NANP_START..NANP_END).contains(&digits) {
            return Self::strict_nanp(digits - NANP_START);
        }
        Self::from_international(digits, digit_count(digits), /* strict */ true)
    }

    /// Builds a number from a list entry. `digits` is the part after the country code.
    ///
    /// For country code 1, the caller must have counted 10 digits, including leading zeros. Every value below 10^10 is
    /// accepted, dialable or not. For other countries the digits are appended to the code, so a national number that
    /// starts with 0 cannot be represented.
    #[inline]
    pub fn from_national(digits: u64, country_code: u16) -> Result<Self, NumberError> {
        if country_code == 1 {
            return match digits {
                0..NANP_NATIONAL_END => Ok(Self(NANP_START + digits)),
                _ => Err(NumberError::TooManyDigits),
            };
        }
        if !crate::number::area::is_country_code(country_code) {
            return Err(NumberError::CountryCode);
        }
        let scale = 10_u64.checked_pow(digit_count(digits)).ok_or(NumberError::TooManyDigits)?;
        let value = u64::from(country_code)
            .checked_mul(scale)
            .and_then(|high| high.checked_add(digits))
            .ok_or(NumberError::TooManyDigits)?;
        Self::from_international(value, digit_count(value), /* strict */ false)
    }

    /// The inverse of [`Self::to_u64`]. The number does not have to be dialable.
    #[inline]
    pub fn from_u64(value: u64) -> Result<Self, NumberError> {
        if (NANP_START..NANP_END).contains(&value) {
            return Ok(Self(value));
        }
        match Self::from_international(value, digit_count(value), /* strict */ false) {
            Ok(number) => Ok(number),
            Err(_) => Err(NumberError::OutOfRange),
        }
    }

    /// The E.164 digits as an integer.
    #[inline]
    pub const fn to_u64(self) -> u64 {
        self.0
    }

    /// Formats the number like `Display`, but faster, for bulk output.
    #[inline]
    pub fn text(self) -> NumberText {
        let [high, low] = [self.0 / 100_000_000, self.0 % 100_000_000].map(|half| u128::from(eight_digits(half)));
        let digits = high | low << 64;
        // The plus sign replaces the last leading zero. There always is one, since a number has at most 15 of the 16
        // digits.
        let start = digits.trailing_zeros() as usize / 8 - 1;
        let sign = u128::from(b'0' ^ b'+') << (8 * start);
        NumberText { text: (digits ^ u128::from_le_bytes([b'0'; 16]) ^ sign).to_le_bytes(), start }
    }

    /// Returns the block that contains this number: all of its digits except the last 4.
    #[inline]
    pub const fn block(self) -> BlockId {
        BlockId(self.0 / 10_000)
    }

    /// Returns the line number: the last 4 digits (0 to 9,999), which are the number's offset within its block.
    #[inline]
    pub const fn line(self) -> u16 {
        (self.0 % 10_000) as u16
    }

    /// Returns the unit of list coverage for this number: its area code, or its country code outside North America.
    #[inline]
    pub fn area(self) -> Area {
        if self.is_nanp() {
            // At most 1999, so it fits.
            return Area::from_code((self.0 / 10_000_000) as u16);
        }
        let mut leading = self.0;
        while leading >= 1_000 {
            leading /= 10;
        }
        Area::from_code(country_code_of(leading as u16))
    }

    /// Whether this is a number of the North American Numbering Plan (country code 1).
    #[inline]
    pub const fn is_nanp(self) -> bool {
        self.0 >= NANP_START && self.0 < NANP_END
    }

    /// Builds a number from `count` digits, including leading zeros, that start with a country code. `strict` also
    /// rejects invalid NANP numbers and trunk prefixes.
    #[inline]
    pub fn from_international(value: u64, count: u32, strict: bool) -> Result<Self, NumberError> {
        if count > MAX_DIGITS {
            return Err(NumberError::TooManyDigits);
        }
        if count < MIN_DIGITS {
            return Err(NumberError::TooFewDigits);
        }
        let first_digit = value / 10_u64.pow(count - 1);
        match (first_digit, count) {
            (0, _) => Err(NumberError::CountryCode),
            (1, 11) if strict => Self::strict_nanp(value - NANP_START),
            (1, ..11) => Err(NumberError::TooFewDigits),
            (1, 12..) => Err(NumberError::TooManyDigits),
            _ if strict && has_trunk_prefix(value) => Err(NumberError::TrunkPrefix),
            _ => Ok(Self(value)),
        }
    }

    /// Accepts a 10-digit national number only if its area code and exchange are valid.
    fn strict_nanp(national: u64) -> Result<Self, NumberError> {
        // 6 digits fit in 32 bits, where division is cheaper.
        let leading = (national / 10_000) as u32;
        let (area_code, exchange) = (leading / 1_000, leading % 1_000);
        match (CODE_VALIDITY[area_code as usize].is_area_code, CODE_VALIDITY[exchange as usize].is_exchange) {
            (true, true) => Ok(Self(NANP_START + national)),
            (true, false) => Err(NumberError::Exchange),
            (false, _) => Err(NumberError::AreaCode),
        }
    }
}

impl fmt::Display for PhoneNumber {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.text().as_str())
    }
}

// === impl NumberText ===

impl NumberText {
    /// The plus sign and the digits.
    #[inline]
    pub fn as_str(&self) -> &str {
        std::str::from_utf8(self.as_bytes()).unwrap_or_default()
    }

    /// Like [`Self::as_str`], but skips UTF-8 validation.
    #[inline]
    pub fn as_bytes(&self) -> &[u8] {
        &self.text[self.start..]
    }
}

/// Splits a value below 10^8 into one decimal digit per byte, with the first digit in the lowest byte. Each step halves
/// all digit groups with one multiplication.
#[inline]
fn eight_digits(value: u64) -> u64 {
    let fours = (value / 10_000) | ((value % 10_000) << 32);
    let hundreds = ((fours * 10_486) >> 20) & 0x0000_007f_0000_007f;
    let twos = hundreds | ((fours - hundreds * 100) << 16);
    let tens = ((twos * 103) >> 10) & 0x000f_000f_000f_000f;
    tens | ((twos - tens * 10) << 8)
}

impl fmt::Debug for PhoneNumber {
    /// Hides the digits: logs print values with `Debug`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("PhoneNumber(…)")
    }
}

impl FromStr for PhoneNumber {
    type Err = NumberError;

    fn from_str(text: &str) -> Result<Self, NumberError> {
        Self::parse(text)
    }
}

impl TryFrom<u64> for PhoneNumber {
    type Error = NumberError;

    fn try_from(value: u64) -> Result<Self, NumberError> {
        Self::from_u64(value)
    }
}

impl From<PhoneNumber> for u64 {
    fn from(number: PhoneNumber) -> u64 {
        number.0
    }
}

/// Countries whose numbers keep a leading 0 after the country code: Italy, San Marino, the Vatican, and the African
/// numbering plans that kept the 0 when they were lengthened.
const LEADING_ZERO_COUNTRIES: [u64; 7] = [39, 225, 229, 241, 242, 378, 379];

/// Returns whether the country code is followed by a leftover trunk prefix 0. In all but a few countries it is not
/// dialed from abroad, and lists store the number without it.
#[inline]
pub fn has_trunk_prefix(value: u64) -> bool {
    let mut leading = value;
    while leading >= 10_000 {
        leading /= 10;
    }
    if leading / 1_000 == 1 {
        // NANP area codes are validated separately.
        return false;
    }
    let code = u64::from(country_code_of((leading / 10) as u16));
    let code_and_next = match code {
        0..10 => leading / 100,
        10..100 => leading / 10,
        _ => leading,
    };
    code_and_next == code * 10 && !LEADING_ZERO_COUNTRIES.contains(&code)
}

/// Returns the number of decimal digits in `value`. Zero has 1.
fn digit_count(value: u64) -> u32 {
    value.checked_ilog10().map_or(1, |log| log + 1)
}

// === impl Digits ===

/// The digits and the plus sign of an input, without separators.
struct Digits {
    value: u64,
    count: u32,
    has_plus: bool,
}

impl Digits {
    fn parse(bytes: &[u8]) -> Result<Self, NumberError> {
        let mut digits = Self { value: 0, count: 0, has_plus: false };
        for (index, &byte) in bytes.iter().enumerate() {
            match byte {
                b'0'..=b'9' => {
                    if digits.count == MAX_DIGITS {
                        return Err(NumberError::TooManyDigits);
                    }
                    digits.value = digits.value * 10 + u64::from(byte - b'0');
                    digits.count += 1;
                }
                b'+' if digits.has_plus || digits.count > 0 => return Err(NumberError::MisplacedPlus),
                b'+' => digits.has_plus = true,
                b'(' if digits.has_plus && digits.count > 0 && bytes[index..].starts_with(b"(0)") => {
                    return Err(NumberError::TrunkPrefix);
                }
                b'.' if input::is_decimal_point(bytes, index) => break,
                b' ' | b'-' | b'.' | b'/' | b'(' | b')' => {}
                b'a'..=b'z' | b'A'..=b'Z' => return Err(NumberError::Letter),
                _ => return Err(NumberError::Character),
            }
        }
        Ok(digits)
    }
}
