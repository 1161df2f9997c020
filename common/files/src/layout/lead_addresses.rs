//! Finds the columns that say where a lead lives. They keep their field, and with it its safeguards.

use std::collections::HashSet;

use dnc_diagnostic::reason;

use super::Field::{self, *};
use super::Proposal;
use super::sample::ColumnSample;
use super::vocabulary::VOCABULARY;
use crate::cells::parse_states;
use crate::name::some_of;

/// Titles, names and statuses that are also states.
const LOOKALIKES: [&str; 10] = ["ok", "in", "on", "md", "ms", "pa", "hi", "al", "miss", "del"];

pub(super) fn detect(proposal: &mut Proposal) {
    let mut unread = Vec::new();
    for (index, sample) in proposal.samples.iter().enumerate() {
        let field = &mut proposal.layout.columns[index].field;
        let content = match *field {
            State | Zip | PossibleAddress => Some(*field),
            Ignore if proposal.is_chosen[index] => None,
            other if other.is_unused() || other == Status => guess(sample, proposal.header.is_present()),
            _ => None,
        };
        let Some(content) = content else { continue };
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
    proposal.warn(&unread, |columns| {
        reason!("address_column_unread").message(format!(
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
    let is_about_address = sample.is_named(&names.about_address);
    if let Some(part) = named_part(sample).filter(|_| !is_about_address) {
        let unreadable = sample.cells.iter().filter(|cell| parse_states(cell, part).is_none()).count();
        let needed = if sample.name.has_only(&names.called_address) { unreadable.min(1) } else { unreadable };
        return Some(if read(part).len() >= needed { part } else { PossibleAddress });
    }
    if !is_about_address && (sample.is_named(&names.street) || sample.is_named(&names.address_line)) {
        return Some(PossibleAddress);
    }
    if sample.is_named(&names.city) {
        return Some(FreeText);
    }
    let found = read(PossibleAddress);
    let clear =
        found.iter().filter(|(cell, _)| !LOOKALIKES.contains(&cell.trim_end_matches('.').to_lowercase().as_str()));
    let distinct = HashSet::<_>::from_iter(clear.map(|(_, states)| *states)).len();
    let is_place = match () {
        () if sample.is_named(&names.region) => true,
        () if !has_header || named_part(sample).is_some() => distinct > 0,
        () => distinct > 2 && !sample.is_named(&names.person),
    };
    (is_place && found.len() * 2 >= sample.cells.len().max(1)).then_some(PossibleAddress)
}
