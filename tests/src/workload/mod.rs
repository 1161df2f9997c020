//! Clients that check and suppress numbers during faults, and record the results.
//!
//! Each client has its own thread with 2 loops: one sends checks, and one adds and removes suppressions (opt-outs).
//! Checks therefore continue while a write waits for an election, and one client's work does not distort another's
//! timing. [`Workload::start`] starts the clients, [`Workload::stop`] returns the history, and [`History::sweep`]
//! checks every number once more at the end.

mod chooser;
mod recorder;
mod target;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use dnc_core::number::PhoneNumber;
use dnc_core::verdict::Verdict;
use tokio::time::{MissedTickBehavior, interval};
use tokio_util::sync::{CancellationToken, DropGuard};

use self::chooser::{CheckChooser, RecentSuppressions, Write, WriteChooser};
use self::recorder::Recorder;
pub use self::target::{ClusterTarget, Target};
use crate::history::{self, Event, Operation, Report, WriteOutcome};
use crate::numbers::TestNumbers;

/// The maximum acceptable latency of a check.
pub const CHECK_DEADLINE: Duration = Duration::from_secs(1);

/// How long clients may take to finish their last operation.
const STOP_TIMEOUT: Duration = Duration::from_secs(30);

/// The pause after each check of a probe, and the time limit of that check.
const PROBE_PERIOD: Duration = Duration::from_millis(25);

const SWEEP_BATCH_SIZE: usize = 100;

/// The rate and mix of a workload's requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WorkloadConfig {
    /// The number of concurrent clients.
    pub clients: u32,
    /// Checks per second across all clients. A bulk check counts as one.
    pub checks_per_s: u32,
    /// Writes per second across all clients.
    pub writes_per_s: u32,
    /// Numbers per bulk check. About 1 in 8 checks is a bulk check.
    pub bulk_size: usize,
    /// The seed for each client's choice of requests.
    pub seed: u64,
}

#[derive(Debug)]
pub struct Workload {
    recorder: Arc<Recorder>,
    numbers: Arc<TestNumbers>,
    recent: Arc<RecentSuppressions>,
    clients: Vec<JoinHandle<Result<()>>>,
    // Stops the clients even if the workload is dropped without calling `stop`.
    stop: DropGuard,
}

// === impl WorkloadConfig ===

impl Default for WorkloadConfig {
    fn default() -> Self {
        WorkloadConfig { clients: 4, checks_per_s: 180, writes_per_s: 20, bulk_size: 20, seed: 1 }
    }
}

// === impl Workload ===

impl Workload {
    /// Starts the clients. Panics unless there is one target and one pool of writable numbers per client.
    pub fn start<T: Target>(targets: Vec<T>, numbers: TestNumbers, config: WorkloadConfig) -> Workload {
        assert_eq!(targets.len(), config.clients as usize, "one target for each client");
        assert_eq!(targets.len(), numbers.writable.len(), "one pool for each client");
        let recorder = Arc::new(Recorder::new());
        let numbers = Arc::new(numbers);
        let recent = Arc::new(RecentSuppressions::default());
        let stop = CancellationToken::new();
        let period = move |per_s: u32| Duration::from_secs(1) * config.clients / per_s.max(1);
        let mut clients = Vec::new();
        for (target, client) in targets.into_iter().zip(0u32..) {
            let seed = config.seed.wrapping_mul(1_000_003).wrapping_add(u64::from(client));
            let chooser = CheckChooser::new(numbers.clone(), recent.clone(), config.bulk_size, seed);
            let writer = WriteChooser::new(numbers.writable[client as usize].clone(), seed);
            let worker =
                Client { client, target, recorder: recorder.clone(), recent: recent.clone(), stop: stop.clone() };
            clients.push(std::thread::spawn(move || {
                let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
                runtime.block_on(async {
                    tokio::join!(
                        worker.check_loop(chooser, period(config.checks_per_s)),
                        worker.write_loop(writer, period(config.writes_per_s))
                    )
                });
                Ok(())
            }));
        }
        Workload { recorder, numbers, recent, clients, stop: stop.drop_guard() }
    }

    /// Keeps checking numbers on one router, and records its CLEAR verdicts. The clients fail over from an isolated router
    /// before its data is stale, so they cannot show that it returns no false CLEAR.
    pub async fn probe<T: Target>(&self, router: T, client: u32) -> std::convert::Infallible {
        let mut chooser = CheckChooser::new(self.numbers.clone(), self.recent.clone(), 1, client.into());
        loop {
            let (number, started) = (chooser.next()[0], self.now());
            if let Ok(result @ Ok(Verdict::Clear)) = tokio::time::timeout(PROBE_PERIOD, router.check(number)).await
                // A fault that is being injected can block this task.
                && Duration::from_nanos(self.now().0 - started.0) <= PROBE_PERIOD
            {
                self.recorder.record(Event {
                    client,
                    number,
                    started,
                    ended: self.now(),
                    operation: Operation::Check(result),
                });
            }
            tokio::time::sleep(PROBE_PERIOD).await;
        }
    }

    /// The current time on the history's clock.
    pub fn now(&self) -> history::Moment {
        self.recorder.now()
    }

    /// After a restore, resends the suppressions acknowledged during `window`, which the backup may lack, and returns
    /// their count. Removals since the start of the window are not resent, so their outcome becomes unknown.
    pub async fn resend<T: Target>(&self, target: &T, window: std::ops::Range<history::Moment>) -> Result<usize> {
        self.recorder.mark_removals_unknown(window.start);
        let mut events = self.recorder.events();
        events.retain(|event| {
            event.operation == Operation::Suppress(WriteOutcome::Acknowledged) && window.contains(&event.ended)
        });
        for Event { client, number, .. } in events.iter().cloned() {
            let started = self.now();
            let outcome = target.suppress(number).await;
            self.recorder.record(Event {
                client,
                number,
                started,
                ended: self.now(),
                operation: Operation::Suppress(outcome),
            });
            if outcome != WriteOutcome::Acknowledged {
                bail!("a suppression could not be sent again");
            }
        }
        Ok(events.len())
    }

