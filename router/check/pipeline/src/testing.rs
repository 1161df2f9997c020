//! A pipeline without the audit and event services, for tests.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::time::Duration;

use dnc_core::base::ids::TenantId;
use dnc_core::catalog::Catalog;
use dnc_core::catalog::audit::Actor;
use dnc_core::number::PhoneNumber;
use dnc_core::shard::feed::Violation;
use dnc_proof::facts::RecordOutcome;
use futures::future::BoxFuture;
use tokio::time::Instant;

use crate::{AuditSink, CheckEvents, CheckRecord, EventSink, Limits, Outputs, Receipt};

/// Limits of a typical router.
pub fn limits() -> Limits {
    Limits {
        deadline: Duration::from_secs(1),
        max_in_flight: 4_096,
        max_request_memory: 384 << 20,
        max_connections: 10_000,
        max_bulk_grpc: 10_000,
        max_bulk_rest: 1_000,
    }
}

/// Outputs that keep only the counters.
pub fn outputs() -> Outputs {
    Outputs {
        audit: Arc::new(NullSink::default()),
        events: Arc::new(NullSink::default()),
        counters: Default::default(),
    }
}

#[derive(Default)]
pub(crate) struct NullSink {
    /// How many more bulk checks find the audit log congested.
    pub congested: AtomicU32,
}

impl AuditSink for NullSink {
    fn is_ready(&self) -> bool {
        true
    }

    fn try_record_bulk(&self, _: &CheckRecord<'_>) -> Option<Receipt> {
        self.congested.fetch_update(Relaxed, Relaxed, |left| left.checked_sub(1)).is_err().then_some(Receipt(None))
    }

    fn record_checks(&self, _: &CheckRecord<'_>) -> Receipt {
        Receipt(None)
    }

    fn wait_until_replicated(&self, _: Receipt, _: Instant) -> BoxFuture<'_, bool> {
        Box::pin(async { false })
    }

    fn record_action(&self, _: Option<TenantId>, _: &Actor, _: Option<PhoneNumber>, _: &RecordOutcome) {}
}

impl EventSink for NullSink {
    fn wants_checks(&self) -> bool {
        false
    }

    fn publish_checks(&self, _: TenantId, _: usize, _: CheckEvents<'_, '_>, _: u64, _: &Catalog) {}

    fn publish_violation(&self, _: Violation) {}
}
