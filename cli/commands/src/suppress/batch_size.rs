//! Chooses how many lines of an uploaded file go into one request. Batches are large, because a shard's overhead for
//! one Raft command equals the cost of about 100 entries in it.

use uuid::{Builder, Uuid};

/// A router can write this many items before the deadline, even while its bulk writes yield to single opt-outs.
const MAX_ITEMS_IN_FLIGHT: usize = 8_000;
/// The maximum size of an item in a large batch. Routers accept at most 16 MiB per request.
const MAX_ITEM_BYTES: usize = 2_000;
/// The second group of hex digits in the UUID of an upload that uses large batches.
const LARGE_BATCH_MARKER: [u8; 2] = [0x70, 0x00];

/// The number of items in a batch. The sizes must never change: when an upload is retried, a number's batch determines
/// the ID of its entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BatchSize {
    /// The size that release 0.1 used for every file.
    Small,
    /// With 16 shards, each gets one Raft command that is close to the limit of 500 entries.
    Large,
}

impl BatchSize {
    /// Chooses the size for items of up to `max_item_bytes`.
    pub fn for_item_bytes(max_item_bytes: usize) -> Self {
        if max_item_bytes <= MAX_ITEM_BYTES { Self::Large } else { Self::Small }
    }

    /// Returns an upload's batch size. It depends only on the ID, so that any client that retries the upload splits it
    /// the same way.
    pub fn from_upload_id(id: Uuid) -> Self {
        if id == Self::Large.upload_id(id.into_bytes()) { Self::Large } else { Self::Small }
    }

    /// Builds an upload ID from a hash, and encodes this size in it.
    pub fn upload_id(self, mut hash: [u8; 16]) -> Uuid {
        hash[4..6].copy_from_slice(&if self == Self::Large { LARGE_BATCH_MARKER } else { [0; 2] });
        Builder::from_custom_bytes(hash).into_uuid()
    }

    pub fn items(self) -> usize {
        match self {
            Self::Small => 2_000,
            Self::Large => 7_000,
        }
    }

    /// Returns how many batches may be in flight at a time.
    pub fn concurrency(self) -> usize {
        MAX_ITEMS_IN_FLIGHT / self.items()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn upload_id_encodes_the_batch_size() {
        for (max_item_bytes, items) in [(2_000, 7_000), (2_001, 2_000)] {
            assert_eq!(
                BatchSize::from_upload_id(BatchSize::for_item_bytes(max_item_bytes).upload_id([7; 16])).items(),
                items
            );
        }
    }

    #[test]
    fn unmarked_id_uses_small_batches() {
        for id in [Uuid::now_v7(), Uuid::nil(), Builder::from_custom_bytes([7; 16]).into_uuid()] {
            assert_eq!(BatchSize::from_upload_id(id).items(), 2_000);
        }
    }
}
