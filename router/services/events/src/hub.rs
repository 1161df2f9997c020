//! Follows each event feed (a numbered sequence of stored events) once for all subscribers of a router, and tracks each
//! subscriber's positions.
//!
//! Events are not queued per subscriber, except for a few opt-outs that may overtake its backlog. A subscriber is
//! implicitly at the head (the latest position) of every feed. Only when a feed has new events that may match its
//! filter does it get a position of its own, from which it catches up. Events for other tenants therefore do not wake
//! an idle subscriber, and a slow one holds only one batch in memory.

use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::ops::ControlFlow;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use dnc_cluster::{SharedCluster, can_serve};
use dnc_core::base::ids::TenantId;
use dnc_core::base::release::EVENTS_LEVEL;
use dnc_core::catalog::CatalogRejection;
use dnc_retry::{RetryPolicy, retry_until_done};
use parking_lot::Mutex;
use tokio::sync::{Notify, Semaphore, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::Error;
use crate::cursor::{self, EventPosition};
use crate::event::Event;
use crate::feeds::{EventPage, Feed};
use crate::filter::Filter;
use crate::priority::{PRIORITY_DELAY, PriorityOptOut};

/// How long a shard waits for an event before it returns an empty page.
const LONG_POLL_TIMEOUT: Duration = Duration::from_millis(1_400);
/// The delay after a failed feed read.
const RETRY_DELAY: Duration = Duration::from_millis(100);
/// The time limit for learning the head of every feed.
const HEADS_TIMEOUT: Duration = Duration::from_secs(4);
/// The total capacity of the ring buffers, which is divided among the feeds.
const TOTAL_RING_CAPACITY: usize = 1 << 16;
const MIN_RING_CAPACITY: usize = 64;
/// The most events that a subscriber reads at a time.
const BATCH_SIZE: usize = 64;
/// Pages up to this size are matched against every subscriber's filter on arrival. Larger ones are filtered by the
/// subscribers' own tasks, which yield to other work.
const MAX_EAGER_FILTER_EVENTS: usize = 8;
/// The limit on subscribers that are querying shards for events that are not buffered.
const MAX_CONCURRENT_READS: usize = 4;
/// How many recent individually added opt-outs the router keeps for subscribers that reconnect.
const MAX_PRIORITY_OPT_OUTS: usize = 4_096;
const MAX_PRIORITY_PER_SUBSCRIBER: usize = 256;

/// Fans out the cluster's feeds to the subscribers of one router.
pub struct Hub {
    pub cluster: SharedCluster,
    stop: CancellationToken,
    /// The followed feeds and the cluster tag for cursors. Set when the first subscriber registers.
    feeds: OnceLock<(Vec<Feed>, u64)>,
    state: Mutex<State>,
    /// The number of feeds with a known head.
    known_heads: watch::Sender<usize>,
    read_slots: Semaphore,
    next_id: AtomicU64,
}

#[derive(Default)]
struct State {
    rings: Vec<Ring>,
    subscribers: HashMap<u64, SubscriberState>,
    priority: VecDeque<Arc<PriorityOptOut>>,
}

/// A buffer of one feed's most recent events.
#[derive(Default)]
struct Ring {
    head: Option<EventPosition>,
    /// The position before the first buffered event.
    start: u64,
    events: VecDeque<(u64, Event)>,
    is_unresponsive: bool,
}

struct SubscriberState {
    tenant: TenantId,
    filter: Arc<Filter>,
    /// The subscriber's position in each feed where it is not at the head, by feed index.
    positions: BTreeMap<usize, EventPosition>,
    /// The feeds in `positions` that can be read now.
    ready: BTreeSet<usize>,
    /// The tenant's individually added opt-outs that may be sent ahead of the backlog, oldest first.
    priority: VecDeque<Arc<PriorityOptOut>>,
    wake: Arc<Notify>,
}

/// A subscriber's handle for reading from the hub. Dropping it unregisters the subscriber.
pub struct FeedReader {
    hub: Arc<Hub>,
    id: u64,
    wake: Arc<Notify>,
    /// The index of the feed that was read last. Feeds are read round-robin.
    last_feed: usize,
    /// The shard query in flight. It runs as a task, so that it survives cancellation of `next_page`.
    pending_read: JoinSet<Option<EventPage>>,
}

/// Keeps the events that match `tenant` and `filter`, up to `BATCH_SIZE`.
fn filter_page(mut page: EventPage, tenant: TenantId, filter: &Filter) -> EventPage {
    page.events.retain(|(_, event)| event.is_visible_to(tenant) && filter.matches(event));
    if page.events.len() > BATCH_SIZE {
        page.events.truncate(BATCH_SIZE);
        page.end.after = page.events[BATCH_SIZE - 1].0;
    }
    page.events.shrink_to_fit();
    page
}

// === impl Hub ===

impl Hub {
    pub fn new(cluster: SharedCluster, stop: CancellationToken) -> Arc<Hub> {
        let (feeds, state, next_id) = Default::default();
        Arc::new(Hub {
            cluster,
            stop,
            feeds,
            state,
            known_heads: watch::Sender::new(0),
            read_slots: Semaphore::new(MAX_CONCURRENT_READS),
            next_id,
        })
    }

    /// Returns the number of followed feeds and the number of unresponsive ones.
    pub fn health(&self) -> (u32, u32) {
        let rings = &self.state.lock().rings;
        (rings.len() as u32, rings.iter().filter(|ring| ring.is_unresponsive).count() as u32)
    }

    /// How many subscribers a tenant has.
    pub fn subscriber_count(&self, tenant: TenantId) -> usize {
        self.state.lock().subscribers.values().filter(|subscriber| subscriber.tenant == tenant).count()
    }

    /// Registers a subscriber with a filter that selects nothing. The first call starts following the feeds.
    pub fn register(self: &Arc<Self>, tenant: TenantId) -> Result<FeedReader, Error> {
        let snapshot = self.cluster.snapshot();
        if !can_serve(&snapshot.catalog) {
            return Err(Error::NotReady);
        }
        if snapshot.catalog.level < EVENTS_LEVEL {
            return Err(CatalogRejection::LevelTooLow { current: snapshot.catalog.level, needed: EVENTS_LEVEL }.into());
        }
        self.feeds.get_or_init(|| {
            let feeds: Vec<Feed> = Feed::all(&snapshot.catalog).collect();
            self.state.lock().rings.resize_with(feeds.len(), Ring::default);
            for (index, feed) in feeds.iter().enumerate() {
                let follower =
                    Arc::clone(self).follow(index, *feed, (TOTAL_RING_CAPACITY / feeds.len()).max(MIN_RING_CAPACITY));
                tokio::spawn(self.stop.clone().run_until_cancelled_owned(follower));
            }
            (feeds, cursor::cluster_tag(&snapshot.catalog))
        });
        let (id, wake) = (self.next_id.fetch_add(1, Ordering::Relaxed), Arc::new(Notify::new()));
        let (filter, positions, ready, priority) = Default::default();
        self.state
            .lock()
            .subscribers
            .insert(id, SubscriberState { tenant, filter, positions, ready, priority, wake: Arc::clone(&wake) });
        Ok(FeedReader { hub: Arc::clone(self), id, wake, last_feed: 0, pending_read: JoinSet::new() })
    }

    fn feeds(&self) -> &[Feed] {
        self.feeds.get().map_or(&[], |(feeds, _)| feeds)
    }

    async fn follow(self: Arc<Self>, index: usize, feed: Feed, capacity: usize) {
        let mut head = None;
        loop {
            let attempt = || async {
                let page = match head {
                    Some(_) => feed.read(&self.cluster, head, LONG_POLL_TIMEOUT, None).await,
                    None => self.read_recent(feed, capacity).await,
                };
                let Some(page) = page else {
                    self.state.lock().rings[index].is_unresponsive = true;
                    return ControlFlow::Continue(());
                };
                ControlFlow::Break(page)
            };
            let page = retry_until_done(RetryPolicy::fixed(RETRY_DELAY), attempt).await;
            let is_first = head.replace(page.end).is_none();
            self.state.lock().append_page(index, feed, page, capacity);
            if is_first {
                self.known_heads.send_modify(|count| *count += 1);
            }
        }
    }

    /// Reads a feed's latest events to prefill its ring. When a router dies, thousands of subscribers that lack them
    /// reconnect to another one.
    async fn read_recent(&self, feed: Feed, capacity: usize) -> Option<EventPage> {
        let end = feed.read(&self.cluster, None, Duration::ZERO, None).await?.end;
        let start = EventPosition { after: end.after.saturating_sub(capacity as u64), ..end };
        let mut recent = EventPage { start, end: start, ..EventPage::default() };
        while recent.end < end {
            let page = feed.read(&self.cluster, Some(recent.end), Duration::ZERO, None).await?;
            if page.gap.is_some() {
                // The ring must be contiguous, and a gap in the list sync feed has no exact position, so start after
                // this page.
                (recent.start, recent.events) = (page.end, Vec::new());
            } else {
                recent.events.extend(page.events);
                recent.single_opt_outs.extend(page.single_opt_outs);
            }
            if std::mem::replace(&mut recent.end, page.end) >= page.end {
                break;
            }
        }
        Some(recent)
    }
}

// === impl State ===

impl State {
    /// Appends a new page to a feed's ring. Wakes the subscribers that may want its events or were waiting for the
    /// feed.
    fn append_page(&mut self, index: usize, feed: Feed, mut page: EventPage, capacity: usize) {
        let single_opt_outs =
            page.single_opt_outs.split_off(page.single_opt_outs.len().saturating_sub(MAX_PRIORITY_PER_SUBSCRIBER));
        let priority = |(after, event)| {
            let Feed::Shard(shard, _) = feed else { return None };
            let (position, received_at) = (EventPosition { after, ..page.end }, Instant::now());
            Some(Arc::new(PriorityOptOut {
                feed: index,
                shard,
                position,
                event,
                received_at,
                history: Default::default(),
            }))
        };
        let priority: Vec<Arc<PriorityOptOut>> = single_opt_outs.into_iter().filter_map(priority).collect();
        self.priority.extend(priority.iter().cloned());
        self.priority.drain(..self.priority.len().saturating_sub(MAX_PRIORITY_OPT_OUTS));
        let ring = &mut self.rings[index];
        let old_head = ring.head.replace(page.end);
        let tenants: BTreeSet<Option<TenantId>> = page.events.iter().map(|(_, event)| event.details.tenant).collect();
        let may_want = |subscriber: &SubscriberState| match page.events.len() {
            _ if page.gap.is_some() => true,
            ..=MAX_EAGER_FILTER_EVENTS => page
                .events
                .iter()
                .any(|(_, event)| event.is_visible_to(subscriber.tenant) && subscriber.filter.matches(event)),
            _ => tenants.contains(&None) || tenants.contains(&Some(subscriber.tenant)),
        };
        if old_head != Some(page.end) || std::mem::take(&mut ring.is_unresponsive) {
            for subscriber in self.subscribers.values_mut() {
                if let Some(old_head) = old_head.filter(|_| may_want(subscriber) && feed.is_wanted(&subscriber.filter))
                {
                    subscriber.positions.entry(index).or_insert(old_head);
                }
                if subscriber.positions.contains_key(&index) {
                    subscriber.enqueue_priority(priority.iter());
                    if subscriber.ready.insert(index) {
                        subscriber.wake.notify_one();
                    }
                }
            }
        }
        ring.is_unresponsive = false;
        if old_head.is_none() || page.gap.is_some() {
            (ring.start, ring.events) = (page.start.after, VecDeque::new());
        }
        if page.gap.is_some() {
            ring.start = page.end.after;
            return;
        }
        ring.events.extend(page.events);
        while ring.events.len() > capacity
            && let Some((position, _)) = ring.events.pop_front()
        {
            ring.start = position;
        }
    }
}

impl SubscriberState {
    /// Whether the subscriber has yet to reach `position` in `feed`.
    fn is_before(&self, feed: usize, position: EventPosition) -> bool {
        self.positions
            .get(&feed)
            .is_some_and(|current| current.generation == position.generation && *current < position)
    }

    fn enqueue_priority<'f>(&mut self, opt_outs: impl Iterator<Item = &'f Arc<PriorityOptOut>>) {
        for opt_out in opt_outs {
            if opt_out.event.is_visible_to(self.tenant) && self.is_before(opt_out.feed, opt_out.position) {
                self.priority.push_back(Arc::clone(opt_out));
            }
        }
        self.priority.drain(..self.priority.len().saturating_sub(MAX_PRIORITY_PER_SUBSCRIBER));
    }
}

