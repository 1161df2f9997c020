//! The cluster's own CA, as voters use it: a process that shows a join token gets a certificate, and one that shows its certificate gets
//! the next.
//!
//! All that is needed is in files, which are read whenever a certificate is made: so they change without a restart, and a voter needs
//! no other one to issue certificates. [`tokens`] reads who may join, [`service`] is what the network sees.

mod service;
mod tokens;

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use dnc_tls::Role;
use dnc_tls::issue::{Authority, Holder, IssueError, Issued};

pub(crate) use self::service::IssuerService;
pub use self::tokens::BadToken;
use self::tokens::Tokens;

/// The files of a CA that `dnc cert ca` made, and how long its certificates are good.
#[derive(Clone, Debug)]
pub struct Issuer {
    /// The CA's certificate.
    pub cert: PathBuf,
    /// Its key.
    pub key: PathBuf,
    /// Who may join: a role and a secret on each line. Nobody if there is no file.
    pub join_tokens: PathBuf,
    /// How long certificates are good.
    pub valid: Duration,
}

/// Why there is no certificate.
#[derive(Debug, thiserror::Error)]
pub enum IssuerError {
    /// A file cannot be read.
    #[error("failed to read {}", .0.display())]
    Read(PathBuf, #[source] io::Error),
    /// The CA cannot issue it.
    #[error("failed to issue a certificate with the CA in tls.issuer_cert and tls.issuer_key")]
    Issue(#[from] IssueError),
    /// Not a list of join tokens.
    #[error("invalid join token file {}", .0.display())]
    Tokens(PathBuf, #[source] BadToken),
}

// === impl Issuer ===

impl Issuer {
    /// Makes a certificate for a voter that is reached at these hosts. Blocks.
    pub fn for_voter(&self, name: &str, hosts: &[String]) -> Result<Issued, IssuerError> {
        Ok(self.authority()?.issue(Role::Meta, name, hosts, self.valid)?)
    }

    /// Finds what keeps others from joining before they try. Blocks.
    pub fn check(&self) -> Result<(), IssuerError> {
        self.authority()?;
        self.tokens()?;
        Ok(())
    }

    /// Makes a certificate for a process that has its key. Blocks.
    fn certify(&self, csr: &[u8], holder: Holder<'_>) -> Result<String, IssuerError> {
        Ok(self.authority()?.certify(csr, holder, self.valid)?)
    }

    fn authority(&self) -> Result<Authority, IssuerError> {
        Ok(Authority::open(&read(&self.cert)?, &read(&self.key)?)?)
    }

    fn tokens(&self) -> Result<Tokens, IssuerError> {
        if self.join_tokens.as_os_str().is_empty() {
            return Ok(Tokens::default());
        }
        read(&self.join_tokens)?.parse().map_err(|why| IssuerError::Tokens(self.join_tokens.clone(), why))
    }
}

fn read(path: &Path) -> Result<String, IssuerError> {
    std::fs::read_to_string(path).map_err(|why| IssuerError::Read(path.to_owned(), why))
}
