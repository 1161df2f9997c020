//! A model of the US, Canadian and Texas registries. Their contents on any day are computed from a seed, so nothing
//! needs to be stored.

use std::fmt::Write;

use dnc_core::number::PhoneNumber;
use jiff::civil::Date;
use jiff::{Span, ToSpan};

use crate::grpc::Upload;
use crate::numbers;

/// The line numbers (last 4 digits) that are modeled in each area code.
const LINES: std::ops::Range<u16> = 100..140;

/// A registry and the area codes that it publishes lists for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ListSource {
    /// The registry's name in the cluster.
    pub registry: &'static str,
    /// The registry's type and jurisdiction.
    pub kind: (&'static str, &'static str),
    /// The area codes that the registry covers.
    pub areas: &'static [u16],
}

/// The modeled registries. `dncl` is Canada's national list. Dallas (214) is covered by 2 of them.
pub const SOURCES: [ListSource; 3] = [
    ListSource { registry: "federal", kind: ("federal", "US"), areas: &[201, 212, 214] },
    ListSource { registry: "dncl", kind: ("federal", "CA"), areas: &[416] },
    ListSource { registry: "tx", kind: ("state", "TX"), areas: &[214] },
];

/// Computes each registry's contents on any day.
#[derive(Clone, Copy, Debug)]
pub struct ListModel {
    /// The seed that determines the contents.
    pub seed: u64,
}

// === impl ListSource ===

impl ListSource {
    /// Looks up a registry by name.
    pub fn by_name(registry: &str) -> Option<&'static ListSource> {
        SOURCES.iter().find(|source| source.registry == registry)
    }

    /// Returns the registries that must cover a number before it can be called.
    pub fn covering(number: PhoneNumber) -> impl Iterator<Item = &'static ListSource> {
        SOURCES
            .iter()
            .filter(move |source| source.areas.iter().any(|area| numbers::number(*area, 100).area() == number.area()))
    }
}

/// Returns all modeled numbers.
pub fn all_numbers() -> Vec<PhoneNumber> {
    [201, 212, 214, 416].into_iter().flat_map(area_numbers).collect()
}

fn area_numbers(area: u16) -> impl Iterator<Item = PhoneNumber> {
    LINES.map(move |line| numbers::number(area, line))
}

// === impl ListModel ===

impl ListModel {
    /// Whether a registry lists a number at the end of a day. Each number alternates between listed and unlisted, with
    /// its own period of 30 to 89 days.
    pub fn is_listed(self, source: &ListSource, number: PhoneNumber, day: Date) -> bool {
        let mut hash = self.seed ^ number.to_u64();
        for byte in source.registry.bytes() {
            hash = (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
        }
        hash ^= hash >> 29;
        let period_days = 30 + hash % 60;
        let day_number = u64::try_from(day.duration_since(Date::constant(2020, 1, 1)).as_hours() / 24).unwrap_or(0);
        ((day_number + hash / 64 % 1_000) / period_days).is_multiple_of(2)
    }

    /// Returns the full list for an area code and day, with the file name and format that registries use.
    pub fn full_list(self, source: &ListSource, area: u16, day: Date) -> Upload {
        let listed: Vec<PhoneNumber> =
            area_numbers(area).filter(|number| self.is_listed(source, *number, day)).collect();
        numbers::list_file(day, area, &listed).into()
    }

    /// Returns the change list for the days from `after` (exclusive) to `until` (inclusive).
    pub fn change_list(self, source: &ListSource, area: u16, after: Date, until: Date) -> Upload {
        let mut text = String::new();
        let mut previous_day = after;
        while previous_day < until {
            let day = previous_day.saturating_add(1.day());
            for number in area_numbers(area) {
                let is_listed = self.is_listed(source, number, day);
                if is_listed != self.is_listed(source, number, previous_day) {
                    let digits = number.to_u64() % 10_000_000_000;
                    let action = if is_listed { 'A' } else { 'D' };
                    writeln!(text, "{digits:010},{day}T08:00:00,{action}").expect("writing to a String cannot fail");
                }
            }
            previous_day = day;
        }
        Upload::new(&format!("{}-{}-{}_{area}_CHANGES.txt", until.year(), until.month(), until.day()), text)
    }
}

/// Returns the date `days` before today.
pub fn days_ago(days: i64) -> Date {
    numbers::today().saturating_sub(Span::new().days(days))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn change_list_transforms_earlier_list_into_later_one() {
        let model = ListModel { seed: 3 };
        for source in &SOURCES {
            for area in source.areas {
                let mut listed: Vec<u64> = area_numbers(*area)
                    .filter(|n| model.is_listed(source, *n, days_ago(30)))
                    .map(PhoneNumber::to_u64)
                    .collect();
                let changes = model.change_list(source, *area, days_ago(30), days_ago(10));
                for line in String::from_utf8(changes.bytes).expect("valid UTF-8").lines() {
                    let number = 10_000_000_000 + line[..10].parse::<u64>().expect("digits");
                    listed.retain(|existing| *existing != number);
                    listed.extend(line.ends_with('A').then_some(number));
                }
                listed.sort_unstable();
                let expected: Vec<u64> = area_numbers(*area)
                    .filter(|n| model.is_listed(source, *n, days_ago(10)))
                    .map(PhoneNumber::to_u64)
                    .collect();
                assert_eq!(listed, expected);
            }
        }
    }
}
