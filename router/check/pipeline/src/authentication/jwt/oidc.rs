//! The router's part in the web console's sign-in: OpenID Connect, authorization code flow with PKCE.
//!
//! The browser generates the PKCE verifier and the `state`, and keeps the tokens. The router only relays requests to
//! the configured issuer, so the console's scripts call only the router, and a client secret stays on the server. The
//! router stores no session.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use dnc_clock::now_ms;
use dnc_core::base::failure::{Failure, FailureKind};
use parking_lot::Mutex;
use reqwest::header::{ACCEPT, CONTENT_TYPE};
use reqwest::{Client, RequestBuilder, StatusCode};
use serde::Deserialize;
use tokio::sync::{OnceCell, Semaphore};
use tokio::time::Instant;

use super::keys::{error_chain, https_client, read_body};
use super::{Claims, Token, TokenError, TokenVerifier};

/// How long the provider's metadata is reused.
const METADATA_TTL: Duration = Duration::from_secs(300);
/// Limits concurrent requests to the provider, which unauthenticated clients can trigger.
const MAX_REQUESTS: usize = 64;
/// The characters of a provider's error that are passed on.
const MAX_ERROR_CHARS: usize = 300;

/// The connection to the identity provider.
pub(super) struct Provider {
    client: OnceCell<Client>,
    metadata: Mutex<Option<(Instant, Arc<Metadata>)>>,
    requests: Semaphore,
}

/// Calls the identity provider on behalf of the console.
pub struct OidcClient<'a>(pub(super) &'a TokenVerifier);

/// The URLs and parameters that a browser needs to sign in and out.
#[derive(Debug)]
pub struct Endpoints {
    /// The provider's sign-in page.
    pub authorization: String,
    /// The query parameters for that page, except those that the browser generates.
    pub parameters: BTreeMap<String, String>,
    /// The provider's sign-out page, if it has one.
    pub end_session: Option<String>,
}

/// An OAuth grant, which is exchanged for tokens.
pub enum Grant<'a> {
    /// The result of a sign-in.
    Code {
        /// The one-time code from the identity provider's redirect.
        code: &'a str,
        /// The secret from which the client derived its PKCE challenge.
        verifier: &'a str,
        /// The address that received the code.
        redirect_uri: &'a str,
    },
    /// A refresh token.
    Refresh(&'a str),
}

/// The tokens of a sign-in.
pub struct Credentials {
    /// A token that this router accepts.
    pub token: String,
    /// The token's remaining lifetime in seconds.
    pub expires_in_s: u64,
    /// Lets the browser renew `token`.
    pub refresh_token: Option<String>,
    /// Identifies the session to the provider at sign-out.
    pub id_token: Option<String>,
}

/// Why a sign-in failed.
#[derive(Debug, thiserror::Error, Failure)]
pub enum SignInError {
    /// The provider is down, or the settings are wrong.
    ///
    /// Reference: The identity provider is down, or the router's settings for it are wrong.
    #[error("cannot use the identity provider: {0}")]
    #[failure(kind = Unavailable, code = "identity_provider_unavailable")]
    Provider(String),
    /// The provider rejected the code, the refresh token or the client.
    ///
    /// Reference: The identity provider rejected the sign-in, or the code verifier is invalid; sign in again.
    #[error("the identity provider rejected the request: {0}")]
    #[failure(kind = Invalid, code = "sign_in_rejected")]
    Rejected(String),
    /// The provider's tokens are not valid here.
    ///
    /// Reference: The token failed validation or grants no access to this cluster, and the message says why.
    #[error("the identity provider signed you in, but {0}")]
    #[failure(kind = sign_in_kind(_0), code = "invalid_token")]
    Token(TokenError),
    #[error("the identity provider's ID token is not valid for jwt.client_id: {0}")]
    #[failure(kind = sign_in_kind(_0), code = "invalid_token")]
    IdToken(TokenError),
    /// Changes would be recorded under that address.
    ///
    /// Reference: The identity provider has not verified the user's email address; verify it, and sign in again.
    #[error("the identity provider has not verified your email address; verify it, and sign in again")]
    #[failure(kind = Forbidden, code = "email_not_verified")]
    UnverifiedEmail,
    #[error("code_verifier must have 43 to 128 characters")]
    #[failure(kind = Invalid, code = "sign_in_rejected")]
    InvalidVerifier,
    /// Too many requests to the provider are in flight.
    #[error("too many sign-ins are in progress; retry shortly")]
    #[failure(kind = Exhausted, code = "rate_limited", retry_after = Duration::from_secs(1))]
    Busy,
}

