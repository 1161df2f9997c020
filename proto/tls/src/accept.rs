//! Connections that come in: the handshake, and who may enter.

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

use crate::clear::{self, Other};
use crate::connection::{Connection, buffered};
use crate::identity::Role;
use crate::material::Material;
use crate::refusal::{self, hold};
use crate::trust::Trust;
use crate::{HANDSHAKE, HANDSHAKES, Mode, Shared, Tls};

/// Connections of those who have no certificate yet, at once.
const STRANGERS: usize = 64;

/// What is spoken at a port, and with whom.
#[derive(Clone, Copy, Debug)]
pub enum Port {
    /// Processes of the same cluster with this role.
    Only(Role),
    /// The same with one of these roles.
    Internal(&'static [Role]),
    /// gRPC, with everybody.
    Grpc,
    /// HTTP/1.1, with everybody.
    Http,
}

/// What becomes of whoever shows no certificate where processes of the cluster speak.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum AnonymousPolicy {
    /// He may enter, and is kept apart.
    Enter,
    /// He may not.
    StayOut,
}

/// What [`Tls::incoming`] gives.
pub type Incoming = BoxStream<'static, io::Result<Connection>>;

// === impl Port ===

impl Port {
    fn config(self, strangers: AnonymousPolicy, material: &Material) -> Arc<ServerConfig> {
        Arc::clone(match self {
            Port::Only(_) | Port::Internal(_) if strangers == AnonymousPolicy::Enter => &material.open,
            Port::Only(_) | Port::Internal(_) => &material.internal,
            Port::Grpc => &material.grpc,
            Port::Http => &material.http,
        })
    }
}

// === impl Tls ===

impl Tls {
    /// Takes a connection in; none if whoever opened it may not enter, which is said here. Not to be waited for where others
    /// are accepted: it can take some seconds.
    pub async fn accept(&self, socket: TcpStream, port: Port) -> Option<Connection> {
        self.admit(socket, port, AnonymousPolicy::StayOut).await
    }

    async fn admit(&self, socket: TcpStream, port: Port, strangers: AnonymousPolicy) -> Option<Connection> {
        if let Err(error) = socket.set_nodelay(true) {
            tracing::debug!(%error, "failed to set TCP_NODELAY");
        }
        let Some(shared) = &self.0 else { return Some(Connection::clear(socket)) };
        let from = socket.peer_addr().ok();
        if shared.mode == Mode::Permitted && !clear::begins_tls(&socket).await? {
            let other = Other::at(port);
            shared.tell_clear(from, other);
            return Some(Connection::still_clear(socket, other));
        }
        let taken = timeout(HANDSHAKE, shared.take(socket, port, strangers)).await;
        match taken.unwrap_or_else(|_| Err(io::Error::new(io::ErrorKind::TimedOut, "the TLS handshake timed out"))) {
            Ok(connection) => Some(connection),
            Err(error) => {
                shared.refuse(from, port, &error);
                None
            }
        }
    }

    /// The connections of a listener, for tonic's servers. Handshakes go on side by side.
    pub fn incoming(&self, listener: TcpListener, port: Port) -> Incoming {
        self.take_in(listener, port, AnonymousPolicy::StayOut)
    }

    /// The same for processes with these roles; and apart from them, those who show no certificate: they are here to get one, and must
    /// reach nothing else. Few can be here at a time.
    pub fn incoming_and_strangers(&self, listener: TcpListener, roles: &'static [Role]) -> (Incoming, Incoming) {
        let (mut apart, strangers) = mpsc::channel(STRANGERS);
        let places = Arc::new(Semaphore::new(STRANGERS));
        let incoming = self.take_in(listener, Port::Internal(roles), AnonymousPolicy::Enter).filter_map(move |taken| {
            let known = match taken {
                Ok(connection) if connection.is_strangers() => {
                    // Whoever finds no place is closed out, and comes again.
                    if let Ok(place) = Arc::clone(&places).try_acquire_owned() {
                        let _ = apart.try_send(Ok(connection.holding(place)));
                    }
                    None
                }
                taken => Some(taken),
            };
            future::ready(known)
        });
        (incoming.boxed(), strangers.boxed())
    }

    fn take_in(&self, listener: TcpListener, port: Port, strangers: AnonymousPolicy) -> Incoming {
        let tls = self.clone();
        let beginning = (listener, FuturesUnordered::new());
        let next = move |(listener, mut handshakes): (TcpListener, FuturesUnordered<_>)| {
            let tls = tls.clone();
            async move {
                loop {
                    let next = tokio::select! {
                        Some(taken) = handshakes.next(), if !handshakes.is_empty() => taken,
                        accepted = listener.accept(), if handshakes.len() < HANDSHAKES => match accepted {
                            Ok((socket, _)) => {
                                let tls = tls.clone();
                                handshakes.push(async move { tls.admit(socket, port, strangers).await }.boxed());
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
        stream::unfold(beginning, next).boxed()
    }
}

// === impl Shared ===

impl Shared {
    async fn take(
        self: &Arc<Self>,
        socket: TcpStream,
        port: Port,
        strangers: AnonymousPolicy,
    ) -> io::Result<Connection> {
        let _turn = self.handshakes.acquire().await.map_err(io::Error::other)?;
        let current = self.current.load_full();
        let stream = TlsAcceptor::from(port.config(strangers, &current)).accept(buffered(socket)).await?;
        let certificates = stream.get_ref().1.peer_certificates();
        let peer = match port {
            Port::Only(_) | Port::Internal(_) if strangers == AnonymousPolicy::Enter && certificates.is_none() => None,
            Port::Only(role) => Some(hold(&current.identity, certificates, &[role])?),
            Port::Internal(roles) => Some(hold(&current.identity, certificates, roles)?),
            Port::Grpc | Port::Http => None,
        };
        let trust = peer.map(|peer| Trust::new(self, current, certificates, peer, None));
        Ok(Connection::secured(stream, trust))
    }

    fn refuse(&self, from: Option<SocketAddr>, port: Port, error: &io::Error) {
        let host = from.map_or_else(|| "an unknown host".into(), |from| from.ip().to_string());
        let why = refusal::why(error);
        match port {
            Port::Only(_) | Port::Internal(_) => {
                self.complaints.say(&format!("rejected a connection from {host}: {why}"))
            }
            // Anybody may knock there, and many do.
            Port::Grpc | Port::Http => tracing::debug!(from = host, why, "rejected a connection"),
        }
    }
}
