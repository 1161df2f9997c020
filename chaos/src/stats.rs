//! Statistics over the clients' operation history: throughput, and check latency with and without faults.

use std::time::Duration;

use dnc_core::verdict::{Cause, Verdict};
use dnc_tests::history::{Event, Moment, Operation, WriteOutcome};
use serde::Serialize;

/// The period from the start of a round's faults until the cluster has recovered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FaultWindow {
    /// When the first action started.
    pub from: Moment,
    /// When the cluster was healthy again.
    pub until: Moment,
}

/// Latency percentiles of a set of check requests.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize)]
pub struct Latency {
    /// The number of requests. A bulk check counts as one.
    pub checks: usize,
    /// The median, in milliseconds.
    pub p50_ms: f64,
    /// The 99th percentile, in milliseconds.
    pub p99_ms: f64,
    /// The 99.9th percentile, in milliseconds.
    pub p999_ms: f64,
    /// The maximum, in milliseconds.
    pub max_ms: f64,
}

/// The operations that completed in one second.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize)]
pub struct SecondStats {
    /// Completed check requests. A bulk check counts as one.
    pub checks: usize,
    /// Checks that returned an error or UNKNOWN `unavailable`.
    pub failed: usize,
    /// Writes that were acknowledged.
    pub writes: usize,
    /// Writes that were not acknowledged.
    pub unconfirmed: usize,
    /// The p99.9 check latency, in milliseconds.
    pub p999_ms: f64,
}

// === impl FaultWindow ===

impl FaultWindow {
    /// Returns whether an operation overlaps this window, extended by `grace` for retries that may still be in
    /// progress.
    pub fn overlaps(&self, event: &Event, grace: Duration) -> bool {
        event.ended >= self.from && event.started.0 <= self.until.0.saturating_add(nanos(grace))
    }
}

fn nanos(time: Duration) -> u64 {
    u64::try_from(time.as_nanos()).unwrap_or(u64::MAX)
}

/// Yields one event per check request. A bulk check has one event per number, all with the same start and end.
fn check_requests(events: &[Event]) -> impl Iterator<Item = &Event> {
    let mut last = None;
    events.iter().filter(move |event| {
        let is_check = matches!(event.operation, Operation::Check(_));
        is_check && last.replace(request_key(event)) != Some(request_key(event))
    })
}

/// Identifies the request that an event belongs to.
fn request_key(event: &Event) -> (u32, Moment, Moment) {
    (event.client, event.started, event.ended)
}

/// Counts the check requests with more than one number.
pub fn count_bulk_checks(events: &[Event]) -> usize {
    let checks: Vec<&Event> = events.iter().filter(|event| matches!(event.operation, Operation::Check(_))).collect();
    let same = |pair: &[&Event]| request_key(pair[0]) == request_key(pair[1]);
    // Count only the first pair in each run of events from the same request.
    let starts_run = |(index, pair): (usize, &[&Event])| {
        same(pair) && (index == 0 || request_key(checks[index - 1]) != request_key(pair[0]))
    };
    checks.windows(2).enumerate().filter(|pair| starts_run(*pair)).count()
}

/// Returns the check latency inside the fault windows, and outside them.
pub fn latencies(events: &[Event], windows: &[FaultWindow]) -> (Latency, Latency) {
    let (during, baseline): (Vec<&Event>, Vec<&Event>) =
        check_requests(events).partition(|event| windows.iter().any(|window| window.overlaps(event, Duration::ZERO)));
    (latency(&during), latency(&baseline))
}

fn latency(requests: &[&Event]) -> Latency {
    let mut sorted: Vec<Duration> = requests.iter().map(|event| event.latency()).collect();
    sorted.sort_unstable();
    let percentile = |permille: usize| -> f64 {
        let rank = (sorted.len() * permille).div_ceil(1_000).max(1) - 1;
        sorted.get(rank).map_or(0.0, |time| (time.as_secs_f64() * 1e6).round() / 1e3)
    };
    Latency {
        checks: sorted.len(),
        p50_ms: percentile(500),
        p99_ms: percentile(990),
        p999_ms: percentile(999),
        max_ms: percentile(1_000),
    }
}

/// Returns the longest interval between two consecutive acknowledged writes.
pub fn longest_without_writes(events: &[Event]) -> Duration {
    let mut acknowledged: Vec<Moment> =
        events.iter().filter(|event| write_acknowledged(event) == Some(true)).map(|e| e.ended).collect();
    acknowledged.sort_unstable();
    acknowledged.windows(2).map(|pair| pair[1].since(pair[0])).max().unwrap_or_default()
}

