//! The events that one webhook is sending. Those of a number go one after the other, and a number that the target rejects is parked, so
//! that it holds up no other. Pure.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use dnc_core::number::PhoneNumber;
use dnc_retry::{Backoff, RetryPolicy};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

/// The numbers that are being sent or retried at a time, and the parked ones that are being sent.
const LANES: usize = 8;
const PARKED_LANES: usize = 2;
/// The events that are neither delivered nor parked.
const MAX_OPEN: usize = 256;
/// The most bytes of parked events: they must fit one cell.
const MAX_PARKED_BYTES: usize = 400 << 10;
/// The delays between attempts to deliver one event.
const RETRY: RetryPolicy = RetryPolicy::jittered(Duration::from_secs(1), Duration::from_secs(600));
/// An event that fails this often while others are delivered is parked, unless the target is only overloaded.
const FAILURES: u32 = 3;

/// An event, ready to be sent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outgoing {
    pub id: String,
    pub kind: String,
    pub number: Option<PhoneNumber>,
    /// In milliseconds since 1970, like the next field.
    pub at_ms: u64,
    /// When it was parked; 0 if it is not.
    pub parked_ms: u64,
    /// Why the target rejected it.
    pub problem: String,
    pub body: String,
}

/// Why an attempt failed.
#[derive(Clone, Debug, Default)]
pub struct Failure {
    pub why: String,
    /// The target rejects this event, and may accept others.
    pub is_rejection: bool,
    /// The target is rate limiting or unavailable. Parking would free a lane, and so send it even more.
    pub is_overload: bool,
    /// The delay that the target asks for.
    pub retry_after: Duration,
}

/// What keeps events in order: their number, or else their type.
pub type Key = Result<PhoneNumber, String>;

/// `Mark` says where to resume in the source of the events.
pub struct Queue<Mark> {
    active: BTreeMap<Key, Chain>,
    parked: BTreeMap<Key, Chain>,
    /// For each open event, by sequence number: the mark before it, and its time.
    open: BTreeMap<u64, (Mark, u64)>,
    /// The mark after the last event.
    last: Mark,
    taken: u64,
    delivered: u64,
    parked_bytes: usize,
    may_park: bool,
    /// Whether the parked events have changed since they were saved.
    is_dirty: bool,
    /// Whether events were dropped for lack of room since that was last reported.
    has_overflowed: bool,
}

/// The events of one key, with their sequence numbers.
struct Chain {
    events: VecDeque<(u64, Outgoing)>,
    /// `None` while its first event is in flight.
    due: Option<Instant>,
    backoff: Backoff,
    failures: u32,
    /// The queue's count of delivered events at the first of those failures.
    delivered_then: u64,
}

impl Outgoing {
    pub fn key(&self) -> Key {
        self.number.ok_or_else(|| self.kind.clone())
    }

    fn size(&self) -> usize {
        self.body.len() + 256
    }
}

impl Chain {
    fn new(now: Instant) -> Self {
        Self { events: VecDeque::new(), due: Some(now), backoff: RETRY.backoff(), failures: 0, delivered_then: 0 }
    }
}

impl<Mark: Clone> Queue<Mark> {
    /// Starts at a mark, with the events that were saved as parked.
    pub fn new(last: Mark, saved: Vec<Outgoing>, may_park: bool, now: Instant) -> Self {
        let (active, mut parked, open): (_, BTreeMap<Key, Chain>, _) = Default::default();
        let parked_bytes = saved.iter().map(Outgoing::size).sum();
        for event in saved {
            parked.entry(event.key()).or_insert_with(|| Chain::new(now)).events.push_back((0, event));
        }
        Self {
            active,
            parked,
            open,
            last,
            taken: 0,
            delivered: 0,
            parked_bytes,
            may_park,
            is_dirty: false,
            has_overflowed: false,
        }
    }

    /// Whether the next event could be sent at once. Taking no more than that lets a new opt-out go ahead in the source.
    pub fn has_room(&self) -> bool {
        self.active.len() < LANES && self.open.len() < MAX_OPEN
    }

    /// Whether most of the room for parked events is free.
    pub fn is_drained(&self) -> bool {
        self.parked_bytes < MAX_PARKED_BYTES / 4
    }

    /// Drops a number's parked events if there are too many in all, so that the other numbers continue. An event in flight stays until
    /// its result is known, so that no later one overtakes it.
    fn enforce_limit(&mut self, key: &Key) {
        let Some(chain) = self.parked.get_mut(key).filter(|_| self.parked_bytes > MAX_PARKED_BYTES) else { return };
        let in_flight = usize::from(chain.due.is_none());
        self.parked_bytes -= chain.events.drain(in_flight..).map(|(_, event)| event.size()).sum::<usize>();
        if chain.events.is_empty() {
            self.parked.remove(key);
        }
        self.has_overflowed = true;
    }

