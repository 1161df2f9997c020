//! Parses the identity, host names and validity period of X.509 certificates.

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

/// A parsed X.509 certificate.
#[derive(Clone, PartialEq, Eq)]
pub struct Certificate {
    der: CertificateDer<'static>,
    /// The subject's distinguished name.
    pub subject: String,
    /// The URIs among the subject alternative names.
    pub uris: Vec<String>,
    /// The DNS names and IP addresses among the subject alternative names.
    pub hosts: Vec<String>,
    /// The start of the validity period.
    pub not_before: SystemTime,
    /// The end of the validity period.
    pub not_after: SystemTime,
}

/// The process at the other end of a connection, as identified by its certificate.
#[derive(Clone, Debug)]
pub struct AuthenticatedPeer {
    /// The peer's cluster, role and name.
    pub identity: Identity,
    certificate: Certificate,
}

#[derive(Debug, thiserror::Error)]
pub enum ParseCertificateError {
    #[error("not a certificate in PEM format")]
    Pem(#[source] pem::Error),
    #[error("not an X.509 certificate")]
    X509(#[source] x509_cert::der::Error),
    #[error("no certificate found")]
    None,
}

/// Formats a time in UTC for messages.
pub(crate) fn format_time(time: SystemTime) -> String {
    Timestamp::try_from(time).map_or_else(|_| "(invalid time)".into(), |time| time.strftime("%F %T UTC").to_string())
}

/// Returns the host part of a `host:port`, without IPv6 brackets.
pub fn host(address: &str) -> &str {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    host.trim_start_matches('[').trim_end_matches(']')
}

// === impl Certificate ===

impl Certificate {
    /// Parses a DER-encoded certificate.
    pub fn from_der(der: CertificateDer<'static>) -> Result<Certificate, ParseCertificateError> {
        let parsed = x509_cert::Certificate::from_der(&der).map_err(ParseCertificateError::X509)?;
        let content = parsed.tbs_certificate();
        let names = content.get_extension::<SubjectAltName>().map_err(ParseCertificateError::X509)?;
        let (mut uris, mut hosts) = (Vec::new(), Vec::new());
        for name in names.map(|(_, names)| names.0).unwrap_or_default() {
            match name {
                GeneralName::UniformResourceIdentifier(uri) => uris.push(uri.to_string()),
                GeneralName::DnsName(host) => hosts.push(host.to_string()),
                GeneralName::IpAddress(bytes) => hosts.extend(format_ip(bytes.as_bytes())),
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

    /// Parses all certificates in PEM text. Fails if there are none.
    pub fn parse_pem(text: &[u8]) -> Result<Vec<Certificate>, ParseCertificateError> {
        let all = CertificateDer::pem_slice_iter(text)
            .map(|der| Certificate::from_der(der.map_err(ParseCertificateError::Pem)?))
            .collect::<Result<Vec<_>, _>>()?;
        if all.is_empty() { Err(ParseCertificateError::None) } else { Ok(all) }
    }

    /// Returns the process identity in the certificate's URIs, if there is one.
    pub fn identity(&self) -> Option<Identity> {
        self.uris.iter().find_map(|uri| uri.parse().ok())
    }

    /// Whether the certificate is valid for the host of `address`, a `host:port`.
    pub fn matches_host(&self, address: &str) -> bool {
        let (Ok(name), Ok(parsed)) = (ServerName::try_from(host(address)), ParsedCertificate::try_from(&self.der))
        else {
            return false;
        };
        verify_server_name(&parsed, &name).is_ok()
    }

    /// Returns the subject's raw public key.
    #[cfg(feature = "issue")]
    pub(crate) fn public_key(&self) -> Result<Vec<u8>, ParseCertificateError> {
        let parsed = x509_cert::Certificate::from_der(&self.der).map_err(ParseCertificateError::X509)?;
        Ok(parsed.tbs_certificate().subject_public_key_info().subject_public_key.raw_bytes().to_vec())
    }

    pub(crate) fn der(&self) -> &CertificateDer<'static> {
        &self.der
    }
}

fn format_ip(bytes: &[u8]) -> Option<String> {
    let v4 = || <[u8; 4]>::try_from(bytes).ok().map(|bytes| Ipv4Addr::from(bytes).to_string());
    v4().or_else(|| <[u8; 16]>::try_from(bytes).ok().map(|bytes| Ipv6Addr::from(bytes).to_string()))
}

impl fmt::Display for Certificate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = self.uris.first().unwrap_or(&self.subject);
        write!(f, "{name}, valid until {}", format_time(self.not_after))
    }
}

impl fmt::Debug for Certificate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Certificate({self})")
    }
}

// === impl AuthenticatedPeer ===

impl AuthenticatedPeer {
    /// Returns `None` if the certificate contains no process identity.
    pub(crate) fn from_certificate(certificate: Certificate) -> Option<AuthenticatedPeer> {
        Some(AuthenticatedPeer { identity: certificate.identity()?, certificate })
    }

    /// The peer's certificate in DER format.
    #[cfg(feature = "issue")]
    pub(crate) fn der(&self) -> &CertificateDer<'static> {
        self.certificate.der()
    }

    /// When the peer's certificate expires.
    pub(crate) fn expires_at(&self) -> SystemTime {
        self.certificate.not_after
    }

    /// The DNS names and IP addresses in the peer's certificate.
    pub fn hosts(&self) -> &[String] {
        &self.certificate.hosts
    }

    /// Whether the peer's certificate is valid for the host of `address`, a `host:port`. The port cannot be verified.
    pub fn matches_host(&self, address: &str) -> bool {
        self.certificate.matches_host(address)
    }
}
