//! How a node or a router comes to its certificate: it makes a key, and has a voter certify it. The first time it shows a join token,
//! afterwards the certificate that it has.

use std::error::Error;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use anyhow::{Context, Result, bail, ensure};
use dnc_meta_client::{channel, describe};
use dnc_proto::internal::certificate_service_client::CertificateServiceClient;
use dnc_proto::internal::join_service_client::JoinServiceClient;
use dnc_proto::internal::{IssuedCertificate, JoinRequest, RenewRequest};
use dnc_retry::RetryPolicy;
use dnc_tls::issue::Request;
use dnc_tls::{CaFile, Certificate, Mode, Role, Tls};
use tokio::time::{Instant, sleep, timeout};
use tonic::transport::Endpoint;
use tonic::{Response, Status};
use tracing::{info, warn};

use super::Identity;
use super::issued::Issued;
use crate::cert::files;

/// Time for one voter to answer, the opening of the connection included.
const ANSWER: Duration = Duration::from_secs(5);
/// Delays between requests for the first certificate.
const RETRY: RetryPolicy = RetryPolicy::jittered(Duration::from_millis(500), Duration::from_secs(10));
/// It is said again this often that the process waits.
const REMIND: Duration = Duration::from_secs(60);

/// A process that belongs to a cluster with a CA of its own.
#[derive(Clone)]
pub struct Member {
    /// The roles that it may have; it joins with the first.
    pub roles: &'static [Role],
    /// Its name, for people and logs.
    pub name: String,
    /// Where others reach it.
    pub hosts: Vec<String>,
    /// Who issues certificates, each `host:port`.
    pub voters: Vec<String>,
    /// The CAs that voters, and all others, are held against.
    pub ca: PathBuf,
    /// The file with its join token.
    pub token: PathBuf,
    /// Whether it may speak with others in the clear. With voters it does not, where it is about certificates.
    pub mode: Mode,
    /// Where the certificate and its key are kept, so that the process starts while no voter answers.
    pub kept: Option<PathBuf>,
}

/// By what a voter knows a process.
enum Shown<'a> {
    /// A join token.
    Token(String),
    /// The certificate that it has.
    Certificate(&'a Tls),
}

// === impl Member ===

impl Member {
    /// Finds what would have it wait for ever. Blocks.
    pub fn check(&self) -> Result<()> {
        ensure!(
            !self.ca.as_os_str().is_empty(),
            "tls.join_token requires tls.ca, the CA certificate of the meta voters"
        );
        Certificate::read_all(files::read(&self.ca)?.as_bytes())
            .with_context(|| format!("failed to read {}", self.ca.display()))?;
        self.token()?;
        Ok(())
    }

    /// Who the process is by the certificate that it kept, if that is still good for what it is now. Blocks.
    pub fn recall(self) -> Identity {
        let kept = self.kept.as_ref().filter(|path| path.exists());
        let issued = kept.and_then(|path| Issued::by_voters(files::read(path).ok()?, self.clone()).ok());
        let own = issued.as_ref().and_then(|issued| issued.tls.certificates().0);
        match (issued, own) {
            (Some(issued), Some(own)) if self.suits(&own) => Identity::Issued(issued),
            _ => Identity::Joins(self),
        }
    }

    /// Whether it names all hosts of today, and is good now.
    fn suits(&self, own: &Certificate) -> bool {
        is_good_now(own) && self.hosts.iter().all(|host| own.hosts.contains(host))
    }

    /// Asks until a voter issues the first certificate.
    pub async fn join(self) -> Issued {
        let (mut backoff, mut told) = (RETRY.backoff(), None::<Instant>);
        loop {
            let why = match self.ask().await.and_then(|pem| self.take(pem)) {
                Ok(issued) => {
                    info!(hosts = ?self.hosts, "this {} has joined: a voter issued its certificate", self.role());
                    return issued;
                }
                Err(why) => why,
            };
            if told.is_none_or(|at| at.elapsed() >= REMIND) {
                warn!("this {} is waiting for a meta voter to issue its certificate: {why:#}", self.role());
                told = Some(Instant::now());
            }
            sleep(backoff.next_delay()).await;
        }
    }

