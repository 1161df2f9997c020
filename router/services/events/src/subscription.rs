//! What one subscriber is sent, and when: durable events first and none left out, checks as far as its rate allows, and bookmarks.

use std::collections::VecDeque;
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use dnc_cluster::SharedCluster;
use dnc_core::ids::TenantId;
use dnc_proto::v1;
use futures::FutureExt;
use serde_json::{Value, json};
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::{Instant, sleep_until};

use crate::checks::Listener;
use crate::cursor::{self, Place};
use crate::event::{Event, Kind, Message, Severity};
use crate::feeds::Page;
use crate::filter::Filter;
use crate::fresh::Overtaking;
use crate::hub::Seat;
use crate::{Error, Events, Taps, telemetry};

/// After so long without a message the cursor is sent, which also keeps proxies from cutting the connection.
const BOOKMARK: Duration = Duration::from_secs(15);
/// How often checks are looked for while they keep coming, and how often it is said how many were left out.
const CHECKS: Duration = Duration::from_millis(20);
const GAPS: Duration = Duration::from_secs(1);
/// What may be sent ahead of its time.
const BURST: Duration = Duration::from_secs(120);

/// On which terms somebody subscribes.
pub(crate) struct Terms {
    pub tenant: TenantId,
    pub may_see_calls: bool,
    /// Without it, as fast as it reads.
    pub per_minute: Option<u32>,
    /// Its place among the subscribers of the doors.
    pub place: Option<OwnedSemaphorePermit>,
}

/// The events of a tenant for one subscriber.
pub struct Subscription {
    terms: Terms,
    cluster: SharedCluster,
    seat: Seat,
    taps: Taps,
    source: Arc<str>,
    filter: Arc<Filter>,
    batch: Option<Batch>,
    overtaking: Overtaking,
    checks: Option<Listener>,
    /// Until when all that was sent takes at its rate.
    busy_until: Instant,
    bookmark_at: Instant,
    checks_at: Instant,
    gap_at: Instant,
}

/// What it wants of a page.
struct Batch {
    feed: usize,
    events: VecDeque<(u64, Event)>,
    end: Place,
}

/// Why a router ends a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Closing {
    /// The router stops.
    Shutdown,
    /// The subscriber has not read, or not answered pings.
    Slow,
    /// Its key has ended.
    KeyEnded,
    /// It sends too many messages.
    Flood,
}

// === impl Subscription ===

impl Subscription {
    pub(crate) fn new(events: &Events, terms: Terms) -> Result<Subscription, Error> {
        let cluster = events.hub.cluster.clone();
        let known = cluster.known();
        let tenant = known.catalog.tenants.get(&terms.tenant).ok_or(Error::NotReady)?;
        let (seat, now) = (events.hub.seat(terms.tenant)?, Instant::now());
        telemetry::subscribers(f64::from(u8::from(terms.place.is_some())));
        Ok(Subscription {
            source: format!("/dnc/tenants/{}", tenant.name).into(),
            terms,
            cluster,
            seat,
            taps: events.taps.clone(),
            filter: Arc::default(),
            batch: None,
            overtaking: Overtaking::default(),
            checks: None,
            busy_until: now,
            bookmark_at: now + BOOKMARK,
            checks_at: now,
            gap_at: now,
        })
    }

    /// Wants these events: behind a cursor, or else from where it is. It has all that is acknowledged after the answer, which it is
    /// to be sent. After an error all stays as it was.
    pub async fn set(&mut self, asked: &v1::SubscribeRequest) -> Result<Message, Error> {
        let filter = Filter::read(&asked.filter.clone().unwrap_or_default(), self.terms.may_see_calls)?;
        let places = match asked.cursor.as_str() {
            "" if self.seat.cursor().is_empty() => self.seat.heads_known().await.map(|()| None)?,
            "" => None,
            cursor => Some(cursor::read(cursor, &self.cluster.known().catalog)?),
        };
        self.want(filter, places);
        Ok(self.say("dnc.stream.subscribed", json!({})))
    }

    /// Wants nothing from now on.
    pub fn unset(&mut self) -> Message {
        self.want(Filter::default(), None);
        self.say("dnc.stream.unsubscribed", json!({}))
    }

    fn want(&mut self, filter: Filter, places: Option<Vec<Place>>) {
        let listen = || self.checks.take().unwrap_or_else(|| self.taps.listen(self.terms.tenant));
        self.checks = filter.wants(Kind::Check).then(listen);
        (self.filter, self.batch) = (Arc::new(filter), None);
        self.overtaking = Overtaking::default();
        self.seat.set(Arc::clone(&self.filter), places);
    }

    /// The most durable events that wait for it.
    pub(crate) fn backlog(&self) -> u64 {
        self.seat.backlog()
    }

    /// An event from elsewhere as one of its messages, if its filter takes it.
    pub(crate) fn adopt(&self, event: Event) -> Option<Message> {
        self.filter.takes(&event).then(|| self.message(event))
    }

    /// Something about the stream itself. `data` is an object.
    pub fn say(&self, kind: &'static str, data: Value) -> Message {
        self.message(Event::now(Kind::Stream(kind), Severity::Low, data))
    }

