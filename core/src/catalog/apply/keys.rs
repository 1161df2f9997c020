//! Creates, rotates, revokes and restores API keys, and stores users. Restoring keys from a backup needs feature level 5. The proposer is
//! responsible for authorization.

use std::sync::Arc;

use crate::base::ids::TenantId;
use crate::base::release::{LEVEL_5, LEVEL_6, LEVEL_7};
use crate::catalog::access::users::{User, UserEvent};
use crate::catalog::access::{self, ApiKey, KeyId, KeyRecord, MAX_INHERITED_SECRETS};
use crate::catalog::allowance::Resource;
use crate::catalog::{Catalog, CatalogRejection, Decision};
use crate::registry::check_name;

/// The records of expired and revoked keys are removed once there are this many.
const MAX_INACTIVE_KEYS: usize = 10_000;

impl Catalog {
    pub(super) fn create_key(&mut self, key: KeyRecord) -> Result<Decision, CatalogRejection> {
        self.check_level(access::API_KEYS_LEVEL)?;
        if self.keys.all.get(&key.id).is_some_and(|existing| existing.digest == key.digest) {
            return self.success();
        }
        self.insert_key(key)?;
        self.bump_keys_revision()
    }

    /// Adds a replacement key with the same tenant and role. The old key stays valid until `expires_ms` at the latest.
    pub(super) fn rotate_key(
        &mut self,
        key: KeyId,
        expires_ms: u64,
        successor: KeyRecord,
    ) -> Result<Decision, CatalogRejection> {
        self.check_level(access::API_KEYS_LEVEL)?;
        let existing = self.keys.all.get(&key).cloned().ok_or(CatalogRejection::UnknownKey)?;
        if self.keys.all.get(&successor.id).is_some_and(|existing| existing.digest == successor.digest) {
            return self.success();
        }
        if !existing.is_active(successor.created_ms) {
            return Err(CatalogRejection::KeyInactive);
        }
        if (successor.tenant, successor.role) != (existing.tenant, existing.role) {
            return Err(CatalogRejection::InvalidKey);
        }
        self.insert_key(successor)?;
        let expires_ms = existing.expires_ms.map_or(expires_ms, |current| current.min(expires_ms));
        self.keys.all.insert(key, Arc::new(KeyRecord { expires_ms: Some(expires_ms), ..(*existing).clone() }));
        self.bump_keys_revision()
    }

    /// Revokes a key. Its record remains until the key limit forces it out.
    pub(super) fn revoke_key(&mut self, key: KeyId, now_ms: u64) -> Result<Decision, CatalogRejection> {
        let existing = self.keys.all.get_mut(&key).ok_or(CatalogRejection::UnknownKey)?;
        if existing.revoked_ms.is_some() {
            return self.success();
        }
        Arc::make_mut(existing).revoked_ms = Some(now_ms);
        self.bump_keys_revision()
    }

    pub(super) fn restore_keys(
        &mut self,
        hmac_keys: Vec<[u8; 32]>,
        mut keys: Vec<KeyRecord>,
    ) -> Result<Decision, CatalogRejection> {
        self.check_level(LEVEL_5)?;
        self.restored.as_ref().ok_or(CatalogRejection::NotRestored)?;
        // A key that was revoked here since an earlier attempt stays revoked.
        keys.retain(|key| !self.keys.all.contains_key(&key.id));
        if keys.is_empty() {
            return self.success();
        }
        if keys.iter().any(|key| key.tenant.is_some_and(|tenant| !self.tenants.contains_key(&tenant))) {
            return Err(CatalogRejection::UnknownTenant);
        }
        if self.level < LEVEL_7 && self.keys.all.len() + keys.len() > Resource::Keys.limit_before_level_7() {
            return Err(CatalogRejection::Full("keys".into()));
        }
        self.keys.inherited_secrets = hmac_keys.into_iter().take(MAX_INHERITED_SECRETS).collect();
        for key in keys {
            self.keys.all.insert(key.id, Arc::new(key));
        }
        self.bump_keys_revision()
    }

