//! Phone numbers: parsed once at the edge, valid ever after.
//!
//! A number reaches the cluster by two doors. A *query* names a number that someone wants to call, so it must be a
//! number that can exist: [`PhoneNumber::parse`] is strict and refuses what it would have to guess. A *list* names
//! numbers that must not be called, so nothing on it may get lost: [`PhoneNumber::from_national`] keeps every ten-digit
//! number it is given, dialable or not.
//!
//! A phone number is personal data. No error here repeats its input, and `Debug`, which ends up in logs, hides the
//! digits.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::area::{Area, country_code_of};
use crate::block::BlockId;
use crate::typed;

/// The longest text that [`PhoneNumber::parse`] looks at, in characters.
pub const MAX_QUERY_CHARS: usize = 32;

/// E.164 allows at most this many digits, country code included.
pub(crate) const MAX_DIGITS: u32 = 15;
/// Shorter than this, an international number is not complete.
pub(crate) const MIN_DIGITS: u32 = 7;
/// Ten digits of a North American number: everything below this, leading zeros counted.
const NANP_NATIONAL_END: u64 = 10_000_000_000;
/// The country digit of the North American Numbering Plan, in front of ten national digits.
const NANP_START: u64 = 10_000_000_000;
/// One past the last North American number.
const NANP_END: u64 = 20_000_000_000;

/// What three digits can be in the North American plan.
#[derive(Clone, Copy)]
struct Code {
    /// 2 to 9, then 0 to 8, then any digit.
    is_area_code: bool,
    /// 2 to 9 and two more digits, but for 11.
    is_exchange: bool,
}

/// Each by its digits: looking it up costs less than the divisions that tell it.
static CODES: [Code; 1_000] = {
    let mut codes = [Code { is_area_code: false, is_exchange: false }; 1_000];
    let mut digits = 200;
    while digits < codes.len() {
        codes[digits] = Code { is_area_code: digits / 10 % 10 != 9, is_exchange: digits % 100 != 11 };
        digits += 1;
    }
    codes
};

/// A phone number in E.164: country code and national number, no prefix.
///
/// Numbers of the North American plan always have eleven digits here, the first of them 1; all others have 7 to 15 and
/// never begin with 1. So a `u64` names exactly one number, and comparing numbers is comparing integers.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "u64", into = "u64")]
pub struct PhoneNumber(u64);

/// Why a text or an integer is not a phone number. The message never contains the input.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum NumberError {
    /// Nothing, or nothing but separators.
    #[error("no digits")]
    Empty,
    /// More than [`MAX_QUERY_CHARS`] characters.
    #[error("longer than {MAX_QUERY_CHARS} characters")]
    TooLong,
    /// A character outside ASCII that stands for none within it, digits of other scripts among them.
    #[error("contains a non-ASCII character")]
    NonAscii,
    /// A letter: a word, or a number spelled as one.
    #[error("contains a letter")]
    Letter,
    /// Digits behind the number, such as `x45`: it is asked about without them.
    #[error("contains an extension: remove it")]
    Extension,
    /// `2.01556E+09`: the last digits are gone.
    #[error("a spreadsheet dropped the last digits of this number")]
    Shortened,
    /// `'2015550100` or `="2015550100"`, as spreadsheets write a number that is to stay text.
    #[error("starts with an apostrophe or equals sign: remove it")]
    Wrapped,
    /// `00` where a plus sign belongs.
    #[error("starts with 00: use a plus sign instead")]
    DoubleZero,
    /// Two numbers, or more.
    #[error("more than one number")]
    Several,
    /// A character that neither is a digit nor separates digits.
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
    /// More than ten digits, not beginning with 1, and no plus sign: the country would be a guess.
    #[error("a number with more than 10 digits must start with a plus sign and country code")]
    CountryMissing,
    /// No country code begins with 0.
    #[error("a country code cannot start with 0")]
    CountryCode,
    /// A trunk prefix after a country code, as in `+44 (0)20`: it is not part of the number that is dialled.
    #[error("remove the trunk prefix (0) after the country code")]
    TrunkPrefix,
    /// A North American area code is 2 to 9, then 0 to 8, then any digit.
    #[error("not a North American area code")]
    AreaCode,
    /// A North American exchange is 2 to 9 and two more digits, and never ends in 11.
    #[error("not a North American exchange")]
    Exchange,
    /// An integer that is no E.164 number.
    #[error("not an E.164 number")]
    OutOfRange,
}

/// `+` and the digits of a number, without memory of its own. Not to be debugged, as its number hides from that.
#[derive(Clone, Copy)]
pub struct NumberText {
    text: [u8; 1 + MAX_DIGITS as usize],
    begin: usize,
}

// === impl PhoneNumber ===

