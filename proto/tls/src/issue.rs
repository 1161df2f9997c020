//! Makes certificates: a CA for a cluster, and with it one for each process, whose key it makes too or never sees.

use std::slice;
use std::time::{Duration, SystemTime};

use rcgen::string::Ia5String;
use rcgen::{
    BasicConstraints, CertificateParams, CertificateSigningRequestParams, DistinguishedName, DnType,
    ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, KeyUsagePurpose, SanType,
};
use rustls::pki_types::CertificateSigningRequestDer;

use crate::certificate::{Certificate, Peer, UnreadableCertificate};
use crate::identity::{BadIdentity, Identity, Role, is_name};
use crate::material::{check_signed, roots};

/// Certificates are valid from a little before they are made: clocks differ.
const BEFORE: Duration = Duration::from_secs(3_600);
/// A CA names its cluster like this, and processes a role and a name behind it.
const SCHEME: &str = "dnc://";
/// The subject of a CA's certificate, before the cluster's name. Helm's function for CAs can write nothing but this.
const CA_OF: &str = "dnc CA of ";

/// A CA with its key.
pub struct Authority {
    cluster: String,
    issuer: Issuer<'static, KeyPair>,
    certificate: Certificate,
    pem: String,
}

/// A certificate and its key, in PEM form.
pub struct Issued {
    /// The certificate.
    pub cert: String,
    /// The private key.
    pub key: String,
}

/// A key that was made here and never leaves this process, and the request to have it certified.
pub struct Request {
    key: KeyPair,
    csr: Vec<u8>,
}

/// Whom a certificate is for.
#[derive(Clone, Copy, Debug)]
pub struct Holder<'a> {
    /// What the process is for.
    pub role: Role,
    /// Its name, for people and logs.
    pub name: &'a str,
    /// The host names and addresses at which it is reached.
    pub hosts: &'a [String],
}

