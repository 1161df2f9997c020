//! The catalog in the change log. A small one is copied whole after each change. Of a large one, a segment has only the
//! tenants, rules, keys and users that have changed. Does no I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use dnc_core::base::release::LEVEL_7;
use dnc_core::base::shared_map::SharedMap;
use dnc_core::catalog::Catalog;
use dnc_core::catalog::access::KeyRecord;
use dnc_core::catalog::access::users::User;
use dnc_core::catalog::tenant::Tenant;
use dnc_core::registry::rule::Rule;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use super::content_revision;
use crate::catalog::CatalogBackup;

/// A catalog with up to this many entries is copied whole, so that one readable segment is enough to restore it.
const MAX_WHOLE_ENTRIES: usize = 100;

/// The catalog at the revision of its segment.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct CatalogCopy {
    /// The earliest and latest possible times of the catalog changes since the previous copy.
    #[serde(rename = "changed_ms")]
    pub changed_between_ms: (u64, u64),
    #[serde(rename = "kept")]
    pub data: CatalogBackup,
    /// `data` omits the entries that have not changed since this revision. The copy applies to any catalog from then on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub since: Option<u64>,
    /// If an entry was removed since then: the IDs of all that remain. A list of removals would miss an entry that
    /// existed only in between, where a full backup may have found it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub remaining: Option<BTreeSet<u64>>,
}

/// Combines copies, in any order, into the catalog at the newest of them.
#[derive(Default)]
pub struct CatalogOverlay {
    /// The newest whole copy, and the newest partial one without its entries. Each value has its revision.
    whole: Option<(u64, CatalogBackup)>,
    partial: Option<(u64, CatalogBackup)>,
    remaining: Option<(u64, BTreeSet<u64>)>,
    tenants: Entries<Tenant>,
    rules: Entries<Rule>,
    keys: Entries<KeyRecord>,
    users: Entries<User>,
}

struct Entries<T>(BTreeMap<u64, (u64, T)>);

trait Entry {
    /// Unique among all entries. Those of tenants keep their order.
    fn id(&self) -> u64;
}

impl CatalogCopy {
    /// `logged` is an earlier catalog that the log is known to have.
    pub fn new(catalog: &Catalog, logged: Option<&Catalog>, changed_between_ms: (u64, u64)) -> Self {
        let restored_ms = |catalog: &Catalog| catalog.restored.as_ref().map(|restored| restored.at_ms);
        let is_large = catalog.entry_count() > MAX_WHOLE_ENTRIES;
        let Some(logged) =
            logged.filter(|logged| is_large && logged.level >= LEVEL_7 && restored_ms(logged) == restored_ms(catalog))
        else {
            return Self { changed_between_ms, data: CatalogBackup::restorable(catalog), since: None, remaining: None };
        };
        let (keys, mut changes) = (&catalog.keys, catalog.clone());
        changes.tenants =
            rewritten(catalog.tenants.by_id(), logged.tenants.by_id()).values().map(|new| Tenant::clone(new)).collect();
        changes.rules = rewritten(&catalog.rules, &logged.rules);
        changes.keys.all = rewritten(&keys.all, &logged.keys.all);
        changes.keys.users = rewritten(&keys.users, &logged.keys.users);
        let mut data = CatalogBackup::restorable(&changes);
        data.keys.iter_mut().for_each(|saved| saved.hmac_keys = crate::catalog::hmac_keys(catalog));
        let ids = catalog.rules.values().map(|rule| rule.id()).chain(keys.all.values().map(|key| key.id()));
        let ids = ids.chain(keys.users.values().map(|user| user.id()));
        let since = content_revision(logged);
        let remaining = (catalog.removal_revision > since).then(|| ids.collect());
        Self { changed_between_ms, data, since: Some(since), remaining }
    }
}

/// Compares addresses, so that an entry counts even if it has changed back.
fn rewritten<K: Ord + Clone, V>(new: &SharedMap<K, Arc<V>>, old: &SharedMap<K, Arc<V>>) -> SharedMap<K, Arc<V>> {
    let changed = new.iter().filter(|(key, value)| old.get(*key).is_none_or(|old| !Arc::ptr_eq(old, value)));
    changed.map(|(key, value)| (key.clone(), Arc::clone(value))).collect()
}

fn keep_newest<T>(newest: &mut Option<(u64, T)>, revision: u64, value: T) {
    if newest.as_ref().is_none_or(|(current, _)| *current < revision) {
        *newest = Some((revision, value));
    }
}

impl CatalogOverlay {
    pub fn add(&mut self, revision: u64, CatalogCopy { mut data, since, remaining, .. }: CatalogCopy) {
        if since.is_none() {
            return keep_newest(&mut self.whole, revision, data);
        }
        self.tenants.add(revision, &mut data.tenants);
        self.rules.add(revision, &mut data.rules);
        if let Some(keys) = &mut data.keys {
            self.keys.add(revision, &mut keys.records);
            self.users.add(revision, &mut keys.users);
        }
        remaining.into_iter().for_each(|ids| keep_newest(&mut self.remaining, revision, ids));
        keep_newest(&mut self.partial, revision, data);
    }

    pub fn is_empty(&self) -> bool {
        self.whole.is_none() && self.partial.is_none()
    }

    /// The newest whole copy. Without one, the partial copies apply to the full backup's catalog.
    pub fn take_whole(&mut self) -> Option<(u64, CatalogBackup)> {
        self.whole.take()
    }

