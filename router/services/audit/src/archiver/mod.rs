//! Puts what waits in the journals into the archive, [`round`] by round; lets blocks [`expire`]; and asks [`witnesses`].
//!
//! Any router with the archive can do so at any time, for the [`head`] decides between them. To spare the work, each leaves the regular
//! rounds to whoever did the last one.

mod expire;
mod gather;
pub mod head;
mod index;
mod open;
mod priority;
mod reopen;
mod round;
mod runs;
mod witnesses;

use std::sync::Arc;
use std::time::Duration;

use dnc_clock::{self as clock, now_ms};
use dnc_cluster::SharedCluster;
use dnc_diagnostic::{Diagnose, Diagnostic};
use dnc_proof::checkpoint::Checkpoint;
use dnc_proof::entry::Statement;
use dnc_remote::SyncOptions;
use dnc_retry::RetryPolicy;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep, timeout_at};

use self::head::Head;
use self::priority::Priority;
use self::round::Round;
use self::witnesses::Witness;
use crate::archive::log::WITNESSED;
use crate::archive::name::BlockName;
use crate::archive::{Archive, Inventory, Log};
use crate::{AuditOptions, Error, telemetry};

/// The shortest pause between two rounds that have left nothing.
const PAUSE: Duration = Duration::from_secs(1);
/// How often it is looked for blocks whose time is over.
const EXPIRE_EVERY: Duration = Duration::from_secs(3_600);
/// How often a statement is tried that other routers overtake.
const ATTEMPTS: usize = 10;

/// What archives on this router.
pub struct Archiver {
    cluster: SharedCluster,
    /// The archive.
    pub archive: Archive,
    witnesses: Vec<Witness>,
    every: Duration,
    /// Bytes that may wait in the journals.
    room: u64,
    priority: Priority,
    take_over: String,
    /// Tells its heads from those of other routers.
    id: u64,
    /// One round at a time.
    turn: tokio::sync::Mutex<()>,
    problem: Mutex<Diagnostic>,
    inventory: tokio::sync::Mutex<Inventory>,
}

// === impl Archiver ===

impl Archiver {
    pub fn new(
        cluster: SharedCluster,
        archive: Archive,
        options: &AuditOptions,
        reaching: &SyncOptions,
    ) -> Result<Archiver, Error> {
        let witnesses = options.witnesses.iter().map(|setting| Witness::parse(setting, reaching));
        Ok(Archiver {
            cluster,
            archive,
            witnesses: witnesses.collect::<Result<_, _>>()?,
            every: Duration::from_secs(options.every_s),
            room: options.max_waiting_bytes,
            priority: Priority::default(),
            take_over: options.take_over.replace('-', ""),
            id: rand::random(),
            turn: tokio::sync::Mutex::default(),
            problem: Mutex::default(),
            inventory: tokio::sync::Mutex::default(),
        })
    }

    /// Why the last regular round has failed; empty if it has not.
    pub fn problem(&self) -> Diagnostic {
        self.problem.lock().clone()
    }

