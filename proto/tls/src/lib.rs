//! TLS for all ports and connections: process identity, peer authorization and certificate reloading.
//!
//! Each process has a [`Tls`], which accepts connections ([`Tls::accept`], [`Tls::incoming`]) and opens them
//! ([`Tls::connect`], [`Tls::channel`]). Without certificates, it uses plain TCP. External clients use [`CaFile`] to
//! verify routers, and present no certificate themselves. While a cluster migrates to TLS, its processes can use both
//! TLS and plaintext ([`TlsMode`]).
//!
//! Only TLS 1.3 is supported, with `ring` for cryptography. A certificate contains its holder's [`Identity`]. Each
//! service decides which roles may call it, and gets a request's [`AuthenticatedPeer`] from [`peer`].

mod accept;
mod by_name;
mod ca_file;
mod certificate;
mod connect;
mod connection;
mod files;
mod identity;
#[cfg(feature = "issue")]
pub mod issue;
mod loopback;
mod material;
mod permission;
mod plaintext;
mod refresh;
mod rejection;
mod source;
#[cfg(all(test, feature = "issue"))]
mod tests;
mod trust;

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::{Duration, SystemTime};

use arc_swap::{ArcSwap, ArcSwapOption};
use tokio::sync::Semaphore;

pub use self::accept::{Incoming, PortKind};
pub use self::by_name::NamedCertificate;
pub use self::ca_file::{CaFile, Protocol};
pub use self::certificate::{AuthenticatedPeer, Certificate, ParseCertificateError, host};
pub use self::connection::{Connection, ConnectionInfo, peer};
pub use self::files::{LoadError, PemFiles};
pub use self::identity::{Identity, ParseIdentityError, ParseProcessRoleError, Role};
pub use self::loopback::connect_unverified_loopback;
pub use self::permission::require_role;
pub use self::plaintext::TlsMode;
pub use self::source::CertificateSource;

use self::material::TlsMaterial;
use self::rejection::LogLimiter;

/// The timeout for a TLS handshake, including the wait for a handshake permit.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
const MAX_CONCURRENT_HANDSHAKES: usize = 1_024;
/// The minimum interval between identical warnings about rejected connections.
const REJECTION_LOG_INTERVAL: Duration = Duration::from_secs(60);
/// The minimum interval between identical warnings about permitted plaintext connections.
const PLAINTEXT_LOG_INTERVAL: Duration = Duration::from_secs(600);

/// The TLS configuration with which a process authenticates itself and verifies its peers. Clones share their state.
/// The default is plaintext.
#[derive(Clone, Default)]
pub struct Tls(Option<Arc<Shared>>);

struct Shared {
    source: CertificateSource,
    mode: TlsMode,
    /// The roles that this process may have.
    roles: &'static [Role],
    /// Loaded for each connection, so a reload applies from the next connection.
    current: ArcSwap<TlsMaterial>,
    named: Arc<by_name::NamedCertificates>,
    /// Why the current files are not in use.
    reload_error: ArcSwapOption<String>,
    /// The number of times that the files have been polled for changes.
    poll_count: AtomicU64,
    handshake_permits: Semaphore,
    rejection_log: LogLimiter,
    /// Rate-limits warnings about plaintext connections.
    plaintext_log: LogLimiter,
}

// === impl Tls ===

impl Tls {
    /// Returns a configuration without encryption or authentication.
    pub fn plaintext() -> Tls {
        Tls::default()
    }

    /// Loads the certificate files of a process that must have one of `roles`. Uses plaintext if no files are set.
    /// Does blocking I/O.
    pub fn load(files: &PemFiles, roles: &'static [Role]) -> Result<Tls, LoadError> {
        Tls::open(files.clone().into(), TlsMode::Required, roles)
    }

    /// Like [`Tls::load`], but with any certificate source and a mode that may permit plaintext peers. Does blocking
    /// I/O.
    pub fn open(source: CertificateSource, mode: TlsMode, roles: &'static [Role]) -> Result<Tls, LoadError> {
        if source.is_unset()? {
            return Ok(Tls::plaintext());
        }
        let named = Arc::default();
        let material = TlsMaterial::from_pem(source.read()?, roles, &named)?;
        let shared = Shared {
            named,
            source,
            mode,
            roles,
            current: ArcSwap::from_pointee(material),
            reload_error: ArcSwapOption::empty(),
            poll_count: AtomicU64::new(0),
            handshake_permits: Semaphore::new(MAX_CONCURRENT_HANDSHAKES),
            rejection_log: LogLimiter::new(REJECTION_LOG_INTERVAL),
            plaintext_log: LogLimiter::new(PLAINTEXT_LOG_INTERVAL),
        };
        Ok(Tls(Some(Arc::new(shared))))
    }

    /// Whether this process has a certificate and uses TLS.
    pub fn is_enabled(&self) -> bool {
        self.0.is_some()
    }

    /// Whether TLS is enabled but peers may still use plaintext.
    pub fn permits_plaintext(&self) -> bool {
        self.0.as_ref().is_some_and(|shared| shared.mode == TlsMode::Permitted)
    }

    /// When this process's certificate expires, in Unix milliseconds, or 0 if it has none.
    pub fn expires_at_ms(&self) -> u64 {
        let expiry = self.0.as_ref().and_then(|shared| {
            let expiry = shared.current.load().expiry;
            expiry.duration_since(SystemTime::UNIX_EPOCH).ok()
        });
        expiry.map_or(0, |since_epoch| u64::try_from(since_epoch.as_millis()).unwrap_or(u64::MAX))
    }

    /// Whether this process's certificate is signed by the first CA in its CA file.
    pub fn is_signed_by_first_ca(&self) -> bool {
        self.0.as_ref().is_some_and(|shared| shared.current.load().is_signed_by_first_ca)
    }

    /// Returns this process's current certificate and the trusted CA certificates.
    pub fn certificates(&self) -> (Option<Certificate>, Vec<Certificate>) {
        let Some(shared) = &self.0 else { return (None, Vec::new()) };
        let current = shared.current.load();
        (Some(current.certificate.clone()), current.authorities.clone())
    }
}

impl fmt::Debug for Tls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            None => f.write_str("Tls(clear)"),
            Some(shared) => write!(f, "Tls({})", shared.current.load().certificate),
        }
    }
}

/// Formats an error and all of its sources as one line.
fn error_chain(error: &dyn std::error::Error) -> String {
    let causes = std::iter::successors(Some(error), |error| error.source());
    causes.map(ToString::to_string).collect::<Vec<_>>().join(": ")
}