    /// Applies the partial copies that are newer than `base`.
    pub fn apply_to(self, (base_revision, base): (u64, CatalogBackup)) -> (u64, CatalogBackup) {
        let Some((revision, mut data)) = self.partial.filter(|(revision, _)| *revision > base_revision) else {
            return (base_revision, base);
        };
        let (remaining, old_keys) = (self.remaining.as_ref(), base.keys.unwrap_or_default());
        data.tenants = self.tenants.apply_to(base_revision, base.tenants, None);
        data.rules = self.rules.apply_to(base_revision, base.rules, remaining);
        // The segment that created a tenant may be unreadable. The restore then reports that it is incomplete.
        let tenants = BTreeSet::from_iter(data.tenants.iter().map(|tenant| Some(tenant.id)).chain([None]));
        data.rules.retain(|rule| tenants.contains(&rule.tenant));
        data.registries.retain(|registry| tenants.contains(&registry.owner));
        if let Some(keys) = &mut data.keys {
            keys.records = self.keys.apply_to(base_revision, old_keys.records, remaining);
            keys.users = self.users.apply_to(base_revision, old_keys.users, remaining);
            keys.records.retain(|key| tenants.contains(&key.tenant));
            keys.users.retain(|user| tenants.contains(&user.tenant));
        }
        (revision, data)
    }
}

impl<T> Default for Entries<T> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<T: Entry> Entries<T> {
    fn add(&mut self, revision: u64, entries: &mut Vec<T>) {
        for entry in entries.drain(..) {
            if self.0.get(&entry.id()).is_none_or(|(current, _)| *current <= revision) {
                self.0.insert(entry.id(), (revision, entry));
            }
        }
    }

    fn apply_to(mut self, base_revision: u64, mut base: Vec<T>, remaining: Option<&(u64, BTreeSet<u64>)>) -> Vec<T> {
        self.0.retain(|_, (revision, _)| *revision > base_revision);
        self.add(base_revision, &mut base);
        self.0.retain(|id, (revision, _)| remaining.is_none_or(|(at, ids)| at <= revision || ids.contains(id)));
        self.0.into_values().map(|(_, entry)| entry).collect()
    }
}

impl Entry for Tenant {
    fn id(&self) -> u64 {
        self.id.0.into()
    }
}

impl Entry for Rule {
    fn id(&self) -> u64 {
        xxh3_64(&self.id.0.to_be_bytes())
    }
}

impl Entry for KeyRecord {
    fn id(&self) -> u64 {
        self.id.0
    }
}

impl Entry for User {
    fn id(&self) -> u64 {
        xxh3_64(format!("user {}", self.name).as_bytes())
    }
}

#[cfg(test)]
mod tests {
    use dnc_core::base::ids::TenantId;
    use dnc_core::catalog::Change;
    use dnc_core::catalog::access::Role;
    use dnc_core::catalog::access::users::UserEvent;
    use dnc_core::catalog::tenant::ListTerms;
    use dnc_core::catalog::testing::bootstrapped;
    use dnc_core::number::generate::mix;

    use super::*;

    fn random_change(catalog: &Catalog, seed: u64) -> Change {
        let (name, tenant) = (format!("name-{}", mix(seed) % 4), TenantId(2 + (mix(seed + 1) % 3) as u32));
        let version = catalog.keys.users.get(&name).map_or(0, |user| user.version) + 1;
        match mix(seed + 2) % 5 {
            0 => Change::DeleteUser { name, tenant: None },
            1 => Change::SetLayout { tenant, name: "leads".into(), layout: Some((mix(seed) % 2).to_string()) },
            2 => Change::CreateTenant { name: format!("new-{seed}"), terms: ListTerms::default() },
            _ => Change::PutUser {
                user: User { version, ..User::new(name, None, Role::Reader) }.into(),
                event: UserEvent::Invited,
            },
        }
    }

    fn sorted(mut data: CatalogBackup) -> CatalogBackup {
        data.keys.iter_mut().for_each(|keys| keys.users.sort_by_key(|user| user.name.clone()));
        data
    }

    #[test]
    fn partial_copies_in_any_order_bring_a_backup_from_any_moment_up_to_date() {
        for seed in (0..10).map(|run| run * 1_000) {
            let mut catalog = Catalog { level: LEVEL_7, ..bootstrapped() };
            for index in 0..MAX_WHOLE_ENTRIES {
                catalog.apply(Change::CreateTenant { name: format!("tenant-{index}"), terms: ListTerms::default() });
            }
            let (mut logged, mut backups, mut copies) = (catalog.clone(), Vec::new(), Vec::new());
            for step in 1..=48 {
                backups.push((catalog.revision, CatalogBackup::restorable(&catalog)));
                catalog.apply(random_change(&catalog, seed + step * 3));
                if step % 8 == 0 {
                    copies.push((content_revision(&catalog), CatalogCopy::new(&catalog, Some(&logged), (0, 0))));
                    logged = catalog.clone();
                }
            }
            assert!(copies.iter().all(|(_, copy)| copy.data.tenants.len() <= 8));
            copies.sort_by_key(|(revision, _)| mix(*revision));
            for backup in backups {
                let mut overlay = CatalogOverlay::default();
                copies.iter().cloned().for_each(|(revision, copy)| overlay.add(revision, copy));
                assert_eq!(
                    sorted(overlay.apply_to(backup).1),
                    sorted(CatalogBackup::restorable(&catalog)),
                    "seed {seed}"
                );
            }
        }
    }
}
