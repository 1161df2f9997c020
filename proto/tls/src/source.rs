//! The source of a process's certificate and key: files, or an issuer at runtime.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::SystemTime;

use arc_swap::ArcSwap;
use rustls::client::verify_server_name;
use rustls::pki_types::ServerName;
use rustls::server::ParsedCertificate;

use crate::certificate::Certificate;
use crate::files::{LoadError, PemContents, PemFiles, read};

/// Provides the certificate, key and CAs of a process. Clones share an issued certificate.
#[derive(Clone)]
pub struct CertificateSource(SourceKind);

#[derive(Clone)]
enum SourceKind {
    Files(PemFiles),
    /// Also the certificate and key for clients, and the host that clients expect.
    WithPublic(PemFiles, [PathBuf; 2], Option<String>),
    /// The concatenated PEM certificate and key, and the path of the CA file.
    Issued(Arc<ArcSwap<String>>, PathBuf),
}

// === impl CertificateSource ===

impl CertificateSource {
    pub(crate) fn has_public(&self) -> bool {
        matches!(self.0, SourceKind::WithPublic(..))
    }

    pub(crate) fn is_issued(&self) -> bool {
        matches!(self.0, SourceKind::Issued(..))
    }

    /// Uses an in-memory certificate and key, concatenated in `pem`. Only the CAs are read from a file.
    pub fn issued(pem: String, ca: PathBuf) -> CertificateSource {
        CertificateSource(SourceKind::Issued(Arc::new(ArcSwap::from_pointee(pem)), ca))
    }

    /// Like `files`, but clients get a certificate from any CA, which needs no process identity. One that has expired or is not
    /// for `host` never replaces a working one.
    pub fn with_public(files: PemFiles, cert: PathBuf, key: PathBuf, host: Option<String>) -> CertificateSource {
        CertificateSource(SourceKind::WithPublic(files, [cert, key], host))
    }

    /// Fails if clients would reject the separate certificate that they get.
    pub(crate) fn check_public(&self, contents: &PemContents) -> Result<(), LoadError> {
        let (SourceKind::WithPublic(_, [path, _], host), Some([pem, _])) = (&self.0, &contents.public) else {
            return Ok(());
        };
        let chain = Certificate::parse_pem(pem).map_err(|error| LoadError::Certificate("cert", error))?;
        let is_for = |host: &str| {
            let parsed = ParsedCertificate::try_from(chain[0].der()).ok().zip(ServerName::try_from(host).ok());
            parsed.is_some_and(|(certificate, name)| verify_server_name(&certificate, &name).is_ok())
        };
        let problem = match host {
            _ if chain[0].not_after < SystemTime::now() => "has expired".into(),
            _ if chain[0].not_before > SystemTime::now() => "is not valid yet".into(),
            Some(host) if !is_for(host) => format!("is not for {host}"),
            _ => return Ok(()),
        };
        Err(LoadError::Unusable(path.clone(), problem))
    }

    /// Replaces an issued certificate and key, which take effect within seconds. Does nothing for a file source.
    pub fn replace(&self, pem: String) {
        if let SourceKind::Issued(issued, _) = &self.0 {
            issued.store(Arc::new(pem));
        }
    }

    /// Whether no certificate is configured. Fails if the configuration is incomplete.
    pub(crate) fn is_unset(&self) -> Result<bool, LoadError> {
        match &self.0 {
            SourceKind::Files(files) | SourceKind::WithPublic(files, ..) => files.is_unset(),
            SourceKind::Issued(..) => Ok(false),
        }
    }

    /// Reads the certificate, key and CAs. Does blocking I/O.
    pub(crate) fn read(&self) -> Result<PemContents, LoadError> {
        match &self.0 {
            SourceKind::Files(files) => files.read(),
            SourceKind::WithPublic(files, [cert, key], _) => {
                Ok(PemContents { public: Some([read(cert)?, read(key)?]), ..files.read()? })
            }
            SourceKind::Issued(issued, ca) => {
                let cert_and_key = issued.load().as_bytes().to_vec();
                Ok(PemContents { cert: cert_and_key.clone(), key: cert_and_key, ca: read(ca)?, public: None })
            }
        }
    }
}

impl From<PemFiles> for CertificateSource {
    fn from(files: PemFiles) -> CertificateSource {
        CertificateSource(SourceKind::Files(files))
    }
}