// === impl Ring ===

impl Ring {
    /// Returns the events after `position`, or `None` if it is outside the buffered range.
    fn read(&self, position: EventPosition) -> Option<EventPage> {
        let head =
            self.head.filter(|head| (EventPosition { after: self.start, ..*head }..=*head).contains(&position))?;
        let first = self.events.partition_point(|(seq, _)| *seq <= position.after);
        let events: Vec<_> = self.events.range(first..).take(BATCH_SIZE).cloned().collect();
        let last = events.last().filter(|_| first + events.len() < self.events.len());
        Some(EventPage {
            gap: None,
            start: position,
            end: last.map_or(head, |(after, _)| EventPosition { after: *after, ..head }),
            events,
            single_opt_outs: Vec::new(),
        })
    }
}

// === impl FeedReader ===

impl FeedReader {
    /// Waits until the head of every feed is known.
    pub async fn wait_for_heads(&self) -> Result<(), Error> {
        let (mut known_heads, feed_count) = (self.hub.known_heads.subscribe(), self.hub.feeds().len());
        timeout(HEADS_TIMEOUT, known_heads.wait_for(|known_heads| *known_heads == feed_count))
            .await
            .map(drop)
            .map_err(|_| Error::NotReady)
    }

    /// Replaces the filter. Reading continues from `positions` if given, and otherwise from the current positions.
    pub fn set_filter(&mut self, filter: Arc<Filter>, positions: Option<Vec<EventPosition>>) {
        self.pending_read = JoinSet::new();
        let State { subscribers, priority, .. } = &mut *self.hub.state.lock();
        let subscriber = subscribers.get_mut(&self.id).expect("a subscriber is registered while its reader exists");
        if let Some(positions) = positions {
            (subscriber.positions, subscriber.priority) =
                (positions.into_iter().enumerate().collect(), VecDeque::new());
            subscriber.enqueue_priority(priority.iter());
        }
        subscriber.ready = subscriber.positions.keys().copied().collect();
        subscriber.filter = filter;
    }

