//! Sends the events of one webhook, and saves how far it has come. None is given up unless a user skips it: a target that accepts nothing
//! for a day pauses the webhook, which continues from there when it is resumed. If more events are rejected than can be parked, the webhook
//! has missed events, and is resynced when the target accepts the parked ones.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use dnc_clock::now_ms;
use dnc_cluster::{cells, decide};
use dnc_core::catalog::Change;
use dnc_core::cell::CellName;
use dnc_core::ids::{RequestId, TenantId};
use dnc_core::release::TENANT_ISOLATION;
use dnc_core::webhook::{Direction, Outbound, Webhook};
use dnc_optouts::suppress::Question;
use dnc_proto::v1;
use futures::FutureExt;
use parking_lot::Mutex;
use reqwest::StatusCode;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};

use super::dispatch::{Deliveries, Failing, Progress, Resync, STALLED};
use super::queue::{Failure, Outgoing, Queue};
use super::send::{Attempt, Outcome};
use super::{Webhooks, shown};
use crate::event::{Event, Kind};
use crate::subscription::Terms;
use crate::{Error, Message, Subscription, cursor, telemetry, words};

/// For so long a target may take nothing.
const GIVE_UP_MS: u64 = 86_400_000;
/// The time between saves of the progress, and of the delivery log.
const SAVE: Duration = Duration::from_millis(500);
const SAVE_LOG: Duration = Duration::from_secs(2);
/// The attempts in the delivery log.
const LOGGED: usize = 100;
/// The opt-outs that a resync reads at a time.
const RESYNC_PAGE: u32 = 500;
/// The time after which a page that could not be read is tried again.
const RESYNC_RETRY: Duration = Duration::from_secs(5);
/// The time between attempts to start.
const START_RETRY: Duration = Duration::from_secs(1);
/// The first words of two problems. They are stored, so they must not change.
pub const GAVE_UP: &str = "it has failed for a day";
pub const CANNOT_START: &str = "its delivery cannot start";

/// One edition of a webhook, on the router that delivers.
pub struct Delivery {
    pub webhooks: Webhooks,
    pub tenant: TenantId,
    pub name: String,
    pub webhook: Webhook,
    pub to: Outbound,
    pub cell: Arc<Mutex<Deliveries>>,
}

/// Where to resume.
#[derive(Clone)]
struct Mark {
    cursor: String,
    resync: Option<Resync>,
}

/// Why a delivery ends.
enum End {
    /// The webhook is to be paused, for this reason.
    Pause(String),
    /// It is started again from what was saved, for this reason.
    Restart(String),
    /// The target accepts events again, and lacks some that could not be parked.
    Resync,
}

/// A delivery's state.
struct Run {
    delivery: Arc<Delivery>,
    subscription: Subscription,
    queue: Queue<Mark>,
    sending: JoinSet<(Outgoing, Option<Attempt>, Outcome)>,
    /// The rest of the resync's page, and the cursor of the next page.
    page: Option<(VecDeque<Event>, String)>,
    /// No page is read before this time.
    page_due: Instant,
    /// The versions of the cells; `None` below feature level 5, which has neither.
    versions: Option<(u64, u64)>,
    log: VecDeque<Attempt>,
    /// When the log is to be saved, if it has changed.
    log_due: Option<Instant>,
}

impl Delivery {
    /// Delivers until it pauses the webhook, or cannot go on now: then it is started again.
    pub async fn run(self) {
        let this = Arc::new(self);
        let end = match Run::keep_starting(&this).await {
            Ok(mut run) => run.deliver().await,
            Err(end) => end,
        };
        let mut to = this.to.clone();
        match end {
            End::Restart(_) => return,
            End::Resync => {
                tracing::info!(webhook = this.name, tenant = this.tenant.0, "resyncing webhook after missed events");
                to.options.resync = Some(RequestId(rand::random()));
            }
            End::Pause(why) => {
                tracing::warn!(webhook = this.name, tenant = this.tenant.0, "pausing webhook: {why}");
                to.paused = Some(why);
            }
        }
        let direction = Direction::Outbound(to);
        let webhook = Box::new(Webhook { edition: this.webhook.edition + 1, direction, ..this.webhook.clone() });
        let change = Change::SetWebhook { tenant: this.tenant, name: this.name.clone(), webhook };
        if let Err(why) = decide::propose(&this.webhooks.cluster, &change, decide::deadline()).await {
            tracing::warn!(%why, "failed to pause or resync webhook");
        }
    }