/// A token that cannot be verified yet is not the user's fault.
fn sign_in_kind(error: &TokenError) -> FailureKind {
    match error {
        TokenError::NotReady | TokenError::UnknownSigner => FailureKind::Unavailable,
        _ => FailureKind::Forbidden,
    }
}

/// OpenID Connect Discovery 1.0, section 3.
#[derive(Deserialize)]
struct Metadata {
    issuer: String,
    authorization_endpoint: String,
    token_endpoint: String,
    end_session_endpoint: Option<String>,
    revocation_endpoint: Option<String>,
    token_endpoint_auth_methods_supported: Option<Vec<String>>,
}

#[derive(Deserialize)]
struct TokenResponse {
    access_token: String,
    refresh_token: Option<String>,
    id_token: Option<String>,
}

#[derive(Deserialize)]
struct ErrorResponse {
    error: String,
    #[serde(default)]
    error_description: String,
}

impl Default for Provider {
    fn default() -> Self {
        Self { client: OnceCell::new(), metadata: Mutex::default(), requests: Semaphore::new(MAX_REQUESTS) }
    }
}

// === impl OidcClient ===

impl OidcClient<'_> {
    /// Where the browser goes to sign in and out.
    pub async fn endpoints(&self) -> Result<Endpoints, SignInError> {
        let (metadata, options) = (self.metadata().await?, &self.0.options);
        let mut parameters = options.authorization_params.clone();
        parameters.extend([("client_id".into(), options.client_id.clone()), ("scope".into(), options.scopes.clone())]);
        let (authorization, end_session) =
            (metadata.authorization_endpoint.clone(), metadata.end_session_endpoint.clone());
        Ok(Endpoints { authorization, parameters, end_session })
    }

    /// Exchanges a code or a refresh token for tokens.
    pub async fn exchange(&self, grant: Grant<'_>) -> Result<Credentials, SignInError> {
        let fields = match grant {
            // RFC 7636, section 4.1. Some providers take an empty verifier for a request without PKCE.
            Grant::Code { verifier, .. } if !(43..=128).contains(&verifier.len()) => {
                return Err(SignInError::InvalidVerifier);
            }
            Grant::Code { code, verifier, redirect_uri } => vec![
                ("grant_type", "authorization_code"),
                ("code", code),
                ("code_verifier", verifier),
                ("redirect_uri", redirect_uri),
            ],
            Grant::Refresh(token) => vec![("grant_type", "refresh_token"), ("refresh_token", token)],
        };
        let metadata = self.metadata().await?;
        let response = self.post(&metadata, &metadata.token_endpoint, fields).await?;
        let response =
            serde_json::from_slice(&response).map_err(|_| provider_error("its token response is malformed"))?;
        self.select_token(response, now_ms())
    }

    /// Revokes a refresh token (RFC 7009), if the provider supports that.
    pub async fn revoke(&self, refresh_token: &str) -> Result<(), SignInError> {
        let metadata = self.metadata().await?;
        let Some(endpoint) = &metadata.revocation_endpoint else { return Ok(()) };
        let fields = vec![("token", refresh_token), ("token_type_hint", "refresh_token")];
        self.post(&metadata, endpoint, fields).await.map(drop)
    }

    /// Validates the ID token (OpenID Connect Core, section 3.1.3.7), and uses the access token. If that is opaque or
    /// for another API, uses the ID token, which is accepted only if `audience` is the client ID.
    fn select_token(&self, response: TokenResponse, now_ms: u64) -> Result<Credentials, SignInError> {
        let (TokenResponse { access_token, refresh_token, id_token }, client_id) =
            (response, &self.0.options.client_id);
        let identity = id_token.as_ref().map(|text| match self.0.verify_for(client_id, text.as_bytes(), now_ms)? {
            (claims, _) if claims.is_for_other_client(client_id) => Err(TokenError::WrongIssuerOrAudience),
            (claims, _) => Ok(claims),
        });
        let identity = identity.transpose().map_err(SignInError::IdToken)?;
        let verify = |text: &String| self.0.verify(text.as_bytes(), now_ms).map(|token| (text.clone(), token));
        let verified = match (verify(&access_token), &id_token) {
            (
                Err(
                    TokenError::Malformed
                    | TokenError::WrongIssuerOrAudience
                    | TokenError::InvalidSignature
                    | TokenError::UnknownSigner,
                ),
                Some(id_token),
            ) => verify(id_token),
            (result, _) => result,
        };
        let (token, Token { user, expires_ms, .. }) = verified.map_err(SignInError::Token)?;
        // An access token can have the address without saying that it is unverified.
        if user.is_some() && identity.as_ref().and_then(Claims::unverified_email) == user.as_deref() {
            return Err(SignInError::UnverifiedEmail);
        }
        let expires_in_s = expires_ms.saturating_sub(now_ms + super::LEEWAY_MS) / 1_000;
        Ok(Credentials { token, expires_in_s, refresh_token, id_token })
    }

    async fn metadata(&self) -> Result<Arc<Metadata>, SignInError> {
        let cached = self.0.provider.metadata.lock().clone();
        if let Some((_, metadata)) = cached.filter(|(read_at, _)| read_at.elapsed() < METADATA_TTL) {
            return Ok(metadata);
        }
        let issuer = &self.0.options.issuer;
        let url = format!("{}/.well-known/openid-configuration", issuer.trim_end_matches('/'));
        let (status, text) = self.send(self.client().await?.get(&url)).await?;
        let metadata = serde_json::from_slice::<Metadata>(&text).ok().filter(|_| status.is_success());
        let metadata =
            metadata.ok_or_else(|| provider_error(format!("{url} returned no OpenID configuration ({status})")))?;
        let metadata = Arc::new(metadata.validated(issuer)?);
        *self.0.provider.metadata.lock() = Some((Instant::now(), Arc::clone(&metadata)));
        Ok(metadata)
    }

    /// Posts a form with the console's OAuth client ID, and its secret if there is one.
    async fn post(&self, metadata: &Metadata, url: &str, fields: Vec<(&str, &str)>) -> Result<Vec<u8>, SignInError> {
        let (id, secret) = (self.0.options.client_id.as_str(), self.client_secret().await?);
        let (mut request, mut fields) = (self.client().await?.post(url), fields);
        match &secret {
            Some(secret) if metadata.supports_basic_auth() => {
                let encoded = |text: &str| form_urlencoded::byte_serialize(text.as_bytes()).collect::<String>();
                request = request.basic_auth(encoded(id), Some(encoded(secret)));
            }
            Some(secret) => fields.extend([("client_id", id), ("client_secret", secret)]),
            None => fields.push(("client_id", id)),
        }
        let form = form_urlencoded::Serializer::new(String::new()).extend_pairs(fields).finish();
        let (status, text) =
            self.send(request.header(CONTENT_TYPE, "application/x-www-form-urlencoded").body(form)).await?;
        match (status, serde_json::from_slice::<ErrorResponse>(&text)) {
            _ if status.is_success() => Ok(text),
            (StatusCode::BAD_REQUEST | StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN, Ok(error)) => {
                let message = format!("{} {}", error.error, error.error_description);
                Err(SignInError::Rejected(message.trim().chars().take(MAX_ERROR_CHARS).collect()))
            }
            _ => Err(provider_error(format!("it returned {status}"))),
        }
    }

    async fn send(&self, request: RequestBuilder) -> Result<(StatusCode, Vec<u8>), SignInError> {
        let _permit = self.0.provider.requests.try_acquire().map_err(|_| SignInError::Busy)?;
        let response = request
            .header(ACCEPT, "application/json")
            .send()
            .await
            .map_err(|error| provider_error(error_chain(&error)))?;
        Ok((
            response.status(),
            read_body(response).await.map_err(|_| provider_error("its response is incomplete or too large"))?,
        ))
    }

    async fn client(&self) -> Result<&Client, SignInError> {
        let client = self.0.provider.client.get_or_try_init(|| https_client(&self.0.options.ca_file)).await;
        client.map_err(|error| provider_error(error_chain(&error)))
    }

    /// Reads the secret on each call, so that it can be rotated without a restart.
    async fn client_secret(&self) -> Result<Option<String>, SignInError> {
        let file = &self.0.options.client_secret_file;
        if file.as_os_str().is_empty() {
            return Ok(None);
        }
        let text = tokio::fs::read_to_string(file).await;
        Ok(Some(
            text.map_err(|error| provider_error(format!("cannot read jwt.client_secret_file: {error}")))?
                .trim()
                .to_owned(),
        ))
    }
}

