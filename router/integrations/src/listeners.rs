//! The sockets of the integrations, and the loop that accepts their connections.

use std::io;
use std::net::{SocketAddr, TcpListener, UdpSocket};
use std::sync::Arc;
use std::time::Duration;

use dnc_pipeline::PeerState;
use serde::Serialize;
use socket2::{SockRef, TcpKeepalive};
use tokio::net::TcpStream;
use tokio::task::JoinSet;

use crate::Integrations;

/// The delay after a failed accept, such as when file descriptors run out.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(50);
/// Idle connections stay open, because a switch may let a call through while it reconnects. TCP keepalive probes find
/// the dead ones.
const KEEPALIVE: Duration = Duration::from_secs(60);
/// How many times to try for an ephemeral port that is free for both UDP and TCP.
const BIND_ATTEMPTS: usize = 16;

/// The bound sockets. Each is nonblocking, and absent unless it is configured.
#[derive(Debug, Default)]
pub struct Sockets {
    /// For the HTTP integrations.
    pub http: Option<TcpListener>,
    /// For the Redis protocol.
    pub resp: Option<TcpListener>,
    pub sip: Option<SipSockets>,
    /// For SIP over TLS.
    pub sip_tls: Option<TcpListener>,
}

/// The UDP and TCP sockets of one SIP address.
#[derive(Debug)]
pub struct SipSockets {
    pub(crate) udp: UdpSocket,
    pub(crate) tcp: TcpListener,
}

/// The listener of each protocol, or `None` where it is disabled.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub struct Listeners {
    /// The HTTP integrations' own port.
    pub http: Option<Listener>,
    /// The Redis protocol.
    pub resp: Option<Listener>,
    /// SIP over UDP and TCP.
    pub sip: Option<Listener>,
    /// SIP over TLS.
    pub sip_tls: Option<Listener>,
}

/// The description of an enabled listener, for logs and the web console.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct Listener {
    /// The socket's local address, with the actual port if port 0 was requested.
    pub address: SocketAddr,
    pub tls: bool,
}

impl Sockets {
    /// The addresses, given whether the HTTP and Redis listeners use TLS.
    pub fn listeners(&self, http_tls: bool, resp_tls: bool) -> Listeners {
        let describe = |socket: Option<&TcpListener>, tls| Some(Listener { address: socket?.local_addr().ok()?, tls });
        Listeners {
            http: describe(self.http.as_ref(), http_tls),
            resp: describe(self.resp.as_ref(), resp_tls),
            sip: describe(self.sip.as_ref().map(|sip| &sip.tcp), false),
            sip_tls: describe(self.sip_tls.as_ref(), true),
        }
    }
}

impl SipSockets {
    /// Binds both sockets to the same port.
    pub fn bind(address: &str) -> io::Result<Self> {
        let bind = || {
            let tcp = TcpListener::bind(address)?;
            let udp = UdpSocket::bind(tcp.local_addr()?)?;
            tcp.set_nonblocking(true)?;
            udp.set_nonblocking(true)?;
            Ok(Self { udp, tcp })
        };
        let retries = if address.ends_with(":0") { BIND_ATTEMPTS } else { 0 };
        (0..retries).find_map(|_| bind().ok()).map_or_else(bind, Ok)
    }
}

impl Integrations {
    /// Accepts and serves connections from allowed sources, within the router's connection limit. At shutdown, waits
    /// for them to close.
    pub(crate) async fn accept<F>(
        &self,
        listener: TcpListener,
        is_allowed: impl Fn(SocketAddr) -> bool,
        serve: impl Fn(TcpStream, SocketAddr, Arc<PeerState>) -> F,
    ) -> io::Result<()>
    where
        F: Future<Output = io::Result<()>> + Send + 'static,
    {
        let (listener, mut connections) = (tokio::net::TcpListener::from_std(listener)?, JoinSet::new());
        loop {
            let accepted = tokio::select! {
                () = self.services().stop.cancelled() => break,
                Some(_) = connections.join_next() => continue,
                accepted = listener.accept() => accepted,
            };
            let (socket, source) = match accepted {
                Ok(accepted) => accepted,
                Err(error) => {
                    tracing::debug!(%error, "failed to accept a connection");
                    tokio::time::sleep(ACCEPT_RETRY_DELAY).await;
                    continue;
                }
            };
            let Some(slot) =
                is_allowed(source).then(|| self.services().pipeline.admit_connection(Some(source))).flatten()
            else {
                continue;
            };
            // Best effort: the connection works without these socket options.
            let _ = socket.set_nodelay(true);
            let _ = SockRef::from(&socket).set_tcp_keepalive(&TcpKeepalive::new().with_time(KEEPALIVE));
            let serving = serve(socket, source, Arc::clone(&slot.peer));
            connections.spawn(async move {
                if let Some(Err(error)) = slot.evicted.run_until_cancelled(serving).await {
                    tracing::debug!(%error, "connection closed with an error");
                }
                drop(slot);
            });
        }
        drop(listener);
        while connections.join_next().await.is_some() {}
        Ok(())
    }
}