    /// Takes the next event of the source, if there is one, and the mark after it.
    pub fn push(&mut self, event: Option<Outgoing>, after: Mark, now: Instant, now_ms: u64) {
        let before = std::mem::replace(&mut self.last, after);
        let Some(event) = event else { return };
        self.taken += 1;
        let key = event.key();
        if let Some(chain) = self.parked.get_mut(&key) {
            // After a restart, the source repeats events in their order. One that is parked already moves to its place in that order.
            let known =
                chain.events.iter().position(|(_, known)| known.id == event.id).and_then(|at| chain.events.remove(at));
            self.parked_bytes += if known.is_none() { event.size() } else { 0 };
            chain.events.push_back(known.unwrap_or((0, Outgoing { parked_ms: now_ms, ..event })));
            self.is_dirty = true;
            self.enforce_limit(&key);
        } else {
            self.open.insert(self.taken, (before, event.at_ms));
            self.active.entry(key).or_insert_with(|| Chain::new(now)).events.push_back((self.taken, event));
        }
    }

    /// The events to send now. Each is in flight until it is [`Self::finish`]ed.
    pub fn start(&mut self, now: Instant) -> Vec<Outgoing> {
        let lanes = PARKED_LANES.saturating_sub(self.parked.values().filter(|chain| chain.due.is_none()).count());
        let is_due = |chain: &&mut Chain| chain.due.is_some_and(|due| due <= now);
        let due = self.active.values_mut().filter(is_due).chain(self.parked.values_mut().filter(is_due).take(lanes));
        due.filter_map(|chain| {
            chain.due = None;
            chain.events.front().map(|(_, event)| event.clone())
        })
        .collect()
    }

    /// When the next retry is due, after `now`.
    pub fn next_due(&self, now: Instant) -> Option<Instant> {
        self.active.values().chain(self.parked.values()).filter_map(|chain| chain.due).filter(|due| *due > now).min()
    }

    /// Takes the result of an attempt. Returns whether the event's number is parked.
    pub fn finish(&mut self, event: &Outgoing, result: Result<(), &Failure>, now: Instant, now_ms: u64) -> bool {
        let key = event.key();
        let was_parked = self.parked.contains_key(&key);
        let Some(mut chain) = self.active.remove(&key).or_else(|| self.parked.remove(&key)) else { return false };
        let mut is_parked = was_parked;
        match result {
            Ok(()) => {
                self.delivered += 1;
                if let Some((sequence, done)) = chain.events.pop_front_if(|(_, first)| first.id == event.id) {
                    self.open.remove(&sequence);
                    self.parked_bytes -= if was_parked { done.size() } else { 0 };
                }
                chain = Chain { events: chain.events, ..Chain::new(now) };
                self.is_dirty |= was_parked;
            }
            Err(failure) => {
                if chain.failures == 0 {
                    chain.delivered_then = self.delivered;
                }
                chain.failures += u32::from(!failure.is_overload);
                chain.due = Some(now + chain.backoff.next_delay().max(failure.retry_after));
                let is_alone =
                    !failure.is_overload && chain.failures >= FAILURES && self.delivered > chain.delivered_then;
                is_parked |= self.may_park && (failure.is_rejection || is_alone);
                if is_parked && !was_parked {
                    for (sequence, event) in &mut chain.events {
                        self.open.remove(sequence);
                        event.parked_ms = now_ms;
                        self.parked_bytes += event.size();
                    }
                }
                if let Some((_, first)) =
                    chain.events.front_mut().filter(|(_, first)| is_parked && first.problem != failure.why)
                {
                    first.problem.clone_from(&failure.why);
                    self.is_dirty = true;
                }
            }
        }
        if !chain.events.is_empty() {
            if is_parked { &mut self.parked } else { &mut self.active }.insert(key.clone(), chain);
        }
        self.enforce_limit(&key);
        is_parked
    }

    /// The mark before which every event is delivered or parked. Save the parked events before it.
    pub fn mark(&self) -> &Mark {
        self.open.first_key_value().map_or(&self.last, |(_, (before, _))| before)
    }

    /// The mark after the last event that was taken.
    pub fn last(&self) -> &Mark {
        &self.last
    }

    /// The count of open events, and the time of the oldest.
    pub fn waiting(&self) -> (usize, Option<u64>) {
        (self.open.len(), self.open.values().map(|(_, at_ms)| *at_ms).min())
    }

    /// All parked events.
    pub fn parked(&self) -> impl Iterator<Item = &Outgoing> {
        self.parked.values().flat_map(|chain| chain.events.iter().map(|(_, event)| event))
    }