    /// Removes and returns the newest matching opt-out that has waited in the backlog for at least `PRIORITY_DELAY`.
    pub fn take_priority(&self) -> Option<Arc<PriorityOptOut>> {
        self.with_state(|subscriber, _| {
            loop {
                let overdue =
                    subscriber.priority.partition_point(|opt_out| opt_out.received_at.elapsed() >= PRIORITY_DELAY);
                let opt_out = subscriber.priority.remove(overdue.checked_sub(1)?)?;
                if subscriber.is_before(opt_out.feed, opt_out.position) && subscriber.filter.matches(&opt_out.event) {
                    return Some(opt_out);
                }
            }
        })
    }

    /// Whether the subscriber has yet to reach `position` in `feed`.
    pub fn is_before(&self, feed: usize, position: EventPosition) -> bool {
        self.with_state(|subscriber, _| subscriber.is_before(feed, position))
    }

    /// The subscriber's lag in the shards' feeds, in events. Includes events that its filter will drop.
    pub fn backlog(&self) -> u64 {
        self.with_state(|subscriber, rings| {
            let is_counted = |index: usize| {
                self.hub.feeds()[index] != Feed::Syncs && self.hub.feeds()[index].is_wanted(&subscriber.filter)
            };
            let lag = |(index, position): (&usize, &EventPosition)| {
                Some(rings[*index].head?.after.saturating_sub(position.after))
            };
            subscriber.positions.iter().filter(|(index, _)| is_counted(**index)).filter_map(lag).sum()
        })
    }

