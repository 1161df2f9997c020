//! What several shards hold in one order, a page of each shard at a time: suppressions by an index, exemptions by number.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};
use std::time::Duration;

use dnc_cluster::SharedCluster;
use dnc_core::ids::ShardId;
use dnc_core::query::{Entry, ExemptionSearch, FoundExemption, MAX_PAGE, Search, ShardAnswer, ShardQuery};
use futures::StreamExt;
use tokio::time::Instant;

use super::Error;

/// Shards that are asked at once.
const AT_ONCE: usize = 16;

/// Entries of all shards together that are read ahead, at most.
const READ_AHEAD: usize = 8_192;

/// A search that every shard answers in the same order.
pub trait Listing: Clone + Send + Sync + 'static {
    /// What it finds.
    type Found: Send;

    /// The question for so many behind this place, or from the beginning.
    fn question(&self, after: Option<Vec<u8>>, limit: u32) -> ShardQuery;

    /// What a shard found, and whether there is more.
    fn answer(answer: ShardAnswer) -> Option<(Vec<Self::Found>, bool)>;

    /// Where it stands in the order.
    fn place(found: &Self::Found) -> &Vec<u8>;
}

/// Walks the shards' answers to one search.
pub struct Walk<L: Listing = Search> {
    cluster: SharedCluster,
    search: L,
    /// Entries that a shard is asked for at a time.
    page: u32,
    /// When the last answer must be here; none gives each of them `limit`.
    deadline: Option<Instant>,
    limit: Duration,
    cursors: Vec<ShardCursor<L::Found>>,
    /// The cursors that have an entry, by the place of their first.
    heads: BinaryHeap<Reverse<(Vec<u8>, usize)>>,
    /// The cursors that have none now but may have more.
    empty: Vec<usize>,
}

/// One shard's part.
struct ShardCursor<F> {
    shard: ShardId,
    entries: VecDeque<F>,
    after: Option<Vec<u8>>,
}

// === impl Walk ===

impl<L: Listing> Walk<L> {
    /// Walks what these shards answer to a search behind this place, of which about `wanted` entries will be taken.
    pub fn new(
        cluster: SharedCluster,
        search: L,
        after: Option<Vec<u8>>,
        shards: Vec<ShardId>,
        wanted: usize,
        limit: Duration,
        deadline: Option<Instant>,
    ) -> Self {
        let count = shards.len().max(1);
        // Numbers are spread by hash, so a shard's share of a page is about even; twice that seldom needs a second question.
        let share = (wanted / count * 2 + 8).min(READ_AHEAD / count).max(1);
        let page = u32::try_from(share).unwrap_or(MAX_PAGE).min(MAX_PAGE);
        let cursors: Vec<_> = shards
            .into_iter()
            .map(|shard| ShardCursor { shard, entries: VecDeque::new(), after: after.clone() })
            .collect();
        let empty = (0..cursors.len()).collect();
        Self { cluster, search, page, deadline, limit, cursors, heads: BinaryHeap::new(), empty }
    }

    /// The next entry of all shards together.
    pub async fn next(&mut self) -> Result<Option<L::Found>, Error> {
        self.fill().await?;
        let Some(Reverse((_, at))) = self.heads.pop() else {
            return Ok(None);
        };
        let cursor = &mut self.cursors[at];
        let entry = cursor.entries.pop_front().ok_or(Error::Unexpected)?;
        match cursor.entries.front() {
            Some(head) => self.heads.push(Reverse((L::place(head).clone(), at))),
            None if cursor.after.is_some() => self.empty.push(at),
            None => {}
        }
        Ok(Some(entry))
    }

    /// Whether there is a next one.
    pub async fn has_more(&mut self) -> Result<bool, Error> {
        self.fill().await?;
        Ok(!self.heads.is_empty())
    }

    /// Asks the shards of which nothing is left: until they have answered, any of them may hold the next entry.
    async fn fill(&mut self) -> Result<(), Error> {
        if self.empty.is_empty() {
            return Ok(());
        }
        let empty = std::mem::take(&mut self.empty);
        let questions: Vec<_> = empty
            .into_iter()
            .map(|at| {
                let cursor = &self.cursors[at];
                (at, cursor.shard, self.search.question(cursor.after.clone(), self.page))
            })
            .collect();
        let cluster = &self.cluster;
        let deadline = self.deadline.unwrap_or_else(|| Instant::now() + self.limit);
        let mut answers = futures::stream::iter(questions)
            .map(|(at, shard, question)| async move { (at, cluster.query(shard, &question, deadline).await) })
            .buffer_unordered(AT_ONCE);
        while let Some((at, answer)) = answers.next().await {
            let (entries, more) = L::answer(answer?).ok_or(Error::Unexpected)?;
            let cursor = &mut self.cursors[at];
            let last = entries.last().map(|entry| L::place(entry).clone());
            // What is out of order could be left out or shown twice.
            let ascends = entries.is_sorted_by(|one, next| L::place(one) < L::place(next));
            let goes_on =
                entries.first().is_none_or(|first| cursor.after.as_ref().is_none_or(|after| after < L::place(first)));
            if !ascends || !goes_on || (more && last.is_none()) {
                return Err(Error::Unexpected);
            }
            cursor.after = last.filter(|_| more);
            cursor.entries = entries.into();
            if let Some(head) = cursor.entries.front() {
                self.heads.push(Reverse((L::place(head).clone(), at)));
            }
        }
        Ok(())
    }
}

// === impl Listing ===

impl Listing for Search {
    type Found = Entry;

    fn question(&self, after: Option<Vec<u8>>, limit: u32) -> ShardQuery {
        ShardQuery::Search(Search { after, limit, ..self.clone() })
    }

    fn answer(answer: ShardAnswer) -> Option<(Vec<Entry>, bool)> {
        if let ShardAnswer::Entries { entries, more } = answer { Some((entries, more)) } else { None }
    }

    fn place(found: &Entry) -> &Vec<u8> {
        &found.place
    }
}

impl Listing for ExemptionSearch {
    type Found = FoundExemption;

    fn question(&self, after: Option<Vec<u8>>, limit: u32) -> ShardQuery {
        ShardQuery::SearchExemptions(ExemptionSearch { after, limit, ..self.clone() })
    }

    fn answer(answer: ShardAnswer) -> Option<(Vec<FoundExemption>, bool)> {
        if let ShardAnswer::FoundExemptions { found, more } = answer { Some((found, more)) } else { None }
    }

    fn place(found: &FoundExemption) -> &Vec<u8> {
        &found.place
    }
}
