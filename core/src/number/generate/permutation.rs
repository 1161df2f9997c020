//! A keyed pseudorandom permutation of `0..size` that needs no lookup table.

use super::random::mix;

/// Permutes `0..size` with a 4-round Feistel network over the smallest even number of bits that covers the range. An
/// out-of-range result is fed through the network again (cycle walking, Black and Rogaway 2002).
#[derive(Clone, Debug)]
pub struct Permutation {
    size: u64,
    /// The width of each Feistel half.
    half_bits: u32,
    mask: u64,
    keys: [u64; 4],
}

// === impl Permutation ===

impl Permutation {
    /// Creates a permutation of `size` elements (1 to 2^62). Round `i` uses the key `mix(key + i)`.
    pub fn new(key: u64, size: u64) -> Self {
        debug_assert!((1..=1 << 62).contains(&size));
        let bits = u64::BITS - (size - 1).leading_zeros();
        let half_bits = bits.div_ceil(2).max(1);
        let keys = [0, 1, 2, 3].map(|round| mix(key.wrapping_add(round)));
        Self { size, half_bits, mask: (1 << half_bits) - 1, keys }
    }

    /// Maps `rank` to its permuted value. Both are in `0..size`.
    #[inline]
    pub fn permute(&self, rank: u64) -> u64 {
        debug_assert!(rank < self.size);
        let mut value = self.feistel(rank);
        // This terminates: a cycle that starts inside the range must return to it.
        while value >= self.size {
            value = self.feistel(value);
        }
        value
    }

    #[inline]
    fn feistel(&self, value: u64) -> u64 {
        let (mut left, mut right) = (value >> self.half_bits, value & self.mask);
        for key in self.keys {
            // The high bits of a product are the best mixed.
            let round = (right ^ key).wrapping_mul(0x9E37_79B9_7F4A_7C15) >> (u64::BITS - self.half_bits);
            (left, right) = (right, left ^ round);
        }
        left << self.half_bits | right
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn permutation_is_bijective() {
        for size in [1, 2, 3, 1_000, 10_000, 70_001] {
            for key in 0..10 {
                let permutation = Permutation::new(key, size);
                let mut seen = vec![false; size as usize];
                for rank in 0..size {
                    let value = permutation.permute(rank) as usize;
                    assert!(!seen[value], "duplicate value {value} for size {size} and key {key}");
                    seen[value] = true;
                }
            }
        }
    }
}
