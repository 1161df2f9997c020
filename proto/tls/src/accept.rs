//! Accepts incoming connections: performs the TLS handshake and authorizes the peer.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use futures::channel::mpsc;
use futures::stream::{self, BoxStream, FuturesUnordered};
use futures::{FutureExt, StreamExt, future};
use rustls::ServerConfig;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;

use crate::connection::{Connection, buffered};
use crate::identity::Role;
use crate::material::TlsMaterial;
use crate::plaintext::{self, PeerKind};
use crate::rejection::{self, authorize_peer};
use crate::trust::PeerTrust;
use crate::{HANDSHAKE_TIMEOUT, MAX_CONCURRENT_HANDSHAKES, Shared, Tls, TlsMode};

/// The maximum number of concurrent connections from peers that have no certificate yet.
const MAX_ANONYMOUS_CONNECTIONS: usize = 64;

/// The protocol of a listening port, and the peers that may connect to it.
#[derive(Clone, Copy, Debug)]
pub enum PortKind {
    /// Mutual TLS, for processes of the same cluster that have this role.
    InternalSingleRole(Role),
    /// Mutual TLS, for processes of the same cluster that have one of these roles.
    Internal(&'static [Role]),
    /// gRPC, open to any client.
    Grpc,
    /// HTTP/1.1, open to any client.
    Http,
}

/// How an internal port treats peers that present no certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum AnonymousPolicy {
    /// Accept them, to be served separately from authenticated peers.
    Allow,
    /// Fail the handshake.
    Reject,
}

/// The stream of accepted connections that [`Tls::incoming`] returns.
pub type Incoming = BoxStream<'static, io::Result<Connection>>;

// === impl PortKind ===

impl PortKind {
    fn config(self, anonymous: AnonymousPolicy, material: &TlsMaterial) -> Arc<ServerConfig> {
        Arc::clone(match self {
            PortKind::InternalSingleRole(_) | PortKind::Internal(_) if anonymous == AnonymousPolicy::Allow => {
                &material.internal_optional_auth
            }
            PortKind::InternalSingleRole(_) | PortKind::Internal(_) => &material.internal,
            PortKind::Grpc => &material.grpc,
            PortKind::Http => &material.http,
        })
    }
}

// === impl Tls ===

impl Tls {
    /// Performs the server handshake. Logs the reason and returns `None` if the peer is rejected. This can take several
    /// seconds, so do not await it in an accept loop.
    pub async fn accept(&self, socket: TcpStream, port: PortKind) -> Option<Connection> {
        self.accept_with_policy(socket, port, AnonymousPolicy::Reject).await
    }

    async fn accept_with_policy(
        &self,
        socket: TcpStream,
        port: PortKind,
        anonymous: AnonymousPolicy,
    ) -> Option<Connection> {
        if let Err(error) = socket.set_nodelay(true) {
            tracing::debug!(%error, "failed to set TCP_NODELAY");
        }
        let Some(shared) = &self.0 else { return Some(Connection::plaintext(socket)) };
        let from = socket.peer_addr().ok();
        if shared.mode == TlsMode::Permitted && !plaintext::detect_tls(&socket).await? {
            let peer_kind = PeerKind::for_port(port);
            shared.warn_plaintext(from, peer_kind);
            return Some(Connection::counted_plaintext(socket, peer_kind));
        }
        let result = timeout(HANDSHAKE_TIMEOUT, shared.server_handshake(socket, port, anonymous)).await;
        match result.unwrap_or_else(|_| Err(io::Error::new(io::ErrorKind::TimedOut, "the TLS handshake timed out"))) {
            Ok(connection) => Some(connection),
            Err(error) => {
                shared.log_rejection(from, port, &error);
                None
            }
        }
    }

    /// Returns a listener's connections as a stream for a tonic server. Handshakes run concurrently.
    pub fn incoming(&self, listener: TcpListener, port: PortKind) -> Incoming {
        self.accept_stream(listener, port, AnonymousPolicy::Reject)
    }

