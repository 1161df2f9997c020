//! Tokens (JWT) as a second way in: a company's own login service signs them, and each router reads its public keys (JWKS).
//!
//! A token says who calls, for which tenant and in which of the six roles; after that it is a key like any other, but that nobody can
//! take it back: it ends by itself, or with the key that it is signed with. [`keys`] are the public keys and where they come from,
//! [`signature`] is how signatures are checked, and [`oidc`] is how the console's users get their tokens.

mod claims;
mod keys;
mod oidc;
mod signature;
#[cfg(any(test, feature = "testing"))]
pub mod testing;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, Weak};

use dnc_core::access::Role;
use jsonwebtoken::errors::ErrorKind;
use jsonwebtoken::{Validation, decode, decode_header};
use serde::{Deserialize, Serialize};

pub use self::claims::TokenTenants;
use self::claims::{Claims, parse_role};
pub use self::keys::{BadJwks, PublicKey, PublicKeys};
use self::oidc::Provider;
pub use self::oidc::{Credentials, Endpoints, Grant, SignIn, SignInError};
pub use super::identity::Identity;

/// How much clocks may differ, milliseconds: so much later a token ends, and so much sooner it begins.
const LEEWAY_MS: u64 = 10_000;

/// What can be set about tokens.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct JwtOptions {
    /// The public keys of whoever signs tokens, as a JSON Web Key Set: a file, or an address with https. Without one no token is taken.
    pub jwks: String,
    /// Who must have made a token: its claim `iss`.
    pub issuer: String,
    /// For whom it must be: one of its claims `aud`.
    pub audience: String,
    /// The claim with the roles: a space-separated string, an array, or an object's keys. Dots select a nested claim.
    pub role_claim: String,
    /// The role for each of the identity provider's role names. If it is not empty, other names are ignored.
    pub role_map: BTreeMap<String, String>,
    /// The claim with the tenants: a string, an array, or an object's keys.
    pub tenant_claim: String,
    /// The tenant of a token without the tenant claim. If it is empty, a cluster with several tenants rejects such tokens.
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

/// Knows callers by their tokens.
pub struct Tokens {
    options: JwtOptions,
    keys: PublicKeys,
    provider: Provider,
}

/// What a token says.
#[derive(Debug)]
pub struct Token {
    /// Who calls.
    pub subject: String,
    /// The user's name, if the token was issued to the console.
    pub user: Option<String>,
    /// What for.
    pub role: Role,
    /// Its further roles.
    pub other_roles: Vec<Role>,
    /// For which tenants.
    pub tenants: TokenTenants,
    /// Until when, milliseconds since 1970.
    pub expires_ms: u64,
    /// As long as the key is known that it is signed with.
    pub signed_by: Weak<PublicKey>,
}

