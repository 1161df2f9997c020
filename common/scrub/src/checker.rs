//! Checks one batch of numbers, and retries while a router is busy or a shard elects a leader.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use dnc_core::base::failure::FailureKind;
use dnc_core::number::jurisdiction::Jurisdiction;
use dnc_files::MARKED_ID_SUFFIX;
use dnc_proto::v1::{self, PackedVerdict};
use dnc_retry::RetryPolicy;
use futures::future::BoxFuture;
use futures::{StreamExt, TryStreamExt, stream};
use tokio::time::{Instant, sleep};

use crate::addresses::PositionsByState;
use crate::decision::{ScrubOutcome, ScrubVerdict};

const RETRY: RetryPolicy = RetryPolicy::jittered(Duration::from_millis(100), Duration::from_secs(2));
/// The scrub fails if no request succeeds for this long.
const RETRY_TIMEOUT: Duration = Duration::from_secs(120);
/// How long a shard may be unavailable before its numbers count as UNKNOWN.
const SHARD_OUTAGE_TIMEOUT: Duration = Duration::from_secs(30);
/// The concurrent requests for the addresses of one batch.
const MAX_ADDRESS_REQUESTS: usize = 4;

/// A client of the check pipeline. It records every number in the audit log under the scrub's ID.
pub trait Checker: Send + Sync {
    /// One attempt to check these E.164 numbers.
    fn check(
        &self,
        numbers: Vec<u64>,
        reason: CheckReason,
    ) -> BoxFuture<'_, Result<v1::PackedCheckResponse, CheckError>>;
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CheckReason {
    Verdict,
    /// The file marks the numbers as do-not-call. This only leaves a record for compliance reports.
    Marked,
    /// The file has an address in this state for them.
    Address(Jurisdiction),
}

impl CheckReason {
    /// Follows the scrub's ID in the call ID.
    pub fn id_suffix(self) -> &'static str {
        match self {
            Self::Verdict => "",
            Self::Marked => MARKED_ID_SUFFIX,
            Self::Address(_) => "-address",
        }
    }

    /// The options of the check, given those of the scrub.
    pub fn options(self, scrub: v1::CallOptions) -> v1::CallOptions {
        let Self::Address(state) = self else { return scrub };
        v1::CallOptions { state: state.to_string(), zip: String::new(), time_zone: String::new(), ..scrub }
    }
}

#[derive(Clone, Debug, thiserror::Error)]
#[error("{message}")]
pub struct CheckError {
    /// `Unavailable` and `Exhausted` are retried.
    pub kind: FailureKind,
    /// The router's message.
    pub message: String,
    /// The delay that the router requested.
    pub retry_after: Option<Duration>,
}

/// The outcomes of a batch. Numbers with the same result share one.
#[derive(Default)]
pub struct BatchOutcomes {
    pub distinct: Vec<ScrubOutcome>,
    /// For each number, its index in `distinct`.
    pub index: Vec<usize>,
    /// The distinct pairs of time zones and calling window, if they were requested. `hours_index` has each number's
    /// index among them.
    pub hours: Vec<[String; 2]>,
    pub hours_index: Vec<Option<usize>>,
    /// The tenant that the router checked for; empty from a router of release 0.2.
    pub tenant: String,
    /// Whether a router responded that is too old to report policy warnings.
    pub lacks_warnings: bool,
    /// Whether the tenant enforces a policy, or a router is too old to say.
    pub may_enforce_policy: bool,
}

/// A checker with the retry state that all batches of a scrub share.
pub struct RetryingChecker {
    checker: Arc<dyn Checker>,
    state: Mutex<RetryState>,
}

#[derive(Clone, Copy)]
struct RetryState {
    last_success: Instant,
    /// When the current outage of a shard was first seen. It is waited for once, not once per batch.
    outage_since: Option<Instant>,
}

impl RetryingChecker {
    pub fn new(checker: Arc<dyn Checker>) -> Self {
        Self { checker, state: Mutex::new(RetryState { last_success: Instant::now(), outage_since: None }) }
    }

