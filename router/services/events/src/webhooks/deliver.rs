//! Delivers the events of one outbound webhook and saves its progress.
//!
//! A failed event is retried until it is accepted or a user skips it. If the target accepts nothing for a day, or
//! returns 410 Gone, the webhook is paused, and it continues from the same position when resumed.
//!
//! Events that the target rejects are parked: set aside and retried without blocking other numbers. Those beyond the
//! parking limit are dropped, and the webhook is marked as having missed events. Once the target has accepted most of
//! the parked ones, a resync resends all active opt-outs.
//!
//! State is saved in shared values, which are versioned values in shard 0.

use std::collections::VecDeque;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use dnc_clock::now_ms;
use dnc_cluster::{commit, shared_values};
use dnc_core::base::ids::{RequestId, TenantId};
use dnc_core::base::release::LEVEL_5;
use dnc_core::catalog::Change;
use dnc_core::catalog::webhook::{Direction, Outbound, Webhook};
use dnc_core::shard::shared_value::SharedValueName;
use dnc_optouts::suppress::SearchRequest;
use dnc_proto::v1;
use dnc_retry::{RetryPolicy, retry_until_done};
use futures::FutureExt;
use parking_lot::Mutex;
use reqwest::StatusCode;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

use super::dispatch::{Deliveries, DeliveryProgress, OngoingFailure, Resync, STALL_THRESHOLD};
use super::queue::{DeliveryFailure, DeliveryQueue, OutgoingEvent};
use super::send::{Attempt, DeliveryResult};
use super::{Webhooks, filter_to_proto};
use crate::event::{Event, EventKind};
use crate::subscription::SubscriptionConfig;
use crate::{Error, Message, Subscription, convert, cursor, telemetry};

/// The webhook is paused after its target has accepted nothing for this long.
const MAX_FAILING_MS: u64 = 86_400_000;
/// How often progress is saved.
const SAVE_INTERVAL: Duration = Duration::from_millis(500);
const LOG_SAVE_INTERVAL: Duration = Duration::from_secs(2);
const MAX_LOGGED_ATTEMPTS: usize = 100;
const RESYNC_PAGE_SIZE: u32 = 500;
/// The delay after a failure to read a page of opt-outs.
const RESYNC_RETRY_DELAY: Duration = Duration::from_secs(5);
const START_RETRY_DELAY: Duration = Duration::from_secs(1);
/// Prefixes of 2 problem messages. They are stored and later matched, so they must not change.
pub const AUTO_PAUSED_PREFIX: &str = "it has failed for a day";
/// The stored reason of the pause that follows a restore.
pub const RESTORED_PAUSE_REASON: &str = "it was restored from a backup";
pub const CANNOT_START_PREFIX: &str = "its delivery cannot start";

/// The delivery task for one edition (resource version) of a webhook.
pub struct Delivery {
    pub webhooks: Webhooks,
    pub tenant: TenantId,
    pub name: String,
    pub webhook: Webhook,
    pub outbound: Outbound,
    pub deliveries: Arc<Mutex<Deliveries>>,
}

/// Where to resume in the event stream and in any resync.
#[derive(Clone)]
struct Checkpoint {
    cursor: String,
    resync: Option<Resync>,
}

/// Why a delivery task exits.
enum ExitReason {
    /// Pause the webhook, with the given reason.
    Pause(String),
    /// Restart from the saved state, because of the given error.
    Restart(String),
    /// The target accepts events again, but has missed some that could not be parked.
    Resync,
}

/// The mutable state of a running delivery task.
struct DeliveryWorker {
    delivery: Arc<Delivery>,
    subscription: Subscription,
    queue: DeliveryQueue<Checkpoint>,
    in_flight: JoinSet<(OutgoingEvent, Option<Attempt>, DeliveryResult)>,
    /// The rest of the resync's page, and the cursor of the next page.
    resync_page: Option<(VecDeque<Event>, String)>,
    /// No page is read before this time.
    page_due: Instant,
    /// The versions of the shared values for the parked events and the delivery log. `None` below feature level 5, which has
    /// neither.
    value_versions: Option<(u64, u64)>,
    log: VecDeque<Attempt>,
    /// When to save the delivery log. `None` if it is unchanged.
    log_due: Option<Instant>,
}

