//! API keys: made, replaced and revoked. Who may do so is looked at by whoever proposes it.

use std::sync::Arc;

use crate::access::{self, ApiKey, KeyId, KeyRecord, MAX_INHERITED, MAX_KEYS};
use crate::catalog::{Catalog, Decision, Refusal};
use crate::registry::check_name;
use crate::release::TENANT_ISOLATION;

impl Catalog {
    pub(super) fn create_key(&mut self, key: KeyRecord) -> Result<Decision, Refusal> {
        self.check_level(access::LEVEL)?;
        if self.keys.all.get(&key.id).is_some_and(|known| known.digest == key.digest) {
            return self.done();
        }
        self.insert_key(key)?;
        self.keys_changed()
    }

    /// Makes a successor for the same caller; the key before it is good for a while longer.
    pub(super) fn rotate_key(&mut self, key: KeyId, ends_ms: u64, successor: KeyRecord) -> Result<Decision, Refusal> {
        self.check_level(access::LEVEL)?;
        let known = self.keys.all.get(&key).cloned().ok_or(Refusal::UnknownKey)?;
        if self.keys.all.get(&successor.id).is_some_and(|known| known.digest == successor.digest) {
            return self.done();
        }
        if !known.is_live(successor.created_ms) {
            return Err(Refusal::KeyEnded);
        }
        if (successor.tenant, successor.role) != (known.tenant, known.role) {
            return Err(Refusal::BadKey);
        }
        self.insert_key(successor)?;
        let ends_ms = known.expires_ms.map_or(ends_ms, |end| end.min(ends_ms));
        self.keys.all.insert(key, Arc::new(KeyRecord { expires_ms: Some(ends_ms), ..(*known).clone() }));
        self.keys_changed()
    }

    /// Ends a key. It stays to be seen until its place is needed.
    pub(super) fn revoke_key(&mut self, key: KeyId, now_ms: u64) -> Result<Decision, Refusal> {
        let known = self.keys.all.get_mut(&key).ok_or(Refusal::UnknownKey)?;
        if known.revoked_ms.is_some() {
            return self.done();
        }
        Arc::make_mut(known).revoked_ms = Some(now_ms);
        self.keys_changed()
    }

    pub(super) fn restore_keys(
        &mut self,
        hmac_keys: Vec<[u8; 32]>,
        mut keys: Vec<KeyRecord>,
    ) -> Result<Decision, Refusal> {
        self.check_level(TENANT_ISOLATION)?;
        self.restored.as_ref().ok_or(Refusal::NotRestored)?;
        // A key that was revoked here since an earlier attempt stays revoked.
        keys.retain(|key| !self.keys.all.contains_key(&key.id));
        if keys.is_empty() {
            return self.done();
        }
        if keys.iter().any(|key| key.tenant.is_some_and(|tenant| !self.tenants.contains_key(&tenant))) {
            return Err(Refusal::UnknownTenant);
        }
        if self.keys.all.len() + keys.len() > MAX_KEYS {
            return Err(Refusal::Full("keys".into()));
        }
        self.keys.inherited = hmac_keys.into_iter().take(MAX_INHERITED).collect();
        for key in keys {
            self.keys.all.insert(key.id, Arc::new(key));
        }
        self.keys_changed()
    }

    fn insert_key(&mut self, key: KeyRecord) -> Result<(), Refusal> {
        check_name(&key.name)?;
        if key.id != ApiKey::id(&key.digest) || self.keys.all.contains_key(&key.id) {
            return Err(Refusal::BadKey);
        }
        if key.tenant.is_some_and(|tenant| !self.tenants.contains_key(&tenant)) {
            return Err(Refusal::UnknownTenant);
        }
        let live = || self.keys.all.iter().filter(|(_, known)| known.is_live(key.created_ms));
        // Below this no tenant can have its share, and counting takes a while.
        if self.keys.all.len() >= MAX_KEYS / 4 {
            self.check_share("keys", MAX_KEYS, key.tenant, live().map(|(_, known)| known.tenant))?;
        }
        if self.keys.all.len() >= MAX_KEYS {
            self.keys.all = live().map(|(id, known)| (*id, Arc::clone(known))).collect();
        }
        self.keys.all.insert(key.id, Arc::new(key));
        Ok(())
    }