// === impl Metadata ===

impl Metadata {
    fn validated(self, issuer: &str) -> Result<Self, SignInError> {
        if self.issuer != issuer {
            let other: String = self.issuer.chars().take(MAX_ERROR_CHARS).collect();
            return Err(provider_error(format!("its issuer is {other}, but jwt.issuer is {issuer}")));
        }
        // The browser navigates to these.
        let pages = [Some(&self.authorization_endpoint), self.end_session_endpoint.as_ref()];
        if !pages.into_iter().flatten().all(|page| page.starts_with("https://")) {
            return Err(provider_error("its sign-in and sign-out pages must use https"));
        }
        Ok(self)
    }

    fn supports_basic_auth(&self) -> bool {
        let methods = self.token_endpoint_auth_methods_supported.as_ref();
        methods.is_none_or(|methods| methods.iter().any(|method| method == "client_secret_basic"))
    }
}

fn provider_error(reason: impl Into<String>) -> SignInError {
    SignInError::Provider(reason.into())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::testing::{self, Signer};
    use super::*;

    /// Returns the selected token and its user, for a router with the audience `dnc` and this client ID.
    fn select(signer: &Signer, client_id: &str, tokens: [&str; 2]) -> Result<(String, Option<String>), SignInError> {
        let mut verifier = testing::verifier(&[signer]);
        verifier.options.client_id = client_id.into();
        let [access_token, id_token] = tokens.map(String::from);
        let response = TokenResponse { access_token, refresh_token: None, id_token: Some(id_token) };
        let Credentials { token, expires_in_s, .. } = OidcClient(&verifier).select_token(response, 1_000_000)?;
        assert_eq!(expires_in_s, 300);
        Ok((token.clone(), verifier.verify(token.as_bytes(), 1_000_000).expect("a valid token").user))
    }

    fn sign(signer: &Signer, audience: &str, others: serde_json::Value) -> String {
        let mut claims = json!({"iss": "login", "aud": audience, "sub": "u1", "exp": 1_300, "dnc_role": "reader"});
        claims.as_object_mut().expect("an object").extend(others.as_object().expect("an object").clone());
        signer.sign(&claims)
    }

    #[test]
    fn uses_id_token_only_if_access_token_is_not_for_this_api() {
        let signer = Signer::with_key_id("a");
        let sign = |audience, role| sign(&signer, audience, json!({"dnc_role": role}));
        let select = |client_id, tokens: [&str; 2]| select(&signer, client_id, tokens).map(|(token, _)| token);
        let (reader, admin) = (sign("dnc", "reader"), sign("dnc", "admin"));
        for tokens in [[reader.as_str(), &admin], ["opaque", &reader], [&sign("mail", "admin"), &reader]] {
            assert_eq!(select("dnc", tokens).expect("signed in"), reader);
        }
        assert!(matches!(select("dnc", [&sign("dnc", "guest"), &admin]), Err(SignInError::Token(TokenError::NoRole))));
        let result = select("console", ["opaque", &sign("console", "admin")]);
        assert!(matches!(result, Err(SignInError::Token(TokenError::WrongIssuerOrAudience))));
    }

    #[test]
    fn invalid_id_token_fails_the_sign_in_despite_a_valid_access_token() {
        let signer = Signer::with_key_id("a");
        let access = sign(&signer, "dnc", json!({}));
        assert!(select(&signer, "console", [&access, &sign(&signer, "console", json!({"azp": "console"}))]).is_ok());
        let invalid = [json!({"azp": "other"}), json!({"exp": 5}), json!({"exp": 1.8e12}), json!({"iss": ["login"]})];
        let invalid = invalid.map(|others| sign(&signer, "console", others));
        let forged = sign(&Signer::with_key_id("a"), "console", json!({}));
        for id_token in invalid.into_iter().chain(["not.a.token".into(), access.clone(), forged]) {
            assert!(matches!(select(&signer, "console", [&access, &id_token]), Err(SignInError::IdToken(_))));
        }
    }

    #[test]
    fn unverified_email_never_names_the_user() {
        let signer = Signer::with_key_id("a");
        let token = |verified| sign(&signer, "dnc", json!({"email": "a@example.com", "email_verified": verified}));
        let user = |tokens: [&str; 2]| select(&signer, "dnc", tokens).map(|(_, user)| user.expect("a user"));
        let [verified, unverified, silent] = [Some(true), Some(false), None].map(token);
        assert_eq!(user([&verified, &verified]).expect("signed in"), "a@example.com");
        assert_eq!(user([&unverified, &unverified]).expect("signed in"), "u1");
        assert!(matches!(user([&silent, &unverified]), Err(SignInError::UnverifiedEmail)));
    }

    #[test]
    fn rejects_metadata_with_wrong_issuer_or_http_page() {
        let validate = |issuer: &str, page: &str| {
            let metadata =
                json!({"issuer": issuer, "authorization_endpoint": page, "token_endpoint": "https://login/t"});
            let metadata: Metadata = serde_json::from_value(metadata).expect("metadata");
            metadata.validated("https://login").map(drop).map_err(|error| error.to_string())
        };
        assert_eq!(validate("https://login", "https://login/auth"), Ok(()));
        assert!(validate("https://login/", "https://login/auth").is_err_and(|error| error.contains("jwt.issuer")));
        assert!(validate("https://login", "http://login/auth").is_err_and(|error| error.contains("https")));
    }
}