/// Why a token is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadToken {
    /// It is none, or lacks what it must say.
    #[error("invalid token: expected a JWT that is signed with RS256 or ES256 and has an `exp` claim")]
    Form,
    /// No key is known yet.
    #[error("this router has not loaded the token signing keys (JWKS) yet; retry shortly")]
    NotYet,
    /// Whoever signed it is not known.
    #[error("this token is signed with a key that is not in the router's JWKS")]
    Signer,
    /// Somebody else signed it, or changed it.
    #[error("this token's signature is invalid")]
    Signature,
    /// It was made by or for somebody else.
    #[error("this token's issuer or audience does not match jwt.issuer or jwt.audience")]
    Elsewhere,
    /// It begins later.
    #[error("this token is not valid yet")]
    Early,
    /// It is over.
    #[error("this token has expired")]
    Ended,
    /// It says not what its caller may do.
    #[error(
        "this token has no known role; its role claim needs admin, compliance, telephony, security, operator, reader, or a name in jwt.role_map"
    )]
    Role,
    /// It says two things about whom it is for.
    #[error("this token is cluster-wide, so it must not have a tenant claim")]
    Reach,
    /// There is no such tenant.
    #[error("the tenant named in this token does not exist")]
    Tenant,
    /// It names no tenant, and there are several.
    #[error(
        "this token has no tenant claim, and the cluster has several tenants; add the claim, or set jwt.fallback_tenant"
    )]
    NoTenant,
    /// The request does not choose among its tenants.
    #[error("this token is for several tenants; the header x-dnc-tenant must name one of them")]
    SeveralTenants,
    /// It is not an access token.
    #[error("this is a logout or security event token; send an access token")]
    Event,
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
    /// What is wrong with them.
    pub fn fault(&self) -> Option<&'static str> {
        let needed = [&self.issuer, &self.audience, &self.role_claim, &self.tenant_claim];
        match self.jwks.as_str() {
            "" if !self.client_id.is_empty() => Some("client_id requires jwks to be set"),
            "" => None,
            address if address.starts_with("http://") => Some("jwks must be a file path or an https:// URL"),
            _ if needed.into_iter().any(String::is_empty) => {
                Some("jwks requires issuer, audience, role_claim and tenant_claim to be set")
            }
            _ if self.role_map.values().any(|role| parse_role(role).is_none()) => Some(
                "each value of role_map must be admin, compliance, telephony, security, operator or reader, optionally after whole-cluster:",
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

// === impl Tokens ===

impl Tokens {
    /// Knows callers by tokens that are signed with these keys.
    pub fn new(options: JwtOptions, keys: PublicKeys) -> Self {
        signature::install();
        Self { options, keys, provider: Provider::default() }
    }

    /// Sign-in with OpenID Connect, if it is configured.
    pub fn sign_in(&self) -> Option<SignIn<'_>> {
        (!self.options.client_id.is_empty()).then_some(SignIn(self))
    }

    /// Whether what a caller shows is meant as a token: no API key has a dot.
    pub fn is_meant(shown: &[u8]) -> bool {
        shown.contains(&b'.')
    }

    /// Reads a token, and looks whether it is good.
    pub fn read(&self, token: &[u8], now_ms: u64) -> Result<Token, BadToken> {
        let header = decode_header(token).map_err(|_| BadToken::Form)?;
        let key = self.keys.find(header.kid.as_deref())?;
        // The key says how it signs, and never the token.
        let mut validation = Validation::new(key.algorithm);
        validation.set_issuer(&[&self.options.issuer]);
        validation.set_audience(&[&self.options.audience]);
        validation.set_required_spec_claims(&["iss", "aud"]);
        // By the cluster's clock, as all else: below.
        validation.validate_exp = false;
        let claims = decode::<Claims>(token, &key.key, &validation).map_err(|why| match why.kind() {
            ErrorKind::InvalidSignature | ErrorKind::InvalidAlgorithm => BadToken::Signature,
            ErrorKind::InvalidIssuer | ErrorKind::InvalidAudience => BadToken::Elsewhere,
            _ => BadToken::Form,
        })?;
        let claims = claims.claims;
        if claims.is_event() || header.typ.is_some_and(|kind| kind.to_ascii_lowercase().ends_with("logout+jwt")) {
            return Err(BadToken::Event);
        }
        let expires_ms = claims.expires_ms().saturating_add(LEEWAY_MS);
        if expires_ms <= now_ms {
            return Err(BadToken::Ended);
        }
        if claims.begins_ms() > now_ms.saturating_add(LEEWAY_MS) {
            return Err(BadToken::Early);
        }
        let (roles, tenants) = claims.rights(&self.options)?;
        let (&role, other_roles) = roles.split_first().ok_or(BadToken::Role)?;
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

    fn claims(more: Value) -> Value {
        let mut claims = json!({
            "iss": "login", "aud": ["other", "dnc"], "sub": "alice", "exp": NOW_MS / 1_000 + 60, "dnc_role": "telephony",
        });
        claims.as_object_mut().expect("an object").extend(more.as_object().expect("an object").clone());
        claims
    }

    fn refused(tokens: &Tokens, token: &str) -> BadToken {
        tokens.read(token.as_bytes(), NOW_MS).expect_err("refused")
    }

    #[test]
    fn a_token_says_who_calls_for_whom_and_until_when() {
        let signer = Signer::new("a");
        let tokens = testing::tokens(&[&signer]);
        let read = |more| tokens.read(signer.sign(&claims(more)).as_bytes(), NOW_MS).expect("good");
        let token = read(json!({"dnc_tenant": "acme"}));
        assert_eq!((token.subject.as_str(), token.role), ("alice", Role::Telephony));
        assert_eq!(
            (token.tenants, token.expires_ms),
            (TokenTenants::OneOf(vec!["acme".into()]), NOW_MS + 60_000 + LEEWAY_MS)
        );
        assert_eq!(read(json!({})).tenants, TokenTenants::Unnamed, "no tenant is not the whole cluster");
        let token = read(json!({"dnc_role": ["staff", "whole-cluster:admin"]}));
        assert_eq!((token.role, token.tenants), (Role::Admin, TokenTenants::All));
    }

    #[test]
    fn roles_and_tenants_are_read_in_the_forms_that_identity_providers_use() {
        let signer = Signer::new("a");
        let mut tokens = testing::tokens(&[&signer]);
        let read = |tokens: &Tokens, more| tokens.read(signer.sign(&claims(more)).as_bytes(), NOW_MS);
        let of = |names: &[&str]| TokenTenants::OneOf(names.iter().map(|name| (*name).into()).collect());
        let token = read(&tokens, json!({"dnc_role": "openid reader  security", "dnc_tenant": {"east": {"id": "7"}}}))
            .expect("good");
        assert_eq!((token.role, token.other_roles, token.tenants), (Role::Reader, vec![Role::Security], of(&["east"])));
        assert_eq!(
            read(&tokens, json!({"dnc_tenant": ["/west", "east"]})).expect("good").tenants,
            of(&["east", "west"])
        );
        let mixed = json!({"dnc_role": ["admin", "whole-cluster:reader"]});
        let token = read(&tokens, mixed).expect("good");
        assert_eq!((token.role, token.other_roles, token.tenants), (Role::Reader, vec![], TokenTenants::All));

        tokens.options.role_map.insert("Floor Leads".into(), "compliance".into());
        (tokens.options.fallback_tenant, tokens.options.subject_claim) = ("east".into(), "email".into());
        let token = read(&tokens, json!({"dnc_role": "Floor Leads", "email": "lead@example.com"})).expect("good");
        assert_eq!(
            (token.role, token.tenants, token.subject.as_str()),
            (Role::Compliance, of(&["east"]), "lead@example.com")
        );
        assert_eq!(read(&tokens, json!({"dnc_role": "admin"})).err(), Some(BadToken::Role), "only mapped names count");
    }

    #[test]
    fn only_a_token_that_was_issued_to_the_console_has_a_user() {
        let signer = Signer::new("a");
        let mut tokens = testing::tokens(&[&signer]);
        let user =
            |tokens: &Tokens, more| tokens.read(signer.sign(&claims(more)).as_bytes(), NOW_MS).expect("good").user;
        assert_eq!(user(&tokens, json!({"azp": ""})), None);
        tokens.options.client_id = "dnc".into();
        assert_eq!(user(&tokens, json!({"azp": "dialer"})), None, "a service's token has the same audience");
        assert_eq!(user(&tokens, json!({})).as_deref(), Some("alice"), "an ID token");
        let named = json!({"client_id": "dnc", "email": "alice@example.com", "name": "Alice"});
        assert_eq!(user(&tokens, named.clone()).as_deref(), Some("alice@example.com"));
        tokens.options.subject_claim = "name".into();
        assert_eq!(user(&tokens, named).as_deref(), Some("Alice"));
    }

    #[test]
    fn times_are_kept_within_what_clocks_differ() {
        let signer = Signer::new("a");
        let tokens = testing::tokens(&[&signer]);
        let now = NOW_MS / 1_000;
        for (more, expected) in [
            (json!({"exp": now - 9}), None),
            (json!({"exp": now - 10}), Some(BadToken::Ended)),
            (json!({"exp": now as f64 + 0.5}), None),
            (json!({"exp": -1}), Some(BadToken::Ended)),
            (json!({"nbf": now + 10}), None),
            (json!({"nbf": now + 11}), Some(BadToken::Early)),
            (json!({"exp": "soon"}), Some(BadToken::Form)),
            (json!({"exp": null}), Some(BadToken::Form)),
        ] {
            let outcome = tokens.read(signer.sign(&claims(more.clone())).as_bytes(), NOW_MS);
            assert_eq!(outcome.err(), expected, "{more}");
        }
    }

    #[test]
    fn what_others_signed_or_changed_or_did_not_sign_is_refused() {
        let (signer, stranger) = (Signer::new("a"), Signer::new("b"));
        let tokens = testing::tokens(&[&signer]);
        let good = signer.sign(&claims(json!({})));
        assert_eq!(refused(&tokens, &stranger.sign(&claims(json!({})))), BadToken::Signer);
        // One that gives itself the name of the other.
        assert_eq!(refused(&tokens, &Signer::new("a").sign(&claims(json!({})))), BadToken::Signature);
        let admin = testing::encode(&claims(json!({"dnc_role": "whole-cluster:admin"})));
        let parts: Vec<&str> = good.split('.').collect();
        assert_eq!(refused(&tokens, &format!("{}.{admin}.{}", parts[0], parts[2])), BadToken::Signature);
        // Without a signature; with one by HMAC whose secret is the public key; with that of another kind of key.
        for (algorithm, expected) in
            [("none", BadToken::Form), ("HS256", BadToken::Signature), ("RS256", BadToken::Signature)]
        {
            let header = testing::encode(&json!({"alg": algorithm, "kid": "a"}));
            let message = format!("{header}.{admin}");
            for signature in ["", parts[2], &signer.hmac(&message)] {
                assert_eq!(refused(&tokens, &format!("{message}.{signature}")), expected, "{algorithm}");
            }
        }
        for bad in ["", ".", "..", "a.b.c", "dnck_1.2"] {
            assert_eq!(refused(&tokens, bad), BadToken::Form, "{bad}");
        }
    }

    #[test]
    fn tokens_for_others_and_of_roles_that_there_are_not_are_refused() {
        let signer = Signer::new("a");
        let tokens = testing::tokens(&[&signer]);
        for (more, expected) in [
            (json!({"iss": "another"}), BadToken::Elsewhere),
            (json!({"aud": "another"}), BadToken::Elsewhere),
            (json!({"aud": null}), BadToken::Form),
            (json!({"dnc_role": null}), BadToken::Role),
            (json!({"dnc_role": "root"}), BadToken::Role),
            (json!({"events": {"http://schemas.openid.net/event/backchannel-logout": {}}}), BadToken::Event),
            (json!({"dnc_role": "whole-cluster:admin", "dnc_tenant": "acme"}), BadToken::Reach),
        ] {
            assert_eq!(refused(&tokens, &signer.sign(&claims(more.clone()))), expected, "{more}");
        }
    }

    #[test]
    fn a_token_that_is_signed_with_rsa_is_read() {
        let tokens = testing::tokens_of(testing::RSA_KEYS);
        let token = tokens.read(testing::RSA_TOKEN.as_bytes(), NOW_MS).expect("good");
        assert_eq!((token.subject.as_str(), token.role), ("alice", Role::Reader));
        let changed = testing::RSA_TOKEN.replace(".ey", ".eY");
        assert_ne!(tokens.read(changed.as_bytes(), NOW_MS).err(), None);
    }

    #[test]
    fn settings_that_let_nobody_in_or_too_many_are_named() {
        let options = |jwks: &str, issuer: &str| JwtOptions {
            jwks: jwks.into(),
            issuer: issuer.into(),
            audience: "dnc".into(),
            ..JwtOptions::default()
        };
        assert_eq!(JwtOptions::default().fault(), None);
        assert_eq!(options("/keys.json", "login").fault(), None);
        assert!(options("/keys.json", "").fault().is_some());
        assert!(options("http://login/keys", "login").fault().is_some());
        let console = |jwks, issuer| JwtOptions { client_id: "console".into(), ..options(jwks, issuer) };
        assert_eq!(console("/keys.json", "https://login").fault(), None);
        assert!(console("", "https://login").fault().is_some());
        assert!(console("/keys.json", "login").fault().is_some());
        let secret = JwtOptions { client_secret_file: "/nowhere".into(), ..console("/keys.json", "https://login") };
        assert!(secret.fault().is_some());
    }
}
