//! Selects and rate-limits the events for one subscriber.
//!
//! Durable events, which the cluster retains in numbered *feeds*, come first. The rate limit delays them but never
//! drops them. Check events are sent only as far as the rate limit allows. An idle stream gets bookmarks, which are
//! events that carry only the current cursor.

use std::collections::VecDeque;
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use dnc_cluster::SharedCluster;
use dnc_core::base::ids::TenantId;
use dnc_proto::v1;
use futures::FutureExt;
use serde_json::{Value, json};
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::{Instant, sleep_until};

use crate::checks::CheckListener;
use crate::cursor::{self, EventPosition};
use crate::event::{Event, EventKind, Message, Severity};
use crate::feeds::EventPage;
use crate::filter::Filter;
use crate::hub::FeedReader;
use crate::priority::PriorityLane;
use crate::{CheckTaps, Error, Events, telemetry};

/// The idle time after which a bookmark is sent. Bookmarks also keep proxies from closing the connection.
const BOOKMARK_INTERVAL: Duration = Duration::from_secs(15);
/// How often to poll for check events while they keep arriving.
const CHECK_POLL_INTERVAL: Duration = Duration::from_millis(20);
const GAP_REPORT_INTERVAL: Duration = Duration::from_secs(1);
/// A subscriber may use this much of its future rate allowance in a burst.
const BURST_WINDOW: Duration = Duration::from_secs(120);

/// A subscriber's tenant, permissions and limits.
pub(crate) struct SubscriptionConfig {
    pub tenant: TenantId,
    pub may_see_calls: bool,
    /// The rate limit in events per minute. `None` is unlimited.
    pub per_minute: Option<u32>,
    /// The subscriber's slot in the `max_subscribers` limit. `None` for webhooks.
    pub slot: Option<OwnedSemaphorePermit>,
}

/// One subscriber's stream of a tenant's events.
pub struct Subscription {
    config: SubscriptionConfig,
    cluster: SharedCluster,
    reader: FeedReader,
    check_taps: CheckTaps,
    source: Arc<str>,
    filter: Arc<Filter>,
    batch: Option<Batch>,
    priority: PriorityLane,
    checks: Option<CheckListener>,
    /// Rate limiter state: the time when the events sent so far would finish at the steady rate.
    busy_until: Instant,
    next_bookmark_at: Instant,
    next_check_poll_at: Instant,
    next_gap_report_at: Instant,
}

/// The unsent events of a filtered feed page.
struct Batch {
    feed: usize,
    events: VecDeque<(u64, Event)>,
    end: EventPosition,
}

/// Why a router closes an event stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StreamCloseReason {
    /// The router is shutting down.
    Shutdown,
    /// The subscriber stopped reading or responding to pings.
    Slow,
    /// The subscriber's API key is no longer valid.
    KeyInvalidated,
    /// The subscriber sent too many messages.
    Flood,
}

// === impl Subscription ===

impl Subscription {
    pub(crate) fn new(events: &Events, config: SubscriptionConfig) -> Result<Subscription, Error> {
        let cluster = events.hub.cluster.clone();
        let snapshot = cluster.snapshot();
        let tenant = snapshot.catalog.tenants.get(&config.tenant).ok_or(Error::NotReady)?;
        let (reader, now) = (events.hub.register(config.tenant)?, Instant::now());
        telemetry::adjust_subscribers(f64::from(u8::from(config.slot.is_some())));
        Ok(Subscription {
            source: format!("/dnc/tenants/{}", tenant.name).into(),
            config,
            cluster,
            reader,
            check_taps: events.check_taps.clone(),
            filter: Arc::default(),
            batch: None,
            priority: PriorityLane::default(),
            checks: None,
            busy_until: now,
            next_bookmark_at: now + BOOKMARK_INTERVAL,
            next_check_poll_at: now,
            next_gap_report_at: now,
        })
    }

