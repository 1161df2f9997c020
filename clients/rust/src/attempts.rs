//! The retry loop: router selection, timeouts, backoff and failover.

use dnc_proto::PUSHBACK_KEY;
use dnc_proto::status::never_left;
use dnc_retry::RetryPolicy;
use std::error::Error as _;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};
use tonic::transport::Channel;
use tonic::{Code, Status};

/// Added to the attempt timeout for each number in a bulk check.
const TIMEOUT_PER_NUMBER: Duration = Duration::from_micros(100);
/// Caps the attempt timeout of a bulk check.
const MAX_ATTEMPT_TIMEOUT: Duration = Duration::from_secs(1);
/// The longest pause between rounds, unless a router requests a longer one.
const MAX_BACKOFF: Duration = Duration::from_secs(2);
/// A router that has not responded for this long gets a health check with the same timeout. The client fails over after
/// 2 consecutive health checks time out.
const STALL_TIMEOUT: Duration = Duration::from_millis(500);

/// The time limits for retrying a call.
#[derive(Clone, Copy, Debug)]
pub struct Policy {
    /// The timeout of one attempt.
    pub attempt_timeout: Duration,
    /// The timeout of all attempts together.
    pub total_timeout: Duration,
    /// The pause after a round in which every router failed. It doubles each round, up to 2 seconds.
    pub initial_backoff: Duration,
}

// === impl Policy ===

impl Policy {
    /// Scales the policy for a request with `count` numbers. The attempt timeout grows with each number, up to the
    /// router's own default timeout, and the total allows at least 2 attempts.
    pub fn for_numbers(self, count: usize) -> Policy {
        let extra = TIMEOUT_PER_NUMBER * u32::try_from(count).unwrap_or(u32::MAX);
        let attempt = (self.attempt_timeout + extra).min(MAX_ATTEMPT_TIMEOUT).max(self.attempt_timeout);
        Policy { attempt_timeout: attempt, total_timeout: self.total_timeout.max(attempt * 2), ..self }
    }
}

/// The connections to all routers. Calls start at the last router that returned a final response or passed a health
/// check.
#[derive(Clone)]
pub struct RouterPool {
    routers: Arc<[Channel]>,
    current: Arc<AtomicUsize>,
}

/// The response to one attempt, which may be incomplete.
#[derive(Debug)]
pub struct AttemptResponse<T> {
    response: T,
    /// The number of items without a final result. Another router may resolve them.
    unresolved: u32,
}

/// A call that failed after any retries.
#[derive(Debug)]
pub struct CallError {
    /// The error of the last attempt.
    pub status: Status,
    /// Whether any attempt, not only the last, may have been applied although its response was lost.
    pub maybe_applied: bool,
}

// === impl AttemptResponse ===

impl<T> AttemptResponse<T> {
    /// Wraps a response. It is final if `unresolved` is 0.
    pub fn new(response: T, unresolved: u32) -> Self {
        Self { response, unresolved }
    }
}

/// Whether a retry, on this router or another, may succeed.
fn is_retryable(status: &Status) -> bool {
    match status.code() {
        Code::Unavailable | Code::DeadlineExceeded | Code::ResourceExhausted | Code::Cancelled => true,
        // A connection that broke in the middle of a call.
        Code::Unknown | Code::Internal => status.source().is_some(),
        _ => false,
    }
}

/// Returns the retry delay that an overloaded router requested, if any.
pub fn pushback(status: &Status) -> Option<Duration> {
    let value = status.metadata().get(PUSHBACK_KEY)?;
    value.to_str().ok()?.parse().ok().map(Duration::from_millis)
}

/// Whether the request may have been applied despite the error. False only if it was never sent, or if the router
/// rejected it with an error that is not retryable.
pub(super) fn may_have_applied(status: &Status) -> bool {
    // A failure in the router or on the response path is not a rejection.
    let fault = matches!(status.code(), Code::Unknown | Code::Internal | Code::DataLoss);
    (fault || is_retryable(status)) && !never_left(status)
}

// === impl RouterPool ===

impl RouterPool {
    /// Starts at the first of `routers`, which must not be empty.
    pub fn new(routers: Arc<[Channel]>) -> Self {
        Self { routers, current: Arc::new(AtomicUsize::new(0)) }
    }

