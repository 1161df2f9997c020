//! Follows each feed once for all subscribers of a router, and knows how far each of them is.
//!
//! A subscriber has no queue. It is at the head of every feed, but for those in which something has come that it may want: there it
//! keeps a place, and reads on by itself. So events for others cost it nothing, and a slow one holds one batch.

use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use dnc_cluster::{SharedCluster, can_answer};
use dnc_core::catalog::Refusal;
use dnc_core::feed::LEVEL;
use dnc_core::ids::TenantId;
use parking_lot::Mutex;
use tokio::sync::{Notify, Semaphore, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::Error;
use crate::cursor::{self, Place};
use crate::event::Event;
use crate::feeds::{Feed, Page};
use crate::filter::Filter;
use crate::fresh::{Fresh, PATIENCE};

/// How long a shard waits for an event before it answers without one.
const WAIT: Duration = Duration::from_millis(1_400);
/// Pause after a shard has not answered.
const PAUSE: Duration = Duration::from_millis(100);
/// Time to learn where all feeds end.
const BEGIN: Duration = Duration::from_secs(4);
/// Events that are held of all feeds together, and of each at least.
const HELD: usize = 1 << 16;
const HELD_EACH: usize = 64;
/// Events that a subscriber takes at a time.
const BATCH: usize = 64;
/// Up to so many events are held against all filters at once. More are left to the subscribers, which take turns with other work.
const FEW: usize = 8;
/// Subscribers that ask shards at a time, for what is not held.
const READS: usize = 4;
/// The newest single opt-outs that are kept for subscribers who reconnect, and for each subscriber.
const FRESH: usize = 4_096;
const FRESH_EACH: usize = 256;

/// The feeds and subscribers of a router.
pub struct Hub {
    pub cluster: SharedCluster,
    stop: CancellationToken,
    /// Those that are followed, from the first subscriber on; and the tag of their cursors.
    feeds: OnceLock<(Vec<Feed>, u64)>,
    state: Mutex<State>,
    /// Of how many the head is known.
    known: watch::Sender<usize>,
    reads: Semaphore,
    ids: AtomicU64,
}

#[derive(Default)]
struct State {
    rings: Vec<Ring>,
    subscribers: HashMap<u64, Subscriber>,
    fresh: VecDeque<Arc<Fresh>>,
}

/// The newest events of a feed.
#[derive(Default)]
struct Ring {
    head: Option<Place>,
    /// The place before the first of them.
    begin: u64,
    events: VecDeque<(u64, Event)>,
    is_silent: bool,
}

struct Subscriber {
    tenant: TenantId,
    filter: Arc<Filter>,
    /// Where it is not at the head, by the feed's index.
    places: BTreeMap<usize, Place>,
    /// Those of them in which it can read on now.
    due: BTreeSet<usize>,
    /// Its tenant's single opt-outs that may have to go ahead, oldest first.
    fresh: VecDeque<Arc<Fresh>>,
    wake: Arc<Notify>,
}

/// A subscriber's hold on the hub.
pub struct Seat {
    hub: Arc<Hub>,
    id: u64,
    wake: Arc<Notify>,
    /// The feed that was read last.
    turn: usize,
    /// A question to its shard. It goes on however often the subscriber turns to something else.
    reading: JoinSet<Option<Page>>,
}

/// What a subscriber wants of a page, as far as it takes that at a time.
fn wanted(mut page: Page, tenant: TenantId, filter: &Filter) -> Page {
    page.events.retain(|(_, event)| event.is_for(tenant) && filter.takes(event));
    if page.events.len() > BATCH {
        page.events.truncate(BATCH);
        page.end.after = page.events[BATCH - 1].0;
    }
    page.events.shrink_to_fit();
    page
}

// === impl Hub ===

impl Hub {
    pub fn new(cluster: SharedCluster, stop: CancellationToken) -> Arc<Hub> {
        let (feeds, state, ids) = Default::default();
        Arc::new(Hub { cluster, stop, feeds, state, known: watch::Sender::new(0), reads: Semaphore::new(READS), ids })
    }

    /// How many feeds are followed, and how many of them do not answer.
    pub fn health(&self) -> (u32, u32) {
        let rings = &self.state.lock().rings;
        (rings.len() as u32, rings.iter().filter(|ring| ring.is_silent).count() as u32)
    }

    /// How many subscribers a tenant has.
    pub fn seats_of(&self, tenant: TenantId) -> usize {
        self.state.lock().subscribers.values().filter(|one| one.tenant == tenant).count()
    }

    /// Takes a subscriber, who wants nothing yet.
    pub fn seat(self: &Arc<Self>, tenant: TenantId) -> Result<Seat, Error> {
        let known = self.cluster.known();
        if !can_answer(&known.catalog) {
            return Err(Error::NotReady);
        }
        if known.catalog.level < LEVEL {
            return Err(Refusal::LevelTooLow { now: known.catalog.level, needed: LEVEL }.into());
        }
        self.feeds.get_or_init(|| {
            let feeds: Vec<Feed> = Feed::all(&known.catalog).collect();
            self.state.lock().rings.resize_with(feeds.len(), Ring::default);
            for (at, feed) in feeds.iter().enumerate() {
                let following = Arc::clone(self).follow(at, *feed, (HELD / feeds.len()).max(HELD_EACH));
                tokio::spawn(self.stop.clone().run_until_cancelled_owned(following));
            }
            (feeds, cursor::tag(&known.catalog))
        });
        let (id, wake) = (self.ids.fetch_add(1, Ordering::Relaxed), Arc::new(Notify::new()));
        let (filter, places, due, fresh) = Default::default();
        self.state
            .lock()
            .subscribers
            .insert(id, Subscriber { tenant, filter, places, due, fresh, wake: Arc::clone(&wake) });
        Ok(Seat { hub: Arc::clone(self), id, wake, turn: 0, reading: JoinSet::new() })
    }

    fn feeds(&self) -> &[Feed] {
        self.feeds.get().map_or(&[], |(feeds, _)| feeds)
    }

    async fn follow(self: Arc<Self>, at: usize, feed: Feed, held: usize) {
        let mut head = None;
        loop {
            let page = match head {
                Some(_) => feed.read(&self.cluster, head, WAIT, None).await,
                None => self.newest(feed, held).await,
            };
            let Some(page) = page else {
                self.state.lock().rings[at].is_silent = true;
                sleep(PAUSE).await;
                continue;
            };
            let is_first = head.replace(page.end).is_none();
            self.state.lock().advance(at, feed, page, held);
            if is_first {
                self.known.send_modify(|known| *known += 1);
            }
        }
    }

    /// The newest events of a feed: when a router dies, thousands come to another one that lack these.
    async fn newest(&self, feed: Feed, held: usize) -> Option<Page> {
        let end = feed.read(&self.cluster, None, Duration::ZERO, None).await?.end;
        let begin = Place { after: end.after.saturating_sub(held as u64), ..end };
        let mut all = Page { begin, end: begin, ..Page::default() };
        while all.end < end {
            let page = feed.read(&self.cluster, Some(all.end), Duration::ZERO, None).await?;
            if page.gap.is_some() {
                // What is held must be whole, and a gap among syncs has no place.
                (all.begin, all.events) = (page.end, Vec::new());
            } else {
                all.events.extend(page.events);
                all.singles.extend(page.singles);
            }
            if std::mem::replace(&mut all.end, page.end) >= page.end {
                break;
            }
        }
        Some(all)
    }
}

// === impl State ===

impl State {
    /// Takes what has come in a feed, and wakes those who may want it, or have waited for the feed.
    fn advance(&mut self, at: usize, feed: Feed, mut page: Page, held: usize) {
        let singles = page.singles.split_off(page.singles.len().saturating_sub(FRESH_EACH));
        let fresh = |(after, event)| {
            let Feed::Shard(shard, _) = feed else { return None };
            let (place, noticed) = (Place { after, ..page.end }, Instant::now());
            Some(Arc::new(Fresh { feed: at, shard, place, event, noticed, history: Default::default() }))
        };
        let fresh: Vec<Arc<Fresh>> = singles.into_iter().filter_map(fresh).collect();
        self.fresh.extend(fresh.iter().cloned());
        self.fresh.drain(..self.fresh.len().saturating_sub(FRESH));
        let ring = &mut self.rings[at];
        let before = ring.head.replace(page.end);
        let tenants: BTreeSet<Option<TenantId>> = page.events.iter().map(|(_, event)| event.about.tenant).collect();
        let may_want = |one: &Subscriber| match page.events.len() {
            _ if page.gap.is_some() => true,
            ..=FEW => page.events.iter().any(|(_, event)| event.is_for(one.tenant) && one.filter.takes(event)),
            _ => tenants.contains(&None) || tenants.contains(&Some(one.tenant)),
        };
        if before != Some(page.end) || std::mem::take(&mut ring.is_silent) {
            for one in self.subscribers.values_mut() {
                if let Some(before) = before.filter(|_| may_want(one) && feed.is_wanted(&one.filter)) {
                    one.places.entry(at).or_insert(before);
                }
                if one.places.contains_key(&at) {
                    one.note_fresh(fresh.iter());
                    if one.due.insert(at) {
                        one.wake.notify_one();
                    }
                }
            }
        }
        ring.is_silent = false;
        if before.is_none() || page.gap.is_some() {
            (ring.begin, ring.events) = (page.begin.after, VecDeque::new());
        }
        if page.gap.is_some() {
            ring.begin = page.end.after;
            return;
        }
        ring.events.extend(page.events);
        while ring.events.len() > held
            && let Some((place, _)) = ring.events.pop_front()
        {
            ring.begin = place;
        }
    }
}

impl Subscriber {
    /// Whether it has not reached this place yet.
    fn is_before(&self, feed: usize, place: Place) -> bool {
        self.places.get(&feed).is_some_and(|own| own.generation == place.generation && *own < place)
    }

    fn note_fresh<'f>(&mut self, all: impl Iterator<Item = &'f Arc<Fresh>>) {
        for fresh in all {
            if fresh.event.is_for(self.tenant) && self.is_before(fresh.feed, fresh.place) {
                self.fresh.push_back(Arc::clone(fresh));
            }
        }
        self.fresh.drain(..self.fresh.len().saturating_sub(FRESH_EACH));
    }
}