    /// Sets the filter, and resumes after the request's cursor or, without one, from the current position.
    ///
    /// Returns a confirmation to send to the subscriber. Every matching write acknowledged after that confirmation will
    /// be delivered, or reported as a gap. On error, the subscription is unchanged.
    pub async fn set_filter(&mut self, request: &v1::SubscribeRequest) -> Result<Message, Error> {
        let filter = Filter::parse(&request.filter.clone().unwrap_or_default(), self.config.may_see_calls)?;
        let positions = match request.cursor.as_str() {
            "" if self.reader.cursor().is_empty() => self.reader.wait_for_heads().await.map(|()| None)?,
            "" => None,
            cursor => Some(cursor::decode(cursor, &self.cluster.snapshot().catalog)?),
        };
        self.apply_filter(filter, positions);
        Ok(self.control_message("dnc.stream.subscribed", json!({})))
    }

    /// Clears the filter, which stops all events. Returns a confirmation to send to the subscriber.
    pub fn clear_filter(&mut self) -> Message {
        self.apply_filter(Filter::default(), None);
        self.control_message("dnc.stream.unsubscribed", json!({}))
    }

    fn apply_filter(&mut self, filter: Filter, positions: Option<Vec<EventPosition>>) {
        let listen = || self.checks.take().unwrap_or_else(|| self.check_taps.listen(self.config.tenant));
        self.checks = filter.wants(EventKind::Check).then(listen);
        (self.filter, self.batch) = (Arc::new(filter), None);
        self.priority = PriorityLane::default();
        self.reader.set_filter(Arc::clone(&self.filter), positions);
    }

    /// An upper bound on the number of durable events that are waiting to be sent.
    pub(crate) fn backlog(&self) -> u64 {
        self.reader.backlog()
    }

    /// Wraps an event from outside the feeds in a message for this subscriber, if it matches the filter.
    pub(crate) fn message_if_matching(&self, event: Event) -> Option<Message> {
        self.filter.matches(&event).then(|| self.message(event))
    }

    /// Builds a message about the stream itself. `data` must be a JSON object.
    pub fn control_message(&self, kind: &'static str, data: Value) -> Message {
        self.message(Event::now(EventKind::Control(kind), Severity::Low, data))
    }

    /// Builds the final message. Its retry delay is random, so that clients that are disconnected together do not
    /// reconnect together.
    pub fn closing_message(&self, reason: StreamCloseReason) -> Message {
        telemetry::stream_closed(reason.as_str());
        let retry_after_ms = (reason != StreamCloseReason::KeyInvalidated).then(|| rand::random_range(100..2_000));
        self.control_message(
            "dnc.stream.closing",
            json!({ "reason": reason.as_str(), "retry_after_ms": retry_after_ms }),
        )
    }

    /// Waits for the next message. Cancel safe.
    pub async fn next(&mut self) -> Message {
        loop {
            // Poll the feeds first. Checks can arrive faster than they are read indefinitely, which would starve
            // durable events.
            if self.checks.is_some() && self.batch.is_none() {
                self.batch = self.reader.next_page().now_or_never().map(Batch::from);
            }
            let now = Instant::now();
            if let Some(event) = self.next_durable(now).or_else(|| self.next_check(now)) {
                telemetry::event_sent(event.details.kind.as_str());
                self.next_bookmark_at = now + BOOKMARK_INTERVAL;
                return self.message(event);
            }
            if now >= self.next_bookmark_at {
                self.next_bookmark_at = now + BOOKMARK_INTERVAL;
                return self.control_message("dnc.stream.bookmark", json!({}));
            }
            let send_at = self.batch.is_some().then(|| now + self.throttle_delay(now));
            let gap = self.checks.as_ref().filter(|checks| checks.missed > 0).map(|_| self.next_gap_report_at);
            let until = [send_at, gap].into_iter().flatten().fold(self.next_bookmark_at, Instant::min);
            let (listener, next_check_poll_at) = (&mut self.checks, self.next_check_poll_at);
            let more_checks = async {
                let Some(listener) = listener else { return pending().await };
                sleep_until(next_check_poll_at).await;
                listener.changed().await;
            };
            tokio::select! {
                biased;
                page = self.reader.next_page(), if send_at.is_none() => self.batch = Some(page.into()),
                () = more_checks => self.next_check_poll_at = Instant::now() + CHECK_POLL_INTERVAL,
                () = sleep_until(until) => {}
            }
        }
    }

