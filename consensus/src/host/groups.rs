//! The table of a process's Raft groups.

use std::collections::BTreeMap;

use parking_lot::Mutex;

use crate::error::HostError;
use crate::group::Group;
use crate::types::GroupId;

/// The groups of a process.
#[derive(Default)]
pub(crate) struct Groups {
    slots: Mutex<BTreeMap<GroupId, Slot>>,
}

enum Slot {
    /// Starting, stopping, or being discarded.
    Busy,
    Running(Group),
}

/// Reserves a group's slot during startup or maintenance. Frees the slot on drop, including after an error, panic or
/// cancellation, unless the group has started.
struct SlotReservation<'a> {
    groups: &'a Groups,
    id: GroupId,
    started: bool,
}

impl Drop for SlotReservation<'_> {
    fn drop(&mut self) {
        if !self.started {
            self.groups.slots.lock().remove(&self.id);
        }
    }
}

// === impl Groups ===

impl Groups {
    pub(crate) fn get(&self, id: GroupId) -> Option<Group> {
        match self.slots.lock().get(&id) {
            Some(Slot::Running(group)) => Some(group.clone()),
            Some(Slot::Busy) | None => None,
        }
    }

    pub(crate) fn all(&self) -> Vec<Group> {
        let slots = self.slots.lock();
        let running = slots.values().filter_map(|slot| match slot {
            Slot::Running(group) => Some(group.clone()),
            Slot::Busy => None,
        });
        running.collect()
    }

    /// Runs `start`, unless the group is running or busy, so that concurrent callers start it only once.
    pub(crate) async fn start(
        &self,
        id: GroupId,
        start: impl Future<Output = Result<Group, HostError>>,
    ) -> Result<Group, HostError> {
        let mut reservation = self.reserve(id)?;
        let group = start.await?;
        self.slots.lock().insert(id, Slot::Running(group.clone()));
        reservation.started = true;
        Ok(group)
    }

    /// Runs `work` on the data of a stopped group, and prevents the group from starting meanwhile.
    pub(crate) async fn while_stopped<T>(
        &self,
        id: GroupId,
        work: impl Future<Output = Result<T, HostError>>,
    ) -> Result<T, HostError> {
        let _reservation = self.reserve(id)?;
        work.await
    }

    fn reserve(&self, id: GroupId) -> Result<SlotReservation<'_>, HostError> {
        let mut slots = self.slots.lock();
        match slots.get(&id) {
            Some(Slot::Running(_)) => return Err(HostError::AlreadyRunning(id)),
            Some(Slot::Busy) => return Err(HostError::Busy(id)),
            None => slots.insert(id, Slot::Busy),
        };
        Ok(SlotReservation { groups: self, id, started: false })
    }

    /// Stops a group. Until it has stopped, it cannot be started again.
    pub(crate) async fn stop(&self, id: GroupId) -> Result<(), HostError> {
        let group = match self.slots.lock().get_mut(&id) {
            Some(slot @ Slot::Running(_)) => std::mem::replace(slot, Slot::Busy),
            Some(Slot::Busy) => return Err(HostError::Busy(id)),
            None => return Err(HostError::NotRunning(id)),
        };
        if let Slot::Running(group) = group {
            group.stop().await;
        }
        self.slots.lock().remove(&id);
        Ok(())
    }

    /// Drops all groups, even those that have not stopped, because their runtime is shutting down.
    pub(crate) fn clear(&self) {
        self.slots.lock().clear();
    }
}
