//! Cursor-based pagination for searches that span shards.

use std::time::Duration;

use dnc_cluster::SharedCluster;
use dnc_core::base::failure::InvalidField;
use dnc_core::base::ids::ShardId;
use dnc_core::codec;
use dnc_core::shard::query::MAX_PAGE_SIZE;
use serde::Serialize;
use tokio::time::Instant;

use super::Error;
use super::cursor::Cursor;
use super::merge::{ShardMerger, SortedSearch};

const DEFAULT_PAGE_SIZE: u32 = 100;

/// Consecutive numbers form blocks of this size, and each block belongs to one shard.
const BLOCK_SIZE: u64 = 10_000;

/// The pagination parameters of a search request.
pub struct PageRequest<'a> {
    page_size: usize,
    /// The cursor from the previous page, or empty for the first page.
    cursor: &'a str,
    deadline: Instant,
}

/// A page of results and the cursor for the next page, which is empty on the last page.
pub type ResultPage<T> = (Vec<T>, String);

// === impl PageRequest ===

impl<'a> PageRequest<'a> {
    /// Validates the page size. A `limit` of 0 selects the default.
    pub fn new(limit: u32, cursor: &'a str, timeout: Duration) -> Result<Self, InvalidField> {
        let page_size = match limit {
            0 => DEFAULT_PAGE_SIZE as usize,
            limit if limit <= MAX_PAGE_SIZE => limit as usize,
            _ => return Err(InvalidField::new("limit", format!("must be 1 to {MAX_PAGE_SIZE}"))),
        };
        Ok(Self { page_size, cursor, deadline: Instant::now() + timeout })
    }

    /// Fills a page by running `searches` in order, each on its own shards. The returned cursor is signed with the
    /// cluster's HMAC key (`log_key`), and is valid only for requests with the same `criteria`.
    pub async fn fetch<S: SortedSearch>(
        self,
        cluster: &SharedCluster,
        criteria: &impl Serialize,
        searches: Vec<(S, Vec<ShardId>)>,
    ) -> Result<ResultPage<S::Item>, Error> {
        let key = cluster.snapshot().catalog.bootstrap.as_ref().ok_or(Error::NotReady)?.log_key;
        let criteria = codec::encode(criteria);
        let resume_from = match self.cursor {
            "" => None,
            text => Some(Cursor::decode(text, &key, &criteria)?),
        };
        let first_range = resume_from.as_ref().map_or(0, |cursor| usize::from(cursor.range_index));
        let mut page = Vec::new();
        let mut last: Option<Cursor> = None;
        for (index, (search, shards)) in searches.into_iter().enumerate().skip(first_range) {
            let after = resume_from.as_ref().filter(|_| index == first_range).map(|cursor| cursor.sort_key.clone());
            // Fetch one extra entry to detect whether there is a next page.
            let needed = self.page_size + 1 - page.len();
            let timeout = self.deadline.saturating_duration_since(Instant::now());
            let mut merger =
                ShardMerger::new(cluster.clone(), search, after, shards, needed, timeout, Some(self.deadline));
            while let Some(entry) = merger.next().await? {
                if page.len() == self.page_size {
                    return Ok((page, last.map_or_else(String::new, |last| last.encode(&key, &criteria))));
                }
                let range_index = u8::try_from(index).map_err(|_| Error::Unexpected)?;
                last = Some(Cursor { range_index, sort_key: S::sort_key(&entry).clone() });
                page.push(entry);
            }
        }
        Ok((page, String::new()))
    }
}

/// Returns the shards that can contain numbers in `first..=last`.
pub fn shards_for_range(first: u64, last: u64, shard_count: u32) -> Vec<ShardId> {
    let blocks = first / BLOCK_SIZE..=last / BLOCK_SIZE;
    if blocks.end() - blocks.start() < u64::from(shard_count) {
        let mut shards: Vec<ShardId> =
            blocks.map(|block| ShardId(dnc_core::number::block::BlockId(block).shard(shard_count))).collect();
        shards.sort_unstable();
        shards.dedup();
        return shards;
    }
    (0..shard_count).map(ShardId).collect()
}
