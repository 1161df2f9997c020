//! Finds the states in a lead's address, as people and spreadsheets write it.

use dnc_core::number::jurisdiction::Jurisdiction;
use dnc_core::policy::{Address, StateSet};

use crate::Field;
use crate::layout::vocabulary::VOCABULARY;

/// The traditional abbreviations that differ from the postal codes, each after its code.
const ABBREVIATIONS: &[&str] = &[
    "ALala", "AZariz", "ARark", "CAcal", "CAcalif", "COcolo", "CTconn", "DEdel", "FLfla", "ILill", "INind", "KSkan",
    "KSkans", "MAmass", "MImich", "MNminn", "MSmiss", "MTmont", "NEneb", "NEnebr", "NVnev", "NMnmex", "NDndak",
    "OKokla", "ORore", "ORoreg", "PApenn", "PApenna", "SDsdak", "TNtenn", "TXtex", "WAwash", "WVwva", "WIwis",
    "WIwisc", "WYwyo",
];
const COUNTRIES: [&[&str]; 5] =
    [&["united", "states", "of", "america"], &["united", "states"], &["usa"], &["us"], &["canada"]];
#[rustfmt::skip]
const STREET_TYPES: &[&str] = &[
    "st", "street", "ave", "avenue", "rd", "road", "dr", "drive", "blvd", "boulevard", "ln", "lane", "way", "ct",
    "court", "pl", "place", "cir", "circle", "ter", "terrace", "pkwy", "parkway", "hwy", "highway", "trl", "trail",
    "box",
];
/// A number after one of these is not a ZIP code.
const UNITS: &[&str] = &["box", "pmb", "apt", "apartment", "suite", "ste", "unit", "room", "lot", "no", "route"];
const FLOORS: &[&str] =
    &["ground", "top", "main", "upper", "lower", "bottom", "first", "second", "third", "fourth", "fifth"];
const CITY_PREFIXES: &[&str] = &["fort", "ft", "port", "mount", "mt", "new"];
/// State codes that also end a street address: alley, court, lane, northeast and way.
const STREET_CODES: &[&str] = &["al", "ct", "la", "ne", "wy"];

/// The states that a cell names. `field` is `State`, `Zip`, or `PossibleAddress` for text that may have neither.
/// `FreeText` is for a city, which can have the name of a state. Returns `None` if a state or ZIP code cannot be read.
pub fn parse_states(cell: &str, field: Field) -> Option<StateSet> {
    let cell = cell.trim_matches(|c: char| !c.is_alphanumeric());
    let plain = cell.replace('.', "");
    let words = words_of(&plain);
    match field {
        Field::FreeText if state(&words).is_some() => return Some(StateSet::default()),
        Field::FreeText | Field::PossibleAddress => return Some(in_text(&plain, &words).unwrap_or_default()),
        _ => {}
    }
    let listed = || {
        let parts =
            plain.split(['/', ',', ';', '|', '(', ')', '-', '_', '&']).filter_map(|part| state(&words_of(part)));
        parts.reduce(|all, state| all | state)
    };
    let is_placeholder = || {
        words.iter().all(|word| *word == "99999" || word.bytes().all(|byte| byte == b'0'))
            || VOCABULARY.values.placeholder.matches(cell)
    };
    // In `Washington, PA`, the comma does not separate states.
    let is_address = || {
        let has_city =
            plain.split_once(',').is_some_and(|(city, code)| city.trim().len() > 2 && code.trim().len() == 2);
        has_city || words.iter().any(|word| is_number(word))
    };
    let exact = Jurisdiction::state(cell).map(|state| StateSet::from_iter([state]));
    exact
        .or_else(|| is_address().then(|| in_text(&plain, &words)).flatten())
        .or_else(|| is_placeholder().then(StateSet::default))
        .or_else(|| if field == Field::Zip && !is_street(&words) { numeric_zip(cell) } else { zip(cell) })
        .or_else(|| state(&words))
        .or_else(listed)
        .or_else(|| in_text(&plain, &words))
}

/// The words of a text, without a country at its end.
fn words_of(text: &str) -> Vec<&str> {
    let mut words = Vec::from_iter(text.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty()));
    let country = COUNTRIES.iter().find(|name| {
        name.len() <= words.len() && name.iter().rev().zip(words.iter().rev()).all(|(a, b)| a.eq_ignore_ascii_case(b))
    });
    words.truncate(words.len() - country.map_or(0, |name| name.len()));
    words
}

