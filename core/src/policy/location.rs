//! Where the called party may be: the states and time zones of a number, a ZIP code or a state, from `zones.txt`.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::RangeInclusive;
use std::sync::{LazyLock, OnceLock};

use jiff::civil::date;
use jiff::tz::{Offset, TimeZone, TimeZoneDatabase};

use super::call::parse_optional;
use super::{Law, StateSet};
use crate::base::failure::InvalidField;
use crate::number::PhoneNumber;
use crate::number::area::Area;
use crate::number::jurisdiction::Jurisdiction;

/// The zones in the binary, by name. The system's files are not used, so that all routers of a release agree.
static ZONES: LazyLock<Vec<(String, OnceLock<TimeZone>)>> = LazyLock::new(|| {
    let names: BTreeSet<String> = TimeZoneDatabase::bundled().available().map(|name| name.to_string()).collect();
    names.into_iter().map(|name| (name, OnceLock::new())).collect()
});

static TABLE: LazyLock<LocationTable> = LazyLock::new(|| {
    LocationTable::parse(include_str!("zones.txt")).expect("zones.txt is generated and validated by tests")
});

/// An IANA time zone.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Zone(u16);

/// Every combination of a state or country and a time zone in which a person may be. Empty if the country is unknown.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Location(
    pub(super) BTreeSet<(Jurisdiction, Zone)>,
    /// Another state whose hours apply too, because it presumes residence from the area code.
    Option<Jurisdiction>,
);

/// The ID of an interned [`Location`]. All numbers and ZIP codes map to a few hundred distinct ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct LocationId(u16);

/// The called party's address, as far as the client provided it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Address {
    state: Option<Jurisdiction>,
    zip: Option<LocationId>,
    zone: Option<Zone>,
}

#[derive(Default)]
struct LocationTable {
    locations: Vec<Location>,
    ids: HashMap<Location, LocationId>,
    /// Indexed by [`Area::to_u16`].
    areas: Vec<AreaRow>,
    states: BTreeMap<Jurisdiction, Vec<Zone>>,
    /// In ascending order.
    zips: Vec<(RangeInclusive<u32>, LocationId)>,
}

#[derive(Clone)]
struct AreaRow {
    location: LocationId,
    /// The location of each exchange, if they differ within the area code.
    exchanges: Option<Box<[LocationId; 1_000]>>,
}

/// Parses a country (`US`) or a state (`US-TX`, `TX`, `Texas`). Two letters that could be either are rejected.
pub fn parse_jurisdiction(field: &'static str, text: &str) -> Result<Jurisdiction, InvalidField> {
    let text = text.trim();
    let state = Jurisdiction::state(text).or_else(|| Jurisdiction::state_named(text));
    let country = text
        .parse()
        .ok()
        .filter(|jurisdiction: &Jurisdiction| jurisdiction.is_country())
        .or_else(|| Jurisdiction::country_named(text));
    match (state, country) {
        (Some(state), Some(country)) if text.len() == 2 => Err(InvalidField::new(
            field,
            format!("{country} is both a state and a country: write {state} for the state, or the country's name"),
        )),
        _ => state
            .or(country)
            .ok_or_else(|| InvalidField::new(field, "must be a state such as US-TX, or a country such as US")),
    }
}

/// Parses a state or province: `TX`, `US-TX` or `Texas`.
pub fn parse_state(text: &str) -> Result<Jurisdiction, InvalidField> {
    let parsed = Jurisdiction::state(text.trim()).or_else(|| Jurisdiction::state_named(text));
    let parsed = parsed.filter(|state| TABLE.states.contains_key(state));
    parsed.ok_or_else(|| InvalidField::new("state", "must be a US state or a Canadian province, such as TX or Ontario"))
}

impl Zone {
    fn from_name(name: &str) -> Option<Self> {
        let exact = ZONES.binary_search_by(|(zone_name, _)| zone_name.as_str().cmp(name)).ok();
        let index = exact.or_else(|| ZONES.iter().position(|(zone_name, _)| zone_name.eq_ignore_ascii_case(name)))?;
        u16::try_from(index).ok().map(Self)
    }

    /// Returns the IANA name.
    pub fn name(self) -> &'static str {
        &ZONES[usize::from(self.0)].0
    }

    /// Returns the zone's UTC offset rules, loading them on first use.
    pub fn rules(self) -> &'static TimeZone {
        let (name, rules) = &ZONES[usize::from(self.0)];
        rules.get_or_init(|| TimeZoneDatabase::bundled().get(name).expect("the database listed this name"))
    }

    /// Samples winter and summer offsets, to recognize equivalent zones such as America/Detroit and America/New_York.
    fn offsets(self) -> [[Option<Offset>; 2]; 3] {
        let offset =
            |year, month| Some(self.rules().to_offset(Offset::UTC.to_timestamp(date(year, month, 15).into()).ok()?));
        [2026, 2027, 2028].map(|year| [offset(year, 1), offset(year, 7)])
    }
}