    /// Waits for a readable feed, and returns its index and a filtered page. The position moves only with
    /// [`FeedReader::advance`].
    pub async fn next_page(&mut self) -> (usize, EventPage) {
        loop {
            tokio::task::coop::consume_budget().await;
            if let Some(Ok(Some(page))) = self.pending_read.join_next().await {
                return (self.last_feed, page);
            }
            let (tenant, filter, ready) = self.with_state(|subscriber, rings| {
                (subscriber.tenant, Arc::clone(&subscriber.filter), self.next_ready(subscriber, rings))
            });
            let Some((index, position, buffered)) = ready else {
                self.wake.notified().await;
                continue;
            };
            self.last_feed = index;
            if let Some(page) = buffered {
                return (index, filter_page(page, tenant, &filter));
            }
            let hub = Arc::clone(&self.hub);
            self.pending_read.spawn(async move {
                let permit = hub.read_slots.acquire().await;
                let page = hub.feeds()[index].read(&hub.cluster, Some(position), Duration::ZERO, Some(tenant)).await;
                drop(permit);
                if page.is_none() {
                    sleep(RETRY_DELAY).await;
                }
                page.map(|page| filter_page(page, tenant, &filter))
            });
        }
    }

    /// Returns the next feed to read, the position in it, and the page if it is buffered. An unresponsive shard does
    /// not block other feeds.
    fn next_ready(
        &self,
        subscriber: &mut SubscriberState,
        rings: &[Ring],
    ) -> Option<(usize, EventPosition, Option<EventPage>)> {
        loop {
            let index = *subscriber.ready.range(self.last_feed + 1..).next().or(subscriber.ready.first())?;
            let (position, ring) = (subscriber.positions[&index], &rings[index]);
            match ring.head {
                Some(head) if head == position || !self.hub.feeds()[index].is_wanted(&subscriber.filter) => {
                    subscriber.positions.remove(&index);
                }
                Some(_) => match ring.read(position) {
                    None if ring.is_unresponsive => {}
                    buffered => return Some((index, position, buffered)),
                },
                None => {}
            }
            subscriber.ready.remove(&index);
        }
    }

