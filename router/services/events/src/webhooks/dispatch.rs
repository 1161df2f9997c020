//! Runs the deliveries on the router that holds their lease. One cell stores the holder and each webhook's progress.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use dnc_cluster::cells;
use dnc_cluster::lease::{Lease, Status};
use dnc_core::catalog::Catalog;
use dnc_core::cell::CellName;
use dnc_core::ids::{RequestId, TenantId};
use dnc_core::webhook::{Direction, Outbound, Webhook};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::Webhooks;
use super::deliver::Delivery;
use crate::telemetry;

/// How often the cell is replaced, or looked at by the others.
const EVERY: Duration = Duration::from_secs(1);
/// The duration of the lease.
const TAKE_OVER: Duration = Duration::from_secs(10);
/// The time without a running delivery after which a webhook is failing. It is longer than a takeover or an election.
pub const STALLED: Duration = Duration::from_secs(30);

/// What the cell holds.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Deliveries {
    /// Tells the router that delivers from others; none if it has let go.
    by: Option<u64>,
    /// The newest catalog by which webhooks were found to be gone.
    revision: u64,
    pub progress: BTreeMap<RequestId, Progress>,
}

/// How far a webhook has come.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Progress {
    /// All events before it were taken; empty at first.
    pub cursor: String,
    pub delivered: u64,
    pub failing: Option<Failing>,
    /// The most events that wait, and the time of the oldest that is being sent, or 0.
    pub backlog: u64,
    pub oldest_ms: u64,
    pub parked: u64,
    /// When opt-out events were found to be missing, or 0.
    pub missed_ms: u64,
    /// The last replay that was started.
    pub replay: Option<RequestId>,
    pub resync: Option<Resync>,
    /// Why the resync does not advance.
    pub resync_failing: Option<Failing>,
    /// When a rejected event last found no room among the parked ones, or 0. A resync makes up for it.
    pub overflow_ms: u64,
}

/// How far a resync has come.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Resync {
    pub id: RequestId,
    pub began_ms: u64,
    /// The cursor of the search; `None` when it is complete.
    pub next_page: Option<String>,
}

/// Why a target takes nothing.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Failing {
    /// The edition of the webhook that fails: one that is changed or resumed begins anew.
    pub edition: u64,
    pub since_ms: u64,
    pub why: String,
}

/// All outbound webhooks.
fn outbound(catalog: &Catalog) -> impl Iterator<Item = (TenantId, &String, &Webhook, &Outbound)> {
    let all = catalog.tenants.values().flat_map(|tenant| tenant.webhooks.iter().map(|one| (tenant.id, one)));
    all.filter_map(|(tenant, (name, webhook))| match &webhook.direction {
        Direction::Outbound(to) => Some((tenant, name, webhook, to)),
        Direction::Inbound(_) => None,
    })
}

fn measure(active: &[&Progress], paused: usize) {
    telemetry::webhooks(
        "failing",
        active.iter().filter(|it| it.failing.is_some() || it.resync_failing.is_some()).count(),
    );
    telemetry::webhooks("missed_events", active.iter().filter(|it| it.missed_ms > 0).count());
    telemetry::webhooks("paused", paused);
    let oldest_ms = active.iter().map(|it| it.oldest_ms).filter(|ms| *ms > 0).min();
    let age_s = oldest_ms.map_or(0, |ms| dnc_clock::now_ms().saturating_sub(ms) / 1_000);
    telemetry::webhook_backlog(
        active.iter().map(|it| it.backlog).sum(),
        age_s,
        active.iter().map(|it| it.parked).sum(),
    );
}

// === impl Deliveries ===

impl Deliveries {
    /// Forgets the webhooks that are gone, unless the catalog is too old to say; and gives a copy.
    fn tidied(&mut self, catalog: &Catalog) -> Deliveries {
        if catalog.revision > self.revision {
            let there: BTreeSet<RequestId> = outbound(catalog).map(|(_, _, webhook, _)| webhook.id).collect();
            self.progress.retain(|id, _| there.contains(id));
            self.revision = catalog.revision;
        }
        self.clone()
    }
}

// === impl Webhooks ===

impl Webhooks {
    /// Delivers whenever no other router does, until `stop`. A router without a secret key only watches the cell.
    pub async fn keep_delivering(self, stop: CancellationToken) {
        let mut lease = Lease::new(TAKE_OVER);
        while !stop.is_cancelled() {
            let look = async {
                if self.cluster.wait_for(TAKE_OVER, |catalog| outbound(catalog).next().is_some()).await.is_err() {
                    self.lease_watch.reset();
                    return None;
                }
                cells::read::<Deliveries>(&self.cluster, CellName::Deliveries).await.ok()
            };
            if let Some((version, cell)) = stop.run_until_cancelled(look).await.flatten() {
                let status = lease.status(cell.by, self.lease_watch.observe(version));
                if self.secrets.are_there() && status != Status::Taken {
                    self.deliver_all(&mut lease, version, cell, &stop).await;
                    measure(&[], 0);
                }
            }
            stop.run_until_cancelled(sleep(EVERY)).await;
        }
    }

    /// Since when no router has delivered, if this version of the cell is the current one.
    pub(super) fn stalled_since_ms(&self, version: u64) -> Option<u64> {
        self.lease_watch.sighting(version).filter(|seen| seen.at.elapsed() >= STALLED).map(|seen| seen.at_ms)
    }

    /// Delivers for as long as it can replace the cell, and there is a webhook.
    async fn deliver_all(&self, lease: &mut Lease, first_version: u64, cell: Deliveries, stop: &CancellationToken) {
        let cell = Arc::new(Mutex::new(Deliveries { by: Some(lease.id()), ..cell }));
        let (mut tasks, mut running) = (JoinSet::new(), HashMap::<(RequestId, u64), AbortHandle>::new());
        for version in first_version.. {
            if stop.is_cancelled() || outbound(&self.cluster.known().catalog).next().is_none() {
                tasks.shutdown().await;
                cell.lock().by = None;
            }
            let now = cell.lock().tidied(&self.cluster.known().catalog);
            let write = async {
                let replaced = cells::replace(&self.cluster, CellName::Deliveries, version, &now).await;
                if replaced == Ok(true) { Ok(()) } else { Err(()) }
            };
            let is_held = if version == first_version {
                lease.acquire(write).await.is_ok()
            } else {
                lease.renew(write).await.is_ok()
            };
            if !is_held || now.by.is_none() {
                return;
            }
            let known = self.cluster.known();
            let mut before = std::mem::take(&mut running);
            let (mut active, mut paused) = (Vec::new(), 0);
            for (tenant, name, webhook, to) in outbound(&known.catalog) {
                let edition = (webhook.id, webhook.edition);
                if to.paused.is_some() {
                    paused += 1;
                    continue;
                }
                active.extend(now.progress.get(&webhook.id));
                let task = before.remove(&edition).filter(|task| !task.is_finished()).unwrap_or_else(|| {
                    let (name, webhook, to, cell) = (name.clone(), webhook.clone(), to.clone(), Arc::clone(&cell));
                    tasks.spawn(Delivery { webhooks: self.clone(), tenant, name, webhook, to, cell }.run())
                });
                running.insert(edition, task);
            }
            before.values().for_each(AbortHandle::abort);
            while tasks.try_join_next().is_some() {}
            measure(&active, paused);
            let changed = self.cluster.wait_for(EVERY, |now| now.view_revision != known.catalog.view_revision);
            stop.run_until_cancelled(changed).await;
        }
    }
}
