//! Runs a background task in rounds.

use std::time::Duration;

use tokio_util::sync::CancellationToken;

use crate::pause;

/// The schedule of a periodic task. The interval starts when a round ends, so rounds never overlap or pile up.
#[derive(Clone, Copy, Debug)]
#[must_use]
pub struct Periodic<'a> {
    first_delay: Duration,
    interval: Duration,
    stop: Option<&'a CancellationToken>,
}

impl<'a> Periodic<'a> {
    /// Waits for `interval` before each round, including the first.
    pub fn every(interval: Duration) -> Self {
        Self { first_delay: interval, interval, stop: None }
    }

    /// Sets the delay before the first round.
    pub fn starting_after(self, first_delay: Duration) -> Self {
        Self { first_delay, ..self }
    }

    /// Starts the first round immediately.
    pub fn starting_now(self) -> Self {
        self.starting_after(Duration::ZERO)
    }

    /// Ends the task once `stop` is canceled. A round in progress finishes first. To interrupt it, drop the task
    /// instead.
    pub fn until(self, stop: &'a CancellationToken) -> Self {
        Self { stop: Some(stop), ..self }
    }

    /// Calls `round` on this schedule. Never returns without a stop token.
    pub async fn run<F: Future<Output = ()>>(self, mut round: impl FnMut() -> F) {
        self.run_with((), |()| round()).await;
    }

    /// Like [`Self::run`], for a task with state: each round returns the state for the next one.
    pub async fn run_with<S, F: Future<Output = S>>(self, mut state: S, mut round: impl FnMut(S) -> F) {
        if !self.first_delay.is_zero() && !pause(self.first_delay, self.stop).await {
            return;
        }
        loop {
            state = round(state).await;
            if !pause(self.interval, self.stop).await {
                return;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use tokio::time::{Instant, sleep, timeout};

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    /// The seconds at which rounds start within 30 seconds, if each round takes 1 second.
    async fn round_starts(schedule: Periodic<'_>) -> Vec<u64> {
        let started = Instant::now();
        let starts = RefCell::new(Vec::new());
        let task = schedule.run(|| async {
            starts.borrow_mut().push(started.elapsed().as_secs());
            sleep(SECOND).await;
        });
        timeout(30 * SECOND, task).await.expect_err("the task has no stop token");
        starts.into_inner()
    }

    #[tokio::test(start_paused = true)]
    async fn interval_starts_when_a_round_ends() {
        let schedule = Periodic::every(10 * SECOND);
        assert_eq!(round_starts(schedule).await, [10, 21]);
        assert_eq!(round_starts(schedule.starting_now()).await, [0, 11, 22]);
        assert_eq!(round_starts(schedule.starting_after(3 * SECOND)).await, [3, 14, 25]);
    }

    #[tokio::test(start_paused = true)]
    async fn stop_lets_the_current_round_finish() {
        let stop = &CancellationToken::new();
        let finished = &RefCell::new(Vec::new());
        let started = Instant::now();
        let round = |number: u32| async move {
            if number == 2 {
                stop.cancel();
            }
            sleep(SECOND).await;
            finished.borrow_mut().push(number);
            number + 1
        };
        Periodic::every(10 * SECOND).until(stop).run_with(1, round).await;
        assert_eq!(*finished.borrow(), [1, 2]);
        assert_eq!(started.elapsed(), 22 * SECOND);
    }
}
