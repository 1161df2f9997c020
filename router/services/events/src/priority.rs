//! Sends a new opt-out ahead of a subscriber's backlog of events for other phone numbers.
//!
//! The number's earlier events are sent with it, which preserves the order per number. The subscriber's cursor does not
//! advance, so these events are redelivered after a reconnect. Without a reconnect, the backlog skips them.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use dnc_cluster::SharedCluster;
use dnc_core::base::ids::ShardId;
use dnc_core::base::release::LEVEL_5;
use dnc_core::shard::query::{QueryResponse, ShardQuery};
use tokio::sync::OnceCell;
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::convert;
use crate::cursor::EventPosition;
use crate::event::Event;
use crate::filter::Filter;
use crate::hub::FeedReader;

/// How long an opt-out waits in the backlog before it is sent ahead. A subscriber that keeps up thus causes no shard
/// lookups.
pub const PRIORITY_DELAY: Duration = Duration::from_millis(200);
/// The time limit for a shard to return one number's events.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(5);
/// The most events that are remembered as sent ahead. Any beyond that are sent twice.
const MAX_SENT_AHEAD: usize = 4_096;

/// A recent opt-out that was added individually, not in a batch, and so may be sent ahead of a backlog.
pub struct PriorityOptOut {
    /// The index of the feed (a shard's numbered sequence of events) that contains the opt-out.
    pub feed: usize,
    pub shard: ShardId,
    /// The feed position after the opt-out.
    pub position: EventPosition,
    pub event: Event,
    pub received_at: Instant,
    /// The phone number's events up to `position`. Looked up once for all subscribers.
    pub history: OnceCell<Vec<(u64, Event)>>,
}

/// Tracks the events that are sent ahead of one subscriber's backlog.
#[derive(Default)]
pub struct PriorityLane {
    lookup: JoinSet<Arc<PriorityOptOut>>,
    pending: VecDeque<(usize, EventPosition, Event)>,
    sent: BTreeSet<(usize, EventPosition)>,
}

impl PriorityOptOut {
    async fn look_up(&self, cluster: &SharedCluster) -> Option<Vec<(u64, Event)>> {
        let query = ShardQuery::NumberEvents {
            tenant: self.event.details.tenant?,
            number: self.event.number?,
            through: self.position.after,
        };
        let QueryResponse::Feed(page) =
            cluster.query(self.shard, &query, Instant::now() + LOOKUP_TIMEOUT).await.ok()?
        else {
            return None;
        };
        let catalog = &cluster.snapshot().catalog;
        let events = page
            .entries
            .into_iter()
            .flat_map(|(seq, entry)| convert::entry_events(entry, catalog).into_iter().map(move |event| (seq, event)));
        (catalog.generation(self.shard) == self.position.generation).then(|| events.collect())
    }
}

impl PriorityLane {
    /// Collects a finished lookup and starts the next one. Never waits, so the backlog continues meanwhile. Shards
    /// support these lookups from feature level 5.
    pub fn update(&mut self, reader: &FeedReader, cluster: &SharedCluster, filter: &Filter) {
        if let Some(Ok(opt_out)) = self.lookup.try_join_next() {
            let history = opt_out.history.get().into_iter().flatten().filter(|(_, event)| filter.matches(event));
            self.pending.extend(history.map(|(after, event)| {
                (opt_out.feed, EventPosition { after: *after, ..opt_out.position }, event.clone())
            }));
        }
        if !self.lookup.is_empty() || !self.pending.is_empty() {
            return;
        }
        if let Some(opt_out) = reader.take_priority().filter(|_| cluster.snapshot().catalog.level >= LEVEL_5) {
            let cluster = cluster.clone();
            self.lookup.spawn(async move {
                // If the lookup fails, the event is delivered with the backlog.
                let _ = opt_out.history.get_or_try_init(async || opt_out.look_up(&cluster).await.ok_or(())).await;
                opt_out
            });
        }
    }

    /// The next event that has not been sent yet.
    pub fn next(&mut self, reader: &FeedReader) -> Option<Event> {
        while let Some((feed, position, event)) = self.pending.pop_front() {
            if reader.is_before(feed, position) && !self.sent.contains(&(feed, position)) {
                if self.sent.len() >= MAX_SENT_AHEAD {
                    self.sent.retain(|(feed, position)| reader.is_before(*feed, *position));
                }
                if self.sent.len() < MAX_SENT_AHEAD {
                    self.sent.insert((feed, position));
                }
                return Some(event);
            }
        }
        None
    }

    /// Whether a backlog event was already sent ahead. This forgets the event, so call it only once for each.
    pub fn take_sent(&mut self, feed: usize, position: EventPosition) -> bool {
        self.sent.remove(&(feed, position))
    }
}
