//! Who calls, and whether they may: every call of every door is held against its API key here.
//!
//! [`Authentication::enter`] is asked when a call comes in, [`Session::recheck`] when its answer is about to leave: by then this router
//! knows every catalog that a shard has been told of, so a key whose revocation was acknowledged gets no answer even here if this
//! router is cut off from the meta group. What a role may do is in `dnc_core::access`, what a door needs in [`doors`]. `layer` guards
//! gRPC, `api/grpc/direct.rs` the shortcut, `api/rest/authenticate.rs` REST.

pub mod body;
pub mod doors;
pub mod jwt;
mod layer;
mod limits;
mod notices;
mod session;
#[cfg(test)]
mod tests;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use axum::http::HeaderValue;
use dnc_admin::keys::cluster_key;
use dnc_clock::now_ms;
use dnc_cluster::SharedCluster;
use dnc_core::access::{ApiKey, BadApiKey, Denied, Principal, is_same};
use dnc_core::failure::{Failure, Kind};
use dnc_core::privacy::{log_key, masked};
use dnc_meta_client::Known;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use self::doors::Door;
use self::jwt::{BadToken, Tokens};
pub use self::layer::{Authenticate, bearer};
pub use self::limits::TenantLimit;
use self::limits::{KeyRates, Limits};
use self::notices::Notices;
pub use self::session::Session;
use self::session::{End, Seen};
use crate::options::Options;
use crate::telemetry;

/// Most bytes of a key file that are read: much more than a key has.
const MAX_FILE: usize = 4_096;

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

/// What knows callers by their keys. Clones share it.
#[derive(Clone)]
pub struct Authentication {
    inner: Arc<Inner>,
}

struct Inner {
    mode: Mode,
    /// The key that is good without the catalog.
    admin: Option<ApiKey>,
    /// Tokens, if they are taken.
    tokens: Option<Tokens>,
    cluster: SharedCluster,
    limits: Limits,
    notices: Notices,
}

/// The other end of a connection, and the key that it showed last: the next call's is compared with that, and looked up no more.
#[derive(Default)]
pub struct Peer {
    address: Option<SocketAddr>,
    last: Mutex<Option<(Box<[u8]>, Session)>>,
}