impl Location {
    fn new(jurisdictions: &[Jurisdiction], zones: &[Zone]) -> Self {
        Self(
            jurisdictions.iter().flat_map(|jurisdiction| zones.iter().map(|zone| (*jurisdiction, *zone))).collect(),
            None,
        )
    }

    /// Every time zone of a state from [`parse_state`].
    pub fn for_state(state: Jurisdiction) -> Self {
        Self::new(&[state], &TABLE.states[&state])
    }

    /// Returns each state or country whose hours apply, paired with each time zone to evaluate them in.
    pub(super) fn jurisdiction_zones(&self) -> impl Iterator<Item = (Jurisdiction, Zone)> {
        let presumed = self.0.iter().filter_map(move |(_, zone)| Some((self.1?, *zone)));
        self.0.iter().copied().chain(presumed)
    }

    /// Returns the distinct states or countries.
    pub fn jurisdictions(&self) -> BTreeSet<Jurisdiction> {
        self.jurisdiction_zones().map(|(jurisdiction, _)| jurisdiction).collect()
    }

    /// Returns the distinct time zones.
    pub fn zones(&self) -> BTreeSet<Zone> {
        self.0.iter().map(|(_, zone)| *zone).collect()
    }
}

impl LocationId {
    /// The location of a number, by its first six digits. Toll-free and unassigned area codes are in all US zones.
    #[inline]
    pub fn for_number(number: PhoneNumber) -> Self {
        let row = &TABLE.areas[usize::from(number.area().to_u16())];
        row.exchanges.as_ref().map_or(row.location, |exchanges| exchanges[(number.to_u64() / 10_000 % 1_000) as usize])
    }

    pub fn count() -> usize {
        TABLE.locations.len()
    }

    /// Returns a dense index below [`LocationId::count`].
    #[inline]
    pub fn index(self) -> usize {
        self.0.into()
    }

    fn location(self) -> &'static Location {
        &TABLE.locations[self.index()]
    }

    /// Returns the location's state, if that state presumes residence from the area code.
    fn presumed_state(self, law: &Law) -> Option<Jurisdiction> {
        self.location()
            .0
            .iter()
            .map(|(jurisdiction, _)| *jurisdiction)
            .find(|jurisdiction| law.presuming_states.contains(*jurisdiction))
    }
}

impl Address {
    /// Parses fields that may be empty.
    pub fn parse(state: &str, zip: &str, time_zone: &str) -> Result<Self, InvalidField> {
        let parse_zip = |text: &str| {
            let message =
                "must be a civilian US ZIP code of 5 or 9 digits, with any leading zero; otherwise specify the state";
            TABLE.zip(text).ok_or_else(|| InvalidField::new("zip", message))
        };
        // Systems send UTC or EST as a placeholder for an unknown zone, not as the called party's year-round local
        // time.
        let parse_zone = |text: &str| {
            let parsed = Some(text)
                .filter(|text| text.contains('/'))
                .and_then(Zone::from_name)
                .filter(|zone| !zone.name().starts_with("Etc/"));
            parsed.ok_or_else(|| {
                InvalidField::new("time_zone", "must be the IANA name of a place, such as America/Chicago")
            })
        };
        Ok(Self {
            state: parse_optional(state, parse_state)?,
            zip: parse_optional(zip, parse_zip)?,
            zone: parse_optional(time_zone, parse_zone)?,
        })
    }

    /// Returns whether no field is set.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.state.is_none() && self.zip.is_none() && self.zone.is_none()
    }

    /// The stated state, and that of the ZIP code.
    pub fn states(&self) -> StateSet {
        self.zip.iter().flat_map(|zip| &zip.location().0).map(|(state, _)| *state).chain(self.state).collect()
    }

    /// The stated time zone.
    pub fn zone(&self) -> Option<Zone> {
        self.zone
    }

    /// Returns whether there is a state or ZIP code, which overrides the location derived from the number.
    fn has_state_or_zip(&self) -> bool {
        self.state.is_some() || self.zip.is_some()
    }

    /// Whether the number has any effect on [`Address::locate`].
    pub fn depends_on(&self, number_location: LocationId, law: &Law) -> bool {
        !self.has_state_or_zip()
            || number_location.presumed_state(law).is_some()
            || self.is_only_state_of(number_location)
    }

    /// Whether the address is only a state, and the number is from that state. It then says no more than the number.
    fn is_only_state_of(&self, number_location: LocationId) -> bool {
        let is_stated = |(state, _): &(Jurisdiction, Zone)| Some(*state) == self.state;
        self.zip.is_none() && self.zone.is_none() && number_location.location().0.iter().any(is_stated)
    }

    /// Returns where the person at this address may be. If fields contradict each other, all their locations are
    /// included.
    pub fn locate(&self, number_location: LocationId, law: &Law) -> Location {
        let mut jurisdiction_zones = self.zip.map_or_else(BTreeSet::new, |zip| zip.location().0.clone());
        if let Some(state) =
            self.state.filter(|state| jurisdiction_zones.iter().all(|(jurisdiction, _)| jurisdiction != state))
        {
            if self.is_only_state_of(number_location) {
                jurisdiction_zones.extend(number_location.location().0.iter().filter(|(own, _)| *own == state));
            } else {
                jurisdiction_zones.extend(Location::for_state(state).0);
            }
        }
        let presumed = number_location.presumed_state(law).filter(|state| {
            self.has_state_or_zip() && jurisdiction_zones.iter().all(|(jurisdiction, _)| jurisdiction != state)
        });
        let base = if self.has_state_or_zip() {
            Location(jurisdiction_zones, presumed)
        } else {
            number_location.location().clone()
        };
        let Some(zone) = self.zone else { return base };
        let agrees = |jurisdiction: Jurisdiction| {
            base.0.iter().any(|pair| pair.0 == jurisdiction && pair.1.offsets() == zone.offsets())
        };
        // An offshore call center may send its own zone.
        let is_abroad = |jurisdiction: Jurisdiction| {
            TABLE.states.keys().any(|state| state.country() == jurisdiction.country())
                && TABLE.states.values().flatten().all(|base| base.offsets() != zone.offsets())
        };
        let contradicted = base.0.iter().copied().filter(|(jurisdiction, _)| {
            (self.has_state_or_zip() || is_abroad(*jurisdiction)) && !agrees(*jurisdiction)
        });
        Location(base.0.iter().map(|(jurisdiction, _)| (*jurisdiction, zone)).chain(contradicted).collect(), presumed)
    }
}

