//! Creates, lists, rotates and revokes API keys. The catalog (the cluster metadata) stores only their digests: the
//! secret appears only in the response that creates it.
//!
//! A principal can see and create keys of its own tenant, or of all tenants if it is cluster-wide, and cannot create a
//! key with more permissions than its own. A revocation is acknowledged once it is in effect on every router
//! (`dnc_cluster::commit`).

use std::sync::Arc;

use dnc_clock::now_ms;
use dnc_cluster::SharedCluster;
use dnc_cluster::commit::{self, ChangeError};
use dnc_core::base::failure::{Failure, InvalidField};
use dnc_core::base::ids::TenantId;
use dnc_core::catalog::access::{
    AccessDeniedError, ApiKey, KeyId, KeyRecord, ParseKeyIdError, ParseRoleError, Principal, Role,
};
use dnc_core::catalog::{CatalogRejection, Change};
use dnc_core::registry::check_name;
use dnc_diagnostic::{Diagnostic, reason};
use dnc_keyring::api_key::generate;
use dnc_meta_client::CatalogSnapshot;
use dnc_proto::v1;
use tracing::info;

/// How long a rotated key stays valid alongside its successor, by default.
const DEFAULT_OVERLAP_SECS: u64 = 24 * 3_600;
const MIN_OVERLAP_SECS: u64 = 60;
/// 1 year.
const MAX_OVERLAP_SECS: u64 = 366 * 24 * 3_600;
/// 100 years.
const MAX_LIFETIME_SECS: u64 = 100 * MAX_OVERLAP_SECS;
/// The highest rate limit that a request can set.
const MAX_NUMBERS_PER_SEC: u32 = 1_000_000_000;

/// Manages a cluster's API keys.
#[derive(Clone)]
pub struct ApiKeys {
    cluster: SharedCluster,
}

/// A newly created API key.
pub struct IssuedKey {
    /// A catalog snapshot that contains the key.
    pub snapshot: Arc<CatalogSnapshot>,
    /// The key's metadata, as stored in the catalog.
    pub record: Arc<KeyRecord>,
    /// The secret to return to the client. The catalog stores only its digest.
    pub key: ApiKey,
    /// Warnings for the client.
    pub notes: Vec<Diagnostic>,
}

