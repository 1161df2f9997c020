//! The SplitMix64 generator (Steele, Lea, Flood 2014). It is small, fast and portable, so a run can be reproduced from
//! its seed.

/// A stream of pseudo-random values.
#[derive(Clone, Debug)]
pub struct Random(u64);

const STEP: u64 = 0x9E37_79B9_7F4A_7C15;

/// SplitMix64's finalizer: a bijection of `u64` that mixes all bits.
pub fn mix(value: u64) -> u64 {
    let value = (value ^ value >> 30).wrapping_mul(0xBF58_476D_1CE4_E5B9);
    let value = (value ^ value >> 27).wrapping_mul(0x94D0_49BB_1331_11EB);
    value ^ value >> 31
}

impl Random {
    pub fn new(seed: u64) -> Self {
        Self(seed)
    }

    /// Derives a separate stream for one of several workers that share a seed.
    pub fn for_worker(seed: u64, worker: u64) -> Self {
        Self(mix(seed ^ mix(worker.wrapping_add(1))))
    }

    /// Returns the next 64 pseudorandom bits.
    #[allow(clippy::should_implement_trait, reason = "the stream is infinite, so this returns no Option")]
    pub fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(STEP);
        mix(self.0)
    }

    /// A value below `limit`. (The bias is below `limit / 2^64`.)
    pub fn below(&mut self, limit: u64) -> u64 {
        ((u128::from(self.next()) * u128::from(limit)) >> 64) as u64
    }

    /// Returns `true` with the given probability.
    pub fn chance(&mut self, probability: f64) -> bool {
        // Use 53 bits, the most that an `f64` represents exactly.
        ((self.next() >> 11) as f64) < probability * (1_u64 << 53) as f64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn matches_splitmix64_reference() {
        // The first values of seed 1234567, as published with the reference implementation.
        let mut rng = Random::new(1_234_567);
        let first: Vec<u64> = (0..3).map(|_| rng.next()).collect();
        assert_eq!(first, [6_457_827_717_110_365_317, 3_203_168_211_198_807_973, 9_817_491_932_198_370_423]);
    }

    #[test]
    fn chance_matches_probability() {
        let mut rng = Random::new(1);
        let hits = (0..100_000).filter(|_| rng.chance(0.25)).count();
        assert!((24_000..26_000).contains(&hits), "{hits}");
        assert!((0..1_000).all(|_| rng.chance(1.0)));
        assert!(!(0..1_000).any(|_| rng.chance(0.0)));
        assert!((0..1_000).all(|_| rng.below(10) < 10));
    }
}
