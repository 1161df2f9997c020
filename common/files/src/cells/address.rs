//! Parses a cell that says where a person is.

use dnc_core::policy::Address;

use super::parse_states;
use crate::Field;

/// The hours from UTC of the US zones in winter, by the start of their names and abbreviations.
const US_ZONES: [(&str, &str, i32); 7] = [
    ("atlantic", "a", -4),
    ("eastern", "e", -5),
    ("central", "c", -6),
    ("mountain", "m", -7),
    ("pacific", "p", -8),
    ("alaska", "ak", -9),
    ("hawaii", "h", -10),
];
const COUNTRIES: [&str; 4] = ["USA", "US", "United States", "Canada"];

/// The text of a state, ZIP code or zone is valid in an [`Address`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AddressPart<'a> {
    State(&'a str),
    Zip(&'a str),
    Zone(&'a str),
    /// In minutes. Systems also write `EST` or 0 for an unknown zone, so an offset can only contradict an address.
    UtcOffset(i32),
}

impl<'a> AddressPart<'a> {
    /// Whether a cell only says that a person is in the US or Canada.
    pub fn is_country(cell: &str) -> bool {
        COUNTRIES.iter().any(|name| name.eq_ignore_ascii_case(cell.trim()))
    }

    /// In a column of time zones, `CT` and `MT` are not states.
    pub fn parse(cell: &'a str, expects_zone: bool) -> Option<Self> {
        let cell = Some(cell.trim()).filter(|cell| !cell.is_empty())?;
        let offset = || parse_us_zone(cell).or_else(|| parse_offset(cell)).map(Self::UtcOffset);
        let zone = || Address::parse("", "", cell).is_ok().then_some(Self::Zone(cell));
        let place = || parse_zip(cell).or_else(|| parse_state(cell)).or_else(|| parse_mailing_address(cell));
        if expects_zone { offset().or_else(zone).or_else(place) } else { place().or_else(zone).or_else(offset) }
    }
}

fn parse_state(text: &str) -> Option<AddressPart<'_>> {
    (!text.is_empty() && Address::parse(text, "", "").is_ok()).then_some(AddressPart::State(text))
}

fn parse_zip(text: &str) -> Option<AddressPart<'_>> {
    // A spreadsheet or a data frame may have stored it as a decimal number.
    let text = text.strip_suffix(".0").unwrap_or(text);
    (!text.is_empty() && Address::parse("", text, "").is_ok()).then_some(AddressPart::Zip(text))
}

/// Reads the end of `Fresno, CA` or `12 Main St Fresno CA 93701`. Without a comma or a ZIP code, `CT` may be a court.
///
/// This accepts fewer forms than [`parse_states`]: a call's address replaces its area code, so a wrong guess could hide a
/// violation, while a lead's only adds a check.
fn parse_mailing_address(text: &str) -> Option<AddressPart<'_>> {
    let is_separator = |c: char| c == ',' || c.is_whitespace();
    let without_country = COUNTRIES.iter().find_map(|name| text.strip_suffix(name)?.strip_suffix(is_separator));
    let text = without_country.unwrap_or(text).trim_end_matches(is_separator);
    let (rest, last) = text.rsplit_once(is_separator)?;
    let after_comma = |text| parse_state(str::rsplit_once(text, ',')?.1.trim());
    let (rest, Some(zip)) = (rest.trim_end_matches(is_separator), parse_zip(last)) else { return after_comma(text) };
    after_comma(rest).or_else(|| parse_state(rest.rsplit(is_separator).next()?))?;
    let by_zip = parse_states(last, Field::Zip)?;
    (parse_states(text, Field::PossibleAddress)? | by_zip == by_zip).then_some(zip)
}

/// Parses `PST`, `PT`, `Pacific` or `Pacific Standard Time`.
fn parse_us_zone(text: &str) -> Option<i32> {
    let text = text.to_ascii_lowercase();
    let (first, rest) = text.split_once(' ').unwrap_or((&text, "time"));
    let found = US_ZONES.iter().find(|(name, initial, _)| {
        (first == *name && rest.contains("time"))
            || text.strip_prefix(initial).is_some_and(|suffix| ["t", "st", "dt"].contains(&suffix))
    });
    found.map(|(.., hours)| hours * 60)
}

/// Parses `-8`, `-8.00`, `-0800`, `UTC-08:00` or `(GMT-08:00) Pacific Time`.
fn parse_offset(text: &str) -> Option<i32> {
    let text = text.trim_start_matches('(').split(')').next()?.trim();
    let number = text.strip_prefix("UTC").or_else(|| text.strip_prefix("GMT")).unwrap_or(text).replace([' ', ':'], "");
    let value = if number.is_empty() { 0.0 } else { number.parse::<f64>().ok()? };
    let minutes = if value.abs() < 100.0 { value * 60.0 } else { (value / 100.0).trunc() * 60.0 + value % 100.0 };
    let is_signed = number.starts_with(['+', '-']) || value == 0.0;
    (is_signed && minutes.abs() <= 14.0 * 60.0).then_some(minutes as i32)
}

#[cfg(test)]
mod tests {
    use super::AddressPart::*;
    use super::*;

    #[test]
    fn a_place_is_read_in_its_usual_forms_and_a_street_is_not_one() {
        for (cell, part) in [
            ("California", Some(State("California"))),
            ("CT", Some(State("CT"))),
            ("93701.0", Some(Zip("93701"))),
            ("Fresno, CA", Some(State("CA"))),
            ("12 Main St Fresno CA 93701-1234", Some(Zip("93701-1234"))),
            ("1 Elm St, Albany, New York 12207, USA", Some(Zip("12207"))),
            ("12 MAIN CT", None),
            ("1 Main St, Miami, FL 93701", None),
            ("Order 93701", None),
            ("America/Denver", Some(Zone("America/Denver"))),
            ("PDT", Some(UtcOffset(-480))),
            ("Central Standard Time", Some(UtcOffset(-360))),
            ("Central Park", None),
            ("-8.00", Some(UtcOffset(-480))),
            ("(UTC-03:30) Newfoundland", Some(UtcOffset(-210))),
            ("UTC", Some(UtcOffset(0))),
            ("8", None),
        ] {
            assert_eq!(AddressPart::parse(cell, false), part, "{cell}");
        }
        assert_eq!(AddressPart::parse("CT", true), Some(UtcOffset(-360)));
    }
}
