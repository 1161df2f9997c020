//! Generates successive Do-Not-Call lists, together with the numbers that a registry should contain after each import.
//!
//! [`ListGenerator`] derives numbers from a seed, so even a million of them need no fixture file. [`VersionTracker`]
//! determines which list versions a check may observe while one replaces another.

mod versions;

use std::collections::BTreeSet;

use dnc_core::number::PhoneNumber;
use jiff::civil::Date;

pub use self::versions::{BulkVerdicts, VersionTracker};
use crate::grpc::Upload;

/// Area codes that the lists cover.
pub const AREAS: std::ops::Range<u16> = 212..222;

/// The numbers on a list, as sorted E.164 digits.
pub type ListContents = Vec<u64>;

/// Generates full lists and change lists deterministically from a seed.
#[derive(Clone, Copy, Debug)]
pub struct ListGenerator {
    seed: u64,
}

/// Changes to a list, in chronological order.
#[derive(Clone, Debug)]
pub struct Changes {
    /// Each number, with `true` for an addition and `false` for a deletion.
    pub entries: Vec<(u64, bool)>,
}

// === impl ListGenerator ===

impl ListGenerator {
    pub fn new(seed: u64) -> ListGenerator {
        ListGenerator { seed }
    }

    /// Generates a list of `count` distinct numbers.
    pub fn full(self, count: usize) -> ListContents {
        let mut listed = BTreeSet::new();
        let mut index = 0;
        while listed.len() < count {
            listed.insert(self.number(index));
            index += 1;
        }
        listed.into_iter().collect()
    }

    /// Derives a list of the same size from `before`, replacing about 1 in `replace_one_in` numbers.
    pub fn next_version(self, before: &ListContents, replace_one_in: u64) -> ListContents {
        let is_retained = |number: &&u64| !self.hash(**number).is_multiple_of(replace_one_in);
        let mut listed: BTreeSet<u64> = before.iter().filter(is_retained).copied().collect();
        let mut index = 1 << 40;
        while listed.len() < before.len() {
            listed.insert(self.number(index));
            index += 1;
        }
        listed.into_iter().collect()
    }

    /// Generates about `count` deletions and `count` additions. 1 in 7 of the added numbers is deleted again. Their
    /// indexes start far above those of the other lists, so that the numbers are new.
    pub fn changes(self, before: &ListContents, count: usize) -> Changes {
        let deletions = before.iter().step_by((before.len() / count).max(1)).map(|number| (*number, false));
        let mut entries: Vec<(u64, bool)> = deletions.collect();
        for index in (1u64 << 50..).take(count) {
            let number = self.number(index);
            entries.push((number, true));
            if index.is_multiple_of(7) {
                entries.push((number, false));
            }
        }
        Changes { entries }
    }

    /// Returns the pseudorandom number for `index`. It may happen to be on a list, so callers must look it up if that
    /// matters.
    pub fn number(self, index: u64) -> u64 {
        let hash = self.hash(index);
        let areas = u64::from(AREAS.end - AREAS.start);
        let area = u64::from(AREAS.start) + hash % areas;
        // NANP exchanges are 200 to 999. This includes N11 codes, which also occur in lists.
        let exchange = 200 + (hash >> 16) % 800;
        let line = (hash >> 40) % 10_000;
        10_000_000_000 + area * 10_000_000 + exchange * 10_000 + line
    }

    fn hash(self, input: u64) -> u64 {
        // SplitMix64 (Steele, Lea, Flood: Fast Splittable Pseudorandom Number Generators, 2014).
        let mut z = input.wrapping_mul(0x9e37_79b9_7f4a_7c15).wrapping_add(self.seed);
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    }
}

// === impl Changes ===

impl Changes {
    /// Returns the list with these changes applied.
    pub fn apply(&self, before: &ListContents) -> ListContents {
        let mut listed: BTreeSet<u64> = before.iter().copied().collect();
        for (number, is_add) in &self.entries {
            if *is_add {
                listed.insert(*number);
            } else {
                listed.remove(number);
            }
        }
        listed.into_iter().collect()
    }

    /// Formats the changes as federal registry change files, one per area code.
    pub fn files(&self, date: Date) -> Vec<Upload> {
        AREAS
            .map(|area| {
                let mut text = String::new();
                for (index, (number, is_add)) in self.entries.iter().enumerate() {
                    if area_of(*number) == area {
                        let (minutes, seconds) = (index / 60 % 60, index % 60);
                        let (hours, action) = (index / 3_600 % 24, if *is_add { 'A' } else { 'D' });
                        let national = number % 10_000_000_000;
                        text.push_str(&format!("{national},{date}T{hours:02}:{minutes:02}:{seconds:02},{action}\n"));
                    }
                }
                Upload::new(&file_name(date, area, "CHANGES"), text)
            })
            .collect()
    }
}

/// Formats a full list as files, one per area code.
pub fn full_files(listed: &ListContents, date: Date) -> Vec<Upload> {
    AREAS
        .map(|area| {
            let (first, last) = (area_start(area), area_start(area + 1));
            let from = listed.partition_point(|number| *number < first);
            let to = listed.partition_point(|number| *number < last);
            let mut text = String::with_capacity((to - from) * 12);
            for number in &listed[from..to] {
                text.push_str(&format!("{area:03},{:07}\n", number % 10_000_000));
            }
            Upload::new(&file_name(date, area, "FULL"), text)
        })
        .collect()
}

/// Returns the number if it is valid under the numbering plan, and therefore accepted in checks.
pub fn checkable(number: u64) -> Option<PhoneNumber> {
    PhoneNumber::parse(&format!("+{number}")).ok()
}

fn file_name(date: Date, area: u16, suffix: &str) -> String {
    format!("{}-{}-{}_{area}_{suffix}.txt", date.year(), date.month(), date.day())
}

fn area_of(number: u64) -> u16 {
    u16::try_from(number / 10_000_000 % 1_000).expect("three digits")
}

fn area_start(area: u16) -> u64 {
    10_000_000_000 + u64::from(area) * 10_000_000
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn full_list_and_its_files_have_requested_size() {
        let listed = ListGenerator::new(1).full(5_000);
        assert_eq!(listed.len(), 5_000);
        assert!(listed.is_sorted());
        let files = full_files(&listed, Date::constant(2026, 11, 9));
        assert_eq!(files.len(), AREAS.len());
        let lines: usize = files.iter().map(|f| f.bytes.split(|b| *b == b'\n').filter(|l| !l.is_empty()).count()).sum();
        assert_eq!(lines, 5_000);
        assert_eq!(files[0].name, "2026-11-9_212_FULL.txt");
    }

    #[test]
    fn next_version_replaces_requested_fraction() {
        let generator = ListGenerator::new(1);
        let first = generator.full(20_000);
        let second = generator.next_version(&first, 20);
        assert_eq!(second.len(), first.len());
        let original: BTreeSet<_> = first.iter().collect();
        let retained = second.iter().filter(|n| original.contains(n)).count();
        assert!((18_700..19_300).contains(&retained), "{retained}");
    }

    #[test]
    fn changes_add_and_delete_numbers() {
        let generator = ListGenerator::new(1);
        let first = generator.full(20_000);
        let changes = generator.changes(&first, 100);
        let after = changes.apply(&first);
        let before: BTreeSet<_> = first.iter().copied().collect();
        let updated: BTreeSet<_> = after.iter().copied().collect();
        assert!(before.difference(&updated).count() >= 100);
        assert!(updated.difference(&before).count() >= 70);
    }
}
