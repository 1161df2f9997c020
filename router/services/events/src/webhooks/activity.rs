//! Tracks the last message and the last rejected request of each inbound webhook. Routers buffer these in memory, and
//! merge them into shared values in shard 0.

use std::collections::{BTreeMap, HashSet};
use std::time::Duration;

use dnc_clock::now_ms;
use dnc_cluster::{can_serve, shared_values};
use dnc_core::base::ids::RequestId;
use dnc_core::base::release::{LEVEL_5, LEVEL_7};
use dnc_core::catalog::Catalog;
use dnc_core::catalog::webhook::Direction;
use dnc_core::registry::MAX_NAME_LEN;
use dnc_core::shard::shared_value::SharedValueName;
use dnc_retry::Periodic;
use futures::StreamExt;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio_util::sync::CancellationToken;

use super::Webhooks;
use super::pages::{MAX_CONCURRENT_REQUESTS, page_of};
use super::replies::ReplyIntent;
use crate::telemetry;

/// Unauthenticated clients can cause rejections, but at most one write per router and interval.
const FLUSH_INTERVAL: Duration = Duration::from_secs(1);
/// The most webhook paths that are tracked while the router has no catalog.
const MAX_UNRESOLVED_PATHS: usize = 64;

/// The recent activity of one inbound webhook. Times are Unix milliseconds.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Activity {
    /// The time and classification of the last message.
    pub last_message: Option<(u64, String)>,
    /// The time and reason of the last rejected request.
    #[serde(rename = "last_refusal")]
    pub last_rejection: Option<(u64, String)>,
    #[serde(rename = "refusals")]
    pub rejections: u64,
}

/// Activity by webhook ID.
pub type Activities = BTreeMap<RequestId, Activity>;

/// Activity that this router has not flushed yet.
#[derive(Default)]
pub struct ActivityBuffer {
    by_id: Mutex<Activities>,
    /// Rejections from before the catalog was loaded, by tenant name and webhook name.
    unresolved: Mutex<BTreeMap<(String, String), Activity>>,
}

impl Activity {
    pub fn merge(&mut self, other: &Activity) {
        self.last_message = self.last_message.take().max(other.last_message.clone());
        self.last_rejection = self.last_rejection.take().max(other.last_rejection.clone());
        self.rejections += other.rejections;
    }
}

impl ActivityBuffer {
    pub fn record_message(&self, webhook: RequestId, intent: ReplyIntent) {
        self.by_id.lock().entry(webhook).or_default().last_message = Some((now_ms(), intent.as_str().into()));
    }

    /// Adds activity to the named webhook. An unknown name counts against all of the tenant's inbound webhooks, because
    /// the request may have been meant for any of them.
    fn record_by_name(&self, catalog: &Catalog, (tenant, name): (&str, &str), mut activity: Activity) {
        let Some(tenant) = catalog.tenant_named(tenant) else { return };
        let inbound =
            || tenant.webhooks.iter().filter(|(_, webhook)| matches!(webhook.direction, Direction::Inbound(_)));
        let is_known = inbound().any(|(candidate, _)| candidate == name);
        if let Some((_, reason)) = activity.last_rejection.as_mut().filter(|_| !is_known) {
            *reason = "a request named a webhook that this tenant does not have".into();
        }
        for (_, webhook) in inbound().filter(|(candidate, _)| !is_known || *candidate == name) {
            self.by_id.lock().entry(webhook.id).or_default().merge(&activity);
        }
    }
}

impl Webhooks {
    /// Counts a rejected request to an inbound webhook. `reason` must not quote anything from the request.
    pub fn record_rejection(&self, tenant: &str, name: &str, reason: String) {
        telemetry::record_inbound("refused");
        let (snapshot, activity) = (
            self.cluster.snapshot(),
            Activity { last_rejection: Some((now_ms(), reason)), rejections: 1, last_message: None },
        );
        if can_serve(&snapshot.catalog) {
            return self.activity.record_by_name(&snapshot.catalog, (tenant, name), activity);
        }
        let (mut unresolved, names) = (self.activity.unresolved.lock(), (tenant.to_owned(), name.to_owned()));
        if tenant.len().max(name.len()) <= MAX_NAME_LEN
            && (unresolved.len() < MAX_UNRESOLVED_PATHS || unresolved.contains_key(&names))
        {
            unresolved.entry(names).or_default().merge(&activity);
        }
    }

    /// Periodically flushes this router's inbound activity until `stop` is canceled. The shared value exists from feature
    /// level 5.
    pub async fn run_activity_flusher(self, stop: CancellationToken) {
        let round = || async {
            let snapshot = self.cluster.snapshot();
            if !can_serve(&snapshot.catalog) || snapshot.catalog.level < LEVEL_5 {
                return;
            }
            let unresolved = std::mem::take(&mut *self.activity.unresolved.lock());
            unresolved.into_iter().for_each(|((tenant, name), activity)| {
                self.activity.record_by_name(&snapshot.catalog, (&tenant, &name), activity)
            });
            self.flush_activity(&snapshot.catalog).await;
        };
        stop.run_until_cancelled(Periodic::every(FLUSH_INTERVAL).until(&stop).run(round)).await;
    }

    async fn flush_activity(&self, catalog: &Catalog) {
        let mut by_page = BTreeMap::<_, Activities>::new();
        for (id, activity) in std::mem::take(&mut *self.activity.by_id.lock()) {
            by_page.entry((catalog.level >= LEVEL_7).then(|| page_of(id))).or_default().insert(id, activity);
        }
        let tenants = catalog.tenants.values().take_while(|_| !by_page.is_empty());
        let existing =
            &HashSet::from_iter(tenants.flat_map(|tenant| tenant.webhooks.values().map(|webhook| webhook.id)));
        let flush = |(page, pending): (Option<u32>, Activities)| async move {
            let name = page.map_or(SharedValueName::InboundActivity, SharedValueName::InboundActivityPage);
            if !self.merge_activity(name, &pending, existing).await {
                let mut buffered = self.activity.by_id.lock();
                pending.iter().for_each(|(id, activity)| buffered.entry(*id).or_default().merge(activity));
            }
        };
        futures::stream::iter(by_page).for_each_concurrent(MAX_CONCURRENT_REQUESTS, flush).await;
    }

    async fn merge_activity(&self, name: SharedValueName, pending: &Activities, existing: &HashSet<RequestId>) -> bool {
        let Ok((version, mut stored)) = shared_values::read::<Activities>(&self.cluster, name).await else {
            return false;
        };
        pending.iter().for_each(|(id, activity)| stored.entry(*id).or_default().merge(activity));
        stored.retain(|id, _| existing.contains(id));
        shared_values::compare_and_swap(&self.cluster, name, version, &stored).await == Ok(true)
    }
}
