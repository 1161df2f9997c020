//! Identifies the owner of a credential, so that the console can show only the actions that its user may take.

use dnc_clock::now_ms;
use dnc_core::catalog::access::Principal;
use dnc_core::catalog::access::users::SESSION_PREFIX;
use dnc_meta_client::CatalogSnapshot;

use super::jwt::{OidcClient, TokenVerifier};
use super::{AuthError, AuthMode, Authentication};
use crate::{Pipeline, telemetry};

/// The owner of a valid key or token.
#[derive(Clone, Debug)]
pub struct Identity {
    /// The owner's name, roles and tenant.
    pub principal: Principal,
    /// The user's name, if the token is from a sign-in.
    pub user: Option<String>,
    /// The names of the tenants that the credential can access; empty if it is cluster-wide.
    pub tenants: Vec<String>,
}

impl Pipeline {
    /// Validates a key or a token, whatever its permissions.
    pub fn identify(&self, credential: &[u8]) -> Result<Identity, AuthError> {
        let authentication = &self.0.authentication;
        let is_enforced = authentication.mode == AuthMode::Required;
        authentication
            .identify(credential)
            .inspect_err(|error| telemetry::count_unauthorized(error.metric_label(), is_enforced))
    }

    /// Returns the OpenID Connect client, if sign-in is configured and authentication is not off.
    pub fn oidc_client(&self) -> Option<OidcClient<'_>> {
        let Authentication { mode, tokens, .. } = &self.0.authentication;
        tokens.as_ref().filter(|_| *mode != AuthMode::Off)?.oidc_client()
    }
}

impl Authentication {
    fn identify(&self, credential: &[u8]) -> Result<Identity, AuthError> {
        let snapshot = self.cluster.snapshot();
        let mut tenants = self.tenants_of_token(&snapshot, credential)?;
        let session = self.verify_credential(&snapshot, credential, tenants.first().map(String::as_bytes))?;
        if tenants.is_empty() {
            tenants.extend(session.tenant().and_then(|name| name.to_str().ok()).map(str::to_owned));
        }
        Ok(Identity { principal: session.data.principal.clone(), user: session.user().map(str::to_owned), tenants })
    }

    /// The existing tenants that a token names.
    fn tenants_of_token(&self, snapshot: &CatalogSnapshot, credential: &[u8]) -> Result<Vec<String>, AuthError> {
        let is_jwt = TokenVerifier::looks_like_jwt(credential) && !credential.starts_with(SESSION_PREFIX.as_bytes());
        let Some(tokens) = self.tokens.as_ref().filter(|_| is_jwt) else {
            return Ok(Vec::new());
        };
        let mut names = tokens.verify(credential, now_ms())?.tenants.into_names();
        names.retain(|name| snapshot.catalog.tenant_named(name).is_some());
        Ok(names)
    }
}