// === impl Ring ===

impl Ring {
    /// What comes behind a place, if that is held.
    fn read(&self, place: Place) -> Option<Page> {
        let head = self.head.filter(|head| (Place { after: self.begin, ..*head }..=*head).contains(&place))?;
        let first = self.events.partition_point(|(at, _)| *at <= place.after);
        let events: Vec<_> = self.events.range(first..).take(BATCH).cloned().collect();
        let last = events.last().filter(|_| first + events.len() < self.events.len());
        Some(Page {
            gap: None,
            begin: place,
            end: last.map_or(head, |(after, _)| Place { after: *after, ..head }),
            events,
            singles: Vec::new(),
        })
    }
}

// === impl Seat ===

impl Seat {
    /// Waits until it is known where all feeds end.
    pub async fn heads_known(&self) -> Result<(), Error> {
        let (mut known, all) = (self.hub.known.subscribe(), self.hub.feeds().len());
        timeout(BEGIN, known.wait_for(|known| *known == all)).await.map(drop).map_err(|_| Error::NotReady)
    }

    /// Wants these events from now on; or from these places on.
    pub fn set(&mut self, filter: Arc<Filter>, places: Option<Vec<Place>>) {
        self.reading = JoinSet::new();
        let State { subscribers, fresh, .. } = &mut *self.hub.state.lock();
        let one = subscribers.get_mut(&self.id).expect("it is there while it has its seat");
        if let Some(places) = places {
            (one.places, one.fresh) = (places.into_iter().enumerate().collect(), VecDeque::new());
            one.note_fresh(fresh.iter());
        }
        one.due = one.places.keys().copied().collect();
        one.filter = filter;
    }

