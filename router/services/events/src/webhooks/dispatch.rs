//! Runs the delivery tasks of all outbound webhooks on the one router that holds the delivery lease. One shared value
//! in shard 0 stores the lease holder and, below feature level 7, each webhook's progress.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use dnc_cluster::lease::{LeaseReading, LeaseRecord, LeaseStatus, SharedValueLease};
use dnc_core::base::ids::{RequestId, TenantId};
use dnc_core::base::release::LEVEL_7;
use dnc_core::catalog::Catalog;
use dnc_core::catalog::webhook::{Direction, Outbound, Webhook};
use dnc_core::shard::shared_value::SharedValueName;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use super::Webhooks;
use super::deliver::Delivery;
use super::progress_store::ProgressStore;
use crate::telemetry;

/// How often the lease holder rewrites the shared value, and how often other routers read it.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// A change of the catalog starts a round early, but only after this many times the last round's duration.
const PAUSE_FACTOR: u32 = 4;
const LEASE_DURATION: Duration = Duration::from_secs(10);
/// A webhook is reported as failing after this long without a running delivery task. Longer than a takeover or an
/// election.
pub const STALL_THRESHOLD: Duration = Duration::from_secs(30);

/// The content of the shared value `Deliveries`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Deliveries {
    /// The lease ID of the router that is delivering. `None` if it has released the lease.
    #[serde(rename = "by")]
    lease_holder: Option<u64>,
    /// The latest catalog revision at which deleted webhooks were pruned from `progress`.
    revision: u64,
    pub progress: BTreeMap<RequestId, DeliveryProgress>,
}

/// The delivery progress of one webhook. Parked events are those set aside for retries after the target rejected them.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct DeliveryProgress {
    /// All events before this cursor have been delivered, parked or skipped. Initially empty.
    pub cursor: String,
    pub delivered: u64,
    pub failing: Option<OngoingFailure>,
    /// An upper bound on the undelivered events. `oldest_ms` is the time of the oldest one being sent, or 0.
    pub backlog: u64,
    pub oldest_ms: u64,
    pub parked: u64,
    /// When a loss of opt-out events was detected, or 0.
    #[serde(rename = "missed_ms")]
    pub loss_detected_ms: u64,
    /// The last replay that was started.
    pub replay: Option<RequestId>,
    pub resync: Option<Resync>,
    /// Set while the resync cannot advance.
    pub resync_failing: Option<OngoingFailure>,
    /// When a rejected event was last dropped because too many were parked, or 0. A resync makes up for the loss.
    pub overflow_ms: u64,
}

/// The progress of a resync, which resends all active opt-outs.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Resync {
    pub id: RequestId,
    #[serde(rename = "began_ms")]
    pub started_ms: u64,
    /// The cursor of the next page of opt-outs. `None` once the resync is complete.
    pub next_page: Option<String>,
}

/// An ongoing delivery failure, with its start time and latest error message.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct OngoingFailure {
    /// The resource version of the failing webhook. Changing or resuming the webhook resets the failure.
    pub edition: u64,
    pub since_ms: u64,
    #[serde(rename = "why")]
    pub reason: String,
}

/// Iterates over the outbound webhooks of all tenants.
fn outbound_webhooks(catalog: &Catalog) -> impl Iterator<Item = (TenantId, &String, &Webhook, &Outbound)> {
    let all = catalog.tenants.values().flat_map(|tenant| tenant.webhooks.iter().map(|entry| (tenant.id, entry)));
    all.filter_map(|(tenant, (name, webhook))| match &webhook.direction {
        Direction::Outbound(outbound) => Some((tenant, name, webhook, outbound)),
        Direction::Inbound(_) => None,
    })
}

fn update_metrics(active: &[&DeliveryProgress], paused: usize) {
    telemetry::set_webhook_count(
        "failing",
        active.iter().filter(|progress| progress.failing.is_some() || progress.resync_failing.is_some()).count(),
    );
    telemetry::set_webhook_count(
        "missed_events",
        active.iter().filter(|progress| progress.loss_detected_ms > 0).count(),
    );
    telemetry::set_webhook_count("paused", paused);
    let oldest_ms = active.iter().map(|progress| progress.oldest_ms).filter(|ms| *ms > 0).min();
    let age_s = oldest_ms.map_or(0, |ms| dnc_clock::now_ms().saturating_sub(ms) / 1_000);
    telemetry::webhook_backlog(
        active.iter().map(|progress| progress.backlog).sum(),
        age_s,
        active.iter().map(|progress| progress.parked).sum(),
    );
}

// === impl Deliveries ===

impl LeaseRecord for Deliveries {
    type Holder = u64;

    fn holder(&self) -> Option<u64> {
        self.lease_holder
    }

    fn set_holder(&mut self, holder: Option<u64>) {
        self.lease_holder = holder;
    }
}

impl Deliveries {
    /// Removes the progress of deleted webhooks, unless `catalog` is outdated.
    fn prune(&mut self, catalog: &Catalog) {
        if catalog.view_revision >= self.revision {
            let existing: BTreeSet<RequestId> =
                outbound_webhooks(catalog).map(|(_, _, webhook, _)| webhook.id).collect();
            self.progress.retain(|id, _| existing.contains(id));
            self.revision = catalog.view_revision;
        }
    }
}