    /// The last message. Those who are sent away together do not come back together.
    pub fn closing(&self, why: Closing) -> Message {
        telemetry::closed(why.as_str());
        let retry_after_ms = (why != Closing::KeyEnded).then(|| rand::random_range(100..2_000));
        self.say("dnc.stream.closing", json!({ "reason": why.as_str(), "retry_after_ms": retry_after_ms }))
    }

    /// The next message. Nothing is lost if it is not waited for to the end.
    pub async fn next(&mut self) -> Message {
        loop {
            // Checks can come faster than they are read, for ever.
            if self.checks.is_some() && self.batch.is_none() {
                self.batch = self.seat.next_page().now_or_never().map(Batch::from);
            }
            let now = Instant::now();
            if let Some(event) = self.durable(now).or_else(|| self.check(now)) {
                telemetry::sent(event.about.kind.as_str());
                self.bookmark_at = now + BOOKMARK;
                return self.message(event);
            }
            if now >= self.bookmark_at {
                self.bookmark_at = now + BOOKMARK;
                return self.say("dnc.stream.bookmark", json!({}));
            }
            let paced = self.batch.is_some().then(|| now + self.wait(now));
            let gap = self.checks.as_ref().filter(|checks| checks.missed > 0).map(|_| self.gap_at);
            let until = [paced, gap].into_iter().flatten().fold(self.bookmark_at, Instant::min);
            let (listener, checks_at) = (&mut self.checks, self.checks_at);
            let more_checks = async {
                let Some(listener) = listener else { return pending().await };
                sleep_until(checks_at).await;
                listener.grown().await;
            };
            tokio::select! {
                biased;
                page = self.seat.next_page(), if paced.is_none() => self.batch = Some(page.into()),
                () = more_checks => self.checks_at = Instant::now() + CHECKS,
                () = sleep_until(until) => {}
            }
        }
    }

    /// The next event that goes ahead, or else of the batch, if its rate allows one. A batch that is left has an event.
    fn durable(&mut self, now: Instant) -> Option<Event> {
        let may_send = self.wait(now).is_zero();
        self.overtaking.update(&self.seat, &self.cluster, &self.filter);
        let mut next = if may_send { self.overtaking.next(&self.seat) } else { None };
        while next.is_none() {
            let batch = self.batch.as_mut()?;
            let (feed, end) = (batch.feed, batch.end);
            let popped = if may_send { batch.events.pop_front() } else { None };
            if batch.events.is_empty() {
                self.seat.passed(feed, end, true);
                self.batch = None;
            } else if let Some((after, _)) = popped {
                self.seat.passed(feed, Place { after, ..end }, false);
            }
            let (after, event) = popped?;
            let was_sent = event.about.kind != Kind::Gap && self.overtaking.was_sent(feed, Place { after, ..end });
            next = (!was_sent).then_some(event);
        }
        self.spend(now);
        next
    }

    /// The next check, or how many were left out. They leave half of a burst to durable events.
    fn check(&mut self, now: Instant) -> Option<Event> {
        let may_send = self.busy_until < now + BURST / 2;
        let listener = self.checks.as_mut()?;
        if listener.missed > 0 && now >= self.gap_at {
            self.gap_at = now + GAPS;
            let data = json!({ "of": "checks", "cause": "dropped", "count": std::mem::take(&mut listener.missed) });
            return Some(Event::now(Kind::Gap, Severity::Low, data));
        }
        while let Some(event) = listener.next() {
            match self.filter.takes(&event) {
                true if may_send => {
                    self.spend(now);
                    return Some(event);
                }
                is_wanted => listener.missed += u64::from(is_wanted),
            }
        }
        None
    }

    /// How long until its rate allows another event.
    fn wait(&self, now: Instant) -> Duration {
        (self.busy_until + self.each()).saturating_duration_since(now + BURST)
    }

    fn spend(&mut self, now: Instant) {
        self.busy_until = self.busy_until.max(now) + self.each();
    }

    fn each(&self) -> Duration {
        self.terms.per_minute.map_or(Duration::ZERO, |events| Duration::from_secs(60) / events)
    }

    fn message(&self, event: Event) -> Message {
        Message { event, source: Arc::clone(&self.source), cursor: self.seat.cursor() }
    }
}

impl Drop for Subscription {
    fn drop(&mut self) {
        telemetry::subscribers(-f64::from(u8::from(self.terms.place.is_some())));
    }
}

// === impl Batch ===

impl From<(usize, Page)> for Batch {
    fn from((feed, page): (usize, Page)) -> Batch {
        let events = page.gap.map(|gap| (page.begin.after, gap)).into_iter().chain(page.events).collect();
        Batch { feed, events, end: page.end }
    }
}

// === impl Closing ===

impl Closing {
    /// The word for it in messages, records and metrics.
    pub fn as_str(self) -> &'static str {
        match self {
            Closing::Shutdown => "shutdown",
            Closing::Slow => "slow",
            Closing::KeyEnded => "key_ended",
            Closing::Flood => "flood",
        }
    }
}
