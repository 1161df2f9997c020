//! Numbers as switches send them: in `sip:` and `tel:` URIs, with parameters, or after a dial prefix.
//!
//! Anything that could mean two numbers is an error, because a check of the wrong one could be CLEAR.

use std::str::FromStr;

use dnc_core::number::{NumberError, PhoneNumber};
use percent_encoding::percent_decode_str;
use serde::{Deserialize, Serialize};

/// The longest number, with its URI and parameters.
const MAX_BYTES: usize = 1_024;
const MAX_PREFIX_BYTES: usize = 16;
/// The length of a North American number without its area code.
const LOCAL_DIGITS: usize = 7;
/// Added to a 10-digit national number to prefix the country code 1.
const NANP_OFFSET: u64 = 10_000_000_000;

/// Digits that a dial plan puts in front of the number, such as `9`. With a trailing `+`, as in `011+`, a country code
/// follows them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct DialPrefix {
    digits: String,
    is_international: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "invalid dial prefix: expected 1 to {MAX_PREFIX_BYTES} digits, * or #, and then + if a country code follows it"
)]
pub struct ParseDialPrefixError;

/// An error from parsing a dialed number. The message never contains the input.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DialError {
    /// The digits are not a valid phone number.
    #[error(transparent)]
    Number(#[from] NumberError),
    /// The URI is malformed, or there are several.
    #[error("not a single phone number, sip: URI or tel: URI")]
    InvalidUri,
    /// The digits mean something only within their `phone-context`.
    #[error("a local number with a phone-context other than +1; send it with its country code")]
    ForeignContext,
    /// The input yields different numbers depending on which dial prefix is stripped, if any.
    #[error("ambiguous with the configured dial prefixes")]
    Ambiguous,
}

/// Parses a called number. Parameters are ignored: `rn`, in particular, is the routing number of a switch.
pub fn parse(text: &str, prefixes: &[DialPrefix]) -> Result<PhoneNumber, DialError> {
    if text.len() > MAX_BYTES {
        return Err(NumberError::TooLong.into());
    }
    let uri = strip_display_name(text.trim())?;
    let user = percent_decode_str(user_part(uri)?).decode_utf8().map_err(|_| NumberError::NonAscii)?;
    let mut parts = user.split(';');
    let digits = parts.next().unwrap_or_default();
    // `2015550100;2015550101` is two numbers, and so is `2015550100;x&PJSIP/2015550101` to Asterisk.
    let is_parameter = |text: &str| text.starts_with(|first: char| first.is_ascii_alphabetic()) && !text.contains('&');
    let names_destination = |text: &str| text.split('=').next().is_some_and(|name| name.contains('/'));
    if !parts.clone().all(is_parameter) || parts.clone().any(names_destination) {
        return Err(DialError::InvalidUri);
    }
    if !digits.starts_with('+') && parts.chain(uri.split(';').skip(1)).any(is_foreign_context) {
        return Err(DialError::ForeignContext);
    }
    parse_with_prefixes(digits, prefixes)
}

/// The number's E.164 digits as an integer, or 0 if the text is not a number. The fast path does not validate the
/// digits, so the caller must.
#[inline]
pub fn parse_to_u64(text: &[u8], prefixes: &[DialPrefix]) -> u64 {
    let national = match text {
        [b'+', b'1', national @ ..] => national,
        [b'1', national @ ..] if national.len() == 10 => national,
        national => national,
    };
    match national.try_into().ok().and_then(parse_ten_digits) {
        Some(digits) if prefixes.is_empty() => NANP_OFFSET + digits,
        _ => str::from_utf8(text).ok().and_then(|text| parse(text, prefixes).ok()).map_or(0, PhoneNumber::to_u64),
    }
}

#[inline]
fn parse_ten_digits(text: &[u8; 10]) -> Option<u64> {
    // No early exit, so that the loops have no branches.
    let digits = text.map(|byte| byte.wrapping_sub(b'0'));
    let value = digits.iter().fold(0_u64, |value, digit| value.wrapping_mul(10).wrapping_add(u64::from(*digit)));
    digits.iter().fold(true, |all, digit| all & (*digit < 10)).then_some(value)
}

/// The URI of `"Name" <URI>;parameters`.
fn strip_display_name(text: &str) -> Result<&str, DialError> {
    let uri = match text.split_once('<') {
        None => text,
        Some((name, rest)) => match rest.split_once('>') {
            Some((uri, after)) if !name.contains(':') && !after.contains(['<', ',']) => uri,
            _ => return Err(DialError::InvalidUri),
        },
    };
    if uri.contains(',') { Err(DialError::InvalidUri) } else { Ok(uri) }
}

/// The number of a URI, with its own parameters.
fn user_part(uri: &str) -> Result<&str, DialError> {
    match uri.split_once(':') {
        Some((scheme, rest)) if scheme.eq_ignore_ascii_case("tel") => Ok(rest),
        Some((scheme, rest)) if is_sip(scheme) => match rest.split_once('@') {
            Some((user, host)) if !host.contains('@') => Ok(user),
            _ => Err(DialError::InvalidUri),
        },
        _ => Ok(uri),
    }
}

pub(crate) fn is_sip(scheme: &str) -> bool {
    scheme.eq_ignore_ascii_case("sip") || scheme.eq_ignore_ascii_case("sips")
}

/// A `phone-context` that is a domain does not imply a country, and many switches add one to every number.
fn is_foreign_context(parameter: &str) -> bool {
    let Some((name, value)) = parameter.split_once('=') else { return false };
    let value = percent_decode_str(value.split('@').next().unwrap_or_default()).decode_utf8_lossy();
    name.eq_ignore_ascii_case("phone-context") && value.starts_with('+') && value != "+1"
}

