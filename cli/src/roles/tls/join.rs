//! Obtains a node's or router's certificate: the process generates a key and sends a signing request to a meta voter.
//! It authenticates with a join token the first time, and with its current certificate afterward.

use std::error::Error;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use anyhow::{Context, Result, bail, ensure};
use dnc_meta_client::{channel, describe};
use dnc_proto::internal::certificate_service_client::CertificateServiceClient;
use dnc_proto::internal::join_service_client::JoinServiceClient;
use dnc_proto::internal::{IssuedCertificate, JoinRequest, RenewRequest};
use dnc_retry::RetryPolicy;
use dnc_tls::issue::SigningRequest;
use dnc_tls::{CaFile, Certificate, Role, Tls, TlsMode};
use tokio::time::{Instant, sleep, timeout};
use tonic::transport::Endpoint;
use tonic::{Response, Status};
use tracing::{info, warn};

use super::Identity;
use super::issued::ManagedCertificate;
use crate::cert::files;

/// Timeout for a request to one voter, including connection setup.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// Delays between requests for the first certificate.
const RETRY: RetryPolicy = RetryPolicy::jittered(Duration::from_millis(500), Duration::from_secs(10));
/// How often to repeat the warning that the process is waiting for its certificate.
const WARN_INTERVAL: Duration = Duration::from_secs(60);

/// Requests a node's or router's certificates from the cluster's own CA.
#[derive(Clone)]
pub struct CertificateClient {
    /// The roles that the certificate may have. The process joins with the first.
    pub roles: &'static [Role],
    /// The process name, as shown in logs.
    pub name: String,
    /// The host names and IP addresses that peers use to reach the process.
    pub hosts: Vec<String>,
    /// The meta voters that issue certificates, as `host:port`.
    pub voters: Vec<String>,
    /// The file of CAs that voters and all other peers are verified against.
    pub ca: PathBuf,
    /// The file that contains the join token.
    pub token_file: PathBuf,
    /// Whether plaintext connections with peers are allowed. Certificate requests always use TLS.
    pub mode: TlsMode,
    /// Where to save the certificate and key, so that the process can start while no voter is reachable.
    pub cert_path: Option<PathBuf>,
}

/// How a process authenticates to a voter.
enum Credential<'a> {
    Token(String),
    /// The current certificate.
    Certificate(&'a Tls),
}

// === impl CertificateClient ===

impl CertificateClient {
    /// Rejects configuration errors that would make `join` retry forever. Does blocking I/O.
    pub fn validate(&self) -> Result<()> {
        ensure!(
            !self.ca.as_os_str().is_empty(),
            "tls.join_token requires tls.ca, the CA certificate of the meta voters"
        );
        Certificate::parse_pem(files::read(&self.ca)?.as_bytes())
            .with_context(|| format!("failed to read {}", self.ca.display()))?;
        self.read_token()?;
        Ok(())
    }

    /// Returns the saved certificate's identity if it is still usable, and otherwise a pending identity. Does blocking
    /// I/O.
    pub fn load_identity(self) -> Identity {
        let saved = self.cert_path.as_ref().filter(|path| path.exists());
        let issued = saved.and_then(|path| ManagedCertificate::from_voters(files::read(path).ok()?, self.clone()).ok());
        let cert = issued.as_ref().and_then(|issued| issued.tls.certificates().0);
        match (issued, cert) {
            (Some(issued), Some(cert)) if self.is_usable(&cert) => Identity::Issued(issued),
            _ => Identity::Pending(self),
        }
    }

    /// Whether `cert` is valid now and covers all currently configured hosts.
    fn is_usable(&self, cert: &Certificate) -> bool {
        is_valid_now(cert) && self.hosts.iter().all(|host| cert.hosts.contains(host))
    }

    /// Retries until a voter issues the first certificate.
    pub async fn join(self) -> ManagedCertificate {
        let (mut backoff, mut last_warned) = (RETRY.backoff(), None::<Instant>);
        loop {
            let error = match self.request_with_token().await.and_then(|pem| self.accept(pem)) {
                Ok(issued) => {
                    info!(hosts = ?self.hosts, "this {} has joined: a voter issued its certificate", self.role());
                    return issued;
                }
                Err(error) => error,
            };
            if last_warned.is_none_or(|at| at.elapsed() >= WARN_INTERVAL) {
                warn!("this {} is waiting for a meta voter to issue its certificate: {error:#}", self.role());
                last_warned = Some(Instant::now());
            }
            sleep(backoff.next_delay()).await;
        }
    }