    /// Where to start, with a replay or a resync that has not been started yet.
    fn first_mark(&self) -> Result<Mark, Error> {
        let (catalog, options) = (&self.webhooks.cluster.known().catalog, &self.to.options);
        self.progress(|progress| {
            progress.failing.take_if(|failing| failing.edition != self.webhook.edition);
            progress.resync_failing.take_if(|failing| failing.edition != self.webhook.edition);
            if progress.cursor.is_empty() {
                progress.cursor.clone_from(&self.to.from);
            }
            // A cursor from before a restore is not kept: resuming replaces the webhook's own.
            let own = cursor::read(&progress.cursor, catalog).inspect_err(|_| progress.cursor.clear())?;
            if let Some((id, from)) = options.replay.as_ref().filter(|(id, _)| progress.replay != Some(*id)) {
                let earlier = cursor::read(from, catalog).unwrap_or_else(|_| own.clone());
                progress.cursor = cursor::write(
                    cursor::tag(catalog),
                    own.into_iter().zip(earlier).map(|(own, earlier)| own.min(earlier)),
                );
                progress.replay = Some(*id);
            }
            if let Some(id) = options.resync.filter(|id| progress.resync.as_ref().is_none_or(|known| known.id != *id)) {
                progress.resync = Some(Resync { id, began_ms: now_ms(), next_page: Some(String::new()) });
                progress.overflow_ms = 0;
            }
            Ok(Mark { cursor: progress.cursor.clone(), resync: progress.resync.clone() })
        })
    }

    fn progress<T>(&self, work: impl FnOnce(&mut Progress) -> T) -> T {
        work(self.cell.lock().progress.entry(self.webhook.id).or_default())
    }

    /// Notes a failure, and returns since when there have been such failures.
    fn note_failing(&self, known: &mut Option<Failing>, why: &str) -> u64 {
        let since_ms = known.as_ref().map_or_else(now_ms, |failing| failing.since_ms);
        *known = Some(Failing { edition: self.webhook.edition, since_ms, why: why.into() });
        since_ms
    }

    /// Whether an event is sent at all. VICIdial has no use for one without a number, such as a gap.
    fn wants(&self, event: &Outgoing) -> bool {
        let options = &self.to.options;
        !options.skipped.contains(&event.id) && (options.vicidial.is_none() || event.number.is_some())
    }

    async fn read<T: DeserializeOwned + Default>(&self, name: fn(RequestId) -> CellName) -> Result<(u64, T), End> {
        let read = cells::read(&self.webhooks.cluster, name(self.webhook.id)).await;
        read.map_err(|_| End::Restart("failed to read its saved state".into()))
    }

    /// Replaces a cell, unless another router has done so.
    async fn write(
        &self,
        name: fn(RequestId) -> CellName,
        version: &mut u64,
        value: &(impl Serialize + Sync),
    ) -> Result<(), End> {
        let written = cells::replace(&self.webhooks.cluster, name(self.webhook.id), *version, value).await;
        *version += 1;
        if written == Ok(true) { Ok(()) } else { Err(End::Restart("failed to save its state".into())) }
    }
}

impl Run {
    /// Retries the start, and makes the webhook failing while that takes too long.
    async fn keep_starting(delivery: &Arc<Delivery>) -> Result<Self, End> {
        let began = Instant::now();
        loop {
            let why = match Self::start(Arc::clone(delivery)).await {
                Err(End::Restart(why)) => format!("{CANNOT_START}: {why}"),
                started => {
                    delivery.progress(|it| it.failing.take_if(|failing| failing.why.starts_with(CANNOT_START)));
                    return started;
                }
            };
            if began.elapsed() >= STALLED {
                delivery.progress(|it| delivery.note_failing(&mut it.failing, &why));
            }
            sleep(START_RETRY).await;
        }
    }