impl Delivery {
    /// Delivers events until the webhook must be paused or resynced, or an error occurs. The dispatcher restarts the
    /// task unless it is paused.
    pub async fn run(self) {
        let this = Arc::new(self);
        let exit = match DeliveryWorker::start_with_retry(&this).await {
            Ok(mut worker) => worker.deliver().await,
            Err(exit) => exit,
        };
        let mut outbound = this.outbound.clone();
        match exit {
            ExitReason::Restart(_) => return,
            ExitReason::Resync => {
                tracing::info!(webhook = this.name, tenant = this.tenant.0, "resyncing webhook after missed events");
                outbound.options.resync = Some(RequestId(rand::random()));
            }
            ExitReason::Pause(reason) => {
                tracing::warn!(webhook = this.name, tenant = this.tenant.0, "pausing webhook: {reason}");
                outbound.paused = Some(reason);
            }
        }
        let direction = Direction::Outbound(outbound);
        let webhook = Box::new(Webhook { edition: this.webhook.edition + 1, direction, ..this.webhook.clone() });
        let change = Change::SetWebhook { tenant: this.tenant, name: this.name.clone(), webhook };
        if let Err(reason) = commit::propose(&this.webhooks.cluster, &change, commit::deadline()).await {
            tracing::warn!(why = %reason, "failed to pause or resync webhook");
        }
    }

    /// Returns the checkpoint to start from, after applying any newly requested replay or resync.
    fn initial_checkpoint(&self) -> Result<Checkpoint, Error> {
        let (catalog, options) = (&self.webhooks.cluster.snapshot().catalog, &self.outbound.options);
        self.with_progress(|progress| {
            progress.failing.take_if(|failing| failing.edition != self.webhook.edition);
            progress.resync_failing.take_if(|failing| failing.edition != self.webhook.edition);
            if progress.cursor.is_empty() {
                progress.cursor.clone_from(&self.outbound.start_cursor);
            }
            // Discard a cursor from before a restore. Resuming the webhook gives it a new start cursor.
            let saved = cursor::decode(&progress.cursor, catalog).inspect_err(|_| progress.cursor.clear())?;
            if let Some((id, from)) = options.replay.as_ref().filter(|(id, _)| progress.replay != Some(*id)) {
                let replay_from = cursor::decode(from, catalog).unwrap_or_else(|_| saved.clone());
                progress.cursor = cursor::encode(
                    cursor::cluster_tag(catalog),
                    saved.into_iter().zip(replay_from).map(|(saved, replay_from)| saved.min(replay_from)),
                );
                progress.replay = Some(*id);
            }
            if let Some(id) =
                options.resync.filter(|id| progress.resync.as_ref().is_none_or(|current| current.id != *id))
            {
                progress.resync = Some(Resync { id, started_ms: now_ms(), next_page: Some(String::new()) });
                progress.overflow_ms = 0;
            }
            Ok(Checkpoint { cursor: progress.cursor.clone(), resync: progress.resync.clone() })
        })
    }

    fn with_progress<T>(&self, f: impl FnOnce(&mut DeliveryProgress) -> T) -> T {
        f(self.deliveries.lock().progress.entry(self.webhook.id).or_default())
    }

    /// Records a failure, and returns when the current run of failures started.
    fn record_failure(&self, current: &mut Option<OngoingFailure>, reason: &str) -> u64 {
        let since_ms = current.as_ref().map_or_else(now_ms, |failing| failing.since_ms);
        *current = Some(OngoingFailure { edition: self.webhook.edition, since_ms, reason: reason.into() });
        since_ms
    }

    /// Whether to send `event`. Excludes skipped events and, for VICIdial, events without a phone number, such as gaps.
    fn should_send(&self, event: &OutgoingEvent) -> bool {
        let options = &self.outbound.options;
        !options.skipped.contains(&event.id) && (options.vicidial.is_none() || event.number.is_some())
    }