// === impl Webhooks ===

impl Webhooks {
    /// Delivers events whenever no other router holds the lease, until `stop` is canceled. A router without a secret
    /// key only watches the shared value.
    pub async fn run_dispatcher(self, stop: CancellationToken) {
        let watch = self.lease_watch.clone();
        let mut lease = SharedValueLease::new(
            self.cluster.clone(),
            SharedValueName::Deliveries,
            rand::random(),
            LEASE_DURATION,
            watch,
        );
        while !stop.is_cancelled() {
            let read_shared_value = async {
                if self
                    .cluster
                    .wait_for(LEASE_DURATION, |catalog| outbound_webhooks(catalog).next().is_some())
                    .await
                    .is_err()
                {
                    self.lease_watch.reset();
                    return None;
                }
                lease.read().await.ok()
            };
            if let Some(LeaseReading { version, record, status }) =
                stop.run_until_cancelled(read_shared_value).await.flatten()
                && self.secrets.has_key()
                && status != LeaseStatus::HeldByOther
            {
                self.deliver_all(&mut lease, version, record, &stop).await;
                update_metrics(&[], 0);
            }
            stop.run_until_cancelled(sleep(POLL_INTERVAL)).await;
        }
    }

    /// Returns when deliveries stalled, if the shared value has been at `version` for at least `STALL_THRESHOLD`.
    pub(super) fn stalled_since_ms(&self, version: u64) -> Option<u64> {
        self.lease_watch
            .first_observation(version)
            .filter(|observed| observed.at.elapsed() >= STALL_THRESHOLD)
            .map(|observed| observed.at_ms)
    }

    /// Runs the delivery tasks for as long as this router can renew the lease and an outbound webhook exists.
    async fn deliver_all(
        &self,
        lease: &mut SharedValueLease<Deliveries>,
        first_version: u64,
        first: Deliveries,
        stop: &CancellationToken,
    ) {
        let deliveries = Arc::new(Mutex::new(first.clone()));
        let mut tasks = JoinSet::new();
        let mut running = HashMap::<(RequestId, u64), AbortHandle>::new();
        let mut store = ProgressStore::default();
        for version in first_version.. {
            let (snapshot, started) = (self.cluster.snapshot(), Instant::now());
            let is_done = stop.is_cancelled() || outbound_webhooks(&snapshot.catalog).next().is_none();
            if is_done {
                tasks.shutdown().await;
            }
            let has_pages = snapshot.catalog.level >= LEVEL_7;
            let ids = outbound_webhooks(&snapshot.catalog).map(|(_, _, webhook, _)| webhook.id);
            if has_pages && store.load(&self.cluster, ids, &deliveries).await.is_none() {
                return;
            }
            deliveries.lock().prune(&snapshot.catalog);
            // The pages are written before the lease drops the progress of a lower feature level.
            let mut current = match has_pages && version > first_version {
                true if store.save(&self.cluster, &deliveries).await.is_none() => return,
                true => Deliveries { revision: deliveries.lock().revision, ..Deliveries::default() },
                false if has_pages => first.clone(),
                false => deliveries.lock().clone(),
            };
            if is_done {
                // If this fails, the lease expires.
                let _ = lease.release(version, &mut current).await;
                return;
            }
            let is_held = if version == first_version {
                lease.acquire(version, &mut current).await.is_ok()
            } else {
                lease.renew(version, &mut current).await.is_ok()
            };
            if !is_held {
                return;
            }
            let mut previous = std::mem::take(&mut running);
            let (mut active, mut paused) = (Vec::new(), 0);
            for (tenant, name, webhook, outbound) in outbound_webhooks(&snapshot.catalog) {
                let task_key = (webhook.id, webhook.edition);
                if outbound.paused.is_some() {
                    paused += 1;
                    continue;
                }
                active.push(webhook.id);
                let task = previous.remove(&task_key).filter(|task| !task.is_finished()).unwrap_or_else(|| {
                    let (name, webhook, outbound, deliveries) =
                        (name.clone(), webhook.clone(), outbound.clone(), Arc::clone(&deliveries));
                    tasks.spawn(Delivery { webhooks: self.clone(), tenant, name, webhook, outbound, deliveries }.run())
                });
                running.insert(task_key, task);
            }
            previous.values().for_each(AbortHandle::abort);
            while tasks.try_join_next().is_some() {}
            {
                let progress = &deliveries.lock().progress;
                update_metrics(&Vec::from_iter(active.iter().filter_map(|id| progress.get(id))), paused);
            }
            let pause = (started.elapsed() * PAUSE_FACTOR).min(POLL_INTERVAL);
            let changed =
                self.cluster.wait_for(POLL_INTERVAL, |current| current.view_revision != snapshot.catalog.view_revision);
            stop.run_until_cancelled(async { tokio::join!(sleep(pause), changed) }).await;
        }
    }
}
