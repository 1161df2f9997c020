//! The queues in which one tenant's expensive work waits, so that other tenants' checks do not wait behind it for the CPU.

use std::num::NonZero;
use std::pin::pin;
use std::sync::LazyLock;
use std::task::Poll;
use std::time::Duration;

use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::timeout;

/// The bytes of results that a tenant's bulk checks may be producing at a time: 4 MiB for each core.
static BULK_WINDOW: LazyLock<u32> =
    LazyLock::new(|| (4 << 20) * std::thread::available_parallelism().map_or(1, NonZero::get).min(256) as u32);
/// A bulk check that takes longer is probably waiting for a shard, and gives its part of the window back.
const BULK_HOLD: Duration = Duration::from_millis(100);

/// One tenant's queues.
pub struct Turns {
    cpu: Semaphore,
    bulks: Semaphore,
}

/// A part of the window for bulk checks.
pub struct BulkTurn<'a>(SemaphorePermit<'a>);

impl Default for Turns {
    fn default() -> Self {
        Self { cpu: Semaphore::new(1), bulks: Semaphore::new(*BULK_WINDOW as usize) }
    }
}

impl Turns {
    /// Runs work whose steps never overlap with those of the tenant's other such work.
    pub async fn on_one_core<F: Future>(&self, work: F) -> F::Output {
        let mut work = pin!(work);
        loop {
            let turn = self.cpu.acquire().await;
            if let Poll::Ready(output) = futures::poll!(&mut work) {
                return output;
            }
            drop(turn);
            futures::pending!();
        }
    }

    /// Waits until a bulk check with this many bytes of results may start.
    pub async fn bulk(&self, bytes: usize) -> BulkTurn<'_> {
        let bytes = u32::try_from(bytes).unwrap_or(u32::MAX).min(*BULK_WINDOW);
        BulkTurn(self.bulks.acquire_many(bytes).await.expect("the semaphore is never closed"))
    }
}

impl BulkTurn<'_> {
    /// Runs the bulk check.
    pub async fn run<F: Future>(self, work: F) -> F::Output {
        let mut work = pin!(work);
        if let Ok(output) = timeout(BULK_HOLD, &mut work).await {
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

    #[tokio::test(start_paused = true)]
    async fn a_bulk_check_waits_for_the_window_but_not_for_a_shard_that_hangs() {
        let (turns, started) = (Turns::default(), Instant::now());
        let hanging = turns.bulk(usize::MAX).await.run(std::future::pending::<()>());
        tokio::select! {
            () = hanging => unreachable!(),
            _ = turns.bulk(1) => assert_eq!(started.elapsed(), BULK_HOLD),
        }
    }
}
