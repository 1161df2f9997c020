//! Overloads the routers. Excess requests must be throttled early, and admitted requests must be served at the normal
//! rate.
//!
//! Clients that back off wait for the router's retry delay, like the client library. Baseline and overload floods
//! alternate many times, so that unrelated load on the machine affects both throughputs equally.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use dnc_client::pushback;
use dnc_tests::cluster::RouterEndpoint;
use dnc_tests::grpc::RouterClient;
use dnc_tests::numbers::TestNumbers;
use dnc_tests::wait::until;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::{SharedValidation, Validation};
use crate::plan::FloodConfig;
use crate::print_line;

/// The routers' in-flight request limit in flood scenarios. It is low, so that a few hundred clients exceed it.
pub const MAX_IN_FLIGHT: usize = 32;

const CLIENTS_PER_CONNECTION: usize = 64;

/// Numbers per bulk check: enough work for requests to overlap.
const BATCH_SIZE: usize = 100;

const CREATE_TENANT_TIMEOUT: Duration = Duration::from_secs(10);

/// The retry delay of a client that does not back off. It is shorter than the delay that the router requests.
const EAGER_RETRY_DELAY: Duration = Duration::from_millis(100);

/// The minimum throughput under overload, as a fraction of the throughput at exactly the in-flight limit.
const GOODPUT_MIN: f64 = 0.9;

/// Runs floods of bulk checks and compares their throughput.
#[derive(Default)]
pub struct FloodWorkload {
    clients: JoinSet<()>,
    counts: Arc<Counts>,
    /// The start time and configuration of the running flood.
    current: Option<(Instant, FloodConfig)>,
    goodput: Goodput,
    validation: SharedValidation,
}

/// The rate of successful requests under overload, relative to the baseline.
#[derive(Debug, Default)]
struct Goodput {
    /// Successful requests per second in the latest flood with a load factor of 1.
    baseline: Option<f64>,
    /// Each overload flood's throughput, as a fraction of the preceding baseline.
    ratios: Vec<f64>,
}

#[derive(Debug, Default)]
struct Counts {
    succeeded: AtomicUsize,
    throttled: AtomicUsize,
    failed: AtomicUsize,
}

// === impl Goodput ===

impl Goodput {
    fn record(&mut self, load_factor: usize, throughput: f64) {
        match self.baseline {
            _ if load_factor == 1 => self.baseline = Some(throughput),
            Some(baseline) => self.ratios.push(throughput / baseline),
            None => {}
        }
    }

    /// Returns the lower median of the ratios, or `None` if there are none.
    fn median(&self) -> Option<f64> {
        let mut sorted = self.ratios.clone();
        sorted.sort_by(f64::total_cmp);
        sorted.get(sorted.len().checked_sub(1)? / 2).copied()
    }
}

// === impl FloodWorkload ===

impl FloodWorkload {
    /// Starts at least `MAX_IN_FLIGHT * load_factor` clients for each router. With several connections, the count is
    /// rounded up to fill each one.
    pub async fn start(&mut self, routers: &[RouterEndpoint], config: FloodConfig) -> Result<()> {
        let FloodConfig { load_factor, tenant, backs_off } = config;
        ensure!(self.current.is_none(), "a flood is already running");
        let numbers = TestNumbers::for_clients(1);
        let batch: Arc<[String]> = numbers.clear.iter().take(BATCH_SIZE).map(ToString::to_string).collect();
        let first = routers.first().context("no routers")?;
        // Retry, because the router may still be saturated by the previous flood.
        until(CREATE_TENANT_TIMEOUT, "the tenant to be created", || async {
            Ok(Some(first.connect().await?.create_tenant(tenant).await?))
        })
        .await?;
        for router in routers {
            for _ in 0..(MAX_IN_FLIGHT * load_factor).div_ceil(CLIENTS_PER_CONNECTION) {
                let router = router.connect().await?;
                for _ in 0..CLIENTS_PER_CONNECTION.min(MAX_IN_FLIGHT * load_factor) {
                    let (router, batch, counts) = (router.clone(), Arc::clone(&batch), Arc::clone(&self.counts));
                    self.clients.spawn(check_loop(router, tenant, backs_off, batch, counts));
                }
            }
        }
        self.current = Some((Instant::now(), config));
        Ok(())
    }

    /// Stops the clients, and returns a summary of their results.
    pub async fn stop(&mut self) -> Result<String> {
        let (started, FloodConfig { load_factor, .. }) = self.current.take().context("there is no flood")?;
        let take = |count: &AtomicUsize| u32::try_from(count.swap(0, Ordering::Relaxed)).unwrap_or(u32::MAX);
        let throughput = f64::from(take(&self.counts.succeeded)) / started.elapsed().as_secs_f64();
        let (throttled, failed) = (take(&self.counts.throttled), take(&self.counts.failed));
        self.clients.shutdown().await;
        let summary =
            format!("{throughput:.0} batches of {BATCH_SIZE} per second, {throttled} throttled, {failed} failed");
        ensure!(load_factor == 1 || throttled > 0, "no request was throttled: {summary}");
        self.goodput.record(load_factor, throughput);
        self.validation
            .record(1, if failed == 0 { Ok(()) } else { Err(anyhow!("at {load_factor}x capacity: {summary}")) });
        Ok(summary)
    }

    /// Validates the median goodput, and returns all findings.
    pub fn finish(self) -> Validation {
        if let Some(median) = self.goodput.median() {
            let summary = format!("goodput under overload was {:.0}% of the baseline", median * 100.0);
            print_line(&format!("  {summary}"));
            let too_low = || anyhow!("{summary}; per flood: {:.2?}", self.goodput.ratios);
            self.validation.record(1, if median >= GOODPUT_MIN { Ok(()) } else { Err(too_low()) });
        }
        self.validation.snapshot()
    }
}

async fn check_loop(router: RouterClient, tenant: &str, backs_off: bool, batch: Arc<[String]>, counts: Arc<Counts>) {
    loop {
        let result = router.bulk_check_for(tenant, &batch).await;
        let (count, pause) = match result.as_ref().map_err(pushback) {
            Ok(_) => (&counts.succeeded, None),
            Err(Some(delay)) if backs_off => (&counts.throttled, Some(delay.mul_f64(rand::random_range(1.0..1.5)))),
            Err(Some(_)) => (&counts.throttled, Some(EAGER_RETRY_DELAY)),
            // An error without a retry delay counts as a failure, not as throttling.
            Err(None) => (&counts.failed, Some(EAGER_RETRY_DELAY)),
        };
        count.fetch_add(1, Ordering::Relaxed);
        if let Some(pause) = pause {
            sleep(pause).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn goodput_is_median_ratio_to_preceding_baseline() {
        let mut goodput = Goodput::default();
        goodput.record(5, 10.0);
        assert_eq!(goodput.median(), None, "there is no baseline yet");
        // Unrelated load slows the machine from the fourth flood on.
        for (load_factor, throughput) in [(1, 100.0), (5, 95.0), (1, 100.0), (5, 40.0), (1, 50.0), (5, 50.0)] {
            goodput.record(load_factor, throughput);
        }
        assert_eq!(goodput.median(), Some(0.95));
        goodput.record(5, 25.0);
        assert_eq!(goodput.median(), Some(0.5), "an even count should give the lower median");
    }
}
