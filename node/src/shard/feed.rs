//! The feeds of a shard ([`dnc_core::feed`]).

use std::ops::ControlFlow;

use dnc_consensus::{Keyspace, Transition};
use dnc_core::codec;
use dnc_core::feed::{FeedEntry, FeedPage, KEEP_MS, Topic};
use dnc_core::ids::TenantId;
use dnc_core::number::PhoneNumber;
use serde::{Deserialize, Serialize};

use super::loaded::Loaded;
use super::records::read_or_default;
use super::{ShardError, keys, scan_from};

/// Events after which a page ends.
const PAGE: u64 = 1_000;
/// Entries that one command deletes for their age: neither a long pause nor one wrong clock takes much at once.
const AGED: usize = 16;

/// How far a feed reaches.
#[derive(Default, Serialize, Deserialize)]
struct Extent {
    /// Reading starts here, behind the tombstones.
    begin: u64,
    end: u64,
    bytes: u64,
    /// The time of the oldest entry: while that is recent and there is room, none is read.
    oldest_ms: u64,
}

/// As much of an entry as says whether it stays.
#[derive(Deserialize)]
struct Dated {
    at_ms: u64,
}

/// Adds an entry, and deletes the oldest ones that are beyond `room` or their time.
pub fn append(tx: &mut Transition<'_>, topic: Topic, entry: &FeedEntry, room: u64) -> Result<(), ShardError> {
    let events = entry.events();
    if events == 0 {
        return Ok(());
    }
    let mut extent: Extent = read_or_default(tx.state(), &keys::feed_extent(topic))?;
    let value = codec::encode(entry);
    (extent.end, extent.bytes) = (extent.end + events, extent.bytes + value.len() as u64);
    let is_old = |at_ms: u64| at_ms.saturating_add(KEEP_MS) < entry.at_ms;
    let mut gone = Vec::new();
    if extent.bytes > room || is_old(extent.oldest_ms) {
        extent.oldest_ms = entry.at_ms;
        scan_from(tx.state(), &keys::feed(topic), &keys::feed_entry(topic, extent.begin + 1), |key, value| {
            let Dated { at_ms } = codec::decode(value)?;
            if extent.bytes <= room && (!is_old(at_ms) || gone.len() >= AGED) {
                extent.oldest_ms = at_ms;
                return Ok(ControlFlow::Break(()));
            }
            extent.begin = keys::parse_feed_entry(key)?;
            extent.bytes = extent.bytes.checked_sub(value.len() as u64).ok_or(ShardError::Index)?;
            gone.push(key.to_vec());
            Ok(ControlFlow::Continue(()))
        })?;
    }
    gone.iter().for_each(|key| tx.delete(key));
    tx.put(&keys::feed_entry(topic, extent.end), &value);
    tx.put(&keys::feed_extent(topic), &codec::encode(&extent));
    Ok(())
}

/// The entries behind a place; without one, only how far the feed reaches.
pub fn page(state: &Keyspace, topic: Topic, after: Option<u64>, barrier: u64) -> Result<FeedPage, ShardError> {
    let Extent { begin, end, .. } = read_or_default(state, &keys::feed_extent(topic))?;
    let mut page = FeedPage { begin, end, entries: Vec::new(), barrier };
    let Some(after) = after.map(|after| after.max(begin)).filter(|after| *after < end) else { return Ok(page) };
    scan_from(state, &keys::feed(topic), &keys::feed_entry(topic, after + 1), |key, value| {
        let (place, entry): (u64, FeedEntry) = (keys::parse_feed_entry(key)?, codec::decode(value)?);
        // The feed goes on while it is read, at both ends.
        let before = place.checked_sub(entry.events()).ok_or(ShardError::Index)?;
        if page.entries.is_empty() && before > after {
            page.begin = before;
        }
        page.end = page.end.max(place);
        page.entries.push((place, entry));
        Ok(if place >= end || place - after >= PAGE { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
    })?;
    Ok(page)
}

/// A number's opt-out events up to a position, where the entry of a new opt-out ends.
pub fn of_number(loaded: &Loaded, tenant: TenantId, number: PhoneNumber, through: u64) -> Result<FeedPage, ShardError> {
    let (state, topic) = (&loaded.state, Topic::OptOuts);
    let Extent { begin, end, .. } = read_or_default(state, &keys::feed_extent(topic))?;
    // A number's first opt-out has no earlier events. An entry that is removed meanwhile is in the filter before it leaves the index.
    let is_first = loaded.suppressions(number, tenant, None).len() == 1 && !loaded.may_have_past(number);
    let (encoded, mut entries) = (codec::encode(&number), Vec::new());
    let finder = memchr::memmem::Finder::new(&encoded[1..]);
    let first = if is_first { through } else { begin + 1 };
    scan_from(state, &keys::feed(topic), &keys::feed_entry(topic, first), |key, value| {
        let position = keys::parse_feed_entry(key)?;
        if position > through {
            return Ok(ControlFlow::Break(()));
        }
        if finder.find(value).is_some() {
            entries.extend(codec::decode::<FeedEntry>(value)?.of_number(position, tenant, number));
        }
        if entries.len() as u64 > PAGE {
            Err(ShardError::TooMuch(entries.len()))
        } else {
            Ok(ControlFlow::Continue(()))
        }
    })?;
    Ok(FeedPage { begin, end, entries, barrier: 0 })
}
