//! Block IDs and their mapping to shards.

use std::fmt;

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use super::LINES;
use crate::number::PhoneNumber;
use crate::number::area::Area;

/// Identifies a block of 10,000 phone numbers by their common prefix: 1201555 contains +1 201 555 0000 to 9999.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct BlockId(pub u64);

// === impl BlockId ===

impl BlockId {
    /// The shard that stores this block, in `0..shards`. Returns 0 if `shards` is 0.
    ///
    /// Computes `xxh3_64` of the ID's 8 little-endian bytes, modulo the shard count. This must never change: it
    /// determined where existing data is stored, so a change would lose that data.
    #[inline]
    pub fn shard(self, shards: u32) -> u32 {
        let hash = xxh3_64(&self.0.to_le_bytes());
        if shards.is_power_of_two() {
            // Mask instead of dividing: a division costs more than the rest of this function.
            return (hash & u64::from(shards - 1)) as u32;
        }
        // The remainder is below `shards`, so it fits.
        hash.checked_rem(u64::from(shards)).unwrap_or(0) as u32
    }

    /// The number in this block whose last 4 digits are `line`, or `None` if that is not a valid E.164 number.
    pub fn number(self, line: u16) -> Option<PhoneNumber> {
        if line >= LINES {
            return None;
        }
        let value = self.0.checked_mul(u64::from(LINES))?.checked_add(u64::from(line))?;
        PhoneNumber::from_u64(value).ok()
    }

    /// The area of this block's numbers, or `None` if no valid number has this prefix.
    pub fn area(self) -> Option<Area> {
        self.number(0).map(PhoneNumber::area)
    }
}

impl fmt::Display for BlockId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl fmt::Debug for BlockId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "BlockId({})", self.0)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// The block-to-shard mapping must never change. If this test fails, fix the code and not the test.
    #[test]
    fn shard_mapping_is_stable() {
        for (block, shard_of_16, shard_of_64, shard_of_1000) in GOLDEN {
            let id = BlockId(block);
            assert_eq!(
                (id.shard(16), id.shard(64), id.shard(1_000)),
                (shard_of_16, shard_of_64, shard_of_1000),
                "{id}"
            );
        }
    }

    const GOLDEN: [(u64, u32, u32, u32); 5] = [
        (0, 9, 25, 897),
        (1_201_555, 15, 63, 431),
        (1_416_555, 14, 30, 358),
        (651_234, 0, 48, 656),
        (u64::MAX, 3, 19, 627),
    ];

    #[test]
    fn zero_or_one_shard_maps_to_shard_zero() {
        assert_eq!(BlockId(1_201_555).shard(0), 0);
        assert_eq!(BlockId(1_201_555).shard(1), 0);
    }

    #[test]
    fn blocks_spread_evenly_over_shards() {
        let mut counts = [0_u32; 16];
        for block in 1_200_000..1_300_000 {
            counts[BlockId(block).shard(16) as usize] += 1;
        }
        assert!(counts.iter().all(|&count| (5_900..6_600).contains(&count)), "{counts:?}");
    }

    #[test]
    fn invalid_id_has_no_area() {
        assert_eq!(BlockId(1_201_555).area(), "201".parse().ok());
        assert_eq!(BlockId(651_234).area(), "+65".parse().ok());
        for id in [0, 1, 99, 120_155, 12_015_550, u64::MAX] {
            assert_eq!(BlockId(id).area(), None, "{id}");
        }
        assert_eq!(BlockId(1_201_555).number(10_000), None);
    }

    proptest! {
        #[test]
        fn shard_is_always_in_range(id in any::<u64>(), shards in 1_u32..) {
            prop_assert!(BlockId(id).shard(shards) < shards);
            let _ = BlockId(id).area();
        }
    }
}
