//! Room for entries of bulks on their way to their shards, whoever sent them. A single opt-out waits behind what is on its way to its
//! shard, and for the processors that it takes, so while such come bulks send one short command at a time.

use std::collections::HashMap;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use dnc_core::command::MAX_BATCH;
use dnc_core::ids::TenantId;
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout, timeout_at};

/// Entries that are on their way at a time. That is enough to keep the shards busy.
const ENTRIES: usize = 4_000;
/// A shard that can write has done so by then. One that cannot must not keep the entries of others waiting.
const USUAL: Duration = Duration::from_secs(1);
/// For so long after a single write commands take turns, and have so many entries at most.
const SHARED: Duration = Duration::from_secs(5);
const SHARED_ENTRIES: usize = 32;
/// A command with no more time left waits for no turn, and is long again: with slow disks or distant nodes its bulk would not end in time.
const URGENT: Duration = Duration::from_secs(3);

/// The room. Clones share it.
#[derive(Clone)]
pub struct BulkRoom {
    places: Arc<Semaphore>,
    /// A tenant's commands queue here first, so that another tenant's never wait behind more than one roomful of them.
    own: Arc<Semaphore>,
    by_tenant: Arc<Mutex<HashMap<TenantId, Arc<Semaphore>>>>,
    turn: Arc<Semaphore>,
    last_single: Arc<Mutex<Option<Instant>>>,
}

impl Default for BulkRoom {
    fn default() -> Self {
        BulkRoom {
            places: Arc::new(Semaphore::new(ENTRIES)),
            own: Arc::new(Semaphore::new(ENTRIES)),
            by_tenant: Arc::default(),
            turn: Arc::new(Semaphore::new(1)),
            last_single: Arc::default(),
        }
    }
}

impl BulkRoom {
    /// The room as one tenant uses it.
    pub fn of(&self, tenant: TenantId) -> Self {
        let own = Arc::clone(self.by_tenant.lock().entry(tenant).or_insert_with(|| Arc::new(Semaphore::new(ENTRIES))));
        Self { own, ..self.clone() }
    }

    /// Notes that a single write begins.
    pub fn single(&self) {
        *self.last_single.lock() = Some(Instant::now());
    }

    /// Most entries of a command now.
    pub fn command_max(&self, deadline: Instant) -> usize {
        if self.is_shared() && Instant::now() + URGENT < deadline { SHARED_ENTRIES } else { MAX_BATCH }
    }

    /// Makes a write of so many entries as soon as there is room for them, and without any at the deadline.
    pub async fn write<T>(&self, entries: usize, deadline: Instant, write: impl Future<Output = T>) -> T {
        let places = u32::try_from(entries.min(ENTRIES)).expect("a small constant");
        let own = timeout_at(deadline, self.own.acquire_many(places)).await;
        let patience = deadline.saturating_duration_since(Instant::now()).saturating_sub(URGENT);
        let turn = if self.is_shared() { timeout(patience, self.turn.acquire()).await.ok() } else { None };
        let room = timeout_at(deadline, self.places.acquire_many(places)).await;
        let mut write = pin!(write);
        if let Ok(written) = timeout(USUAL, &mut write).await {
            return written;
        }
        drop((own, turn, room));
        write.await
    }

    fn is_shared(&self) -> bool {
        self.last_single.lock().is_some_and(|last| last.elapsed() < SHARED)
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_shard_that_cannot_write_keeps_no_others_waiting_for_long() {
        let (room, began) = (BulkRoom::default(), Instant::now());
        let deadline = began + Duration::from_secs(5);
        let stuck = timeout_at(deadline, room.write(ENTRIES, deadline, pending::<()>()));
        let (stuck, others) = tokio::join!(stuck, async {
            room.write(500, deadline, ready(())).await;
            began.elapsed()
        });
        assert!(stuck.is_err());
        assert!(others <= USUAL + Duration::from_millis(10), "{others:?}");
    }

    const WRITE: Duration = Duration::from_millis(500);

    fn command_max(room: &BulkRoom) -> usize {
        room.command_max(Instant::now() + Duration::from_secs(5))
    }

    /// How long so many commands take that have five seconds.
    async fn took(room: &BulkRoom, commands: usize) -> Duration {
        let began = Instant::now();
        let write = |_| room.write(10, began + Duration::from_secs(5), async { tokio::time::sleep(WRITE).await });
        futures::future::join_all((0..commands).map(write)).await;
        began.elapsed()
    }

    #[tokio::test(start_paused = true)]
    async fn while_single_writes_come_commands_are_short_and_take_turns() {
        let room = BulkRoom::default();
        assert_eq!((command_max(&room), took(&room, 3).await), (MAX_BATCH, WRITE));
        room.single();
        assert_eq!((command_max(&room), took(&room, 3).await), (SHARED_ENTRIES, 3 * WRITE));
        tokio::time::advance(SHARED).await;
        assert_eq!((command_max(&room), took(&room, 3).await), (MAX_BATCH, WRITE));
    }

    #[tokio::test(start_paused = true)]
    async fn taking_turns_makes_no_bulk_late() {
        let room = BulkRoom::default();
        room.single();
        assert!(took(&room, 16).await < Duration::from_secs(3));
    }
}
