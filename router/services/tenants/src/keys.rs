//! API keys: made, shown, replaced and revoked. The catalog holds their digests; the key itself is in the answer that makes it,
//! and nowhere else.
//!
//! Whoever asks sees and makes keys of their own tenant, or all if theirs is one of the whole cluster, and none that can do more than
//! they can. A revocation is acknowledged once it is in force everywhere (`decide`).

use std::sync::Arc;

use dnc_clock::now_ms;
use dnc_cluster::SharedCluster;
use dnc_cluster::decide::{self, ChangeError};
use dnc_core::access::{ApiKey, Denied, KeyId, KeyRecord, ParseKeyIdError, ParseRoleError, Principal, Role};
use dnc_core::catalog::{Change, Refusal};
use dnc_core::failure::{Failure, Invalid, Kind};
use dnc_core::ids::TenantId;
use dnc_core::registry::check_name;
use dnc_diagnostic::{Diagnose, Diagnostic, Reason, reason};
use dnc_keyring::api_key::generate;
use dnc_meta_client::CatalogSnapshot;
use dnc_proto::v1;
use tracing::info;

/// How long a key is good beside its successor, seconds: unless the request says otherwise, and at least.
const OVERLAP: u64 = 24 * 3_600;
const MIN_OVERLAP: u64 = 60;
/// The most that can be said: a year beside the successor, a hundred years, and numbers a second.
const MAX_OVERLAP: u64 = 366 * 24 * 3_600;
const MAX_LIFE: u64 = 100 * MAX_OVERLAP;
const MAX_RATE: u32 = 1_000_000_000;

/// Makes, shows and revokes keys.
#[derive(Clone)]
pub struct ApiKeys {
    cluster: SharedCluster,
}

/// A key that was just made, and the catalog that it is in.
pub struct Created {
    /// The catalog.
    pub known: Arc<CatalogSnapshot>,
    /// What the catalog knows of it.
    pub record: Arc<KeyRecord>,
    /// The key itself.
    pub key: ApiKey,
    /// Warnings for the client.
    pub notes: Vec<Diagnostic>,
}