    pub(super) fn put_user(&mut self, user: User, event: UserEvent) -> Result<Decision, CatalogRejection> {
        self.check_level(LEVEL_6)?;
        let stored = self.keys.users.get(&user.name);
        if stored.is_some_and(|stored| **stored == user) {
            return self.success();
        }
        if user.version != stored.map_or(0, |stored| stored.version) + 1 {
            return Err(CatalogRejection::ConcurrentChange);
        }
        // A restore brings what its source had accepted.
        let is_restored = self.level >= LEVEL_7 && event == UserEvent::Restored;
        self.check_open(user.tenant)?;
        if self.level < LEVEL_7 && stored.is_none() {
            let owners = self.keys.users.values().map(|other| other.tenant);
            self.check_share("users", Resource::Users.limit_before_level_7(), user.tenant, owners)?;
        } else if self.level >= LEVEL_7 && !is_restored && stored.is_none_or(|stored| stored.tenant != user.tenant) {
            self.check_allowance(Resource::Users, (user.tenant, 1), 0)?;
        }
        self.keys.users.insert(user.name.clone(), Arc::new(user));
        // Sessions are in no backup, and routers do not cache them.
        let is_session = self.level >= LEVEL_7 && matches!(event, UserEvent::SignedIn | UserEvent::SignedOut);
        if is_session || event == UserEvent::SessionExtended {
            self.bump_revision();
            return self.success();
        }
        self.bump_keys_revision()
    }

    pub(super) fn delete_user(&mut self, name: &str, tenant: Option<TenantId>) -> Result<Decision, CatalogRejection> {
        self.check_level(LEVEL_7)?;
        match self.keys.users.get(name) {
            None => self.success(),
            Some(user) if user.tenant != tenant => Err(CatalogRejection::ConcurrentChange),
            Some(_) => {
                self.keys.users.remove(name);
                self.bump_keys_revision()
            }
        }
    }

    fn insert_key(&mut self, key: KeyRecord) -> Result<(), CatalogRejection> {
        check_name(&key.name)?;
        if key.id != ApiKey::id(&key.digest) || self.keys.all.contains_key(&key.id) {
            return Err(CatalogRejection::InvalidKey);
        }
        self.check_open(key.tenant)?;
        let active = || self.keys.all.iter().filter(|(_, existing)| existing.is_active(key.created_ms));
        let (count, limit) = (self.keys.all.len(), Resource::Keys.limit_before_level_7());
        let removes_inactive = if self.level >= LEVEL_7 {
            self.check_allowance(Resource::Keys, (key.tenant, 1), key.created_ms)?;
            count - active().count() >= MAX_INACTIVE_KEYS
        } else {
            // Counting is slow, and below this size no tenant can have used up its share.
            if count >= limit / 4 {
                self.check_share("keys", limit, key.tenant, active().map(|(_, existing)| existing.tenant))?;
            }
            count >= limit
        };
        if removes_inactive {
            self.keys.all = active().map(|(id, existing)| (*id, Arc::clone(existing))).collect();
        }
        self.keys.all.insert(key.id, Arc::new(key));
        Ok(())
    }

