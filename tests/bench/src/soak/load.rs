//! The soak test's requests: checks, opt-outs, removals and imports at fixed rates. Every verdict is verified.
//!
//! Each loop has one request in flight, so a slow cluster gets less load instead of a backlog.

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

use anyhow::{Result, bail, ensure};
use dnc_core::number::generate::Random;
use dnc_core::verdict::Verdict;
use dnc_tests::cluster::RouterEndpoint;
use dnc_tests::grpc::forced_import_header;
use dnc_tests::history::{MIXED_REVISIONS_ERROR, WriteOutcome};
use dnc_tests::lists::full_files;
use dnc_tests::numbers::today;
use dnc_tests::workload::{ClusterTarget, Target};
use futures::future::try_join_all;
use tokio::time::{Interval, MissedTickBehavior, interval, sleep, timeout};

use super::model::{self, Model, OPT_OUT_INDEXES, Probe, REMOVAL_GRACE};
use super::sample::{Operation, OperationStats};
use crate::report;

/// The rates of each router's client, per second.
const CHECK_RATE: u32 = 20;
const BULK_CHECK_RATE: u32 = 1;
const OPT_OUT_RATE: u32 = 3;
const BULK_SIZE: usize = 500;
/// One in this many opt-outs is never removed.
const PERMANENT_ONE_IN: u64 = 4;
/// Each client removes an opt-out once it has this many newer ones to remove.
const REMOVAL_BACKLOG: usize = 100;
const IMPORT_INTERVAL: Duration = Duration::from_secs(4 * 60);
const IMPORT_TIMEOUT: Duration = Duration::from_secs(180);
/// For imports and the final verification, which must succeed eventually.
const MAX_ATTEMPTS: usize = 30;
const RETRY_DELAY: Duration = Duration::from_secs(10);

/// The clients, with the writes that they know to be acknowledged.
pub struct Load {
    routers: Vec<RouterEndpoint>,
    /// One for each router, which fails over to the others.
    clients: Vec<ClusterTarget>,
    model: RefCell<Model>,
    /// The latency and success of each request since the last sample.
    requests: RefCell<BTreeMap<Operation, Vec<(Duration, bool)>>>,
}

fn ticks(per_second: u32) -> Interval {
    let mut ticks = interval(Duration::from_secs(1) / per_second);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
    ticks
}

// === impl Load ===

impl Load {
    pub fn new(routers: Vec<RouterEndpoint>) -> Result<Load> {
        let clients = ClusterTarget::for_clients(&routers, u32::try_from(routers.len())?)?;
        Ok(Load { routers, clients, model: RefCell::default(), requests: RefCell::default() })
    }

    /// Sends requests at `multiplier` times the base rates. Returns only after a failure.
    pub async fn run(&self, multiplier: u32) -> Result<()> {
        let clients = self.clients.iter().enumerate().map(async |(index, client)| {
            let random = |stream| Random::for_worker(index as u64, stream);
            tokio::try_join!(
                self.check_loop(client, 1, ticks(CHECK_RATE * multiplier), random(0)),
                self.check_loop(client, BULK_SIZE, ticks(BULK_CHECK_RATE * multiplier), random(1)),
                self.write_loop(index, ticks(OPT_OUT_RATE * multiplier), random(2)),
            )
        });
        tokio::try_join!(try_join_all(clients), self.import_loop()).map(drop)
    }

    /// Returns the statistics of the requests since the last call.
    pub fn take_operations(&self) -> BTreeMap<Operation, OperationStats> {
        let requests = self.requests.take().into_iter();
        requests.map(|(operation, requests)| (operation, OperationStats::new(requests))).collect()
    }

    /// Imports a list version, and retries through each router in turn until one acknowledges it.
    pub async fn import(&self, version: u64) -> Result<()> {
        let files = tokio::task::spawn_blocking(move || full_files(&model::list_contents(version), today())).await?;
        self.model.borrow_mut().started_version = version;
        for router in self.routers.iter().cycle().skip(version as usize).take(MAX_ATTEMPTS) {
            let (router, started) = (router.connect().await?, Instant::now());
            let result = timeout(IMPORT_TIMEOUT, router.import(forced_import_header("federal"), &files)).await;
            let result = result.map_err(anyhow::Error::from).and_then(|result| Ok(result?));
            self.record(Operation::Import, started, result.is_ok());
            let Err(error) = result else {
                self.model.borrow_mut().acknowledged_version = version;
                return Ok(());
            };
            report::log(format_args!("the import of version {version} failed: {error}"));
            sleep(RETRY_DELAY).await;
        }
        bail!("the import of version {version} failed {MAX_ATTEMPTS} times")
    }

