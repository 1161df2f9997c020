//! The soak test's phone numbers and their expected verdicts. No I/O.
//!
//! Each number has an index. A list version is a range of indexes that moves by 1% with each import, so the list keeps
//! its size and no version needs to be stored. Opt-outs use the upper half of the indexes, which no version reaches.

use std::ops::{Range, RangeInclusive};
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use dnc_core::number::PhoneNumber;
use dnc_core::number::generate::{Permutation, Random};
use dnc_core::verdict::Verdict;
use dnc_tests::lists::{AREAS, ListContents};

const LIST_SIZE: u64 = 1_000_000;
const REPLACED_PER_VERSION: u64 = LIST_SIZE / 100;
/// The exchanges N12 to N99, which avoids the invalid N11 codes.
const EXCHANGES: u64 = 8 * 88;
const INDEXES: u64 = (AREAS.end - AREAS.start) as u64 * EXCHANGES * 10_000;
/// The indexes of the numbers that may get an opt-out.
pub const OPT_OUT_INDEXES: Range<u64> = INDEXES / 2..INDEXES;
/// LISTED may be stale for 10 s after a removal. The rest is a margin for an overloaded machine.
pub const REMOVAL_GRACE: Duration = Duration::from_secs(60);

/// A number to check, by index, with the reason for its verdict.
#[derive(Clone, Copy, Debug)]
pub enum Probe {
    /// LISTED exactly if the active version contains it.
    List(u64),
    /// LISTED, because its opt-out was acknowledged.
    OptedOut(u64),
    /// CLEAR, because the removal of its opt-out was acknowledged.
    Removed(u64),
}

/// The acknowledged writes. A number whose write had an unknown outcome is left out, and never used again.
#[derive(Clone, Default)]
pub struct Model {
    /// The newest list version whose import was acknowledged.
    pub acknowledged_version: u64,
    /// The newest list version that may be active.
    pub started_version: u64,
    /// The opt-outs that are never removed.
    pub permanent: Vec<u64>,
    /// The removed opt-outs, in the order of their acknowledgment.
    pub removed: Vec<(Instant, u64)>,
}

/// Returns the number with this index. Consecutive indexes are scattered over all shards.
pub fn number(index: u64) -> PhoneNumber {
    let value = Permutation::new(1, INDEXES).permute(index);
    let (area, exchange, line) = (value / 10_000 / EXCHANGES, value / 10_000 % EXCHANGES, value % 10_000);
    let (area, exchange) = (u64::from(AREAS.start) + area, 212 + exchange / 88 * 100 + exchange % 88);
    PhoneNumber::from_u64_strict(10_000_000_000 + area * 10_000_000 + exchange * 10_000 + line)
        .expect("all area codes and exchanges are valid")
}

/// Returns the numbers of a list version.
pub fn list_contents(version: u64) -> ListContents {
    let mut numbers: ListContents = listed_indexes(version).map(|index| number(index).to_u64()).collect();
    numbers.sort_unstable();
    numbers
}

fn listed_indexes(version: u64) -> Range<u64> {
    version * REPLACED_PER_VERSION..version * REPLACED_PER_VERSION + LIST_SIZE
}

/// Fails unless a single one of `versions` explains all CLEAR and LISTED verdicts of one response.
pub fn verify(versions: RangeInclusive<u64>, results: &[(Probe, Verdict)]) -> Result<()> {
    let mismatch = |version| results.iter().find(|(probe, verdict)| probe.contradicts(version, *verdict));
    ensure!(
        versions.clone().any(|version| mismatch(version).is_none()),
        "wrong verdict with list versions {versions:?}: {:?}",
        mismatch(*versions.end())
    );
    Ok(())
}

// === impl Probe ===

impl Probe {
    pub fn number(self) -> PhoneNumber {
        let (Probe::List(index) | Probe::OptedOut(index) | Probe::Removed(index)) = self;
        number(index)
    }

    fn contradicts(self, version: u64, verdict: Verdict) -> bool {
        let is_listed = match self {
            Probe::List(index) => listed_indexes(version).contains(&index),
            Probe::OptedOut(_) => true,
            Probe::Removed(_) => false,
        };
        verdict == if is_listed { Verdict::Clear } else { Verdict::Listed }
    }
}

// === impl Model ===

impl Model {
    /// Picks a number: 10% opted out, 10% removed, and the others from a range that is twice the size of the list and
    /// includes the numbers that the last import dropped.
    pub fn pick(&self, random: &mut Random, now: Instant) -> Probe {
        let settled = self.removed.partition_point(|(removed_at, _)| *removed_at + REMOVAL_GRACE <= now);
        match random.below(10) {
            0 if !self.permanent.is_empty() => {
                Probe::OptedOut(self.permanent[random.below(self.permanent.len() as u64) as usize])
            }
            1 if settled > 0 => Probe::Removed(self.removed[random.below(settled as u64) as usize].1),
            _ => {
                let first = listed_indexes(self.acknowledged_version.saturating_sub(1)).start;
                Probe::List(first + random.below(2 * LIST_SIZE))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn response_must_match_one_possible_version() {
        let (dropped, added) = (Probe::List(0), Probe::List(LIST_SIZE));
        let old = [(dropped, Verdict::Listed), (added, Verdict::Clear)];
        assert!(verify(0..=1, &old).is_ok());
        assert!(verify(1..=1, &old).is_err());
        assert!(verify(0..=1, &[(dropped, Verdict::Listed), (added, Verdict::Listed)]).is_err());
    }

    #[test]
    fn lost_opt_out_and_lost_removal_are_wrong() {
        let index = OPT_OUT_INDEXES.start;
        assert!(verify(0..=0, &[(Probe::OptedOut(index), Verdict::Clear)]).is_err());
        assert!(verify(0..=0, &[(Probe::Removed(index), Verdict::Listed)]).is_err());
    }
}
