//! Fictional phone numbers with known verdicts, and the list files that produce those verdicts.
//!
//! All numbers are in the unassigned range 555-0100 to 555-0199. The area codes hash to different shards, so a workload
//! over these numbers reaches every shard.

use std::collections::BTreeSet;

use dnc_core::number::PhoneNumber;
use dnc_core::number::area::Area;
use dnc_core::number::jurisdiction::Jurisdiction;
use jiff::civil::Date;

use crate::history::GroundTruth;

/// The area codes that the sample lists cover, except for those outside the US: see [`covered`].
pub const COVERED: std::ops::Range<u16> = 212..279;

/// Area codes that no list covers.
pub const UNCOVERED: std::ops::Range<u16> = 901..906;

/// The line numbers (last 4 digits) of each group in a covered area code.
const LISTED_LINES: std::ops::Range<u16> = 100..130;
const CLEAR_LINES: std::ops::Range<u16> = 130..150;
const WRITABLE_LINES: std::ops::Range<u16> = 150..180;

/// Test numbers, grouped by their expected verdict.
#[derive(Clone, Debug)]
pub struct TestNumbers {
    /// On the sample lists.
    pub listed: Vec<PhoneNumber>,
    /// Covered, not listed, and never suppressed.
    pub clear: Vec<PhoneNumber>,
    /// Not covered by any list, and never suppressed.
    pub uncovered: Vec<PhoneNumber>,
    /// Covered and not listed. Each client adds and removes suppressions only in its own pool.
    pub writable: Vec<Vec<PhoneNumber>>,
}

#[derive(Clone, Debug)]
pub struct ListFile {
    /// The file name, in the format of federal registry downloads: date, area code and an arbitrary suffix.
    pub name: String,
    pub text: String,
}

/// The area codes that the sample lists cover. A US list cannot cover the area codes of other countries.
pub fn covered() -> impl Iterator<Item = u16> + Clone {
    let country: Jurisdiction = "US".parse().expect("valid country code");
    COVERED.filter(move |area_code| !country.excludes(Area::nanp(*area_code).expect("three digits")))
}

/// Returns a fictional number in the 555 exchange. Panics unless `line` is between 100 and 199.
pub fn number(area_code: u16, line: u16) -> PhoneNumber {
    assert!((100..200).contains(&line), "only lines 0100 to 0199 are fictional");
    PhoneNumber::parse(&format!("{area_code}555{line:04}")).expect("valid NANP number")
}

/// Today's date in UTC, which is how the age of a list is measured.
pub fn today() -> Date {
    jiff::Timestamp::now().to_zoned(jiff::tz::TimeZone::UTC).date()
}

pub fn list_file(date: Date, area_code: u16, numbers: &[PhoneNumber]) -> ListFile {
    let mut text = String::new();
    for number in numbers {
        let digits = number.to_u64() % 10_000_000_000;
        text.push_str(&format!("{:03},{:07}\n", digits / 10_000_000, digits % 10_000_000));
    }
    ListFile { name: format!("{}-{}-{}_{area_code}_SAMPLE.txt", date.year(), date.month(), date.day()), text }
}

// === impl TestNumbers ===

impl TestNumbers {
    /// Returns all test numbers, with one writable pool per client.
    pub fn for_clients(clients: usize) -> TestNumbers {
        let in_covered_areas = |lines: std::ops::Range<u16>| -> Vec<PhoneNumber> {
            // Order by line number first, so that adjacent entries are in different shards.
            lines.flat_map(|line| covered().map(move |area_code| number(area_code, line))).collect()
        };
        let writable = in_covered_areas(WRITABLE_LINES);
        TestNumbers {
            listed: in_covered_areas(LISTED_LINES),
            clear: in_covered_areas(CLEAR_LINES),
            uncovered: UNCOVERED.flat_map(|area_code| CLEAR_LINES.map(move |line| number(area_code, line))).collect(),
            writable: writable.chunks(writable.len().div_ceil(clients.max(1))).map(<[PhoneNumber]>::to_vec).collect(),
        }
    }

    /// Returns the sample lists, dated today, with one file per covered area code.
    pub fn list_files(&self) -> Vec<ListFile> {
        covered()
            .map(|area_code| {
                let numbers: Vec<PhoneNumber> = LISTED_LINES.map(|line| number(area_code, line)).collect();
                list_file(today(), area_code, &numbers)
            })
            .collect()
    }

    /// Returns the listed numbers and covered area codes after the sample lists are imported.
    pub fn ground_truth(&self) -> GroundTruth {
        GroundTruth {
            listed: self.listed.iter().copied().collect(),
            covered: covered().map(|area_code| Area::nanp(area_code).expect("three digits")).collect(),
        }
    }

    /// Returns every number that any client may suppress.
    pub fn all_writable(&self) -> BTreeSet<PhoneNumber> {
        self.writable.iter().flatten().copied().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn groups_are_disjoint_and_match_coverage() {
        let numbers = TestNumbers::for_clients(4);
        assert_eq!(numbers.writable.len(), 4);
        let mut seen = BTreeSet::new();
        let writable = numbers.writable.iter().flatten();
        for number in numbers.listed.iter().chain(&numbers.clear).chain(&numbers.uncovered).chain(writable) {
            assert!(seen.insert(*number), "{number} appears twice");
        }
        let truth = numbers.ground_truth();
        assert!(numbers.clear.iter().all(|n| truth.covered.contains(&n.area())));
        assert!(numbers.uncovered.iter().all(|n| !truth.covered.contains(&n.area())));
    }

    #[test]
    fn list_file_uses_federal_name_and_format() {
        let date = Date::constant(2026, 9, 5);
        let file = list_file(date, 212, &[number(212, 100), number(212, 101)]);
        assert_eq!(file.name, "2026-9-5_212_SAMPLE.txt");
        assert_eq!(file.text, "212,5550100\n212,5550101\n");
    }

    #[test]
    fn numbers_span_all_16_shards() {
        let shards: BTreeSet<u32> =
            TestNumbers::for_clients(4).clear.iter().map(|number| number.block().shard(16)).collect();
        assert_eq!(shards.len(), 16);
    }
}
