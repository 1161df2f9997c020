//! The send queue of one outbound webhook. Does no I/O.
//!
//! Events for the same phone number are sent one at a time, in order. If the target rejects one, that number's events
//! are parked: set aside and retried separately, so that they do not block other numbers.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use dnc_core::number::PhoneNumber;
use dnc_retry::{Backoff, RetryPolicy};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

/// The most phone numbers that are being sent or retried concurrently, not counting parked ones.
const MAX_ACTIVE_KEYS: usize = 8;
const MAX_PARKED_IN_FLIGHT: usize = 2;
/// The limit on events that are neither delivered nor parked.
const MAX_PENDING: usize = 256;
/// All parked events must fit in one shared value.
const MAX_PARKED_BYTES: usize = 400 << 10;
/// The delays between attempts to deliver one event.
const RETRY_POLICY: RetryPolicy = RetryPolicy::jittered(Duration::from_secs(1), Duration::from_secs(600));
/// An event that fails this many times while others are delivered is parked. Overload responses do not count.
const FAILURES_BEFORE_PARKING: u32 = 3;

/// A serialized event that is ready to be sent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OutgoingEvent {
    pub id: String,
    pub kind: String,
    pub number: Option<PhoneNumber>,
    /// When the event occurred, in Unix milliseconds.
    pub at_ms: u64,
    /// When the event was parked, in Unix milliseconds, or 0.
    pub parked_ms: u64,
    /// Why the target rejected the event.
    pub problem: String,
    pub body: String,
}

/// A failed delivery attempt.
#[derive(Clone, Debug, Default)]
pub struct DeliveryFailure {
    pub reason: String,
    /// The target rejects this event, and may accept others.
    pub is_rejection: bool,
    /// The target is rate limiting or unavailable. Parking the event would free a send slot and increase the load.
    pub is_overload: bool,
    /// The delay from the target's `Retry-After` header.
    pub retry_after: Duration,
}

/// Events with the same key are delivered in order. The key is the phone number, or else the event type.
pub type OrderingKey = Result<PhoneNumber, String>;

/// Orders, retries and parks a webhook's events. A `Checkpoint` is a resume position in the event source.
pub struct DeliveryQueue<Checkpoint> {
    active: BTreeMap<OrderingKey, KeyQueue>,
    parked: BTreeMap<OrderingKey, KeyQueue>,
    /// For each pending event, by sequence number: the checkpoint before it, and its time.
    pending: BTreeMap<u64, (Checkpoint, u64)>,
    /// The checkpoint after the last event pushed.
    last_checkpoint: Checkpoint,
    last_sequence: u64,
    delivered: u64,
    parked_bytes: usize,
    may_park: bool,
    /// Whether the parked events have changed since they were saved.
    is_dirty: bool,
    /// Whether events were dropped at `MAX_PARKED_BYTES` since the last `take_overflow`.
    has_overflowed: bool,
}

/// The events of one key, with their sequence numbers.
struct KeyQueue {
    events: VecDeque<(u64, OutgoingEvent)>,
    /// When to send the first event. `None` while it is in flight.
    due: Option<Instant>,
    backoff: Backoff,
    failures: u32,
    /// The queue's `delivered` count at the first of the current failures.
    delivered_at_first_failure: u64,
}

impl OutgoingEvent {
    pub fn key(&self) -> OrderingKey {
        self.number.ok_or_else(|| self.kind.clone())
    }

    fn estimated_size(&self) -> usize {
        self.body.len() + 256
    }
}

impl KeyQueue {
    fn new(now: Instant) -> Self {
        Self {
            events: VecDeque::new(),
            due: Some(now),
            backoff: RETRY_POLICY.backoff(),
            failures: 0,
            delivered_at_first_failure: 0,
        }
    }
}

