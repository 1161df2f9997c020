//! Extracts the subject, roles, tenants and validity period from a JWT's claims.

use std::collections::BTreeSet;

use dnc_core::base::failure::MAX_ID_BYTES;
use dnc_core::base::ids::TenantId;
use dnc_core::catalog::Catalog;
use dnc_core::catalog::access::Role;
use dnc_core::catalog::tenant::DEFAULT_TENANT_ID;
use serde::Deserialize;
use serde_json::{Map, Value};

use super::{JwtOptions, TokenError};

/// Marks a role name as cluster-wide.
const CLUSTER_WIDE_PREFIX: &str = "whole-cluster:";

/// The end of the year 9999.
const MAX_EXPIRY_S: f64 = 253_402_300_800.0;

/// The payload of a JWT.
#[derive(Deserialize)]
pub struct Claims {
    /// Unix time in seconds, possibly fractional.
    exp: f64,
    #[serde(default)]
    nbf: f64,
    #[serde(flatten)]
    others: Map<String, Value>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TokenTenants {
    /// The token has a cluster-wide role.
    All,
    /// The tenant names in the token. Unknown names are ignored, because a claim can also list other groups.
    OneOf(Vec<String>),
    /// The token names no tenant, and no fallback is configured.
    Unspecified,
}

impl TokenTenants {
    /// Selects the tenant for a request whose tenant header is `requested`. `None` means the whole cluster.
    pub fn choose(&self, catalog: &Catalog, requested: Option<&[u8]>) -> Result<Option<TenantId>, TokenError> {
        let names = match self {
            Self::All => return Ok(None),
            _ if catalog.bootstrap.is_none() => return Err(TokenError::NotReady),
            Self::Unspecified if catalog.tenants.len() > 1 => return Err(TokenError::NoTenant),
            Self::Unspecified => return Ok(Some(DEFAULT_TENANT_ID)),
            Self::OneOf(names) => names,
        };
        let tenants: Vec<_> = names.iter().filter_map(|name| catalog.tenant_named(name)).collect();
        let chosen = tenants.iter().find(|tenant| tenants.len() == 1 || Some(tenant.name.as_bytes()) == requested);
        chosen.map(|tenant| Some(tenant.id)).ok_or(if tenants.is_empty() {
            TokenError::UnknownTenant
        } else {
            TokenError::SeveralTenants
        })
    }

    pub fn into_names(self) -> Vec<String> {
        if let Self::OneOf(names) = self { names } else { Vec::new() }
    }

    /// Whether the result of [`Self::choose`] can differ between requests.
    pub fn depends_on_request(&self) -> bool {
        match self {
            Self::All => false,
            Self::OneOf(names) => names.len() > 1,
            Self::Unspecified => true,
        }
    }
}

// === impl Claims ===

impl Claims {
    /// The `exp` claim in Unix milliseconds.
    pub fn expires_ms(&self) -> u64 {
        millis(self.exp)
    }

    /// The `nbf` claim in Unix milliseconds.
    pub fn not_before_ms(&self) -> u64 {
        millis(self.nbf)
    }

    /// The configured subject claim, or else `sub`.
    pub fn subject(&self, options: &JwtOptions) -> String {
        [&options.subject_claim, "sub"]
            .into_iter()
            .find_map(|name| self.trusted_text(name))
            .unwrap_or("nameless")
            .to_owned()
    }

    /// The user's readable name, if the token was issued to the console.
    pub fn user(&self, options: &JwtOptions) -> Option<String> {
        // Providers put the client ID in different claims. An ID token may have only its audience.
        let clients = ["azp", "client_id", "cid", "appid", "aud"].into_iter().find_map(|claim| self.names(claim))?;
        if options.client_id.is_empty() || !clients.contains(&options.client_id.as_str()) {
            return None;
        }
        let chosen = Some(options.subject_claim.as_str()).filter(|claim| *claim != "sub");
        let mut claims = chosen.into_iter().chain(["email", "preferred_username", "upn", "name", "sub"]);
        let is_usable = |name: &&str| (1..=MAX_ID_BYTES).contains(&name.len());
        let name = claims.find_map(|claim| self.trusted_text(claim).map(str::trim).filter(is_usable));
        Some(name.unwrap_or("nameless").to_owned())
    }