    /// Marks a feed as consumed up to `position`. If a page ends beyond the hub's head, the feed is not read again
    /// until the hub advances.
    pub fn advance(&self, index: usize, position: EventPosition, is_end_of_page: bool) {
        self.with_state(|subscriber, rings| {
            subscriber.positions.insert(index, position);
            if is_end_of_page && rings[index].head.is_some_and(|head| head < position) {
                subscriber.ready.remove(&index);
            }
        });
    }

    /// The cursor to resume from. Empty while the position in any feed is unknown.
    pub fn cursor(&self) -> String {
        let tag = self.hub.feeds.get().map_or(0, |(_, tag)| *tag);
        let positions: Option<Vec<EventPosition>> = self.with_state(|subscriber, rings| {
            rings
                .iter()
                .enumerate()
                .map(|(index, ring)| subscriber.positions.get(&index).copied().or(ring.head))
                .collect()
        });
        positions.map(|positions| cursor::encode(tag, positions)).unwrap_or_default()
    }

    fn with_state<T>(&self, f: impl FnOnce(&mut SubscriberState, &[Ring]) -> T) -> T {
        let State { rings, subscribers, .. } = &mut *self.hub.state.lock();
        f(subscribers.get_mut(&self.id).expect("a subscriber is registered while its reader exists"), rings)
    }
}

impl Drop for FeedReader {
    fn drop(&mut self) {
        self.hub.state.lock().subscribers.remove(&self.id);
    }
}