    /// A number with an address gets the strictest of its results.
    pub async fn check(&self, numbers: Vec<u64>, mut addresses: PositionsByState) -> Result<BatchOutcomes, CheckError> {
        let mut outcomes = BatchOutcomes {
            index: vec![0; numbers.len()],
            hours_index: vec![None; numbers.len()],
            ..BatchOutcomes::default()
        };
        let request =
            |positions: &[usize], reason| self.request(positions.iter().map(|i| numbers[*i]).collect(), reason);
        let (mut pending, mut backoff) = (Vec::from_iter(0..numbers.len()), RETRY.backoff());
        while !pending.is_empty() {
            let requests = Vec::from_iter(
                addresses.iter().map(|(state, positions)| request(positions, CheckReason::Address(*state))),
            );
            let responses: Vec<_> = stream::iter(requests).buffered(MAX_ADDRESS_REQUESTS).try_collect().await?;
            outcomes.add(&pending, request(&pending, CheckReason::Verdict).await?)?;
            for (positions, response) in addresses.values().zip(responses) {
                outcomes.restrict(positions, &response)?;
            }
            let is_unavailable = |i: &usize| outcomes.distinct[outcomes.index[*i]].is_unavailable();
            pending.retain(is_unavailable);
            addresses.retain(|_, positions| {
                positions.retain(is_unavailable);
                !positions.is_empty()
            });
            let retry_state = self.update(|state| {
                state.outage_since = (!pending.is_empty()).then(|| state.outage_since.unwrap_or_else(Instant::now));
            });
            match retry_state.outage_since {
                Some(since) if since.elapsed() < SHARD_OUTAGE_TIMEOUT => sleep(backoff.next_delay()).await,
                _ => break,
            }
        }
        Ok(outcomes)
    }

    /// Checks numbers only for the record.
    pub async fn record(&self, numbers: Vec<u64>, reason: CheckReason) -> Result<(), CheckError> {
        for numbers in numbers.chunks(crate::batcher::MAX_BATCH_NUMBERS) {
            self.request(numbers.to_vec(), reason).await?;
        }
        Ok(())
    }

    async fn request(&self, numbers: Vec<u64>, reason: CheckReason) -> Result<v1::PackedCheckResponse, CheckError> {
        let (started, mut backoff) = (Instant::now(), RETRY.backoff());
        loop {
            let error = match self.checker.check(numbers.clone(), reason).await {
                Ok(response) => {
                    self.update(|state| state.last_success = Instant::now());
                    return Ok(response);
                }
                Err(error) => error,
            };
            let waited = self.update(|_| {}).last_success.max(started).elapsed();
            if !matches!(error.kind, FailureKind::Unavailable | FailureKind::Exhausted) || waited > RETRY_TIMEOUT {
                return Err(error);
            }
            sleep(backoff.next_delay().max(error.retry_after.unwrap_or_default()).min(RETRY_TIMEOUT)).await;
        }
    }

    fn update(&self, change: impl FnOnce(&mut RetryState)) -> RetryState {
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        change(&mut state);
        *state
    }
}

impl BatchOutcomes {
    /// Adds a response's outcomes to `distinct`, and returns the index for each of `count` numbers. Fails if one has none.
    fn read(&mut self, count: usize, response: &v1::PackedCheckResponse) -> Result<Vec<usize>, CheckError> {
        let incomplete = || {
            let message = "the router's response does not have a result for every number".into();
            CheckError { kind: FailureKind::Internal, message, retry_after: None }
        };
        if response.verdicts.len() != count {
            return Err(incomplete());
        }
        self.lacks_warnings |= !response.has_warnings;
        self.may_enforce_policy |= !response.no_policy_enforced;
        let first = self.distinct.len();
        self.distinct.extend(response.answers.iter().cloned().map(ScrubOutcome::new));
        let index = |i| match response.answer_index(i) {
            Some(index) => Ok(first + index),
            None if i32::from(response.verdicts[i]) == PackedVerdict::Invalid as i32 => {
                let error = response.result(i).and_then(|result| result.error).ok_or_else(incomplete)?;
                self.distinct.push(ScrubOutcome::without_check(ScrubVerdict::Invalid, error.message));
                Ok(self.distinct.len() - 1)
            }
            None => Err(incomplete()),
        };
        (0..count).map(index).collect()
    }

    /// Combines the outcomes of the numbers at `positions` with another response to them.
    fn restrict(&mut self, positions: &[usize], response: &v1::PackedCheckResponse) -> Result<(), CheckError> {
        let mut combined = HashMap::new();
        for (position, other) in positions.iter().zip(self.read(positions.len(), response)?) {
            let (own, distinct) = (self.index[*position], &mut self.distinct);
            self.index[*position] = *combined.entry((own, other)).or_insert_with(|| {
                distinct[own].restricted_by(&distinct[other]).map_or(own, |outcome| {
                    distinct.push(outcome);
                    distinct.len() - 1
                })
            });
        }
        Ok(())
    }

