//! Encodes and decodes cursors. A cursor is an opaque string with a subscriber's position in each event feed, valid on
//! any router of the cluster.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use dnc_core::base::failure::InvalidField;
use dnc_core::catalog::Catalog;
use prost::encoding::{decode_varint, encode_varint};

use crate::Error;
use crate::feeds::Feed;

/// The first varint of every cursor.
const FORMAT_VERSION: u64 = 1;

/// A position in a feed. It includes the shard's generation, because a shard that was recovered without a quorum reuses
/// sequence numbers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct EventPosition {
    pub generation: u64,
    /// The number of events before this position. In the feed of list syncs, twice the catalog revision, because a sync
    /// produces up to 2 events.
    pub after: u64,
}

/// Returns the low 32 bits of the cluster ID, which are enough to detect a cursor from another cluster.
pub fn cluster_tag(catalog: &Catalog) -> u64 {
    catalog.bootstrap.as_ref().map_or(0, |config| (config.cluster & 0xffff_ffff) as u64)
}

/// Encodes one position per feed, in the order of [`Feed::all`].
pub fn encode(tag: u64, positions: impl IntoIterator<Item = EventPosition>) -> String {
    let mut bytes = Vec::with_capacity(96);
    let numbers = positions.into_iter().flat_map(|position| [position.generation, position.after]);
    [FORMAT_VERSION, tag].into_iter().chain(numbers).for_each(|number| encode_varint(number, &mut bytes));
    URL_SAFE_NO_PAD.encode(bytes)
}

/// Returns the cursor that precedes all events of the cluster.
pub fn earliest(catalog: &Catalog) -> String {
    encode(
        cluster_tag(catalog),
        Feed::all(catalog).map(|feed| EventPosition { generation: feed.generation(catalog), after: 0 }),
    )
}

/// Decodes a cursor into one position per feed. Fails if it is malformed or from another cluster.
pub fn decode(text: &str, catalog: &Catalog) -> Result<Vec<EventPosition>, Error> {
    let invalid = || InvalidField::new("cursor", "must be the complete cursor of an event");
    let bytes = URL_SAFE_NO_PAD.decode(text).map_err(|_| invalid())?;
    let (mut rest, mut numbers) = (bytes.as_slice(), Vec::new());
    while !rest.is_empty() {
        numbers.push(decode_varint(&mut rest).map_err(|_| invalid())?);
    }
    match numbers.as_chunks() {
        ([[FORMAT_VERSION, cursor_tag], _, ..], []) if *cursor_tag != cluster_tag(catalog) => Err(Error::ForeignCursor),
        ([[FORMAT_VERSION, _], positions @ ..], []) if positions.len() == Feed::all(catalog).count() => {
            Ok(positions.iter().map(|&[generation, after]| EventPosition { generation, after }).collect())
        }
        _ => Err(invalid().into()),
    }
}
