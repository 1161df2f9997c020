//! Best-effort events for the number checks that this router serves. Dropped events are counted.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use dnc_core::base::ids::TenantId;
use dnc_core::catalog::Catalog;
use dnc_core::number::PhoneNumber;
use dnc_core::verdict::Evaluation;
use parking_lot::{Mutex, RwLock};
use tokio::sync::watch;

use crate::convert;
use crate::event::Event;

/// The limit per tenant. Also the capacity of each tenant's buffer.
const MAX_EVENTS_PER_SECOND: usize = 1_000;

/// A buffer of recent check events (a tap) for each tenant that has a listener. Clones share the buffers.
#[derive(Clone, Default)]
pub struct CheckTaps(Arc<Inner>);

#[derive(Default)]
struct Inner {
    has_listeners: AtomicBool,
    taps: RwLock<HashMap<TenantId, Arc<Tap>>>,
}

#[derive(Default)]
struct Tap {
    recent: Mutex<RecentChecks>,
    updates: watch::Sender<()>,
}

#[derive(Default)]
struct RecentChecks {
    /// Each event with its sequence number: the count of earlier checks, including dropped ones.
    events: VecDeque<(u64, Event)>,
    total: u64,
    /// The current Unix second, and the number of events created in it.
    window: (u64, usize),
}

/// One subscriber's read position in a tenant's check events.
pub struct CheckListener {
    taps: CheckTaps,
    tenant: TenantId,
    tap: Arc<Tap>,
    updates: watch::Receiver<()>,
    next_seq: u64,
    /// The number of checks that were dropped for this listener.
    pub missed: u64,
}

// === impl CheckTaps ===

impl CheckTaps {
    /// Whether any tenant has a listener. If none does, this load is the only cost to a check.
    pub fn has_listeners(&self) -> bool {
        self.0.has_listeners.load(Ordering::Relaxed)
    }

    /// Publishes `count` checks, each given as a phone number, its evaluation and the call ID. Those over the rate
    /// limit are only counted.
    pub fn publish<'a>(
        &self,
        tenant: TenantId,
        count: usize,
        checks: impl Iterator<Item = (PhoneNumber, &'a Evaluation, &'a str)>,
        at_ms: u64,
        catalog: &Catalog,
    ) {
        let Some(tap) = self.0.taps.read().get(&tenant).cloned() else { return };
        let RecentChecks { events, total, window } = &mut *tap.recent.lock();
        if window.0 != at_ms / 1_000 {
            *window = (at_ms / 1_000, 0);
        }
        for (seq, (number, evaluation, call_id)) in (*total..).zip(checks).take(MAX_EVENTS_PER_SECOND - window.1) {
            events.push_back((seq, convert::check_event(tenant, number, evaluation, call_id, at_ms, catalog)));
            window.1 += 1;
        }
        events.drain(..events.len().saturating_sub(MAX_EVENTS_PER_SECOND));
        *total += count as u64;
        tap.updates.send_replace(());
    }

    pub(crate) fn listen(&self, tenant: TenantId) -> CheckListener {
        let mut taps = self.0.taps.write();
        let tap = Arc::clone(taps.entry(tenant).or_default());
        self.0.has_listeners.store(true, Ordering::Relaxed);
        let (updates, next_seq) = (tap.updates.subscribe(), tap.recent.lock().total);
        CheckListener { taps: self.clone(), tenant, tap, updates, next_seq, missed: 0 }
    }
}

// === impl CheckListener ===

impl CheckListener {
    /// Returns the next buffered event, and adds any skipped checks to `missed`.
    pub fn try_next(&mut self) -> Option<Event> {
        self.updates.mark_unchanged();
        let recent = self.tap.recent.lock();
        let next = recent.events.get(recent.events.partition_point(|(seq, _)| *seq < self.next_seq));
        let seq = next.map_or(recent.total, |(seq, _)| *seq);
        self.missed += seq - self.next_seq;
        self.next_seq = seq + u64::from(next.is_some());
        next.map(|(_, event)| event.clone())
    }

    /// Waits for more checks.
    pub async fn changed(&mut self) {
        // Cannot fail, because `self.tap` keeps the sender alive.
        let _ = self.updates.changed().await;
    }
}

impl Drop for CheckListener {
    fn drop(&mut self) {
        let mut taps = self.taps.0.taps.write();
        // Drop the receiver under the lock, so that one of two concurrently dropped listeners sees a count of 0.
        self.updates = watch::channel(()).1;
        if self.tap.updates.receiver_count() == 0 {
            taps.remove(&self.tenant);
        }
        self.taps.0.has_listeners.store(!taps.is_empty(), Ordering::Relaxed);
    }
}
