//! How much of a file goes into one request. A command costs a shard as much as a hundred entries in it, so parts are large.

use uuid::{Builder, Uuid};

/// Items under way at a time. A router whose bulks make way for single opt-outs still writes so many in time.
const UNDER_WAY: usize = 8_000;
/// The second group of digits in the id of a load that has large parts.
const MARK: [u8; 2] = [0x70, 0x00];

/// Where a part ends. Frozen: which part a number is in names its entry when a load is repeated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PartSize {
    items: usize,
    bytes: usize,
}

impl PartSize {
    /// As release 0.1 cut every file.
    pub const SMALL: Self = Self { items: 2_000, bytes: usize::MAX };
    /// Each of 16 shards gets one command that is nearly full.
    pub const LARGE: Self = Self { items: 7_000, bytes: 4 << 20 };

    /// The id of a load that has large parts, out of a hash.
    pub fn large_id(mut hash: [u8; 16]) -> Uuid {
        hash[4..6].copy_from_slice(&MARK);
        Builder::from_custom_bytes(hash).into_uuid()
    }

    /// That of a load. Its id alone decides, so that it is cut as before by whoever repeats it.
    pub fn of(load: Uuid) -> Self {
        if load == Self::large_id(load.into_bytes()) { Self::LARGE } else { Self::SMALL }
    }

    /// Parts under way at a time.
    pub fn at_once(self) -> usize {
        UNDER_WAY / self.items
    }

    /// For one part: is told the bytes of each item, and says whether the part ends with that one.
    pub fn filling(self) -> impl FnMut(usize) -> bool {
        let (mut items, mut bytes) = (0, 0);
        move |more| {
            (items, bytes) = (items + 1, bytes + more);
            items >= self.items || bytes >= self.bytes
        }
    }

    /// The parts of items that are all at hand.
    pub fn cut<T>(self, mut items: &[T], bytes: impl Fn(&T) -> usize) -> impl Iterator<Item = &[T]> {
        std::iter::from_fn(move || {
            let last = items.iter().map(&bytes).position(self.filling()).or(items.len().checked_sub(1))?;
            items.split_off(..=last)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lengths(size: PartSize, items: usize, bytes: usize) -> Vec<usize> {
        size.cut(&vec![bytes; items], |bytes| *bytes).map(<[_]>::len).collect()
    }

    #[test]
    fn a_large_part_ends_by_its_items_or_its_bytes() {
        assert_eq!(lengths(PartSize::LARGE, 14_001, 50), [7_000, 7_000, 1]);
        assert_eq!(lengths(PartSize::LARGE, 2_048, 4_096), [1_024, 1_024]);
        assert_eq!(lengths(PartSize::LARGE, 2, 5 << 20), [1, 1]);
        assert_eq!(lengths(PartSize::LARGE, 0, 50), [0; 0]);
    }

    #[test]
    fn a_load_whose_id_somebody_else_made_is_cut_as_the_first_release_did() {
        for id in [Uuid::now_v7(), Uuid::nil(), Builder::from_custom_bytes([7; 16]).into_uuid()] {
            assert_eq!(lengths(PartSize::of(id), 4_001, 4_096), [2_000, 2_000, 1]);
        }
        assert_eq!(PartSize::of(PartSize::large_id([7; 16])), PartSize::LARGE);
    }
}