fn is_one_of(list: &[&str], word: &str) -> bool {
    list.iter().any(|known| known.eq_ignore_ascii_case(word))
}

fn is_number(word: &str) -> bool {
    word.starts_with(|c: char| c.is_ascii_digit())
}

fn is_street(words: &[&str]) -> bool {
    words.iter().skip(1).any(|word| !is_number(word)) && words.len() > 2
}

fn state(words: &[&str]) -> Option<StateSet> {
    // Most calls are for the words of a street, so rule them out before allocating.
    if words.iter().any(|word| is_number(word) || (word.len() > 2 && is_one_of(STREET_TYPES, word))) {
        return None;
    }
    let name = words.concat();
    let abbreviated = || ABBREVIATIONS.iter().find(|row| row[2..].eq_ignore_ascii_case(&name));
    let found = match name.len() {
        2 => Jurisdiction::state(&name),
        _ => Jurisdiction::state_named(&name).or_else(|| Jurisdiction::state(&abbreviated()?[..2])),
    };
    found.map(|state| StateSet::from_iter([state]))
}

fn zip(text: &str) -> Option<StateSet> {
    (text.len() >= 5 && is_number(text)).then(|| Some(Address::parse("", text, "").ok()?.states())).flatten()
}

/// A spreadsheet that stores a ZIP code as a number drops its leading zeros, and may add separators.
fn numeric_zip(cell: &str) -> Option<StateSet> {
    let digits = cell.split(['-', ' ', '.', '+']).next()?.replace(',', "");
    let width = if digits.len() > 6 { 9 } else { 5 };
    zip(&format!("{digits:0>width$}"))
}

