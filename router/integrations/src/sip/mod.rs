//! A stateless SIP redirect server, which session border controllers (SBCs) and carriers query before they route a
//! call.
//!
//! An INVITE gets one final response: the peer's `clear_status` (302 by default) if the number is CLEAR, and otherwise
//! 603, the only code after which every SBC stops trying other routes. A source that is not a configured peer gets no
//! response. `udp` and `stream` are the transports; start at [`SipServer`].

mod peers;
mod stream;
#[cfg(test)]
mod tests;
mod tls;
mod transactions;
mod udp;

use std::io;
use std::net::{SocketAddr, TcpListener};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use dnc_core::policy::PolicyMode;
use dnc_keyring::api_key::ApiKeyFileError;
use dnc_pipeline::{Api, CallDetails, PeerState, Ticket};
use dnc_proto::v1::CallOptions;
use dnc_wire::sip::{Method, Request, Response};
use dnc_wire::{DialOutcome, dialed};
use futures::future::BoxFuture;
use xxhash_rust::xxh3::xxh3_128_with_seed;

use self::peers::{SipPeer, SipPeers};
use self::tls::TlsFiles;
use crate::admission::{Client, truncate_id};
use crate::error::AdapterError;
use crate::{Integrations, SipOptions, SipSockets};

pub const REDIRECT: u16 = 302;
pub const DECLINE: u16 = 603;

/// The SIP server of a router, with its settings loaded.
pub struct SipServer {
    peers: SipPeers,
    sockets: Option<SipSockets>,
    tls: Option<(TcpListener, TlsFiles)>,
}

/// A configuration error that prevents the SIP server from starting.
#[derive(Debug, thiserror::Error)]
pub enum SipSettingsError {
    #[error("sip.peers.{0}: {1}")]
    Peer(String, String),
    #[error("sip.peers.{0}.key_file")]
    Key(String, #[source] ApiKeyFileError),
    /// No switch would get a response.
    #[error(
        "the SIP listener needs sip.peers: the addresses or certificates of your switches, and their keys if \
         authentication is required"
    )]
    NoPeers,
    #[error("sip_tls_listen needs sip.tls_cert and sip.tls_key")]
    NoCertificate,
    #[error("failed to load {file}: {1}", file = .0.display())]
    Tls(PathBuf, String),
}

/// State shared by the transports.
struct Server {
    integrations: Integrations,
    peers: SipPeers,
    /// Keeps transaction IDs and To tags unpredictable.
    seed: u64,
}

/// A SIP request and the peer that sent it.
struct PeerRequest {
    request: Request,
    peer: Arc<SipPeer>,
    source: SocketAddr,
    /// The transaction ID, which is the same for each retransmission.
    transaction_id: u128,
}

impl SipServer {
    /// Validates the settings, and reads the keys and certificates. Returns `None` if no listener is enabled.
    pub fn load(
        options: &SipOptions,
        sockets: Option<SipSockets>,
        tls: Option<TcpListener>,
        needs_key: bool,
    ) -> Result<Option<Self>, SipSettingsError> {
        let listeners: Vec<_> = sockets.iter().map(|sockets| &sockets.tcp).chain(&tls).collect();
        if listeners.is_empty() {
            return Ok(None);
        }
        let is_local = |listener: &&TcpListener| {
            listener.local_addr().is_ok_and(|address| address.ip().to_canonical().is_loopback())
        };
        if options.peers.is_empty() && (needs_key || !listeners.iter().all(is_local)) {
            return Err(SipSettingsError::NoPeers);
        }
        let peers = SipPeers::load(options, needs_key)?;
        let tls = tls.map(|listener| TlsFiles::load(options).map(|files| (listener, files))).transpose()?;
        Ok(Some(Self { peers, sockets, tls }))
    }

    /// Serves until the router shuts down, and then finishes the requests in progress.
    pub fn run(self, integrations: Integrations) -> BoxFuture<'static, io::Result<()>> {
        Box::pin(async move {
            let server = Arc::new(Server { integrations, peers: self.peers, seed: rand::random() });
            let (udp, tcp) = self.sockets.map(|sockets| (sockets.udp, sockets.tcp)).unzip();
            tokio::try_join!(
                run_if_enabled(udp.map(|socket| udp::serve(&server, socket))),
                run_if_enabled(tcp.map(|listener| stream::serve_tcp(&server, listener))),
                run_if_enabled(self.tls.map(|(listener, files)| stream::serve_tls(&server, listener, files))),
            )
            .map(drop)
        })
    }
}

