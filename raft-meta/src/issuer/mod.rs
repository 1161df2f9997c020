//! The cluster's built-in CA, run by meta voters. A process presents a join token to get its first certificate, and its
//! current certificate to renew it.
//!
//! All state is in files that are read for each request, so they can change without a restart, and a voter issues
//! certificates without its peers. [`tokens`] parses the join tokens, and [`service`] is the gRPC API.

mod service;
mod tokens;

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use dnc_tls::Role;
use dnc_tls::issue::{Authority, CertificateHolder, IssueError, IssuedCertificate};

pub(crate) use self::service::IssuerService;
use self::tokens::JoinTokens;
pub use self::tokens::ParseTokenError;

/// The files of a CA created by `dnc cert ca`, and the lifetime of its certificates.
#[derive(Clone, Debug)]
pub struct Issuer {
    /// The path of the CA's certificate file.
    pub cert: PathBuf,
    /// The CA's private key.
    pub key: PathBuf,
    /// The join token file, with a role and a secret on each line. If the path is empty, no process can join.
    pub join_tokens: PathBuf,
    /// The lifetime of issued certificates.
    pub validity: Duration,
}

/// Why a certificate could not be issued.
#[derive(Debug, thiserror::Error)]
pub enum IssuerError {
    #[error("failed to read {}", .0.display())]
    Read(PathBuf, #[source] io::Error),
    #[error("failed to issue a certificate with the CA in tls.issuer_cert and tls.issuer_key")]
    Issue(#[from] IssueError),
    #[error("invalid join token file {}", .0.display())]
    Tokens(PathBuf, #[source] ParseTokenError),
}

// === impl Issuer ===

impl Issuer {
    /// Issues a certificate for a voter that is reachable at `hosts`. Blocking.
    pub fn issue_for_voter(&self, name: &str, hosts: &[String]) -> Result<IssuedCertificate, IssuerError> {
        Ok(self.load_authority()?.issue(Role::Meta, name, hosts, self.validity)?)
    }

    /// Validates the CA and token files, to find errors before a process tries to join. Blocking.
    pub fn validate(&self) -> Result<(), IssuerError> {
        self.load_authority()?;
        self.load_tokens()?;
        Ok(())
    }

    /// Signs a process's certificate signing request. Blocking.
    fn sign_csr(&self, csr: &[u8], holder: CertificateHolder<'_>) -> Result<String, IssuerError> {
        Ok(self.load_authority()?.sign_csr(csr, holder, self.validity)?)
    }

    fn load_authority(&self) -> Result<Authority, IssuerError> {
        Ok(Authority::open(&read(&self.cert)?, &read(&self.key)?)?)
    }

    fn load_tokens(&self) -> Result<JoinTokens, IssuerError> {
        if self.join_tokens.as_os_str().is_empty() {
            return Ok(JoinTokens::default());
        }
        read(&self.join_tokens)?.parse().map_err(|error| IssuerError::Tokens(self.join_tokens.clone(), error))
    }
}

fn read(path: &Path) -> Result<String, IssuerError> {
    std::fs::read_to_string(path).map_err(|error| IssuerError::Read(path.to_owned(), error))
}
