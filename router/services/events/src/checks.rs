//! Events of this router's checks: at best effort, and counted where they are left out.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use dnc_core::catalog::Catalog;
use dnc_core::ids::TenantId;
use dnc_core::number::PhoneNumber;
use dnc_core::verdict::Judgement;
use parking_lot::{Mutex, RwLock};
use tokio::sync::watch;

use crate::event::Event;
use crate::words;

/// Checks of a tenant that become events in a second, and that are held.
const PER_SECOND: usize = 1_000;

/// Where checks are told of, for the tenants to whose checks somebody listens. Clones share them.
#[derive(Clone, Default)]
pub struct Taps(Arc<Inner>);

#[derive(Default)]
struct Inner {
    any: AtomicBool,
    taps: RwLock<HashMap<TenantId, Arc<Tap>>>,
}

#[derive(Default)]
struct Tap {
    recent: Mutex<Recent>,
    grown: watch::Sender<()>,
}

#[derive(Default)]
struct Recent {
    /// Each with the count of the checks before it.
    events: VecDeque<(u64, Event)>,
    total: u64,
    /// Which second it is, and how many events it has had.
    second: (u64, usize),
}

/// Somebody who listens to a tenant's checks.
pub struct Listener {
    taps: Taps,
    tenant: TenantId,
    tap: Arc<Tap>,
    grown: watch::Receiver<()>,
    seen: u64,
    /// Checks that it was not shown.
    pub missed: u64,
}

// === impl Taps ===

impl Taps {
    /// Whether anybody listens: all that a check pays if nobody does.
    pub fn any(&self) -> bool {
        self.0.any.load(Ordering::Relaxed)
    }

    /// Tells of so many checks, each with its number, its judgement and its call's id.
    pub fn tell<'a>(
        &self,
        tenant: TenantId,
        count: usize,
        checks: impl Iterator<Item = (PhoneNumber, &'a Judgement, &'a str)>,
        at_ms: u64,
        catalog: &Catalog,
    ) {
        let Some(tap) = self.0.taps.read().get(&tenant).cloned() else { return };
        let Recent { events, total, second } = &mut *tap.recent.lock();
        if second.0 != at_ms / 1_000 {
            *second = (at_ms / 1_000, 0);
        }
        for (before, (number, judged, call_id)) in (*total..).zip(checks).take(PER_SECOND - second.1) {
            events.push_back((before, words::check(tenant, number, judged, call_id, at_ms, catalog)));
            second.1 += 1;
        }
        events.drain(..events.len().saturating_sub(PER_SECOND));
        *total += count as u64;
        tap.grown.send_replace(());
    }

    pub(crate) fn listen(&self, tenant: TenantId) -> Listener {
        let mut taps = self.0.taps.write();
        let tap = Arc::clone(taps.entry(tenant).or_default());
        self.0.any.store(true, Ordering::Relaxed);
        let (grown, seen) = (tap.grown.subscribe(), tap.recent.lock().total);
        Listener { taps: self.clone(), tenant, tap, grown, seen, missed: 0 }
    }
}

// === impl Listener ===

impl Listener {
    /// The next check that has become an event and is still held.
    pub fn next(&mut self) -> Option<Event> {
        self.grown.mark_unchanged();
        let recent = self.tap.recent.lock();
        let next = recent.events.get(recent.events.partition_point(|(before, _)| *before < self.seen));
        let before = next.map_or(recent.total, |(before, _)| *before);
        self.missed += before - self.seen;
        self.seen = before + u64::from(next.is_some());
        next.map(|(_, event)| event.clone())
    }

    /// Waits for more checks.
    pub async fn grown(&mut self) {
        // It holds the sender itself.
        let _ = self.grown.changed().await;
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        let mut taps = self.taps.0.taps.write();
        // Given up under the lock, so that of two who leave together one is the last.
        self.grown = watch::channel(()).1;
        if self.tap.grown.receiver_count() == 0 {
            taps.remove(&self.tenant);
        }
        self.taps.0.any.store(!taps.is_empty(), Ordering::Relaxed);
    }
}