    /// A claim's text, unless that is an email address that the provider has not verified: anyone could have typed it.
    fn trusted_text(&self, claim: &str) -> Option<&str> {
        self.find(claim)?.as_str().filter(|text| Some(*text) != self.unverified_email())
    }

    pub fn unverified_email(&self) -> Option<&str> {
        let is_unverified = self.others.get("email_verified").is_some_and(|value| value == false || value == "false");
        self.others.get("email")?.as_str().filter(|_| is_unverified)
    }

    /// Whether there is one issuer, and `exp` is in seconds. In milliseconds, the token would never expire.
    pub fn is_well_formed(&self) -> bool {
        self.others.get("iss").is_some_and(Value::is_string) && self.exp < MAX_EXPIRY_S
    }

    /// Whether this ID token was issued to another client, which has only added this one to its audience.
    pub fn is_for_other_client(&self, client_id: &str) -> bool {
        self.others.get("azp").is_some_and(|party| party != client_id)
    }

    /// Whether the token reports an event, such as a logout (RFC 8417). Such a token has the issuer and audience of an
    /// access token.
    pub fn is_event(&self) -> bool {
        self.others.get("events").is_some_and(Value::is_object)
    }

    /// Finds a claim by its exact name, or else by a dotted path such as Keycloak's `realm_access.roles`.
    fn find(&self, name: &str) -> Option<&Value> {
        let nested = || {
            let mut names = name.split('.');
            let first = self.others.get(names.next()?)?;
            names.try_fold(first, |claim, name| claim.get(name))
        };
        self.others.get(name).or_else(nested)
    }

    /// The names in a claim: a string, the strings of an array, or the keys of an object. `None` if there is no such
    /// claim.
    fn names(&self, claim: &str) -> Option<Vec<&str>> {
        Some(match self.find(claim)? {
            Value::Null => return None,
            Value::Array(items) => items.iter().filter_map(Value::as_str).collect(),
            Value::Object(members) => members.keys().map(String::as_str).collect(),
            other => Vec::from_iter(other.as_str()),
        })
    }

    /// A role is cluster-wide only if its name has [`CLUSTER_WIDE_PREFIX`].
    pub fn roles_and_tenants(&self, options: &JwtOptions) -> Result<(Vec<Role>, TokenTenants), TokenError> {
        let mut names = self.names(&options.role_claim).unwrap_or_default();
        if self.find(&options.role_claim).is_some_and(Value::is_string) && !options.role_map.contains_key(names[0]) {
            names = names[0].split_whitespace().collect();
        }
        // Unknown names are skipped, because the claim can also list the roles of other services.
        let role =
            |name| if options.role_map.is_empty() { parse_role(name) } else { parse_role(options.role_map.get(name)?) };
        let (cluster_wide, tenant_roles): (Vec<_>, Vec<_>) =
            names.into_iter().filter_map(role).partition(|(_, is_cluster_wide)| *is_cluster_wide);
        let (roles, tenants) = match self.names(&options.tenant_claim) {
            Some(_) if tenant_roles.is_empty() && !cluster_wide.is_empty() => return Err(TokenError::ConflictingScope),
            Some(names) => {
                // Keycloak writes a group as a path.
                let names: BTreeSet<&str> = names.into_iter().map(|name| name.trim_start_matches('/')).collect();
                (tenant_roles, TokenTenants::OneOf(names.into_iter().map(str::to_owned).collect()))
            }
            None if !cluster_wide.is_empty() => (cluster_wide, TokenTenants::All),
            None if options.fallback_tenant.is_empty() => (tenant_roles, TokenTenants::Unspecified),
            None => (tenant_roles, TokenTenants::OneOf(vec![options.fallback_tenant.clone()])),
        };
        Ok((roles.into_iter().map(|(role, _)| role).collect(), tenants))
    }
}

/// Parses a role name. The flag is true if the role is cluster-wide.
pub fn parse_role(name: &str) -> Option<(Role, bool)> {
    let role = name.strip_prefix(CLUSTER_WIDE_PREFIX);
    Some((role.unwrap_or(name).parse().ok()?, role.is_some()))
}

/// Negative values and NaN become 0, which is in the past.
fn millis(seconds: f64) -> u64 {
    (seconds * 1_000.0) as u64
}
