//! Creates a cluster's CA and issues process certificates, either with a new key or from a certificate signing request.

use std::slice;
use std::time::{Duration, SystemTime};

use rcgen::string::Ia5String;
use rcgen::{
    BasicConstraints, CertificateParams, CertificateSigningRequestParams, DistinguishedName, DnType,
    ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, KeyUsagePurpose, SanType,
};
use rustls::pki_types::CertificateSigningRequestDer;

use crate::certificate::{AuthenticatedPeer, Certificate, ParseCertificateError};
use crate::identity::{Identity, ParseIdentityError, Role, is_valid_name};
use crate::material::{root_store, verify_chain};

/// Certificates are backdated by this amount to tolerate clock skew.
const BACKDATE: Duration = Duration::from_secs(3_600);
/// A CA's URI is this scheme plus the cluster name. A process's URI adds its role and name.
const SCHEME: &str = "dnc://";
/// Precedes the cluster name in a CA's common name, which is the only name that Helm's CA function can set.
const CA_NAME_PREFIX: &str = "dnc CA of ";

/// A CA with its key.
pub struct Authority {
    cluster: String,
    issuer: Issuer<'static, KeyPair>,
    certificate: Certificate,
    pem: String,
}

/// A certificate and its key, in PEM form.
pub struct IssuedCertificate {
    /// The X.509 certificate, without its CA.
    pub cert: String,
    pub key: String,
}

/// A locally generated private key, which never leaves this process, and its certificate signing request.
pub struct SigningRequest {
    key: KeyPair,
    csr: Vec<u8>,
}

/// The process that a certificate is issued to.
#[derive(Clone, Copy, Debug)]
pub struct CertificateHolder<'a> {
    pub role: Role,
    /// The process's name, for display and logs.
    pub name: &'a str,
    /// The host names and IP addresses at which the process is reached.
    pub hosts: &'a [String],
}

