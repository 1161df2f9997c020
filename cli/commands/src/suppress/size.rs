//! How much of a file goes into one request. A command costs a shard as much as a hundred entries in it, so parts are large.

use uuid::{Builder, Uuid};

/// Items under way at a time. A router whose bulks make way for single opt-outs still writes so many in time.
const UNDER_WAY: usize = 8_000;
/// Most bytes of text in an item of a large part: routers take 16 MiB in a request.
const ITEM_BYTES: usize = 2_000;
/// The second group of digits in the id of a load that has large parts.
const MARK: [u8; 2] = [0x70, 0x00];

/// How many items a part has. Frozen: which part a number is in names its entry when a load is repeated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PartSize {
    /// As release 0.1 cut every file.
    Small,
    /// Each of 16 shards gets one command that is nearly full.
    Large,
}

impl PartSize {
    /// That for items of so many bytes at most.
    pub fn fitting(longest: usize) -> Self {
        if longest <= ITEM_BYTES { Self::Large } else { Self::Small }
    }

    /// That of a load. Its id alone decides, so that it is cut as before by whoever repeats it.
    pub fn of(load: Uuid) -> Self {
        if load == Self::Large.load_id(load.into_bytes()) { Self::Large } else { Self::Small }
    }

    /// The id of a load with such parts, out of a hash.
    pub fn load_id(self, mut hash: [u8; 16]) -> Uuid {
        hash[4..6].copy_from_slice(&if self == Self::Large { MARK } else { [0; 2] });
        Builder::from_custom_bytes(hash).into_uuid()
    }

    pub fn items(self) -> usize {
        match self {
            Self::Small => 2_000,
            Self::Large => 7_000,
        }
    }

    /// Parts under way at a time.
    pub fn at_once(self) -> usize {
        UNDER_WAY / self.items()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_id_of_a_load_says_how_it_is_cut() {
        for (longest, items) in [(2_000, 7_000), (2_001, 2_000)] {
            assert_eq!(PartSize::of(PartSize::fitting(longest).load_id([7; 16])).items(), items);
        }
    }

    #[test]
    fn a_load_whose_id_somebody_else_made_is_cut_as_the_first_release_did() {
        for id in [Uuid::now_v7(), Uuid::nil(), Builder::from_custom_bytes([7; 16]).into_uuid()] {
            assert_eq!(PartSize::of(id).items(), 2_000);
        }
    }
}
