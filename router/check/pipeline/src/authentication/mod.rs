//! Authentication and authorization: every request of every API is validated against its API key or JWT here.
//!
//! [`Authentication::authenticate`] runs when a request arrives, and [`Session::recheck`] before its response leaves. By then the router
//! knows every catalog revision that a shard knows, so a key whose revocation was acknowledged gets no result, even if the router is cut
//! off from the meta group. Roles are defined in `dnc_core::access`.

mod identity;
pub mod jwt;
mod limits;
mod notices;
mod peer;
mod permission;
mod session;

use std::sync::Arc;
use std::time::Duration;

use dnc_clock::now_ms;
use dnc_cluster::SharedCluster;
use dnc_cluster::shares::Account;
use dnc_core::access::{ApiKey, BadApiKey, Denied, Principal, is_same};
use dnc_core::failure::{Failure, Kind};
use dnc_core::privacy::{log_key, masked_account};
use dnc_diagnostic::{Diagnose, Reason, reason};
use dnc_meta_client::CatalogSnapshot;
use http::HeaderValue;
use serde::{Deserialize, Serialize};

use self::jwt::{BadToken, Tokens};
pub use self::limits::TenantLimit;
use self::limits::{KeyRates, Limits};
use self::notices::Notices;
pub use self::peer::Peer;
pub use self::permission::required;
pub use self::session::Session;
use self::session::{End, Seen, TenantChoice};
use crate::{AuthSettings, RequestHead, telemetry};

/// Whether callers need a key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Mode {
    /// No: whoever reaches this router may do everything.
    #[default]
    Off,
    /// Not yet: calls that would be refused are counted, told of in the log, and answered.
    Observed,
    /// Yes.
    Required,
}

/// Identifies clients by their keys and tokens.
pub struct Authentication {
    mode: Mode,
    /// The key that is good without the catalog.
    admin: Option<ApiKey>,
    /// Tokens, if they are taken.
    tokens: Option<Tokens>,
    cluster: SharedCluster,
    limits: Limits,
    notices: Notices,
}

