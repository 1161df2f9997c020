//! Per-tenant queues for expensive work, so that single checks and other tenants do not wait behind it for the CPU.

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
const MAX_BULK_HOLD: Duration = Duration::from_millis(100);

pub struct TenantQueues {
    cpu: Semaphore,
    bulk_window: Semaphore,
}

/// A reserved part of [`BULK_WINDOW`].
pub struct BulkPermit<'a>(SemaphorePermit<'a>);

impl Default for TenantQueues {
    fn default() -> Self {
        Self { cpu: Semaphore::new(1), bulk_window: Semaphore::new(*BULK_WINDOW as usize) }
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

    /// Waits until a bulk check with this many bytes of results may start.
    pub async fn reserve_bulk(&self, bytes: usize) -> BulkPermit<'_> {
        let bytes = u32::try_from(bytes).unwrap_or(u32::MAX).min(*BULK_WINDOW);
        BulkPermit(self.bulk_window.acquire_many(bytes).await.expect("the semaphore is never closed"))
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

    #[tokio::test(start_paused = true)]
    async fn hung_bulk_check_releases_the_window() {
        let (queues, started) = (TenantQueues::default(), Instant::now());
        let hanging = queues.reserve_bulk(usize::MAX).await.run(std::future::pending::<()>());
        tokio::select! {
            () = hanging => unreachable!(),
            _ = queues.reserve_bulk(1) => assert_eq!(started.elapsed(), MAX_BULK_HOLD),
        }
    }
}