    async fn start(delivery: Arc<Delivery>) -> Result<Self, End> {
        let end = |why: Error| match why {
            // A backup that is restored for a trial must not call the real targets.
            Error::OtherCluster => End::Pause("it was restored from a backup".into()),
            other => End::Restart(other.to_string()),
        };
        let (mark, Delivery { webhooks, tenant, to, .. }) = (delivery.first_mark().map_err(end)?, &*delivery);
        let terms = Terms { tenant: *tenant, may_see_calls: true, per_minute: None, place: None };
        let mut subscription = Subscription::new(&webhooks.events, terms).map_err(end)?;
        let request = v1::SubscribeRequest { filter: Some(shown(to.filter.clone())), cursor: mark.cursor.clone() };
        subscription.set(&request).await.map_err(end)?;
        let (mut versions, mut parked, mut log) = (None, Vec::<Outgoing>::new(), VecDeque::new());
        if webhooks.cluster.reaches_level(TENANT_ISOLATION).await {
            let (mut of_parked, of_log);
            ((of_parked, parked), (of_log, log)) =
                (delivery.read(CellName::Parked).await?, delivery.read(CellName::DeliveryLog).await?);
            let count = parked.len();
            parked
                .retain(|event| event.parked_ms > to.options.skip_parked_ms && !to.options.skipped.contains(&event.id));
            if parked.len() < count {
                delivery.write(CellName::Parked, &mut of_parked, &parked).await?;
            }
            versions = Some((of_parked, of_log));
        }
        let queue = Queue::new(mark, parked, versions.is_some(), Instant::now());
        let (sending, page_due) = (JoinSet::new(), Instant::now());
        Ok(Self { delivery, subscription, queue, sending, page: None, page_due, versions, log, log_due: None })
    }

    async fn deliver(&mut self) -> End {
        let mut save_at = Instant::now();
        loop {
            if let Err(end) = self.step(&mut save_at).await {
                if matches!(end, End::Pause(_)) {
                    self.log_due = self.log_due.map(|_| Instant::now());
                    // What is not saved is sent again.
                    let _ = self.save().await;
                }
                return end;
            }
        }
    }

    async fn step(&mut self, save_at: &mut Instant) -> Result<(), End> {
        if Instant::now() >= *save_at {
            self.save().await?;
            *save_at = Instant::now() + SAVE;
        }
        let now = Instant::now();
        for event in self.queue.start(now) {
            let delivery = Arc::clone(&self.delivery);
            self.sending.spawn(async move {
                let Delivery { webhooks, tenant, webhook, to, .. } = &*delivery;
                let (attempt, result) = webhooks.send_if_current(*tenant, webhook, to, &event).await;
                (event, attempt, result)
            });
        }
        let (has_room, wake_at) =
            (self.queue.has_room(), self.queue.next_due(now).map_or(*save_at, |due| due.min(*save_at)));
        // A resync shows the present, so it must not come before older events.
        let is_resyncing = self.queue.last().resync.as_ref().is_some_and(|resync| resync.next_page.is_some());
        let may_resync = has_room && is_resyncing && self.page_due <= now && self.subscription.backlog() == 0;
        tokio::select! {
            biased;
            Some(sent) = self.sending.join_next() => self.finish(sent.map_err(|_| End::Restart("a task failed".into()))?)?,
            message = self.subscription.next(), if has_room => self.take(message),
            () = std::future::ready(()), if may_resync => self.resync().boxed().await,
            () = sleep_until(wake_at) => {}
        }
        Ok(())
    }

    fn take(&mut self, message: Message) {
        let (about, key) = (&message.event.about, message.event.key);
        if about.kind == Kind::Gap && about.data["of"] == "opt_outs" {
            self.delivery.progress(|progress| progress.missed_ms = now_ms());
        }
        if let Some((page, _)) = self.page.as_mut().filter(|_| about.kind == Kind::Released) {
            page.retain(|event| (event.key, event.number) != (key, message.event.number));
        }
        let mark = Mark { cursor: message.cursor.clone(), ..self.queue.last().clone() };
        let event = (!matches!(about.kind, Kind::Stream(_))).then(|| Outgoing::from(message));
        self.queue.push(event.filter(|event| self.delivery.wants(event)), mark, Instant::now(), now_ms());
    }

