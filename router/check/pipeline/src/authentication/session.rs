//! A caller whose key or token was accepted, for as long as that is good.

use std::sync::{Arc, LazyLock, Weak};
use std::time::{Duration, Instant};

use dnc_clock::now_ms;
use dnc_cluster::SharedCluster;
use dnc_core::access::{Principal, Rate};
use dnc_core::number::PhoneNumber;
use dnc_core::tenant::DEFAULT_TENANT_ID;
use dnc_core::verdict::CallScope;
use dnc_meta_client::CatalogSnapshot;
use http::HeaderValue;

use super::AuthError;
use super::jwt::PublicKey;
use super::limits::KeyRates;

/// Time for a shard to say whether there is a newer catalog.
const CONFIRM: Duration = Duration::from_millis(300);
/// How often it is looked whether the key is still known that a token is signed with.
const SIGNED: Duration = Duration::from_secs(10);
/// Limits count from here.
static STARTED: LazyLock<Instant> = LazyLock::new(Instant::now);

/// A caller whose key was accepted. Clones share it.
#[derive(Clone)]
pub struct Session {
    pub(super) seen: Arc<Seen>,
}

pub(super) struct Seen {
    pub principal: Principal,
    /// How the audit log names them.
    pub name: Arc<str>,
    /// The user's name, if the token is from a sign-in.
    pub user: Option<String>,
    /// The tenant's name, if the key is a tenant's.
    pub tenant: Option<HeaderValue>,
    /// When the keys had changed last as it was looked up.
    pub revision: u64,
    pub end: End,
    pub key_rates: Option<Arc<KeyRates>>,
    /// For checks alone: a dialer that uses it up must keep nobody from entering an opt-out, or from revoking its key.
    pub tenant_rate: Option<Arc<Rate>>,
    pub is_enforced: bool,
    pub cluster: SharedCluster,
}

/// When a key or a token ends by itself.
#[derive(Default)]
pub(super) struct End {
    pub expires_ms: Option<u64>,
    /// What a token is signed with; gone when that is not known any more.
    pub signed_by: Option<Weak<PublicKey>>,
    /// For a token that does not have exactly one tenant: the session is reused only while this stays the same.
    pub choice: Option<TenantChoice>,
}

/// What the choice of a token's tenant depends on.
#[derive(PartialEq, Eq)]
pub(super) struct TenantChoice {
    tenants: usize,
    named: Option<Box<[u8]>>,
}

impl TenantChoice {
    pub fn new(known: &CatalogSnapshot, named: Option<&[u8]>) -> Self {
        Self { tenants: known.catalog.tenants.len(), named: named.map(Box::from) }
    }
}

// === impl Session ===

impl Session {
    /// The name of the tenant whose key it is: the call is for this one.
    pub fn tenant(&self) -> Option<&HeaderValue> {
        self.seen.tenant.as_ref()
    }

    /// How the audit log names whoever has it.
    pub fn name(&self) -> &Arc<str> {
        &self.seen.name
    }

    /// The name of the user who signed in through the identity provider. Their changes are recorded under it.
    pub fn user(&self) -> Option<&str> {
        self.seen.user.as_deref()
    }

    pub(super) fn check_tenant(&self, named: Option<&[u8]>) -> Result<(), AuthError> {
        match (&self.seen.tenant, named) {
            (Some(own), Some(named)) if own.as_bytes() != named => Err(AuthError::OtherTenant),
            (None, _) if self.seen.principal.tenant.is_some() => Err(AuthError::NotYet),
            _ => Ok(()),
        }
    }

    pub(super) fn check_end(&self) -> Result<(), AuthError> {
        let End { expires_ms, signed_by, .. } = &self.seen.end;
        let is_over = expires_ms.is_some_and(|end| end <= now_ms())
            || signed_by.as_ref().is_some_and(|key| key.strong_count() == 0);
        if is_over { Err(AuthError::Ended) } else { Ok(()) }
    }

    /// Counts a call as one number; what asks about more counts the others by [`Session::spend`].
    pub(super) fn take_turn(&self, is_check: bool) -> Result<(), AuthError> {
        let wait = self.wait(is_check);
        if !wait.is_zero() {
            return Err(AuthError::TooFast(wait));
        }
        self.rates(is_check).for_each(|rate| rate.spend(1, STARTED.elapsed()));
        Ok(())
    }

    /// Counts numbers that are asked about; how long to wait before the next ones, for whoever can.
    pub(crate) fn spend(&self, numbers: usize) -> Duration {
        if !self.seen.is_enforced {
            return Duration::ZERO;
        }
        self.rates(true).for_each(|rate| rate.spend(numbers, STARTED.elapsed()));
        self.wait(true)
    }

    fn wait(&self, is_check: bool) -> Duration {
        self.rates(is_check).map(|rate| rate.wait(STARTED.elapsed())).max().unwrap_or_default()
    }

    fn rates(&self, is_check: bool) -> impl Iterator<Item = &Rate> {
        let of_key = self.seen.key_rates.as_deref().map(|rates| if is_check { &rates.checks } else { &rates.others });
        of_key.into_iter().chain(self.seen.tenant_rate.as_deref().filter(|_| is_check))
    }

    /// Whether the key is still good by all that this router knows now. Whoever has asked shards before knows of every
    /// revocation that was acknowledged by then.
    pub fn recheck(&self) -> Result<(), AuthError> {
        if !self.seen.is_enforced {
            return Ok(());
        }
        let Some(key) = self.seen.principal.key else {
            return self.check_end();
        };
        let known = self.seen.cluster.known();
        if known.catalog.keys.revision == self.seen.revision {
            return self.check_end();
        }
        let is_live = known.catalog.keys.all.get(&key).is_some_and(|record| record.is_live(now_ms()));
        if is_live { Ok(()) } else { Err(AuthError::Ended) }
    }

    /// The same for what asks no shard by itself, or changes something: some shards are asked whether there is a newer catalog.
    /// While none of them answers, what this router knows must do.
    pub(crate) async fn confirm(&self) -> Result<(), AuthError> {
        if self.seen.principal.key.is_some() && self.seen.is_enforced {
            // Of several blocks, and so most likely of several shards.
            let numbers = (0..4).map(|at| PhoneNumber::from_u64(12_015_550_100 + at * 10_000).expect("a number"));
            let numbers: Vec<PhoneNumber> = numbers.collect();
            let deadline = tokio::time::Instant::now() + CONFIRM;
            self.seen.cluster.check(&numbers, &CallScope::tenant(DEFAULT_TENANT_ID), "", deadline).await;
        }
        self.recheck()
    }

    /// Ends when the key does.
    pub async fn ended(self) -> AuthError {
        let mut revisions = self.seen.cluster.cache().subscribe();
        loop {
            revisions.borrow_and_update();
            if let Err(why) = self.recheck() {
                return why;
            }
            let End { expires_ms, signed_by, .. } = &self.seen.end;
            let left = expires_ms.map(|end| Duration::from_millis(end.saturating_sub(now_ms())));
            let left = if signed_by.is_some() { left.map(|left| left.min(SIGNED)) } else { left };
            tokio::select! {
                changed = revisions.changed() => if changed.is_err() { std::future::pending::<()>().await },
                () = tokio::time::sleep(left.unwrap_or(Duration::MAX)), if left.is_some() => {}
            }
        }
    }
}
