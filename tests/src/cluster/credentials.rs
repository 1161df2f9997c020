//! Test credentials for a secured cluster, and connections that use them.

use std::fmt;
use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, Result};
use dnc_client::Client;
use dnc_tls::{CaFile, Role, Tls};
use tonic::transport::{Channel, Endpoint};

use super::{Cluster, url};
use crate::grpc::RouterClient;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// The RPC timeout for nodes and meta voters. It is long because computing checksums reads all of a node's data.
pub(super) const RPC_TIMEOUT: Duration = Duration::from_secs(20);

/// The credentials for a cluster that requires TLS and API keys.
#[derive(Clone, Debug)]
pub struct Credentials {
    /// The CA that verifies the routers' certificates.
    pub(super) ca: CaFile,
    /// An admin's API key, for routers.
    pub(super) key: String,
    /// An operator's certificate, for nodes and voters.
    pub(super) operator: Tls,
}

/// A router's gRPC address, with the credentials that it requires.
#[derive(Clone, Debug)]
pub struct RouterEndpoint {
    address: SocketAddr,
    credentials: Option<Credentials>,
}

// === impl RouterEndpoint ===

impl RouterEndpoint {
    /// Connects to this router only, without failover.
    pub async fn connect(&self) -> Result<RouterClient> {
        match &self.credentials {
            None => RouterClient::connect(self.address).await,
            Some(Credentials { ca, key, .. }) => RouterClient::with_key(ca.channel(&endpoint(self.address)?), key),
        }
    }

    /// Creates a client that tries these routers in order. They must belong to the same cluster.
    pub fn client<'c>(routers: impl IntoIterator<Item = &'c RouterEndpoint>) -> Result<Client> {
        let mut routers = routers.into_iter().peekable();
        let first = *routers.peek().context("there is no router")?;
        let urls = routers.map(RouterEndpoint::to_string);
        Ok(match &first.credentials {
            None => Client::new(urls)?,
            Some(Credentials { ca, key, .. }) => Client::trusting(urls, Some(ca))?.with_key(key)?,
        })
    }
}

impl fmt::Display for RouterEndpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}://{}", if self.credentials.is_some() { "https" } else { "http" }, self.address)
    }
}

// === impl Cluster ===

impl Cluster {
    /// Returns the endpoints of all routers, as owned values that do not borrow the cluster.
    pub fn router_endpoints(&self) -> Vec<RouterEndpoint> {
        let to_endpoint = |address| RouterEndpoint { address, credentials: self.credentials.clone() };
        self.routers.iter().map(|router| to_endpoint(router.grpc)).collect()
    }

    /// Returns a lazily connected channel to a node or meta voter, with a timeout on each call.
    pub fn channel(&self, address: SocketAddr, role: Role) -> Result<Channel> {
        let tls = self.credentials.as_ref().map(|credentials| credentials.operator.clone()).unwrap_or_default();
        Ok(tls.channel(&endpoint(address)?.timeout(RPC_TIMEOUT), role))
    }
}

fn endpoint(address: SocketAddr) -> Result<Endpoint> {
    Ok(Endpoint::from_shared(url(address))?.connect_timeout(CONNECT_TIMEOUT))
}
