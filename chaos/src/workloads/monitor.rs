//! Continuously checks a watchlist of numbers that must never be CLEAR on every router, favoring the most recently
//! added.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use dnc_core::number::PhoneNumber;
use dnc_core::verdict::Verdict;
use dnc_tests::cluster::RouterEndpoint;
use dnc_tests::grpc::{RouterClient, verdict};
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::{SharedValidation, Validation};

const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// A timeout is not a violation: without a response, a client must not call the number.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);

/// Each poll checks the most recently added numbers, plus a rotating sample of the older ones.
const NEWEST_PER_POLL: usize = 60;
const OLDER_PER_POLL: usize = 40;

/// Numbers per request in the final check of the whole watchlist.
const SWEEP_BATCH_SIZE: usize = 1_000;

/// Polls each router in a background task, and records every false CLEAR.
pub struct FalseClearMonitor {
    tenant: &'static str,
    routers: Vec<RouterEndpoint>,
    watched: Arc<Mutex<WatchedNumbers>>,
    validation: SharedValidation,
    stop: CancellationToken,
    pollers: Vec<JoinHandle<()>>,
}

/// The watched numbers, each with the sequence number of its insertion, starting at 1.
#[derive(Default)]
struct WatchedNumbers {
    seq_by_number: BTreeMap<PhoneNumber, u64>,
    by_seq: BTreeMap<u64, PhoneNumber>,
    last_seq: u64,
}

/// A phone number and the sequence number of its insertion.
type WatchEntry = (PhoneNumber, u64);

// === impl FalseClearMonitor ===

impl FalseClearMonitor {
    /// Starts polling every router as `tenant`.
    pub fn start(routers: &[RouterEndpoint], tenant: &'static str) -> FalseClearMonitor {
        let (watched, validation, stop) =
            (Arc::<Mutex<WatchedNumbers>>::default(), SharedValidation::default(), CancellationToken::new());
        let pollers = routers.iter().map(|endpoint| {
            let (endpoint, watched, validation, stop) =
                (endpoint.clone(), Arc::clone(&watched), validation.clone(), stop.clone());
            tokio::spawn(async move {
                let result = stop.run_until_cancelled(poll_router(endpoint, tenant, &watched, &validation)).await;
                debug_assert!(result.is_none(), "the poll loop should never return");
            })
        });
        let pollers = pollers.collect();
        FalseClearMonitor { tenant, routers: routers.to_vec(), watched, validation, stop, pollers }
    }

    /// Returns a handle for changing the watched numbers.
    pub fn watchlist(&self) -> Watchlist {
        Watchlist(Arc::clone(&self.watched))
    }

    /// Stops polling, checks every number once more on the routers that respond, and returns the findings.
    pub async fn finish(self) -> Result<Validation> {
        self.stop.cancel();
        for poller in self.pollers {
            poller.await.context("a task panicked")?;
        }
        let all: Vec<WatchEntry> =
            lock(&self.watched).seq_by_number.iter().map(|(number, seq)| (*number, *seq)).collect();
        for endpoint in &self.routers {
            let Ok(Ok(router)) = timeout(RESPONSE_TIMEOUT, endpoint.connect()).await else { continue };
            for numbers in all.chunks(SWEEP_BATCH_SIZE) {
                let _ = check_batch(&router, endpoint, self.tenant, numbers, &self.watched, &self.validation).await;
            }
        }
        Ok(self.validation.snapshot())
    }
}

/// A handle to the numbers that a [`FalseClearMonitor`] checks.
#[derive(Clone)]
pub struct Watchlist(Arc<Mutex<WatchedNumbers>>);

// === impl Watchlist ===

impl Watchlist {
    /// From now on, CLEAR for `number` is a violation.
    pub fn insert(&self, number: PhoneNumber) {
        lock(&self.0).insert(number);
    }

    /// From now on, `number` may be CLEAR.
    pub fn remove(&self, number: PhoneNumber) {
        lock(&self.0).remove(number);
    }
}

// === impl WatchedNumbers ===

impl WatchedNumbers {
    fn insert(&mut self, number: PhoneNumber) {
        self.remove(number);
        self.last_seq += 1;
        self.seq_by_number.insert(number, self.last_seq);
        self.by_seq.insert(self.last_seq, number);
    }

