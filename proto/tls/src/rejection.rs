//! Authorizes peers, turns TLS failures into actionable one-line messages, and rate-limits their logging.

use std::collections::HashMap;
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use parking_lot::Mutex;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::{AlertDescription, CertificateError, Error};

use crate::certificate::{AuthenticatedPeer, Certificate, format_time};
use crate::identity::{Identity, Role};

/// The maximum number of distinct messages per interval. Further messages are dropped.
const MAX_TRACKED_MESSAGES: usize = 256;

/// Suppresses repeats of recently logged warnings.
pub(crate) struct LogLimiter {
    last_logged: Mutex<HashMap<String, Instant>>,
    /// The minimum time between identical messages.
    interval: Duration,
}

/// The peer's certificate is signed by a trusted CA, but its identity is not allowed on this connection.
#[derive(Debug, thiserror::Error)]
pub(crate) enum PeerIdentityError {
    #[error("the peer's certificate does not identify a cluster process")]
    NoIdentity,
    #[error("the peer's certificate identifies it as {0}, but this process belongs to cluster {1}")]
    WrongCluster(Identity, String),
    #[error("the peer's certificate identifies it as {0}, but this connection requires one of these roles: {1}")]
    WrongRole(Identity, String),
}

/// Checks that the certificates identify a process of our cluster that has one of `roles`.
pub(crate) fn authorize_peer(
    local: &Identity,
    certificates: Option<&[CertificateDer<'static>]>,
    roles: &[Role],
) -> io::Result<Arc<AuthenticatedPeer>> {
    let peer = identify_peer(certificates)?;
    if peer.identity.cluster != local.cluster {
        return Err(io::Error::other(PeerIdentityError::WrongCluster(peer.identity, local.cluster.clone())));
    }
    check_role(&peer.identity, roles)?;
    Ok(Arc::new(peer))
}

/// Returns the process that the leaf certificate identifies.
pub(crate) fn identify_peer(certificates: Option<&[CertificateDer<'static>]>) -> io::Result<AuthenticatedPeer> {
    let leaf = certificates.and_then(<[_]>::first).ok_or_else(|| io::Error::other(PeerIdentityError::NoIdentity))?;
    let certificate = Certificate::from_der(leaf.clone()).map_err(io::Error::other)?;
    AuthenticatedPeer::from_certificate(certificate).ok_or_else(|| io::Error::other(PeerIdentityError::NoIdentity))
}

/// Fails unless the peer has one of `roles`.
pub(crate) fn check_role(peer: &Identity, roles: &[Role]) -> io::Result<()> {
    if roles.contains(&peer.role) {
        return Ok(());
    }
    let roles: Vec<&str> = roles.iter().map(|role| role.as_str()).collect();
    Err(io::Error::other(PeerIdentityError::WrongRole(peer.clone(), roles.join(", "))))
}

/// Whether a handshake failed because the peer does not use TLS.
pub(crate) fn is_non_tls_peer(error: &io::Error) -> bool {
    matches!(tls_error(error), Some(Error::InvalidMessage(_)))
}

/// Explains an error that occurred during or after a handshake.
pub(crate) fn describe(error: &io::Error) -> String {
    let Some(tls) = tls_error(error) else { return error.to_string() };
    match tls {
        Error::InvalidCertificate(certificate) => describe_certificate_error(certificate),
        Error::NoCertificatesPresented => "the peer presented no certificate".into(),
        Error::InvalidMessage(_) => "the peer uses plaintext, or a protocol other than TLS 1.3".into(),
        Error::PeerIncompatible(_) => "the peer does not support TLS 1.3".into(),
        Error::NoApplicationProtocol | Error::AlertReceived(AlertDescription::NoApplicationProtocol) => {
            "the peer uses another protocol; gRPC and REST have separate ports, by default 7400 and 7480".into()
        }
        other => peer_rejection_reason(error).map_or_else(
            || other.to_string(),
            |reason| format!("the peer rejected this process's certificate: {reason}"),
        ),
    }
}

/// If the peer rejected our certificate, returns the reason.
pub(crate) fn peer_rejection_reason(error: &io::Error) -> Option<&'static str> {
    let Error::AlertReceived(alert) = tls_error(error)? else { return None };
    Some(match alert {
        AlertDescription::CertificateExpired => {
            "it has expired or is not valid yet; renew tls.cert, or check the clocks of both machines"
        }
        AlertDescription::UnknownCA => {
            "it is not signed by a CA that the peer trusts; check the peer's tls.ca and the local tls.cert"
        }
        AlertDescription::CertificateRequired => "no certificate was presented",
        AlertDescription::BadCertificate
        | AlertDescription::UnsupportedCertificate
        | AlertDescription::CertificateUnknown
        | AlertDescription::DecryptError
        | AlertDescription::AccessDenied => "see the peer's log for the reason",
        _ => return None,
    })
}

fn tls_error(error: &io::Error) -> Option<&Error> {
    error.get_ref()?.downcast_ref()
}

fn describe_certificate_error(error: &CertificateError) -> String {
    let clock = || format!("this machine's clock shows {}", format_time(SystemTime::now()));
    match error {
        CertificateError::Expired => format!("the peer's certificate has expired; {}", clock()),
        CertificateError::ExpiredContext { not_after, .. } => {
            format!("the peer's certificate expired at {}; {}", format_unix_time(*not_after), clock())
        }
        CertificateError::NotValidYet => {
            format!("the peer's certificate is not valid yet; {}, which may be wrong", clock())
        }
        CertificateError::NotValidYetContext { not_before, .. } => {
            format!(
                "the peer's certificate is not valid until {}; {}, which may be wrong",
                format_unix_time(*not_before),
                clock()
            )
        }
        // All CAs of a cluster have the same name, so an untrusted one shows up as a bad signature.
        CertificateError::UnknownIssuer | CertificateError::BadSignature => {
            "the peer's certificate is not signed by a trusted CA (tls.ca)".into()
        }
        CertificateError::NotValidForName => "the peer's certificate is not valid for the requested host".into(),
        CertificateError::NotValidForNameContext { expected, presented } => {
            format!("the peer's certificate is not valid for {}, only for {}", expected.to_str(), presented.join(", "))
        }
        other => format!("the peer's certificate is invalid: {other}"),
    }
}

fn format_unix_time(time: UnixTime) -> String {
    format_time(SystemTime::UNIX_EPOCH + Duration::from_secs(time.as_secs()))
}

// === impl LogLimiter ===

impl LogLimiter {
    pub(crate) fn new(interval: Duration) -> LogLimiter {
        LogLimiter { last_logged: Mutex::default(), interval }
    }

    /// Logs a warning, unless the same message was logged within the interval.
    pub(crate) fn warn(&self, message: &str) {
        let now = Instant::now();
        let mut last_logged = self.last_logged.lock();
        if last_logged.get(message).is_some_and(|at| now.duration_since(*at) < self.interval) {
            return;
        }
        last_logged.retain(|_, at| now.duration_since(*at) < self.interval);
        if last_logged.len() < MAX_TRACKED_MESSAGES {
            last_logged.insert(message.to_owned(), now);
            tracing::warn!("{message}");
        }
    }
}