impl PhoneNumber {
    /// Reads the number that a caller asks about.
    ///
    /// Ten digits, or eleven beginning with 1, are North American and must follow its plan. Other countries need a
    /// leading `+` and 7 to 15 digits. Spaces, dots, hyphens, slashes and parentheses may stand between the digits, and
    /// `tel:` in front; characters that nobody sees do not count. What can be read in two ways (a trunk prefix in
    /// parentheses, a country code without its plus) is refused: a check of the wrong number would come back clear.
    #[inline]
    pub fn parse(text: &str) -> Result<Self, NumberError> {
        Self::parse_nanp_e164(text.as_bytes()).map_or_else(|| Self::parse_any(text), Ok)
    }

    /// What [`Self::parse`] reads from `+1` and ten digits, which is what programs send; none for any other text.
    #[inline]
    pub fn parse_nanp_e164(bytes: &[u8]) -> Option<Self> {
        let digits: &[u8; 10] = bytes.strip_prefix(b"+1")?.try_into().ok()?;
        let next = |value: u64, byte: &u8| Some(value * 10 + u64::from(char::from(*byte).to_digit(10)?));
        Self::strict_nanp(digits.iter().try_fold(0, next)?).ok()
    }

    fn parse_any(text: &str) -> Result<Self, NumberError> {
        if text.len() > MAX_QUERY_CHARS && text.chars().nth(MAX_QUERY_CHARS).is_some() {
            return Err(NumberError::TooLong);
        }
        let read = if text.is_ascii() { Self::parse_ascii(text.as_bytes()) } else { Err(NumberError::NonAscii) };
        read.or_else(|why| Self::parse_unusual(text, why))
    }

    /// A text that could not be read as it stands, for this reason.
    #[cold]
    fn parse_unusual(text: &str, why: NumberError) -> Result<Self, NumberError> {
        let plain = typed::plain(text).ok_or(why)?;
        let why = match why {
            NumberError::NonAscii => match Self::parse_ascii(plain.as_bytes()) {
                Ok(number) => return Ok(number),
                Err(why) => why,
            },
            _ => why,
        };
        let digits = plain.bytes().filter(u8::is_ascii_digit).count();
        let is_apart = plain.trim().bytes().skip(1).any(|byte| !byte.is_ascii_digit());
        Err(match why {
            _ if typed::is_shortened(&plain) => NumberError::Shortened,
            _ if typed::without_extension(&plain).is_some() => NumberError::Extension,
            NumberError::Character if plain.trim_start().starts_with(['\'', '=']) => NumberError::Wrapped,
            NumberError::Character | NumberError::TooManyDigits if digits >= 20 && is_apart => NumberError::Several,
            NumberError::CountryMissing if plain.trim_start().starts_with("00") => NumberError::DoubleZero,
            _ => why,
        })
    }

    #[inline]
    fn parse_ascii(bytes: &[u8]) -> Result<Self, NumberError> {
        let bytes = match bytes.get(..4) {
            Some(scheme) if scheme.eq_ignore_ascii_case(b"tel:") => &bytes[4..],
            _ => bytes,
        };
        let Digits { value, count, plus } = Digits::read(bytes)?;
        match (plus, count) {
            (_, 0) => Err(NumberError::Empty),
            (true, _) => Self::from_international(value, count, true),
            (false, 10) => Self::strict_nanp(value),
            (false, 11) if value / NANP_START == 1 => Self::strict_nanp(value - NANP_START),
            (false, 0..10) => Err(NumberError::TooFewDigits),
            (false, _) => Err(NumberError::CountryMissing),
        }
    }

    /// The number that a caller asks about, given by its E.164 digits as an integer: 12015550100 is what [`Self::parse`]
    /// reads from `+12015550100`, and what that refuses is refused here.
    #[inline]
    pub fn asked(digits: u64) -> Result<Self, NumberError> {
        if (NANP_START..NANP_END).contains(&digits) {
            return Self::strict_nanp(digits - NANP_START);
        }
        Self::from_international(digits, digit_count(digits), true)
    }

    /// A number from a list: the digits after the country code.
    ///
    /// For country 1 the caller has counted ten digits, leading zeros included; every value below 10^10 is kept,
    /// whether such a number can be dialled or not. For other countries the digits are appended to the code, so a
    /// national number that begins with 0 cannot be given this way.
    #[inline]
    pub fn from_national(digits: u64, country_code: u16) -> Result<Self, NumberError> {
        if country_code == 1 {
            return match digits {
                0..NANP_NATIONAL_END => Ok(Self(NANP_START + digits)),
                _ => Err(NumberError::TooManyDigits),
            };
        }
        if !crate::area::is_country_code(country_code) {
            return Err(NumberError::CountryCode);
        }
        let scale = 10_u64.checked_pow(digit_count(digits)).ok_or(NumberError::TooManyDigits)?;
        let value = u64::from(country_code)
            .checked_mul(scale)
            .and_then(|high| high.checked_add(digits))
            .ok_or(NumberError::TooManyDigits)?;
        Self::from_international(value, digit_count(value), false)
    }

