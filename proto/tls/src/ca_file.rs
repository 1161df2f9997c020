//! TLS for external clients, which verify routers against a CA and present no certificate themselves.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use hyper_util::rt::TokioIo;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tonic::transport::{Channel, Endpoint, Uri};
use tower::service_fn;

use crate::certificate::Certificate;
use crate::connect::{dial, server_name, uri_address};
use crate::connection::{Connection, buffered};
use crate::identity::Role;
use crate::{HANDSHAKE_TIMEOUT, error_chain, material, rejection};

/// A file of CA certificates for verifying routers. It is reread for each connection, so it can be replaced at runtime.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CaFile {
    /// `None` stands for the system's CAs.
    path: Option<Arc<Path>>,
    /// If set, servers with any other role are rejected.
    role: Option<Role>,
}

/// The application protocol to negotiate with ALPN.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// HTTP/2 (`h2`), for gRPC.
    Grpc,
    /// HTTP/1.1, for REST.
    Http,
}

// === impl CaFile ===

impl CaFile {
    /// Trusts the CAs in the PEM file at `path`.
    pub fn new(path: impl Into<PathBuf>) -> CaFile {
        CaFile { path: Some(path.into().into()), role: None }
    }

    /// Trusts the operating system's CAs, or those in `SSL_CERT_FILE` and `SSL_CERT_DIR`.
    pub fn system() -> CaFile {
        CaFile { path: None, role: None }
    }

    /// Requires the server to have `role`. Connections to other processes of the cluster fail.
    pub fn of(self, role: Role) -> CaFile {
        CaFile { role: Some(role), ..self }
    }

    /// Connects to a router, or to a process with the required role, at `address` (`host:port`).
    pub async fn connect(&self, address: &str, protocol: Protocol) -> io::Result<Connection> {
        let mut config = self.config().await?;
        config.alpn_protocols = vec![match protocol {
            Protocol::Grpc => b"h2".to_vec(),
            Protocol::Http => b"http/1.1".to_vec(),
        }];
        let socket = dial(address).await?;
        let handshake = timeout(
            HANDSHAKE_TIMEOUT,
            TlsConnector::from(Arc::new(config)).connect(server_name(address)?, buffered(socket)),
        );
        let verified = handshake.await?.and_then(|stream| {
            if let Some(role) = self.role {
                rejection::check_role(
                    &rejection::identify_peer(stream.get_ref().1.peer_certificates())?.identity,
                    &[role],
                )?;
            }
            Ok(stream)
        });
        let stream = verified.map_err(|error| {
            io::Error::new(error.kind(), format!("failed to connect to {address}: {}", rejection::describe(&error)))
        })?;
        Ok(Connection::tls(stream, None))
    }

    /// Returns a gRPC channel to the router at `endpoint` (`http://host:port`). It connects lazily, and reconnects
    /// after a failure.
    pub fn channel(&self, endpoint: &Endpoint) -> Channel {
        let ca = self.clone();
        endpoint.connect_with_connector_lazy(service_fn(move |uri: Uri| {
            let ca = ca.clone();
            async move { ca.connect(&uri_address(&uri)?, Protocol::Grpc).await.map(TokioIo::new) }
        }))
    }

    async fn config(&self) -> io::Result<rustls::ClientConfig> {
        let Some(path) = &self.path else {
            let mut roots = rustls::RootCertStore::empty();
            roots.add_parsable_certificates(
                tokio::task::spawn_blocking(rustls_native_certs::load_native_certs).await?.certs,
            );
            return Ok(material::client_builder(&Arc::new(roots)).with_no_client_auth());
        };
        let ca_error = |error: String| {
            io::Error::new(
                io::ErrorKind::InvalidInput,
                format!("failed to read the CA file {}: {error}", path.display()),
            )
        };
        let text = tokio::fs::read(path).await.map_err(|error| ca_error(error.to_string()))?;
        let authorities = Certificate::parse_pem(&text).map_err(|error| ca_error(error_chain(&error)))?;
        let roots = material::root_store(&authorities).map_err(|error| ca_error(error.to_string()))?;
        Ok(material::client_builder(&Arc::new(roots)).with_no_client_auth())
    }
}
