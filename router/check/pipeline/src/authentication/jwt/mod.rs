//! JWT authentication, an alternative to API keys. A company's identity provider signs the tokens, and each router
//! loads its public keys (JWKS).
//!
//! A token names the client, its tenants and its roles. It then works like an API key, but it cannot be revoked: it is
//! valid until it expires or its signing key is removed. [`keys`] loads the public keys, [`signature`] verifies
//! signatures, and [`oidc`] obtains tokens for the console's users.

mod claims;
mod keys;
mod oidc;
mod signature;
#[cfg(any(test, feature = "testing"))]
pub mod testing;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, Weak};

use dnc_core::catalog::access::Role;
use jsonwebtoken::errors::ErrorKind;
use jsonwebtoken::{Validation, decode, decode_header};
use serde::{Deserialize, Serialize};

pub use self::claims::TokenTenants;
use self::claims::{Claims, parse_role};
pub use self::keys::{JwksError, PublicKey, PublicKeys};
use self::oidc::Provider;
pub use self::oidc::{Credentials, Endpoints, Grant, OidcClient, SignInError};
pub use super::identity::Identity;

/// The allowed clock skew. A token is accepted this long before `nbf` and after `exp`.
const LEEWAY_MS: u64 = 10_000;

/// Settings for JWT authentication.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct JwtOptions {
    /// The issuer's public keys, as a JSON Web Key Set: a file path or an https URL. If it is empty, tokens are not
    /// accepted.
    pub jwks: String,
    /// The required value of the `iss` claim.
    pub issuer: String,
    /// A value that the `aud` claim must contain.
    pub audience: String,
    /// The claim with the roles: a space-separated string, an array, or an object's keys. Dots select a nested claim.
    pub role_claim: String,
    /// The role for each of the identity provider's role names. If it is not empty, other names are ignored.
    pub role_map: BTreeMap<String, String>,
    /// The claim with the tenants: a string, an array, or an object's keys.
    pub tenant_claim: String,
    /// The tenant of a token without the tenant claim. If it is empty, a cluster with several tenants rejects such
    /// tokens.
    pub fallback_tenant: String,
    /// The claim that identifies the user in the audit log.
    pub subject_claim: String,
    /// A PEM file with further CA certificates for the identity provider.
    pub ca_file: PathBuf,
    /// The console's client ID at the identity provider. Setting it enables sign-in with OpenID Connect.
    pub client_id: String,
    /// A file with the client secret, if the provider requires one.
    pub client_secret_file: PathBuf,
    /// The scopes that a sign-in requests, separated by spaces.
    pub scopes: String,
    /// Further parameters of the authorization request, such as `audience` or `resource`.
    pub authorization_params: BTreeMap<String, String>,
}

/// Verifies JWTs against the issuer's public keys.
pub struct TokenVerifier {
    options: JwtOptions,
    keys: PublicKeys,
    provider: Provider,
}

/// The contents of a verified token.
#[derive(Debug)]
pub struct Token {
    /// The client's name for the audit log.
    pub subject: String,
    /// The user's name, if the token was issued to the console.
    pub user: Option<String>,
    /// The token's first role.
    pub role: Role,
    /// Any additional roles.
    pub other_roles: Vec<Role>,
    /// The tenants that the token can access.
    pub tenants: TokenTenants,
    /// The expiry time, including the leeway, in Unix milliseconds.
    pub expires_ms: u64,
    /// The signing key. The token becomes invalid when this key is dropped from the JWKS.
    pub signed_by: Weak<PublicKey>,
}

