//! What a token claims.

use std::collections::BTreeSet;

use dnc_core::access::Role;
use dnc_core::catalog::Catalog;
use dnc_core::failure::MAX_ID_BYTES;
use dnc_core::ids::TenantId;
use dnc_core::tenant::DEFAULT_TENANT_ID;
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

/// The tenants that a token is for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TokenTenants {
    /// All of them: it has a cluster-wide role.
    All,
    /// One of these. Names that no tenant has are ignored, because a claim can also list other groups.
    OneOf(Vec<String>),
    /// It names none, and no fallback is configured.
    Unnamed,
}

impl TokenTenants {
    /// The tenant for a request that names `named`; `None` for the whole cluster.
    pub fn choose(&self, catalog: &Catalog, named: Option<&[u8]>) -> Result<Option<TenantId>, BadToken> {
        let names = match self {
            Self::All => return Ok(None),
            _ if catalog.founding.is_none() => return Err(BadToken::NotYet),
            Self::Unnamed if catalog.tenants.len() > 1 => return Err(BadToken::NoTenant),
            Self::Unnamed => return Ok(Some(DEFAULT_TENANT_ID)),
            Self::OneOf(names) => names,
        };
        let tenants: Vec<_> = names.iter().filter_map(|name| catalog.tenant_named(name)).collect();
        let chosen = tenants.iter().find(|tenant| tenants.len() == 1 || Some(tenant.name.as_bytes()) == named);
        chosen.map(|tenant| Some(tenant.id)).ok_or(if tenants.is_empty() {
            BadToken::Tenant
        } else {
            BadToken::SeveralTenants
        })
    }

    /// The names in the token.
    pub fn into_names(self) -> Vec<String> {
        if let Self::OneOf(names) = self { names } else { Vec::new() }
    }

    /// Whether the result of [`Self::choose`] can differ between requests.
    pub fn depends_on_request(&self) -> bool {
        match self {
            Self::All => false,
            Self::OneOf(names) => names.len() > 1,
            Self::Unnamed => true,
        }
    }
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
    pub fn subject(&self, options: &JwtOptions) -> String {
        [&options.subject_claim, "sub"]
            .into_iter()
            .find_map(|name| self.find(name)?.as_str())
            .unwrap_or("nameless")
            .to_owned()
    }

    /// The user's readable name, if the token was issued to the console.
    pub fn user(&self, options: &JwtOptions) -> Option<String> {
        // Providers differ in the claim that names the client. An ID token may have only its audience.
        let clients = ["azp", "client_id", "cid", "appid", "aud"].into_iter().find_map(|claim| self.names(claim))?;
        if options.client_id.is_empty() || !clients.contains(&options.client_id.as_str()) {
            return None;
        }
        let chosen = Some(options.subject_claim.as_str()).filter(|claim| *claim != "sub");
        let mut claims = chosen.into_iter().chain(["email", "preferred_username", "upn", "name", "sub"]);
        let is_usable = |name: &&str| (1..=MAX_ID_BYTES).contains(&name.len());
        let name = claims.find_map(|claim| self.find(claim)?.as_str().map(str::trim).filter(is_usable));
        Some(name.unwrap_or("nameless").to_owned())
    }

    /// Whether it reports an event, such as a logout (RFC 8417). Such a token has the issuer and audience of an access token.
    pub fn is_event(&self) -> bool {
        self.others.get("events").is_some_and(Value::is_object)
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

    /// The names in a claim: a string, the strings of an array, or the keys of an object. `None` if there is no such claim.
    fn names(&self, claim: &str) -> Option<Vec<&str>> {
        Some(match self.find(claim)? {
            Value::Null => return None,
            Value::Array(items) => items.iter().filter_map(Value::as_str).collect(),
            Value::Object(members) => members.keys().map(String::as_str).collect(),
            other => Vec::from_iter(other.as_str()),
        })
    }

    /// Its roles and its tenants. A role is cluster-wide only if it says so.
    pub fn rights(&self, options: &JwtOptions) -> Result<(Vec<Role>, TokenTenants), BadToken> {
        let mut names = self.names(&options.role_claim).unwrap_or_default();
        if self.find(&options.role_claim).is_some_and(Value::is_string) && !options.role_map.contains_key(names[0]) {
            names = names[0].split_whitespace().collect();
        }
        // A claim also lists the roles of other services.
        let role =
            |name| if options.role_map.is_empty() { parse_role(name) } else { parse_role(options.role_map.get(name)?) };
        let (cluster_wide, of_tenant): (Vec<_>, Vec<_>) =
            names.into_iter().filter_map(role).partition(|(_, is_wide)| *is_wide);
        let (roles, tenants) = match self.names(&options.tenant_claim) {
            Some(_) if of_tenant.is_empty() && !cluster_wide.is_empty() => return Err(BadToken::Reach),
            Some(names) => {
                // Keycloak writes a group as a path.
                let names: BTreeSet<&str> = names.into_iter().map(|name| name.trim_start_matches('/')).collect();
                (of_tenant, TokenTenants::OneOf(names.into_iter().map(str::to_owned).collect()))
            }
            None if !cluster_wide.is_empty() => (cluster_wide, TokenTenants::All),
            None if options.fallback_tenant.is_empty() => (of_tenant, TokenTenants::Unnamed),
            None => (of_tenant, TokenTenants::OneOf(vec![options.fallback_tenant.clone()])),
        };
        Ok((roles.into_iter().map(|(role, _)| role).collect(), tenants))
    }
}

/// A role, and whether it is cluster-wide.
pub fn parse_role(name: &str) -> Option<(Role, bool)> {
    let role = name.strip_prefix(WHOLE_CLUSTER);
    Some((role.unwrap_or(name).parse().ok()?, role.is_some()))
}

/// Whatever is not a time is one that has passed.
fn millis(seconds: f64) -> u64 {
    (seconds * 1_000.0) as u64
}