    fn remove(&mut self, number: PhoneNumber) {
        if let Some(seq) = self.seq_by_number.remove(&number) {
            self.by_seq.remove(&seq);
        }
    }

    fn next_batch(&self, round: usize) -> Vec<WatchEntry> {
        let to_entry = |(seq, number): (&u64, &PhoneNumber)| (*number, *seq);
        let newest = self.by_seq.iter().rev().take(NEWEST_PER_POLL).map(to_entry);
        let older = self.by_seq.len().saturating_sub(NEWEST_PER_POLL);
        let from = if older == 0 { 0 } else { round * OLDER_PER_POLL % older };
        newest.chain(self.by_seq.iter().take(older).skip(from).take(OLDER_PER_POLL).map(to_entry)).collect()
    }
}

fn lock(watched: &Mutex<WatchedNumbers>) -> std::sync::MutexGuard<'_, WatchedNumbers> {
    watched.lock().expect("the lock should not be poisoned")
}

/// Polls one router forever.
async fn poll_router(
    endpoint: RouterEndpoint,
    tenant: &str,
    watched: &Mutex<WatchedNumbers>,
    validation: &SharedValidation,
) {
    let mut connected: Option<RouterClient> = None;
    for round in 0.. {
        // This sleep paces the workload. It does not wait for a condition.
        sleep(POLL_INTERVAL).await;
        let numbers = lock(watched).next_batch(round);
        if numbers.is_empty() {
            continue;
        }
        let router = match connected.take() {
            Some(router) => router,
            None => match timeout(RESPONSE_TIMEOUT, endpoint.connect()).await {
                Ok(Ok(router)) => router,
                _ => continue,
            },
        };
        // Ignore errors, because the base workload counts failed checks.
        if check_batch(&router, &endpoint, tenant, &numbers, watched, validation).await.is_ok() {
            connected = Some(router);
        }
    }
}

/// Sends one bulk check. Ignores UNKNOWN verdicts, and numbers that were removed from the watchlist during the request.
async fn check_batch(
    router: &RouterClient,
    endpoint: &RouterEndpoint,
    tenant: &str,
    entries: &[WatchEntry],
    watched: &Mutex<WatchedNumbers>,
    validation: &SharedValidation,
) -> Result<()> {
    let texts: Vec<String> = entries.iter().map(|(number, _)| number.to_string()).collect();
    let response = timeout(RESPONSE_TIMEOUT, router.bulk_check_for(tenant, &texts)).await.context("no response")??;
    let still_watched: Vec<bool> = {
        let watched = lock(watched);
        entries.iter().map(|(number, seq)| watched.seq_by_number.get(number) == Some(seq)).collect()
    };
    for (((number, _), still_watched), result) in entries.iter().zip(still_watched).zip(&response.results) {
        match verdict(result) {
            Ok(Verdict::Clear) if still_watched => {
                validation.record(1, Err(anyhow!("the router at {endpoint} returned a false CLEAR for {number}")));
            }
            Ok(Verdict::Listed) if still_watched => validation.record(1, Ok(())),
            _ => {}
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use dnc_tests::numbers::number;

    #[test]
    fn batches_include_newest_and_rotate_through_older() {
        let mut watched = WatchedNumbers::default();
        for line in 100..200 {
            [212, 213].into_iter().for_each(|area| watched.insert(number(area, line)));
        }
        watched.remove(number(213, 199));
        assert_eq!(watched.next_batch(0)[0].0, number(212, 199));
        let mut seen: Vec<PhoneNumber> =
            (0..4).flat_map(|round| watched.next_batch(round)).map(|(number, _)| number).collect();
        seen.sort();
        seen.dedup();
        assert_eq!(seen.len(), 199);
        // Reinserting a number gives it a new sequence number.
        let before = watched.seq_by_number[&number(212, 100)];
        watched.insert(number(212, 100));
        assert!(watched.seq_by_number[&number(212, 100)] > before);
        assert_eq!(watched.seq_by_number.len(), watched.by_seq.len());
    }
}