    /// The number with these E.164 digits, as [`Self::to_u64`] gives them.
    #[inline]
    pub fn from_u64(value: u64) -> Result<Self, NumberError> {
        if (NANP_START..NANP_END).contains(&value) {
            return Ok(Self(value));
        }
        match Self::from_international(value, digit_count(value), false) {
            Ok(number) => Ok(number),
            Err(_) => Err(NumberError::OutOfRange),
        }
    }

    /// The E.164 digits as an integer.
    #[inline]
    pub const fn to_u64(self) -> u64 {
        self.0
    }

    /// The number as it is displayed, for those who write many.
    #[inline]
    pub fn text(self) -> NumberText {
        let [high, low] = [self.0 / 100_000_000, self.0 % 100_000_000].map(|half| u128::from(eight_digits(half)));
        let digits = high | low << 64;
        // The sign takes the place of the last leading zero. There is one: a number has fifteen digits at most.
        let begin = digits.trailing_zeros() as usize / 8 - 1;
        let sign = u128::from(b'0' ^ b'+') << (8 * begin);
        NumberText { text: (digits ^ u128::from_le_bytes([b'0'; 16]) ^ sign).to_le_bytes(), begin }
    }

    /// The block that holds this number: all of its digits but the last four.
    #[inline]
    pub const fn block(self) -> BlockId {
        BlockId(self.0 / 10_000)
    }

    /// The last four digits, 0 to 9,999: the number's place within its block.
    #[inline]
    pub const fn line(self) -> u16 {
        (self.0 % 10_000) as u16
    }

    /// What coverage counts this number under: its area code, or its country outside North America.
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

    /// `value` has `count` digits, leading zeros counted, and begins with a country code.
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

    /// Ten digits that must be a number that can be dialled.
    fn strict_nanp(national: u64) -> Result<Self, NumberError> {
        // Six digits: dividing them is cheaper in 32 bits.
        let leading = (national / 10_000) as u32;
        let (area_code, exchange) = (leading / 1_000, leading % 1_000);
        match (CODES[area_code as usize].is_area_code, CODES[exchange as usize].is_exchange) {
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

    /// The same, without a look at whether it is UTF-8.
    #[inline]
    pub fn as_bytes(&self) -> &[u8] {
        &self.text[self.begin..]
    }
}

/// The digits of a value below 10^8, the first in the lowest byte. Each step halves all groups of digits by one multiplication.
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

/// Countries whose national numbers begin with 0 behind the country code too: Italy with San Marino and the Vatican, and
/// the African plans that kept their zeros when they grew.
const ZERO_BELONGS: [u64; 7] = [39, 225, 229, 241, 242, 378, 379];

/// Whether a 0 follows the country code that is a trunk prefix someone left in: everywhere but in a few countries it is
/// not dialled from abroad, and a list holds the number without it.
#[inline]
pub fn has_trunk_prefix(value: u64) -> bool {
    let mut leading = value;
    while leading >= 10_000 {
        leading /= 10;
    }
    if leading / 1_000 == 1 {
        // Area codes of the North American plan follow rules of their own.
        return false;
    }
    let code = u64::from(country_code_of((leading / 10) as u16));
    let code_and_next = match code {
        0..10 => leading / 100,
        10..100 => leading / 10,
        _ => leading,
    };
    code_and_next == code * 10 && !ZERO_BELONGS.contains(&code)
}

/// Digits of `value` in decimal; one for zero.
fn digit_count(value: u64) -> u32 {
    value.checked_ilog10().map_or(1, |log| log + 1)
}

// === impl Digits ===

/// What a query holds besides separators.
struct Digits {
    value: u64,
    count: u32,
    plus: bool,
}

impl Digits {
    fn read(bytes: &[u8]) -> Result<Self, NumberError> {
        let mut digits = Self { value: 0, count: 0, plus: false };
        for (at, &byte) in bytes.iter().enumerate() {
            match byte {
                b'0'..=b'9' => {
                    if digits.count == MAX_DIGITS {
                        return Err(NumberError::TooManyDigits);
                    }
                    digits.value = digits.value * 10 + u64::from(byte - b'0');
                    digits.count += 1;
                }
                b'+' if digits.plus || digits.count > 0 => return Err(NumberError::MisplacedPlus),
                b'+' => digits.plus = true,
                b'(' if digits.plus && digits.count > 0 && bytes[at..].starts_with(b"(0)") => {
                    return Err(NumberError::TrunkPrefix);
                }
                b'.' if typed::is_decimal_point(bytes, at) => break,
                b' ' | b'-' | b'.' | b'/' | b'(' | b')' => {}
                b'a'..=b'z' | b'A'..=b'Z' => return Err(NumberError::Letter),
                _ => return Err(NumberError::Character),
            }
        }
        Ok(digits)
    }
}
