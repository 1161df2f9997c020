//! Decides whether a series of measurements grows without a bound. No I/O.

use crate::measure::median;

/// In a shorter run, warm-up cannot be distinguished from a leak.
pub const MIN_MINUTES: f64 = 60.0;

/// A minute of the run, and the value at that time.
pub type Point = (f64, f64);

/// What a series may do.
#[derive(Clone, Copy, Debug)]
pub enum Limit {
    /// Its [`sustained_growth`] is at most this much per minute.
    Growth(f64),
    /// It never exceeds this value.
    Ceiling(f64),
    /// It is only reported.
    Unlimited,
}

/// Returns the growth per minute that lasts to the end of the series, or `None` if there are too few points.
///
/// The first 25% of the points are warm-up. The others form 3 windows, and the result is the smaller of the 2 slopes
/// between their medians. A leak raises both slopes. A spike, a single step or a cache that fills up raises at most one.
pub fn sustained_growth(points: &[Point]) -> Option<f64> {
    let window = |quarter: usize| {
        let window = &points[points.len() * quarter / 4..points.len() * (quarter + 1) / 4];
        (median(window.iter().map(|point| point.0)), median(window.iter().map(|point| point.1)))
    };
    let slope = |from: Point, to: Point| (to.1 - from.1) / (to.0 - from.0);
    (points.len() >= 4).then(|| slope(window(1), window(2)).min(slope(window(2), window(3))))
}

impl Limit {
    pub fn is_exceeded_by(self, points: &[Point]) -> bool {
        match self {
            Limit::Growth(limit) => {
                points.last().is_some_and(|(minute, _)| *minute >= MIN_MINUTES)
                    && sustained_growth(points).is_some_and(|growth| growth > limit)
            }
            Limit::Ceiling(limit) => points.iter().any(|(_, value)| *value > limit),
            Limit::Unlimited => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn series(minutes: u32, value: impl Fn(f64) -> f64) -> Vec<Point> {
        (0..=minutes).map(f64::from).map(|minute| (minute, value(minute))).collect()
    }

    fn is_leak(minutes: u32, value: impl Fn(f64) -> f64) -> bool {
        Limit::Growth(0.1).is_exceeded_by(&series(minutes, value))
    }

    #[test]
    fn steady_and_stepwise_growth_are_leaks() {
        assert_eq!(sustained_growth(&series(120, |minute| 2.0 * minute)), Some(2.0));
        assert!(is_leak(120, |minute| (minute / 4.0).floor()));
        assert!(is_leak(120, |minute| 0.2 * minute + minute % 10.0));
    }

    #[test]
    fn warm_up_single_step_and_sawtooth_are_not_leaks() {
        assert!(!is_leak(120, |minute| 3.0 * minute.min(70.0)));
        assert!(!is_leak(120, |minute| if minute > 80.0 { 500.0 } else { 100.0 }));
        assert!(!is_leak(120, |minute| minute % 13.0));
    }

    #[test]
    fn short_run_is_evaluated_only_against_ceilings() {
        assert!(!is_leak(10, |minute| 3.0 * minute));
        assert!(Limit::Ceiling(29.0).is_exceeded_by(&series(10, |minute| 3.0 * minute)));
        assert_eq!(sustained_growth(&[]), None);
    }
}