    /// Takes the resync's next opt-out, or reads its next page.
    async fn resync(&mut self) {
        let mut mark = self.queue.last().clone();
        let Some(resync) = &mut mark.resync else { return };
        let Some((page, next)) = &mut self.page else {
            let (tenant, cursor) = (self.delivery.tenant, resync.next_page.clone().unwrap_or_default());
            let question = Question { limit: RESYNC_PAGE, cursor, ..Question::default() };
            match self.delivery.webhooks.suppressions.search(tenant, &question).await {
                Ok(found) => {
                    let events = found.suppressions.iter().filter_map(|it| words::of_resync(it, tenant, resync.id));
                    self.page = Some((events.collect(), found.cursor));
                    self.delivery.progress(|progress| progress.resync_failing = None);
                }
                Err(why) => {
                    let why = format!("the resync cannot read the opt-outs: {why}");
                    self.delivery.progress(|progress| self.delivery.note_failing(&mut progress.resync_failing, &why));
                    self.page_due = Instant::now() + RESYNC_RETRY;
                }
            }
            return;
        };
        // The resync is not late, however old the opt-out is.
        let event = page
            .pop_front()
            .and_then(|event| self.subscription.adopt(event))
            .map(|message| Outgoing { at_ms: now_ms(), ..message.into() });
        if page.is_empty() {
            resync.next_page = Some(std::mem::take(next)).filter(|next| !next.is_empty());
            self.page = None;
        }
        self.queue.push(event.filter(|event| self.delivery.wants(event)), mark, Instant::now(), now_ms());
    }

    fn finish(&mut self, (event, attempt, result): (Outgoing, Option<Attempt>, Outcome)) -> Result<(), End> {
        let status = attempt.as_ref().map(|attempt| attempt.status);
        let is_gone = status == Some(StatusCode::GONE.as_u16());
        if let Some(attempt) = attempt {
            telemetry::attempt(if result.is_ok() { "taken" } else { "failed" });
            self.log.push_front(attempt);
            self.log.truncate(LOGGED);
            self.log_due.get_or_insert(Instant::now() + SAVE_LOG);
        }
        let is_parked = self.queue.finish(&event, result.as_ref().copied(), Instant::now(), now_ms());
        match result {
            Ok(()) => self.delivery.progress(|progress| {
                (progress.delivered, progress.failing) = (progress.delivered + u64::from(status.is_some()), None);
            }),
            Err(failure) if is_gone => return Err(End::Pause(failure.why)),
            Err(_) if is_parked => {
                if self.queue.waiting().0 == 0 {
                    self.delivery.progress(|progress| progress.failing = None);
                }
            }
            Err(Failure { why, .. }) => {
                let since_ms = self.delivery.progress(|it| self.delivery.note_failing(&mut it.failing, &why));
                if since_ms + GIVE_UP_MS <= now_ms() {
                    return Err(End::Pause(format!("{GAVE_UP}: {why}")));
                }
            }
        }
        Ok(())
    }

    /// Saves the parked events, and only then lets the cursor pass them.
    async fn save(&mut self) -> Result<(), End> {
        if self.queue.take_overflow() {
            self.delivery.progress(|progress| (progress.missed_ms, progress.overflow_ms) = (now_ms(), now_ms()));
        }
        if let Some((of_parked, of_log)) = &mut self.versions {
            if self.queue.take_dirty() {
                self.delivery.write(CellName::Parked, of_parked, &self.queue.parked().collect::<Vec<_>>()).await?;
            }
            if self.log_due.take_if(|due| *due <= Instant::now()).is_some() {
                self.delivery.write(CellName::DeliveryLog, of_log, &self.log).await?;
            }
        }
        let (Mark { cursor, resync }, (open, oldest_ms)) = (self.queue.mark().clone(), self.queue.waiting());
        let (backlog, parked) = (self.subscription.backlog() + open as u64, self.queue.parked().count() as u64);
        let overflow_ms = self.delivery.progress(|progress| {
            if resync.as_ref().is_some_and(|resync| resync.next_page.is_none() && resync.began_ms >= progress.missed_ms)
            {
                progress.missed_ms = 0;
            }
            (progress.cursor, progress.resync) = (cursor, resync);
            (progress.backlog, progress.oldest_ms, progress.parked) = (backlog, oldest_ms.unwrap_or(0), parked);
            progress.overflow_ms
        });
        // If a user has skipped the parked events, the target may still reject the others.
        let is_repaired = self.queue.is_drained() && overflow_ms > self.delivery.to.options.skip_parked_ms;
        if is_repaired { Err(End::Resync) } else { Ok(()) }
    }
}
