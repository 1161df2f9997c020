//! What a test shows to be let into a secured cluster, and the ways to its processes that need it.

use std::fmt;
use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, Result};
use dnc_client::Client;
use dnc_tls::{CaFile, Role, Tls};
use tonic::transport::{Channel, Endpoint};

use super::{Cluster, url};
use crate::grpc::Router;

/// How long it may take to open a connection.
const CONNECT_LIMIT: Duration = Duration::from_secs(2);

/// How long a node or a voter may take to answer; checksums read all that it holds.
pub(super) const CALL_LIMIT: Duration = Duration::from_secs(20);

/// All that a secured cluster asks for.
#[derive(Clone, Debug)]
pub struct Credentials {
    /// What routers are held against.
    pub(super) ca: CaFile,
    /// An admin's API key, for routers.
    pub(super) key: String,
    /// An operator's certificate, for nodes and voters.
    pub(super) operator: Tls,
}

/// A router's address, with the credentials that it asks for.
#[derive(Clone, Debug)]
pub struct Contact {
    address: SocketAddr,
    credentials: Option<Credentials>,
}

// === impl Contact ===

impl Contact {
    /// A connection to this router alone.
    pub async fn connect(&self) -> Result<Router> {
        match &self.credentials {
            None => Router::connect(self.address).await,
            Some(Credentials { ca, key, .. }) => Router::with_key(ca.channel(&endpoint(self.address)?), key),
        }
    }

    /// A client of these routers of one cluster, the first one first.
    pub fn client<'c>(routers: impl IntoIterator<Item = &'c Contact>) -> Result<Client> {
        let mut routers = routers.into_iter().peekable();
        let first = *routers.peek().context("there is no router")?;
        let urls = routers.map(Contact::to_string);
        Ok(match &first.credentials {
            None => Client::new(urls)?,
            Some(Credentials { ca, key, .. }) => Client::trusting(urls, Some(ca))?.with_key(key)?,
        })
    }
}

impl fmt::Display for Contact {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}://{}", if self.credentials.is_some() { "https" } else { "http" }, self.address)
    }
}

// === impl Cluster ===

impl Cluster {
    /// All routers, for callers that outlive a borrow of the cluster.
    pub fn contacts(&self) -> Vec<Contact> {
        let contact = |address| Contact { address, credentials: self.credentials.clone() };
        self.routers.iter().map(|router| contact(router.grpc)).collect()
    }

    /// A connection to a node or a voter, with a deadline on each call. It opens at first use.
    pub fn channel(&self, address: SocketAddr, role: Role) -> Result<Channel> {
        let tls = self.credentials.as_ref().map(|credentials| credentials.operator.clone()).unwrap_or_default();
        Ok(tls.channel(&endpoint(address)?.timeout(CALL_LIMIT), role))
    }
}

fn endpoint(address: SocketAddr) -> Result<Endpoint> {
    Ok(Endpoint::from_shared(url(address))?.connect_timeout(CONNECT_LIMIT))
}
