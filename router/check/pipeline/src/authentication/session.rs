//! The session of an authenticated client: its identity, its rate limits, and whether its key or token is still valid.

use std::sync::{Arc, LazyLock, Weak};
use std::time::{Duration, Instant};

use dnc_clock::now_ms;
use dnc_cluster::SharedCluster;
use dnc_core::catalog::access::{Principal, RateLimiter};
use dnc_core::catalog::audit::ActorKind;
use dnc_core::catalog::tenant::DEFAULT_TENANT_ID;
use dnc_core::number::PhoneNumber;
use dnc_core::verdict::CallScope;
use dnc_meta_client::CatalogSnapshot;
use http::HeaderValue;

use super::AuthError;
use super::jwt::PublicKey;
use super::limits::KeyRates;

/// How long to wait for shards to report whether a newer catalog exists.
const REFRESH_TIMEOUT: Duration = Duration::from_millis(300);
/// How often to verify that a token's signing key is still in the JWKS.
const SIGNING_KEY_POLL_INTERVAL: Duration = Duration::from_secs(10);
/// The time origin of the rate limiters.
static STARTED: LazyLock<Instant> = LazyLock::new(Instant::now);

/// An authenticated client. Clones share the session.
#[derive(Clone)]
pub struct Session {
    pub(super) data: Arc<SessionData>,
}

pub(super) struct SessionData {
    pub principal: Principal,
    /// The client's name in the audit log.
    pub name: Arc<str>,
    /// The user's name, if the token is from a sign-in.
    pub user: Option<String>,
    /// The tenant's name; `None` for a cluster-wide key.
    pub tenant: Option<HeaderValue>,
    /// The revision of the catalog's key set when the credential was verified.
    pub keys_revision: u64,
    pub validity: Validity,
    pub key_rates: Option<Arc<KeyRates>>,
    /// Applies only to checks, so that a dialer that exhausts it cannot block opt-outs or the revocation of its key.
    pub tenant_rate: Option<Arc<RateLimiter>>,
    pub is_enforced: bool,
    pub cluster: SharedCluster,
}

/// The conditions under which a key or token stays valid, apart from revocation.
#[derive(Default)]
pub(super) struct Validity {
    pub expires_ms: Option<u64>,
    /// A token's signing key, which is dropped when it is removed from the JWKS.
    pub signed_by: Option<Weak<PublicKey>>,
    /// For a token that does not have exactly one tenant: the session is reused only while this stays the same.
    pub tenant_choice: Option<TenantChoice>,
    /// For a sign-in with a password: its record among the user's sessions.
    pub sign_in: Option<dnc_core::catalog::access::users::TokenRecord>,
}

/// The inputs that select a token's tenant.
#[derive(PartialEq, Eq)]
pub(super) struct TenantChoice {
    tenant_count: usize,
    requested: Option<Box<[u8]>>,
}

impl TenantChoice {
    pub fn new(snapshot: &CatalogSnapshot, requested: Option<&[u8]>) -> Self {
        Self { tenant_count: snapshot.catalog.tenants.len(), requested: requested.map(Box::from) }
    }
}

// === impl Session ===

impl Session {
    /// The name of the key's tenant, which is also the request's tenant. `None` for a cluster-wide key.
    pub fn tenant(&self) -> Option<&HeaderValue> {
        self.data.tenant.as_ref()
    }

    /// The client's name in the audit log.
    pub fn name(&self) -> &Arc<str> {
        &self.data.name
    }

    pub(crate) fn kind(&self) -> ActorKind {
        match (self.data.principal.key, &self.data.validity) {
            (Some(_), _) => ActorKind::ApiKey,
            (_, Validity { sign_in: Some(_), .. }) => ActorKind::User,
            (_, Validity { signed_by: Some(_), .. }) => ActorKind::Token,
            _ => ActorKind::AdminKey,
        }
    }

    /// The name of the user who signed in. Their changes are recorded under it.
    pub fn user(&self) -> Option<&str> {
        self.data.user.as_deref()
    }

    pub(super) fn check_tenant(&self, requested: Option<&[u8]>) -> Result<(), AuthError> {
        match (&self.data.tenant, requested) {
            (Some(key_tenant), Some(requested)) if key_tenant.as_bytes() != requested => Err(AuthError::OtherTenant),
            (None, _) if self.data.principal.tenant.is_some() => Err(AuthError::NotReady),
            _ => Ok(()),
        }
    }

    pub(super) fn check_expiry(&self) -> Result<(), AuthError> {
        let Validity { expires_ms, signed_by, .. } = &self.data.validity;
        let is_expired = expires_ms.is_some_and(|expiry| expiry <= now_ms())
            || signed_by.as_ref().is_some_and(|key| key.strong_count() == 0);
        if is_expired { Err(AuthError::Expired) } else { Ok(()) }
    }

