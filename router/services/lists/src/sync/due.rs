//! Decides what the sync scheduler must do for each registry, as a pure function of the catalog and the time. A lease
//! is a router's lease on syncing a registry.

use dnc_core::base::ids::RegistryId;
use dnc_core::catalog::Catalog;
use dnc_core::registry::{Registry, SyncLease, SyncOutcome, SyncRecord, SyncTrigger};

use crate::schedule::Schedule;

/// A step for the scheduler to take.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DueAction {
    /// Store when the registry's next sync is due, in Unix milliseconds.
    Schedule(RegistryId, u64),
    /// Start a sync of the registry.
    Sync(RegistryId),
    /// Record the failure of a sync whose lease expired.
    RecordAbandoned(RegistryId, SyncRecord),
}

/// Returns the actions that are due at `now_ms` for all registries.
pub fn due_actions(catalog: &Catalog, now_ms: u64) -> Vec<DueAction> {
    catalog.registries.values().flat_map(|registry| actions_for(registry, now_ms)).collect()
}

fn actions_for(registry: &Registry, now_ms: u64) -> Vec<DueAction> {
    let mut actions = Vec::new();
    if registry.retired {
        return actions;
    }
    if let Some(lease) = &registry.sync.lease {
        if now_ms < lease.expires_ms {
            return actions;
        }
        actions.push(DueAction::RecordAbandoned(registry.id, abandoned_record(registry, lease, now_ms)));
    }
    let can_sync = registry.settings.enabled && !registry.kind.is_internal() && registry.settings.fetch.is_some();
    if can_sync {
        match registry.sync.next_ms {
            None => actions
                .extend(next_scheduled(registry, now_ms).map(|next_ms| DueAction::Schedule(registry.id, next_ms))),
            Some(next_ms) if next_ms <= now_ms && registry.settings.schedule.is_some() => {
                actions.push(DueAction::Sync(registry.id));
            }
            Some(_) => {}
        }
    }
    actions
}

/// Returns the registry's first scheduled time after `now_ms`, or `None` if it has no schedule.
pub fn next_scheduled(registry: &Registry, now_ms: u64) -> Option<u64> {
    let schedule = Schedule::from_stored(registry.settings.schedule.as_ref()?).ok()?;
    schedule.next_after(now_ms)
}

/// Returns when a registry is next due after a sync: at its scheduled time, or earlier if the sync failed.
pub fn next_after_sync(registry: &Registry, outcome: SyncOutcome, retry_ms: u64, now_ms: u64) -> Option<u64> {
    let next = next_scheduled(registry, now_ms)?;
    Some(if outcome == SyncOutcome::Failed { next.min(now_ms + retry_ms) } else { next })
}

/// Says which list a registry has after a sync was aborted.
pub fn state_after_abort(registry: &Registry) -> &'static str {
    if registry.active.is_some() { "the previous list remains active" } else { "the registry has no active list yet" }
}

/// Builds the history record of a sync whose lease expired.
fn abandoned_record(registry: &Registry, lease: &SyncLease, now_ms: u64) -> SyncRecord {
    SyncRecord {
        sync: lease.sync,
        // The actual trigger was lost with the router. A scheduled sync is still due, and will run again.
        trigger: SyncTrigger::Schedule,
        started_ms: lease.started_ms,
        completed_ms: now_ms,
        outcome: SyncOutcome::Failed,
        version: None,
        added: 0,
        removed: 0,
        unchanged: 0,
        message: format!(
            "router {} stopped or was disconnected before the sync finished; {}",
            lease.router,
            state_after_abort(registry)
        ),
    }
}

#[cfg(test)]
mod tests {
    use dnc_clock::DAY_MS;
    use dnc_cluster::testing::FakeCluster;
    use dnc_core::catalog::Change;
    use dnc_core::registry::{FetchSettings, RegistryKind, Schedule, Settings};

    use super::*;

    /// 02:00 on November 10, 2026, in New York.
    const DUE_MS: u64 = 1_794_294_000_000;