/// Why a call is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refused {
    /// No key.
    #[error("this needs an API key: send it as `authorization: Bearer dnck_...`")]
    NoKey,
    /// What was sent as one is none.
    #[error(transparent)]
    BadKey(#[from] BadApiKey),
    /// Nobody made it.
    #[error("this API key is not known")]
    Unknown,
    /// Its time is over.
    #[error("this API key was revoked, or it has ended, or this token has")]
    Ended,
    /// Its time ended while something was done for it.
    #[error(
        "this API key or token ended while the request was carried out: it may have been done, and with a good key it is safe to repeat \
         with its request id"
    )]
    EndedMeanwhile,
    /// What was sent is a token, and not a good one.
    #[error(transparent)]
    BadToken(#[from] BadToken),
    /// This router cannot say.
    #[error("this router does not know the API keys yet")]
    NotYet,
    /// There is no such door.
    #[error("no API key opens this")]
    NoDoor,
    /// The key does not allow it.
    #[error(transparent)]
    Denied(#[from] Denied),
    /// The key is of another tenant than the one that is named.
    #[error("this API key calls for its own tenant, not for the one that is named")]
    OtherTenant,
    /// Faster than the key or its tenant may.
    #[error("this API key, or its tenant, has asked about as many numbers as it may each second")]
    TooFast(Duration),
}

/// The key of the first admin cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum BadAdminKey {
    /// The file cannot be read.
    #[error("read the key file {}", .0.display())]
    Read(PathBuf, #[source] std::io::Error),
    /// The file holds something else.
    #[error("the key file {} holds no API key", .0.display())]
    Form(PathBuf, #[source] BadApiKey),
}

/// Reads the one key that a file holds; none if the file has no name.
pub fn read_key(file: &Path) -> Result<Option<ApiKey>, BadAdminKey> {
    if file.as_os_str().is_empty() {
        return Ok(None);
    }
    let text = std::fs::read_to_string(file).map_err(|why| BadAdminKey::Read(file.into(), why))?;
    let key = if text.len() > MAX_FILE { Err(BadApiKey::Form) } else { text.trim().parse() };
    key.map(Some).map_err(|why| BadAdminKey::Form(file.into(), why))
}

/// Counts the numbers of a bulk, of which the first was counted with its call.
pub fn spend_all(session: Option<&Session>, numbers: usize) {
    if let Some(session) = session {
        session.spend(numbers.saturating_sub(1));
    }
}

// === impl Authentication ===

impl Authentication {
    /// Knows callers by the keys of this cluster, by one that is an admin's of all of it whatever the catalog says, and by tokens.
    pub fn new(options: &Options, admin: Option<ApiKey>, tokens: Option<Tokens>, cluster: SharedCluster) -> Self {
        let (mode, limits) = (options.authentication, Limits::new(options.tenant_limits.clone()));
        Self { inner: Arc::new(Inner { mode, admin, tokens, cluster, limits, notices: Notices::default() }) }
    }

    /// Whether nobody is asked for a key.
    pub fn is_off(&self) -> bool {
        self.inner.mode == Mode::Off
    }

    /// Lets a call in, or says why not. `tenant` is the one that it names. Without a session there is nothing more to look at.
    pub fn enter(
        &self,
        peer: &Peer,
        (method, path): (&str, &str),
        key: Option<&[u8]>,
        tenant: Option<&[u8]>,
    ) -> Result<Option<Session>, Refused> {
        if self.is_off() {
            return Ok(None);
        }
        let needed = match doors::find(method, path) {
            Some(Door::Open) => return Ok(None),
            Some(Door::Guarded(access)) => Ok(access),
            None => Err(Refused::NoDoor),
        };
        let entered = self.recognise(peer, key).and_then(|session| {
            session.seen.principal.check(needed?)?;
            session.check_tenant(tenant)?;
            session.take_turn(doors::counts_as_check(path))?;
            Ok(session)
        });
        match entered {
            Ok(session) => Ok(Some(session)),
            Err(why) => {
                let is_enforced = self.inner.mode == Mode::Required;
                telemetry::unauthorized(why.word(), is_enforced);
                if is_enforced {
                    return Err(why);
                }
                self.inner.notices.tell(&self.inner.cluster.known(), tenant, peer.address, why);
                Ok(None)
            }
        }
    }

    /// Who calls, for those who must know. Where nobody needs a key, everybody is an admin.
    pub fn principal(&self, session: Option<&Session>) -> Result<Principal, Refused> {
        match session {
            Some(session) => Ok(session.seen.principal.clone()),
            None if self.inner.mode == Mode::Required => Err(Refused::NoKey),
            None => Ok(Principal::admin("anybody")),
        }
    }

    /// The session of this key: the one of the call before on the same connection, unless keys have changed since.
    fn recognise(&self, peer: &Peer, key: Option<&[u8]>) -> Result<Session, Refused> {
        let key = key.ok_or(Refused::NoKey)?;
        let known = self.inner.cluster.known();
        let mut last = peer.last.lock();
        if let Some((shown, session)) = &*last
            && session.seen.revision == known.catalog.keys.revision
            && is_same(shown, key)
            && session.check_end().is_ok()
        {
            return Ok(session.clone());
        }
        let session = self.look_up(&known, key)?;
        *last = Some((key.into(), session.clone()));
        Ok(session)
    }

    fn look_up(&self, known: &Known, key: &[u8]) -> Result<Session, Refused> {
        if let Some(tokens) = self.inner.tokens.as_ref().filter(|_| Tokens::is_meant(key)) {
            return self.by_token(known, tokens, key);
        }
        let key: ApiKey = std::str::from_utf8(key).map_err(|_| BadApiKey::Form)?.parse()?;
        if self.inner.admin.as_ref().is_some_and(|admin| is_same(admin.expose().as_bytes(), key.expose().as_bytes())) {
            return Ok(self.session(known, Principal::admin("admin_key_file"), End::default(), None));
        }
        let cluster_key = cluster_key(&known.catalog).ok_or(Refused::NotYet)?;
        let record = known.catalog.keys.find(&key, &cluster_key).ok_or(Refused::Unknown)?;
        if !record.is_live(now_ms()) {
            return Err(Refused::Ended);
        }
        let end = End { expires_ms: record.expires_ms, signed_by: None };
        Ok(self.session(known, record.principal(), end, self.inner.limits.of_key(known, record)))
    }

    fn by_token(&self, known: &Known, tokens: &Tokens, token: &[u8]) -> Result<Session, Refused> {
        let token = tokens.read(token, now_ms())?;
        let tenant = match &token.tenant {
            Some(name) => match known.view.tenant_named(name) {
                Some(tenant) => Some(tenant.id),
                None if known.catalog.founding.is_some() => return Err(BadToken::Tenant.into()),
                None => return Err(Refused::NotYet),
            },
            None => None,
        };
        // Who it is may be anything, a number too.
        let name = masked(&token.subject, log_key(&known.catalog)).into_owned();
        let end = End { expires_ms: Some(token.expires_ms), signed_by: Some(token.signed_by) };
        Ok(self.session(known, Principal { key: None, name, tenant, role: token.role }, end, None))
    }

    fn session(&self, known: &Known, principal: Principal, end: End, key_rates: Option<Arc<KeyRates>>) -> Session {
        let tenant = principal.tenant.and_then(|id| known.view.tenant(id));
        let seen = Seen {
            tenant: tenant.map(|tenant| HeaderValue::from_str(&tenant.name).expect("names are plain")),
            tenant_rate: principal.tenant.and_then(|id| self.inner.limits.of_tenant(known, id)),
            name: principal.to_string().into(),
            principal,
            revision: known.catalog.keys.revision,
            end,
            key_rates,
            is_enforced: self.inner.mode == Mode::Required,
            cluster: self.inner.cluster.clone(),
        };
        Session { seen: Arc::new(seen) }
    }
}

// === impl Peer ===

impl Peer {
    /// Whoever is at this address.
    pub fn new(address: Option<SocketAddr>) -> Self {
        Self { address, last: Mutex::default() }
    }
}

// === impl Refused ===

impl Refused {
    /// The same for a call that was let in and is not answered all the same. Of a check nothing is left; anything else may have been done.
    pub fn meanwhile(self, is_check: bool) -> Self {
        if is_check { self } else { Refused::EndedMeanwhile }
    }

    /// The word for it in metrics.
    fn word(self) -> &'static str {
        match self {
            Refused::NoKey => "no_key",
            Refused::BadKey(_) => "bad_key",
            Refused::Unknown => "unknown_key",
            Refused::Ended | Refused::EndedMeanwhile => "ended_key",
            Refused::BadToken(_) => "bad_token",
            Refused::NotYet => "not_ready",
            Refused::NoDoor | Refused::Denied(_) => "permission",
            Refused::OtherTenant => "tenant",
            Refused::TooFast(_) => "limit",
        }
    }
}

impl Failure for Refused {
    fn kind(&self) -> Kind {
        match self {
            Refused::NoKey | Refused::BadKey(_) | Refused::Unknown | Refused::Ended => Kind::Unauthenticated,
            Refused::BadToken(BadToken::Role | BadToken::Reach | BadToken::Tenant) => Kind::Forbidden,
            Refused::BadToken(BadToken::NotYet) | Refused::NotYet | Refused::EndedMeanwhile => Kind::Unavailable,
            Refused::BadToken(_) => Kind::Unauthenticated,
            Refused::NoDoor | Refused::Denied(_) | Refused::OtherTenant => Kind::Forbidden,
            Refused::TooFast(_) => Kind::Exhausted,
        }
    }

    fn retry_after(&self) -> Option<Duration> {
        if let Refused::TooFast(wait) = self { Some(*wait) } else { None }
    }
}