/// An error from creating, rotating or revoking a key.
#[derive(Debug, thiserror::Error, Failure)]
pub enum Error {
    #[error(transparent)]
    #[failure(transparent)]
    Invalid(#[from] InvalidField),
    /// The key does not exist, or is not visible to the principal.
    #[error("there is no API key with this ID")]
    #[failure(kind = NotFound, code = "key_not_found")]
    NotFound,
    #[error("cannot create a key with more permissions than your own: {0}")]
    #[failure(kind = Forbidden, code = "permission_denied")]
    Denied(#[from] AccessDeniedError),
    /// A key tried to revoke itself, which would lock its user out.
    ///
    /// Reference: An API key cannot revoke itself; use another key.
    #[error("a key cannot revoke itself; use another key to revoke it")]
    #[failure(kind = Precondition, code = "key_revokes_itself")]
    SelfRevocation,
    /// The change was not committed, or not confirmed by every shard.
    #[error(transparent)]
    #[failure(transparent)]
    Change(#[from] ChangeError),
}

// === impl ApiKeys ===

impl ApiKeys {
    pub fn new(cluster: SharedCluster) -> Self {
        Self { cluster }
    }

    /// Returns the current catalog snapshot, and its keys that are visible to `principal`, oldest first.
    pub fn list(&self, principal: &Principal) -> (Arc<CatalogSnapshot>, Vec<Arc<KeyRecord>>) {
        let snapshot = self.cluster.snapshot();
        let mut keys: Vec<_> =
            snapshot.catalog.keys.all.values().filter(|key| can_see(principal, key)).cloned().collect();
        keys.sort_by_key(|key| key.created_ms);
        (snapshot, keys)
    }

    /// Creates a key for `tenant`, or a cluster-wide key if `request.whole_cluster` is set.
    pub async fn create(
        &self,
        principal: &Principal,
        tenant: TenantId,
        request: v1::CreateKeyRequest,
    ) -> Result<IssuedKey, Error> {
        check_name(&request.name)
            .map_err(|error| InvalidField::new("name", error.to_string()).with_code("invalid_name"))?;
        let role: Role =
            request.role.parse().map_err(|error: ParseRoleError| InvalidField::new("role", error.to_string()))?;
        check_max("expires_in", request.expires_in, MAX_LIFETIME_SECS)?;
        check_max("numbers_per_s", request.numbers_per_s.into(), MAX_NUMBERS_PER_SEC.into())?;
        let tenant = (!request.whole_cluster).then_some(tenant);
        principal.check_grant(role, tenant)?;
        let created_ms = now_ms();
        let expires_ms = (request.expires_in > 0).then(|| add_seconds(created_ms, request.expires_in));
        let numbers_per_s = (request.numbers_per_s > 0).then_some(request.numbers_per_s);
        let generated = self.generate_key(|id, digest| KeyRecord {
            id,
            name: request.name,
            tenant,
            role,
            digest,
            created_ms,
            expires_ms,
            revoked_ms: None,
            numbers_per_s,
            created_by: self.creator(principal),
        })?;
        self.store(generated, Change::CreateKey).await
    }

    fn creator(&self, principal: &Principal) -> String {
        let is_stored = self.cluster.snapshot().catalog.level >= dnc_core::base::release::LEVEL_7;
        if is_stored { principal.name.clone() } else { String::new() }
    }

    /// Creates a successor for a key. The old key stays valid for the overlap period.
    pub async fn rotate(&self, principal: &Principal, request: v1::RotateKeyRequest) -> Result<IssuedKey, Error> {
        let old = self.find(principal, &request.id).await?;
        principal.check_grant(old.role, old.tenant)?;
        check_max("overlap", request.overlap, MAX_OVERLAP_SECS)?;
        check_max("expires_in", request.expires_in, MAX_LIFETIME_SECS)?;
        let overlap = if request.overlap == 0 { DEFAULT_OVERLAP_SECS } else { request.overlap.max(MIN_OVERLAP_SECS) };
        let created_ms = now_ms();
        let overlap_end_ms = add_seconds(created_ms, overlap);
        let expires_ms = match (request.keep_expiry, request.expires_in) {
            (true, 0) => old.expires_ms,
            (true, _) => {
                return Err(InvalidField::new("keep_expiry", "cannot be combined with expires_in")
                    .with_code("conflicting_fields")
                    .into());
            }
            (false, seconds) => (seconds > 0).then(|| add_seconds(created_ms, seconds)),
        };
        let generated = self.generate_key(|id, digest| KeyRecord {
            id,
            digest,
            created_ms,
            expires_ms,
            created_by: self.creator(principal),
            ..(*old).clone()
        })?;
        let mut created = self
            .store(generated, |successor| Change::RotateKey { key: old.id, expires_ms: overlap_end_ms, successor })
            .await?;
        if let (Some(old_expiry), None) = (old.expires_ms, expires_ms) {
            // Reference: The new API key never expires, although the old one did; rotate it again with an expiration if
            // it should.
            created.notes.push(reason!("key_never_expires").warning(format!(
                "the new key never expires, although the old one was set to expire at {}; to have it expire, \
                 rotate it again and keep or set the expiration",
                dnc_clock::format_rfc3339(old_expiry)
            )));
        }
        Ok(created)
    }

    /// Revokes a key. Once this returns, no router accepts it.
    pub async fn revoke(
        &self,
        principal: &Principal,
        id: &str,
    ) -> Result<(Arc<CatalogSnapshot>, Arc<KeyRecord>), Error> {
        let deadline = commit::deadline();
        let key = self.find(principal, id).await?.id;
        if principal.key == Some(key) {
            return Err(Error::SelfRevocation);
        }
        let change = Change::RevokeKey { key, now_ms: now_ms() };
        let (_, snapshot) = commit::propose_and_confirm(&self.cluster, &change, deadline).await?;
        info!(%key, by = principal.name, "API key revoked");
        let record = snapshot.catalog.keys.all.get(&key).cloned().ok_or(Error::NotFound)?;
        Ok((snapshot, record))
    }

    /// Looks up a key that is visible to `principal`. Waits briefly in case another router has just created it.
    async fn find(&self, principal: &Principal, id: &str) -> Result<Arc<KeyRecord>, Error> {
        let id: KeyId = id.parse().map_err(|error: ParseKeyIdError| InvalidField::new("id", error.to_string()))?;
        let snapshot = commit::wait_briefly(&self.cluster, |catalog| catalog.keys.all.contains_key(&id)).await;
        snapshot.catalog.keys.all.get(&id).filter(|key| can_see(principal, key)).cloned().ok_or(Error::NotFound)
    }

    /// Generates a secret, and builds its record from its ID and digest.
    fn generate_key(&self, record: impl FnOnce(KeyId, [u8; 32]) -> KeyRecord) -> Result<(ApiKey, KeyRecord), Error> {
        let cluster_key = self
            .cluster
            .snapshot()
            .catalog
            .hmac_key()
            .ok_or(ChangeError::Rejected(CatalogRejection::NotBootstrapped))?;
        let key = generate();
        let digest = key.digest(&cluster_key);
        Ok((key, record(ApiKey::id(&digest), digest)))
    }

    /// Commits a key to the catalog. No client has the key yet, so the shards need not confirm the change.
    async fn store(
        &self,
        (key, record): (ApiKey, KeyRecord),
        change: impl FnOnce(KeyRecord) -> Change,
    ) -> Result<IssuedKey, Error> {
        // A new cluster reaches the feature level for API keys shortly after it becomes ready, so wait for it briefly.
        self.cluster.wait_for_level(dnc_core::catalog::access::API_KEYS_LEVEL).await;
        let (_, snapshot) = commit::propose(&self.cluster, &change(record.clone()), commit::deadline()).await?;
        info!(key = %record.id, role = %record.role, "API key created");
        Ok(IssuedKey { snapshot, record: Arc::new(record), key, notes: Vec::new() })
    }
}

fn check_max(field: &'static str, value: u64, max: u64) -> Result<(), InvalidField> {
    if value > max { Err(InvalidField::new(field, format!("must be at most {max}"))) } else { Ok(()) }
}

/// Adds `seconds` to a Unix timestamp in milliseconds.
fn add_seconds(ms: u64, seconds: u64) -> u64 {
    ms.saturating_add(seconds.saturating_mul(1_000))
}

fn can_see(principal: &Principal, key: &KeyRecord) -> bool {
    principal.tenant.is_none() || principal.tenant == key.tenant
}

#[cfg(test)]
mod tests {
    use dnc_cluster::testing::FakeCluster;
    use dnc_core::catalog::tenant::{DEFAULT_TENANT_ID, ListTerms};

    use super::*;

    fn create_request(role: &str) -> v1::CreateKeyRequest {
        v1::CreateKeyRequest { name: "dialer".into(), role: role.into(), ..v1::CreateKeyRequest::default() }
    }

    #[tokio::test]
    async fn secret_is_not_stored_and_revocation_reaches_all_shards() {
        let fake = FakeCluster::at_latest_level();
        let (keys, admin) = (ApiKeys::new(fake.shared()), Principal::admin("first"));
        let created = keys
            .create(&admin, DEFAULT_TENANT_ID, create_request("telephony"))
            .await
            .expect("the key should be created");
        let catalog = format!("{:?}", fake.snapshot().catalog);
        assert!(!catalog.contains(created.key.expose()));
        assert_eq!(keys.list(&admin).1, [Arc::clone(&created.record)]);
        let (snapshot, revoked) = keys.revoke(&admin, &created.record.id.to_string()).await.expect("revoked");
        assert!(revoked.revoked_ms.is_some());
        assert_eq!(fake.barriers(), [snapshot.catalog.revision]);
    }

    #[tokio::test]
    async fn tenant_admin_manages_only_its_tenants_keys() {
        let fake = FakeCluster::at_latest_level();
        fake.change(Change::CreateTenant { name: "acme".into(), terms: ListTerms::everything() });
        let acme = fake.snapshot().catalog.tenant_named("acme").expect("a tenant").id;
        let keys = ApiKeys::new(fake.shared());
        let cluster_admin = Principal::admin("first");
        let other = keys
            .create(&cluster_admin, DEFAULT_TENANT_ID, create_request("admin"))
            .await
            .expect("the key should be created")
            .record;
        let admin = keys
            .create(&cluster_admin, acme, create_request("admin"))
            .await
            .expect("the key should be created")
            .record
            .principal();
        assert_eq!(keys.list(&admin).1.len(), 1);
        let other = other.id.to_string();
        assert!(matches!(keys.revoke(&admin, &other).await, Err(Error::NotFound)));
        assert!(matches!(
            keys.create(&admin, DEFAULT_TENANT_ID, create_request("reader")).await,
            Err(Error::Denied(_))
        ));
        let cluster_wide = v1::CreateKeyRequest { whole_cluster: true, ..create_request("reader") };
        assert!(matches!(keys.create(&admin, acme, cluster_wide).await, Err(Error::Denied(_))));
        assert!(keys.create(&admin, acme, create_request("telephony")).await.is_ok());
        let own = admin.key.expect("a key").to_string();
        assert!(matches!(keys.revoke(&admin, &own).await, Err(Error::SelfRevocation)));
    }

    #[tokio::test]
    async fn rotated_key_stays_valid_during_overlap() {
        let fake = FakeCluster::at_latest_level();
        let (keys, admin) = (ApiKeys::new(fake.shared()), Principal::admin("first"));
        let old = keys
            .create(&admin, DEFAULT_TENANT_ID, create_request("telephony"))
            .await
            .expect("the key should be created")
            .record;
        let request = v1::RotateKeyRequest { keep_expiry: false, id: old.id.to_string(), overlap: 1, expires_in: 0 };
        let new = keys.rotate(&admin, request).await.expect("the key should be created").record;
        let old = fake.snapshot().catalog.keys.all[&old.id].clone();
        assert_eq!((&new.name, new.role, new.expires_ms), (&old.name, old.role, None));
        assert!(old.is_active(new.created_ms + 59_000) && !old.is_active(new.created_ms + 60_000));
    }
}
