//! A page of what a search finds, and the cursor for the next one.

use std::time::Duration;

use dnc_cluster::SharedCluster;
use dnc_core::codec;
use dnc_core::failure::Invalid;
use dnc_core::ids::ShardId;
use dnc_core::query::MAX_PAGE;
use serde::Serialize;
use tokio::time::Instant;

use super::Error;
use super::cursor::Cursor;
use super::walk::{Listing, Walk};

/// Entries in a page where the caller does not say how many.
const USUAL_PAGE: u32 = 100;

/// Numbers in one block: what lies in one block lies in one shard.
const BLOCK: u64 = 10_000;

/// How much of what is found is asked for.
pub struct PageRequest<'a> {
    /// Entries in the page.
    wanted: usize,
    /// Where to go on.
    cursor: &'a str,
    /// When the answer must be here.
    deadline: Instant,
}

/// What is found, and the cursor for the next page; empty if there is none.
pub type Found<F> = (Vec<F>, String);

// === impl PageRequest ===

impl<'a> PageRequest<'a> {
    /// A page as a request asks for it, answered in this time.
    pub fn new(limit: u32, cursor: &'a str, time: Duration) -> Result<Self, Invalid> {
        let wanted = match limit {
            0 => USUAL_PAGE as usize,
            limit if limit <= MAX_PAGE => limit as usize,
            _ => return Err(Invalid::new("limit", format!("must be 1 to {MAX_PAGE}"))),
        };
        Ok(Self { wanted, cursor, deadline: Instant::now() + time })
    }

    /// The page out of these searches, one after the other, each with the shards that can answer it. The cursor is good
    /// for searches that are `about` the same.
    pub async fn find<L: Listing>(
        self,
        cluster: &SharedCluster,
        about: &impl Serialize,
        searches: Vec<(L, Vec<ShardId>)>,
    ) -> Result<Found<L::Found>, Error> {
        let key = cluster.known().catalog.founding.as_ref().ok_or(Error::NotReady)?.log_key;
        let about = codec::encode(about);
        let from = match self.cursor {
            "" => None,
            text => Some(Cursor::read(text, &key, &about)?),
        };
        let first = from.as_ref().map_or(0, |cursor| usize::from(cursor.range));
        let mut page = Vec::new();
        let mut last: Option<Cursor> = None;
        for (at, (search, shards)) in searches.into_iter().enumerate().skip(first) {
            let after = from.as_ref().filter(|_| at == first).map(|cursor| cursor.place.clone());
            // One more than wanted tells whether there is a next page.
            let missing = self.wanted + 1 - page.len();
            let time = self.deadline.saturating_duration_since(Instant::now());
            let mut walk = Walk::new(cluster.clone(), search, after, shards, missing, time, Some(self.deadline));
            while let Some(found) = walk.next().await? {
                if page.len() == self.wanted {
                    return Ok((page, last.map_or_else(String::new, |last| last.write(&key, &about))));
                }
                let range = u8::try_from(at).map_err(|_| Error::Unexpected)?;
                last = Some(Cursor { range, place: L::place(&found).clone() });
                page.push(found);
            }
        }
        Ok((page, String::new()))
    }
}

/// The shards that can hold numbers from one to another, of so many.
pub fn shards_of(first: u64, last: u64, count: u32) -> Vec<ShardId> {
    let blocks = first / BLOCK..=last / BLOCK;
    if blocks.end() - blocks.start() < u64::from(count) {
        let mut some: Vec<ShardId> =
            blocks.map(|block| ShardId(dnc_core::block::BlockId(block).shard(count))).collect();
        some.sort_unstable();
        some.dedup();
        return some;
    }
    (0..count).map(ShardId).collect()
}
