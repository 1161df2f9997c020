//! The source of a process's certificate and key: files, or an issuer at runtime.

use std::path::PathBuf;
use std::sync::Arc;

use arc_swap::ArcSwap;

use crate::files::{LoadError, PemContents, PemFiles, read};

/// Provides the certificate, key and CAs of a process. Clones share an issued certificate.
#[derive(Clone)]
pub struct CertificateSource(SourceKind);

#[derive(Clone)]
enum SourceKind {
    Files(PemFiles),
    WithPublic(PemFiles, [PathBuf; 2]),
    /// The concatenated PEM certificate and key, and the path of the CA file.
    Issued(Arc<ArcSwap<String>>, PathBuf),
}

// === impl CertificateSource ===

impl CertificateSource {
    /// Uses an in-memory certificate and key, concatenated in `pem`. Only the CAs are read from a file.
    pub fn issued(pem: String, ca: PathBuf) -> CertificateSource {
        CertificateSource(SourceKind::Issued(Arc::new(ArcSwap::from_pointee(pem)), ca))
    }

    /// Like `files`, but clients get a certificate from any CA, which needs no process identity.
    pub fn with_public(files: PemFiles, cert: PathBuf, key: PathBuf) -> CertificateSource {
        CertificateSource(SourceKind::WithPublic(files, [cert, key]))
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
            SourceKind::Files(files) | SourceKind::WithPublic(files, _) => files.is_unset(),
            SourceKind::Issued(..) => Ok(false),
        }
    }

    /// Reads the certificate, key and CAs. Does blocking I/O.
    pub(crate) fn read(&self) -> Result<PemContents, LoadError> {
        match &self.0 {
            SourceKind::Files(files) => files.read(),
            SourceKind::WithPublic(files, [cert, key]) => {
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
