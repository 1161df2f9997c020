//! The load generator's credentials, and opening plaintext or TLS connections to routers.

use std::io;

use dnc_proto::TENANT_KEY;
use dnc_tls::{CaFile, Connection, Protocol, Role, Tls};
use http::header::{AUTHORIZATION, HeaderMap, HeaderValue};
use tonic::Status;

/// The client's identity and trusted CA. The default has no API key, uses the default tenant and connects in plaintext.
#[derive(Clone, Default)]
pub struct Credentials {
    /// The CA that verifies the certificates of `https://` routers.
    pub ca: Option<CaFile>,
    pub key: Option<String>,
    /// The tenant to act for.
    pub tenant: Option<String>,
}

/// Connects to `host:port`: with TLS if `ca` is set, and otherwise in plaintext.
pub async fn dial(address: &str, ca: Option<&CaFile>, protocol: Protocol) -> io::Result<Connection> {
    match ca {
        Some(ca) => ca.connect(address, protocol).await,
        // A plaintext connection does not verify the peer's role.
        None => Tls::plaintext().connect(address, Role::Router).await,
    }
}

// === impl Credentials ===

impl Credentials {
    /// Adds the API key and the tenant to a request's headers.
    pub fn add_headers(&self, headers: &mut HeaderMap) -> Result<(), Status> {
        if let Some(key) = &self.key {
            let value = HeaderValue::try_from(format!("Bearer {key}"));
            let mut value = value.map_err(|_| Status::invalid_argument("invalid API key"))?;
            value.set_sensitive(true);
            headers.insert(AUTHORIZATION, value);
        }
        if let Some(tenant) = &self.tenant {
            let value = HeaderValue::try_from(tenant);
            headers.insert(TENANT_KEY, value.map_err(|_| Status::invalid_argument("invalid tenant name"))?);
        }
        Ok(())
    }

    /// Returns the `host:port` of a router URL, and the CA to verify it with (`None` for plaintext).
    pub(crate) fn parse_url<'a>(&self, router: &'a str) -> Result<(&'a str, Option<CaFile>), Status> {
        let (address, ca) = match router.split_once("://") {
            Some(("https", address)) if self.ca.is_none() => {
                return Err(Status::invalid_argument(format!(
                    "connecting to {address} requires a file with the CA that signed the router's certificate"
                )));
            }
            Some(("https", address)) => (address, self.ca.clone()),
            Some(("http", address)) => (address, None),
            // An unknown scheme is not stripped, so the address fails to parse later.
            _ => (router, self.ca.clone()),
        };
        Ok((address.trim_end_matches('/'), ca))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tls_depends_on_the_scheme_then_on_the_ca() {
        let plaintext = Credentials::default();
        let tls = Credentials { ca: Some(CaFile::new("ca.pem")), ..Credentials::default() };
        let target = |credentials: &Credentials, router| {
            credentials.parse_url(router).map(|(target, ca)| (target.to_owned(), ca.is_some()))
        };
        let expected = |tls| Some(("h:1".to_owned(), tls));
        assert_eq!(target(&plaintext, "http://h:1/").ok(), expected(false));
        assert_eq!(target(&tls, "http://h:1").ok(), expected(false));
        assert_eq!(target(&tls, "https://h:1").ok(), expected(true));
        assert_eq!((target(&plaintext, "h:1").ok(), target(&tls, "h:1").ok()), (expected(false), expected(true)));
        assert!(target(&plaintext, "https://h:1").is_err());
    }
}