    fn keys_changed(&mut self) -> Result<Decision, Refusal> {
        self.keys.revision = self.bump();
        self.done()
    }
}

#[cfg(test)]
mod tests {
    use super::super::founded;
    use super::*;
    use crate::access::Role;
    use crate::catalog::{Change, Restored};

    const CLUSTER_KEY: [u8; 32] = [0; 32];

    fn ready() -> Catalog {
        Catalog { level: access::LEVEL, ..founded() }
    }

    fn made(from: u8) -> (ApiKey, KeyRecord) {
        let key = ApiKey::from_random((0..=255).map(|byte: u8| byte.wrapping_add(from)));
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
        };
        (key, record)
    }

    #[test]
    fn a_key_is_known_by_its_digest_until_it_is_revoked() {
        let mut catalog = ready();
        let (key, record) = made(0);
        for _ in 0..2 {
            catalog.apply(Change::CreateKey(record.clone()));
            assert_eq!((catalog.revision, catalog.keys.revision), (2, 2), "a repeated change changes nothing");
        }
        assert_eq!(catalog.keys.find(&key, &CLUSTER_KEY).map(|known| known.id), Some(record.id));
        assert_eq!(catalog.keys.find(&made(1).0, &CLUSTER_KEY), None);
        for _ in 0..2 {
            catalog.apply(Change::RevokeKey { key: record.id, now_ms: 20 });
            assert_eq!(catalog.revision, 3);
        }
        assert!(!catalog.keys.all[&record.id].is_live(11));
        let unknown = catalog.apply(Change::RevokeKey { key: KeyId(5), now_ms: 20 });
        assert_eq!(unknown, Decision::Refused(Refusal::UnknownKey));
    }

    #[test]
    fn a_key_and_its_successor_are_good_at_the_same_time_for_a_while() {
        let mut catalog = ready();
        let ((_, first), (_, second)) = (made(0), made(1));
        catalog.apply(Change::CreateKey(first.clone()));
        let change = Change::RotateKey { key: first.id, ends_ms: 100, successor: second.clone() };
        catalog.apply(change.clone());
        let live = |catalog: &Catalog, now| catalog.keys.all.values().filter(|key| key.is_live(now)).count();
        assert_eq!((live(&catalog, 99), live(&catalog, 100)), (2, 1));
        let revision = catalog.revision;
        catalog.apply(change);
        assert_eq!(catalog.revision, revision);
        let stronger = KeyRecord { role: Role::Admin, ..made(2).1 };
        let refused = catalog.apply(Change::RotateKey { key: second.id, ends_ms: 100, successor: stronger });
        assert_eq!(refused, Decision::Refused(Refusal::BadKey));
    }

    #[test]
    fn a_restored_key_works_under_the_new_secret_and_is_not_revived_by_a_second_restore() {
        let (backup, next) = (crate::ids::RequestId(1), Default::default());
        let restored = Restored { backup, cluster: 9, revision: 1, next, at_ms: 1, unconfirmed: true, details: None };
        let mut catalog = Catalog { level: TENANT_ISOLATION, restored: Some(restored), ..founded() };
        let (key, record) = made(0);
        let restore = Change::RestoreKeys { hmac_keys: vec![CLUSTER_KEY], keys: vec![record.clone()] };
        catalog.apply(restore.clone());
        assert_eq!(catalog.keys.find(&key, &[7; 32]).map(|known| known.id), Some(record.id));
        assert_eq!(catalog.keys.find(&made(1).0, &[7; 32]), None);
        catalog.apply(Change::RevokeKey { key: record.id, now_ms: 20 });
        catalog.apply(restore);
        assert!(!catalog.keys.all[&record.id].is_live(21));
    }

    #[test]
    fn keys_wait_until_all_members_know_them() {
        let mut catalog = Catalog { level: access::LEVEL - 1, ..founded() };
        let refused = catalog.apply(Change::CreateKey(made(0).1));
        let level = Refusal::LevelTooLow { now: access::LEVEL - 1, needed: access::LEVEL };
        assert_eq!(refused, Decision::Refused(level));
    }
}
