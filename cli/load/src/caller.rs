//! Whom routers see, and how connections to them are opened.

use std::io;

use dnc_proto::TENANT_KEY;
use dnc_tls::{CaFile, Connection, Protocol, Role, Tls};
use http::header::{AUTHORIZATION, HeaderMap, HeaderValue};
use tonic::Status;

/// Who calls. By default somebody without a key, for the default tenant, in the clear.
#[derive(Clone, Default)]
pub struct Caller {
    /// What routers at `https://host:port` are held against.
    pub ca: Option<CaFile>,
    /// The API key.
    pub key: Option<String>,
    /// The tenant that is called for.
    pub tenant: Option<String>,
}

/// Opens a connection to a server at a `host:port`: in the clear, unless there are CAs to hold it against.
pub async fn dial(address: &str, ca: Option<&CaFile>, protocol: Protocol) -> io::Result<Connection> {
    match ca {
        Some(ca) => ca.connect(address, protocol).await,
        // In the clear nobody is asked for a role.
        None => Tls::clear().connect(address, Role::Router).await,
    }
}

// === impl Caller ===

impl Caller {
    /// Puts who calls into the headers of a call.
    pub fn sign(&self, headers: &mut HeaderMap) -> Result<(), Status> {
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

    /// The `host:port` of a router, and what it is held against.
    pub(crate) fn place<'a>(&self, router: &'a str) -> Result<(&'a str, Option<CaFile>), Status> {
        let (place, ca) = match router.split_once("://") {
            Some(("https", place)) if self.ca.is_none() => {
                return Err(Status::invalid_argument(format!(
                    "connecting to {place} requires a file with the CA that signed the router's certificate"
                )));
            }
            Some(("https", place)) => (place, self.ca.clone()),
            Some(("http", place)) => (place, None),
            // Another scheme is left in it, and is no address then.
            _ => (router, self.ca.clone()),
        };
        Ok((place.trim_end_matches('/'), ca))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_router_is_secured_by_its_address_or_else_by_whether_there_is_a_ca() {
        let clear = Caller::default();
        let secured = Caller { ca: Some(CaFile::new("ca.pem")), ..Caller::default() };
        let place = |caller: &Caller, router| caller.place(router).map(|(place, ca)| (place.to_owned(), ca.is_some()));
        let is = |secured| Some(("h:1".to_owned(), secured));
        assert_eq!(place(&clear, "http://h:1/").ok(), is(false));
        assert_eq!(place(&secured, "http://h:1").ok(), is(false));
        assert_eq!(place(&secured, "https://h:1").ok(), is(true));
        assert_eq!((place(&clear, "h:1").ok(), place(&secured, "h:1").ok()), (is(false), is(true)));
        assert!(place(&clear, "https://h:1").is_err());
    }
}