impl LocationTable {
    fn parse(text: &str) -> Option<Self> {
        let mut table = Self::default();
        let mut rows = Vec::new();
        for line in text.lines().filter(|line| !line.starts_with('#')) {
            let mut fields = line.split(' ');
            let (kind, zones) =
                (fields.next()?, fields.next()?.split('&').map(Zone::from_name).collect::<Option<Vec<_>>>()?);
            rows.push((kind, zones, fields.collect::<Vec<_>>()));
        }
        let of_kind = |wanted: &'static str| rows.iter().filter(move |(kind, ..)| *kind == wanted);
        for (_, zones, states) in of_kind("state") {
            for state in states {
                table.states.insert(state.parse().ok()?, zones.clone());
            }
        }
        let states = table.states.iter().filter(|(state, _)| state.country() == Jurisdiction::UNITED_STATES);
        let all_us_zones: Vec<Zone> = states.flat_map(|(_, zones)| zones).copied().collect();
        let (unknown, anywhere) = (
            table.intern(Location::default()),
            table.intern(Location::new(&[Jurisdiction::UNITED_STATES], &all_us_zones)),
        );
        let row = |code| AreaRow { location: if code < 1_000 { unknown } else { anywhere }, exchanges: None };
        table.areas = (0..Area::END).map(row).collect();
        for (_, zones, areas) in of_kind("area") {
            for area in areas {
                let area: Area = area.parse().ok()?;
                table.areas[usize::from(area.to_u16())].location =
                    table.intern(Location::new(Jurisdiction::for_area(area), zones));
            }
        }
        for (_, zones, exchanges) in of_kind("exchange") {
            for digits in exchanges {
                let (area, exchange) =
                    (digits.get(..3)?.parse::<Area>().ok()?, digits.get(3..)?.parse::<usize>().ok()?);
                let id = table.intern(Location::new(Jurisdiction::for_area(area), zones));
                let row = &mut table.areas[usize::from(area.to_u16())];
                *row.exchanges.get_or_insert_with(|| Box::new([row.location; 1_000])).get_mut(exchange)? = id;
            }
        }
        for (_, zones, fields) in of_kind("zip") {
            let (state, ranges) = fields.split_first()?;
            let id = table.intern(Location::new(&[state.parse().ok()?], zones));
            for range in ranges {
                let (first, last) = range.split_once('-')?;
                table.zips.push((first.parse().ok()?..=last.parse().ok()?, id));
            }
        }
        table.zips.sort_by_key(|(range, _)| *range.start());
        Some(table)
    }

    fn intern(&mut self, location: Location) -> LocationId {
        *self.ids.entry(location).or_insert_with_key(|location| {
            self.locations.push(location.clone());
            LocationId((self.locations.len() - 1) as u16)
        })
    }

    /// Looks up `12345`, `12345-6789` or `123456789`.
    fn zip(&self, text: &str) -> Option<LocationId> {
        let (code, rest) = text.split_at_checked(5)?;
        let is_digits = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
        let extension = rest.strip_prefix(['-', ' ']).unwrap_or(rest);
        let is_valid = is_digits(code) && (rest.is_empty() || (extension.len() == 4 && is_digits(extension)));
        let code: u32 = code.parse().ok().filter(|_| is_valid)?;
        let (range, id) = self.zips.get(self.zips.partition_point(|(range, _)| *range.end() < code))?;
        range.contains(&code).then_some(*id)
    }
}
