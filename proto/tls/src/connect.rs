//! Outgoing connections to other processes of the cluster.

use std::io;
use std::sync::Arc;

use hyper_util::rt::TokioIo;
use rustls::pki_types::ServerName;
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tonic::transport::{Channel, Endpoint, Uri};
use tower::service_fn;

use crate::certificate::host;
use crate::connection::{Connection, buffered};
use crate::identity::Role;
use crate::plaintext::PeerKind;
use crate::rejection::{self, authorize_peer};
use crate::trust::PeerTrust;
use crate::{HANDSHAKE_TIMEOUT, Shared, Tls, TlsMode};

/// The `host:port` of a URI.
#[allow(clippy::result_large_err)]
pub(crate) fn uri_address(uri: &Uri) -> io::Result<String> {
    let authority =
        uri.authority().ok_or_else(|| io::Error::new(io::ErrorKind::InvalidInput, "the address has no host:port"))?;
    Ok(authority.to_string())
}

/// Returns the host of a `host:port` as the name to verify the server's certificate against.
pub(crate) fn server_name(address: &str) -> io::Result<ServerName<'static>> {
    let name = ServerName::try_from(host(address).to_owned());
    name.map_err(|_| io::Error::new(io::ErrorKind::InvalidInput, format!("{address} has no valid host name")))
}

/// Opens a TCP connection with `TCP_NODELAY`.
pub(crate) async fn dial(address: &str) -> io::Result<TcpStream> {
    let socket = TcpStream::connect(address).await?;
    socket.set_nodelay(true)?;
    Ok(socket)
}

// === impl Tls ===

impl Tls {
    /// Connects to the process at `address`, a `host:port`. Its certificate must have `role` and be valid for the host.
    /// If plaintext is permitted and the peer does not use TLS, falls back to plaintext.
    pub async fn connect(&self, address: &str, role: Role) -> io::Result<Connection> {
        let socket = dial(address).await?;
        let Some(shared) = &self.0 else { return Ok(Connection::plaintext(socket)) };
        let result = timeout(HANDSHAKE_TIMEOUT, shared.client_handshake(socket, address, role)).await;
        let result = result.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()));
        if let Err(error) = &result
            && shared.mode == TlsMode::Permitted
            && rejection::is_non_tls_peer(error)
        {
            shared
                .plaintext_log
                .warn(&format!("the {role} at {address} does not use TLS yet; connecting in plaintext"));
            return Ok(Connection::counted_plaintext(dial(address).await?, PeerKind::Process));
        }
        result.map_err(|error| {
            let reason = rejection::describe(&error);
            shared.rejection_log.warn(&format!("failed to connect to the {role} at {address}: {reason}"));
            io::Error::new(error.kind(), reason)
        })
    }

    /// Returns a gRPC channel to the process with `role` at `endpoint` (`http://host:port`). It connects lazily, and
    /// reconnects after a failure.
    pub fn channel(&self, endpoint: &Endpoint, role: Role) -> Channel {
        if !self.is_enabled() {
            return endpoint.connect_lazy();
        }
        let tls = self.clone();
        endpoint.connect_with_connector_lazy(service_fn(move |uri: Uri| {
            let tls = tls.clone();
            async move { tls.connect(&uri_address(&uri)?, role).await.map(TokioIo::new) }
        }))
    }
}

// === impl Shared ===

impl Shared {
    async fn client_handshake(
        self: &Arc<Self>,
        socket: TcpStream,
        address: &str,
        role: Role,
    ) -> io::Result<Connection> {
        let current = self.current.load_full();
        let connector = TlsConnector::from(current.client.clone());
        let stream = connector.connect(server_name(address)?, buffered(socket)).await?;
        let certificates = stream.get_ref().1.peer_certificates();
        let peer = authorize_peer(&current.identity, certificates, &[role])?;
        let trust = PeerTrust::new(self, current, certificates, peer, Some(address));
        Ok(Connection::tls(stream, Some(trust)))
    }
}