fn parse_with_prefixes(digits: &str, prefixes: &[DialPrefix]) -> Result<PhoneNumber, DialError> {
    let mut stripped = None;
    for prefix in prefixes {
        let Some(rest) = digits.strip_prefix(&prefix.digits) else { continue };
        let number = match prefix.is_international {
            true => PhoneNumber::parse(&format!("+{rest}")),
            // With a 3-digit prefix, a 7-digit local number would look like a complete one.
            false if rest.bytes().filter(u8::is_ascii_digit).count() == LOCAL_DIGITS => {
                return Err(DialError::Ambiguous);
            }
            false => PhoneNumber::parse(rest),
        };
        if let Ok(number) = number
            && stripped.replace(number).is_some_and(|other| other != number)
        {
            return Err(DialError::Ambiguous);
        }
    }
    match (stripped, PhoneNumber::parse(digits)) {
        (Some(number), Ok(unstripped)) if number != unstripped => Err(DialError::Ambiguous),
        (Some(number), _) => Ok(number),
        (None, unstripped) => Ok(unstripped?),
    }
}

// === impl DialPrefix ===

impl DialPrefix {
    /// Parses a comma-separated list, which may be empty.
    pub fn parse_list(text: &str) -> Result<Vec<Self>, ParseDialPrefixError> {
        text.split(',').filter(|prefix| !prefix.is_empty()).map(|prefix| prefix.trim_start().parse()).collect()
    }
}

impl FromStr for DialPrefix {
    type Err = ParseDialPrefixError;

    fn from_str(text: &str) -> Result<Self, ParseDialPrefixError> {
        let digits = text.strip_suffix('+').unwrap_or(text);
        let is_valid = (1..=MAX_PREFIX_BYTES).contains(&digits.len())
            && digits.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'*' | b'#'));
        is_valid.then(|| Self { digits: digits.into(), is_international: digits != text }).ok_or(ParseDialPrefixError)
    }
}

impl TryFrom<String> for DialPrefix {
    type Error = ParseDialPrefixError;

    fn try_from(text: String) -> Result<Self, ParseDialPrefixError> {
        text.parse()
    }
}

impl From<DialPrefix> for String {
    fn from(prefix: DialPrefix) -> String {
        prefix.digits + if prefix.is_international { "+" } else { "" }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn read(text: &str, prefixes: &str) -> Result<u64, DialError> {
        parse(text, &DialPrefix::parse_list(prefixes).unwrap()).map(PhoneNumber::to_u64)
    }

    #[test]
    fn parses_called_number_in_every_form_and_ignores_routing_number() {
        for text in [
            "2015550100",
            " (201) 555-0100 ",
            "+12015550100;npdi;rn=+12015559999",
            "tel:+1-201-555-0100;rn=2015559999;npdi",
            "TEL:2015550100;phone-context=+1",
            "sip:12015550100@2015559999.example:5060;user=phone",
            "sips:%2B12015550100;rn=+12015559999@[::1]",
            "sip:2015550100;phone-context=pbx.example@10.0.0.1",
            "sip:2015550100;phone-context=+1@10.0.0.1",
            "\"2015559999, Ann\" <sip:+12015550100@host>;tag=1",
        ] {
            assert_eq!(read(text, ""), Ok(12_015_550_100), "{text}");
        }
    }

    #[test]
    fn text_that_could_mean_another_number_is_an_error() {
        for text in [
            "",
            "911",
            "92015550100",
            "sip:2015550100",
            "sip:ann@host;rn=2015550100",
            "sip:2015550100@host@2015550101",
            "2015550100;2015550101",
            "2015550100;x&PJSIP/2015550101",
            "2015550100;x=%26PJSIP/2015550101",
            "2015550100;x/2015550101",
            "tel:2015550100;npdi,tel:2015550101",
            "<tel:2015550100>, <tel:2015550101>",
            "tel:2015550100, <tel:2015550101>",
            "tel:2079460100;phone-context=+44",
            "sip:2079460100@host;phone-context=%2B44",
        ] {
            assert!(read(text, "").is_err(), "{text}");
        }
    }

    #[test]
    fn only_a_configured_prefix_is_stripped() {
        assert_eq!(read("92015550100", "8,9"), Ok(12_015_550_100));
        assert_eq!(read("sip:912015550100@host", "9,91"), Ok(12_015_550_100));
        assert_eq!(read("sip:77%23+12015550100@host", "77#"), Ok(12_015_550_100));
        assert_eq!(read("9011442079460100", "9,9011+"), Ok(442_079_460_100));
        assert_eq!(read("9175550100", "9"), Ok(19_175_550_100));
        assert!(read("82015550100", "9").is_err());
        assert_eq!(read("8015550100", "801"), Err(DialError::Ambiguous));
        assert_eq!(read("96562345678", "9,9+"), Err(DialError::Ambiguous));
        for bad in ["+", "9a", "+9", "9++"] {
            assert_eq!(DialPrefix::parse_list(bad), Err(ParseDialPrefixError), "{bad}");
        }
    }

    proptest! {
        #[test]
        fn the_fast_path_agrees_with_the_parser(text in r"(\+?1?[0-9]{9,11}|[0-9+:/ ]{10,12})") {
            let fast = PhoneNumber::from_u64_strict(parse_to_u64(text.as_bytes(), &[])).ok();
            prop_assert_eq!(fast, parse(&text, &[]).ok());
        }
    }
}