    /// Has the next certificate issued: for the present one, or by the token where that is not taken any more.
    pub async fn renew(&self, present: &Tls) -> Result<String> {
        let pem = match self.certified(&Shown::Certificate(present)).await {
            Ok(pem) => pem,
            Err(why) => {
                self.ask().await.with_context(|| format!("{why:#}; renewal with the join token also failed"))?
            }
        };
        self.take(pem.clone())?;
        Ok(pem)
    }

    /// Makes sure that a certificate is good here, and keeps it.
    fn take(&self, pem: String) -> Result<Issued> {
        let issued = Issued::by_voters(pem.clone(), self.clone())?;
        if let (Some(own), _) = issued.tls.certificates() {
            // In the place of a good one it would cut this process off.
            ensure!(
                is_good_now(&own),
                "a voter issued {own:?}, which is not valid at this time; check the clocks of this machine \
                 and the voters"
            );
        }
        if let Some(path) = &self.kept
            && let Err(why) = files::replace(path, &pem, files::SECRET)
        {
            // Without it the process only has to join again when it starts.
            warn!("failed to save the certificate: {why:#}");
        }
        Ok(issued)
    }

    /// Has a certificate issued by the token.
    async fn ask(&self) -> Result<String> {
        self.certified(&Shown::Token(self.token()?)).await
    }

    /// Asks one voter after the other to certify a new key, until one does: the certificate and the key.
    async fn certified(&self, shown: &Shown<'_>) -> Result<String> {
        let request = Request::new()?;
        let mut refused = Vec::new();
        // Not all begin with the same voter.
        let first = rand::random_range(0..self.voters.len().max(1));
        for address in self.voters.iter().cycle().skip(first).take(self.voters.len()) {
            match timeout(ANSWER, self.ask_one(address, request.csr().to_vec(), shown)).await {
                Ok(Ok(issued)) => return Ok(request.answered(issued.into_inner().certificate).pem()),
                Ok(Err(status)) => refused.push(format!("{address}: {}", cause(&status))),
                Err(_) => refused.push(format!("{address}: timed out")),
            }
        }
        bail!("{}", refused.join("; "))
    }

    async fn ask_one(
        &self,
        address: &str,
        csr: Vec<u8>,
        shown: &Shown<'_>,
    ) -> Result<Response<IssuedCertificate>, Status> {
        let token = match shown {
            Shown::Certificate(present) => {
                let channel = channel(present, address).map_err(Status::invalid_argument)?;
                return CertificateServiceClient::new(channel).renew(RenewRequest { csr }).await;
            }
            Shown::Token(token) => token.clone(),
        };
        let endpoint = Endpoint::from_shared(format!("http://{address}"));
        let endpoint = endpoint.map_err(|_| Status::invalid_argument(format!("{address:?} is not host:port")))?;
        // Held against the CA, and against its role: else any process of the cluster could learn the token.
        let channel = CaFile::new(&self.ca).of(Role::Meta).channel(&endpoint);
        let (role, name, hosts) = (self.role().word().to_owned(), self.name.clone(), self.hosts.clone());
        JoinServiceClient::new(channel).join(JoinRequest { csr, role, name, hosts, token }).await
    }

    fn token(&self) -> Result<String> {
        let token = files::read(&self.token)?.trim().to_owned();
        ensure!(!token.is_empty(), "{} contains no join token", self.token.display());
        Ok(token)
    }

    fn role(&self) -> Role {
        self.roles.first().copied().unwrap_or(Role::Node)
    }
}

fn is_good_now(certificate: &Certificate) -> bool {
    (certificate.not_before..certificate.not_after).contains(&SystemTime::now())
}

/// What is behind a status: why no connection came about stands at the end of its causes.
fn cause(status: &Status) -> String {
    let last = std::iter::successors(status.source(), |error| Error::source(*error)).last();
    last.map_or_else(|| describe(status), ToString::to_string)
}
