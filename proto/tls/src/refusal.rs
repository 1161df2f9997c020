//! Why no connection comes about, in one sentence for whoever can mend it, and not again with each attempt.

use std::collections::HashMap;
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use parking_lot::Mutex;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::{AlertDescription, CertificateError, Error};

use crate::certificate::{Certificate, Peer, moment};
use crate::identity::{Identity, Role};

/// Sentences that are remembered.
const REMEMBERED: usize = 256;

/// What has been said lately.
pub(crate) struct LogLimiter {
    said: Mutex<HashMap<String, Instant>>,
    /// The same is said again after this time.
    again: Duration,
}

/// A certificate of a CA that is trusted, whose holder is wrong here all the same.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Refused {
    #[error("its certificate names no process of a cluster")]
    NamesNobody,
    #[error("its certificate is that of {0}, and this process belongs to cluster {1}")]
    OtherCluster(Identity, String),
    #[error("its certificate is that of {0}, and here only these speak: {1}")]
    WrongRole(Identity, String),
}

/// Holds whoever shows these certificates against what is expected: a process of our cluster, with one of these roles.
pub(crate) fn hold(
    ours: &Identity,
    certificates: Option<&[CertificateDer<'static>]>,
    roles: &[Role],
) -> io::Result<Arc<Peer>> {
    let peer = named(certificates)?;
    if peer.identity.cluster != ours.cluster {
        return Err(io::Error::other(Refused::OtherCluster(peer.identity, ours.cluster.clone())));
    }
    is_one_of(&peer.identity, roles)?;
    Ok(Arc::new(peer))
}

/// The process that the first of these certificates names.
pub(crate) fn named(certificates: Option<&[CertificateDer<'static>]>) -> io::Result<Peer> {
    let first = certificates.and_then(<[_]>::first).ok_or_else(|| io::Error::other(Refused::NamesNobody))?;
    let certificate = Certificate::read(first.clone()).map_err(io::Error::other)?;
    Peer::of(certificate).ok_or_else(|| io::Error::other(Refused::NamesNobody))
}

/// Refuses whoever has none of these roles.
pub(crate) fn is_one_of(theirs: &Identity, roles: &[Role]) -> io::Result<()> {
    if roles.contains(&theirs.role) {
        return Ok(());
    }
    let roles: Vec<&str> = roles.iter().map(|role| role.word()).collect();
    Err(io::Error::other(Refused::WrongRole(theirs.clone(), roles.join(", "))))
}

/// Whether a handshake ended because the other side speaks something else.
pub(crate) fn is_by_no_tls(error: &io::Error) -> bool {
    matches!(tls_error(error), Some(Error::InvalidMessage(_)))
}

/// What ended a handshake, or what came after it.
pub(crate) fn why(error: &io::Error) -> String {
    let Some(tls) = tls_error(error) else { return error.to_string() };
    match tls {
        Error::InvalidCertificate(certificate) => of_certificate(certificate),
        Error::NoCertificatesPresented => "it shows no certificate".into(),
        Error::InvalidMessage(_) => "it speaks in the clear, or no TLS 1.3".into(),
        Error::PeerIncompatible(_) => "it does not speak TLS 1.3".into(),
        Error::NoApplicationProtocol | Error::AlertReceived(AlertDescription::NoApplicationProtocol) => {
            "it speaks another protocol; gRPC and REST have a port each, usually 7400 and 7480".into()
        }
        other => by_the_other(error).map_or_else(|| other.to_string(), |why| format!("it refuses us: {why}")),
    }
}

/// Why the other side has refused our certificate, if it has.
pub(crate) fn by_the_other(error: &io::Error) -> Option<&'static str> {
    let Error::AlertReceived(alert) = tls_error(error)? else { return None };
    Some(match alert {
        AlertDescription::CertificateExpired => {
            "it has expired or is not valid yet; renew tls.cert, or set the clock right, here or there"
        }
        AlertDescription::UnknownCA => {
            "it is signed by no CA that is trusted there; see tls.ca there and tls.cert here"
        }
        AlertDescription::CertificateRequired => "none was shown",
        AlertDescription::BadCertificate
        | AlertDescription::UnsupportedCertificate
        | AlertDescription::CertificateUnknown
        | AlertDescription::DecryptError
        | AlertDescription::AccessDenied => "it is not accepted there; the log there says why",
        _ => return None,
    })
}

fn tls_error(error: &io::Error) -> Option<&Error> {
    error.get_ref()?.downcast_ref()
}

fn of_certificate(error: &CertificateError) -> String {
    let clock = || format!("this machine's clock says {}", moment(SystemTime::now()));
    match error {
        CertificateError::Expired => format!("its certificate has expired; {}", clock()),
        CertificateError::ExpiredContext { not_after, .. } => {
            format!("its certificate has expired at {}; {}", of_unix(*not_after), clock())
        }
        CertificateError::NotValidYet => {
            format!("its certificate is not valid yet; {}, which may be wrong", clock())
        }
        CertificateError::NotValidYetContext { not_before, .. } => {
            format!("its certificate is valid from {} on; {}, which may be wrong", of_unix(*not_before), clock())
        }
        // CAs of one cluster have the same name: then only the signature tells them apart.
        CertificateError::UnknownIssuer | CertificateError::BadSignature => {
            "its certificate is signed by no CA that is trusted here (tls.ca)".into()
        }
        CertificateError::NotValidForName => "its certificate does not name this host".into(),
        CertificateError::NotValidForNameContext { expected, presented } => {
            format!("its certificate does not name {}, but {}", expected.to_str(), presented.join(", "))
        }
        other => format!("its certificate is no good: {other}"),
    }
}

fn of_unix(time: UnixTime) -> String {
    moment(SystemTime::UNIX_EPOCH + Duration::from_secs(time.as_secs()))
}

// === impl LogLimiter ===

impl LogLimiter {
    pub(crate) fn every(again: Duration) -> LogLimiter {
        LogLimiter { said: Mutex::default(), again }
    }

    /// Logs this sentence, unless that was done a moment ago.
    pub(crate) fn say(&self, sentence: &str) {
        let now = Instant::now();
        let mut said = self.said.lock();
        if said.get(sentence).is_some_and(|at| now.duration_since(*at) < self.again) {
            return;
        }
        said.retain(|_, at| now.duration_since(*at) < self.again);
        if said.len() < REMEMBERED {
            said.insert(sentence.to_owned(), now);
            tracing::warn!("{sentence}");
        }
    }
}