    /// The newest single opt-out that it wants, and that has waited long enough for its turn.
    pub fn take_fresh(&self) -> Option<Arc<Fresh>> {
        self.with(|one, _| {
            loop {
                let ripe = one.fresh.partition_point(|fresh| fresh.noticed.elapsed() >= PATIENCE);
                let fresh = one.fresh.remove(ripe.checked_sub(1)?)?;
                if one.is_before(fresh.feed, fresh.place) && one.filter.takes(&fresh.event) {
                    return Some(fresh);
                }
            }
        })
    }

    /// Whether it has not reached this place of a feed yet.
    pub fn is_before(&self, feed: usize, place: Place) -> bool {
        self.with(|one, _| one.is_before(feed, place))
    }

    /// How many events it is behind in the shards' feeds, including those that it does not want.
    pub fn backlog(&self) -> u64 {
        self.with(|one, rings| {
            let is_read =
                |at: usize| self.hub.feeds()[at] != Feed::Syncs && self.hub.feeds()[at].is_wanted(&one.filter);
            let behind = |(at, place): (&usize, &Place)| Some(rings[*at].head?.after.saturating_sub(place.after));
            one.places.iter().filter(|(at, _)| is_read(**at)).filter_map(behind).sum()
        })
    }

    /// Waits until it can read on in some feed, and reads what it wants. The page counts once it is [`Seat::passed`].
    pub async fn next_page(&mut self) -> (usize, Page) {
        loop {
            tokio::task::coop::consume_budget().await;
            if let Some(Ok(Some(page))) = self.reading.join_next().await {
                return (self.turn, page);
            }
            let (tenant, filter, due) =
                self.with(|one, rings| (one.tenant, Arc::clone(&one.filter), self.next_due(one, rings)));
            let Some((at, place, held)) = due else {
                self.wake.notified().await;
                continue;
            };
            self.turn = at;
            if let Some(page) = held {
                return (at, wanted(page, tenant, &filter));
            }
            let hub = Arc::clone(&self.hub);
            self.reading.spawn(async move {
                let turn = hub.reads.acquire().await;
                let page = hub.feeds()[at].read(&hub.cluster, Some(place), Duration::ZERO, Some(tenant)).await;
                drop(turn);
                if page.is_none() {
                    sleep(PAUSE).await;
                }
                page.map(|page| wanted(page, tenant, &filter))
            });
        }
    }

