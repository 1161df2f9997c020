//! Runs the CPU-heavy parts of inbound requests off the threads that serve checks, on at most one core per tenant.

use std::collections::HashMap;
use std::sync::Arc;

use dnc_core::base::ids::TenantId;
use parking_lot::Mutex;

/// A queue for each tenant, and one for all requests that are not authenticated yet. The limits on inbound requests
/// and on their memory bound the queues.
#[derive(Default)]
pub struct Turns(Mutex<HashMap<Option<TenantId>, Arc<tokio::sync::Mutex<()>>>>);

impl Turns {
    pub async fn run<T>(&self, tenant: Option<TenantId>, work: impl FnOnce() -> T) -> T {
        let queue = Arc::clone(self.0.lock().entry(tenant).or_default());
        let _turn = queue.lock().await;
        dnc_meta_client::run_blocking(work)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;
    use std::time::Duration;

    use super::*;

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn one_tenants_work_delays_neither_other_tasks_nor_other_tenants() {
        let (turns, (sender, receiver)) = (Arc::new(Turns::default()), mpsc::sync_channel(1));
        let other = Arc::clone(&turns);
        let waits_for_other = move || {
            tokio::spawn(async move { other.run(Some(TenantId(2)), || sender.send(())).await });
            receiver.recv_timeout(Duration::from_secs(10)).is_ok()
        };
        assert!(tokio::spawn(async move { turns.run(Some(TenantId(1)), waits_for_other).await }).await.unwrap());
    }
}