    fn bump_keys_revision(&mut self) -> Result<Decision, CatalogRejection> {
        self.keys.revision = self.bump_revision();
        self.success()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::access::Role;
    use crate::catalog::testing::bootstrapped;
    use crate::catalog::{Change, RestoreRecord};

    const CLUSTER_KEY: [u8; 32] = [0; 32];

    fn catalog_with_key_support() -> Catalog {
        Catalog { level: access::API_KEYS_LEVEL, ..bootstrapped() }
    }

    fn new_key(seed: u8) -> (ApiKey, KeyRecord) {
        let key = ApiKey::from_random((0..=255).map(|byte: u8| byte.wrapping_add(seed)));
        let digest = key.digest(&CLUSTER_KEY);
        let record = KeyRecord {
            id: ApiKey::id(&digest),
            name: "dialer".into(),
            tenant: None,
            role: Role::Telephony,
            digest,
            created_ms: 10,
            expires_ms: None,
            revoked_ms: None,
            numbers_per_s: None,
            created_by: String::new(),
        };
        (key, record)
    }

    #[test]
    fn key_is_found_by_digest_and_can_be_revoked() {
        let mut catalog = catalog_with_key_support();
        let (key, record) = new_key(0);
        for _ in 0..2 {
            catalog.apply(Change::CreateKey(record.clone()));
            assert_eq!((catalog.revision, catalog.keys.revision), (2, 2), "a retry should change nothing");
        }
        assert_eq!(catalog.keys.find(&key, &CLUSTER_KEY).map(|existing| existing.id), Some(record.id));
        assert_eq!(catalog.keys.find(&new_key(1).0, &CLUSTER_KEY), None);
        for _ in 0..2 {
            catalog.apply(Change::RevokeKey { key: record.id, now_ms: 20 });
            assert_eq!(catalog.revision, 3);
        }
        assert!(!catalog.keys.all[&record.id].is_active(11));
        let unknown = catalog.apply(Change::RevokeKey { key: KeyId(5), now_ms: 20 });
        assert_eq!(unknown, Decision::Rejected(CatalogRejection::UnknownKey));
    }

    #[test]
    fn rotated_key_overlaps_with_successor() {
        let mut catalog = catalog_with_key_support();
        let ((_, first), (_, second)) = (new_key(0), new_key(1));
        catalog.apply(Change::CreateKey(first.clone()));
        let change = Change::RotateKey { key: first.id, expires_ms: 100, successor: second.clone() };
        catalog.apply(change.clone());
        let active = |catalog: &Catalog, now| catalog.keys.all.values().filter(|key| key.is_active(now)).count();
        assert_eq!((active(&catalog, 99), active(&catalog, 100)), (2, 1));
        let revision = catalog.revision;
        catalog.apply(change);
        assert_eq!(catalog.revision, revision);
        let escalated = KeyRecord { role: Role::Admin, ..new_key(2).1 };
        let decision = catalog.apply(Change::RotateKey { key: second.id, expires_ms: 100, successor: escalated });
        assert_eq!(decision, Decision::Rejected(CatalogRejection::InvalidKey));
    }

    #[test]
    fn restored_key_works_and_retry_does_not_undo_revocation() {
        let (backup, last_ids) = (crate::base::ids::RequestId(1), Default::default());
        let restored =
            RestoreRecord { backup, cluster: 9, revision: 1, last_ids, at_ms: 1, unconfirmed: true, details: None };
        let mut catalog = Catalog { level: LEVEL_5, restored: Some(restored), ..bootstrapped() };
        let (key, record) = new_key(0);
        let restore = Change::RestoreKeys { hmac_keys: vec![CLUSTER_KEY], keys: vec![record.clone()] };
        catalog.apply(restore.clone());
        assert_eq!(catalog.keys.find(&key, &[7; 32]).map(|existing| existing.id), Some(record.id));
        assert_eq!(catalog.keys.find(&new_key(1).0, &[7; 32]), None);
        catalog.apply(Change::RevokeKey { key: record.id, now_ms: 20 });
        catalog.apply(restore);
        assert!(!catalog.keys.all[&record.id].is_active(21));
    }

    #[test]
    fn keys_require_feature_level() {
        let mut catalog = Catalog { level: access::API_KEYS_LEVEL - 1, ..bootstrapped() };
        let decision = catalog.apply(Change::CreateKey(new_key(0).1));
        let too_low =
            CatalogRejection::LevelTooLow { current: access::API_KEYS_LEVEL - 1, needed: access::API_KEYS_LEVEL };
        assert_eq!(decision, Decision::Rejected(too_low));
    }
}