/// The state that `words` end with, and the words before it.
fn last_state<'a>(words: &'a [&'a str]) -> Option<(StateSet, &'a [&'a str])> {
    (words.len().saturating_sub(3)..words.len()).find_map(|start| Some((state(&words[start..])?, &words[..start])))
}

/// If the state and the ZIP code disagree, either may be right.
fn in_text(text: &str, words: &[&str]) -> Option<StateSet> {
    let text = text.split('(').next().unwrap_or(text);
    let Some(states) = by_zip(words) else { return after_comma(text).or_else(|| at_end(text, &words_of(text))) };
    let end = words.iter().rposition(|word| word.len() > 4 && is_number(word)).unwrap_or(words.len());
    Some(states | at_end(text, &words[..end]).or_else(|| after_comma(text)).unwrap_or_default())
}

/// Whether the words are a street and a city. In `12 St James`, the type is part of the street's name.
fn has_city(words: &[&str]) -> bool {
    let [street @ .., city] = words else { return false };
    let name_words = if street.first().is_some_and(|word| is_number(word)) { 2 } else { 1 };
    may_be_city(city) && street.iter().skip(name_words).any(|word| is_one_of(STREET_TYPES, word))
}

fn may_be_city(word: &str) -> bool {
    !is_number(word) && ![UNITS, STREET_TYPES, FLOORS].iter().any(|list| is_one_of(list, word))
}

/// A ZIP code after a state or a city.
fn by_zip(words: &[&str]) -> Option<StateSet> {
    (1..words.len()).rev().filter(|index| words[*index].len() > 3).find_map(|index| {
        let (before, word) = (&words[..index], words[index]);
        if !is_number(word) {
            let (code, digits) = word.split_at_checked(2)?;
            return zip(digits).filter(|zip| Some(*zip) == state(&[code]));
        }
        match (last_state(before), zip(word)) {
            (Some(_), Some(states)) => Some(states),
            (Some((state, rest)), None) => numeric_zip(word).filter(|zip| *zip == state && !rest.is_empty()),
            (None, states) => states.filter(|_| words.len() - index <= 2 && has_city(before)),
        }
    })
}

/// The last state between commas. A unit or a damaged ZIP code may follow it, but `FL 3` is a floor.
fn after_comma(text: &str) -> Option<StateSet> {
    let is_extra = |word: &&str| {
        is_one_of(UNITS, word)
            || is_one_of(&["area", "metro", "metropolitan"], word)
            || (is_number(word) && word.len() > 3)
    };
    let mut parts = text.split_once(',')?.1.rsplit(',').map(words_of);
    let last = parts.find(|part| part.first().is_some_and(|word| !is_extra(word)))?;
    state(last.split(is_extra).next()?)
}

/// A state at the end, unless it may be part of a street, as in `12 Oak Ct`, `3rd FL` or `5 N Washington`.
fn at_end(text: &str, words: &[&str]) -> Option<StateSet> {
    let (state, before) = last_state(words)?;
    let (Some(city), Some(last)) = (before.last(), words.last()) else { return Some(state) };
    // `Fort Washington` is a city, and `Dade Co` is a county.
    if *last == "Co" || (last.len() > 2 && is_one_of(CITY_PREFIXES, city)) {
        return None;
    }
    let is_code = last.len() == 2 && last.bytes().all(|byte| byte.is_ascii_uppercase());
    let has_lowercase = text.bytes().any(|byte| byte.is_ascii_lowercase());
    let is_clear_code = is_code && (!is_one_of(STREET_CODES, last) || (has_lowercase && *last != "NE"));
    let fits = match before.iter().any(|word| is_number(word)) {
        true => is_clear_code && before.len() > 2,
        false => is_code,
    };
    (has_city(before) || (fits && may_be_city(city))).then_some(state)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn usual_spellings_are_read_and_parts_of_a_street_are_not() {
        for (field, cells, expected) in [
            (Field::State, "fl|Fla.|F.L.|FL - Florida|Florida (FL)|Florida, USA|US_FL|US-FL|33101", Some("US-FL")),
            (Field::State, "FL/NY|Miami, FL 10001|1 Main St Miami FL 10001-1234", Some("US-FL US-NY")),
            (
                Field::State,
                "Washington, PA|1 Elm St, Washington, PA|12 Oak Ct 15301|1 Main St 3rd FL 15301",
                Some("US-PA"),
            ),
            (Field::State, "CA-ON|Ontario", Some("CA-ON")),
            (Field::State, "Washington, D.C.", Some("US-DC")),
            (Field::State, "|N/A|--|unknown|USA|0", Some("")),
            (
                Field::State,
                "Flordia|12|12 MAIN AVON CT|33101 Oak Rd|9 Oak Rd, Fort Washington|1 Bay Rd, Miami, Dade Co",
                None,
            ),
            (Field::Zip, "6103|6103.0|6103-1234|61031234|'06103|=\"06103\"|06103-|6,103", Some("US-CT")),
            (
                Field::PossibleAddress,
                "100 Broadway New Haven CT|100 Route 6 Andover CT|1 ELM ST AVON CT",
                Some("US-CT"),
            ),
            (Field::FreeText, "Dallas, TX|Dallas TX", Some("US-TX")),
            (Field::FreeText, "Washington|New York|Port Washington", Some("")),
            (Field::Zip, "00000|99999", Some("")),
            (Field::Zip, "331011|3310x|6103 Oak Rd", None),
            (
                Field::PossibleAddress,
                "1 Main St, Miami, FL 33101, United States of America|1 Main St Miami FL|1 Main St Miami Florida|\
                 1 Main St, Miami 33101|Miami, Fla. 33101|Miami, FL 33101-1234 Apt 4|Miami FL|Miami, fl, USA|\
                 12 BROADWAY MIAMI FL|Miami, FL Apt 4|Miami, FL 3310|Miami FL33101|Miami, FL (rental)|Miami, Florida Area",
                Some("US-FL"),
            ),
            (Field::PossibleAddress, "Charleston, West Virginia|1 Elm St Charleston West Virginia", Some("US-WV")),
            (
                Field::PossibleAddress,
                "12 OAK CT|1 Main St 3rd FL|1 Main St, FL 3|5 N Washington|9 Elm St NE|PO Box 33101|33101 Oak Rd|\
                 1 Main St Suite 33101|33101|Fort Washington|12 St James Ct|12 TRAIL RIDGE CT|1 Main St, Ground Fl|\
                 1 MAIN ST SECOND FL|12 San Mateo NE|1 Main St, Kansas City",
                Some(""),
            ),
        ] {
            for cell in cells.split('|') {
                let found = parse_states(cell, field).map(|set| Vec::from_iter(set.iter().map(String::from)).join(" "));
                assert_eq!(found.as_deref(), expected, "{cell}");
            }
        }
    }
}
