//! The files that say who a process is and whom it trusts.

use std::io;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::certificate::UnreadableCertificate;
use crate::identity::{Identity, Role};

/// Where a process's certificate is, in PEM form: all of these, or none and nothing is encrypted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Files {
    /// Its certificate, and those between it and the CA.
    pub cert: PathBuf,
    /// The private key of the certificate.
    pub key: PathBuf,
    /// The certificates of the CAs that are trusted: of one, and of two while one is changed for another.
    pub ca: PathBuf,
}

/// What is in them.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Contents {
    pub(crate) cert: Vec<u8>,
    pub(crate) key: Vec<u8>,
    pub(crate) ca: Vec<u8>,
}

/// Why the files make no identity.
#[derive(Debug, thiserror::Error)]
pub enum LoadError {
    /// Some are given and others not.
    #[error("tls.{0} is missing: set all of tls.cert, tls.key and tls.ca, or none of them")]
    Missing(&'static str),
    /// A file cannot be read.
    #[error("failed to read {}", .0.display())]
    Read(PathBuf, #[source] io::Error),
    /// A file that should hold certificates does not.
    #[error("failed to read the certificates in tls.{0}")]
    Certificate(&'static str, #[source] UnreadableCertificate),
    /// There is no key in the file of the key.
    #[error("tls.key contains no private key in PEM format")]
    Key(#[source] rustls::pki_types::pem::Error),
    /// The certificate names no process.
    #[error(
        "tls.cert does not identify a cluster process: it needs a URI such as dnc://<cluster>/{}/<name>, which \
         `dnc cert issue` adds", .0.word()
    )]
    NamesNobody(Role),
    /// It names a process of another kind.
    #[error("tls.cert identifies {0}, but this process is a {role}", role = .1.word())]
    WrongRole(Identity, Role),
    /// It is signed by nobody who is trusted.
    #[error("tls.cert is not signed by any CA in tls.ca, so peers would not trust this process")]
    ForeignCa(#[source] rustls::Error),
    /// The parts do not make a whole: the key is another certificate's, say.
    #[error("tls.cert, tls.key and tls.ca do not match")]
    Unfit(#[source] rustls::Error),
    /// The CAs cannot be trusted.
    #[error("tls.ca contains no usable CA certificate")]
    Authorities(#[source] rustls::server::VerifierBuilderError),
}

// === impl Files ===

impl Files {
    /// Whether none are given; an error if only some are.
    pub(crate) fn are_none(&self) -> Result<bool, LoadError> {
        let all = [("cert", &self.cert), ("key", &self.key), ("ca", &self.ca)];
        let mut missing = all.iter().filter(|(_, path)| path.as_os_str().is_empty());
        match (missing.clone().count(), missing.next()) {
            (0 | 3, first) => Ok(first.is_some()),
            (_, Some((name, _))) => Err(LoadError::Missing(name)),
            (_, None) => Ok(false),
        }
    }

    /// Reads all of them. Blocks.
    pub(crate) fn read(&self) -> Result<Contents, LoadError> {
        Ok(Contents { cert: read(&self.cert)?, key: read(&self.key)?, ca: read(&self.ca)? })
    }
}

pub(crate) fn read(path: &Path) -> Result<Vec<u8>, LoadError> {
    std::fs::read(path).map_err(|why| LoadError::Read(path.to_owned(), why))
}
