//! The numbers that a scrub found callable, with the facts that a later check of them needs.

use std::collections::BTreeMap;

use dnc_core::base::failure::InvalidField;
use dnc_core::number::PhoneNumber;
use dnc_core::number::jurisdiction::Jurisdiction;
use dnc_core::policy::StateSet;
use dnc_proto::v1;

use crate::Scrub;
use crate::addresses::{PositionsByState, states_to_check};
use crate::batcher::MAX_BATCH_NUMBERS;
use crate::decision::{PhoneResult, is_blocked};

/// A scrub with more clean numbers does not keep them.
pub const MAX_CLEAN_NUMBERS: usize = 2_000_000;

/// Each list of numbers is valid, sorted and without duplicates.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct CleanNumbers {
    pub brand: String,
    pub campaign: String,
    pub call: v1::CallOptions,
    numbers: Vec<u64>,
    marked: Vec<u64>,
    addresses: BTreeMap<Jurisdiction, Vec<u64>>,
}

/// Collects the clean numbers of a scrub in progress.
#[derive(Default)]
pub(crate) struct CleanCollector(CleanNumbers);

impl CleanCollector {
    /// Adds the callable numbers of a row whose address is in `states`.
    pub fn add_row(&mut self, phones: &[PhoneResult<'_>], states: StateSet) {
        if self.is_over_limit() {
            return;
        }
        for number in phones.iter().filter(|phone| !is_blocked(phones, phone.column)).filter_map(|phone| phone.number) {
            self.0.numbers.push(number.to_u64());
            for state in states_to_check(states, number) {
                self.0.addresses.entry(state).or_default().push(number.to_u64());
            }
        }
    }

    pub fn add_marked(&mut self, numbers: &[u64]) {
        if !self.is_over_limit() {
            self.0.marked.extend(numbers);
        }
    }

    pub fn finish(self, scrub: &Scrub) -> Option<CleanNumbers> {
        let Scrub { brand, campaign, call, .. } = scrub.clone();
        (!self.is_over_limit()).then(|| CleanNumbers { brand, campaign, call, ..self.0 }.normalized())
    }

    fn is_over_limit(&self) -> bool {
        self.0.numbers.len().max(self.0.marked.len()) > MAX_CLEAN_NUMBERS
    }
}

impl CleanNumbers {
    /// The E.164 numbers, in ascending order.
    pub fn numbers(&self) -> &[u64] {
        &self.numbers
    }

    /// The same facts for some of the numbers.
    pub fn subset(&self, is_kept: impl Fn(u64) -> bool) -> Self {
        let kept = |numbers: &[u64]| Vec::from_iter(numbers.iter().copied().filter(|number| is_kept(*number)));
        self.with_lists(kept)
    }

    /// Splits the numbers into parts that fit in a request.
    pub fn batches(&self) -> impl Iterator<Item = Self> {
        self.numbers.chunks(MAX_BATCH_NUMBERS).map(|batch| {
            self.with_lists(|numbers| {
                let start = numbers.partition_point(|number| Some(number) < batch.first());
                numbers[start..numbers.partition_point(|number| Some(number) <= batch.last())].to_vec()
            })
        })
    }

    pub(crate) fn marked(&self) -> &[u64] {
        &self.marked
    }

    pub(crate) fn address_positions(&self) -> PositionsByState {
        let positions = |numbers: &[u64]| numbers.iter().filter_map(|it| self.numbers.binary_search(it).ok()).collect();
        self.addresses.iter().map(|(state, numbers)| (*state, positions(numbers))).collect()
    }

    fn with_lists(&self, select: impl Fn(&[u64]) -> Vec<u64>) -> Self {
        let addresses = self.addresses.iter().map(|(state, numbers)| (*state, select(numbers)));
        Self {
            brand: self.brand.clone(),
            campaign: self.campaign.clone(),
            call: self.call.clone(),
            numbers: select(&self.numbers),
            marked: select(&self.marked),
            addresses: addresses.filter(|(_, numbers)| !numbers.is_empty()).collect(),
        }
    }

    fn normalized(mut self) -> Self {
        for numbers in [&mut self.numbers, &mut self.marked].into_iter().chain(self.addresses.values_mut()) {
            numbers.sort_unstable();
            numbers.dedup();
        }
        for numbers in self.addresses.values_mut().chain([&mut self.marked]) {
            numbers.retain(|number| self.numbers.binary_search(number).is_ok());
        }
        self.addresses.retain(|_, numbers| !numbers.is_empty());
        self
    }
}

impl From<CleanNumbers> for v1::CleanNumbers {
    fn from(CleanNumbers { brand, campaign, call, numbers, marked, addresses }: CleanNumbers) -> Self {
        let addresses =
            addresses.into_iter().map(|(state, numbers)| v1::StateNumbers { state: state.to_string(), numbers });
        Self { brand, campaign, options: Some(call), numbers, marked, addresses: addresses.collect() }
    }
}

impl TryFrom<v1::CleanNumbers> for CleanNumbers {
    type Error = InvalidField;

    fn try_from(message: v1::CleanNumbers) -> Result<Self, InvalidField> {
        let v1::CleanNumbers { brand, campaign, options, numbers, marked, addresses: groups } = message;
        if numbers.len() > MAX_CLEAN_NUMBERS || numbers.iter().any(|it| PhoneNumber::from_u64(*it).is_err()) {
            return Err(InvalidField::new("numbers", format!("must be at most {MAX_CLEAN_NUMBERS} phone numbers")));
        }
        let mut addresses = BTreeMap::<Jurisdiction, Vec<u64>>::new();
        for v1::StateNumbers { state, numbers } in groups {
            let state = state.parse().map_err(|_| InvalidField::new("state", "must be a code such as US-TX"))?;
            addresses.entry(state).or_default().extend(numbers);
        }
        Ok(Self { brand, campaign, call: options.unwrap_or_default(), numbers, marked, addresses }.normalized())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_batch_has_the_addresses_and_marks_of_its_own_numbers() {
        let numbers = Vec::from_iter((0..=MAX_BATCH_NUMBERS as u64).rev().map(|line| 12_015_550_000 + line));
        let (last, first, stranger) = (numbers[0], numbers[MAX_BATCH_NUMBERS], 12_125_550_100);
        let addresses = vec![v1::StateNumbers { state: "US-TX".into(), numbers: vec![last, first, last, stranger] }];
        let message = v1::CleanNumbers { numbers, marked: vec![stranger, last], addresses, ..Default::default() };
        let batches = Vec::from_iter(CleanNumbers::try_from(message).unwrap().batches());
        let facts =
            |batch: &CleanNumbers| (batch.marked.clone(), Vec::from_iter(batch.address_positions().into_values()));
        assert_eq!(Vec::from_iter(batches.iter().map(facts)), [(vec![], vec![vec![0]]), (vec![last], vec![vec![0]])]);
        assert_eq!(batches[1].numbers, [last]);
    }
}
