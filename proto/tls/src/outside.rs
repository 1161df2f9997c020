//! Callers of routers: they hold them against a CA, and show no certificate themselves.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use hyper_util::rt::TokioIo;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tonic::transport::{Channel, Endpoint, Uri};
use tower::service_fn;

use crate::certificate::Certificate;
use crate::connect::{address_of, dial, server_name};
use crate::connection::{Connection, buffered};
use crate::identity::Role;
use crate::{HANDSHAKE, chain, material, refusal};

/// A file with the certificates of the CAs that routers are held against. It is read for each connection, so it may change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CaFile {
    path: Arc<Path>,
    /// Whoever has another role is refused.
    role: Option<Role>,
}

/// What is spoken on a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// gRPC.
    Grpc,
    /// HTTP/1.1.
    Http,
}

// === impl CaFile ===

impl CaFile {
    /// The CAs of this file.
    pub fn new(path: impl Into<PathBuf>) -> CaFile {
        CaFile { path: path.into().into(), role: None }
    }

    /// The same for processes of this role alone: to anybody else of the cluster no connection comes about.
    pub fn of(self, role: Role) -> CaFile {
        CaFile { role: Some(role), ..self }
    }

    /// Opens a connection to a router, or to a process of the role that was asked for, at a `host:port`.
    pub async fn connect(&self, address: &str, protocol: Protocol) -> io::Result<Connection> {
        let mut config = self.config().await?;
        config.alpn_protocols = vec![match protocol {
            Protocol::Grpc => b"h2".to_vec(),
            Protocol::Http => b"http/1.1".to_vec(),
        }];
        let socket = dial(address).await?;
        let opened =
            timeout(HANDSHAKE, TlsConnector::from(Arc::new(config)).connect(server_name(address)?, buffered(socket)));
        let held = opened.await?.and_then(|stream| {
            if let Some(role) = self.role {
                refusal::is_one_of(&refusal::named(stream.get_ref().1.peer_certificates())?.identity, &[role])?;
            }
            Ok(stream)
        });
        let stream = held.map_err(|error| {
            io::Error::new(error.kind(), format!("failed to connect to {address}: {}", refusal::why(&error)))
        })?;
        Ok(Connection::secured(stream, None))
    }

    /// A channel to a router at this endpoint, `http://host:port`. It connects when it is used, and again after it broke.
    pub fn channel(&self, endpoint: &Endpoint) -> Channel {
        let ca = self.clone();
        endpoint.connect_with_connector_lazy(service_fn(move |uri: Uri| {
            let ca = ca.clone();
            async move { ca.connect(&address_of(&uri)?, Protocol::Grpc).await.map(TokioIo::new) }
        }))
    }

    async fn config(&self) -> io::Result<rustls::ClientConfig> {
        let unusable = |why: String| {
            io::Error::new(
                io::ErrorKind::InvalidInput,
                format!("failed to read the CA file {}: {why}", self.path.display()),
            )
        };
        let text = tokio::fs::read(&self.path).await.map_err(|why| unusable(why.to_string()))?;
        let authorities = Certificate::read_all(&text).map_err(|why| unusable(chain(&why)))?;
        let roots = material::roots(&authorities).map_err(|why| unusable(why.to_string()))?;
        Ok(material::client(&Arc::new(roots)).with_no_client_auth())
    }
}
