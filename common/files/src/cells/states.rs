//! Finds the states in a lead's address, as people and spreadsheets write it.

use dnc_core::jurisdiction::Jurisdiction;
use dnc_core::policy::{Address, StateSet};

use crate::Field;
use crate::layout::vocabulary::VOCABULARY;

/// The traditional abbreviations that differ from the postal ones.
const ABBREVIATIONS: &str = "ALala AZariz ARark CAcal CAcalif COcolo CTconn DEdel FLfla ILill INind KSkan KSkans MAmass \
    MImich MNminn MSmiss MTmont NEneb NEnebr NVnev NMnmex NDndak OKokla ORore ORoreg PApenn PApenna SDsdak TNtenn TXtex \
    WAwash WVwva WIwis WIwisc WYwyo";
const COUNTRIES: [&[&str]; 5] =
    [&["united", "states", "of", "america"], &["united", "states"], &["usa"], &["us"], &["canada"]];
const STREET_TYPES: &str = "st street ave avenue rd road dr drive blvd boulevard ln lane way ct court pl place cir circle \
    ter terrace pkwy parkway hwy highway trl trail box";
/// A number after one of these is not a ZIP code.
const UNITS: &str = "box pmb apt apartment suite ste unit room lot no route";

/// The states that a cell names. `field` is `State`, `Zip`, or `PossibleAddress` for text that may have neither.
/// Returns `None` if a state or ZIP code cannot be read.
pub fn parse_states(cell: &str, field: Field) -> Option<StateSet> {
    let cell = cell.trim_matches(|c: char| !c.is_alphanumeric());
    let plain = cell.replace('.', "");
    let words = words_of(&plain);
    if field == Field::PossibleAddress {
        return Some(in_text(&plain, &words).unwrap_or_default());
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
    let exact = Jurisdiction::state(cell).map(|state| StateSet::from_iter([state]));
    exact
        .or_else(|| is_placeholder().then(StateSet::default))
        .or_else(|| if field == Field::Zip { numeric_zip(cell) } else { zip(cell) })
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

fn is_one_of(list: &str, word: &str) -> bool {
    list.split(' ').any(|known| known.eq_ignore_ascii_case(word))
}

fn is_number(word: &str) -> bool {
    word.starts_with(|c: char| c.is_ascii_digit())
}

fn state(words: &[&str]) -> Option<StateSet> {
    let name = words.concat();
    let abbreviated = || ABBREVIATIONS.split(' ').find(|row| row[2..].eq_ignore_ascii_case(&name));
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

/// A state counts only where it cannot be part of a street, as in `12 Oak Ct`, `3rd FL` or `5 N Washington`.
fn in_text(text: &str, words: &[&str]) -> Option<StateSet> {
    let follows_city = |before: &[&str]| {
        before.split_last().is_some_and(|(city, street)| {
            !is_number(city)
                && !is_one_of(UNITS, city)
                && !is_one_of(STREET_TYPES, city)
                && street.iter().any(|word| is_one_of(STREET_TYPES, word))
        })
    };
    let by_zip = (1..words.len()).rev().filter(|index| is_number(words[*index])).find_map(|index| {
        let (before, word) = (&words[..index], words[index]);
        match (last_state(before), zip(word)) {
            (Some(_), Some(states)) => Some(states),
            (Some((state, rest)), None) => numeric_zip(word).filter(|zip| *zip == state && !rest.is_empty()),
            (None, states) => states.filter(|_| follows_city(before) && words.len() - index <= 2),
        }
    });
    let after_comma = || text.split(',').skip(1).map(words_of).filter(|part| !part.is_empty()).last();
    by_zip.or_else(|| state(&after_comma()?)).or_else(|| {
        let (state, before) = last_state(words)?;
        let is_code = words.last().is_some_and(|word| word.len() == 2 && word.bytes().all(|b| b.is_ascii_uppercase()));
        let is_city = is_code && !before.iter().any(|word| is_number(word) || is_one_of(STREET_TYPES, word));
        (before.is_empty() || is_city || follows_city(before)).then_some(state)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn usual_spellings_are_read_and_parts_of_a_street_are_not() {
        for (field, cells, expected) in [
            (Field::State, "fl|Fla.|F.L.|FL - Florida|Florida (FL)|Florida, USA|US_FL|US-FL|33101", Some("US-FL")),
            (Field::State, "FL/NY", Some("US-FL US-NY")),
            (Field::State, "CA-ON|Ontario", Some("CA-ON")),
            (Field::State, "Washington, D.C.", Some("US-DC")),
            (Field::State, "|N/A|--|unknown|USA|0", Some("")),
            (Field::State, "Flordia|12", None),
            (Field::Zip, "6103|6103.0|6103-1234|61031234|'06103|=\"06103\"|06103-|6,103", Some("US-CT")),
            (Field::Zip, "00000|99999", Some("")),
            (Field::Zip, "331011|3310x", None),
            (
                Field::PossibleAddress,
                "1 Main St, Miami, FL 33101, United States of America|1 Main St Miami FL|1 Main St Miami Florida|\
                 1 Main St, Miami 33101|Miami, Fla. 33101|Miami, FL 33101-1234 Apt 4|Miami FL|Miami, fl, USA",
                Some("US-FL"),
            ),
            (Field::PossibleAddress, "Charleston, West Virginia|1 Elm St Charleston West Virginia", Some("US-WV")),
            (
                Field::PossibleAddress,
                "12 OAK CT|1 Main St 3rd FL|1 Main St, FL 3|5 N Washington|9 Elm St NE|PO Box 33101|33101 Oak Rd|\
                 1 Main St Suite 33101|33101|Fort Washington",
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