    /// Checks every permanent and every removed opt-out, and returns their count. Call it after the load has stopped.
    pub async fn verify_all_opt_outs(&self) -> Result<usize> {
        sleep(REMOVAL_GRACE).await;
        let Model { permanent, removed, .. } = self.model.borrow().clone();
        let removed = removed.iter().map(|(_, index)| Probe::Removed(*index));
        let probes: Vec<Probe> = permanent.into_iter().map(Probe::OptedOut).chain(removed).collect();
        for batch in probes.chunks(BULK_SIZE) {
            let mut attempts = 1;
            while !self.check(&self.clients[0], batch).await? {
                ensure!(attempts < MAX_ATTEMPTS, "a bulk check failed or was UNKNOWN {MAX_ATTEMPTS} times");
                attempts += 1;
                sleep(RETRY_DELAY).await;
            }
        }
        Ok(probes.len())
    }

    async fn import_loop(&self) -> Result<()> {
        loop {
            sleep(IMPORT_INTERVAL).await;
            let version = self.model.borrow().acknowledged_version + 1;
            self.import(version).await?;
        }
    }

    async fn check_loop(
        &self,
        client: &ClusterTarget,
        size: usize,
        mut ticks: Interval,
        mut random: Random,
    ) -> Result<()> {
        loop {
            ticks.tick().await;
            let now = Instant::now();
            let probes: Vec<Probe> = (0..size).map(|_| self.model.borrow().pick(&mut random, now)).collect();
            self.check(client, &probes).await?;
        }
    }

    async fn write_loop(&self, client_index: usize, mut ticks: Interval, mut random: Random) -> Result<()> {
        let (client, mut to_remove) = (&self.clients[client_index], VecDeque::new());
        for index in OPT_OUT_INDEXES.skip(client_index).step_by(self.clients.len()) {
            ticks.tick().await;
            if !self.write(Operation::OptOut, client.suppress(model::number(index))).await {
                continue;
            }
            // A check right after the acknowledgment is the most likely to expose a stale read.
            self.check(client, &[Probe::OptedOut(index)]).await?;
            match random.below(PERMANENT_ONE_IN) {
                0 => self.model.borrow_mut().permanent.push(index),
                _ => to_remove.push_back(index),
            }
            if to_remove.len() > REMOVAL_BACKLOG
                && let Some(oldest) = to_remove.pop_front()
                && self.write(Operation::Removal, client.remove_suppression(model::number(oldest))).await
            {
                self.model.borrow_mut().removed.push((Instant::now(), oldest));
            }
        }
        bail!("there are no unused numbers left for opt-outs: lower --load or --minutes")
    }

    /// Returns whether the write was acknowledged.
    async fn write(&self, operation: Operation, request: impl Future<Output = WriteOutcome>) -> bool {
        let started = Instant::now();
        let is_acknowledged = request.await == WriteOutcome::Acknowledged;
        self.record(operation, started, is_acknowledged);
        is_acknowledged
    }

    /// Returns whether every number was CLEAR or LISTED. Fails on a wrong verdict.
    async fn check(&self, client: &ClusterTarget, probes: &[Probe]) -> Result<bool> {
        let numbers: Vec<_> = probes.iter().map(|probe| probe.number()).collect();
        let (oldest_version, started) = (self.model.borrow().acknowledged_version, Instant::now());
        let (operation, results) = match numbers[..] {
            [number] => (Operation::Check, vec![client.check(number).await]),
            _ => (Operation::BulkCheck, client.check_all(&numbers).await),
        };
        let is_decided = results.iter().all(|result| matches!(result, Ok(Verdict::Clear | Verdict::Listed)));
        self.record(operation, started, is_decided);
        ensure!(!results.contains(&Err(MIXED_REVISIONS_ERROR.into())), MIXED_REVISIONS_ERROR);
        let verdicts: Vec<_> =
            probes.iter().zip(results).filter_map(|(probe, result)| Some((*probe, result.ok()?))).collect();
        model::verify(oldest_version..=self.model.borrow().started_version, &verdicts)?;
        Ok(is_decided)
    }

    fn record(&self, operation: Operation, started: Instant, succeeded: bool) {
        self.requests.borrow_mut().entry(operation).or_default().push((started.elapsed(), succeeded));
    }
}