    /// Requests a new certificate with the current one, and falls back to the join token if that fails.
    pub async fn renew(&self, current: &Tls) -> Result<String> {
        let pem = match self.request_certificate(&Credential::Certificate(current)).await {
            Ok(pem) => pem,
            Err(error) => self
                .request_with_token()
                .await
                .with_context(|| format!("{error:#}; renewal with the join token also failed"))?,
        };
        self.accept(pem.clone())?;
        Ok(pem)
    }

    /// Validates a newly issued certificate and saves it.
    fn accept(&self, pem: String) -> Result<ManagedCertificate> {
        let issued = ManagedCertificate::from_voters(pem.clone(), self.clone())?;
        if let (Some(cert), _) = issued.tls.certificates() {
            // Replacing a valid certificate with an invalid one would disconnect this process.
            ensure!(
                is_valid_now(&cert),
                "a voter issued {cert:?}, which is not valid at this time; check the clocks of this machine \
                 and the voters"
            );
        }
        if let Some(path) = &self.cert_path
            && let Err(error) = files::replace(path, &pem, files::SECRET_MODE)
        {
            // Not fatal: the process just has to join again on its next start.
            warn!("failed to save the certificate: {error:#}");
        }
        Ok(issued)
    }

    async fn request_with_token(&self) -> Result<String> {
        self.request_certificate(&Credential::Token(self.read_token()?)).await
    }

    /// Generates a key and tries each voter until one signs it. Returns the certificate and key as PEM.
    async fn request_certificate(&self, credential: &Credential<'_>) -> Result<String> {
        let request = SigningRequest::new()?;
        let mut errors = Vec::new();
        // Start at a random voter to spread the load.
        let first = rand::random_range(0..self.voters.len().max(1));
        for address in self.voters.iter().cycle().skip(first).take(self.voters.len()) {
            match timeout(REQUEST_TIMEOUT, self.request_from_voter(address, request.csr().to_vec(), credential)).await {
                Ok(Ok(issued)) => return Ok(request.with_certificate(issued.into_inner().certificate).pem()),
                Ok(Err(status)) => errors.push(format!("{address}: {}", root_cause(&status))),
                Err(_) => errors.push(format!("{address}: timed out")),
            }
        }
        bail!("{}", errors.join("; "))
    }

    async fn request_from_voter(
        &self,
        address: &str,
        csr: Vec<u8>,
        credential: &Credential<'_>,
    ) -> Result<Response<IssuedCertificate>, Status> {
        let token = match credential {
            Credential::Certificate(current) => {
                let channel = channel(current, address).map_err(Status::invalid_argument)?;
                return CertificateServiceClient::new(channel).renew(RenewRequest { csr }).await;
            }
            Credential::Token(token) => token.clone(),
        };
        let endpoint = Endpoint::from_shared(format!("http://{address}"));
        let endpoint = endpoint.map_err(|_| Status::invalid_argument(format!("{address:?} is not host:port")))?;
        // Verify the peer's role as well as its CA, or any process in the cluster could obtain the token.
        let channel = CaFile::new(&self.ca).of(Role::Meta).channel(&endpoint);
        let (role, name, hosts) = (self.role().as_str().to_owned(), self.name.clone(), self.hosts.clone());
        JoinServiceClient::new(channel).join(JoinRequest { csr, role, name, hosts, token }).await
    }

    fn read_token(&self) -> Result<String> {
        let token = files::read(&self.token_file)?.trim().to_owned();
        ensure!(!token.is_empty(), "{} contains no join token", self.token_file.display());
        Ok(token)
    }

    fn role(&self) -> Role {
        self.roles.first().copied().unwrap_or(Role::Node)
    }
}

fn is_valid_now(certificate: &Certificate) -> bool {
    (certificate.not_before..certificate.not_after).contains(&SystemTime::now())
}

/// Returns the innermost source of `status`, which says why a connection failed.
fn root_cause(status: &Status) -> String {
    let last = std::iter::successors(status.source(), |error| Error::source(*error)).last();
    last.map_or_else(|| describe(status), ToString::to_string)
}