impl<Checkpoint: Clone> DeliveryQueue<Checkpoint> {
    /// Creates a queue at `last_checkpoint`, with the parked events that were `saved` earlier.
    pub fn new(last_checkpoint: Checkpoint, saved: Vec<OutgoingEvent>, may_park: bool, now: Instant) -> Self {
        let (active, mut parked, pending): (_, BTreeMap<OrderingKey, KeyQueue>, _) = Default::default();
        let parked_bytes = saved.iter().map(OutgoingEvent::estimated_size).sum();
        for event in saved {
            parked.entry(event.key()).or_insert_with(|| KeyQueue::new(now)).events.push_back((0, event));
        }
        Self {
            active,
            parked,
            pending,
            last_checkpoint,
            last_sequence: 0,
            delivered: 0,
            parked_bytes,
            may_park,
            is_dirty: false,
            has_overflowed: false,
        }
    }

    /// Whether another event could be sent immediately. Leaving the rest in the source lets a new opt-out overtake them
    /// there.
    pub fn has_capacity(&self) -> bool {
        self.active.len() < MAX_ACTIVE_KEYS && self.pending.len() < MAX_PENDING
    }

    /// Whether the parked events use less than 25% of their size limit.
    pub fn is_mostly_drained(&self) -> bool {
        self.parked_bytes < MAX_PARKED_BYTES / 4
    }

    /// Drops a number's parked events if the total exceeds the limit, so that other numbers can continue. An event in
    /// flight stays until its result is known, so that no later one overtakes it.
    fn enforce_limit(&mut self, key: &OrderingKey) {
        let Some(queue) = self.parked.get_mut(key).filter(|_| self.parked_bytes > MAX_PARKED_BYTES) else { return };
        let in_flight = usize::from(queue.due.is_none());
        self.parked_bytes -= queue.events.drain(in_flight..).map(|(_, event)| event.estimated_size()).sum::<usize>();
        if queue.events.is_empty() {
            self.parked.remove(key);
        }
        self.has_overflowed = true;
    }

    /// Queues `event`, if any, and records the checkpoint `after` it.
    pub fn push(&mut self, event: Option<OutgoingEvent>, after: Checkpoint, now: Instant, now_ms: u64) {
        let before = std::mem::replace(&mut self.last_checkpoint, after);
        let Some(event) = event else { return };
        self.last_sequence += 1;
        let key = event.key();
        if let Some(queue) = self.parked.get_mut(&key) {
            // After a restart, the source redelivers events in order. Move one that is already parked to the back, to
            // preserve that order.
            let existing = queue
                .events
                .iter()
                .position(|(_, existing)| existing.id == event.id)
                .and_then(|index| queue.events.remove(index));
            self.parked_bytes += if existing.is_none() { event.estimated_size() } else { 0 };
            queue.events.push_back(existing.unwrap_or((0, OutgoingEvent { parked_ms: now_ms, ..event })));
            self.is_dirty = true;
            self.enforce_limit(&key);
        } else {
            self.pending.insert(self.last_sequence, (before, event.at_ms));
            self.active.entry(key).or_insert_with(|| KeyQueue::new(now)).events.push_back((self.last_sequence, event));
        }
    }

    /// Returns the events to send now. Each is in flight until it is passed to [`Self::finish`].
    pub fn start_due(&mut self, now: Instant) -> Vec<OutgoingEvent> {
        let parked_slots =
            MAX_PARKED_IN_FLIGHT.saturating_sub(self.parked.values().filter(|queue| queue.due.is_none()).count());
        let is_due = |queue: &&mut KeyQueue| queue.due.is_some_and(|due| due <= now);
        let due =
            self.active.values_mut().filter(is_due).chain(self.parked.values_mut().filter(is_due).take(parked_slots));
        due.filter_map(|queue| {
            queue.due = None;
            queue.events.front().map(|(_, event)| event.clone())
        })
        .collect()
    }

    /// When the next retry is due, after `now`.
    pub fn next_due(&self, now: Instant) -> Option<Instant> {
        self.active.values().chain(self.parked.values()).filter_map(|queue| queue.due).filter(|due| *due > now).min()
    }

