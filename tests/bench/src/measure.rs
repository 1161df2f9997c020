//! Throughput and latency statistics for a workload.

use std::time::Duration;

use anyhow::{Result, bail, ensure};
use dnc_load::{Tally, Window};

/// The throughput and latency of one workload in one round.
#[derive(Clone, Copy, Debug)]
pub struct Rate {
    /// Phone numbers checked per second.
    pub per_second: f64,
    /// All numbers checked, including those outside the measurement window.
    pub total_numbers: u64,
    /// Median request latency, in microseconds.
    pub p50_us: f64,
    /// 99th percentile request latency, in microseconds.
    pub p99_us: f64,
}

/// Returns a measurement window that starts after 10% of `length`, so that connections can warm up.
pub fn window(length: Duration) -> Window {
    Window::after(length / 10, length)
}

// === impl Rate ===

impl Rate {
    /// Combines the tallies of all connections. Fails if any of them recorded an error, or if no response arrived.
    pub fn from_tallies(window: Window, tallies: Vec<Tally>) -> Result<Self> {
        let mut sum = Tally::new(window);
        tallies.into_iter().for_each(|tally| sum.merge(tally));
        if let Some(error) = sum.first_error {
            bail!(error);
        }
        ensure!(sum.numbers > 0, "no response arrived in the measurement window");
        let latency_us = |quantile| sum.latency.value_at_quantile(quantile) as f64 / 1_000.0;
        let per_second = sum.numbers as f64 / window.length().as_secs_f64();
        Ok(Self { per_second, total_numbers: sum.total_numbers, p50_us: latency_us(0.5), p99_us: latency_us(0.99) })
    }
}

/// Returns the median, or NaN if there are no values. For an even count, it is the mean of the middle two.
pub fn median(values: impl IntoIterator<Item = f64>) -> f64 {
    let mut sorted: Vec<f64> = values.into_iter().collect();
    sorted.sort_by(f64::total_cmp);
    let middle = sorted.len() / 2;
    match sorted.len() {
        0 => f64::NAN,
        count if count % 2 == 1 => sorted[middle],
        _ => (sorted[middle - 1] + sorted[middle]) / 2.0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn median_of_odd_even_and_empty_inputs() {
        assert_eq!(median([3.0, 1.0, 2.0]), 2.0);
        assert_eq!(median([4.0, 1.0, 2.0, 3.0]), 2.5);
        assert!(median([]).is_nan());
    }
}