    async fn read_shared_value<T: DeserializeOwned + Default>(
        &self,
        name: fn(RequestId) -> SharedValueName,
    ) -> Result<(u64, T), ExitReason> {
        let result = shared_values::read(&self.webhooks.cluster, name(self.webhook.id)).await;
        result.map_err(|_| ExitReason::Restart("failed to read its saved state".into()))
    }

    /// Writes a shared value with compare-and-swap. Fails if another router has changed it.
    async fn write_shared_value(
        &self,
        name: fn(RequestId) -> SharedValueName,
        version: &mut u64,
        value: &(impl Serialize + Sync),
    ) -> Result<(), ExitReason> {
        let result =
            shared_values::compare_and_swap(&self.webhooks.cluster, name(self.webhook.id), *version, value).await;
        *version += 1;
        if result == Ok(true) { Ok(()) } else { Err(ExitReason::Restart("failed to save its state".into())) }
    }
}

impl DeliveryWorker {
    /// Retries the startup. After `STALL_THRESHOLD`, marks the webhook as failing until startup succeeds.
    async fn start_with_retry(delivery: &Arc<Delivery>) -> Result<Self, ExitReason> {
        let first_attempt = Instant::now();
        let attempt = || async {
            let reason = match Self::start(Arc::clone(delivery)).await {
                Err(ExitReason::Restart(reason)) => format!("{CANNOT_START_PREFIX}: {reason}"),
                result => {
                    delivery.with_progress(|progress| {
                        progress.failing.take_if(|failing| failing.reason.starts_with(CANNOT_START_PREFIX))
                    });
                    return ControlFlow::Break(result);
                }
            };
            if first_attempt.elapsed() >= STALL_THRESHOLD {
                delivery.with_progress(|progress| delivery.record_failure(&mut progress.failing, &reason));
            }
            ControlFlow::Continue(())
        };
        retry_until_done(RetryPolicy::fixed(START_RETRY_DELAY), attempt).await
    }

    async fn start(delivery: Arc<Delivery>) -> Result<Self, ExitReason> {
        let to_exit = |error: Error| match error {
            // A cluster that was restored as a test must not call the production targets.
            Error::ForeignCursor => ExitReason::Pause(RESTORED_PAUSE_REASON.into()),
            other => ExitReason::Restart(other.to_string()),
        };
        let (checkpoint, Delivery { webhooks, tenant, outbound, .. }) =
            (delivery.initial_checkpoint().map_err(to_exit)?, &*delivery);
        let config = SubscriptionConfig { tenant: *tenant, may_see_calls: true, per_minute: None, slot: None };
        let mut subscription = Subscription::new(&webhooks.events, config).map_err(to_exit)?;
        let request = v1::SubscribeRequest {
            filter: Some(filter_to_proto(outbound.filter.clone())),
            cursor: checkpoint.cursor.clone(),
        };
        subscription.set_filter(&request).await.map_err(to_exit)?;
        let (mut value_versions, mut parked, mut log) = (None, Vec::<OutgoingEvent>::new(), VecDeque::new());
        if webhooks.cluster.wait_for_level(LEVEL_5).await {
            let (_turn, mut parked_version, log_version);
            _turn = webhooks.starting.acquire().await;
            ((parked_version, parked), (log_version, log)) = (
                delivery.read_shared_value(SharedValueName::Parked).await?,
                delivery.read_shared_value(SharedValueName::DeliveryLog).await?,
            );
            let count = parked.len();
            parked.retain(|event| {
                event.parked_ms > outbound.options.skip_parked_ms && !outbound.options.skipped.contains(&event.id)
            });
            if parked.len() < count {
                delivery.write_shared_value(SharedValueName::Parked, &mut parked_version, &parked).await?;
            }
            value_versions = Some((parked_version, log_version));
        }
        let queue = DeliveryQueue::new(checkpoint, parked, value_versions.is_some(), Instant::now());
        let (in_flight, page_due) = (JoinSet::new(), Instant::now());
        Ok(Self {
            delivery,
            subscription,
            queue,
            in_flight,
            resync_page: None,
            page_due,
            value_versions,
            log,
            log_due: None,
        })
    }