    /// The next feed to read, its place there, and what is held behind that. One whose shard is silent holds up no other.
    fn next_due(&self, one: &mut Subscriber, rings: &[Ring]) -> Option<(usize, Place, Option<Page>)> {
        loop {
            let at = *one.due.range(self.turn + 1..).next().or(one.due.first())?;
            let (place, ring) = (one.places[&at], &rings[at]);
            match ring.head {
                Some(head) if head == place || !self.hub.feeds()[at].is_wanted(&one.filter) => {
                    one.places.remove(&at);
                }
                Some(_) => match ring.read(place) {
                    None if ring.is_silent => {}
                    held => return Some((at, place, held)),
                },
                None => {}
            }
            one.due.remove(&at);
        }
    }

    /// It has dealt with a feed up to this place. After a whole page that ends ahead of this router, it waits for the router.
    pub fn passed(&self, at: usize, place: Place, is_end_of_page: bool) {
        self.with(|one, rings| {
            one.places.insert(at, place);
            if is_end_of_page && rings[at].head.is_some_and(|head| head < place) {
                one.due.remove(&at);
            }
        });
    }

    /// Where it would go on; empty while that is not known.
    pub fn cursor(&self) -> String {
        let tag = self.hub.feeds.get().map_or(0, |(_, tag)| *tag);
        let places: Option<Vec<Place>> = self.with(|one, rings| {
            rings.iter().enumerate().map(|(at, ring)| one.places.get(&at).copied().or(ring.head)).collect()
        });
        places.map(|places| cursor::write(tag, places)).unwrap_or_default()
    }

    fn with<T>(&self, work: impl FnOnce(&mut Subscriber, &[Ring]) -> T) -> T {
        let State { rings, subscribers, .. } = &mut *self.hub.state.lock();
        work(subscribers.get_mut(&self.id).expect("it is there while it has its seat"), rings)
    }
}

impl Drop for Seat {
    fn drop(&mut self) {
        self.hub.state.lock().subscribers.remove(&self.id);
    }
}