    /// Whether events were dropped since the last call. Save that with the mark.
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

    fn event(id: u8, line: u8) -> Outgoing {
        let number = PhoneNumber::from_u64(12_015_550_100 + u64::from(line)).ok();
        let [kind, problem, body] = Default::default();
        Outgoing { id: id.to_string(), kind, number, at_ms: 0, parked_ms: 0, problem, body }
    }

    fn filled(events: &[(u8, u8)], saved: Vec<Outgoing>, now: Instant) -> Queue<u8> {
        let mut queue = Queue::new(0, saved, true, now);
        events.iter().for_each(|&(id, line)| queue.push(Some(event(id, line)), id, now, 1));
        queue
    }

    fn ids<'e>(events: impl IntoIterator<Item = &'e Outgoing>) -> Vec<&'e str> {
        events.into_iter().map(|event| event.id.as_str()).collect()
    }

    #[test]
    fn a_rejected_number_is_parked_with_its_later_events_while_the_mark_passes_only_what_is_done() {
        let (now, rejected) = (Instant::now(), Failure { why: "422".into(), is_rejection: true, ..Failure::default() });
        let mut queue = filled(&[(1, 1), (2, 2), (3, 1)], Vec::new(), now);
        let sent = queue.start(now);
        assert_eq!(ids(&sent), ["1", "2"]);
        queue.finish(&sent[1], Ok(()), now, 1);
        assert_eq!(*queue.mark(), 0);
        assert!(queue.finish(&sent[0], Err(&rejected), now, 1));
        queue.push(Some(event(4, 1)), 4, now, 1);
        assert_eq!((*queue.mark(), ids(queue.parked())), (4, vec!["1", "3", "4"]));
        assert!(queue.take_dirty() && queue.start(now).is_empty());
        let later = queue.next_due(now).expect("a retry");
        for id in ["1", "3", "4"] {
            let sent = queue.start(later);
            assert_eq!(ids(&sent), [id]);
            queue.finish(&sent[0], Ok(()), later, 2);
        }
        assert_eq!((queue.parked().count(), queue.parked_bytes), (0, 0));
    }

    #[test]
    fn an_outage_parks_nothing_but_an_event_that_fails_alone_is_parked() {
        let mut now = Instant::now();
        let mut queue = filled(&[(1, 1)], Vec::new(), now);
        let mut fail = |queue: &mut Queue<u8>| {
            now += Duration::from_secs(600);
            let sent = queue.start(now);
            sent[1..].iter().for_each(|other| _ = queue.finish(other, Ok(()), now, 1));
            queue.finish(&sent[0], Err(&Failure { why: "500".into(), ..Failure::default() }), now, 1)
        };
        assert!((0..5).all(|_| !fail(&mut queue)));
        queue.push(Some(event(2, 2)), 2, Instant::now(), 1);
        assert!(fail(&mut queue));
    }

    #[test]
    fn an_overloaded_target_parks_nothing_while_it_accepts_other_events() {
        let mut now = Instant::now();
        let mut queue = filled(&[(1, 1)], Vec::new(), now);
        // Only the third of the other failures parks it.
        for (other, is_overload) in (2..=9).zip([true, true, true, true, false, false, true, false]) {
            now += Duration::from_secs(600);
            queue.push(Some(event(other, other)), other, now, 1);
            let sent = queue.start(now);
            queue.finish(&sent[1], Ok(()), now, 1);
            let is_parked = queue.finish(&sent[0], Err(&Failure { is_overload, ..Failure::default() }), now, 1);
            assert_eq!((is_parked, *queue.mark()), if other == 9 { (true, 9) } else { (false, 0) });
        }
    }

    #[test]
    fn events_that_find_no_room_among_the_parked_ones_are_reported_and_hold_up_no_other() {
        let (now, rejected) = (Instant::now(), Failure { why: "422".into(), is_rejection: true, ..Failure::default() });
        let mut queue = filled(&[], Vec::new(), now);
        for line in 1..=5 {
            queue.push(Some(Outgoing { body: "x".repeat(MAX_PARKED_BYTES / 4), ..event(line, line) }), line, now, 1);
            let sent = queue.start(now);
            queue.finish(&sent[0], Err(&rejected), now, 1);
            assert_eq!((queue.take_overflow(), queue.has_room(), *queue.mark()), (line > 3, true, line));
        }
        assert_eq!((ids(queue.parked()), queue.is_drained()), (vec!["1", "2", "3"], false));
    }

    #[test]
    fn events_that_are_repeated_after_a_restart_keep_their_order_behind_a_parked_one() {
        let queue = filled(&[(1, 1), (2, 1)], vec![event(2, 1)], Instant::now());
        assert_eq!(ids(queue.parked()), ["1", "2"]);
    }
}