    async fn deliver(&mut self) -> ExitReason {
        let mut save_at = Instant::now();
        loop {
            if let Err(exit) = self.step(&mut save_at).await {
                if matches!(exit, ExitReason::Pause(_)) {
                    self.log_due = self.log_due.map(|_| Instant::now());
                    // A failed save is harmless, because the events are sent again.
                    let _ = self.save().await;
                }
                return exit;
            }
        }
    }

    async fn step(&mut self, save_at: &mut Instant) -> Result<(), ExitReason> {
        let mut is_idle = false;
        if Instant::now() >= *save_at {
            is_idle = self.save().await?;
            *save_at = Instant::now() + SAVE_INTERVAL;
        }
        let now = Instant::now();
        for event in self.queue.start_due(now) {
            let delivery = Arc::clone(&self.delivery);
            self.in_flight.spawn(async move {
                let Delivery { webhooks, tenant, webhook, outbound, .. } = &*delivery;
                let (attempt, result) = webhooks.send_if_current(*tenant, webhook, outbound, &event).await;
                (event, attempt, result)
            });
        }
        let (has_capacity, wake_at) =
            (self.queue.has_capacity(), self.queue.next_due(now).map_or(*save_at, |due| due.min(*save_at)));
        // A resync reflects the current state, so it must not be sent before older events.
        let is_resyncing =
            self.queue.last_checkpoint().resync.as_ref().is_some_and(|resync| resync.next_page.is_some());
        let may_resync = has_capacity && is_resyncing && self.page_due <= now && self.subscription.backlog() == 0;
        tokio::select! {
            biased;
            Some(sent) = self.in_flight.join_next() => self.finish_attempt(sent.map_err(|_| ExitReason::Restart("a task failed".into()))?)?,
            message = self.subscription.next(), if has_capacity => self.enqueue(message),
            () = std::future::ready(()), if may_resync => self.advance_resync().boxed().await,
            () = sleep_until(wake_at), if !is_idle || is_resyncing => {}
        }
        Ok(())
    }

    fn enqueue(&mut self, message: Message) {
        let (details, key) = (&message.event.details, message.event.key);
        if details.kind == EventKind::Gap && details.data["of"] == "opt_outs" {
            self.delivery.with_progress(|progress| progress.loss_detected_ms = now_ms());
        }
        if let Some((page, _)) = self.resync_page.as_mut().filter(|_| details.kind == EventKind::OptOutRemoved) {
            page.retain(|event| (event.key, event.number) != (key, message.event.number));
        }
        let checkpoint = Checkpoint { cursor: message.cursor.clone(), ..self.queue.last_checkpoint().clone() };
        let event = (!matches!(details.kind, EventKind::Control(_))).then(|| OutgoingEvent::from(message));
        self.queue.push(event.filter(|event| self.delivery.should_send(event)), checkpoint, Instant::now(), now_ms());
    }

    /// Queues the resync's next opt-out, or reads its next page.
    async fn advance_resync(&mut self) {
        let mut checkpoint = self.queue.last_checkpoint().clone();
        let Some(resync) = &mut checkpoint.resync else { return };
        let Some((page, next)) = &mut self.resync_page else {
            let (tenant, cursor) = (self.delivery.tenant, resync.next_page.clone().unwrap_or_default());
            let query = SearchRequest { limit: RESYNC_PAGE_SIZE, cursor, ..SearchRequest::default() };
            match self.delivery.webhooks.suppressions.search(tenant, &query).await {
                Ok(results) => {
                    let events =
                        results.suppressions.iter().filter_map(|entry| convert::resync_event(entry, tenant, resync.id));
                    self.resync_page = Some((events.collect(), results.cursor));
                    self.delivery.with_progress(|progress| progress.resync_failing = None);
                }
                Err(error) => {
                    let error = format!("the resync cannot read the opt-outs: {error}");
                    self.delivery
                        .with_progress(|progress| self.delivery.record_failure(&mut progress.resync_failing, &error));
                    self.page_due = Instant::now() + RESYNC_RETRY_DELAY;
                }
            }
            return;
        };
        // Use the current time, so that an old opt-out does not count as delivery lag.
        let event = page
            .pop_front()
            .and_then(|event| self.subscription.message_if_matching(event))
            .map(|message| OutgoingEvent { at_ms: now_ms(), ..message.into() });
        if page.is_empty() {
            resync.next_page = Some(std::mem::take(next)).filter(|next| !next.is_empty());
            self.resync_page = None;
        }
        self.queue.push(event.filter(|event| self.delivery.should_send(event)), checkpoint, Instant::now(), now_ms());
    }