    /// Like [`Tls::incoming`], but returns two streams: processes with one of `roles`, and peers without a certificate.
    /// The latter connect to request a certificate and must not reach any other service. Their number is limited.
    pub fn incoming_with_anonymous(&self, listener: TcpListener, roles: &'static [Role]) -> (Incoming, Incoming) {
        let (mut anonymous_tx, anonymous_rx) = mpsc::channel(MAX_ANONYMOUS_CONNECTIONS);
        let permits = Arc::new(Semaphore::new(MAX_ANONYMOUS_CONNECTIONS));
        let incoming =
            self.accept_stream(listener, PortKind::Internal(roles), AnonymousPolicy::Allow).filter_map(move |result| {
                let regular = match result {
                    Ok(connection) if connection.is_anonymous() => {
                        // Over the limit, the connection is closed, and the peer retries.
                        if let Ok(permit) = Arc::clone(&permits).try_acquire_owned() {
                            let _ = anonymous_tx.try_send(Ok(connection.with_permit(permit)));
                        }
                        None
                    }
                    result => Some(result),
                };
                future::ready(regular)
            });
        (incoming.boxed(), anonymous_rx.boxed())
    }

    fn accept_stream(&self, listener: TcpListener, port: PortKind, anonymous: AnonymousPolicy) -> Incoming {
        let tls = self.clone();
        let initial_state = (listener, FuturesUnordered::new());
        let next = move |(listener, mut handshakes): (TcpListener, FuturesUnordered<_>)| {
            let tls = tls.clone();
            async move {
                loop {
                    let next = tokio::select! {
                        Some(result) = handshakes.next(), if !handshakes.is_empty() => result,
                        accepted = listener.accept(), if handshakes.len() < MAX_CONCURRENT_HANDSHAKES => match accepted {
                            Ok((socket, _)) => {
                                let tls = tls.clone();
                                handshakes.push(async move { tls.accept_with_policy(socket, port, anonymous).await }.boxed());
                                None
                            }
                            Err(error) => return Some((Err(error), (listener, handshakes))),
                        },
                    };
                    if let Some(connection) = next {
                        return Some((Ok(connection), (listener, handshakes)));
                    }
                }
            }
        };
        stream::unfold(initial_state, next).boxed()
    }
}

// === impl Shared ===

impl Shared {
    async fn server_handshake(
        self: &Arc<Self>,
        socket: TcpStream,
        port: PortKind,
        anonymous: AnonymousPolicy,
    ) -> io::Result<Connection> {
        let _permit = self.handshake_permits.acquire().await.map_err(io::Error::other)?;
        let current = self.current.load_full();
        let stream = TlsAcceptor::from(port.config(anonymous, &current)).accept(buffered(socket)).await?;
        let certificates = stream.get_ref().1.peer_certificates();
        let peer = match port {
            PortKind::InternalSingleRole(_) | PortKind::Internal(_)
                if anonymous == AnonymousPolicy::Allow && certificates.is_none() =>
            {
                None
            }
            PortKind::InternalSingleRole(role) => Some(authorize_peer(&current.identity, certificates, &[role])?),
            PortKind::Internal(roles) => Some(authorize_peer(&current.identity, certificates, roles)?),
            PortKind::Grpc | PortKind::Http => None,
        };
        let trust = peer.map(|peer| PeerTrust::new(self, current, certificates, peer, None));
        Ok(Connection::tls(stream, trust))
    }

    fn log_rejection(&self, from: Option<SocketAddr>, port: PortKind, error: &io::Error) {
        let host = from.map_or_else(|| "an unknown host".into(), |from| from.ip().to_string());
        let reason = rejection::describe(error);
        match port {
            PortKind::InternalSingleRole(_) | PortKind::Internal(_) => {
                self.rejection_log.warn(&format!("rejected a connection from {host}: {reason}"))
            }
            // Debug level, because failed handshakes are common on public ports.
            PortKind::Grpc | PortKind::Http => tracing::debug!(from = host, why = reason, "rejected a connection"),
        }
    }
}