/// Why a key was not made, replaced or revoked.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A field is wrong.
    #[error(transparent)]
    Invalid(#[from] Invalid),
    /// No such key, or none that they see.
    #[error("there is no API key with this ID")]
    Unknown,
    /// It would be worth more than theirs.
    #[error("cannot create a key with more permissions than your own: {0}")]
    Denied(#[from] Denied),
    /// They would be left without one.
    #[error("a key cannot revoke itself; use another key to revoke it")]
    Own,
    /// It is not decided, or not everywhere.
    #[error(transparent)]
    Change(#[from] ChangeError),
}

// === impl Failure for Error ===

impl Failure for Error {
    fn kind(&self) -> Kind {
        match self {
            Error::Invalid(_) => Kind::Invalid,
            Error::Unknown => Kind::NotFound,
            Error::Denied(_) => Kind::Forbidden,
            Error::Own => Kind::Precondition,
            Error::Change(why) => why.kind(),
        }
    }

    fn invalid(&self) -> Option<&Invalid> {
        if let Error::Invalid(why) = self { Some(why) } else { None }
    }
}

// === impl ApiKeys ===

impl ApiKeys {
    /// The keys of this cluster.
    pub fn new(cluster: SharedCluster) -> Self {
        Self { cluster }
    }

    /// The keys that they see, in the order in which they were made; and the catalog they are in.
    pub fn list(&self, by: &Principal) -> (Arc<CatalogSnapshot>, Vec<Arc<KeyRecord>>) {
        let known = self.cluster.known();
        let mut keys: Vec<_> = known.catalog.keys.all.values().filter(|key| sees(by, key)).cloned().collect();
        keys.sort_by_key(|key| key.created_ms);
        (known, keys)
    }

    /// Makes a key for this tenant, or for the whole cluster if the request says so.
    pub async fn create(
        &self,
        by: &Principal,
        tenant: TenantId,
        request: v1::CreateKeyRequest,
    ) -> Result<Created, Error> {
        check_name(&request.name).map_err(|why| Invalid::new("name", why.to_string()).with_code("invalid_name"))?;
        let role: Role = request.role.parse().map_err(|why: ParseRoleError| Invalid::new("role", why.to_string()))?;
        at_most("expires_in", request.expires_in, MAX_LIFE)?;
        at_most("numbers_per_s", request.numbers_per_s.into(), MAX_RATE.into())?;
        let tenant = (!request.whole_cluster).then_some(tenant);
        by.check_grant(role, tenant)?;
        let created_ms = now_ms();
        let expires_ms = (request.expires_in > 0).then(|| after(created_ms, request.expires_in));
        let numbers_per_s = (request.numbers_per_s > 0).then_some(request.numbers_per_s);
        let made = self.make(|id, digest| KeyRecord {
            id,
            name: request.name,
            tenant,
            role,
            digest,
            created_ms,
            expires_ms,
            revoked_ms: None,
            numbers_per_s,
        })?;
        self.keep(made, Change::CreateKey).await
    }

    /// Makes a successor of a key; the old one is good for a while longer.
    pub async fn rotate(&self, by: &Principal, request: v1::RotateKeyRequest) -> Result<Created, Error> {
        let old = self.find(by, &request.id).await?;
        by.check_grant(old.role, old.tenant)?;
        at_most("overlap", request.overlap, MAX_OVERLAP)?;
        at_most("expires_in", request.expires_in, MAX_LIFE)?;
        let overlap = if request.overlap == 0 { OVERLAP } else { request.overlap.max(MIN_OVERLAP) };
        let created_ms = now_ms();
        let ends_ms = after(created_ms, overlap);
        let expires_ms = match (request.keep_expiry, request.expires_in) {
            (true, 0) => old.expires_ms,
            (true, _) => {
                return Err(Invalid::new("keep_expiry", "cannot be combined with expires_in")
                    .with_code("conflicting_fields")
                    .into());
            }
            (false, seconds) => (seconds > 0).then(|| after(created_ms, seconds)),
        };
        let made = self.make(|id, digest| KeyRecord { id, digest, created_ms, expires_ms, ..(*old).clone() })?;
        let mut created = self.keep(made, |successor| Change::RotateKey { key: old.id, ends_ms, successor }).await?;
        if let (Some(old_end), None) = (old.expires_ms, expires_ms) {
            created.notes.push(reason!("key_never_expires").message(format!(
                "the new key never expires, although the old one was set to expire at {}; to have it expire, \
                 rotate it again and keep or set the expiration",
                dnc_clock::time(old_end)
            )));
        }
        Ok(created)
    }

    /// Ends a key: once this is answered no router takes it.
    pub async fn revoke(&self, by: &Principal, id: &str) -> Result<(Arc<CatalogSnapshot>, Arc<KeyRecord>), Error> {
        let deadline = decide::deadline();
        let key = self.find(by, id).await?.id;
        if by.key == Some(key) {
            return Err(Error::Own);
        }
        let change = Change::RevokeKey { key, now_ms: now_ms() };
        let (_, known) = decide::decide(&self.cluster, &change, deadline).await?;
        info!(%key, by = by.name, "API key revoked");
        let record = known.catalog.keys.all.get(&key).cloned().ok_or(Error::Unknown)?;
        Ok((known, record))
    }

    /// A key that they see; waits a moment for one that another router may just have made.
    async fn find(&self, by: &Principal, id: &str) -> Result<Arc<KeyRecord>, Error> {
        let id: KeyId = id.parse().map_err(|why: ParseKeyIdError| Invalid::new("id", why.to_string()))?;
        let known = decide::recent(&self.cluster, |catalog| catalog.keys.all.contains_key(&id)).await;
        known.catalog.keys.all.get(&id).filter(|key| sees(by, key)).cloned().ok_or(Error::Unknown)
    }

    /// A new key and its record.
    fn make(&self, record: impl FnOnce(KeyId, [u8; 32]) -> KeyRecord) -> Result<(ApiKey, KeyRecord), Error> {
        let cluster_key = self.cluster.known().catalog.hmac_key().ok_or(ChangeError::Refused(Refusal::NotFounded))?;
        let key = generate();
        let digest = key.digest(&cluster_key);
        Ok((key, record(ApiKey::id(&digest), digest)))
    }

    /// Has the catalog know a key. Nobody has it yet, so there is nothing to tell the shards.
    async fn keep(
        &self,
        (key, record): (ApiKey, KeyRecord),
        change: impl FnOnce(KeyRecord) -> Change,
    ) -> Result<Created, Error> {
        // A new cluster reaches that level a moment after it is ready.
        self.cluster.reaches_level(dnc_core::access::LEVEL).await;
        let (_, known) = decide::propose(&self.cluster, &change(record.clone()), decide::deadline()).await?;
        info!(key = %record.id, role = %record.role, "API key created");
        Ok(Created { known, record: Arc::new(record), key, notes: Vec::new() })
    }
}

fn at_most(field: &'static str, value: u64, max: u64) -> Result<(), Invalid> {
    if value > max { Err(Invalid::new(field, format!("must be at most {max}"))) } else { Ok(()) }
}

/// So many seconds later, milliseconds since 1970.
fn after(ms: u64, seconds: u64) -> u64 {
    ms.saturating_add(seconds.saturating_mul(1_000))
}

/// Whether a key is shown to them.
fn sees(by: &Principal, key: &KeyRecord) -> bool {
    by.tenant.is_none() || by.tenant == key.tenant
}

impl Diagnose for Error {
    fn reason(&self) -> Reason {
        match self {
            Self::Invalid(why) => why.reason(),
            Self::Unknown => reason!("key_not_found"),
            Self::Denied(..) => reason!("permission_denied"),
            Self::Own => reason!("key_revokes_itself"),
            Self::Change(why) => why.reason(),
        }
    }
}

#[cfg(test)]
mod tests {
    use dnc_cluster::testing::Fake;
    use dnc_core::tenant::{DEFAULT_TENANT_ID, Terms};

    use super::*;

    fn new_key(role: &str) -> v1::CreateKeyRequest {
        v1::CreateKeyRequest { name: "dialer".into(), role: role.into(), ..v1::CreateKeyRequest::default() }
    }

    #[tokio::test]
    async fn a_key_is_shown_once_and_revoked_everywhere() {
        let fake = Fake::upgraded();
        let (keys, admin) = (ApiKeys::new(fake.shared()), Principal::admin("first"));
        let made = keys.create(&admin, DEFAULT_TENANT_ID, new_key("telephony")).await.expect("made");
        let catalog = format!("{:?}", fake.known().catalog);
        assert!(!catalog.contains(made.key.expose()));
        assert_eq!(keys.list(&admin).1, [Arc::clone(&made.record)]);
        let (known, revoked) = keys.revoke(&admin, &made.record.id.to_string()).await.expect("revoked");
        assert!(revoked.revoked_ms.is_some());
        assert_eq!(fake.barriers(), [known.catalog.revision]);
    }

    #[tokio::test]
    async fn a_tenants_admin_sees_and_makes_keys_of_its_tenant_alone() {
        let fake = Fake::upgraded();
        fake.change(Change::CreateTenant { name: "acme".into(), terms: Terms::everything() });
        let acme = fake.known().catalog.tenant_named("acme").expect("a tenant").id;
        let keys = ApiKeys::new(fake.shared());
        let first = Principal::admin("first");
        let other = keys.create(&first, DEFAULT_TENANT_ID, new_key("admin")).await.expect("made").record;
        let admin = keys.create(&first, acme, new_key("admin")).await.expect("made").record.principal();
        assert_eq!(keys.list(&admin).1.len(), 1);
        let other = other.id.to_string();
        assert!(matches!(keys.revoke(&admin, &other).await, Err(Error::Unknown)));
        assert!(matches!(keys.create(&admin, DEFAULT_TENANT_ID, new_key("reader")).await, Err(Error::Denied(_))));
        let whole = v1::CreateKeyRequest { whole_cluster: true, ..new_key("reader") };
        assert!(matches!(keys.create(&admin, acme, whole).await, Err(Error::Denied(_))));
        assert!(keys.create(&admin, acme, new_key("telephony")).await.is_ok());
        let own = admin.key.expect("a key").to_string();
        assert!(matches!(keys.revoke(&admin, &own).await, Err(Error::Own)));
    }

    #[tokio::test]
    async fn a_key_goes_on_beside_its_successor() {
        let fake = Fake::upgraded();
        let (keys, admin) = (ApiKeys::new(fake.shared()), Principal::admin("first"));
        let old = keys.create(&admin, DEFAULT_TENANT_ID, new_key("telephony")).await.expect("made").record;
        let request = v1::RotateKeyRequest { keep_expiry: false, id: old.id.to_string(), overlap: 1, expires_in: 0 };
        let new = keys.rotate(&admin, request).await.expect("made").record;
        let old = fake.known().catalog.keys.all[&old.id].clone();
        assert_eq!((&new.name, new.role, new.expires_ms), (&old.name, old.role, None));
        assert!(old.is_live(new.created_ms + 59_000) && !old.is_live(new.created_ms + 60_000));
    }
}
