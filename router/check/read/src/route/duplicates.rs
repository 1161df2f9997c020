//! Deduplicates the phone numbers of a check that repeats one many times.
//!
//! A node returns a number's opt-outs and exemptions once for each occurrence. A placeholder number that fills a lead
//! file can have hundreds, from all tenants, and the response then takes too long or exceeds its size limit.

use dnc_core::number::PhoneNumber;
use foldhash::HashMap;

/// The fewest occurrences of one number that make it worth resending a check without duplicates.
pub const MIN_OCCURRENCES: usize = 32;

/// The numbers of a check, each once.
#[derive(Debug, PartialEq, Eq)]
pub struct DistinctNumbers {
    pub numbers: Vec<PhoneNumber>,
    /// For each number of the check, its index in `numbers`.
    pub indices: Vec<usize>,
}

/// Returns `None` unless some number occurs at least [`MIN_OCCURRENCES`] times.
pub fn distinct(all: &[PhoneNumber]) -> Option<DistinctNumbers> {
    let (mut seen, mut numbers, mut counts) = (HashMap::default(), Vec::new(), Vec::new());
    let index_of = |number: &PhoneNumber| {
        let index = *seen.entry(*number).or_insert_with(|| {
            numbers.push(*number);
            counts.push(0);
            numbers.len() - 1
        });
        counts[index] += 1;
        index
    };
    let indices = all.iter().map(index_of).collect();
    counts.iter().any(|count| *count >= MIN_OCCURRENCES).then_some(DistinctNumbers { numbers, indices })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deduplicates_only_if_a_number_occurs_many_times() {
        let number = |last: u64| PhoneNumber::from_u64(12_015_550_100 + last).expect("a number");
        let mut all: Vec<_> = (0..3 * (MIN_OCCURRENCES as u64 - 1)).map(|i| number(i % 3)).collect();
        assert_eq!(distinct(&all), None);
        all.extend([number(7), number(1)]);
        let result = distinct(&all).expect("one number occurs many times");
        assert_eq!(result.numbers, [0, 1, 2, 7].map(number));
        assert_eq!(result.indices.iter().map(|index| result.numbers[*index]).collect::<Vec<_>>(), all);
    }
}
