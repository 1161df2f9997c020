//! Merges the columns of a call log's row that say where the called party is.

use std::collections::BTreeSet;

use dnc_core::number::PhoneNumber;
use dnc_core::policy::{Address, LAW, Location, LocationId, parse_state};
use dnc_files::{AddressPart, Field, Record};
use dnc_proto::v1::MadeCall;
use jiff::Timestamp;

use super::details::OTHER;

/// A day in January, when every US zone has its standard offset.
const WINTER: Timestamp = Timestamp::constant(1_800_000_000, 0);

/// Sets a call's address. Returns `false`, and sets the state to [`OTHER`], if a cell is unreadable or contradicts the
/// others or the area code.
pub fn set_address(call: &mut MadeCall, record: &Record, number: PhoneNumber, time: Timestamp) -> bool {
    let (mut stated, mut others, mut unreadable) = ([None; 3], Vec::new(), Vec::new());
    for (column, cell) in record.values().filter(|(column, _)| column.field.is_address()) {
        let part = AddressPart::parse(cell, column.has_zones());
        let slot = match part {
            Some(AddressPart::State(text)) => Some((0, text)),
            Some(AddressPart::Zip(text)) => Some((1, text)),
            Some(AddressPart::Zone(text)) => Some((2, text)),
            Some(AddressPart::UtcOffset(_)) | None => None,
        };
        match slot.filter(|(index, _)| column.field != Field::PossibleAddress && stated[*index].is_none()) {
            Some((index, text)) => stated[index] = Some(text),
            None if part.is_some() => others.extend(part),
            // A column named State can have the state of the call instead.
            None if dnc_files::is_routine_disposition(cell) || AddressPart::is_country(cell) => {}
            None => unreadable.push(column.field),
        }
    }
    for (target, text) in [&mut call.state, &mut call.zip, &mut call.time_zone].into_iter().zip(stated) {
        text.into_iter().for_each(|text| text.clone_into(target));
    }
    let is_clear = unreadable.iter().all(|field| *field != Field::State && stated[0].or(stated[1]).is_some())
        && others.into_iter().all(|part| agrees(call, part, LocationId::for_number(number), time));
    if !is_clear {
        call.state = OTHER.into();
    }
    is_clear
}

fn agrees(call: &MadeCall, part: AddressPart<'_>, by_number: LocationId, time: Timestamp) -> bool {
    let locate = |state, zip, zone| Address::parse(state, zip, zone).unwrap_or_default().locate(by_number, &LAW);
    let offsets = |location: &Location, time| {
        BTreeSet::from_iter(location.zones().into_iter().map(|zone| zone.rules().to_offset(time).seconds() / 60))
    };
    let own = locate(&call.state, &call.zip, &call.time_zone);
    let (other, has_state) = match part {
        AddressPart::State(state) => {
            (parse_state(state).map_or_else(|_| locate("", "", ""), Location::for_state), true)
        }
        AddressPart::Zip(zip) => (locate("", zip, ""), true),
        AddressPart::Zone(zone) => (locate("", "", zone), false),
        AddressPart::UtcOffset(minutes) => {
            return minutes == 0 || [time, WINTER].into_iter().any(|time| offsets(&own, time).contains(&minutes));
        }
    };
    (!has_state || other.jurisdictions().is_subset(&own.jurisdictions()))
        && !offsets(&other, time).is_disjoint(&offsets(&own, time))
}
