//! Where processes get their certificates: `dnc.internal.v1.JoinService` for those who have none yet, `CertificateService` for the others.

use std::sync::Arc;
use std::time::Duration;

use dnc_proto::internal::certificate_service_server::{CertificateService, CertificateServiceServer};
use dnc_proto::internal::join_service_server::{JoinService, JoinServiceServer};
use dnc_proto::internal::{IssuedCertificate, JoinRequest, RenewRequest};
use dnc_tls::issue::Holder;
use dnc_tls::{ConnectionInfo, Incoming, Role};
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::task::spawn_blocking;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tonic::transport::Server;
use tonic::{Request, Response, Status};
use tracing::field::display;

use super::{Issuer, IssuerError, tokens};

/// Certificates that are made at once, first ones and others each; more are refused, and asked for again.
const MAX_ASKED: usize = 8;
/// A wrong join token is answered after this time.
const WRONG: Duration = Duration::from_secs(1);
/// Largest request, in bytes: a key and some names.
const MAX_REQUEST_BYTES: usize = 16 << 10;
/// Names and addresses in one certificate.
const MAX_HOSTS: usize = 64;
/// Whoever has no certificate stays for so long, and for as long again to end what he does.
const STAY: Duration = Duration::from_secs(10);
/// His calls in progress on one connection.
const STREAMS: u32 = 4;

/// Issues certificates. Clones share its limits.
#[derive(Clone)]
pub(crate) struct IssuerService {
    issuer: Arc<Issuer>,
    joins: Arc<Semaphore>,
    /// Nobody who is not of the cluster can take these.
    renewals: Arc<Semaphore>,
}

// === impl IssuerService ===

impl IssuerService {
    pub(crate) fn new(issuer: &Issuer) -> IssuerService {
        let places = || Arc::new(Semaphore::new(MAX_ASKED));
        IssuerService { issuer: Arc::new(issuer.clone()), joins: places(), renewals: places() }
    }

    /// As tonic serves it to processes that show certificates.
    pub(crate) fn server(&self) -> CertificateServiceServer<Self> {
        CertificateServiceServer::new(self.clone()).max_decoding_message_size(MAX_REQUEST_BYTES)
    }

    /// Serves those who have no certificate, and nothing but what they are here for.
    pub(crate) async fn serve_strangers(self, incoming: Incoming, ending: CancellationToken) {
        let service = JoinServiceServer::new(self).max_decoding_message_size(MAX_REQUEST_BYTES);
        let served = Server::builder()
            .max_concurrent_streams(STREAMS)
            .max_connection_age(STAY)
            .max_connection_age_grace(STAY)
            .add_service(service)
            .serve_with_incoming_shutdown(incoming, ending.cancelled());
        if let Err(error) = served.await {
            tracing::error!(%error, "the certificate issuer stopped; new processes cannot join through this voter");
        }
    }

    /// Makes a certificate for whoever has shown that it is his.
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
        let issued = blocking(move || issuer.certify(&csr, Holder { role, name: &name, hosts: &hosts })).await?;
        Ok(IssuedCertificate { certificate: issued })
    }
}

fn place(places: &Semaphore) -> Result<SemaphorePermit<'_>, Status> {
    places
        .try_acquire()
        .map_err(|_| Status::resource_exhausted("too many concurrent certificate requests; retry later"))
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, IssuerError> + Send + 'static,
) -> Result<T, Status> {
    let done =
        spawn_blocking(work).await.map_err(|_| Status::internal("the task that issues the certificate panicked"))?;
    done.map_err(|error| {
        let error: &dyn std::error::Error = &error;
        let why: Vec<String> =
            std::iter::successors(Some(error), |error| error.source()).map(ToString::to_string).collect();
        let why = why.join(": ");
        tracing::warn!(why, "failed to issue a certificate");
        Status::failed_precondition(why)
    })
}

fn count(outcome: &'static str) {
    metrics::counter!("dnc_certificate_requests_total", "outcome" => outcome).increment(1);
}

#[tonic::async_trait]
impl JoinService for IssuerService {
    async fn join(&self, request: Request<JoinRequest>) -> Result<Response<IssuedCertificate>, Status> {
        let place = place(&self.joins)?;
        let from = request.extensions().get::<ConnectionInfo>().and_then(|info| info.address).map(display);
        let JoinRequest { csr, role, name, hosts, token } = request.into_inner();
        let role = tokens::role(&role).ok_or_else(|| Status::invalid_argument("only nodes and routers can join"))?;
        let issuer = Arc::clone(&self.issuer);
        if !blocking(move || Ok(issuer.tokens()?.hold(role, &token))).await? {
            drop(place);
            count("wrong_token");
            sleep(WRONG).await;
            tracing::warn!(from, %role, "rejected a join request with an invalid join token");
            return Err(Status::permission_denied(format!("invalid join token for a {role}")));
        }
        let issued = self.issue(csr, role, name.clone(), hosts.clone()).await?;
        count("joined");
        tracing::info!(from, %role, name, ?hosts, "issued a certificate to a joining process");
        Ok(Response::new(issued))
    }
}

#[tonic::async_trait]
impl CertificateService for IssuerService {
    async fn renew(&self, request: Request<RenewRequest>) -> Result<Response<IssuedCertificate>, Status> {
        let _place = place(&self.renewals)?;
        let peer = dnc_tls::peer(request.extensions()).cloned();
        let peer = peer.ok_or_else(|| {
            Status::permission_denied("renewal requires a TLS connection with the current certificate")
        })?;
        let who = peer.identity.clone();
        if tokens::role(who.role.word()).is_none() {
            return Err(Status::permission_denied(format!(
                "only node and router certificates can be renewed, but this one identifies {who}"
            )));
        }
        // While a CA is changed both are trusted. A stolen certificate of the old one must not be exchanged for one of the new.
        let (issuer, shown) = (Arc::clone(&self.issuer), peer.clone());
        if !blocking(move || Ok(issuer.authority()?.has_issued(&shown))).await? {
            return Err(Status::permission_denied(format!(
                "the certificate of {who} was not issued by the current CA: use the join token to get a new one"
            )));
        }
        let issued = self.issue(request.into_inner().csr, who.role, who.name.clone(), peer.hosts().to_vec()).await?;
        count("renewed");
        tracing::info!(%who, "renewed a certificate");
        Ok(Response::new(issued))
    }
}
