//! TLS for all ports and connections: who a process is, whom it speaks with, and how its certificates change while it runs.
//!
//! [`Tls`] is what a process holds: it takes connections in ([`Tls::accept`], [`Tls::incoming`]) and opens them ([`Tls::connect`],
//! [`Tls::channel`]). Without files it is clear, and all is as if this crate were not there. Callers from outside hold routers against a
//! CA and show no certificate: [`CaFile`]. Where a cluster is not secured yet, its processes can speak both: [`Mode`].
//!
//! Only TLS 1.3 is spoken, and `ring` does the cryptography. What a certificate says of its holder is in [`identity`](Identity); which
//! role may do what is decided by whoever is asked, who finds the [`Peer`] of a call with [`peer`].

mod accept;
mod certificate;
mod clear;
mod connect;
mod connection;
mod files;
mod identity;
#[cfg(feature = "issue")]
pub mod issue;
mod material;
mod outside;
mod permission;
mod refresh;
mod refusal;
mod source;
#[cfg(all(test, feature = "issue"))]
mod tests;
mod trust;

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::{Duration, SystemTime};

use arc_swap::ArcSwap;
use tokio::sync::Semaphore;

pub use self::accept::{Incoming, Port};
pub use self::certificate::{Certificate, Peer, UnreadableCertificate, host};
pub use self::clear::Mode;
pub use self::connection::{Connection, ConnectionInfo, peer};
pub use self::files::{Files, LoadError};
pub use self::identity::{BadIdentity, BadRole, Identity, Role};
pub use self::outside::{CaFile, Protocol};
pub use self::permission::only;
pub use self::source::Source;

use self::material::Material;
use self::refusal::LogLimiter;

/// Time for a handshake, the wait for its turn included.
const HANDSHAKE: Duration = Duration::from_secs(5);
/// Handshakes under way at once.
const HANDSHAKES: usize = 1_024;
/// The same refusal is told again after this time.
const COMPLAIN: Duration = Duration::from_secs(60);
/// The same for whoever connects in the clear where he still may.
const TELL_CLEAR: Duration = Duration::from_secs(600);

/// How this process proves who it is, and holds others against their certificates. Clones share it; the default is clear.
#[derive(Clone, Default)]
pub struct Tls(Option<Arc<Shared>>);

struct Shared {
    source: Source,
    mode: Mode,
    /// The roles that this process may have.
    roles: &'static [Role],
    /// Read for each connection, so that what changes counts from the next one on.
    current: ArcSwap<Material>,
    /// How often it was looked whether the files have changed.
    looks: AtomicU64,
    handshakes: Semaphore,
    complaints: LogLimiter,
    /// The same for what is clear.
    clear: LogLimiter,
}

// === impl Tls ===

impl Tls {
    /// Speaks in the clear, and with everybody.
    pub fn clear() -> Tls {
        Tls::default()
    }

    /// Reads the files of a process with one of these roles; clear if none are given. Blocks.
    pub fn load(files: &Files, roles: &'static [Role]) -> Result<Tls, LoadError> {
        Tls::open(files.clone().into(), Mode::Required, roles)
    }

    /// The same from any source, for a process that may speak with others in the clear. Blocks.
    pub fn open(source: Source, mode: Mode, roles: &'static [Role]) -> Result<Tls, LoadError> {
        if source.is_none()? {
            return Ok(Tls::clear());
        }
        let material = Material::of(source.read()?, roles)?;
        let shared = Shared {
            source,
            mode,
            roles,
            current: ArcSwap::from_pointee(material),
            looks: AtomicU64::new(0),
            handshakes: Semaphore::new(HANDSHAKES),
            complaints: LogLimiter::every(COMPLAIN),
            clear: LogLimiter::every(TELL_CLEAR),
        };
        Ok(Tls(Some(Arc::new(shared))))
    }

    /// Whether certificates are shown and asked for.
    pub fn is_on(&self) -> bool {
        self.0.is_some()
    }

    /// Whether others may speak in the clear although certificates are shown and asked for.
    pub fn permits_clear(&self) -> bool {
        self.0.as_ref().is_some_and(|shared| shared.mode == Mode::Permitted)
    }

    /// When this process's own certificate ends, in milliseconds since 1970; 0 without one.
    pub fn ends_ms(&self) -> u64 {
        let ends = self.0.as_ref().and_then(|shared| {
            let ends = shared.current.load().own.not_after;
            ends.duration_since(SystemTime::UNIX_EPOCH).ok()
        });
        ends.map_or(0, |since| u64::try_from(since.as_millis()).unwrap_or(u64::MAX))
    }

    /// Whether this process's own certificate is signed by the CA that stands first among those that it trusts.
    pub fn is_of_first_ca(&self) -> bool {
        self.0.as_ref().is_some_and(|shared| shared.current.load().is_of_first_ca)
    }

    /// The certificates that are in use: this process's own, then those of the CAs that it trusts.
    pub fn certificates(&self) -> (Option<Certificate>, Vec<Certificate>) {
        let Some(shared) = &self.0 else { return (None, Vec::new()) };
        let current = shared.current.load();
        (Some(current.own.clone()), current.authorities.clone())
    }
}

impl fmt::Debug for Tls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            None => f.write_str("Tls(clear)"),
            Some(shared) => write!(f, "Tls({})", shared.current.load().own),
        }
    }
}

/// An error with all that is behind it, in one line.
fn chain(error: &dyn std::error::Error) -> String {
    let causes = std::iter::successors(Some(error), |error| error.source());
    causes.map(ToString::to_string).collect::<Vec<_>>().join(": ")
}