/// Returns whether a write was acknowledged, or `None` if the event is a check.
fn write_acknowledged(event: &Event) -> Option<bool> {
    match event.operation {
        Operation::Check(_) => None,
        Operation::Suppress(outcome) | Operation::Remove(outcome) => Some(outcome == WriteOutcome::Acknowledged),
    }
}

fn is_failed_check(event: &Event) -> bool {
    matches!(event.operation, Operation::Check(Err(_) | Ok(Verdict::Unknown(Cause::Unavailable))))
}

/// Groups operations by the second in which they completed.
pub fn per_second(events: &[Event]) -> Vec<SecondStats> {
    let bucket = |event: &Event| usize::try_from(event.ended.0 / 1_000_000_000).unwrap_or(usize::MAX);
    let count = events.iter().map(|event| bucket(event) + 1).max().unwrap_or(0);
    let mut seconds = vec![SecondStats::default(); count];
    let mut requests_by_second: Vec<Vec<&Event>> = vec![Vec::new(); count];
    for request in check_requests(events) {
        let second = &mut seconds[bucket(request)];
        second.checks += 1;
        second.failed += usize::from(is_failed_check(request));
        requests_by_second[bucket(request)].push(request);
    }
    for event in events {
        match write_acknowledged(event) {
            Some(true) => seconds[bucket(event)].writes += 1,
            Some(false) => seconds[bucket(event)].unconfirmed += 1,
            None => {}
        }
    }
    for (second, requests) in seconds.iter_mut().zip(&requests_by_second) {
        second.p999_ms = latency(requests).p999_ms;
    }
    seconds
}

#[cfg(test)]
mod tests {
    use super::*;
    use dnc_tests::numbers::number;

    const MS: u64 = 1_000_000;

    fn event(client: u32, started: u64, ended: u64, operation: Operation) -> Event {
        Event { client, number: number(212, 150), started: Moment(started), ended: Moment(ended), operation }
    }

    fn check(client: u32, started_ms: u64, ended_ms: u64) -> Event {
        event(client, started_ms * MS, ended_ms * MS, Operation::Check(Ok(Verdict::Clear)))
    }

    #[test]
    fn bulk_check_counts_as_one_request() {
        let events = [check(1, 0, 5), check(1, 0, 5), check(2, 0, 5), check(1, 6, 7)];
        let (_, baseline) = latencies(&events, &[]);
        assert_eq!((baseline.checks, baseline.max_ms), (3, 5.0));
        assert_eq!(count_bulk_checks(&events), 1);
    }

    #[test]
    fn latencies_are_split_by_fault_window() {
        let events = [check(1, 0, 10), check(1, 20, 120), check(1, 200, 201)];
        let windows = [FaultWindow { from: Moment(100 * MS), until: Moment(150 * MS) }];
        let (during, baseline) = latencies(&events, &windows);
        assert_eq!((during.checks, during.max_ms), (1, 100.0));
        assert_eq!((baseline.checks, baseline.max_ms), (2, 10.0));
    }

    #[test]
    fn p999_of_1000_requests_is_second_slowest() {
        let events: Vec<Event> = (1..=1_000).map(|index| check(1, index * 2_000, index * 2_000 + index)).collect();
        let (_, baseline) = latencies(&events, &[]);
        assert_eq!((baseline.p50_ms, baseline.p999_ms, baseline.max_ms), (500.0, 999.0, 1_000.0));
    }

    #[test]
    fn operations_count_in_the_second_they_complete() {
        let write = |ended, outcome| event(1, 0, ended * MS, Operation::Suppress(outcome));
        let error = event(2, 0, 1_500 * MS, Operation::Check(Err("nobody".into())));
        let events = [
            check(1, 900, 1_100),
            error,
            write(100, WriteOutcome::Acknowledged),
            write(1_900, WriteOutcome::Unknown),
            write(1_950, WriteOutcome::Acknowledged),
        ];
        let seconds = per_second(&events);
        assert_eq!((seconds[0].checks, seconds[0].writes), (0, 1));
        assert_eq!((seconds[1].checks, seconds[1].failed, seconds[1].writes, seconds[1].unconfirmed), (2, 1, 1, 1));
        assert_eq!(longest_without_writes(&events), Duration::from_millis(1_850));
    }
}
