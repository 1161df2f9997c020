//! The gRPC services that issue certificates: `JoinService` for a process's first one, and `CertificateService` for
//! renewals.

use std::sync::Arc;
use std::time::Duration;

use dnc_proto::internal::certificate_service_server::{CertificateService, CertificateServiceServer};
use dnc_proto::internal::join_service_server::{JoinService, JoinServiceServer};
use dnc_proto::internal::{IssuedCertificate, JoinRequest, RenewRequest};
use dnc_tls::issue::CertificateHolder;
use dnc_tls::{ConnectionInfo, Incoming, Role};
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::task::spawn_blocking;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tonic::transport::Server;
use tonic::{Request, Response, Status};
use tracing::field::display;

use super::{Issuer, IssuerError, tokens};

/// The limit for joins and, separately, for renewals. Further requests are rejected, and their clients retry.
const MAX_CONCURRENT_REQUESTS: usize = 8;
/// The delay before an invalid join token is rejected.
const INVALID_TOKEN_DELAY: Duration = Duration::from_secs(1);
/// A request contains only a public key and some names.
const MAX_REQUEST_BYTES: usize = 16 << 10;
/// The limit of host names and addresses in one certificate.
const MAX_HOSTS: usize = 64;
/// The lifetime of a connection without a client certificate, and also its grace period for requests in flight.
const MAX_JOIN_CONNECTION_AGE: Duration = Duration::from_secs(10);
/// The limit of concurrent requests on a connection without a client certificate.
const MAX_JOIN_STREAMS: u32 = 4;

/// Issues certificates. Clones share its limits.
#[derive(Clone)]
pub(crate) struct IssuerService {
    issuer: Arc<Issuer>,
    joins: Arc<Semaphore>,
    /// Separate from `joins`, so that unauthenticated clients cannot use up these permits.
    renewals: Arc<Semaphore>,
}

// === impl IssuerService ===

impl IssuerService {
    pub(crate) fn new(issuer: &Issuer) -> IssuerService {
        let semaphore = || Arc::new(Semaphore::new(MAX_CONCURRENT_REQUESTS));
        IssuerService { issuer: Arc::new(issuer.clone()), joins: semaphore(), renewals: semaphore() }
    }

    /// The renewal service, for connections with a client certificate.
    pub(crate) fn server(&self) -> CertificateServiceServer<Self> {
        CertificateServiceServer::new(self.clone()).max_decoding_message_size(MAX_REQUEST_BYTES)
    }

    /// Serves only `JoinService`, on connections without a client certificate.
    pub(crate) async fn serve_joins(self, incoming: Incoming, shutdown: CancellationToken) {
        let service = JoinServiceServer::new(self).max_decoding_message_size(MAX_REQUEST_BYTES);
        let server = Server::builder()
            .max_concurrent_streams(MAX_JOIN_STREAMS)
            .max_connection_age(MAX_JOIN_CONNECTION_AGE)
            .max_connection_age_grace(MAX_JOIN_CONNECTION_AGE)
            .add_service(service)
            .serve_with_incoming_shutdown(incoming, shutdown.cancelled());
        if let Err(error) = server.await {
            tracing::error!(%error, "the certificate issuer stopped; new processes cannot join through this voter");
        }
    }

    /// Issues a certificate. The caller must have authenticated the requester.
    async fn issue(
        &self,
        csr: Vec<u8>,
        role: Role,
        name: String,
        hosts: Vec<String>,
    ) -> Result<IssuedCertificate, Status> {
        if hosts.len() > MAX_HOSTS {
            return Err(Status::invalid_argument(format!("a certificate can have at most {MAX_HOSTS} hosts")));
        }
        let issuer = Arc::clone(&self.issuer);
        let issued =
            blocking(move || issuer.sign_csr(&csr, CertificateHolder { role, name: &name, hosts: &hosts })).await?;
        Ok(IssuedCertificate { certificate: issued })
    }
}

fn acquire_permit(semaphore: &Semaphore) -> Result<SemaphorePermit<'_>, Status> {
    semaphore
        .try_acquire()
        .map_err(|_| Status::resource_exhausted("too many concurrent certificate requests; retry later"))
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, IssuerError> + Send + 'static,
) -> Result<T, Status> {
    let result =
        spawn_blocking(work).await.map_err(|_| Status::internal("the task that issues the certificate panicked"))?;
    result.map_err(|error| {
        let error: &dyn std::error::Error = &error;
        let causes: Vec<String> =
            std::iter::successors(Some(error), |error| error.source()).map(ToString::to_string).collect();
        let causes = causes.join(": ");
        tracing::warn!(why = causes, "failed to issue a certificate");
        Status::failed_precondition(causes)
    })
}

fn record_outcome(outcome: &'static str) {
    metrics::counter!("dnc_certificate_requests_total", "outcome" => outcome).increment(1);
}

#[tonic::async_trait]
impl JoinService for IssuerService {
    async fn join(&self, request: Request<JoinRequest>) -> Result<Response<IssuedCertificate>, Status> {
        let permit = acquire_permit(&self.joins)?;
        let from = request.extensions().get::<ConnectionInfo>().and_then(|info| info.address).map(display);
        let JoinRequest { csr, role, name, hosts, token } = request.into_inner();
        let role =
            tokens::parse_role(&role).ok_or_else(|| Status::invalid_argument("only nodes and routers can join"))?;
        let issuer = Arc::clone(&self.issuer);
        if !blocking(move || Ok(issuer.load_tokens()?.verify(role, &token))).await? {
            drop(permit);
            record_outcome("wrong_token");
            sleep(INVALID_TOKEN_DELAY).await;
            tracing::warn!(from, %role, "rejected a join request with an invalid join token");
            return Err(Status::permission_denied(format!("invalid join token for a {role}")));
        }
        let issued = self.issue(csr, role, name.clone(), hosts.clone()).await?;
        record_outcome("joined");
        tracing::info!(from, %role, name, ?hosts, "issued a certificate to a joining process");
        Ok(Response::new(issued))
    }
}

#[tonic::async_trait]
impl CertificateService for IssuerService {
    async fn renew(&self, request: Request<RenewRequest>) -> Result<Response<IssuedCertificate>, Status> {
        let _permit = acquire_permit(&self.renewals)?;
        let peer = dnc_tls::peer(request.extensions()).cloned();
        let peer = peer.ok_or_else(|| {
            Status::permission_denied("renewal requires a TLS connection with the current certificate")
        })?;
        let identity = peer.identity.clone();
        if tokens::parse_role(identity.role.as_str()).is_none() {
            return Err(Status::permission_denied(format!(
                "only node and router certificates can be renewed, but this one identifies {identity}"
            )));
        }
        // Both CAs are trusted during a rotation. A stolen certificate from the old CA must not be exchanged for one
        // from the new CA.
        let (issuer, presented) = (Arc::clone(&self.issuer), peer.clone());
        if !blocking(move || Ok(issuer.load_authority()?.has_issued(&presented))).await? {
            return Err(Status::permission_denied(format!(
                "the certificate of {identity} was not issued by the current CA: use the join token to get a new one"
            )));
        }
        let issued =
            self.issue(request.into_inner().csr, identity.role, identity.name.clone(), peer.hosts().to_vec()).await?;
        record_outcome("renewed");
        tracing::info!(who = %identity, "renewed a certificate");
        Ok(Response::new(issued))
    }
}
