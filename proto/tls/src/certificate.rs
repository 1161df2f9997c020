//! What is read from a certificate: whom and which hosts it names, and from when to when it is good.

use std::fmt;
use std::net::{Ipv4Addr, Ipv6Addr};
use std::time::SystemTime;

use jiff::Timestamp;
use rustls::client::verify_server_name;
use rustls::pki_types::pem::{self, PemObject};
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::server::ParsedCertificate;
use x509_cert::der::Decode;
use x509_cert::ext::pkix::SubjectAltName;
use x509_cert::ext::pkix::name::GeneralName;

use crate::identity::Identity;

/// A certificate, read.
#[derive(Clone, PartialEq, Eq)]
pub struct Certificate {
    der: CertificateDer<'static>,
    /// Whom it is issued to, as certificates have it.
    pub subject: String,
    /// The URIs that it names.
    pub uris: Vec<String>,
    /// The hosts that it names: DNS names and addresses.
    pub hosts: Vec<String>,
    /// It is good from here on.
    pub not_before: SystemTime,
    /// It is no good any more from here on.
    pub not_after: SystemTime,
}

/// Who is at the other end of a connection, by its certificate.
#[derive(Clone, Debug)]
pub struct Peer {
    /// Who it is.
    pub identity: Identity,
    certificate: Certificate,
}

/// Bytes that are no certificate.
#[derive(Debug, thiserror::Error)]
pub enum UnreadableCertificate {
    /// Not PEM, or not a certificate in it.
    #[error("not a certificate in PEM format")]
    Pem(#[source] pem::Error),
    /// Not X.509.
    #[error("not an X.509 certificate")]
    X509(#[source] x509_cert::der::Error),
    /// There is none.
    #[error("no certificate found")]
    None,
}

/// A moment as people read it.
pub(crate) fn moment(time: SystemTime) -> String {
    Timestamp::try_from(time).map_or_else(|_| "(invalid time)".into(), |time| time.strftime("%F %T UTC").to_string())
}

/// The host of a `host:port`.
pub fn host(address: &str) -> &str {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    host.trim_start_matches('[').trim_end_matches(']')
}

// === impl Certificate ===

impl Certificate {
    /// Reads one.
    pub fn read(der: CertificateDer<'static>) -> Result<Certificate, UnreadableCertificate> {
        let parsed = x509_cert::Certificate::from_der(&der).map_err(UnreadableCertificate::X509)?;
        let content = parsed.tbs_certificate();
        let names = content.get_extension::<SubjectAltName>().map_err(UnreadableCertificate::X509)?;
        let (mut uris, mut hosts) = (Vec::new(), Vec::new());
        for name in names.map(|(_, names)| names.0).unwrap_or_default() {
            match name {
                GeneralName::UniformResourceIdentifier(uri) => uris.push(uri.to_string()),
                GeneralName::DnsName(host) => hosts.push(host.to_string()),
                GeneralName::IpAddress(bytes) => hosts.extend(ip(bytes.as_bytes())),
                _ => {}
            }
        }
        Ok(Certificate {
            subject: content.subject().to_string(),
            uris,
            hosts,
            not_before: content.validity().not_before.to_system_time(),
            not_after: content.validity().not_after.to_system_time(),
            der,
        })
    }

    /// Reads all of a PEM file; there is at least one.
    pub fn read_all(text: &[u8]) -> Result<Vec<Certificate>, UnreadableCertificate> {
        let all = CertificateDer::pem_slice_iter(text)
            .map(|der| Certificate::read(der.map_err(UnreadableCertificate::Pem)?))
            .collect::<Result<Vec<_>, _>>()?;
        if all.is_empty() { Err(UnreadableCertificate::None) } else { Ok(all) }
    }

    /// The process that it names, if it names one.
    pub fn identity(&self) -> Option<Identity> {
        self.uris.iter().find_map(|uri| uri.parse().ok())
    }

    /// Whether it names the host of this `host:port`.
    pub fn names(&self, address: &str) -> bool {
        let (Ok(name), Ok(parsed)) = (ServerName::try_from(host(address)), ParsedCertificate::try_from(&self.der))
        else {
            return false;
        };
        verify_server_name(&parsed, &name).is_ok()
    }

    /// The key that it is for.
    #[cfg(feature = "issue")]
    pub(crate) fn public_key(&self) -> Result<Vec<u8>, UnreadableCertificate> {
        let parsed = x509_cert::Certificate::from_der(&self.der).map_err(UnreadableCertificate::X509)?;
        Ok(parsed.tbs_certificate().subject_public_key_info().subject_public_key.raw_bytes().to_vec())
    }

    /// Its bytes.
    pub(crate) fn der(&self) -> &CertificateDer<'static> {
        &self.der
    }
}

fn ip(bytes: &[u8]) -> Option<String> {
    let v4 = || <[u8; 4]>::try_from(bytes).ok().map(|bytes| Ipv4Addr::from(bytes).to_string());
    v4().or_else(|| <[u8; 16]>::try_from(bytes).ok().map(|bytes| Ipv6Addr::from(bytes).to_string()))
}

impl fmt::Display for Certificate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let named = self.uris.first().unwrap_or(&self.subject);
        write!(f, "{named}, valid until {}", moment(self.not_after))
    }
}

impl fmt::Debug for Certificate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Certificate({self})")
    }
}

// === impl Peer ===

impl Peer {
    /// Who shows this certificate, if it names a process.
    pub(crate) fn of(certificate: Certificate) -> Option<Peer> {
        Some(Peer { identity: certificate.identity()?, certificate })
    }

    /// The bytes of its certificate.
    #[cfg(feature = "issue")]
    pub(crate) fn der(&self) -> &CertificateDer<'static> {
        self.certificate.der()
    }

    /// When its certificate ends.
    pub(crate) fn ends(&self) -> SystemTime {
        self.certificate.not_after
    }

    /// The hosts that its certificate names.
    pub fn hosts(&self) -> &[String] {
        &self.certificate.hosts
    }

    /// Whether it is the process that is reached at this `host:port`, as far as its certificate can tell: it names that host.
    pub fn is_at(&self, address: &str) -> bool {
        self.certificate.names(address)
    }
}
