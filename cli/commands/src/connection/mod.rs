//! Where a command's routers are and who it calls as: from flags and variables, or from a saved context.

pub mod contexts;
mod probe;

use std::ffi::OsStr;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use dnc_client::{CaFile, Client};
use dnc_core::access::ApiKey;
use serde::{Deserialize, Serialize};

use self::contexts::Contexts;
use crate::args::Caller;

/// Where the router of `dnc dev` listens, and so where commands look unless they are told.
pub const USUAL_ROUTER: &str = "http://127.0.0.1:7400";
/// The variable that holds the caller's API key where no file does.
const KEY_VARIABLE: &str = "DNC_API_KEY";

/// Routers, and who calls them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Connection {
    /// One at least, in the order in which they are tried.
    pub routers: Vec<String>,
    /// File with the CA of their certificates.
    pub ca: Option<PathBuf>,
    /// The tenant to call for.
    pub tenant: Option<String>,
    /// File with the API key. A context never holds the key itself.
    pub key_file: Option<PathBuf>,
}

// === impl Connection ===

impl Connection {
    /// The connection that a command is told to use.
    pub fn of(caller: &Caller) -> Result<Connection> {
        let Caller { router, ca, tenant, key_file, context, .. } = caller.clone();
        let context = context.filter(|name| !name.is_empty());
        let told = Connection { routers: router, ca, tenant, key_file };
        // A context's key and tenant are for its own routers alone.
        if !told.routers.is_empty() {
            ensure!(
                context.is_none(),
                "cannot use both a context and a router (--router, DNC_ROUTER); remove one of them"
            );
            return Ok(told);
        }
        let usual = || Connection { routers: vec![USUAL_ROUTER.into()], ..Connection::default() };
        let saved = Contexts::read()?.chosen(context.as_deref())?.unwrap_or_else(usual);
        Ok(Connection {
            routers: saved.routers,
            ca: either("DNC_CA", told.ca, saved.ca)?,
            tenant: either("DNC_TENANT", told.tenant, saved.tenant)?,
            key_file: either("DNC_KEY_FILE", told.key_file, saved.key_file)?,
        })
    }

    /// A client of its routers, once one of them is seen to be there.
    pub fn open(&self, limit: Duration) -> Result<Client> {
        let client = self.client()?;
        probe::any_router(&self.routers, self.ca.is_some(), limit)?;
        Ok(client)
    }

    /// The key to call with, if there is one.
    pub fn api_key(&self) -> Result<Option<ApiKey>> {
        if let Some(file) = &self.key_file {
            return Ok(dnc_keyring::api_key::read_key(file)?);
        }
        match std::env::var(KEY_VARIABLE) {
            Ok(key) if !key.is_empty() => Ok(Some(key.trim().parse().context(KEY_VARIABLE)?)),
            _ => Ok(None),
        }
    }

    fn client(&self) -> Result<Client> {
        let ca = self.ca.as_ref().map(CaFile::new);
        let mut client = Client::trusting(&self.routers, ca.as_ref())?.on_default_tenant(warn_of_default_tenant);
        if let Some(tenant) = &self.tenant {
            client = client.for_tenant(tenant)?;
        }
        if let Some(key) = self.api_key()? {
            client = client.with_key(key.expose())?;
        }
        Ok(client)
    }
}

fn warn_of_default_tenant() {
    static ONCE: std::sync::Once = std::sync::Once::new();
    ONCE.call_once(|| {
        crate::output::note("warning: no tenant was given, so the tenant `default` is used; pass --tenant")
    });
}

/// What a command is told, or else what its context says. A flag may differ from that; a variable that does may have been forgotten.
fn either<T: AsRef<OsStr> + PartialEq>(variable: &str, told: Option<T>, saved: Option<T>) -> Result<Option<T>> {
    if let (Some(told), Some(saved)) = (&told, &saved) {
        let is_variable = std::env::var_os(variable).is_some_and(|set| set == told.as_ref());
        ensure!(
            told == saved || !is_variable,
            "{variable} conflicts with the context; unset it, or run `dnc context leave`"
        );
    }
    Ok(told.or(saved))
}