    fn scheduled_settings() -> Settings {
        Settings {
            fetch: Some(FetchSettings { url: "file:///lists".into(), lookup_url: String::new(), key: None }),
            schedule: Some(Schedule { cron: "0 2 * * *".into(), time_zone: "America/New_York".into() }),
            ..Settings::default()
        }
    }

    fn configure(fake: &FakeCluster, settings: Settings) -> RegistryId {
        let registry = fake.snapshot().catalog.registry_named("federal").expect("registry exists").clone();
        fake.change(Change::UpdateRegistry { registry: registry.id, edition: registry.edition, settings });
        registry.id
    }

    fn actions_at(fake: &FakeCluster, now_ms: u64) -> Vec<DueAction> {
        due_actions(&fake.snapshot().catalog, now_ms)
    }

    #[test]
    fn a_registry_with_a_source_and_a_schedule_is_scheduled_and_then_due() {
        let fake = FakeCluster::bootstrapped();
        assert_eq!(actions_at(&fake, DUE_MS), []);
        let id = configure(&fake, scheduled_settings());
        assert_eq!(actions_at(&fake, DUE_MS - 1), [DueAction::Schedule(id, DUE_MS)]);
        fake.change(Change::ScheduleSync { registry: id, next_ms: DUE_MS });
        assert_eq!(actions_at(&fake, DUE_MS - 1), []);
        assert_eq!(actions_at(&fake, DUE_MS), [DueAction::Sync(id)]);
        // Changing the schedule resets the due time.
        configure(&fake, Settings { schedule: None, ..scheduled_settings() });
        assert_eq!(actions_at(&fake, DUE_MS), []);
        configure(&fake, Settings { enabled: false, ..scheduled_settings() });
        assert_eq!(actions_at(&fake, DUE_MS), []);
    }

    #[test]
    fn sync_is_recorded_as_abandoned_once_its_lease_expires() {
        let fake = FakeCluster::bootstrapped();
        let id = configure(&fake, scheduled_settings());
        fake.change(Change::ScheduleSync { registry: id, next_ms: DUE_MS });
        let lease = SyncLease { sync: 7, router: "r1:1".into(), started_ms: DUE_MS, expires_ms: DUE_MS + 60_000 };
        fake.change(Change::LeaseSync { registry: id, lease });
        assert_eq!(actions_at(&fake, DUE_MS + 59_999), []);
        let actions = actions_at(&fake, DUE_MS + 60_000);
        let [DueAction::RecordAbandoned(abandoned, record), DueAction::Sync(due)] = &actions[..] else {
            panic!("expected RecordAbandoned and Sync: {actions:?}");
        };
        assert_eq!((*abandoned, *due, record.sync, record.outcome), (id, id, 7, SyncOutcome::Failed));
        assert!(record.message.contains("r1:1"), "{}", record.message);
    }

    #[test]
    fn internal_registry_is_never_synced() {
        let fake = FakeCluster::bootstrapped();
        fake.change(Change::CreateRegistry(dnc_core::catalog::NewRegistry {
            settings: scheduled_settings(),
            ..dnc_core::catalog::NewRegistry::named("own", RegistryKind::Internal)
        }));
        assert_eq!(actions_at(&fake, DUE_MS), []);
    }

    #[test]
    fn failed_sync_is_retried_before_the_next_scheduled_run() {
        let fake = FakeCluster::bootstrapped();
        let id = configure(&fake, scheduled_settings());
        let registry = fake.snapshot().catalog.registries[&id].clone();
        let hour = 3_600_000;
        assert_eq!(next_after_sync(&registry, SyncOutcome::Done, hour, DUE_MS), Some(DUE_MS + DAY_MS));
        assert_eq!(next_after_sync(&registry, SyncOutcome::Failed, hour, DUE_MS), Some(DUE_MS + hour));
        assert_eq!(next_after_sync(&registry, SyncOutcome::Failed, hour, DUE_MS + DAY_MS - 1), Some(DUE_MS + DAY_MS));
    }
}
