//! Records failed sign-ins and denied requests in the audit log. Anyone can cause them, so each tenant gets only a few
//! records of each event at a time, and then one with the count of the rest.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::sync::Arc;
use std::time::Duration;

use dnc_cluster::actor;
use dnc_core::base::ids::TenantId;
use dnc_core::catalog::audit::{Actor, ActorClient};
use dnc_proof::facts::RecordOutcome;
use parking_lot::Mutex;

use crate::AuditSink;

const WINDOW: Duration = Duration::from_secs(600);
const RECORDS_PER_WINDOW: u64 = 10;

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub enum SecurityEvent {
    SignInFailed,
    /// A key or token that is not known.
    AuthenticationFailed,
    /// A known client lacks a permission.
    RequestDenied,
}

/// The events of the current windows.
type Counts = HashMap<(Option<TenantId>, SecurityEvent), u64>;

/// Clones share their counts.
#[derive(Clone)]
pub struct SecurityLog {
    audit: Arc<dyn AuditSink>,
    counts: Arc<Mutex<Counts>>,
}

impl SecurityEvent {
    fn outcome(self) -> RecordOutcome {
        RecordOutcome::new(["sign_in_failed", "authentication_failed", "request_denied"][self as usize])
    }
}

impl SecurityLog {
    pub fn new(audit: Arc<dyn AuditSink>) -> Self {
        Self { audit, counts: Arc::default() }
    }

    /// `name` is empty if the client is not known. `describe` adds the details.
    pub fn record(
        &self,
        (tenant, event): (Option<TenantId>, SecurityEvent),
        (name, client): (&str, ActorClient),
        describe: impl FnOnce(RecordOutcome) -> RecordOutcome,
    ) {
        match self.counts.lock().entry((tenant, event)) {
            Entry::Occupied(mut count) => {
                *count.get_mut() += 1;
                if *count.get() > RECORDS_PER_WINDOW {
                    return;
                }
            }
            Entry::Vacant(count) => {
                count.insert(1);
                tokio::spawn(self.clone().close_window(tenant, event));
            }
        }
        let actor = Actor { key: name.into(), client: Some(client), ..actor::current() };
        self.audit.record_action(tenant, &actor, None, &describe(event.outcome()));
    }

    async fn close_window(self, tenant: Option<TenantId>, event: SecurityEvent) {
        tokio::time::sleep(WINDOW).await;
        let count = self.counts.lock().remove(&(tenant, event)).unwrap_or(0);
        if count > RECORDS_PER_WINDOW {
            let outcome = event.outcome().with("not_recorded", count - RECORDS_PER_WINDOW);
            self.audit.record_action(tenant, &actor::current(), None, &outcome);
        }
    }
}
