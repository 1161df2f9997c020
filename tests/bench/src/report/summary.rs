//! Reduces the rounds to medians and ratios.

use std::collections::HashMap;

use serde::Serialize;

use crate::measure::{Rate, median};
use crate::plan::{Load, TableCell};

/// The result of each load in each round.
pub type Samples = HashMap<Load, Vec<Rate>>;

/// The result of one workload on one setup.
#[derive(Serialize)]
pub struct Measurement {
    pub workload: &'static str,
    #[serde(skip)]
    pub title: &'static str,
    pub setup: &'static str,
    #[serde(flatten)]
    pub medians: Medians,
    pub comparisons: Vec<Comparison>,
}

/// The result of a reference load, and how the workload compares with it.
#[derive(Serialize)]
pub struct Comparison {
    pub with: String,
    /// Whether the reference is Redis or Valkey.
    #[serde(skip)]
    pub is_key_value: bool,
    #[serde(flatten)]
    pub medians: Medians,
    /// The median of the per-round ratios. The machine's speed changes less within a round than between rounds.
    pub ratio: f64,
    pub ratio_min: f64,
    pub ratio_max: f64,
}

/// Medians over all rounds.
#[derive(Serialize)]
pub struct Medians {
    pub numbers_per_second: f64,
    pub p50_us: f64,
    pub p99_us: f64,
}

// === impl Measurement ===

impl Measurement {
    /// Summarizes the rounds of a cell.
    pub fn for_cell(cell: &TableCell, samples: &Samples) -> Self {
        let measured = &samples[&cell.load];
        let compare = |(name, load): &(String, Load)| {
            let ratios = || {
                measured
                    .iter()
                    .zip(&samples[load])
                    .map(|(measured, reference)| measured.per_second / reference.per_second)
            };
            Comparison {
                with: name.clone(),
                is_key_value: matches!(load, Load::Redis(..)),
                medians: Medians::from_rates(&samples[load]),
                ratio: median(ratios()),
                ratio_min: ratios().fold(f64::INFINITY, f64::min),
                ratio_max: ratios().fold(0.0, f64::max),
            }
        };
        Self {
            workload: cell.workload.name,
            title: cell.workload.title,
            setup: cell.setup.name,
            medians: Medians::from_rates(measured),
            comparisons: cell.references.iter().map(compare).collect(),
        }
    }
}

// === impl Medians ===

impl Medians {
    fn from_rates(rates: &[Rate]) -> Self {
        let median_of = |field: fn(&Rate) -> f64| median(rates.iter().map(field));
        Self {
            numbers_per_second: median_of(|rate| rate.per_second),
            p50_us: median_of(|rate| rate.p50_us),
            p99_us: median_of(|rate| rate.p99_us),
        }
    }
}

#[cfg(test)]
pub mod tests {
    use super::*;
    use crate::plan::{loads, tests::cells_for_flags};

    /// The results of a command line, given the rates of each of its loads in each round.
    pub fn summarize(flags: &str, rates: &[&[f64]]) -> Vec<Measurement> {
        let cells = cells_for_flags(flags).unwrap();
        let rate = |per_second: &f64| Rate { per_second: *per_second, total_numbers: 0, p50_us: 1.0, p99_us: 2_000.0 };
        let rounds = rates.iter().map(|rounds| rounds.iter().map(rate).collect());
        let samples = loads(&cells).into_iter().zip(rounds).collect();
        cells.iter().map(|cell| Measurement::for_cell(cell, &samples)).collect()
    }

    #[test]
    fn rates_are_medians_and_ratios_are_taken_within_each_round() {
        let result = &summarize("--only rest_check", &[&[30.0, 10.0, 20.0], &[10.0, 2.0, 16.0]])[0];
        let nginx = &result.comparisons[0];
        assert_eq!((result.medians.numbers_per_second, nginx.medians.numbers_per_second), (20.0, 10.0));
        assert_eq!((nginx.ratio_min, nginx.ratio, nginx.ratio_max), (1.25, 3.0, 5.0));
    }
}