    /// Returns the next priority event, or else the next event of the batch, if the rate limit allows. Never leaves an
    /// empty batch.
    fn next_durable(&mut self, now: Instant) -> Option<Event> {
        let may_send = self.throttle_delay(now).is_zero();
        self.priority.update(&self.reader, &self.cluster, &self.filter);
        let mut next = if may_send { self.priority.next(&self.reader) } else { None };
        while next.is_none() {
            let batch = self.batch.as_mut()?;
            let (feed, end) = (batch.feed, batch.end);
            let popped = if may_send { batch.events.pop_front() } else { None };
            if batch.events.is_empty() {
                self.reader.advance(feed, end, /* is_end_of_page */ true);
                self.batch = None;
            } else if let Some((after, _)) = popped {
                self.reader.advance(feed, EventPosition { after, ..end }, /* is_end_of_page */ false);
            }
            let (after, event) = popped?;
            let was_sent =
                event.details.kind != EventKind::Gap && self.priority.take_sent(feed, EventPosition { after, ..end });
            next = (!was_sent).then_some(event);
        }
        self.consume_allowance(now);
        next
    }

    /// Returns the next check event, or a gap event that counts the dropped ones. Half of the burst is reserved for
    /// durable events.
    fn next_check(&mut self, now: Instant) -> Option<Event> {
        let may_send = self.busy_until < now + BURST_WINDOW / 2;
        let listener = self.checks.as_mut()?;
        if listener.missed > 0 && now >= self.next_gap_report_at {
            self.next_gap_report_at = now + GAP_REPORT_INTERVAL;
            let data = json!({ "of": "checks", "cause": "dropped", "count": std::mem::take(&mut listener.missed) });
            return Some(Event::now(EventKind::Gap, Severity::Low, data));
        }
        while let Some(event) = listener.try_next() {
            match self.filter.matches(&event) {
                true if may_send => {
                    self.consume_allowance(now);
                    return Some(event);
                }
                is_wanted => listener.missed += u64::from(is_wanted),
            }
        }
        None
    }

    /// How long until the rate limit allows another event.
    fn throttle_delay(&self, now: Instant) -> Duration {
        (self.busy_until + self.event_interval()).saturating_duration_since(now + BURST_WINDOW)
    }

    fn consume_allowance(&mut self, now: Instant) {
        self.busy_until = self.busy_until.max(now) + self.event_interval();
    }

    fn event_interval(&self) -> Duration {
        self.config.per_minute.map_or(Duration::ZERO, |events| Duration::from_secs(60) / events)
    }

    fn message(&self, event: Event) -> Message {
        Message { event, source: Arc::clone(&self.source), cursor: self.reader.cursor() }
    }
}

impl Drop for Subscription {
    fn drop(&mut self) {
        telemetry::adjust_subscribers(-f64::from(u8::from(self.config.slot.is_some())));
    }
}

// === impl Batch ===

impl From<(usize, EventPage)> for Batch {
    fn from((feed, page): (usize, EventPage)) -> Batch {
        let events = page.gap.map(|gap| (page.start.after, gap)).into_iter().chain(page.events).collect();
        Batch { feed, events, end: page.end }
    }
}

// === impl StreamCloseReason ===

impl StreamCloseReason {
    /// The name used in messages, audit records and metrics.
    pub fn as_str(self) -> &'static str {
        match self {
            StreamCloseReason::Shutdown => "shutdown",
            StreamCloseReason::Slow => "slow",
            StreamCloseReason::KeyInvalidated => "key_ended",
            StreamCloseReason::Flood => "flood",
        }
    }
}
