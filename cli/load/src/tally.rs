//! The counts and latencies that a load worker records. The tallies of all workers can be merged.

use std::collections::BTreeMap;
use std::time::Duration;

use dnc_proto::v1::Verdict;
use hdrhistogram::Histogram;
use serde::Serialize;
use tokio::time::Instant;
use tonic::{Code, Status};

use crate::Query;

/// The upper bound of the latency histogram.
const MAX_LATENCY: Duration = Duration::from_secs(120);

/// The time span in which results are measured.
#[derive(Clone, Copy, Debug)]
pub struct Window {
    start: Instant,
    end: Instant,
}

/// The counts and latencies of the responses that arrived within a window.
pub struct Tally {
    window: Window,
    /// Completed requests. On a stream, each number counts as a request.
    pub requests: u64,
    /// Numbers in the completed requests.
    pub numbers: u64,
    /// Like `numbers`, but including those outside the window.
    pub total_numbers: u64,
    /// Failed requests, by gRPC status code.
    pub errors: BTreeMap<&'static str, u64>,
    /// Results, by verdict.
    pub verdicts: VerdictCounts,
    /// The latency of successful requests, in nanoseconds.
    pub latency: Histogram<u64>,
    /// The first failed request or wrong verdict, even outside the window.
    pub first_error: Option<String>,
}

/// Counts of check results by verdict.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct VerdictCounts {
    /// CLEAR: the number may be called.
    pub clear: u64,
    /// LISTED: the number must not be called.
    pub listed: u64,
    /// UNKNOWN: the router could not decide.
    pub unknown: u64,
    /// Numbers that got an error instead of a verdict.
    pub error: u64,
    /// CLEAR where LISTED was expected. This is a bug if the number's list is imported.
    pub false_clear: u64,
    /// LISTED where CLEAR was expected. Another list may contain the number.
    pub listed_elsewhere: u64,
}

// === impl Window ===

impl Window {
    /// Creates a window that starts `warm_up` from now and lasts for `length`.
    pub fn after(warm_up: Duration, length: Duration) -> Self {
        let start = Instant::now() + warm_up;
        Self { start, end: start + length }
    }

    /// Whether workers should keep sending requests: true during the warm-up and until the window ends.
    pub fn is_running(&self) -> bool {
        Instant::now() < self.end
    }

    /// Returns the duration, excluding the warm-up.
    pub fn length(&self) -> Duration {
        self.end - self.start
    }

    fn contains(&self, now: Instant) -> bool {
        self.start <= now && now < self.end
    }
}

// === impl Tally ===

impl Tally {
    /// Creates an empty tally. Latencies have a resolution of about 1 µs and 3 significant digits.
    pub fn new(window: Window) -> Self {
        let max_nanos = u64::try_from(MAX_LATENCY.as_nanos()).expect("2 minutes of nanoseconds fit in a u64");
        let latency = Histogram::new_with_bounds(1_000, max_nanos, 3).expect("the bounds are far enough apart");
        let (errors, verdicts) = (BTreeMap::new(), VerdictCounts::default());
        Self { window, requests: 0, numbers: 0, total_numbers: 0, errors, verdicts, latency, first_error: None }
    }

    /// Records that a request for `numbers` numbers, sent at `started`, has just completed. Returns whether that is
    /// within the window.
    pub fn record_response(&mut self, numbers: usize, started: Instant) -> bool {
        let now = Instant::now();
        self.total_numbers += numbers as u64;
        let in_window = self.window.contains(now);
        if in_window {
            self.requests += 1;
            self.numbers += numbers as u64;
            // A latency above the histogram's range is recorded as its maximum.
            self.latency.saturating_record(u64::try_from((now - started).as_nanos()).unwrap_or(u64::MAX));
        }
        in_window
    }

    /// Records a response, and compares its verdicts with `expected`, in order. Fails if the counts differ.
    pub fn record_verdicts(
        &mut self,
        started: Instant,
        expected: &[Query],
        verdicts: impl ExactSizeIterator<Item = Verdict>,
    ) -> Result<(), Status> {
        if verdicts.len() != expected.len() {
            return Err(Status::data_loss("a result is missing from the response"));
        }
        let in_window = self.record_response(expected.len(), started);
        for (expected, verdict) in expected.iter().zip(verdicts) {
            if verdict != if expected.listed { Verdict::Listed } else { Verdict::Clear } {
                let message = || format!("wrong verdict: got {verdict:?}, expected listed={}", expected.listed);
                self.first_error.get_or_insert_with(message);
            }
            if in_window {
                self.verdicts.record(expected.listed, verdict);
            }
        }
        Ok(())
    }

