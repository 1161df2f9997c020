//! Lets a new opt-out overtake a subscriber's backlog of other numbers.
//!
//! The number's earlier events go with it, so their order holds. The subscriber's cursor does not move, so after a reconnect they come
//! again; until then, the backlog skips them.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use dnc_cluster::SharedCluster;
use dnc_core::ids::ShardId;
use dnc_core::query::{ShardAnswer, ShardQuery};
use dnc_core::release::TENANT_ISOLATION;
use tokio::sync::OnceCell;
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::cursor::Place;
use crate::event::Event;
use crate::filter::Filter;
use crate::hub::Seat;
use crate::words;

/// How long an opt-out waits for its turn before it goes ahead. A subscriber that keeps up needs no lookups.
pub const PATIENCE: Duration = Duration::from_millis(200);
/// The time for a shard to find a number's events.
const LOOKUP: Duration = Duration::from_secs(5);
/// The most events that the backlog skips. Further ones are sent twice.
const MAX_SENT: usize = 4_096;

/// An opt-out that was added on its own, and not in a batch.
pub struct Fresh {
    /// The index of its feed.
    pub feed: usize,
    pub shard: ShardId,
    /// The place behind it.
    pub place: Place,
    pub event: Event,
    pub noticed: Instant,
    /// Its number's events up to there, which are looked up once for all subscribers.
    pub history: OnceCell<Vec<(u64, Event)>>,
}

/// One subscriber's events that go ahead.
#[derive(Default)]
pub struct Overtaking {
    lookup: JoinSet<Arc<Fresh>>,
    waiting: VecDeque<(usize, Place, Event)>,
    sent: BTreeSet<(usize, Place)>,
}

impl Fresh {
    async fn look_up(&self, cluster: &SharedCluster) -> Option<Vec<(u64, Event)>> {
        let query = ShardQuery::NumberEvents {
            tenant: self.event.about.tenant?,
            number: self.event.number?,
            through: self.place.after,
        };
        let ShardAnswer::Feed(page) = cluster.query(self.shard, &query, Instant::now() + LOOKUP).await.ok()? else {
            return None;
        };
        let catalog = &cluster.known().catalog;
        let events = page
            .entries
            .into_iter()
            .flat_map(|(at, entry)| words::of_entry(entry, catalog).into_iter().map(move |event| (at, event)));
        (catalog.generation(self.shard) == self.place.generation).then(|| events.collect())
    }
}

impl Overtaking {
    /// Takes the result of a lookup, and starts the next one. The backlog continues meanwhile.
    pub fn update(&mut self, seat: &Seat, cluster: &SharedCluster, filter: &Filter) {
        if let Some(Ok(fresh)) = self.lookup.try_join_next() {
            let history = fresh.history.get().into_iter().flatten().filter(|(_, event)| filter.takes(event));
            self.waiting.extend(
                history.map(|(after, event)| (fresh.feed, Place { after: *after, ..fresh.place }, event.clone())),
            );
        }
        if !self.lookup.is_empty() || !self.waiting.is_empty() {
            return;
        }
        if let Some(fresh) = seat.take_fresh().filter(|_| cluster.known().catalog.level >= TENANT_ISOLATION) {
            let cluster = cluster.clone();
            self.lookup.spawn(async move {
                // If it fails, the event comes in its turn.
                let _ = fresh.history.get_or_try_init(async || fresh.look_up(&cluster).await.ok_or(())).await;
                fresh
            });
        }
    }

    /// The next event that has not been sent yet.
    pub fn next(&mut self, seat: &Seat) -> Option<Event> {
        while let Some((feed, place, event)) = self.waiting.pop_front() {
            if seat.is_before(feed, place) && !self.sent.contains(&(feed, place)) {
                if self.sent.len() >= MAX_SENT {
                    self.sent.retain(|(feed, place)| seat.is_before(*feed, *place));
                }
                if self.sent.len() < MAX_SENT {
                    self.sent.insert((feed, place));
                }
                return Some(event);
            }
        }
        None
    }

    /// Whether an event of the backlog was sent ahead. It is asked once for each.
    pub fn was_sent(&mut self, feed: usize, place: Place) -> bool {
        self.sent.remove(&(feed, place))
    }
}
