//! Per-tenant queues for expensive work, so that single checks and other tenants do not wait behind it for the CPU.

use std::pin::pin;
use std::task::Poll;

use tokio::sync::Semaphore;

use super::bulk_queue::BulkQueue;

pub struct TenantQueues {
    cpu: Semaphore,
    pub bulk: BulkQueue,
}

impl Default for TenantQueues {
    fn default() -> Self {
        Self { cpu: Semaphore::new(1), bulk: BulkQueue::default() }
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
}
