//! Resolves a command's routers, tenant and credentials from flags, environment variables or a context (a saved
//! connection).

pub mod contexts;
mod probe;

use std::ffi::OsStr;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use dnc_client::{CaFile, Client};
use dnc_core::catalog::access::ApiKey;
use serde::{Deserialize, Serialize};

use self::contexts::Contexts;
use crate::args::ClientArgs;

/// The router that commands use by default. `dnc dev` listens here.
pub const DEFAULT_ROUTER: &str = "http://127.0.0.1:7400";
/// The environment variable that supplies the API key if no key file is set.
const API_KEY_ENV_VAR: &str = "DNC_API_KEY";

/// The settings needed to connect to a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ConnectionSettings {
    /// Router URLs, tried in order. Never empty.
    pub routers: Vec<String>,
    /// The CA certificate file that verifies the routers.
    pub ca: Option<PathBuf>,
    /// The tenant to act for.
    pub tenant: Option<String>,
    /// The file that contains the API key. A context never stores the key itself.
    pub key_file: Option<PathBuf>,
}

// === impl ConnectionSettings ===

impl ConnectionSettings {
    /// Resolves the settings from the arguments. The context applies only if they specify no router.
    pub fn from_args(args: &ClientArgs) -> Result<ConnectionSettings> {
        let ClientArgs { router, ca, tenant, key_file, context, .. } = args.clone();
        let context = context.filter(|name| !name.is_empty());
        let explicit = ConnectionSettings { routers: router, ca, tenant, key_file };
        // A context's key and tenant must never be sent to other routers.
        if !explicit.routers.is_empty() {
            ensure!(
                context.is_none(),
                "cannot use both a context and a router (--router, DNC_ROUTER); remove one of them"
            );
            return Ok(explicit);
        }
        let default = || ConnectionSettings { routers: vec![DEFAULT_ROUTER.into()], ..ConnectionSettings::default() };
        let saved = Contexts::read()?.select(context.as_deref())?.unwrap_or_else(default);
        Ok(ConnectionSettings {
            routers: saved.routers,
            ca: resolve_setting("DNC_CA", explicit.ca, saved.ca)?,
            tenant: resolve_setting("DNC_TENANT", explicit.tenant, saved.tenant)?,
            key_file: resolve_setting("DNC_KEY_FILE", explicit.key_file, saved.key_file)?,
        })
    }

    /// Returns a client, or fails if no router is reachable within `timeout`.
    pub fn open(&self, timeout: Duration) -> Result<Client> {
        let client = self.client()?;
        probe::wait_for_router(&self.routers, self.ca.is_some(), timeout)?;
        Ok(client)
    }

    /// Reads the API key from the key file if one is set, or else from the environment.
    pub fn api_key(&self) -> Result<Option<ApiKey>> {
        if let Some(file) = &self.key_file {
            return Ok(dnc_keyring::api_key::read_key(file)?);
        }
        match std::env::var(API_KEY_ENV_VAR) {
            Ok(key) if !key.is_empty() => Ok(Some(key.trim().parse().context(API_KEY_ENV_VAR)?)),
            _ => Ok(None),
        }
    }

    /// Only if all routers have `https://`, because with a CA, an address without a scheme would use TLS too.
    pub(crate) fn uses_system_cas(&self) -> bool {
        self.ca.is_none() && self.routers.iter().all(|router| router.starts_with("https://"))
    }

    fn client(&self) -> Result<Client> {
        let ca = self.ca.as_ref().map(CaFile::new).or(self.uses_system_cas().then(CaFile::system));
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

/// Returns the explicit value, or else the context's. A flag may override the context, but a conflicting environment
/// variable is an error, because the user may have forgotten that it is set.
fn resolve_setting<T: AsRef<OsStr> + PartialEq>(
    env_var: &str,
    explicit: Option<T>,
    saved: Option<T>,
) -> Result<Option<T>> {
    if let (Some(explicit), Some(saved)) = (&explicit, &saved) {
        let is_from_env = std::env::var_os(env_var).is_some_and(|value| value == explicit.as_ref());
        ensure!(
            explicit == saved || !is_from_env,
            "{env_var} conflicts with the context; unset it, or run `dnc context leave`"
        );
    }
    Ok(explicit.or(saved))
}
