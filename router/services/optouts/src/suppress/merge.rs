//! A k-way merge of sorted search results from several shards, fetching one page per shard at a time. Opt-outs are
//! ordered by an index, and exemptions by number.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};
use std::time::Duration;

use dnc_cluster::SharedCluster;
use dnc_core::base::ids::ShardId;
use dnc_core::shard::query::{
    ExemptionEntry, ExemptionSearch, MAX_PAGE_SIZE, QueryResponse, ShardQuery, SuppressionEntry, SuppressionSearch,
};
use futures::StreamExt;
use tokio::time::Instant;

use super::Error;

const MAX_CONCURRENT_QUERIES: usize = 16;

/// The maximum number of buffered entries, across all shards.
const MAX_READ_AHEAD: usize = 8_192;

/// A search whose results have the same sort order on every shard.
pub trait SortedSearch: Clone + Send + Sync + 'static {
    /// The type of one result.
    type Item: Send;

    /// Builds the query for up to `limit` entries after the sort key `after`, or from the start if it is `None`.
    fn page_query(&self, after: Option<Vec<u8>>, limit: u32) -> ShardQuery;

    /// Extracts the entries and whether the shard has more. Returns `None` for the wrong type of response.
    fn parse_response(response: QueryResponse) -> Option<(Vec<Self::Item>, bool)>;

    /// Returns the key by which results are ordered.
    fn sort_key(entry: &Self::Item) -> &Vec<u8>;
}

/// Yields the results of one search from several shards in sorted order.
pub struct ShardMerger<S: SortedSearch = SuppressionSearch> {
    cluster: SharedCluster,
    search: S,
    /// The number of entries requested from a shard per query.
    page_size: u32,
    /// The deadline for the whole search. If `None`, each round of queries gets `timeout`.
    deadline: Option<Instant>,
    timeout: Duration,
    cursors: Vec<ShardCursor<S::Item>>,
    /// A min-heap of the non-empty cursors, as (first sort key, cursor index).
    heads: BinaryHeap<Reverse<(Vec<u8>, usize)>>,
    /// The indexes of the cursors that are empty but whose shards may have more entries.
    to_refill: Vec<usize>,
}

/// One shard's buffered entries, and the key after which its next page starts.
struct ShardCursor<T> {
    shard: ShardId,
    entries: VecDeque<T>,
    after: Option<Vec<u8>>,
}

// === impl ShardMerger ===

impl<S: SortedSearch> ShardMerger<S> {
    /// Starts a merge after the sort key `after`. `expected` is roughly how many entries will be consumed.
    pub fn new(
        cluster: SharedCluster,
        search: S,
        after: Option<Vec<u8>>,
        shards: Vec<ShardId>,
        expected: usize,
        timeout: Duration,
        deadline: Option<Instant>,
    ) -> Self {
        let shard_count = shards.len().max(1);
        // Numbers are distributed by hash, so shards contribute about equally. Fetching twice the average share rarely
        // needs a second query.
        let share = (expected / shard_count * 2 + 8).min(MAX_READ_AHEAD / shard_count).max(1);
        let page_size = u32::try_from(share).unwrap_or(MAX_PAGE_SIZE).min(MAX_PAGE_SIZE);
        let cursors: Vec<_> = shards
            .into_iter()
            .map(|shard| ShardCursor { shard, entries: VecDeque::new(), after: after.clone() })
            .collect();
        let to_refill = (0..cursors.len()).collect();
        Self { cluster, search, page_size, deadline, timeout, cursors, heads: BinaryHeap::new(), to_refill }
    }

    /// Returns the next entry in sort order across all shards.
    pub async fn next(&mut self) -> Result<Option<S::Item>, Error> {
        self.refill().await?;
        let Some(Reverse((_, index))) = self.heads.pop() else {
            return Ok(None);
        };
        let cursor = &mut self.cursors[index];
        let entry = cursor.entries.pop_front().ok_or(Error::Unexpected)?;
        match cursor.entries.front() {
            Some(head) => self.heads.push(Reverse((S::sort_key(head).clone(), index))),
            None if cursor.after.is_some() => self.to_refill.push(index),
            None => {}
        }
        Ok(Some(entry))
    }

    /// Returns whether another entry exists, querying the shards if necessary.
    pub async fn has_more(&mut self) -> Result<bool, Error> {
        self.refill().await?;
        Ok(!self.heads.is_empty())
    }

    /// Fetches the next page for every empty cursor, because any of those shards could have the next entry.
    async fn refill(&mut self) -> Result<(), Error> {
        if self.to_refill.is_empty() {
            return Ok(());
        }
        let to_refill = std::mem::take(&mut self.to_refill);
        let queries: Vec<_> = to_refill
            .into_iter()
            .map(|index| {
                let cursor = &self.cursors[index];
                (index, cursor.shard, self.search.page_query(cursor.after.clone(), self.page_size))
            })
            .collect();
        let cluster = &self.cluster;
        let deadline = self.deadline.unwrap_or_else(|| Instant::now() + self.timeout);
        let mut responses = futures::stream::iter(queries)
            .map(|(index, shard, query)| async move { (index, cluster.query(shard, &query, deadline).await) })
            .buffer_unordered(MAX_CONCURRENT_QUERIES);
        while let Some((index, response)) = responses.next().await {
            let (entries, more) = S::parse_response(response?).ok_or(Error::Unexpected)?;
            let cursor = &mut self.cursors[index];
            let last = entries.last().map(|entry| S::sort_key(entry).clone());
            // Reject out-of-order results, which could cause skipped or duplicate entries.
            let is_sorted = entries.is_sorted_by(|previous, next| S::sort_key(previous) < S::sort_key(next));
            let follows_last_page = entries
                .first()
                .is_none_or(|first| cursor.after.as_ref().is_none_or(|after| after < S::sort_key(first)));
            if !is_sorted || !follows_last_page || (more && last.is_none()) {
                return Err(Error::Unexpected);
            }
            cursor.after = last.filter(|_| more);
            cursor.entries = entries.into();
            if let Some(head) = cursor.entries.front() {
                self.heads.push(Reverse((S::sort_key(head).clone(), index)));
            }
        }
        Ok(())
    }
}

// === impl SortedSearch ===

impl SortedSearch for SuppressionSearch {
    type Item = SuppressionEntry;

    fn page_query(&self, after: Option<Vec<u8>>, limit: u32) -> ShardQuery {
        ShardQuery::Search(SuppressionSearch { after, limit, ..self.clone() })
    }

    fn parse_response(response: QueryResponse) -> Option<(Vec<SuppressionEntry>, bool)> {
        if let QueryResponse::Entries { entries, more } = response { Some((entries, more)) } else { None }
    }

    fn sort_key(entry: &SuppressionEntry) -> &Vec<u8> {
        &entry.sort_key
    }
}

impl SortedSearch for ExemptionSearch {
    type Item = ExemptionEntry;

    fn page_query(&self, after: Option<Vec<u8>>, limit: u32) -> ShardQuery {
        ShardQuery::SearchExemptions(ExemptionSearch { after, limit, ..self.clone() })
    }

    fn parse_response(response: QueryResponse) -> Option<(Vec<ExemptionEntry>, bool)> {
        if let QueryResponse::FoundExemptions { found: entries, more } = response {
            Some((entries, more))
        } else {
            None
        }
    }

    fn sort_key(entry: &ExemptionEntry) -> &Vec<u8> {
        &entry.sort_key
    }
}
