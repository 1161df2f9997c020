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
    #[error("the peer's certificate does not identify a cluster process")]
    NamesNobody,
    #[error("the peer's certificate identifies it as {0}, but this process belongs to cluster {1}")]
    OtherCluster(Identity, String),
    #[error("the peer's certificate identifies it as {0}, but this connection requires one of these roles: {1}")]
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
        Error::NoCertificatesPresented => "the peer presented no certificate".into(),
        Error::InvalidMessage(_) => "the peer uses plaintext, or a protocol other than TLS 1.3".into(),
        Error::PeerIncompatible(_) => "the peer does not support TLS 1.3".into(),
        Error::NoApplicationProtocol | Error::AlertReceived(AlertDescription::NoApplicationProtocol) => {
            "the peer uses another protocol; gRPC and REST have separate ports, by default 7400 and 7480".into()
        }
        other => by_the_other(error)
            .map_or_else(|| other.to_string(), |why| format!("the peer rejected this process's certificate: {why}")),
    }
}

/// Why the other side has refused our certificate, if it has.
pub(crate) fn by_the_other(error: &io::Error) -> Option<&'static str> {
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

fn of_certificate(error: &CertificateError) -> String {
    let clock = || format!("this machine's clock shows {}", moment(SystemTime::now()));
    match error {
        CertificateError::Expired => format!("the peer's certificate has expired; {}", clock()),
        CertificateError::ExpiredContext { not_after, .. } => {
            format!("the peer's certificate expired at {}; {}", of_unix(*not_after), clock())
        }
        CertificateError::NotValidYet => {
            format!("the peer's certificate is not valid yet; {}, which may be wrong", clock())
        }
        CertificateError::NotValidYetContext { not_before, .. } => {
            format!(
                "the peer's certificate is not valid until {}; {}, which may be wrong",
                of_unix(*not_before),
                clock()
            )
        }
        // CAs of one cluster have the same name: then only the signature tells them apart.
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