    /// Records the response to the numbers at `positions`.
    fn add(&mut self, positions: &[usize], response: v1::PackedCheckResponse) -> Result<(), CheckError> {
        for (position, index) in positions.iter().zip(self.read(positions.len(), &response)?) {
            self.index[*position] = index;
        }
        for (position, index) in positions.iter().zip(&response.hours_index) {
            let is_valid = self.distinct[self.index[*position]].verdict != ScrubVerdict::Invalid;
            self.hours_index[*position] = is_valid.then_some(self.hours.len() + *index as usize);
        }
        self.hours.extend(response.hours.into_iter().map(|hours| [hours.time_zones.join(" "), hours.window]));
        self.tenant = response.tenant;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use futures::FutureExt;

    use super::*;

    /// Responds to its n-th request with one verdict for all numbers, or with an error. It returns at most 3 verdicts,
    /// so a larger request gets a short response.
    struct ScriptedChecker<F>(AtomicUsize, F);

    impl<F: Fn(usize) -> Result<PackedVerdict, FailureKind> + Send + Sync> Checker for ScriptedChecker<F> {
        fn check(
            &self,
            numbers: Vec<u64>,
            _: CheckReason,
        ) -> BoxFuture<'_, Result<v1::PackedCheckResponse, CheckError>> {
            let response = self.1(self.0.fetch_add(1, Ordering::Relaxed)).map(|verdict| v1::PackedCheckResponse {
                verdicts: vec![verdict as u8; numbers.len().min(3)],
                answers: vec![v1::PackedAnswer { verdict: verdict.into(), ..Default::default() }],
                ..Default::default()
            });
            std::future::ready(response.map_err(|kind| CheckError { kind, message: "no".into(), retry_after: None }))
                .boxed()
        }
    }

    fn checker(
        script: impl Fn(usize) -> Result<PackedVerdict, FailureKind> + Send + Sync + 'static,
    ) -> RetryingChecker {
        RetryingChecker::new(Arc::new(ScriptedChecker(AtomicUsize::new(0), script)))
    }

    async fn verdict(checker: &RetryingChecker) -> Result<ScrubVerdict, FailureKind> {
        let outcomes =
            checker.check(vec![12_015_550_100], PositionsByState::new()).await.map_err(|error| error.kind)?;
        Ok(outcomes.distinct[outcomes.index[0]].verdict)
    }

    #[tokio::test(start_paused = true)]
    async fn retries_through_overload_and_failover() {
        let steps = [Err(FailureKind::Exhausted), Err(FailureKind::Unavailable), Ok(PackedVerdict::Unavailable)];
        let checker = checker(move |n| steps.get(n).copied().unwrap_or(Ok(PackedVerdict::Listed)));
        assert_eq!(verdict(&checker).await, Ok(ScrubVerdict::Listed));
    }

    #[tokio::test(start_paused = true)]
    async fn shard_outage_delays_only_the_first_batch() {
        let (checker, started) = (checker(|_| Ok(PackedVerdict::Unavailable)), Instant::now());
        for _ in 0..10 {
            assert_eq!(verdict(&checker).await, Ok(ScrubVerdict::Unknown));
        }
        assert!((SHARD_OUTAGE_TIMEOUT..2 * SHARD_OUTAGE_TIMEOUT).contains(&started.elapsed()));
    }

    #[tokio::test(start_paused = true)]
    async fn a_rejection_fails_immediately_and_an_outage_eventually() {
        let started = Instant::now();
        assert_eq!(verdict(&checker(|_| Err(FailureKind::Forbidden))).await, Err(FailureKind::Forbidden));
        assert_eq!(started.elapsed(), Duration::ZERO);
        assert_eq!(verdict(&checker(|_| Err(FailureKind::Unavailable))).await, Err(FailureKind::Unavailable));
    }

    #[tokio::test(start_paused = true)]
    async fn the_check_with_an_address_is_retried_and_can_only_block() {
        use PackedVerdict::{AttemptLimit, Clear, Listed, Unavailable};
        // Each round checks with the address first.
        for (steps, expected) in [
            (&[AttemptLimit, Clear][..], [Clear, AttemptLimit]),
            (&[Clear, Listed], [Listed, Listed]),
            (&[Unavailable, Clear, Clear, Clear], [Clear, Clear]),
            (&[Clear, Unavailable, AttemptLimit, Clear], [Clear, AttemptLimit]),
        ] {
            let addresses = [("US-FL".parse().unwrap(), vec![1])].into();
            let outcomes = checker(|n| Ok(steps[n])).check(vec![12_015_550_100; 2], addresses).await.unwrap();
            assert_eq!([0, 1].map(|i| outcomes.distinct[outcomes.index[i]].result.verdict()), expected);
        }
    }

    #[tokio::test]
    async fn a_short_response_is_an_error() {
        assert!(
            checker(|_| Ok(PackedVerdict::Clear))
                .check(vec![12_015_550_100; 4], PositionsByState::new())
                .await
                .is_err()
        );
    }
}
