//! A burst of concurrent opt-outs, so that a fault always hits writes in flight.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use anyhow::{Context, Result};
use dnc_core::catalog::tenant::DEFAULT_TENANT;
use dnc_core::number::PhoneNumber;
use dnc_tests::cluster::RouterEndpoint;
use dnc_tests::grpc::RouterClient;
use tokio::task::JoinSet;

use super::monitor::{FalseClearMonitor, Watchlist};
use super::{AREAS, Validation};

const WRITERS: usize = 24;

/// The exchange (middle 3 digits) of all numbers, which the base workload does not use. The area code rotates.
const EXCHANGE: &str = "776";

/// Writes opt-outs concurrently, and verifies that no acknowledged one is ever reported as CLEAR.
pub struct BurstWorkload {
    routers: Vec<RouterEndpoint>,
    monitor: FalseClearMonitor,
    writers: JoinSet<()>,
    /// The index of the next unused phone number.
    next_index: Arc<AtomicUsize>,
}

// === impl BurstWorkload ===

impl BurstWorkload {
    /// Starts monitoring every router.
    pub fn start(routers: &[RouterEndpoint]) -> BurstWorkload {
        let monitor = FalseClearMonitor::start(routers, DEFAULT_TENANT);
        BurstWorkload { routers: routers.to_vec(), monitor, writers: JoinSet::new(), next_index: Arc::default() }
    }

    /// Starts the writers. Each stops at its first failed write.
    pub async fn start_writers(&mut self) -> Result<()> {
        self.writers.shutdown().await;
        for writer in 0..WRITERS {
            let router = self.routers[writer % self.routers.len()].connect().await?;
            self.writers.spawn(write_until_failure(router, self.monitor.watchlist(), Arc::clone(&self.next_index)));
        }
        Ok(())
    }

    /// Stops the workload and returns its findings.
    pub async fn finish(mut self) -> Result<Validation> {
        self.writers.shutdown().await;
        self.monitor.finish().await
    }
}

async fn write_until_failure(router: RouterClient, watchlist: Watchlist, next_index: Arc<AtomicUsize>) {
    while let Ok(number) = nth_number(next_index.fetch_add(1, Ordering::Relaxed)) {
        let Ok(_) = router.suppress(&number.to_string(), "").await else { return };
        watchlist.insert(number);
    }
}

fn nth_number(index: usize) -> Result<PhoneNumber> {
    let area = AREAS.clone().nth(index % AREAS.len()).context("the area code index is out of range")?;
    Ok(PhoneNumber::parse(&format!("{area}{EXCHANGE}{:04}", index / AREAS.len()))?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_distinct_until_exhausted() {
        assert_ne!(
            nth_number(0).expect("the number should be valid"),
            nth_number(1).expect("the number should be valid")
        );
        assert!(nth_number(AREAS.len() * 10_000 - 1).is_ok());
        assert!(nth_number(AREAS.len() * 10_000).is_err());
    }
}
