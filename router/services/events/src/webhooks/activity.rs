//! The last message and the last refusal of each inbound webhook. Routers collect them in memory, and merge them into one cell.

use std::collections::BTreeMap;
use std::time::Duration;

use dnc_clock::now_ms;
use dnc_cluster::{can_answer, cells};
use dnc_core::catalog::Catalog;
use dnc_core::cell::CellName;
use dnc_core::ids::RequestId;
use dnc_core::registry::MAX_NAME;
use dnc_core::release::TENANT_ISOLATION;
use dnc_core::webhook::Direction;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::Webhooks;
use super::replies::Meaning;
use crate::telemetry;

/// The time between writes. Strangers can cause refusals, but no more writes than this.
const EVERY: Duration = Duration::from_secs(1);
/// The paths that are remembered while the router has no catalog.
const MAX_EARLY: usize = 64;

/// What happened at one webhook. Times are in milliseconds since 1970.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Activity {
    /// When, and what it was.
    pub last_message: Option<(u64, String)>,
    /// When, and why.
    pub last_refusal: Option<(u64, String)>,
    pub refusals: u64,
}

/// By webhook.
pub type Activities = BTreeMap<RequestId, Activity>;

/// What this router has not written yet.
#[derive(Default)]
pub struct Unwritten {
    known: Mutex<Activities>,
    /// By the names of tenant and webhook.
    early: Mutex<BTreeMap<(String, String), Activity>>,
}

impl Activity {
    fn add(&mut self, other: &Activity) {
        self.last_message = self.last_message.take().max(other.last_message.clone());
        self.last_refusal = self.last_refusal.take().max(other.last_refusal.clone());
        self.refusals += other.refusals;
    }
}

impl Unwritten {
    pub fn note_message(&self, webhook: RequestId, meaning: Meaning) {
        self.known.lock().entry(webhook).or_default().last_message = Some((now_ms(), meaning.as_str().into()));
    }

    /// A request to a name that the tenant does not have may have been meant for any of its inbound webhooks.
    fn note(&self, catalog: &Catalog, (tenant, name): (&str, &str), mut activity: Activity) {
        let Some(tenant) = catalog.tenant_named(tenant) else { return };
        let inbound =
            || tenant.webhooks.iter().filter(|(_, webhook)| matches!(webhook.direction, Direction::Inbound(_)));
        let is_known = inbound().any(|(own, _)| own == name);
        if let Some((_, why)) = activity.last_refusal.as_mut().filter(|_| !is_known) {
            *why = "a request named a webhook that this tenant does not have".into();
        }
        for (_, webhook) in inbound().filter(|(own, _)| !is_known || *own == name) {
            self.known.lock().entry(webhook.id).or_default().add(&activity);
        }
    }
}

impl Webhooks {
    /// Counts a rejected request to an inbound webhook. `why` must not repeat anything from the request.
    pub fn note_refusal(&self, tenant: &str, name: &str, why: String) {
        telemetry::inbound("refused");
        let (known, activity) =
            (self.cluster.known(), Activity { last_refusal: Some((now_ms(), why)), refusals: 1, last_message: None });
        if can_answer(&known.catalog) {
            return self.activity.note(&known.catalog, (tenant, name), activity);
        }
        let (mut early, names) = (self.activity.early.lock(), (tenant.to_owned(), name.to_owned()));
        if tenant.len().max(name.len()) <= MAX_NAME && (early.len() < MAX_EARLY || early.contains_key(&names)) {
            early.entry(names).or_default().add(&activity);
        }
    }

    /// Writes this router's inbound activity, until `stop`.
    pub async fn keep_recording(self, stop: CancellationToken) {
        while stop.run_until_cancelled(sleep(EVERY)).await.is_some() {
            let known = self.cluster.known();
            if !can_answer(&known.catalog) || known.catalog.level < TENANT_ISOLATION {
                continue;
            }
            let early = std::mem::take(&mut *self.activity.early.lock());
            early
                .into_iter()
                .for_each(|((tenant, name), activity)| self.activity.note(&known.catalog, (&tenant, &name), activity));
            let unwritten = std::mem::take(&mut *self.activity.known.lock());
            if !unwritten.is_empty()
                && stop.run_until_cancelled(self.record(&known.catalog, &unwritten)).await != Some(true)
            {
                let mut known = self.activity.known.lock();
                unwritten.iter().for_each(|(id, activity)| known.entry(*id).or_default().add(activity));
            }
        }
    }

    async fn record(&self, catalog: &Catalog, unwritten: &Activities) -> bool {
        let Ok((version, mut all)) = cells::read::<Activities>(&self.cluster, CellName::InboundActivity).await else {
            return false;
        };
        unwritten.iter().for_each(|(id, activity)| all.entry(*id).or_default().add(activity));
        let existing = catalog.tenants.values().flat_map(|tenant| tenant.webhooks.values());
        let all: Activities = existing.filter_map(|webhook| all.remove_entry(&webhook.id)).collect();
        cells::replace(&self.cluster, CellName::InboundActivity, version, &all).await == Ok(true)
    }
}
