//! The certificate, key and CA files of a process.

use std::io;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::certificate::ParseCertificateError;
use crate::identity::{Identity, Role};

/// The paths of a process's PEM files. Set all of them to enable TLS, or none for plaintext.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct PemFiles {
    /// The process's certificate, followed by any intermediate certificates.
    pub cert: PathBuf,
    /// The private key of the certificate.
    pub key: PathBuf,
    /// The trusted CA certificates: normally one, and two during a CA rotation.
    pub ca: PathBuf,
}

/// The contents of the 3 PEM files.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct PemContents {
    pub(crate) cert: Vec<u8>,
    pub(crate) key: Vec<u8>,
    pub(crate) ca: Vec<u8>,
    /// Another certificate and key for public ports.
    pub(crate) public: Option<[Vec<u8>; 2]>,
}

/// An error loading the TLS files.
#[derive(Debug, thiserror::Error)]
pub enum LoadError {
    /// Only some of the paths are set.
    #[error("tls.{0} is missing: set all of tls.cert, tls.key and tls.ca, or none of them")]
    Missing(&'static str),
    #[error("failed to read {}", .0.display())]
    Read(PathBuf, #[source] io::Error),
    #[error("failed to read the certificates in tls.{0}")]
    Certificate(&'static str, #[source] ParseCertificateError),
    #[error("tls.key contains no private key in PEM format")]
    Key(#[source] rustls::pki_types::pem::Error),
    #[error(
        "tls.cert does not identify a cluster process: it needs a URI such as dnc://<cluster>/{}/<name>, which \
         `dnc cert issue` adds", .0.as_str()
    )]
    NoIdentity(Role),
    #[error("tls.cert identifies {0}, but this process is a {role}", role = .1.as_str())]
    WrongRole(Identity, Role),
    #[error("tls.cert is not signed by any CA in tls.ca, so peers would not trust this process")]
    UntrustedCa(#[source] rustls::Error),
    /// The files do not match, for example because the key belongs to another certificate.
    #[error("tls.cert, tls.key and tls.ca do not match")]
    Mismatch(#[source] rustls::Error),
    #[error("the certificate in {} {}", .0.display(), .1)]
    Unusable(PathBuf, String),
    /// The CA file contains no usable trust anchor.
    #[error("tls.ca contains no usable CA certificate")]
    InvalidCa(#[source] rustls::server::VerifierBuilderError),
}

// === impl PemFiles ===

impl PemFiles {
    /// Whether no path is set. Fails if only some are.
    pub(crate) fn is_unset(&self) -> Result<bool, LoadError> {
        let all = [("cert", &self.cert), ("key", &self.key), ("ca", &self.ca)];
        let mut missing = all.iter().filter(|(_, path)| path.as_os_str().is_empty());
        match (missing.clone().count(), missing.next()) {
            (0 | 3, first) => Ok(first.is_some()),
            (_, Some((name, _))) => Err(LoadError::Missing(name)),
            (_, None) => Ok(false),
        }
    }

    /// Reads all 3 files. Does blocking I/O.
    pub(crate) fn read(&self) -> Result<PemContents, LoadError> {
        Ok(PemContents { cert: read(&self.cert)?, key: read(&self.key)?, ca: read(&self.ca)?, public: None })
    }
}

pub(crate) fn read(path: &Path) -> Result<Vec<u8>, LoadError> {
    std::fs::read(path).map_err(|error| LoadError::Read(path.to_owned(), error))
}