    fn finish_attempt(
        &mut self,
        (event, attempt, result): (OutgoingEvent, Option<Attempt>, DeliveryResult),
    ) -> Result<(), ExitReason> {
        let status = attempt.as_ref().map(|attempt| attempt.status);
        let is_gone = status == Some(StatusCode::GONE.as_u16());
        if let Some(attempt) = attempt {
            telemetry::delivery_attempt(if result.is_ok() { "taken" } else { "failed" });
            self.log.push_front(attempt);
            self.log.truncate(MAX_LOGGED_ATTEMPTS);
            self.log_due.get_or_insert(Instant::now() + LOG_SAVE_INTERVAL);
        }
        let is_parked = self.queue.finish(&event, result.as_ref().copied(), Instant::now(), now_ms());
        match result {
            Ok(()) => self.delivery.with_progress(|progress| {
                (progress.delivered, progress.failing) = (progress.delivered + u64::from(status.is_some()), None);
            }),
            Err(failure) if is_gone => return Err(ExitReason::Pause(failure.reason)),
            Err(_) if is_parked => {
                if self.queue.pending_stats().0 == 0 {
                    self.delivery.with_progress(|progress| progress.failing = None);
                }
            }
            Err(DeliveryFailure { reason, .. }) => {
                let since_ms = self
                    .delivery
                    .with_progress(|progress| self.delivery.record_failure(&mut progress.failing, &reason));
                if since_ms + MAX_FAILING_MS <= now_ms() {
                    return Err(ExitReason::Pause(format!("{AUTO_PAUSED_PREFIX}: {reason}")));
                }
            }
        }
        Ok(())
    }

    /// Saves the parked events first, and only then advances the saved cursor past them. Returns whether nothing is
    /// left to do before the next message.
    async fn save(&mut self) -> Result<bool, ExitReason> {
        if self.queue.take_overflow() {
            self.delivery
                .with_progress(|progress| (progress.loss_detected_ms, progress.overflow_ms) = (now_ms(), now_ms()));
        }
        if let Some((parked_version, log_version)) = &mut self.value_versions {
            if self.queue.take_dirty() {
                self.delivery
                    .write_shared_value(
                        SharedValueName::Parked,
                        parked_version,
                        &self.queue.parked().collect::<Vec<_>>(),
                    )
                    .await?;
            }
            if self.log_due.take_if(|due| *due <= Instant::now()).is_some() {
                self.delivery.write_shared_value(SharedValueName::DeliveryLog, log_version, &self.log).await?;
            }
        }
        let (Checkpoint { cursor, resync }, (pending, oldest_ms)) =
            (self.queue.checkpoint().clone(), self.queue.pending_stats());
        let (backlog, parked) = (self.subscription.backlog() + pending as u64, self.queue.parked().count() as u64);
        let overflow_ms = self.delivery.with_progress(|progress| {
            if resync
                .as_ref()
                .is_some_and(|resync| resync.next_page.is_none() && resync.started_ms >= progress.loss_detected_ms)
            {
                progress.loss_detected_ms = 0;
            }
            (progress.cursor, progress.resync) = (cursor, resync);
            (progress.backlog, progress.oldest_ms, progress.parked) = (backlog, oldest_ms.unwrap_or(0), parked);
            progress.overflow_ms
        });
        // Do not resync if the parked events are gone because a user skipped them. The target may still reject the
        // others.
        let needs_resync =
            self.queue.is_mostly_drained() && overflow_ms > self.delivery.outbound.options.skip_parked_ms;
        if needs_resync { Err(ExitReason::Resync) } else { Ok(backlog + parked == 0 && self.log_due.is_none()) }
    }
}
