//! Storage of a shard's event feeds ([`dnc_core::shard::feed`]). Events are numbered consecutively. Each entry contains one
//! command's events and is keyed by the position of the last one.

use std::ops::ControlFlow;

use dnc_consensus::{ApplyTransaction, Keyspace};
use dnc_core::base::ids::TenantId;
use dnc_core::codec;
use dnc_core::number::PhoneNumber;
use dnc_core::shard::feed::{FeedEntry, FeedPage, RETENTION_MS, Topic};
use serde::{Deserialize, Serialize};

use super::loaded::LoadedState;
use super::records::read_or_default;
use super::{ShardError, keys, scan_from};

/// A page ends once it has this many events.
const MAX_PAGE_EVENTS: u64 = 1_000;
/// Maximum entries that one command deletes because of their age, so that neither a long pause nor one wrong clock
/// deletes many at a time.
const MAX_EXPIRED_PER_APPEND: usize = 16;

/// The position range and size of a feed.
#[derive(Default, Serialize, Deserialize)]
struct Extent {
    /// Scans start here, to skip the tombstones of deleted entries.
    #[serde(rename = "begin")]
    start: u64,
    end: u64,
    bytes: u64,
    /// The time of the oldest entry. While it is recent and the feed is within its size limit, an append reads no
    /// entries.
    oldest_ms: u64,
}

/// The part of an entry that is needed to decide whether it has expired.
#[derive(Deserialize)]
struct EntryTimestamp {
    at_ms: u64,
}

/// Appends an entry, and deletes the oldest ones that exceed `max_bytes` or the retention period.
pub fn append(
    tx: &mut ApplyTransaction<'_>,
    topic: Topic,
    entry: &FeedEntry,
    max_bytes: u64,
) -> Result<(), ShardError> {
    let events = entry.event_count();
    if events == 0 {
        return Ok(());
    }
    let mut extent: Extent = read_or_default(tx.state(), &keys::feed_extent(topic))?;
    let value = codec::encode(entry);
    (extent.end, extent.bytes) = (extent.end + events, extent.bytes + value.len() as u64);
    let is_old = |at_ms: u64| at_ms.saturating_add(RETENTION_MS) < entry.at_ms;
    let mut evicted = Vec::new();
    if extent.bytes > max_bytes || is_old(extent.oldest_ms) {
        extent.oldest_ms = entry.at_ms;
        scan_from(tx.state(), &keys::feed(topic), &keys::feed_entry(topic, extent.start + 1), |key, value| {
            let EntryTimestamp { at_ms } = codec::decode(value)?;
            if extent.bytes <= max_bytes && (!is_old(at_ms) || evicted.len() >= MAX_EXPIRED_PER_APPEND) {
                extent.oldest_ms = at_ms;
                return Ok(ControlFlow::Break(()));
            }
            extent.start = keys::parse_feed_entry(key)?;
            extent.bytes = extent.bytes.checked_sub(value.len() as u64).ok_or(ShardError::Inconsistent)?;
            evicted.push(key.to_vec());
            Ok(ControlFlow::Continue(()))
        })?;
    }
    evicted.iter().for_each(|key| tx.delete(key));
    tx.put(&keys::feed_entry(topic, extent.end), &value);
    tx.put(&keys::feed_extent(topic), &codec::encode(&extent));
    Ok(())
}

/// Returns the entries after position `after`. If it is `None`, returns only the feed's range. `barrier_revision`, the
/// shard's minimum catalog revision, is only copied into the page.
pub fn page(state: &Keyspace, topic: Topic, after: Option<u64>, barrier_revision: u64) -> Result<FeedPage, ShardError> {
    let Extent { start, end, .. } = read_or_default(state, &keys::feed_extent(topic))?;
    let mut page = FeedPage { start, end, entries: Vec::new(), barrier_revision };
    let Some(after) = after.map(|after| after.max(start)).filter(|after| *after < end) else { return Ok(page) };
    scan_from(state, &keys::feed(topic), &keys::feed_entry(topic, after + 1), |key, value| {
        let (position, entry): (u64, FeedEntry) = (keys::parse_feed_entry(key)?, codec::decode(value)?);
        // Entries may be appended and deleted during the scan.
        let entry_start = position.checked_sub(entry.event_count()).ok_or(ShardError::Inconsistent)?;
        if page.entries.is_empty() && entry_start > after {
            page.start = entry_start;
        }
        page.end = page.end.max(position);
        page.entries.push((position, entry));
        Ok(if position >= end || position - after >= MAX_PAGE_EVENTS {
            ControlFlow::Break(())
        } else {
            ControlFlow::Continue(())
        })
    })?;
    Ok(page)
}

/// Returns a number's opt-out events up to `through`, which is the position of a new opt-out's feed entry. Decodes only
/// entries that contain the number's encoded bytes (without the codec's version byte).
pub fn events_for_number(
    loaded: &LoadedState,
    tenant: TenantId,
    number: PhoneNumber,
    through: u64,
) -> Result<FeedPage, ShardError> {
    let (state, topic) = (&loaded.state, Topic::OptOuts);
    let Extent { start, end, .. } = read_or_default(state, &keys::feed_extent(topic))?;
    // A number's first opt-out has no earlier events. A concurrently removed entry enters the Bloom filter of ended
    // entries before it leaves the index.
    let is_first = loaded.suppression_keys(number, tenant, None).len() == 1 && !loaded.may_have_ended_entries(number);
    let (encoded, mut entries) = (codec::encode(&number), Vec::new());
    let finder = memchr::memmem::Finder::new(&encoded[1..]);
    let first = if is_first { through } else { start + 1 };
    scan_from(state, &keys::feed(topic), &keys::feed_entry(topic, first), |key, value| {
        let position = keys::parse_feed_entry(key)?;
        if position > through {
            return Ok(ControlFlow::Break(()));
        }
        if finder.find(value).is_some() {
            entries.extend(codec::decode::<FeedEntry>(value)?.events_for_number(position, tenant, number));
        }
        if entries.len() as u64 > MAX_PAGE_EVENTS {
            Err(ShardError::TooManyEvents(MAX_PAGE_EVENTS))
        } else {
            Ok(ControlFlow::Continue(()))
        }
    })?;
    Ok(FeedPage { start, end, entries, barrier_revision: 0 })
}