async fn run_if_enabled(transport: Option<impl Future<Output = io::Result<()>>>) -> io::Result<()> {
    match transport {
        Some(serving) => serving.await,
        None => Ok(()),
    }
}

impl Server {
    /// Pairs a request with its sender. Returns `None` if it is malformed or needs no response.
    fn peer_request(&self, request: Option<Request>, peer: &Arc<SipPeer>, source: SocketAddr) -> Option<PeerRequest> {
        let Some(request) = request else {
            self.record_failure(
                peer,
                &AdapterError::invalid("a message is not a request, or lacks Via, From, To, Call-ID or CSeq"),
            );
            return None;
        };
        (request.method != Method::Ignored).then(|| {
            let transaction_id = xxh3_128_with_seed(request.transaction_key().join("\n").as_bytes(), self.seed);
            PeerRequest { request, peer: Arc::clone(peer), source, transaction_id }
        })
    }

    /// Authenticates an INVITE with its peer's API key, and applies admission control. The ticket holds a request slot
    /// until it is dropped.
    fn admit(&self, incoming: &PeerRequest, connection: &PeerState) -> Result<Ticket, AdapterError> {
        let (key, tenant) = (incoming.peer.key.as_ref(), &incoming.peer.options.tenant);
        self.integrations.admit_call(Client {
            api: Api::Sip,
            peer: connection,
            credential: key.map(|key| key.expose().as_bytes()),
            tenant: (!tenant.is_empty()).then_some(tenant.as_bytes()),
            request_id: &format!("{:032x}", incoming.transaction_id),
        })
    }

    /// Checks the called number. Also returns the time remaining in the calling window, if the tenant enforces calling
    /// hours.
    async fn check(&self, incoming: &PeerRequest, ticket: &Ticket) -> (DialOutcome, Option<Duration>) {
        let (PeerRequest { request, peer, .. }, options) = (incoming, &incoming.peer.options);
        let checking = async {
            let number = dialed::parse(&request.uri, &options.dial_prefixes);
            let number =
                number.and_then(|number| request.can_redirect().then_some(number).ok_or(dialed::DialError::InvalidUri));
            let context = ticket.context(CallDetails {
                call_id: truncate_id(request.call_id()),
                checked_by: peer.name.clone(),
                brand: options.brand.clone(),
                campaign: options.campaign.clone(),
                options: Some(CallOptions { channel: "voice".into(), ..CallOptions::default() }),
                ..CallDetails::default()
            })?;
            let result = context.check_call(number.map_err(AdapterError::not_a_number)?).await?;
            let hours = result.policy.hours.as_ref().map(|hours| hours.message());
            let enforced = hours.filter(|hours| hours.allowed && hours.mode == PolicyMode::Enforce.as_str());
            let remaining =
                enforced.and_then(|hours| Some(result.checked_at.duration_until(hours.until.parse().ok()?)));
            Ok::<_, AdapterError>((
                DialOutcome::from(result.verdict()),
                remaining.map(|remaining| remaining.unsigned_abs()),
            ))
        };
        checking.await.unwrap_or_else(|error| (self.record_failure(peer, &error), None))
    }

    fn record_failure(&self, peer: &SipPeer, error: &AdapterError) -> DialOutcome {
        let with_peer = AdapterError::new(error.kind, format!("peer {}: {}", peer.name, error.message));
        self.integrations.failure_log().record(Api::Sip, &with_peer);
        error.outcome
    }

    fn record_unknown_source(&self, source: SocketAddr) {
        self.integrations
            .failure_log()
            .record_as(Api::Sip, "unknown_source", || format!("{} is not in sip.peers", source.ip()));
    }

    /// The response to a request. Only an INVITE has an outcome.
    fn build_response(&self, incoming: &PeerRequest, outcome: Option<DialOutcome>) -> String {
        let options = &incoming.peer.options;
        let status = match (incoming.request.method, outcome) {
            (Method::Invite, Some(DialOutcome::Clear)) => options.clear_status,
            (Method::Invite, _) => DECLINE,
            // If `clear_status` means "try the next route", a switch that marks this server as down would allow every
            // call.
            (Method::Options, _) if self.integrations.is_ready() || options.clear_status != REDIRECT => 200,
            (Method::Options, _) => 503,
            (Method::Ignored | Method::Unsupported, _) => 405,
        };
        let response =
            Response { status, outcome, contact_host: &options.contact_host, tag: incoming.transaction_id as u64 };
        incoming.request.encode_response(response, incoming.source)
    }
}
