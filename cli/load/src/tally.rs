//! What one worker counted; tallies of all workers add up.

use std::collections::BTreeMap;
use std::time::Duration;

use dnc_proto::v1::Verdict;
use hdrhistogram::Histogram;
use serde::Serialize;
use tokio::time::Instant;
use tonic::{Code, Status};

use crate::Query;

/// The longest time that a histogram tells apart.
const LONGEST: Duration = Duration::from_secs(120);

/// When what is measured begins and ends.
#[derive(Clone, Copy, Debug)]
pub struct Window {
    begin: Instant,
    end: Instant,
}

/// Counts and times of what was answered within a window.
pub struct Tally {
    window: Window,
    /// Requests that were answered (numbers, with a stream).
    pub requests: u64,
    /// Numbers that were answered.
    pub numbers: u64,
    /// Numbers that were answered within the window or not.
    pub all: u64,
    /// Requests that failed, by code.
    pub errors: BTreeMap<&'static str, u64>,
    /// Answers, by verdict.
    pub verdicts: Verdicts,
    /// Nanoseconds from asking to the answer, failures left out.
    pub latency: Histogram<u64>,
    /// The first failure or answer that is not true, within the window or not.
    pub fault: Option<String>,
}

/// Answers, by verdict.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Verdicts {
    /// May be called.
    pub clear: u64,
    /// Must not.
    pub listed: u64,
    /// Cannot be known.
    pub unknown: u64,
    /// The number had an error of its own.
    pub error: u64,
    /// CLEAR although the number is listed: wrong, if its list is loaded.
    pub false_clear: u64,
    /// LISTED although the number is not: another list may have it.
    pub listed_elsewhere: u64,
}

// === impl Window ===

impl Window {
    /// So long, after a warm-up.
    pub fn after(warm_up: Duration, length: Duration) -> Self {
        let begin = Instant::now() + warm_up;
        Self { begin, end: begin + length }
    }

    /// Whether to go on asking.
    pub fn goes_on(&self) -> bool {
        Instant::now() < self.end
    }

    /// How long it is.
    pub fn length(&self) -> Duration {
        self.end - self.begin
    }

    fn counts(&self, now: Instant) -> bool {
        self.begin <= now && now < self.end
    }
}

// === impl Tally ===

impl Tally {
    /// Nothing yet.
    pub fn new(window: Window) -> Self {
        let longest = u64::try_from(LONGEST.as_nanos()).expect("two minutes fit");
        let latency = Histogram::new_with_bounds(1_000, longest, 3).expect("the bounds are far enough apart");
        let (errors, verdicts) = (BTreeMap::new(), Verdicts::default());
        Self { window, requests: 0, numbers: 0, all: 0, errors, verdicts, latency, fault: None }
    }

    /// A request about so many numbers, begun then, was answered now; whether that counts.
    pub fn answered(&mut self, numbers: usize, begun: Instant) -> bool {
        let now = Instant::now();
        self.all += numbers as u64;
        let counts = self.window.counts(now);
        if counts {
            self.requests += 1;
            self.numbers += numbers as u64;
            // Longer than the histogram reaches counts as its end.
            self.latency.saturating_record(u64::try_from((now - begun).as_nanos()).unwrap_or(u64::MAX));
        }
        counts
    }

    /// The same, with the verdicts in the order of the numbers.
    pub fn checked(
        &mut self,
        begun: Instant,
        asked: &[Query],
        verdicts: impl ExactSizeIterator<Item = Verdict>,
    ) -> Result<(), Status> {
        if verdicts.len() != asked.len() {
            return Err(Status::data_loss("a result is missing from the response"));
        }
        let counts = self.answered(asked.len(), begun);
        for (asked, verdict) in asked.iter().zip(verdicts) {
            if verdict != if asked.listed { Verdict::Listed } else { Verdict::Clear } {
                let fault = || format!("wrong verdict: got {verdict:?}, expected listed={}", asked.listed);
                self.fault.get_or_insert_with(fault);
            }
            if counts {
                self.verdicts.count(asked.listed, verdict);
            }
        }
        Ok(())
    }

    /// A request failed.
    pub fn failed(&mut self, status: &Status) {
        self.fault.get_or_insert_with(|| format!("{}: {}", status.code(), status.message()));
        if self.window.counts(Instant::now()) {
            *self.errors.entry(name(status.code())).or_default() += 1;
        }
    }

    /// Adds another worker's.
    pub fn add(&mut self, other: Tally) {
        self.requests += other.requests;
        self.numbers += other.numbers;
        self.all += other.all;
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
        self.fault = self.fault.take().or(other.fault);
    }
}

// === impl Verdicts ===

impl Verdicts {
    fn count(&mut self, listed: bool, verdict: Verdict) {
        match verdict {
            Verdict::Clear => {
                self.clear += 1;
                self.false_clear += u64::from(listed);
            }
            Verdict::Listed => {
                self.listed += 1;
                self.listed_elsewhere += u64::from(!listed);
            }
            Verdict::Unknown => self.unknown += 1,
            Verdict::Unspecified => self.error += 1,
        }
    }
}

fn name(code: Code) -> &'static str {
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

    fn checked(warm_up: Duration, answers: &[(bool, Verdict)]) -> Tally {
        let mut tally = Tally::new(Window::after(warm_up, MINUTE));
        let asked: Vec<Query> =
            answers.iter().map(|(listed, _)| Query { digits: 12_015_550_100, listed: *listed }).collect();
        let verdicts = answers.iter().map(|(_, verdict)| *verdict);
        tally.checked(Instant::now(), &asked, verdicts).expect("as many answers as numbers");
        tally
    }

    #[test]
    fn a_clear_answer_for_a_listed_number_is_counted_apart() {
        let answers = [(true, Verdict::Clear), (false, Verdict::Clear), (false, Verdict::Listed)];
        let mut sum = checked(Duration::ZERO, &answers);
        sum.add(checked(Duration::ZERO, &answers));
        assert_eq!((sum.requests, sum.numbers), (2, 6));
        let expected = Verdicts { clear: 4, listed: 2, false_clear: 2, listed_elsewhere: 2, ..Verdicts::default() };
        assert_eq!(sum.verdicts, expected);
        assert!(sum.fault.is_some());
    }

    #[test]
    fn what_comes_before_the_window_does_not_count_and_is_a_fault_if_it_is_wrong() {
        let tally = checked(MINUTE, &[(true, Verdict::Listed), (false, Verdict::Clear)]);
        assert_eq!((tally.requests, tally.numbers, tally.all, tally.fault), (0, 0, 2, None));
        assert!(checked(MINUTE, &[(true, Verdict::Unknown)]).fault.is_some());
    }

    #[test]
    fn a_missing_answer_is_a_failure() {
        let mut tally = Tally::new(Window::after(Duration::ZERO, MINUTE));
        let asked = [Query { digits: 12_015_550_100, listed: true }];
        let status = tally.checked(Instant::now(), &asked, [].into_iter()).expect_err("one is missing");
        tally.failed(&status);
        assert_eq!((tally.numbers, tally.errors.get("data_loss")), (0, Some(&1)));
    }
}
