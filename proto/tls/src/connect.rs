//! Connections that this process opens.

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
use crate::clear::Other;
use crate::connection::{Connection, buffered};
use crate::identity::Role;
use crate::refusal::{self, hold};
use crate::trust::Trust;
use crate::{HANDSHAKE, Mode, Shared, Tls};

/// The `host:port` of a URI.
#[allow(clippy::result_large_err)]
pub(crate) fn address_of(uri: &Uri) -> io::Result<String> {
    let authority =
        uri.authority().ok_or_else(|| io::Error::new(io::ErrorKind::InvalidInput, "the address has no host:port"))?;
    Ok(authority.to_string())
}

/// The host of a `host:port`, as certificates are held against it.
pub(crate) fn server_name(address: &str) -> io::Result<ServerName<'static>> {
    let name = ServerName::try_from(host(address).to_owned());
    name.map_err(|_| io::Error::new(io::ErrorKind::InvalidInput, format!("{address} has no valid host name")))
}

/// Connects, and has what is written sent at once.
pub(crate) async fn dial(address: &str) -> io::Result<TcpStream> {
    let socket = TcpStream::connect(address).await?;
    socket.set_nodelay(true)?;
    Ok(socket)
}

// === impl Tls ===

impl Tls {
    /// Opens a connection to the process of this role at a `host:port`. It is another one's if its certificate does not name the host.
    /// Where clear connections are permitted, one that speaks no TLS is spoken with in the clear.
    pub async fn connect(&self, address: &str, role: Role) -> io::Result<Connection> {
        let socket = dial(address).await?;
        let Some(shared) = &self.0 else { return Ok(Connection::clear(socket)) };
        let opened = timeout(HANDSHAKE, shared.open(socket, address, role)).await;
        let opened = opened.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()));
        if let Err(error) = &opened
            && shared.mode == Mode::Permitted
            && refusal::is_by_no_tls(error)
        {
            shared.clear.say(&format!("the {role} at {address} does not use TLS yet; connecting in plaintext"));
            return Ok(Connection::still_clear(dial(address).await?, Other::Process));
        }
        opened.map_err(|error| {
            let why = refusal::why(&error);
            shared.complaints.say(&format!("failed to connect to the {role} at {address}: {why}"));
            io::Error::new(error.kind(), why)
        })
    }

    /// A channel to the process of this role at this endpoint, `http://host:port`. It connects when it is used, and again after it broke.
    pub fn channel(&self, endpoint: &Endpoint, role: Role) -> Channel {
        if !self.is_on() {
            return endpoint.connect_lazy();
        }
        let tls = self.clone();
        endpoint.connect_with_connector_lazy(service_fn(move |uri: Uri| {
            let tls = tls.clone();
            async move { tls.connect(&address_of(&uri)?, role).await.map(TokioIo::new) }
        }))
    }
}

// === impl Shared ===

impl Shared {
    async fn open(self: &Arc<Self>, socket: TcpStream, address: &str, role: Role) -> io::Result<Connection> {
        let current = self.current.load_full();
        let connector = TlsConnector::from(current.client.clone());
        let stream = connector.connect(server_name(address)?, buffered(socket)).await?;
        let certificates = stream.get_ref().1.peer_certificates();
        let peer = hold(&current.identity, certificates, &[role])?;
        let trust = Trust::new(self, current, certificates, peer, Some(address));
        Ok(Connection::secured(stream, Some(trust)))
    }
}