/// Why a token was rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TokenError {
    /// The credential is not a JWT, or lacks a required claim.
    #[error("invalid token: expected a JWT that is signed with RS256 or ES256 and has an `exp` claim in seconds")]
    Malformed,
    /// This router has not loaded the signing keys or the catalog yet.
    #[error("this router has not loaded the token signing keys (JWKS) yet; retry shortly")]
    NotReady,
    #[error("this token is signed with a key that is not in the router's JWKS")]
    UnknownSigner,
    /// The token was forged or modified.
    #[error("this token's signature is invalid")]
    InvalidSignature,
    /// The `iss` or `aud` claim does not match the settings.
    #[error("this token's issuer or audience does not match jwt.issuer or jwt.audience")]
    WrongIssuerOrAudience,
    /// The `nbf` claim is in the future.
    #[error("this token is not valid yet")]
    NotYetValid,
    /// The `exp` claim is in the past.
    #[error("this token has expired")]
    Expired,
    #[error(
        "this token has no known role; its role claim needs admin, compliance, telephony, consent, security, operator, reader, or a name in jwt.role_map"
    )]
    NoRole,
    /// The token has a tenant claim, but only cluster-wide roles.
    #[error("this token is cluster-wide, so it must not have a tenant claim")]
    ConflictingScope,
    /// None of the token's tenants exists.
    #[error("the tenant named in this token does not exist")]
    UnknownTenant,
    /// The token names no tenant, and the cluster has several.
    #[error(
        "this token has no tenant claim, and the cluster has several tenants; add the claim, or set jwt.fallback_tenant"
    )]
    NoTenant,
    /// The token has several tenants, and the request does not select one of them.
    #[error("this token is for several tenants; the header x-dnc-tenant must name one of them")]
    SeveralTenants,
    /// The token reports an event, such as a logout, and is not an access token.
    #[error("this is a logout or security event token; send an access token")]
    SecurityEvent,
}

// === impl JwtOptions ===

impl Default for JwtOptions {
    fn default() -> Self {
        Self {
            jwks: String::new(),
            issuer: String::new(),
            audience: String::new(),
            role_claim: "dnc_role".into(),
            role_map: BTreeMap::new(),
            tenant_claim: "dnc_tenant".into(),
            fallback_tenant: String::new(),
            subject_claim: "sub".into(),
            ca_file: PathBuf::new(),
            client_id: String::new(),
            client_secret_file: PathBuf::new(),
            scopes: "openid profile email offline_access".into(),
            authorization_params: BTreeMap::new(),
        }
    }
}

impl JwtOptions {
    /// Describes the first invalid setting, if there is one.
    pub fn validation_error(&self) -> Option<&'static str> {
        let required = [&self.issuer, &self.audience, &self.role_claim, &self.tenant_claim];
        match self.jwks.as_str() {
            "" if !self.client_id.is_empty() => Some("client_id requires jwks to be set"),
            "" => None,
            url if url.starts_with("http://") => Some("jwks must be a file path or an https:// URL"),
            _ if required.into_iter().any(String::is_empty) => {
                Some("jwks requires issuer, audience, role_claim and tenant_claim to be set")
            }
            _ if self.role_map.values().any(|role| parse_role(role).is_none()) => Some(
                "each value of role_map must be admin, compliance, telephony, consent, security, operator or reader, optionally after whole-cluster:",
            ),
            _ if self.client_id.is_empty() => None,
            _ if !self.issuer.starts_with("https://") => Some("client_id requires issuer to be an https:// URL"),
            _ if !self.client_secret_file.as_os_str().is_empty() && !self.client_secret_file.is_file() => {
                Some("client_secret_file must be an existing file")
            }
            _ => None,
        }
    }
}

// === impl TokenVerifier ===

impl TokenVerifier {
    pub fn new(options: JwtOptions, keys: PublicKeys) -> Self {
        signature::install();
        Self { options, keys, provider: Provider::default() }
    }