    /// Tries the routers round-robin under `policy`. `call` receives a connection and the attempt's timeout.
    pub async fn run<T, F>(&self, policy: Policy, call: impl Fn(Channel, Duration) -> F) -> Result<T, CallError>
    where
        F: Future<Output = Result<AttemptResponse<T>, Status>>,
    {
        let count = self.routers.len();
        let first = self.current.load(Ordering::Relaxed);
        let attempt = |attempt_index: usize, attempt_timeout: Duration| {
            let index = (first + attempt_index) % count;
            let router = &self.routers[index];
            let result = call(router.clone(), attempt_timeout);
            async move {
                let result = tokio::select! {
                    biased;
                    result = result => result,
                    status = wait_for_stall(router), if count > 1 && attempt_timeout > 2 * STALL_TIMEOUT => Err(status),
                };
                if result.as_ref().is_ok_and(|result| result.unresolved == 0) {
                    self.current.store(index, Ordering::Relaxed);
                }
                result
            }
        };
        retry(policy, attempt, count).await
    }

    /// Makes later calls start at the next router. Returns the number of routers.
    pub fn rotate(&self) -> usize {
        let count = self.routers.len();
        self.current.store((self.current.load(Ordering::Relaxed) + 1) % count, Ordering::Relaxed);
        count
    }

    /// Returns the connection to the first router that passes a health check. Each router has `probe_timeout` to
    /// respond.
    pub async fn first_ready(&self, probe_timeout: Duration) -> Result<Channel, Status> {
        match self.probe(probe_timeout).await? {
            (channel, true) => Ok(channel),
            (_, false) => Err(Status::unavailable(
                "the router is not ready; if it is not just starting or stopping, the cluster's status says why",
            )),
        }
    }

    /// Like [`Self::first_ready`], but settles for a router that is not ready. The routers of a replaced cluster never
    /// are, and an operator must still be able to export its data or reinstate it.
    pub async fn first_responding(&self, probe_timeout: Duration) -> Result<Channel, Status> {
        Ok(self.probe(probe_timeout).await?.0)
    }

    /// Returns the first router that is ready, or else the first that responds, and whether it is ready.
    async fn probe(&self, probe_timeout: Duration) -> Result<(Channel, bool), Status> {
        let count = self.routers.len();
        let first = self.current.load(Ordering::Relaxed);
        let (mut unready, mut last_error) = (None, Status::unavailable("no router is reachable"));
        for attempt in 0..count {
            let index = (first + attempt) % count;
            let channel = self.routers[index].clone();
            match timeout(probe_timeout, is_ready(channel.clone())).await {
                Ok(Ok(true)) => {
                    self.current.store(index, Ordering::Relaxed);
                    return Ok((channel, true));
                }
                Ok(Ok(false)) => unready = unready.or(Some((channel, false))),
                Ok(Err(status)) => last_error = status,
                Err(_) => last_error = Status::unavailable("the router did not respond in time"),
            }
        }
        unready.ok_or(last_error)
    }
}

/// Makes sequential attempts until one is final. At the deadline, returns the best response, or the last error if there
/// is none.
async fn retry<T, F>(
    policy: Policy,
    attempt: impl Fn(usize, Duration) -> F,
    router_count: usize,
) -> Result<T, CallError>
where
    F: Future<Output = Result<AttemptResponse<T>, Status>>,
{
    let deadline = Instant::now() + policy.total_timeout;
    let mut best: Option<AttemptResponse<T>> = None;
    let mut error =
        CallError { status: Status::deadline_exceeded("no router responded in time"), maybe_applied: false };
    let mut backoff = RetryPolicy::without_jitter(policy.initial_backoff, MAX_BACKOFF).backoff();
    // The longest retry delay that a router requested in this round.
    let mut requested_delay = Duration::ZERO;
    let mut is_last_round = false;
    for attempt_index in 0.. {
        let remaining = deadline.saturating_duration_since(Instant::now());
        if remaining.is_zero() {
            break;
        }
        let attempt_timeout = remaining.min(policy.attempt_timeout);
        match timeout(attempt_timeout, attempt(attempt_index, attempt_timeout)).await {
            Ok(Ok(reply)) if reply.unresolved == 0 => return Ok(reply.response),
            Ok(Ok(reply)) => {
                if best.as_ref().is_none_or(|best| reply.unresolved < best.unresolved) {
                    best = Some(reply);
                }
            }
            Ok(Err(status)) => {
                error.maybe_applied |= may_have_applied(&status);
                requested_delay = requested_delay.max(pushback(&status).unwrap_or_default());
                error.status = status;
                if !is_retryable(&error.status) {
                    return Err(error);
                }
            }
            Err(_) => {
                error.maybe_applied = true;
                error.status = Status::deadline_exceeded("the router did not respond in time");
            }
        }
        if (attempt_index + 1) % router_count == 0 {
            if is_last_round {
                break;
            }
            // Every router has been tried. Back off to spare the routers and this machine.
            let remaining = deadline.saturating_duration_since(Instant::now());
            let mut delay = backoff.next_delay().max(requested_delay.mul_f64(rand::random_range(1.0..1.5)));
            if !requested_delay.is_zero() && delay >= remaining {
                delay = remaining.mul_f64(rand::random_range(0.25..0.5));
                is_last_round = true;
            }
            sleep(delay.min(remaining)).await;
            requested_delay = Duration::ZERO;
        }
    }
    best.map(|best| best.response).ok_or(error)
}

