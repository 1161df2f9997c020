//! Per-tenant queues for expensive work, so that single checks and other tenants do not wait behind it for the CPU.

use std::num::NonZero;
use std::pin::pin;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::Poll;
use std::time::Duration;

use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::timeout;

/// The bytes of results that a tenant's bulk checks may be producing at a time: 4 MiB for each core.
static BULK_WINDOW: LazyLock<u32> =
    LazyLock::new(|| (4 << 20) * std::thread::available_parallelism().map_or(1, NonZero::get).min(256) as u32);
/// A bulk check that takes longer is probably waiting for a shard, and gives its part of the window back.
const MAX_BULK_HOLD: Duration = Duration::from_millis(100);
/// The memory for one distinct evaluation, with its encodings.
const EVALUATION_BYTES: usize = 2_048;
/// In a smaller bulk check, even ordinary numbers seldom share an evaluation, so it predicts nothing.
const MIN_SAMPLE_NUMBERS: usize = 200;

pub struct TenantQueues {
    cpu: Semaphore,
    /// Held by the next bulk check, so that those behind it are weighed with a later `evaluation_bytes`.
    bulk_turn: Semaphore,
    bulk_window: Semaphore,
    /// The bytes of evaluations for each number in recent bulk checks. A number with an opt-out or an exemption has its
    /// own evaluation, but that is known only after its lookup.
    evaluation_bytes: AtomicUsize,
}

/// A reserved part of [`BULK_WINDOW`].
pub struct BulkPermit<'a>(SemaphorePermit<'a>);

impl Default for TenantQueues {
    fn default() -> Self {
        Self {
            cpu: Semaphore::new(1),
            bulk_turn: Semaphore::new(1),
            bulk_window: Semaphore::new(*BULK_WINDOW as usize),
            evaluation_bytes: AtomicUsize::default(),
        }
    }
}

impl TenantQueues {
    /// Runs `work` so that it is never polled concurrently with the tenant's other `on_one_core` futures.
    pub async fn on_one_core<F: Future>(&self, work: F) -> F::Output {
        let mut work = pin!(work);
        loop {
            let permit = self.cpu.acquire().await;
            if let Poll::Ready(output) = futures::poll!(&mut work) {
                return output;
            }
            drop(permit);
            futures::pending!();
        }
    }

    /// Waits until a bulk check of `numbers` may start. Each result takes at least `result_bytes`.
    pub async fn reserve_bulk(&self, numbers: usize, result_bytes: usize) -> BulkPermit<'_> {
        let _turn = self.bulk_turn.acquire().await;
        let bytes = numbers.saturating_mul(result_bytes.max(self.evaluation_bytes.load(Ordering::Relaxed)));
        let bytes = u32::try_from(bytes).unwrap_or(u32::MAX).min(*BULK_WINDOW);
        BulkPermit(self.bulk_window.acquire_many(bytes).await.expect("the semaphore is never closed"))
    }

    /// Updates the expected cost of a number from a finished bulk check. It rises immediately and falls gradually,
    /// because a tenant can run cheap and expensive jobs together.
    pub fn observe_bulk(&self, numbers: usize, evaluations: usize) {
        if numbers >= MIN_SAMPLE_NUMBERS {
            let decayed = self.evaluation_bytes.load(Ordering::Relaxed) * 7 / 8;
            self.evaluation_bytes.store(decayed.max(evaluations * EVALUATION_BYTES / numbers), Ordering::Relaxed);
        }
    }
}

impl BulkPermit<'_> {
    /// Runs the bulk check, and releases the permit when it finishes or after [`MAX_BULK_HOLD`].
    pub async fn run<F: Future>(self, work: F) -> F::Output {
        let mut work = pin!(work);
        if let Ok(output) = timeout(MAX_BULK_HOLD, &mut work).await {
            return output;
        }
        drop(self.0);
        work.await
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::Instant;

    use super::*;

    #[tokio::test]
    async fn numbers_with_their_own_evaluations_take_more_of_the_window() {
        let queues = TenantQueues::default();
        let reserved = async || queues.reserve_bulk(1_000, 64).await.0.num_permits();
        queues.observe_bulk(10, 10);
        assert_eq!(reserved().await, 64_000);
        queues.observe_bulk(1_000, 1_000);
        assert_eq!(reserved().await, 2_048_000);
        queues.observe_bulk(1_000, 2);
        assert_eq!(reserved().await, 1_792_000);
        (0..30).for_each(|_| queues.observe_bulk(1_000, 2));
        assert_eq!(reserved().await, 64_000);
    }

    #[tokio::test(start_paused = true)]
    async fn hung_bulk_check_releases_the_window() {
        let (queues, started) = (TenantQueues::default(), Instant::now());
        let hanging = queues.reserve_bulk(usize::MAX, 1).await.run(std::future::pending::<()>());
        tokio::select! {
            () = hanging => unreachable!(),
            _ = queues.reserve_bulk(1, 1) => assert_eq!(started.elapsed(), MAX_BULK_HOLD),
        }
    }
}