    /// Returns the OpenID Connect client, if sign-in is configured.
    pub fn oidc_client(&self) -> Option<OidcClient<'_>> {
        (!self.options.client_id.is_empty()).then_some(OidcClient(self))
    }

    /// Whether a credential should be treated as a JWT. API keys never contain a dot.
    pub fn looks_like_jwt(credential: &[u8]) -> bool {
        credential.contains(&b'.')
    }

    /// Verifies a token's signature, issuer, audience and validity period. Also returns its key.
    fn verify_for(&self, audience: &str, token: &[u8], now_ms: u64) -> Result<(Claims, Arc<PublicKey>), TokenError> {
        let header = decode_header(token).map_err(|_| TokenError::Malformed)?;
        let key = self.keys.find(header.kid.as_deref())?;
        // The algorithm comes from the key, never from the token's header.
        let mut validation = Validation::new(key.algorithm);
        validation.set_issuer(&[&self.options.issuer]);
        validation.set_audience(&[audience]);
        validation.set_required_spec_claims(&["iss", "aud"]);
        // Expiry is validated below, against the cluster's clock.
        validation.validate_exp = false;
        let claims = decode::<Claims>(token, &key.key, &validation).map_err(|error| match error.kind() {
            ErrorKind::InvalidSignature | ErrorKind::InvalidAlgorithm => TokenError::InvalidSignature,
            ErrorKind::InvalidIssuer | ErrorKind::InvalidAudience => TokenError::WrongIssuerOrAudience,
            _ => TokenError::Malformed,
        })?;
        let claims = claims.claims;
        if !claims.is_well_formed() {
            return Err(TokenError::Malformed);
        }
        if claims.is_event() || header.typ.is_some_and(|kind| kind.to_ascii_lowercase().ends_with("logout+jwt")) {
            return Err(TokenError::SecurityEvent);
        }
        if claims.expires_ms().saturating_add(LEEWAY_MS) <= now_ms {
            return Err(TokenError::Expired);
        }
        if claims.not_before_ms() > now_ms.saturating_add(LEEWAY_MS) {
            return Err(TokenError::NotYetValid);
        }
        Ok((claims, key))
    }

    /// Verifies a token's signature and claims.
    pub fn verify(&self, token: &[u8], now_ms: u64) -> Result<Token, TokenError> {
        let (claims, key) = self.verify_for(&self.options.audience, token, now_ms)?;
        let expires_ms = claims.expires_ms().saturating_add(LEEWAY_MS);
        let (roles, tenants) = claims.roles_and_tenants(&self.options)?;
        let (&role, other_roles) = roles.split_first().ok_or(TokenError::NoRole)?;
        let (subject, signed_by) = (claims.subject(&self.options), Arc::downgrade(&key));
        let user = claims.user(&self.options);
        Ok(Token { subject, user, role, other_roles: other_roles.into(), tenants, expires_ms, signed_by })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::testing::{self, Signer};
    use super::*;

    const NOW_MS: u64 = 1_800_000_000_000;

    fn claims(overrides: Value) -> Value {
        let mut claims = json!({
            "iss": "login", "aud": ["other", "dnc"], "sub": "alice", "exp": NOW_MS / 1_000 + 60, "dnc_role": "telephony",
        });
        claims.as_object_mut().expect("an object").extend(overrides.as_object().expect("an object").clone());
        claims
    }

    fn rejection(verifier: &TokenVerifier, token: &str) -> TokenError {
        verifier.verify(token.as_bytes(), NOW_MS).expect_err("the token should be rejected")
    }

    #[test]
    fn token_yields_subject_role_tenants_and_expiry() {
        let signer = Signer::with_key_id("a");
        let verifier = testing::verifier(&[&signer]);
        let verify =
            |overrides| verifier.verify(signer.sign(&claims(overrides)).as_bytes(), NOW_MS).expect("a valid token");
        let token = verify(json!({"dnc_tenant": "acme"}));
        assert_eq!((token.subject.as_str(), token.role), ("alice", Role::Telephony));
        assert_eq!(
            (token.tenants, token.expires_ms),
            (TokenTenants::OneOf(vec!["acme".into()]), NOW_MS + 60_000 + LEEWAY_MS)
        );
        assert_eq!(verify(json!({})).tenants, TokenTenants::Unspecified, "a missing tenant claim is not cluster-wide");
        let token = verify(json!({"dnc_role": ["staff", "whole-cluster:admin"]}));
        assert_eq!((token.role, token.tenants), (Role::Admin, TokenTenants::All));
    }

    #[test]
    fn parses_common_role_and_tenant_claim_formats() {
        let signer = Signer::with_key_id("a");
        let mut verifier = testing::verifier(&[&signer]);
        let verify =
            |verifier: &TokenVerifier, overrides| verifier.verify(signer.sign(&claims(overrides)).as_bytes(), NOW_MS);
        let one_of = |names: &[&str]| TokenTenants::OneOf(names.iter().map(|name| (*name).into()).collect());
        let token =
            verify(&verifier, json!({"dnc_role": "openid reader  security", "dnc_tenant": {"east": {"id": "7"}}}))
                .expect("a valid token");
        assert_eq!(
            (token.role, token.other_roles, token.tenants),
            (Role::Reader, vec![Role::Security], one_of(&["east"]))
        );
        assert_eq!(
            verify(&verifier, json!({"dnc_tenant": ["/west", "east"]})).expect("a valid token").tenants,
            one_of(&["east", "west"])
        );
        let mixed = json!({"dnc_role": ["admin", "whole-cluster:reader"]});
        let token = verify(&verifier, mixed).expect("a valid token");
        assert_eq!((token.role, token.other_roles, token.tenants), (Role::Reader, vec![], TokenTenants::All));

        verifier.options.role_map.insert("Floor Leads".into(), "compliance".into());
        (verifier.options.fallback_tenant, verifier.options.subject_claim) = ("east".into(), "email".into());
        let token =
            verify(&verifier, json!({"dnc_role": "Floor Leads", "email": "lead@example.com"})).expect("a valid token");
        assert_eq!(
            (token.role, token.tenants, token.subject.as_str()),
            (Role::Compliance, one_of(&["east"]), "lead@example.com")
        );
        assert_eq!(
            verify(&verifier, json!({"dnc_role": "admin"})).err(),
            Some(TokenError::NoRole),
            "only mapped names count"
        );
    }

    #[test]
    fn only_a_token_that_was_issued_to_the_console_has_a_user() {
        let signer = Signer::with_key_id("a");
        let mut verifier = testing::verifier(&[&signer]);
        let user = |verifier: &TokenVerifier, overrides| {
            verifier.verify(signer.sign(&claims(overrides)).as_bytes(), NOW_MS).expect("a valid token").user
        };
        assert_eq!(user(&verifier, json!({"azp": ""})), None);
        verifier.options.client_id = "dnc".into();
        assert_eq!(user(&verifier, json!({"azp": "dialer"})), None, "a service's token has the same audience");
        assert_eq!(user(&verifier, json!({})).as_deref(), Some("alice"), "an ID token");
        let named = json!({"client_id": "dnc", "email": "alice@example.com", "name": "Alice"});
        assert_eq!(user(&verifier, named.clone()).as_deref(), Some("alice@example.com"));
        verifier.options.subject_claim = "name".into();
        assert_eq!(user(&verifier, named).as_deref(), Some("Alice"));
    }

    #[test]
    fn exp_and_nbf_allow_for_clock_skew() {
        let signer = Signer::with_key_id("a");
        let verifier = testing::verifier(&[&signer]);
        let now = NOW_MS / 1_000;
        for (overrides, expected) in [
            (json!({"exp": now - 9}), None),
            (json!({"exp": now - 10}), Some(TokenError::Expired)),
            (json!({"exp": now as f64 + 0.5}), None),
            (json!({"exp": -1}), Some(TokenError::Expired)),
            (json!({"nbf": now + 10}), None),
            (json!({"nbf": now + 11}), Some(TokenError::NotYetValid)),
            (json!({"exp": "soon"}), Some(TokenError::Malformed)),
            (json!({"exp": null}), Some(TokenError::Malformed)),
        ] {
            let result = verifier.verify(signer.sign(&claims(overrides.clone())).as_bytes(), NOW_MS);
            assert_eq!(result.err(), expected, "{overrides}");
        }
    }

    #[test]
    fn rejects_forged_tampered_and_unsigned_tokens() {
        let (signer, unknown_signer) = (Signer::with_key_id("a"), Signer::with_key_id("b"));
        let verifier = testing::verifier(&[&signer]);
        let valid = signer.sign(&claims(json!({})));
        assert_eq!(rejection(&verifier, &unknown_signer.sign(&claims(json!({})))), TokenError::UnknownSigner);
        // A different key with the same key ID.
        assert_eq!(
            rejection(&verifier, &Signer::with_key_id("a").sign(&claims(json!({})))),
            TokenError::InvalidSignature
        );
        let admin = testing::encode(&claims(json!({"dnc_role": "whole-cluster:admin"})));
        let parts: Vec<&str> = valid.split('.').collect();
        assert_eq!(rejection(&verifier, &format!("{}.{admin}.{}", parts[0], parts[2])), TokenError::InvalidSignature);
        // No signature, an HMAC that uses the public key as its secret, and the algorithm of another key type.
        for (algorithm, expected) in [
            ("none", TokenError::Malformed),
            ("HS256", TokenError::InvalidSignature),
            ("RS256", TokenError::InvalidSignature),
        ] {
            let header = testing::encode(&json!({"alg": algorithm, "kid": "a"}));
            let message = format!("{header}.{admin}");
            for signature in ["", parts[2], &signer.hmac(&message)] {
                assert_eq!(rejection(&verifier, &format!("{message}.{signature}")), expected, "{algorithm}");
            }
        }
        for bad in ["", ".", "..", "a.b.c", "dnck_1.2"] {
            assert_eq!(rejection(&verifier, bad), TokenError::Malformed, "{bad}");
        }
    }

    #[test]
    fn rejects_wrong_issuer_audience_or_role() {
        let signer = Signer::with_key_id("a");
        let verifier = testing::verifier(&[&signer]);
        for (overrides, expected) in [
            (json!({"iss": "another"}), TokenError::WrongIssuerOrAudience),
            (json!({"aud": "another"}), TokenError::WrongIssuerOrAudience),
            (json!({"aud": null}), TokenError::Malformed),
            (json!({"dnc_role": null}), TokenError::NoRole),
            (json!({"dnc_role": "root"}), TokenError::NoRole),
            (json!({"events": {"http://schemas.openid.net/event/backchannel-logout": {}}}), TokenError::SecurityEvent),
            (json!({"dnc_role": "whole-cluster:admin", "dnc_tenant": "acme"}), TokenError::ConflictingScope),
        ] {
            assert_eq!(rejection(&verifier, &signer.sign(&claims(overrides.clone()))), expected, "{overrides}");
        }
    }

    #[test]
    fn verifies_rs256_token() {
        let verifier = testing::verifier_from_jwks(testing::RSA_KEYS);
        let token = verifier.verify(testing::RSA_TOKEN.as_bytes(), NOW_MS).expect("a valid token");
        assert_eq!((token.subject.as_str(), token.role), ("alice", Role::Reader));
        let tampered = testing::RSA_TOKEN.replace(".ey", ".eY");
        assert_ne!(verifier.verify(tampered.as_bytes(), NOW_MS).err(), None);
    }

    #[test]
    fn rejects_incomplete_or_insecure_settings() {
        let options = |jwks: &str, issuer: &str| JwtOptions {
            jwks: jwks.into(),
            issuer: issuer.into(),
            audience: "dnc".into(),
            ..JwtOptions::default()
        };
        assert_eq!(JwtOptions::default().validation_error(), None);
        assert_eq!(options("/keys.json", "login").validation_error(), None);
        assert!(options("/keys.json", "").validation_error().is_some());
        assert!(options("http://login/keys", "login").validation_error().is_some());
        let console = |jwks, issuer| JwtOptions { client_id: "console".into(), ..options(jwks, issuer) };
        assert_eq!(console("/keys.json", "https://login").validation_error(), None);
        assert!(console("", "https://login").validation_error().is_some());
        assert!(console("/keys.json", "login").validation_error().is_some());
        let secret = JwtOptions { client_secret_file: "/nowhere".into(), ..console("/keys.json", "https://login") };
        assert!(secret.validation_error().is_some());
    }
}