/// An error loading a CA or issuing a certificate.
#[derive(Debug, thiserror::Error)]
pub enum IssueError {
    #[error("invalid name {0:?}: must be 1 to 64 letters, digits, '-', '_' or '.'")]
    InvalidName(String),
    /// No host was given, so peers could not verify the process.
    #[error("a {0} certificate needs the host names or IP addresses at which the process is reached")]
    NoHost(Role),
    #[error("{0:?} is not a host name or IP address")]
    InvalidHost(String),
    #[error("failed to read the CA certificate")]
    InvalidCa(#[from] ParseCertificateError),
    #[error("this is not a CA certificate created by `dnc cert ca` or the Helm chart")]
    NotClusterCa,
    /// The key does not match the CA certificate, so its signatures could not be verified.
    #[error("the CA key does not match the CA certificate")]
    KeyMismatch,
    /// The signing request is malformed or not signed by its own key.
    #[error("invalid certificate signing request")]
    InvalidCsr(#[source] rcgen::Error),
    /// The key cannot be parsed, or a name cannot be encoded in a certificate.
    #[error("failed to create the certificate")]
    Generate(#[from] rcgen::Error),
}

impl From<ParseIdentityError> for IssueError {
    fn from(ParseIdentityError(text): ParseIdentityError) -> Self {
        IssueError::InvalidName(text)
    }
}

// === impl Authority ===

impl Authority {
    /// Creates a self-signed CA for `cluster`, and also returns its certificate and key.
    pub fn new(cluster: &str, validity: Duration) -> Result<(Authority, IssuedCertificate), IssueError> {
        let key = generate_key()?;
        let mut params = ca_params(cluster)?;
        let now = SystemTime::now();
        (params.not_before, params.not_after) = ((now - BACKDATE).into(), (now + validity).into());
        let issued = IssuedCertificate { cert: params.self_signed(&key)?.pem(), key: key.serialize_pem() };
        Ok((Authority::open(&issued.cert, &issued.key)?, issued))
    }

    /// Loads an existing CA from its PEM certificate and key.
    pub fn open(cert: &str, key: &str) -> Result<Authority, IssueError> {
        let certificate = Certificate::parse_pem(cert.as_bytes())?.remove(0);
        let by_subject = || certificate.subject.strip_prefix("CN=")?.strip_prefix(CA_NAME_PREFIX);
        let cluster = certificate.uris.iter().find_map(|uri| uri.strip_prefix(SCHEME)).or_else(by_subject);
        let cluster = cluster.filter(|name| is_valid_name(name)).ok_or(IssueError::NotClusterCa)?.to_owned();
        let key = KeyPair::from_pem(key)?;
        if certificate.public_key()? != key.public_key_raw() {
            return Err(IssueError::KeyMismatch);
        }
        // Copy the issuer name from the certificate, because verifiers treat differently encoded names as different.
        let issuer = Issuer::from_ca_cert_der(certificate.der(), key)?;
        Ok(Authority { cluster, issuer, certificate, pem: cert.to_owned() })
    }

    /// The name of the CA's cluster.
    pub fn cluster(&self) -> &str {
        &self.cluster
    }

    /// The CA certificate in PEM format.
    pub fn pem(&self) -> &str {
        &self.pem
    }

    /// Whether this CA signed the peer's certificate.
    pub fn has_issued(&self, peer: &AuthenticatedPeer) -> bool {
        let is_signed = |roots| verify_chain(slice::from_ref(peer.der()), &roots, SystemTime::now()).is_ok();
        root_store(slice::from_ref(&self.certificate)).is_ok_and(is_signed)
    }

    /// Generates a key and issues a certificate for a process that is reached at `hosts`.
    pub fn issue(
        &self,
        role: Role,
        name: &str,
        hosts: &[String],
        validity: Duration,
    ) -> Result<IssuedCertificate, IssueError> {
        let now = SystemTime::now();
        self.issue_between(role, name, hosts, now - BACKDATE, now + validity)
    }

    /// Like [`Self::issue`], with an explicit validity period.
    pub(crate) fn issue_between(
        &self,
        role: Role,
        name: &str,
        hosts: &[String],
        not_before: SystemTime,
        not_after: SystemTime,
    ) -> Result<IssuedCertificate, IssueError> {
        let params = self.process_params(CertificateHolder { role, name, hosts }, not_before, not_after)?;
        let key = generate_key()?;
        Ok(IssuedCertificate { cert: params.signed_by(&key, &self.issuer)?.pem(), key: key.serialize_pem() })
    }

    /// Issues a PEM certificate for a process that has its own key. Only the public key is taken from `csr`.
    pub fn sign_csr(
        &self,
        csr: &[u8],
        holder: CertificateHolder<'_>,
        validity: Duration,
    ) -> Result<String, IssueError> {
        let request = CertificateSigningRequestParams::from_der(&CertificateSigningRequestDer::from(csr));
        let key = request.map_err(IssueError::InvalidCsr)?.public_key;
        let now = SystemTime::now();
        Ok(self.process_params(holder, now - BACKDATE, now + validity)?.signed_by(&key, &self.issuer)?.pem())
    }

    /// Builds the parameters of a process certificate.
    fn process_params(
        &self,
        CertificateHolder { role, name, hosts }: CertificateHolder<'_>,
        not_before: SystemTime,
        not_after: SystemTime,
    ) -> Result<CertificateParams, IssueError> {
        if hosts.is_empty() && role != Role::Operator {
            return Err(IssueError::NoHost(role));
        }
        let identity = format!("{SCHEME}{}/{role}/{name}", self.cluster).parse::<Identity>()?;
        let uri = Ia5String::try_from(identity.to_string())?;
        let mut names = vec![SanType::URI(uri)];
        for host in hosts {
            let host_params =
                CertificateParams::new([host.clone()]).map_err(|_| IssueError::InvalidHost(host.clone()))?;
            names.extend(host_params.subject_alt_names);
        }
        let mut params = CertificateParams::default();
        (params.not_before, params.not_after) = (not_before.into(), not_after.into());
        params.subject_alt_names = names;
        params.distinguished_name = common_name(&format!("{role} {name}"));
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        // Every process acts as both a TLS client and a TLS server.
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        params.use_authority_key_identifier_extension = true;
        Ok(params)
    }
}

// === impl SigningRequest ===

impl SigningRequest {
    /// Generates a key and its signing request.
    pub fn new() -> Result<SigningRequest, IssueError> {
        let key = generate_key()?;
        let csr = CertificateParams::default().serialize_request(&key)?;
        Ok(SigningRequest { key, csr: csr.der().to_vec() })
    }

    /// The DER-encoded PKCS #10 request to send to the issuer.
    pub fn csr(&self) -> &[u8] {
        &self.csr
    }

    /// Pairs the private key with the certificate that was issued for it.
    pub fn with_certificate(self, cert: String) -> IssuedCertificate {
        IssuedCertificate { cert, key: self.key.serialize_pem() }
    }
}

// === impl IssuedCertificate ===

impl IssuedCertificate {
    /// Concatenates the certificate and key, as [`crate::CertificateSource::issued`] expects.
    pub fn pem(&self) -> String {
        format!("{}{}", self.cert, self.key)
    }
}

/// Builds the parameters of a CA certificate, except for its validity period.
fn ca_params(cluster: &str) -> Result<CertificateParams, IssueError> {
    if !is_valid_name(cluster) {
        return Err(IssueError::InvalidName(cluster.to_owned()));
    }
    let mut params = CertificateParams::default();
    params.subject_alt_names = vec![SanType::URI(Ia5String::try_from(format!("{SCHEME}{cluster}"))?)];
    params.distinguished_name = common_name(&format!("{CA_NAME_PREFIX}{cluster}"));
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    Ok(params)
}

fn common_name(name: &str) -> DistinguishedName {
    let mut names = DistinguishedName::new();
    names.push(DnType::CommonName, name);
    names
}

/// `ring` has assembly for P-256, but not for rcgen's default curve, whose signature would dominate a TLS handshake.
pub(crate) fn generate_key() -> Result<KeyPair, rcgen::Error> {
    KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)
}