/// Why a call is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AuthError {
    /// No key.
    #[error("an API key is required; send it as `authorization: Bearer dnck_...`")]
    NoKey,
    /// What was sent as one is none.
    #[error(transparent)]
    BadKey(#[from] BadApiKey),
    /// Nobody made it.
    #[error("unknown API key")]
    Unknown,
    /// Its time is over.
    #[error("this API key or token has expired or was revoked")]
    Ended,
    /// Its time ended while something was done for it.
    #[error(
        "this API key or token expired or was revoked during the request, which may have been applied; it is safe to \
         retry with a valid key and the same request ID"
    )]
    EndedMeanwhile,
    /// What was sent is a token, and not a good one.
    #[error(transparent)]
    BadToken(#[from] BadToken),
    /// This router cannot say.
    #[error("this router has not loaded the API keys yet; retry shortly")]
    NotYet,
    /// The endpoint has no declared permission.
    #[error("this endpoint declares no permission, so no API key can access it")]
    UndeclaredEndpoint,
    /// The key does not allow it.
    #[error(transparent)]
    Denied(#[from] Denied),
    /// The key is of another tenant than the one that is named.
    #[error("this API key belongs to a different tenant than the one in the request")]
    OtherTenant,
    /// The request concerns all tenants, and the key is one tenant's.
    #[error("this request concerns all tenants, so it needs a cluster-wide key; this key belongs to one tenant")]
    NotClusterWide,
    /// Faster than the key or its tenant may.
    #[error("this API key or its tenant has exceeded its rate limit (numbers per second); retry shortly")]
    TooFast(Duration),
}

/// The credential in an `authorization` header.
pub fn bearer(value: &[u8]) -> &[u8] {
    const SCHEME: &[u8] = b"bearer ";
    match value.split_at_checked(SCHEME.len()) {
        Some((scheme, key)) if scheme.eq_ignore_ascii_case(SCHEME) => key.trim_ascii(),
        // Another scheme is then rejected as a malformed key.
        _ => value,
    }
}

// === impl Authentication ===

impl Authentication {
    /// Authenticates by the cluster's keys and by these settings.
    pub fn new(settings: AuthSettings, cluster: SharedCluster) -> Self {
        let AuthSettings { mode, admin_key: admin, tokens, tenant_limits } = settings;
        Self { mode, admin, tokens, cluster, limits: Limits::new(tenant_limits), notices: Notices::default() }
    }

    /// Validates a request's credential, permission, tenant and rate. There is no session where no key is needed.
    pub fn authenticate(&self, head: &RequestHead<'_>) -> Result<Option<Session>, AuthError> {
        let &RequestHead { endpoint, peer, credential, tenant, .. } = head;
        let needed = match endpoint.map(|endpoint| (required(endpoint), endpoint.weight)) {
            _ if self.mode == Mode::Off => return Ok(None),
            Some((None, _)) => return Ok(None),
            Some((Some(access), weight)) => Ok((access, weight)),
            None => Err(AuthError::UndeclaredEndpoint),
        };
        let entered = self.recognise(peer, credential, tenant).and_then(|session| {
            let (access, weight) = needed?;
            session.seen.principal.check(access)?;
            session.check_tenant(tenant)?;
            session.take_turn(weight.counts_as_check())?;
            Ok(session)
        });
        match entered {
            Ok(session) => Ok(Some(session)),
            Err(why) => {
                let is_enforced = self.mode == Mode::Required;
                telemetry::unauthorized(why.word(), is_enforced);
                if is_enforced {
                    return Err(why);
                }
                self.notices.tell(&self.cluster.known(), tenant, peer.address(), why);
                Ok(None)
            }
        }
    }

    /// Who calls, for those who must know. Where nobody needs a key, everybody is an admin.
    pub fn principal(&self, session: Option<&Session>) -> Result<Principal, AuthError> {
        match session {
            Some(session) => Ok(session.seen.principal.clone()),
            None if self.mode == Mode::Required => Err(AuthError::NoKey),
            None => Ok(Principal::admin("anybody")),
        }
    }

    /// The session of this key: the one of the call before on the same connection, unless keys have changed since.
    fn recognise(&self, peer: &Peer, key: Option<&[u8]>, tenant: Option<&[u8]>) -> Result<Session, AuthError> {
        let key = key.ok_or(AuthError::NoKey)?;
        let known = self.cluster.known();
        let mut last = peer.last.lock();
        if let Some((shown, session)) = &*last
            && session.seen.revision == known.catalog.keys.revision
            && is_same(shown, key)
            && session.check_end().is_ok()
            && session.seen.end.choice.as_ref().is_none_or(|choice| *choice == TenantChoice::new(&known, tenant))
        {
            return Ok(session.clone());
        }
        let session = self.look_up(&known, key, tenant)?;
        peer.owner.get_or_init(|| session.seen.principal.tenant.map_or(Account::Cluster, Account::Tenant));
        *last = Some((key.into(), session.clone()));
        Ok(session)
    }

    fn look_up(&self, known: &CatalogSnapshot, key: &[u8], tenant: Option<&[u8]>) -> Result<Session, AuthError> {
        if let Some(tokens) = self.tokens.as_ref().filter(|_| Tokens::is_meant(key)) {
            return self.by_token(known, tokens, key, tenant);
        }
        let key: ApiKey = std::str::from_utf8(key).map_err(|_| BadApiKey::Form)?.parse()?;
        if self.admin.as_ref().is_some_and(|admin| is_same(admin.expose().as_bytes(), key.expose().as_bytes())) {
            return Ok(self.session(known, Principal::admin("admin_key_file"), End::default(), None, None));
        }
        let cluster_key = known.catalog.hmac_key().ok_or(AuthError::NotYet)?;
        let record = known.catalog.keys.find(&key, &cluster_key).ok_or(AuthError::Unknown)?;
        if !record.is_live(now_ms()) {
            return Err(AuthError::Ended);
        }
        let end = End { expires_ms: record.expires_ms, ..End::default() };
        Ok(self.session(known, record.principal(), end, self.limits.of_key(known, record), None))
    }

    fn by_token(
        &self,
        known: &CatalogSnapshot,
        tokens: &Tokens,
        token: &[u8],
        named: Option<&[u8]>,
    ) -> Result<Session, AuthError> {
        let token = tokens.read(token, now_ms())?;
        let tenant = token.tenants.choose(&known.catalog, named)?;
        let name = masked_account(&token.subject, log_key(&known.catalog)).into_owned();
        let choice = token.tenants.depends_on_request().then(|| TenantChoice::new(known, named));
        let end = End { expires_ms: Some(token.expires_ms), signed_by: Some(token.signed_by), choice };
        Ok(self.session(
            known,
            Principal { key: None, name, tenant, role: token.role, other_roles: token.other_roles },
            end,
            None,
            token.user,
        ))
    }

    fn session(
        &self,
        known: &CatalogSnapshot,
        principal: Principal,
        end: End,
        key_rates: Option<Arc<KeyRates>>,
        user: Option<String>,
    ) -> Session {
        let tenant = principal.tenant.and_then(|id| known.view.tenant(id));
        let seen = Seen {
            tenant: tenant.map(|tenant| HeaderValue::from_str(&tenant.name).expect("names are plain")),
            tenant_rate: principal.tenant.and_then(|id| self.limits.of_tenant(known, id)),
            name: principal.to_string().into(),
            user,
            principal,
            revision: known.catalog.keys.revision,
            end,
            key_rates,
            is_enforced: self.mode == Mode::Required,
            cluster: self.cluster.clone(),
        };
        Session { seen: Arc::new(seen) }
    }
}

// === impl AuthError ===

impl AuthError {
    /// The same for a call that was let in and is not answered all the same. Of a check nothing is left; anything else may have been done.
    pub(crate) fn meanwhile(self, is_check: bool) -> Self {
        if is_check { self } else { AuthError::EndedMeanwhile }
    }

    /// The word for it in metrics.
    fn word(self) -> &'static str {
        match self {
            AuthError::NoKey => "no_key",
            AuthError::BadKey(_) => "bad_key",
            AuthError::Unknown => "unknown_key",
            AuthError::Ended | AuthError::EndedMeanwhile => "ended_key",
            AuthError::BadToken(_) => "bad_token",
            AuthError::NotYet => "not_ready",
            AuthError::UndeclaredEndpoint | AuthError::Denied(_) | AuthError::NotClusterWide => "permission",
            AuthError::OtherTenant => "tenant",
            AuthError::TooFast(_) => "limit",
        }
    }
}

