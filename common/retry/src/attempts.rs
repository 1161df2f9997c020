//! Repeats an operation until it succeeds, with the delays of a [`RetryPolicy`].

use std::ops::ControlFlow;

use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::{RetryPolicy, pause};

/// Calls `attempt` until it returns `Break`, with its result or a permanent error. `Continue` requests a retry.
///
/// Fails with the last value of `Continue` once `stop` is canceled, or if an attempt ends at or after `deadline`.
/// Neither interrupts an attempt, so each attempt needs its own time limit.
pub async fn retry<T, E, F>(
    policy: RetryPolicy,
    stop: Option<&CancellationToken>,
    deadline: Option<Instant>,
    mut attempt: impl FnMut() -> F,
) -> Result<T, E>
where
    F: Future<Output = ControlFlow<T, E>>,
{
    let mut backoff = policy.backoff();
    loop {
        let error = match attempt().await {
            ControlFlow::Break(result) => return Ok(result),
            ControlFlow::Continue(error) => error,
        };
        let is_too_late = deadline.is_some_and(|deadline| Instant::now() >= deadline);
        if is_too_late || !pause(backoff.next_delay(), stop).await {
            return Err(error);
        }
    }
}

/// [`retry`] without a stop token or a deadline, for a caller that is canceled by dropping it.
pub async fn retry_until_done<T, F>(policy: RetryPolicy, attempt: impl FnMut() -> F) -> T
where
    F: Future<Output = ControlFlow<T>>,
{
    retry(policy, None, None, attempt).await.expect("only a stop token or a deadline ends the retries")
}

#[cfg(test)]
mod tests {
    use std::future::ready;
    use std::time::Duration;

    use tokio::time::sleep;

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    /// An operation that fails with the number of its attempt, until attempt number `success`.
    fn succeeds_at(success: u32) -> impl FnMut() -> std::future::Ready<ControlFlow<u32, u32>> {
        let mut count = 0;
        move || {
            count += 1;
            ready(if count == success { ControlFlow::Break(count) } else { ControlFlow::Continue(count) })
        }
    }

    #[tokio::test(start_paused = true)]
    async fn attempts_are_separated_by_the_delays_of_the_policy() {
        let started = Instant::now();
        let policy = RetryPolicy::without_jitter(SECOND, 3 * SECOND);
        assert_eq!(retry(policy, None, None, succeeds_at(4)).await, Ok(4));
        assert_eq!(started.elapsed(), (1 + 2 + 3) * SECOND);
    }

    #[tokio::test(start_paused = true)]
    async fn first_failure_after_the_deadline_is_returned() {
        let started = Instant::now();
        let deadline = Some(started + 3 * SECOND);
        assert_eq!(retry(RetryPolicy::fixed(2 * SECOND), None, deadline, succeeds_at(9)).await, Err(3));
        assert_eq!(started.elapsed(), 4 * SECOND);
    }

    #[tokio::test(start_paused = true)]
    async fn stop_ends_a_delay_but_not_an_attempt() {
        let stop = CancellationToken::new();
        let started = Instant::now();
        let attempt = || async {
            stop.cancel();
            sleep(SECOND).await;
            ControlFlow::<(), _>::Continue("failed")
        };
        assert_eq!(retry(RetryPolicy::fixed(60 * SECOND), Some(&stop), None, attempt).await, Err("failed"));
        assert_eq!(started.elapsed(), SECOND);
    }
}
