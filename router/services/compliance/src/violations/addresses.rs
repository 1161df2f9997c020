//! Evaluates the calling hours at an address that only a call's check has. That is possible while the rules that applied to
//! the call are this release's built-in ones.

use std::sync::LazyLock;

use dnc_audit::convert::comma_list;
use dnc_audit::convert::policy::{JURISDICTIONS, TIME_ZONES};
use dnc_clock::timestamp_at;
use dnc_core::number::PhoneNumber;
use dnc_core::policy::{Address, LAW, Location, LocationId, Rulebook};
use dnc_proof::facts::RecordOutcome;
use foldhash::HashMap;

use super::events::CheckEvent;
use super::facts::TextHash;
use super::profiles::ProfileTable;

const MAX_LOCATIONS: usize = 20_000;

/// The versions of the rules that have this release's built-in hours: those of release 0.4, and its own.
static BUILT_IN_VERSIONS: LazyLock<[TextHash; 2]> =
    LazyLock::new(|| ["2026-12-31.4b772b74", &LAW.version()].map(TextHash::new));

/// By the hash of a check's location, the addresses that may have produced it. A scrub evaluates no hours and so has no
/// location; its address is under the hash of its state.
#[derive(Clone, Default)]
pub struct CheckAddresses(HashMap<TextHash, Vec<Address>>);

impl CheckAddresses {
    pub fn insert(&mut self, location: TextHash, check: &RecordOutcome) {
        let zone = Some(check.detail(TIME_ZONES)).filter(|zones| !zones.contains(',')).unwrap_or_default();
        let addresses =
            check.detail(JURISDICTIONS).split(", ").chain([""]).flat_map(|state| Address::parse(state, "", zone));
        if self.0.len() < MAX_LOCATIONS {
            self.0.entry(location).or_insert_with(|| addresses.collect());
        }
    }

    pub fn insert_state(&mut self, state: &str) {
        if !state.is_empty() && self.0.len() < MAX_LOCATIONS {
            self.0.entry(TextHash::new(state)).or_insert_with(|| Vec::from_iter(Address::parse(state, "", "")));
        }
    }

    /// The time zones of a number's owner, who lives in `states` if those are known.
    pub fn zones(&self, states: TextHash, number: u64) -> Vec<jiff::tz::TimeZone> {
        let Ok(number) = PhoneNumber::from_u64(number) else { return Vec::new() };
        let address = self.0.get(&states).filter(|_| !states.is_empty()).and_then(|all| all.first().copied());
        let location = address.unwrap_or_default().locate(LocationId::for_number(number), &LAW);
        location.zones().into_iter().map(|zone| zone.rules().clone()).collect()
    }

    pub fn hours(&self, check: &CheckEvent, rules: TextHash, number: u64, at_ms: u64) -> Option<ProfileTable> {
        let location = check.stored.location;
        let key = if location.is_empty() { check.facts.states } else { location };
        let addresses = self.0.get(&key).filter(|_| !key.is_empty() && BUILT_IN_VERSIONS.contains(&rules))?;
        let by_number = LocationId::for_number(PhoneNumber::from_u64_strict(number).ok()?);
        // In release 0.4, a stated state always had all of its time zones.
        let whole_states = addresses.iter().flat_map(|address| address.states().iter()).map(Location::for_state);
        let found =
            addresses.iter().map(|address| address.locate(by_number, &LAW)).chain(whole_states).find(|found| {
                let zones = comma_list(found.zones().iter().map(|zone| zone.name()));
                TextHash::new(&(comma_list(found.jurisdictions()) + &zones)).matches(location)
            })?;
        Some(ProfileTable::of_hours(Rulebook::new(&LAW, None, None), &found, timestamp_at(at_ms)))
    }
}
