//! Where the results of checks go. The audit and event services implement these traits, so the pipeline depends on neither.

use std::sync::Arc;

use dnc_cluster::counting::CheckCounters;
use dnc_core::audit::Actor;
use dnc_core::catalog::Catalog;
use dnc_core::feed::Violation;
use dnc_core::ids::TenantId;
use dnc_core::number::PhoneNumber;
use dnc_core::verdict::{CallScope, Judgement};
use dnc_proof::facts::Outcome;
use dnc_read::route::Judgements;
use futures::future::BoxFuture;
use tokio::time::Instant;

/// The destinations of a check's results.
#[derive(Clone)]
pub struct Outputs {
    /// The audit log.
    pub audit: Arc<dyn AuditSink>,
    /// Event subscribers and webhooks.
    pub events: Arc<dyn EventSink>,
    /// Counters for reports.
    pub counters: CheckCounters,
}

/// The writing end of the audit log.
pub trait AuditSink: Send + Sync {
    /// Whether the log has started. An earlier check would leave no record.
    fn is_ready(&self) -> bool;

    /// Queues the records of checks without waiting. If the queue is full, they are dropped and the log reports a gap.
    fn record_checks(&self, record: &CheckRecord<'_>) -> Receipt;

    /// Whether the records are on the disks of a majority by the deadline. Only strict tenants wait for this.
    fn is_replicated(&self, receipt: Receipt, deadline: Instant) -> BoxFuture<'_, bool>;

    /// Records an action for a tenant, or for the whole cluster, at best effort and only if a log is open.
    fn note(&self, tenant: Option<TenantId>, by: &Actor, number: Option<PhoneNumber>, outcome: &Outcome);
}

/// The publisher of check and violation events. No method waits.
pub trait EventSink: Send + Sync {
    /// Whether any client subscribes to check events. Without one, a check pays only for this call.
    fn wants_checks(&self) -> bool;

    /// Publishes `count` checks. The sink may read only some of them.
    fn publish_checks(
        &self,
        tenant: TenantId,
        count: usize,
        checks: CheckEvents<'_, '_>,
        at_ms: u64,
        catalog: &Catalog,
    );

    /// Publishes a call that reached the gate and was not CLEAR.
    fn publish_violation(&self, violation: Violation);
}

/// The number, result and call ID of each check.
pub type CheckEvents<'i, 'a> = &'i mut dyn Iterator<Item = (PhoneNumber, &'a Judgement, &'a str)>;

/// Who has asked about a number.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AuditIds<'a> {
    /// Their key.
    pub key: &'a str,
    /// Their id of the call.
    pub call_id: &'a str,
    /// Who they say they are.
    pub checked_by: &'a str,
}

/// Numbers that were judged together.
#[derive(Clone, Copy)]
pub struct CheckRecord<'a> {
    /// For which tenant, brand and campaign.
    pub asker: &'a CallScope,
    /// One for all numbers, or one for each.
    pub asked: &'a [AuditIds<'a>],
    /// The API that was called.
    pub api: &'static str,
    /// The numbers.
    pub numbers: &'a [PhoneNumber],
    /// One for each.
    pub judgements: &'a Judgements,
    /// Whether those that are `unavailable` are asked about again, and so are no answers yet.
    pub asks_again: bool,
    /// Whether the calls will be made later, so that the hours of the check mean nothing.
    pub call_later: bool,
    /// The catalog revision that judged.
    pub revision: u64,
    /// When, milliseconds since 1970.
    pub at_ms: u64,
    /// How long it took, microseconds.
    pub micros: u32,
}

/// The position of queued records in this router's log, or `None` if they were dropped.
#[derive(Clone, Copy, Debug)]
pub struct Receipt(pub Option<u64>);
