//! Authentication and authorization of requests by API key or JWT, for all APIs.
//!
//! [`Authentication::authenticate`] runs when a request arrives, and [`Session::recheck`] before its response is sent.
//! By then the router has the newest catalog (cluster metadata) that the responding shards know. So a key whose
//! revocation was acknowledged gets no check result, even if the router is cut off from the metadata servers. Roles are
//! defined in `dnc_core::catalog::access`.

mod identity;
pub mod jwt;
mod limits;
mod peer;
mod permission;
mod session;
mod warnings;

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use dnc_clock::now_ms;
use dnc_cluster::SharedCluster;
use dnc_cluster::shares::Account;
use dnc_core::base::failure::{Failure, FailureKind};
use dnc_core::catalog::access::users::SESSION_PREFIX;
use dnc_core::catalog::access::{AccessDeniedError, ApiKey, ParseApiKeyError, Principal, constant_time_eq};
use dnc_core::catalog::audit::{ActorClient, ActorKind};
use dnc_core::number::privacy::masked_account;
use dnc_meta_client::CatalogSnapshot;
use http::HeaderValue;
use serde::{Deserialize, Serialize};

use self::jwt::{TokenError, TokenVerifier};
pub use self::limits::TenantLimit;
use self::limits::{KeyRates, RateLimiters};
pub use self::peer::PeerState;
pub use self::permission::required_access;
pub use self::session::Session;
use self::session::{SessionData, TenantChoice, Validity};
use self::warnings::AuthWarnings;
use crate::{AuthSettings, RequestHead, SecurityEvent, SecurityLog, client_address, telemetry};

/// The retry delay for a client whose key or tenant a restore may still bring.
pub(crate) const RESTORE_RETRY_DELAY: Duration = Duration::from_secs(1);

/// Whether clients must authenticate.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AuthMode {
    /// No key is needed. Any client that can reach this router has full access.
    #[default]
    Off,
    /// A dry run: requests that would be rejected are counted and logged, but still served.
    Observed,
    /// Requests need a valid API key or token.
    Required,
}

/// Identifies clients by their keys and tokens.
pub struct Authentication {
    mode: AuthMode,
    /// An admin key that is valid without the catalog.
    admin_key: Option<ApiKey>,
    /// `None` if JWTs are not accepted.
    tokens: Option<TokenVerifier>,
    cluster: SharedCluster,
    limits: RateLimiters,
    warnings: AuthWarnings,
    trusted_proxies: Vec<ipnet::IpNet>,
    pub(crate) security_log: SecurityLog,
}