    /// The inventory, with at least the entries of this log.
    pub async fn inventory(&self, log: &Log) -> Result<tokio::sync::MutexGuard<'_, Inventory>, Error> {
        let mut inventory = self.inventory.lock().await;
        inventory.update(log).await?;
        Ok(inventory)
    }

    /// Whether a block has expired, in this log or since. Expiry is logged before anything is deleted.
    pub async fn has_expired(&self, log: &Log, name: &BlockName) -> Result<bool, Error> {
        if self.inventory(log).await?.has_expired(name) {
            return Ok(true);
        }
        let newest = self.log().await?;
        Ok(self.inventory(&newest).await?.has_expired(name))
    }

    /// Does its regular work, for ever.
    pub async fn run(self: &Arc<Self>) {
        // Until it is known better; and nothing is dated, or found too old, by a clock that may be wrong.
        telemetry::archived(now_ms());
        telemetry::gaps(0);
        clock::process().is_set().await;
        tokio::join!(self.keep_archiving(), self.keep_witnessed(), self.keep_expiring(), self.keep_indexing());
    }

    async fn keep_archiving(&self) {
        let mut backoff = RetryPolicy::exact((PAUSE * 2).min(self.every), self.every).backoff();
        loop {
            let before = self.cluster.known();
            let done = self.regular_round().await;
            self.note(done.as_ref().err());
            let pause = match done {
                Ok(Some(Round { more: true, .. })) => continue,
                Ok(Some(Round { records: gather::FULL.., .. })) => {
                    backoff.reset();
                    PAUSE
                }
                _ => backoff.next_delay(),
            };
            // A log is opened as soon as that can be done: what comes before it is not recorded.
            let was = (before.catalog.level, before.catalog.audit.log.is_some());
            let _ = self.cluster.wait_for(pause, |now| (now.level, now.audit.log.is_some()) != was).await;
        }
    }

    /// A round, unless another router does them.
    async fn regular_round(&self) -> Result<Option<Round>, Error> {
        let opened = self.open().await?;
        let head = Head::read(&self.cluster).await?;
        let age = Duration::from_millis(now_ms().saturating_sub(head.at_ms));
        if head.by != self.id && head.since == opened.since && age < 2 * self.every {
            telemetry::archived(head.drained_ms);
            return Ok(None);
        }
        self.round(Vec::new()).await.map(Some)
    }

    /// Remembers what is wrong, and says so once.
    fn note(&self, failed: Option<&Error>) {
        let now = failed.filter(|why| !matches!(why, Error::Overtaken)).map(Error::diagnostic).unwrap_or_default();
        let is_new = std::mem::replace(&mut *self.problem.lock(), now.clone()) != now;
        // Each new cluster begins without a log, and below its level.
        let is_early = matches!(failed, Some(Error::NotReady | Error::Change(_)))
            && self.cluster.known().catalog.audit.log.is_none();
        if is_new && !now.code.is_empty() && !is_early {
            tracing::warn!("failed to archive audit records: {now}");
        }
    }

    async fn keep_witnessed(&self) {
        let mut signed = None;
        while !self.witnesses.is_empty() {
            sleep(self.every).await;
            let Ok(log) = self.log().await else { continue };
            if signed == Some(log.size()) {
                continue;
            }
            let (checkpoint, missing) = self.cosigned(&log).await;
            if missing.len() < self.witnesses.len() {
                let written = self.archive.place.write(WITNESSED, checkpoint.to_string().into()).await;
                signed = (written.is_ok() && missing.is_empty()).then(|| log.size());
            }
        }
    }

    async fn keep_expiring(self: &Arc<Self>) {
        sleep(2 * self.every).await;
        loop {
            // That no log is open is said by the rounds, once it is wrong.
            if let Err(why) = self.expire(now_ms()).await
                && self.cluster.known().catalog.audit.log.is_some()
            {
                tracing::warn!(%why, "failed to delete expired audit records");
            }
            sleep(EXPIRE_EVERY).await;
        }
    }

    /// The log as the archive has it now.
    pub async fn log(&self) -> Result<Arc<Log>, Error> {
        let opened = self.open().await?;
        Ok(Arc::new(Log::at(&self.archive.place, self.published(&opened.key).await?).await?))
    }

    /// The log with all that has waited until now, as far as that can be done by the deadline; and whether it could not.
    pub async fn catch_up(self: &Arc<Self>, deadline: Instant) -> Result<(Arc<Log>, bool), Error> {
        loop {
            match timeout_at(deadline, self.spawned(Vec::new())).await {
                Ok(Ok(Round { more: true, .. }) | Err(Error::Overtaken)) => {}
                Ok(Ok(round)) => return Ok((round.log, !round.is_drained)),
                Ok(Err(damaged @ Error::Damaged { .. })) => return Err(damaged),
                // What is in the archive can be read while nothing can be added to it.
                Ok(Err(_)) | Err(_) => return Ok((self.log().await?, true)),
            }
        }
    }

    /// Adds statements to the log. They can be in it twice.
    pub async fn say(self: &Arc<Self>, said: Vec<Statement>) -> Result<(), Error> {
        for _ in 0..ATTEMPTS {
            match self.spawned(said.clone()).await {
                Err(Error::Overtaken) => {}
                done => return done.map(drop),
            }
        }
        Err(Error::Overtaken)
    }

    /// A log's checkpoint, signed by the witnesses that do; and the names of the others.
    pub async fn cosigned(&self, log: &Log) -> (Checkpoint, Vec<String>) {
        witnesses::cosigned(&self.witnesses, log).await
    }

    /// A round that goes on when its caller leaves, so that no files are left behind.
    async fn spawned(self: &Arc<Self>, said: Vec<Statement>) -> Result<Round, Error> {
        let _waiting = self.priority.wait();
        // Callers that have left start none.
        drop(self.turn.lock().await);
        let archiver = Arc::clone(self);
        tokio::spawn(async move { archiver.round(said).await }).await?
    }
}