impl Failure for AuthError {
    fn kind(&self) -> Kind {
        match self {
            AuthError::NoKey | AuthError::BadKey(_) | AuthError::Unknown | AuthError::Ended => Kind::Unauthenticated,
            AuthError::BadToken(
                BadToken::Role | BadToken::Reach | BadToken::Tenant | BadToken::NoTenant | BadToken::SeveralTenants,
            ) => Kind::Forbidden,
            AuthError::BadToken(BadToken::NotYet) | AuthError::NotYet | AuthError::EndedMeanwhile => Kind::Unavailable,
            AuthError::BadToken(_) => Kind::Unauthenticated,
            AuthError::UndeclaredEndpoint
            | AuthError::Denied(_)
            | AuthError::OtherTenant
            | AuthError::NotClusterWide => Kind::Forbidden,
            AuthError::TooFast(_) => Kind::Exhausted,
        }
    }

    fn retry_after(&self) -> Option<Duration> {
        if let AuthError::TooFast(wait) = self { Some(*wait) } else { None }
    }
}

impl Diagnose for AuthError {
    fn reason(&self) -> Reason {
        match self {
            Self::NoKey => reason!("key_required"),
            Self::BadKey(..) | Self::Unknown => reason!("invalid_key"),
            Self::Ended => reason!("key_expired"),
            Self::EndedMeanwhile => reason!("key_expired_in_flight"),
            Self::BadToken(..) => reason!("invalid_token"),
            Self::NotYet => reason!("not_ready"),
            Self::UndeclaredEndpoint | Self::Denied(..) => reason!("permission_denied"),
            Self::OtherTenant => reason!("other_tenant"),
            Self::NotClusterWide => reason!("cluster_key_required"),
            Self::TooFast(..) => reason!("rate_limited"),
        }
    }
}