/// Completes when a router stops responding to health checks. Writes have timeouts of several seconds, which a stalled
/// router would otherwise use up.
async fn wait_for_stall(router: &Channel) -> Status {
    // Any response, even an error, shows that the router is alive.
    let is_silent = async || timeout(STALL_TIMEOUT, is_ready(router.clone())).await.is_err();
    loop {
        sleep(STALL_TIMEOUT).await;
        if is_silent().await && is_silent().await {
            return Status::deadline_exceeded("the router stopped responding");
        }
    }
}

/// Asks a router whether it is ready. A running router cannot serve requests until it has the cluster's metadata.
async fn is_ready(channel: Channel) -> Result<bool, Status> {
    use tonic_health::pb::HealthCheckRequest;
    use tonic_health::pb::health_check_response::ServingStatus;
    use tonic_health::pb::health_client::HealthClient;
    let request = HealthCheckRequest::default();
    Ok(HealthClient::new(channel).check(request).await?.into_inner().status() == ServingStatus::Serving)
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use tonic::ConnectError;
    use tonic::metadata::AsciiMetadataValue;

    use super::*;

    const POLICY: Policy = Policy {
        attempt_timeout: Duration::from_millis(300),
        total_timeout: Duration::from_millis(1_000),
        initial_backoff: Duration::from_millis(5),
    };

    type AttemptResult = Result<AttemptResponse<&'static str>, Status>;

    /// Retries with scripted attempt results, repeating the last one. Returns the outcome and the number of attempts.
    async fn run(policy: Policy, script: &[AttemptResult]) -> (Result<&'static str, CallError>, usize) {
        let attempts = Cell::new(0);
        let attempt = |attempt_index: usize, _timeout: Duration| {
            attempts.set(attempts.get() + 1);
            let step = match &script[attempt_index.min(script.len() - 1)] {
                Ok(reply) => Ok(AttemptResponse::new(reply.response, reply.unresolved)),
                Err(status) => Err(status.clone()),
            };
            async move {
                match step {
                    Err(status) if status.message() == "hang" => std::future::pending().await,
                    step => step,
                }
            }
        };
        let outcome = retry(policy, attempt, 2).await;
        (outcome, attempts.get())
    }

    fn success(response: &'static str) -> AttemptResult {
        Ok(AttemptResponse::new(response, 0))
    }

    fn hang() -> AttemptResult {
        Err(Status::unavailable("hang"))
    }

    fn rejected() -> AttemptResult {
        Err(Status::invalid_argument("no number"))
    }

    /// The response of an overloaded router.
    fn busy() -> AttemptResult {
        let mut status = Status::resource_exhausted("busy");
        status.metadata_mut().insert(PUSHBACK_KEY, AsciiMetadataValue::from(1_000u64));
        Err(status)
    }

    /// The status that tonic returns when it cannot connect.
    fn connect_error() -> AttemptResult {
        let mut status = Status::unavailable("connection refused");
        status.set_source(Arc::new(ConnectError("connection refused".into())));
        Err(status)
    }

    /// Runs a script that fails. Returns the last code and whether the request may have been applied.
    async fn failure(script: &[AttemptResult]) -> (Code, bool) {
        let error = run(POLICY, script).await.0.expect_err("the call should fail");
        (error.status.code(), error.maybe_applied)
    }

    #[tokio::test(start_paused = true)]
    async fn fails_over_on_error_and_timeout() {
        let started = Instant::now();
        let unavailable = Err(Status::unavailable("gone"));
        let (outcome, attempts) = run(POLICY, &[unavailable, hang(), success("clear")]).await;
        assert_eq!(outcome.expect("the call should succeed"), "clear");
        assert_eq!(attempts, 3);
        assert!(started.elapsed() < Duration::from_millis(400));
    }

    #[test]
    fn bulk_timeout_scales_with_size_up_to_cap() {
        let timeouts = |count| {
            let policy = POLICY.for_numbers(count);
            (policy.attempt_timeout.as_millis(), policy.total_timeout.as_millis())
        };
        assert_eq!(timeouts(1), (300, 1_000));
        assert_eq!(timeouts(1_000), (400, 1_000));
        assert_eq!(timeouts(5_000), (800, 1_600));
        assert_eq!(timeouts(10_000), (1_000, 2_000));
        assert_eq!(timeouts(usize::MAX), (1_000, 2_000));
    }

    #[tokio::test(start_paused = true)]
    async fn stops_at_deadline_after_four_timeouts() {
        let started = Instant::now();
        let (outcome, attempts) = run(POLICY, &[hang()]).await;
        assert_eq!(outcome.expect_err("the call should fail").status.code(), Code::DeadlineExceeded);
        assert_eq!(attempts, 4);
        assert_eq!(started.elapsed(), Duration::from_millis(1_000));
    }

    #[tokio::test(start_paused = true)]
    async fn returns_most_complete_response() {
        let partial = |response, unresolved| Ok(AttemptResponse::new(response, unresolved));
        let (outcome, attempts) = run(POLICY, &[partial("some", 1), success("all")]).await;
        assert_eq!((outcome.expect("the call should succeed"), attempts), ("all", 2));
        let (outcome, _) = run(POLICY, &[partial("worse", 9), partial("better", 1), hang()]).await;
        assert_eq!(outcome.expect("the call should succeed"), "better");
    }

    #[tokio::test(start_paused = true)]
    async fn waits_for_pushback_only_after_trying_all_routers() {
        let started = Instant::now();
        let (outcome, attempts) = run(POLICY, &[busy(), success("clear")]).await;
        assert_eq!((outcome.expect("the call should succeed"), attempts), ("clear", 2));
        assert!(started.elapsed() < Duration::from_millis(10));
        let long_policy = Policy { total_timeout: Duration::from_secs(10), ..POLICY };
        let (outcome, _) = run(long_policy, &[busy(), busy(), success("clear")]).await;
        assert_eq!(outcome.expect("the call should succeed"), "clear");
        assert!(started.elapsed() >= Duration::from_secs(1));
    }

    #[tokio::test(start_paused = true)]
    async fn pushback_past_deadline_allows_one_last_round() {
        let started = Instant::now();
        let (outcome, attempts) = run(POLICY, &[busy()]).await;
        assert_eq!(outcome.expect_err("the call should be rejected").status.code(), Code::ResourceExhausted);
        assert_eq!(attempts, 4);
        assert!((250..=510).contains(&started.elapsed().as_millis()), "{:?}", started.elapsed());
    }

    #[tokio::test(start_paused = true)]
    async fn rejection_is_not_retried() {
        let (outcome, attempts) = run(POLICY, &[rejected()]).await;
        assert_eq!(outcome.expect_err("the call should be rejected").status.code(), Code::InvalidArgument);
        assert_eq!(attempts, 1);
    }

    #[tokio::test(start_paused = true)]
    async fn rejection_after_lost_response_stays_maybe_applied() {
        assert_eq!(failure(&[rejected()]).await, (Code::InvalidArgument, false));
        assert_eq!(failure(&[connect_error(), rejected()]).await, (Code::InvalidArgument, false));
        assert_eq!(failure(&[hang(), rejected()]).await, (Code::InvalidArgument, true));
        let lost = || Err(Status::unavailable("gone"));
        assert_eq!(failure(&[lost(), connect_error(), rejected()]).await, (Code::InvalidArgument, true));
    }

    #[tokio::test(start_paused = true)]
    async fn connect_error_is_not_applied_but_fault_may_be() {
        assert_eq!(failure(&[connect_error()]).await, (Code::Unavailable, false));
        assert_eq!(failure(&[connect_error(), hang(), connect_error()]).await, (Code::Unavailable, true));
        assert_eq!(failure(&[Err(Status::internal("a fault"))]).await, (Code::Internal, true));
    }
}