/// Why there is no certificate.
#[derive(Debug, thiserror::Error)]
pub enum IssueError {
    /// Not a name.
    #[error("invalid name {0:?}: must be 1 to 64 letters, digits, '-', '_' or '.'")]
    Name(String),
    /// Without one nobody could hold the process against its certificate.
    #[error("a {0} certificate needs the host names or IP addresses at which the process is reached")]
    NoHost(Role),
    /// Not a host.
    #[error("{0:?} is not a host name or IP address")]
    Host(String),
    /// The certificate of the CA cannot be read.
    #[error("failed to read the CA certificate")]
    Unreadable(#[from] UnreadableCertificate),
    /// The certificate is not of a CA that was made for a cluster.
    #[error("this is not a CA certificate created by `dnc cert ca` or the Helm chart")]
    NotOurs,
    /// What it would sign nobody could hold against its certificate.
    #[error("the CA key does not match the CA certificate")]
    OtherKey,
    /// Not a request for a certificate, or not signed by the key that it is for.
    #[error("invalid certificate signing request")]
    Request(#[source] rcgen::Error),
    /// The key cannot be read, or a name cannot stand in a certificate.
    #[error("failed to create the certificate")]
    Make(#[from] rcgen::Error),
}

impl From<BadIdentity> for IssueError {
    fn from(BadIdentity(text): BadIdentity) -> Self {
        IssueError::Name(text)
    }
}

// === impl Authority ===

impl Authority {
    /// Makes a CA for a cluster of this name.
    pub fn new(cluster: &str, valid: Duration) -> Result<(Authority, Issued), IssueError> {
        let key = KeyPair::generate()?;
        let mut params = of_authority(cluster)?;
        let now = SystemTime::now();
        (params.not_before, params.not_after) = ((now - BEFORE).into(), (now + valid).into());
        let issued = Issued { cert: params.self_signed(&key)?.pem(), key: key.serialize_pem() };
        Ok((Authority::open(&issued.cert, &issued.key)?, issued))
    }

    /// Takes up one that was made before.
    pub fn open(cert: &str, key: &str) -> Result<Authority, IssueError> {
        let certificate = Certificate::read_all(cert.as_bytes())?.remove(0);
        let by_subject = || certificate.subject.strip_prefix("CN=")?.strip_prefix(CA_OF);
        let cluster = certificate.uris.iter().find_map(|uri| uri.strip_prefix(SCHEME)).or_else(by_subject);
        let cluster = cluster.filter(|name| is_name(name)).ok_or(IssueError::NotOurs)?.to_owned();
        let key = KeyPair::from_pem(key)?;
        if certificate.public_key()? != key.public_key_raw() {
            return Err(IssueError::OtherKey);
        }
        // As it is written there: names that are the same but for their form are two names to whoever verifies.
        let issuer = Issuer::from_ca_cert_der(certificate.der(), key)?;
        Ok(Authority { cluster, issuer, certificate, pem: cert.to_owned() })
    }

    /// The name of its cluster.
    pub fn cluster(&self) -> &str {
        &self.cluster
    }

    /// Its certificate, in PEM form.
    pub fn pem(&self) -> &str {
        &self.pem
    }

    /// Whether it has signed the certificate that a peer shows.
    pub fn has_issued(&self, peer: &Peer) -> bool {
        let is_signed = |roots| check_signed(slice::from_ref(peer.der()), &roots, SystemTime::now()).is_ok();
        roots(slice::from_ref(&self.certificate)).is_ok_and(is_signed)
    }

    /// Makes a certificate, and its key, for a process that is reached at these hosts.
    pub fn issue(&self, role: Role, name: &str, hosts: &[String], valid: Duration) -> Result<Issued, IssueError> {
        let now = SystemTime::now();
        self.issue_between(role, name, hosts, now - BEFORE, now + valid)
    }

    /// The same, valid from one moment to another.
    pub(crate) fn issue_between(
        &self,
        role: Role,
        name: &str,
        hosts: &[String],
        not_before: SystemTime,
        not_after: SystemTime,
    ) -> Result<Issued, IssueError> {
        let params = self.of_process(Holder { role, name, hosts }, not_before, not_after)?;
        let key = KeyPair::generate()?;
        Ok(Issued { cert: params.signed_by(&key, &self.issuer)?.pem(), key: key.serialize_pem() })
    }

    /// Makes a certificate, in PEM form, for a process that has its key already. Of its request nothing but the key counts.
    pub fn certify(&self, csr: &[u8], holder: Holder<'_>, valid: Duration) -> Result<String, IssueError> {
        let request = CertificateSigningRequestParams::from_der(&CertificateSigningRequestDer::from(csr));
        let key = request.map_err(IssueError::Request)?.public_key;
        let now = SystemTime::now();
        Ok(self.of_process(holder, now - BEFORE, now + valid)?.signed_by(&key, &self.issuer)?.pem())
    }

    /// What the certificate of a process says.
    fn of_process(
        &self,
        Holder { role, name, hosts }: Holder<'_>,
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
            let named = CertificateParams::new([host.clone()]).map_err(|_| IssueError::Host(host.clone()))?;
            names.extend(named.subject_alt_names);
        }
        let mut params = CertificateParams::default();
        (params.not_before, params.not_after) = (not_before.into(), not_after.into());
        params.subject_alt_names = names;
        params.distinguished_name = common_name(&format!("{role} {name}"));
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        // All processes both open connections and take them in.
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        params.use_authority_key_identifier_extension = true;
        Ok(params)
    }
}

// === impl Request ===

impl Request {
    /// Makes a key.
    pub fn new() -> Result<Request, IssueError> {
        let key = KeyPair::generate()?;
        let csr = CertificateParams::default().serialize_request(&key)?;
        Ok(Request { key, csr: csr.der().to_vec() })
    }

    /// What whoever issues the certificate gets to see: a certificate signing request (PKCS #10).
    pub fn csr(&self) -> &[u8] {
        &self.csr
    }

    /// The key, with the certificate that was issued for it.
    pub fn answered(self, cert: String) -> Issued {
        Issued { cert, key: self.key.serialize_pem() }
    }
}

// === impl Issued ===

impl Issued {
    /// Both in one text, as [`Source::issued`](crate::Source::issued) takes them.
    pub fn pem(&self) -> String {
        format!("{}{}", self.cert, self.key)
    }
}

/// What a CA's certificate says, but for its times.
fn of_authority(cluster: &str) -> Result<CertificateParams, IssueError> {
    if !is_name(cluster) {
        return Err(IssueError::Name(cluster.to_owned()));
    }
    let mut params = CertificateParams::default();
    params.subject_alt_names = vec![SanType::URI(Ia5String::try_from(format!("{SCHEME}{cluster}"))?)];
    params.distinguished_name = common_name(&format!("{CA_OF}{cluster}"));
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    Ok(params)
}

fn common_name(name: &str) -> DistinguishedName {
    let mut names = DistinguishedName::new();
    names.push(DnType::CommonName, name);
    names
}