    /// Charges a request to the rate limits as 1 number. A request with more numbers charges the rest with
    /// [`Session::charge_numbers`].
    pub(super) fn charge_request(&self, is_check: bool) -> Result<(), AuthError> {
        let delay = self.delay(is_check);
        if !delay.is_zero() {
            return Err(AuthError::RateLimited(delay));
        }
        self.rates(is_check).for_each(|rate| rate.spend(1, STARTED.elapsed()));
        Ok(())
    }

    /// Charges checked phone numbers to the rate limits for checks (`is_check` is true). Returns the delay before the
    /// next ones are allowed, for callers that can wait.
    pub(crate) fn charge_numbers(&self, numbers: usize) -> Duration {
        if !self.data.is_enforced {
            return Duration::ZERO;
        }
        self.rates(true).for_each(|rate| rate.spend(numbers, STARTED.elapsed()));
        self.delay(true)
    }

    fn delay(&self, is_check: bool) -> Duration {
        self.rates(is_check).map(|rate| rate.wait_time(STARTED.elapsed())).max().unwrap_or_default()
    }

    fn rates(&self, is_check: bool) -> impl Iterator<Item = &RateLimiter> {
        let key_rate = self.data.key_rates.as_deref().map(|rates| if is_check { &rates.checks } else { &rates.others });
        key_rate.into_iter().chain(self.data.tenant_rate.as_deref().filter(|_| is_check))
    }

    /// If authentication is required, fails if the credential has expired or is revoked in this router's current
    /// catalog. After a shard lookup, that catalog has every revocation that was acknowledged before the lookup.
    pub fn recheck(&self) -> Result<(), AuthError> {
        if !self.data.is_enforced {
            return Ok(());
        }
        if self.data.validity.sign_in.is_some() {
            return self.sign_in_expiry_ms().filter(|expiry| now_ms() < *expiry).map(drop).ok_or(AuthError::Expired);
        }
        let Some(key) = self.data.principal.key else {
            return self.check_expiry();
        };
        let snapshot = self.data.cluster.snapshot();
        if snapshot.catalog.keys.revision == self.data.keys_revision {
            return self.check_expiry();
        }
        let is_active = snapshot.catalog.keys.all.get(&key).is_some_and(|record| record.is_active(now_ms()));
        if is_active { Ok(()) } else { Err(AuthError::Expired) }
    }

    /// When a user's session ends, which is later after each extension. `None` if it was ended.
    fn sign_in_expiry_ms(&self) -> Option<u64> {
        let (record, snapshot) = (self.data.validity.sign_in?, self.data.cluster.snapshot());
        let user = snapshot.catalog.keys.users.get(&self.data.principal.name)?;
        snapshot
            .catalog
            .sessions(user)
            .iter()
            .find(|session| session.has_same_token(&record))
            .map(|session| session.expires_ms)
    }

    /// Like [`Session::recheck`], for requests that make changes or do no shard lookup. First runs a dummy check, so
    /// that shards can report a newer catalog. If none responds, the cached catalog is used.
    pub(crate) async fn refresh_and_recheck(&self) -> Result<(), AuthError> {
        if (self.data.principal.key.is_some() || self.data.validity.sign_in.is_some()) && self.data.is_enforced {
            // Numbers are sharded in blocks of 10,000, so these probably reach several shards.
            let numbers = (0..4).map(|block| PhoneNumber::from_u64(12_015_550_100 + block * 10_000).expect("a number"));
            let numbers: Vec<PhoneNumber> = numbers.collect();
            let deadline = tokio::time::Instant::now() + REFRESH_TIMEOUT;
            self.data.cluster.check(&numbers, &CallScope::tenant(DEFAULT_TENANT_ID), "", deadline).await;
        }
        self.recheck()
    }

    /// Completes when the credential expires or is revoked.
    pub async fn invalidated(self) -> AuthError {
        let mut revisions = self.data.cluster.cache().subscribe();
        loop {
            revisions.borrow_and_update();
            if let Err(error) = self.recheck() {
                return error;
            }
            let Validity { expires_ms, signed_by, .. } = &self.data.validity;
            let remaining = self
                .sign_in_expiry_ms()
                .or(*expires_ms)
                .map(|expiry| Duration::from_millis(expiry.saturating_sub(now_ms())));
            let remaining = if signed_by.is_some() {
                remaining.map(|remaining| remaining.min(SIGNING_KEY_POLL_INTERVAL))
            } else {
                remaining
            };
            tokio::select! {
                changed = revisions.changed() => if changed.is_err() { std::future::pending::<()>().await },
                () = tokio::time::sleep(remaining.unwrap_or(Duration::MAX)), if remaining.is_some() => {}
            }
        }
    }
}