    /// Records a failed request.
    pub fn record_failure(&mut self, status: &Status) {
        self.first_error.get_or_insert_with(|| format!("{}: {}", status.code(), status.message()));
        if self.window.contains(Instant::now()) {
            *self.errors.entry(code_name(status.code())).or_default() += 1;
        }
    }

    /// Adds the results of another worker.
    pub fn merge(&mut self, other: Tally) {
        self.requests += other.requests;
        self.numbers += other.numbers;
        self.total_numbers += other.total_numbers;
        for (code, count) in other.errors {
            *self.errors.entry(code).or_default() += count;
        }
        self.verdicts.clear += other.verdicts.clear;
        self.verdicts.listed += other.verdicts.listed;
        self.verdicts.unknown += other.verdicts.unknown;
        self.verdicts.error += other.verdicts.error;
        self.verdicts.false_clear += other.verdicts.false_clear;
        self.verdicts.listed_elsewhere += other.verdicts.listed_elsewhere;
        self.latency.add(&other.latency).expect("all histograms have the same bounds");
        self.first_error = self.first_error.take().or(other.first_error);
    }
}

// === impl VerdictCounts ===

impl VerdictCounts {
    fn record(&mut self, expected_listed: bool, verdict: Verdict) {
        match verdict {
            Verdict::Clear => {
                self.clear += 1;
                self.false_clear += u64::from(expected_listed);
            }
            Verdict::Listed => {
                self.listed += 1;
                self.listed_elsewhere += u64::from(!expected_listed);
            }
            Verdict::Unknown => self.unknown += 1,
            Verdict::Unspecified => self.error += 1,
        }
    }
}

fn code_name(code: Code) -> &'static str {
    match code {
        Code::Cancelled => "cancelled",
        Code::InvalidArgument => "invalid_argument",
        Code::Unauthenticated => "unauthenticated",
        Code::PermissionDenied => "permission_denied",
        Code::DeadlineExceeded => "deadline_exceeded",
        Code::ResourceExhausted => "resource_exhausted",
        Code::Unavailable => "unavailable",
        Code::Internal => "internal",
        Code::DataLoss => "data_loss",
        Code::Unimplemented => "unimplemented",
        _ => "other",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE: Duration = Duration::from_secs(60);

    fn tally_with(warm_up: Duration, results: &[(bool, Verdict)]) -> Tally {
        let mut tally = Tally::new(Window::after(warm_up, MINUTE));
        let queries: Vec<Query> =
            results.iter().map(|(listed, _)| Query { digits: 12_015_550_100, listed: *listed }).collect();
        let verdicts = results.iter().map(|(_, verdict)| *verdict);
        tally.record_verdicts(Instant::now(), &queries, verdicts).expect("there is one verdict per number");
        tally
    }

    #[test]
    fn false_clears_are_counted_separately() {
        let results = [(true, Verdict::Clear), (false, Verdict::Clear), (false, Verdict::Listed)];
        let mut sum = tally_with(Duration::ZERO, &results);
        sum.merge(tally_with(Duration::ZERO, &results));
        assert_eq!((sum.requests, sum.numbers), (2, 6));
        let expected =
            VerdictCounts { clear: 4, listed: 2, false_clear: 2, listed_elsewhere: 2, ..VerdictCounts::default() };
        assert_eq!(sum.verdicts, expected);
        assert!(sum.first_error.is_some());
    }

    #[test]
    fn warm_up_results_are_verified_but_not_counted() {
        let tally = tally_with(MINUTE, &[(true, Verdict::Listed), (false, Verdict::Clear)]);
        assert_eq!((tally.requests, tally.numbers, tally.total_numbers, tally.first_error), (0, 0, 2, None));
        assert!(tally_with(MINUTE, &[(true, Verdict::Unknown)]).first_error.is_some());
    }

    #[test]
    fn missing_result_is_a_failure() {
        let mut tally = Tally::new(Window::after(Duration::ZERO, MINUTE));
        let queries = [Query { digits: 12_015_550_100, listed: true }];
        let status =
            tally.record_verdicts(Instant::now(), &queries, [].into_iter()).expect_err("a missing verdict should fail");
        tally.record_failure(&status);
        assert_eq!((tally.numbers, tally.errors.get("data_loss")), (0, Some(&1)));
    }
}
