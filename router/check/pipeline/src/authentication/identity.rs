//! Who a client is, for a console that shows only what its user may do.

use dnc_clock::now_ms;
use dnc_core::access::Principal;
use dnc_meta_client::CatalogSnapshot;

use super::jwt::{SignIn, Tokens};
use super::{AuthError, Authentication, Mode};
use crate::{Pipeline, telemetry};

/// The owner of a valid key or token.
#[derive(Clone, Debug)]
pub struct Identity {
    /// Its name, roles and tenant.
    pub principal: Principal,
    /// The user's name, if the token is from a sign-in at the identity provider.
    pub user: Option<String>,
    /// The names of the tenants that it is for; empty if it is cluster-wide.
    pub tenants: Vec<String>,
}

impl Pipeline {
    /// Validates a key or a token, whatever its permissions.
    pub fn identify(&self, credential: &[u8]) -> Result<Identity, AuthError> {
        let authentication = &self.0.authentication;
        let is_enforced = authentication.mode == Mode::Required;
        authentication.identify(credential).inspect_err(|why| telemetry::unauthorized(why.word(), is_enforced))
    }

    /// Sign-in through the identity provider, if it is configured and clients are authenticated.
    pub fn sign_in(&self) -> Option<SignIn<'_>> {
        let Authentication { mode, tokens, .. } = &self.0.authentication;
        tokens.as_ref().filter(|_| *mode != Mode::Off)?.sign_in()
    }
}

impl Authentication {
    fn identify(&self, credential: &[u8]) -> Result<Identity, AuthError> {
        let known = self.cluster.known();
        let mut tenants = self.tenants_of_token(&known, credential)?;
        let session = self.look_up(&known, credential, tenants.first().map(String::as_bytes))?;
        if tenants.is_empty() {
            tenants.extend(session.tenant().and_then(|name| name.to_str().ok()).map(str::to_owned));
        }
        Ok(Identity { principal: session.seen.principal.clone(), user: session.user().map(str::to_owned), tenants })
    }

    /// The existing tenants that a token names.
    fn tenants_of_token(&self, known: &CatalogSnapshot, credential: &[u8]) -> Result<Vec<String>, AuthError> {
        let Some(tokens) = self.tokens.as_ref().filter(|_| Tokens::is_meant(credential)) else { return Ok(Vec::new()) };
        let mut names = tokens.read(credential, now_ms())?.tenants.into_names();
        names.retain(|name| known.catalog.tenant_named(name).is_some());
        Ok(names)
    }
}
