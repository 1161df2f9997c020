//! Finds the columns that say where a lead lives. They keep their field, and with it its safeguards.

use std::collections::HashSet;

use dnc_diagnostic::reason;

use super::Field::{self, *};
use super::Proposal;
use super::sample::ColumnSample;
use super::vocabulary::{Phrase, VOCABULARY};
use crate::cells::parse_states;
use crate::name::some_of;

/// Titles, names and statuses that are also states.
const LOOKALIKES: [&str; 10] = ["ok", "in", "on", "md", "ms", "pa", "hi", "al", "miss", "del"];

pub(super) fn detect(proposal: &mut Proposal) {
    let (mut unread, mut skipped) = (Vec::new(), Vec::new());
    for (index, sample) in proposal.samples.iter().enumerate() {
        let field = &mut proposal.layout.columns[index].field;
        let content = match *field {
            State | Zip | PossibleAddress => Some(*field),
            Ignore if proposal.is_chosen[index] => None,
            other if other.is_unused() || other == Status => guess(sample, proposal.header.is_present()),
            _ => None,
        };
        let Some(content) = content else {
            // Without a header, a ZIP code looks like an ID.
            let may_be_zip = |cell: &str| !proposal.header.is_present() && cell.len() >= 5;
            let has_state = |cell: &&String| {
                parse_states(cell, if may_be_zip(cell) { State } else { PossibleAddress })
                    .is_some_and(|it| !it.is_empty())
            };
            let is_open = field.is_unused() && !proposal.is_chosen[index];
            if is_open && sample.cells.iter().filter(has_state).count() * 2 > sample.cells.len() {
                skipped.push(index);
            }
            continue;
        };
        if content == PossibleAddress && named_part(sample).is_some() && !proposal.is_chosen[index] {
            unread.push(index);
        }
        // Otherwise a saved layout would ignore it.
        if *field == Ignore && content.is_address() {
            *field = content;
        }
        proposal.addresses.push((index, content));
    }
    let read =
        Vec::from_iter(proposal.addresses.iter().map(|(index, _)| *index).filter(|index| !unread.contains(index)));
    proposal.note("policies follow each number's area code and the state in", &read);
    proposal.note("these columns may name states, but are not read as the lead's address", &skipped);
    proposal.warn(&unread, |columns| {
        // Reference: Most values in an address column are not states or ZIP codes, so those rows follow their area
        // code.
        reason!("address_column_unread").warning(format!(
            "most values in these columns are not states or ZIP codes, so those rows follow the area code: {}",
            some_of(&columns)
        ))
    });
}

/// The part of an address that a column's name suggests.
fn named_part(sample: &ColumnSample) -> Option<Field> {
    let is_state = sample.is_named(&VOCABULARY.names.state_or_zip)
        || (sample.name.key.contains("state") && !sample.is_named(&VOCABULARY.names.not_state));
    sample.is_named(&VOCABULARY.names.zip).then_some(Zip).or(is_state.then_some(State))
}

fn is_status(cell: &str) -> bool {
    let (phrase, values) = (Phrase::new(cell), &VOCABULARY.values);
    // Dialers have short codes for statuses, but a short cell may also be a mistyped state.
    cell.chars().filter(char::is_ascii_alphabetic).count() > 2
        && (phrase.is_routine() || phrase.has(&values.lifecycle) || phrase.has(&values.lead_progress))
}

fn guess(sample: &ColumnSample, has_header: bool) -> Option<Field> {
    let names = &VOCABULARY.names;
    let is_extension = sample.is_named(&names.zip_extension) && !sample.any(|cell| cell.len() > 4);
    if is_extension
        || [&names.own_place, &names.calling_party, &names.other_place].iter().any(|terms| sample.is_named(terms))
    {
        return None;
    }
    let read = |field| {
        let cells = sample.cells.iter().filter_map(|cell| Some((cell, parse_states(cell, field)?)));
        Vec::from_iter(cells.filter(|(_, states)| !states.is_empty()))
    };
    let is_most = |count: usize| count * 2 >= sample.cells.len().max(1);
    let is_street = sample.is_named(&names.street) || sample.is_named(&names.address_line);
    let may_be_address = !sample.is_named(&names.not_address);
    let is_address = may_be_address && !sample.is_named(&names.about_address);
    if let Some(part) = named_part(sample).filter(|_| may_be_address) {
        let is_other_part = (is_street || sample.is_named(&names.city)) && sample.name.key.starts_with("postal");
        let statuses = sample.cells.iter().filter(|cell| parse_states(cell, part).is_none() && is_status(cell));
        if is_most(read(part).len()) || (is_address && !is_other_part && !is_most(statuses.count())) {
            return Some(part);
        }
        if is_address {
            return Some(PossibleAddress);
        }
    }
    let found = read(PossibleAddress);
    if is_address && is_street {
        // If most of the addresses have a state, one that seems to have none cannot be read.
        return Some(if is_most(found.len()) { State } else { PossibleAddress });
    }
    if sample.is_named(&names.city) {
        return Some(FreeText);
    }
    if sample.is_named(&names.region) || named_part(sample).is_some() {
        return (!found.is_empty()).then_some(PossibleAddress);
    }
    let is_person = sample.is_named(&names.person);
    let is_lookalike = |text: &str| LOOKALIKES.contains(&text.trim_end_matches('.').to_lowercase().as_str());
    let clear = found.iter().filter(|(cell, _)| !is_lookalike(cell));
    let distinct = HashSet::<_>::from_iter(clear.map(|(_, states)| *states)).len();
    // Unlike `Ann Lee, MD` or `FL`, such a cell can only be a place.
    let is_mailing_address = |cell: &str| {
        let last = cell.rsplit([' ', ',']).next().unwrap_or_default();
        cell.contains(|c: char| c.is_ascii_digit()) || (cell.contains(',') && !is_lookalike(last) && !is_person)
    };
    let is_place = found.iter().any(|(cell, _)| is_mailing_address(cell))
        || if !has_header || is_street { distinct > 0 } else { distinct > 2 && !is_person };
    (is_place && is_most(found.len())).then_some(PossibleAddress)
}