    /// Records the result of an attempt. Returns whether the event's number is parked.
    pub fn finish(
        &mut self,
        event: &OutgoingEvent,
        result: Result<(), &DeliveryFailure>,
        now: Instant,
        now_ms: u64,
    ) -> bool {
        let key = event.key();
        let was_parked = self.parked.contains_key(&key);
        let Some(mut queue) = self.active.remove(&key).or_else(|| self.parked.remove(&key)) else { return false };
        let mut is_parked = was_parked;
        match result {
            Ok(()) => {
                self.delivered += 1;
                if let Some((sequence, done)) = queue.events.pop_front_if(|(_, first)| first.id == event.id) {
                    self.pending.remove(&sequence);
                    self.parked_bytes -= if was_parked { done.estimated_size() } else { 0 };
                }
                queue = KeyQueue { events: queue.events, ..KeyQueue::new(now) };
                self.is_dirty |= was_parked;
            }
            Err(failure) => {
                if queue.failures == 0 {
                    queue.delivered_at_first_failure = self.delivered;
                }
                queue.failures += u32::from(!failure.is_overload);
                queue.due = Some(now + queue.backoff.next_delay().max(failure.retry_after));
                let is_isolated_failure = !failure.is_overload
                    && queue.failures >= FAILURES_BEFORE_PARKING
                    && self.delivered > queue.delivered_at_first_failure;
                is_parked |= self.may_park && (failure.is_rejection || is_isolated_failure);
                if is_parked && !was_parked {
                    for (sequence, event) in &mut queue.events {
                        self.pending.remove(sequence);
                        event.parked_ms = now_ms;
                        self.parked_bytes += event.estimated_size();
                    }
                }
                if let Some((_, first)) =
                    queue.events.front_mut().filter(|(_, first)| is_parked && first.problem != failure.reason)
                {
                    first.problem.clone_from(&failure.reason);
                    self.is_dirty = true;
                }
            }
        }
        if !queue.events.is_empty() {
            if is_parked { &mut self.parked } else { &mut self.active }.insert(key.clone(), queue);
        }
        self.enforce_limit(&key);
        is_parked
    }

    /// The checkpoint before which every event is delivered or parked. Save the parked events before saving this.
    pub fn checkpoint(&self) -> &Checkpoint {
        self.pending.first_key_value().map_or(&self.last_checkpoint, |(_, (before, _))| before)
    }

    /// The checkpoint after the last event pushed.
    pub fn last_checkpoint(&self) -> &Checkpoint {
        &self.last_checkpoint
    }

    /// Returns the number of pending events and the time of the oldest.
    pub fn pending_stats(&self) -> (usize, Option<u64>) {
        (self.pending.len(), self.pending.values().map(|(_, at_ms)| *at_ms).min())
    }

    pub fn parked(&self) -> impl Iterator<Item = &OutgoingEvent> {
        self.parked.values().flat_map(|queue| queue.events.iter().map(|(_, event)| event))
    }

    /// Whether events were dropped since the last call. Save the result together with the checkpoint.
    pub fn take_overflow(&mut self) -> bool {
        std::mem::take(&mut self.has_overflowed)
    }

