//! What a token claims.

use dnc_core::access::Role;
use dnc_core::tenant::DEFAULT_TENANT;
use serde::Deserialize;
use serde_json::{Map, Value};

use super::{BadToken, JwtOptions};

/// What stands before the name of a role that is for the whole cluster.
const WHOLE_CLUSTER: &str = "whole-cluster:";

/// Its claims.
#[derive(Deserialize)]
pub struct Claims {
    /// Seconds since 1970, and parts of them.
    exp: f64,
    #[serde(default)]
    nbf: f64,
    #[serde(flatten)]
    others: Map<String, Value>,
}

// === impl Claims ===

impl Claims {
    /// Until when it is good, milliseconds since 1970.
    pub fn expires_ms(&self) -> u64 {
        millis(self.exp)
    }

    /// The same from when on.
    pub fn begins_ms(&self) -> u64 {
        millis(self.nbf)
    }

    /// Whom it was made for.
    pub fn subject(&self) -> String {
        self.others.get("sub").and_then(Value::as_str).unwrap_or("nameless").to_owned()
    }

    /// A claim of this name, or else by way of names with a point between them, as in Keycloak's `realm_access.roles`.
    fn find(&self, name: &str) -> Option<&Value> {
        let within = || {
            let mut names = name.split('.');
            let first = self.others.get(names.next()?)?;
            names.try_fold(first, |claim, name| claim.get(name))
        };
        self.others.get(name).or_else(within)
    }

    /// What its caller may do, and for which tenant: none for the whole cluster. That must stand in the role; a token that names no
    /// tenant is for the default one.
    pub fn rights(&self, options: &JwtOptions) -> Result<(Role, Option<String>), BadToken> {
        let claim = |name: &str| self.find(name).filter(|claim| !claim.is_null());
        let said = match claim(&options.role_claim) {
            Some(Value::Array(several)) => several.iter().filter_map(Value::as_str).collect(),
            claim => Vec::from_iter(claim.and_then(Value::as_str)),
        };
        let role = |said: &str| {
            let role = said.strip_prefix(WHOLE_CLUSTER);
            Some((role.unwrap_or(said).parse().ok()?, role.is_some()))
        };
        // Lists name what is for other services, too.
        let roles: Vec<(Role, bool)> = said.into_iter().filter_map(role).collect();
        let [(role, is_whole)] = roles[..] else { return Err(BadToken::Role) };
        match claim(&options.tenant_claim) {
            Some(_) if is_whole => Err(BadToken::Reach),
            None if is_whole => Ok((role, None)),
            None => Ok((role, Some(DEFAULT_TENANT.into()))),
            Some(tenant) => Ok((role, Some(tenant.as_str().ok_or(BadToken::Tenant)?.into()))),
        }
    }
}

/// Whatever is not a time is one that has passed.
fn millis(seconds: f64) -> u64 {
    (seconds * 1_000.0) as u64
}