/// Why a request failed authentication, authorization or rate limiting.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error, Failure)]
pub enum AuthError {
    /// Reference: The request has no API key; send one as `authorization: Bearer KEY`.
    #[error("an API key is required; send it as `authorization: Bearer dnck_...`")]
    #[failure(kind = Unauthenticated, code = "key_required")]
    NoKey,
    /// The credential is not a well-formed API key.
    ///
    /// Reference: The API key is malformed or unknown.
    #[error(transparent)]
    #[failure(kind = Unauthenticated, code = "invalid_key")]
    MalformedKey(#[from] ParseApiKeyError),
    #[error("unknown API key")]
    #[failure(kind = Unauthenticated, code = "invalid_key")]
    UnknownKey,
    #[error("this API key or token has expired or was revoked")]
    #[failure(kind = Unauthenticated, code = "key_expired")]
    Expired,
    /// The key or token expired or was revoked while the request was in flight.
    ///
    /// Reference: The key or token expired or was revoked during the request, which may have been applied; retry with a
    /// valid key and the same request ID.
    #[error(
        "this API key or token expired or was revoked during the request, which may have been applied; it is safe to \
         retry with a valid key and the same request ID"
    )]
    #[failure(kind = Unavailable, code = "key_expired_in_flight")]
    ExpiredInFlight,
    /// The credential is a JWT that failed validation.
    #[error(transparent)]
    #[failure(kind = token_kind(_0), code = "invalid_token")]
    InvalidToken(#[from] TokenError),
    #[error("this router has not loaded the API keys yet; retry shortly")]
    #[failure(kind = Unavailable, code = "not_ready")]
    NotReady,
    /// The key, or the token's tenant, is not in the catalog, but a restore may still bring it.
    ///
    /// Reference: The key or tenant is unknown, but a restore that may bring it is not finished; keep the request, and
    /// retry later.
    #[error("this credential is unknown, but the cluster's restore from a backup is not finished; retry later")]
    #[failure(kind = Unavailable, code = "restore_pending", retry_after = RESTORE_RETRY_DELAY)]
    AwaitingRestore,
    /// Reference: The API key or user lacks the permission for this request.
    #[error("this endpoint declares no permission, so no API key can access it")]
    #[failure(kind = Forbidden, code = "permission_denied")]
    UndeclaredEndpoint,
    /// The client's role lacks the required permission.
    #[error(transparent)]
    #[failure(kind = Forbidden, code = "permission_denied")]
    Denied(#[from] AccessDeniedError),
    #[error("this API key or user belongs to a different tenant than the one in the request")]
    #[failure(kind = Forbidden, code = "other_tenant")]
    OtherTenant,
    /// The request concerns all tenants, and the key is one tenant's.
    ///
    /// Reference: The request concerns all tenants, so it needs a cluster-wide API key.
    #[error("this request concerns all tenants, so it needs a cluster-wide key; this key belongs to one tenant")]
    #[failure(kind = Forbidden, code = "cluster_key_required")]
    NotClusterWide,
    /// The key or its tenant exceeded its rate limit. Contains the retry delay.
    #[error("this API key or its tenant has exceeded its rate limit (numbers per second); retry shortly")]
    #[failure(kind = Exhausted, code = "rate_limited", retry_after = *_0)]
    RateLimited(Duration),
}

/// A token that is authentic but grants no access is forbidden, not unauthenticated.
fn token_kind(error: &TokenError) -> FailureKind {
    match error {
        TokenError::NoRole
        | TokenError::ConflictingScope
        | TokenError::UnknownTenant
        | TokenError::NoTenant
        | TokenError::SeveralTenants => FailureKind::Forbidden,
        TokenError::NotReady => FailureKind::Unavailable,
        _ => FailureKind::Unauthenticated,
    }
}

/// The credential in an `authorization` header.
pub fn bearer_credential(value: &[u8]) -> &[u8] {
    const SCHEME: &[u8] = b"bearer ";
    match value.split_at_checked(SCHEME.len()) {
        Some((scheme, key)) if scheme.eq_ignore_ascii_case(SCHEME) => key.trim_ascii(),
        // Another scheme is then rejected as a malformed key.
        _ => value,
    }
}

/// Whether a credential is an API key, or one that was quoted or cut off at either end.
fn resembles_key(credential: &[u8]) -> bool {
    let text = String::from_utf8_lossy(credential);
    let body = text.rsplit('_').next().unwrap_or_default();
    text.starts_with(SESSION_PREFIX) || text.contains("dnck") || format!("dnck_{body}").parse::<ApiKey>().is_ok()
}

// === impl Authentication ===

impl Authentication {
    /// Creates an authenticator that accepts the catalog's API keys, and the admin key and JWTs of `settings`.
    pub fn new(settings: AuthSettings, cluster: SharedCluster, security_log: SecurityLog) -> Self {
        let AuthSettings { mode, admin_key, tokens, tenant_limits, trusted_proxies } = settings;
        Self {
            mode,
            admin_key,
            tokens,
            cluster,
            limits: RateLimiters::new(tenant_limits),
            warnings: AuthWarnings::default(),
            trusted_proxies,
            security_log,
        }
    }

    pub(crate) fn client_address(&self, head: &RequestHead<'_>) -> Option<IpAddr> {
        Some(client_address::resolve(head.peer.address()?.ip(), head.forwarded_for, &self.trusted_proxies))
    }

    /// An expired credential and a rate limit are routine, so they are not recorded.
    #[cold]
    fn record_rejection(&self, head: &RequestHead<'_>, error: AuthError) {
        let (event, session) = match error {
            AuthError::UnknownKey | AuthError::InvalidToken(_) => (SecurityEvent::AuthenticationFailed, None),
            AuthError::Denied(_) | AuthError::OtherTenant => {
                (SecurityEvent::RequestDenied, self.session_for(head.peer, head.credential, head.tenant).ok())
            }
            _ => return,
        };
        let (tenant, name) =
            session.as_ref().map_or((None, ""), |session| (session.data.principal.tenant, session.name()));
        let kind = session.as_ref().map_or(ActorKind::Anonymous, Session::kind);
        let client = ActorClient { kind, address: self.client_address(head) };
        self.security_log.record((tenant, event), (name, client), |outcome| {
            outcome.with("operation", head.endpoint.map_or("", |endpoint| endpoint.path)).with("reason", error)
        });
    }

    /// Validates a request's credential, permission, tenant and rate. Returns `None` if the request is served without a
    /// key.
    pub fn authenticate(&self, head: &RequestHead<'_>) -> Result<Option<Session>, AuthError> {
        let &RequestHead { endpoint, peer, credential, tenant, .. } = head;
        let needed = match endpoint.map(|endpoint| (required_access(endpoint), endpoint.weight)) {
            _ if self.mode == AuthMode::Off => return Ok(None),
            Some((None, _)) => return Ok(None),
            Some((Some(access), weight)) => Ok((access, weight)),
            None => Err(AuthError::UndeclaredEndpoint),
        };
        let result = self.session_for(peer, credential, tenant).and_then(|session| {
            let (access, weight) = needed?;
            session.data.principal.check(access)?;
            session.check_tenant(tenant)?;
            session.charge_request(weight.counts_as_check())?;
            Ok(session)
        });
        match result {
            Ok(session) => Ok(Some(session)),
            Err(error) => {
                let is_enforced = self.mode == AuthMode::Required;
                telemetry::count_unauthorized(error.metric_label(), is_enforced);
                if is_enforced {
                    self.record_rejection(head, error);
                    return Err(error);
                }
                self.warnings.warn(&self.cluster.snapshot(), tenant, peer.address(), error);
                Ok(None)
            }
        }
    }

    /// The tenant of a key that [`AuthMode::Observed`] serves without a session, for example beyond its rate limit. Fails
    /// for an invalid key or token, because the default tenant's opt-outs may be the wrong ones.
    pub(crate) fn observed_tenant(&self, head: &RequestHead<'_>) -> Result<Option<HeaderValue>, AuthError> {
        // A client that has no key yet may send another credential, such as its former vendor's.
        let is_ours = |credential: &[u8]| {
            resembles_key(credential) || (self.tokens.is_some() && TokenVerifier::looks_like_jwt(credential))
        };
        if self.mode != AuthMode::Observed || !head.credential.is_some_and(is_ours) {
            return Ok(None);
        }
        Ok(self.session_for(head.peer, head.credential, None)?.tenant().cloned())
    }

    /// Returns the client's identity. Unless keys are required, a client without a session is an admin.
    pub fn principal(&self, session: Option<&Session>) -> Result<Principal, AuthError> {
        match session {
            Some(session) => Ok(session.data.principal.clone()),
            None if self.mode == AuthMode::Required => Err(AuthError::NoKey),
            None => Ok(Principal::admin("anybody")),
        }
    }

    /// Returns the session for a credential. Reuses the connection's previous session, unless the keys have changed
    /// since. A user's sign-in can end without that.
    fn session_for(
        &self,
        peer: &PeerState,
        credential: Option<&[u8]>,
        tenant: Option<&[u8]>,
    ) -> Result<Session, AuthError> {
        let credential = credential.ok_or(AuthError::NoKey)?;
        let snapshot = self.cluster.snapshot();
        let mut last = peer.last_session.lock();
        if let Some((last_credential, session)) = &*last
            && session.data.keys_revision == snapshot.catalog.keys.revision
            && session.data.validity.sign_in.is_none()
            && constant_time_eq(last_credential, credential)
            && session.check_expiry().is_ok()
            && session
                .data
                .validity
                .tenant_choice
                .as_ref()
                .is_none_or(|choice| *choice == TenantChoice::new(&snapshot, tenant))
        {
            return Ok(session.clone());
        }
        let session = self.verify_credential(&snapshot, credential, tenant)?;
        peer.owner.get_or_init(|| session.data.principal.tenant.map_or(Account::Cluster, Account::Tenant));
        *last = Some((credential.into(), session.clone()));
        Ok(session)
    }

    fn verify_credential(
        &self,
        snapshot: &CatalogSnapshot,
        credential: &[u8],
        tenant: Option<&[u8]>,
    ) -> Result<Session, AuthError> {
        if credential.starts_with(SESSION_PREFIX.as_bytes()) {
            return self.verify_sign_in(snapshot, &String::from_utf8_lossy(credential));
        }
        if let Some(tokens) = self.tokens.as_ref().filter(|_| TokenVerifier::looks_like_jwt(credential)) {
            return self.verify_token(snapshot, tokens, credential, tenant);
        }
        let key: ApiKey = std::str::from_utf8(credential).map_err(|_| ParseApiKeyError::Format)?.parse()?;
        if self
            .admin_key
            .as_ref()
            .is_some_and(|admin_key| constant_time_eq(admin_key.expose().as_bytes(), key.expose().as_bytes()))
        {
            return Ok(self.new_session(snapshot, Principal::admin("admin_key_file"), Validity::default(), None, None));
        }
        let cluster_key = snapshot.catalog.hmac_key().ok_or(AuthError::NotReady)?;
        let record = snapshot.catalog.keys.find(&key, &cluster_key).ok_or_else(|| {
            // Keys are restored last, and can still be restored until the restore is confirmed.
            let may_be_restored = snapshot.expects_restore() || snapshot.catalog.is_restore_unconfirmed();
            if may_be_restored { AuthError::AwaitingRestore } else { AuthError::UnknownKey }
        })?;
        if !record.is_active(now_ms()) {
            return Err(AuthError::Expired);
        }
        let validity = Validity { expires_ms: record.expires_ms, ..Validity::default() };
        Ok(self.new_session(snapshot, record.principal(), validity, self.limits.for_key(snapshot, record), None))
    }

    fn verify_sign_in(&self, snapshot: &CatalogSnapshot, token: &str) -> Result<Session, AuthError> {
        snapshot.catalog.hmac_key().ok_or(AuthError::NotReady)?;
        let user = snapshot.catalog.keys.user_named_in(token).ok_or(AuthError::Expired)?;
        let record = snapshot.catalog.sessions(user).iter().find(|session| session.accepts(token, now_ms()));
        let record = *record.ok_or(AuthError::Expired)?;
        let validity = Validity { expires_ms: Some(record.expires_ms), sign_in: Some(record), ..Validity::default() };
        Ok(self.new_session(snapshot, user.principal(), validity, None, Some(user.name.clone())))
    }

    fn verify_token(
        &self,
        snapshot: &CatalogSnapshot,
        tokens: &TokenVerifier,
        token: &[u8],
        requested_tenant: Option<&[u8]>,
    ) -> Result<Session, AuthError> {
        let token = tokens.verify(token, now_ms())?;
        let tenant = token.tenants.choose(&snapshot.catalog, requested_tenant).map_err(|error| match error {
            TokenError::UnknownTenant if snapshot.expects_restore() => AuthError::AwaitingRestore,
            other => other.into(),
        })?;
        let name = masked_account(&token.subject, snapshot.catalog.log_key()).into_owned();
        let choice = token.tenants.depends_on_request().then(|| TenantChoice::new(snapshot, requested_tenant));
        let validity = Validity {
            expires_ms: Some(token.expires_ms),
            signed_by: Some(token.signed_by),
            tenant_choice: choice,
            sign_in: None,
        };
        Ok(self.new_session(
            snapshot,
            Principal { key: None, name, tenant, role: token.role, other_roles: token.other_roles },
            validity,
            None,
            token.user,
        ))
    }

    fn new_session(
        &self,
        snapshot: &CatalogSnapshot,
        principal: Principal,
        validity: Validity,
        key_rates: Option<Arc<KeyRates>>,
        user: Option<String>,
    ) -> Session {
        let tenant = principal.tenant.and_then(|id| snapshot.view.tenant(id));
        let data = SessionData {
            tenant: tenant
                .map(|tenant| HeaderValue::from_str(&tenant.name).expect("a tenant name is a valid header value")),
            tenant_rate: principal.tenant.and_then(|id| self.limits.for_tenant(snapshot, id)),
            name: principal.to_string().into(),
            user,
            principal,
            keys_revision: snapshot.catalog.keys.revision,
            validity,
            key_rates,
            is_enforced: self.mode == AuthMode::Required,
            cluster: self.cluster.clone(),
        };
        Session { data: Arc::new(data) }
    }
}

// === impl AuthError ===

impl AuthError {
    /// Returns the error for a credential that became invalid after admission. A check changes nothing, but any other
    /// request may have been applied.
    pub(crate) fn after_admission(self, is_check: bool) -> Self {
        if is_check { self } else { AuthError::ExpiredInFlight }
    }

    fn metric_label(self) -> &'static str {
        match self {
            AuthError::NoKey => "no_key",
            AuthError::MalformedKey(_) => "bad_key",
            AuthError::UnknownKey => "unknown_key",
            AuthError::Expired | AuthError::ExpiredInFlight => "ended_key",
            AuthError::InvalidToken(_) => "bad_token",
            AuthError::NotReady | AuthError::AwaitingRestore => "not_ready",
            AuthError::UndeclaredEndpoint | AuthError::Denied(_) | AuthError::NotClusterWide => "permission",
            AuthError::OtherTenant => "tenant",
            AuthError::RateLimited(_) => "limit",
        }
    }
}