    /// Whether the parked events have changed since the last call.
    pub fn take_dirty(&mut self) -> bool {
        std::mem::take(&mut self.is_dirty)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event(id: u8, number_suffix: u8) -> OutgoingEvent {
        let number = PhoneNumber::from_u64(12_015_550_100 + u64::from(number_suffix)).ok();
        let [kind, problem, body] = Default::default();
        OutgoingEvent { id: id.to_string(), kind, number, at_ms: 0, parked_ms: 0, problem, body }
    }

    fn queue_with(events: &[(u8, u8)], saved: Vec<OutgoingEvent>, now: Instant) -> DeliveryQueue<u8> {
        let mut queue = DeliveryQueue::new(0, saved, true, now);
        events.iter().for_each(|&(id, number_suffix)| queue.push(Some(event(id, number_suffix)), id, now, 1));
        queue
    }

    fn ids<'e>(events: impl IntoIterator<Item = &'e OutgoingEvent>) -> Vec<&'e str> {
        events.into_iter().map(|event| event.id.as_str()).collect()
    }

    #[test]
    fn rejected_number_is_parked_in_order_before_checkpoint_advances() {
        let (now, rejected) = (
            Instant::now(),
            DeliveryFailure { reason: "422".into(), is_rejection: true, ..DeliveryFailure::default() },
        );
        let mut queue = queue_with(&[(1, 1), (2, 2), (3, 1)], Vec::new(), now);
        let sent = queue.start_due(now);
        assert_eq!(ids(&sent), ["1", "2"]);
        queue.finish(&sent[1], Ok(()), now, 1);
        assert_eq!(*queue.checkpoint(), 0);
        assert!(queue.finish(&sent[0], Err(&rejected), now, 1));
        queue.push(Some(event(4, 1)), 4, now, 1);
        assert_eq!((*queue.checkpoint(), ids(queue.parked())), (4, vec!["1", "3", "4"]));
        assert!(queue.take_dirty() && queue.start_due(now).is_empty());
        let later = queue.next_due(now).expect("a retry");
        for id in ["1", "3", "4"] {
            let sent = queue.start_due(later);
            assert_eq!(ids(&sent), [id]);
            queue.finish(&sent[0], Ok(()), later, 2);
        }
        assert_eq!((queue.parked().count(), queue.parked_bytes), (0, 0));
    }

    #[test]
    fn isolated_failure_is_parked_but_outage_is_not() {
        let mut now = Instant::now();
        let mut queue = queue_with(&[(1, 1)], Vec::new(), now);
        let mut fail = |queue: &mut DeliveryQueue<u8>| {
            now += Duration::from_secs(600);
            let sent = queue.start_due(now);
            sent[1..].iter().for_each(|other| _ = queue.finish(other, Ok(()), now, 1));
            queue.finish(&sent[0], Err(&DeliveryFailure { reason: "500".into(), ..DeliveryFailure::default() }), now, 1)
        };
        assert!((0..5).all(|_| !fail(&mut queue)));
        queue.push(Some(event(2, 2)), 2, Instant::now(), 1);
        assert!(fail(&mut queue));
    }

    #[test]
    fn overload_responses_do_not_count_toward_parking() {
        let mut now = Instant::now();
        let mut queue = queue_with(&[(1, 1)], Vec::new(), now);
        // The event is parked only at the third failure that is not an overload.
        for (other, is_overload) in (2..=9).zip([true, true, true, true, false, false, true, false]) {
            now += Duration::from_secs(600);
            queue.push(Some(event(other, other)), other, now, 1);
            let sent = queue.start_due(now);
            queue.finish(&sent[1], Ok(()), now, 1);
            let is_parked =
                queue.finish(&sent[0], Err(&DeliveryFailure { is_overload, ..DeliveryFailure::default() }), now, 1);
            assert_eq!((is_parked, *queue.checkpoint()), if other == 9 { (true, 9) } else { (false, 0) });
        }
    }

    #[test]
    fn parking_overflow_is_reported_and_does_not_block() {
        let (now, rejected) = (
            Instant::now(),
            DeliveryFailure { reason: "422".into(), is_rejection: true, ..DeliveryFailure::default() },
        );
        let mut queue = queue_with(&[], Vec::new(), now);
        for number_suffix in 1..=5 {
            queue.push(
                Some(OutgoingEvent { body: "x".repeat(MAX_PARKED_BYTES / 4), ..event(number_suffix, number_suffix) }),
                number_suffix,
                now,
                1,
            );
            let sent = queue.start_due(now);
            queue.finish(&sent[0], Err(&rejected), now, 1);
            assert_eq!(
                (queue.take_overflow(), queue.has_capacity(), *queue.checkpoint()),
                (number_suffix > 3, true, number_suffix)
            );
        }
        assert_eq!((ids(queue.parked()), queue.is_mostly_drained()), (vec!["1", "2", "3"], false));
    }

    #[test]
    fn redelivered_events_keep_their_order_when_parked() {
        let queue = queue_with(&[(1, 1), (2, 1)], vec![event(2, 1)], Instant::now());
        assert_eq!(ids(queue.parked()), ["1", "2"]);
    }
}