    /// Allows removed opt-outs to be LISTED from `from` until now, as on a replica that missed their removal.
    pub fn allow_stale_listings_since(&self, from: history::Moment) {
        self.recorder.discard_stale_listings(from..self.now());
    }

    /// Validates the history so far. There is no final sweep, so suppressions that were not checked again are assumed
    /// to be intact.
    pub fn report(&self) -> Report {
        history::check(&self.numbers.ground_truth(), &self.recorder.events(), &[], CHECK_DEADLINE)
    }

    /// Waits for every client to finish its current operation, and returns the history.
    pub async fn stop(self) -> Result<History> {
        self.stop.disarm().cancel();
        let clients = self.clients;
        let joined = tokio::task::spawn_blocking(move || {
            clients.into_iter().try_for_each(|client| match client.join() {
                Ok(joined) => joined,
                Err(_) => bail!("a client panicked"),
            })
        });
        tokio::time::timeout(STOP_TIMEOUT, joined)
            .await
            .with_context(|| format!("a client did not stop within {STOP_TIMEOUT:?}"))???;
        Ok(History { recorder: self.recorder, numbers: self.numbers })
    }
}

/// The history of a stopped workload.
#[derive(Debug)]
pub struct History {
    recorder: Arc<Recorder>,
    numbers: Arc<TestNumbers>,
}

// === impl History ===

impl History {
    /// Returns all recorded operations.
    pub fn events(&self) -> Vec<Event> {
        self.recorder.events()
    }

    /// Checks every number once more. Wait for the replicas to catch up first.
    pub async fn sweep<T: Target>(&self, target: &T) -> Vec<Event> {
        sweep(target, &self.numbers, self.recorder.clone()).await
    }

    /// Runs the final sweep and validates the whole history. Wait for the replicas to catch up first.
    pub async fn validate<T: Target>(self, target: &T) -> Report {
        let sweep = self.sweep(target).await;
        history::check(&self.numbers.ground_truth(), &self.events(), &sweep, CHECK_DEADLINE)
    }
}

/// Checks every number of the workload, in bulk. The events belong to no client, which `u32::MAX` stands for.
async fn sweep<T: Target>(target: &T, numbers: &TestNumbers, recorder: Arc<Recorder>) -> Vec<Event> {
    let all: Vec<PhoneNumber> = numbers
        .writable
        .iter()
        .flatten()
        .chain(&numbers.listed)
        .chain(&numbers.clear)
        .chain(&numbers.uncovered)
        .copied()
        .collect();
    let mut events = Vec::with_capacity(all.len());
    for numbers in all.chunks(SWEEP_BATCH_SIZE) {
        let started = recorder.now();
        let results = target.check_all(numbers).await;
        let ended = recorder.now();
        for (number, result) in numbers.iter().zip(results) {
            events.push(Event {
                client: u32::MAX,
                number: *number,
                started,
                ended,
                operation: Operation::Check(result),
            });
        }
    }
    events
}

struct Client<T> {
    client: u32,
    target: T,
    recorder: Arc<Recorder>,
    recent: Arc<RecentSuppressions>,
    stop: CancellationToken,
}

// === impl Client ===

impl<T: Target> Client<T> {
    async fn check_loop(&self, mut chooser: CheckChooser, period: Duration) {
        let mut ticks = interval(period);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        while self.tick(&mut ticks).await {
            self.check(&chooser.next()).await;
        }
    }

    async fn write_loop(&self, mut writer: WriteChooser, period: Duration) {
        let mut ticks = interval(period);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        while self.tick(&mut ticks).await {
            let Some(write) = writer.next() else {
                // This client has used up its writable numbers.
                return;
            };
            let outcome = self.write(write).await;
            writer.record_outcome(write, outcome);
            if let (Write::Suppress(number) | Write::SuppressPermanently(number), WriteOutcome::Acknowledged) =
                (write, outcome)
            {
                self.recent.push(number);
                // A check right after the acknowledgment is the most likely to expose a stale read.
                self.check(&[number]).await;
            }
        }
    }

    async fn tick(&self, ticks: &mut tokio::time::Interval) -> bool {
        tokio::select! {
            biased;
            () = self.stop.cancelled() => false,
            _ = ticks.tick() => true,
        }
    }

    async fn check(&self, numbers: &[PhoneNumber]) {
        let started = self.recorder.now();
        let results = match numbers {
            [number] => vec![self.target.check(*number).await],
            _ => self.target.check_all(numbers).await,
        };
        let ended = self.recorder.now();
        for (number, result) in numbers.iter().zip(results) {
            self.recorder.record(Event {
                client: self.client,
                number: *number,
                started,
                ended,
                operation: Operation::Check(result),
            });
        }
    }

    async fn write(&self, write: Write) -> WriteOutcome {
        let started = self.recorder.now();
        let (number, outcome, operation): (_, _, fn(WriteOutcome) -> Operation) = match write {
            Write::Suppress(number) | Write::SuppressPermanently(number) => {
                (number, self.target.suppress(number).await, Operation::Suppress)
            }
            Write::Remove(number) => (number, self.target.remove_suppression(number).await, Operation::Remove),
        };
        self.recorder.record(Event {
            client: self.client,
            number,
            started,
            ended: self.recorder.now(),
            operation: operation(outcome),
        });
        outcome
    }
}
