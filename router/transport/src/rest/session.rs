//! The client's identity, and sign-in through the company's identity provider. None of these routes needs an API key.

use std::collections::{BTreeMap, BTreeSet};

use axum::Json;
use axum::extract::State as StateExtractor;
use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use dnc_api::rest::{Body, Problem};
use dnc_core::base::failure::{Failure, FailureKind};
use dnc_diagnostic::Diagnose;
use dnc_pipeline::jwt::{Credentials, Endpoints, Grant, Identity, OidcClient};
use dnc_pipeline::{AuthMode, bearer_credential};
use dnc_proto::API_KEY;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use crate::State;

/// The client's identity, and how to sign in.
#[derive(Serialize, ToSchema)]
struct SessionInfo {
    /// Whether requests need a key or a token. If not, a client without one may do everything.
    authentication_required: bool,
    /// Whether users can sign in through an identity provider.
    single_sign_on: bool,
    /// Present if the cluster has users who sign in with a password.
    #[serde(skip_serializing_if = "Option::is_none")]
    password_sign_in: Option<bool>,
    /// The owner of the request's key or token, if that is valid.
    #[serde(skip_serializing_if = "Option::is_none")]
    user: Option<SessionUser>,
    /// Why the request's key or token is not valid.
    #[serde(skip_serializing_if = "Option::is_none")]
    rejection: Option<String>,
    /// A stable name for `rejection`, such as `key_expired`.
    #[serde(skip_serializing_if = "Option::is_none")]
    rejection_reason: Option<String>,
}

/// The owner of a key or a token.
#[derive(Serialize, ToSchema)]
struct SessionUser {
    /// The name of the user or of the key.
    name: String,
    /// Whether changes are recorded under this name, whatever name a request gives.
    name_is_enforced: bool,
    roles: Vec<&'static str>,
    /// The permissions of all roles, such as `dnc:check`.
    permissions: Vec<String>,
    /// The tenants that it is for; empty if it is cluster-wide.
    tenants: Vec<String>,
}

/// The identity provider's pages.
#[derive(Serialize, ToSchema)]
struct IdentityProvider {
    /// The sign-in page.
    authorization_endpoint: String,
    /// Its query parameters. Add `response_type`, `redirect_uri`, `state` and the PKCE challenge.
    parameters: BTreeMap<String, String>,
    /// The sign-out page, if the provider has one.
    #[serde(skip_serializing_if = "Option::is_none")]
    end_session_endpoint: Option<String>,
}

/// The result of a sign-in at the identity provider.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct AuthorizationCode {
    code: String,
    /// The PKCE verifier.
    code_verifier: String,
    /// The address that received the code.
    redirect_uri: String,
}

/// The refresh token of a sign-in.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct RefreshToken {
    refresh_token: String,
}

/// The tokens of a sign-in.
#[derive(Serialize, ToSchema)]
struct SessionTokens {
    /// The bearer token for requests.
    token: String,
    /// The seconds until it expires.
    expires_in: u64,
    /// Present if the provider issued a new one.
    #[serde(skip_serializing_if = "Option::is_none")]
    refresh_token: Option<String>,
    /// The `id_token_hint` for the sign-out page.
    #[serde(skip_serializing_if = "Option::is_none")]
    id_token: Option<String>,
}

/// The session routes. Requests to the identity provider have their own timeout.
pub fn routes() -> OpenApiRouter<State> {
    OpenApiRouter::new()
        .routes(routes!(session))
        .routes(routes!(provider))
        .routes(routes!(redeem))
        .routes(routes!(refresh))
        .routes(routes!(revoke))
}

/// Returns the name, roles and tenants of the request's key or token.
///
/// Works with any role, and without a key.
#[utoipa::path(
    get,
    path = "/api/v1/session",
    operation_id = "read_session",
    tag = "key",
    responses((status = 200, description = "The client's identity.", body = SessionInfo))
)]
async fn session(
    StateExtractor(state): StateExtractor<State>,
    headers: HeaderMap,
) -> Result<Json<SessionInfo>, Problem> {
    let mode = state.settings.authentication;
    let credential = headers.get(API_KEY).map(HeaderValue::as_bytes);
    let credential =
        credential.or_else(|| headers.get(header::AUTHORIZATION).map(|value| bearer_credential(value.as_bytes())));
    let (user, rejection) =
        match credential.filter(|_| mode != AuthMode::Off).map(|credential| state.pipeline.identify(credential)) {
            None => (None, None),
            Some(Ok(identity)) => (Some(identity.into()), None),
            Some(Err(error)) if error.kind() == FailureKind::Unavailable => return Err(Problem::from_failure(&error)),
            Some(Err(error)) => (None, Some((error.to_string(), error.reason().code))),
        };
    let (authentication_required, single_sign_on) =
        (mode == AuthMode::Required, state.pipeline.oidc_client().is_some());
    let (rejection, rejection_reason) = rejection.unzip();
    let password_sign_in = (!state.cluster.snapshot().catalog.keys.users.is_empty()).then_some(true);
    Ok(Json(SessionInfo {
        authentication_required,
        single_sign_on,
        password_sign_in,
        user,
        rejection,
        rejection_reason,
    }))
}

/// Returns where to sign in with OpenID Connect.
#[utoipa::path(
    get,
    path = "/api/v1/session/provider",
    operation_id = "read_identity_provider",
    tag = "key",
    responses(
        (status = 200, description = "The provider's pages.", body = IdentityProvider),
        (status = 404, description = "Single sign-on is not configured."),
    )
)]
async fn provider(StateExtractor(state): StateExtractor<State>) -> Result<Json<IdentityProvider>, Problem> {
    let endpoints = sign_in_client(&state)?.endpoints().await.map_err(|error| Problem::from_failure(&error))?;
    let Endpoints { authorization, parameters, end_session } = endpoints;
    Ok(Json(IdentityProvider { authorization_endpoint: authorization, parameters, end_session_endpoint: end_session }))
}

/// Exchanges an authorization code for tokens.
#[utoipa::path(
    post,
    path = "/api/v1/session/token",
    operation_id = "redeem_code",
    tag = "key",
    request_body = AuthorizationCode,
    responses(
        (status = 200, description = "The tokens.", body = SessionTokens),
        (status = 404, description = "Single sign-on is not configured."),
    )
)]
async fn redeem(
    StateExtractor(state): StateExtractor<State>,
    Body(body): Body<AuthorizationCode>,
) -> Result<Json<SessionTokens>, Problem> {
    let grant = Grant::Code { code: &body.code, verifier: &body.code_verifier, redirect_uri: &body.redirect_uri };
    exchange(&state, grant).await
}

/// Renews the tokens of a sign-in.
#[utoipa::path(
    post,
    path = "/api/v1/session/refresh",
    operation_id = "refresh_session",
    tag = "key",
    request_body = RefreshToken,
    responses(
        (status = 200, description = "The new tokens.", body = SessionTokens),
        (status = 404, description = "Single sign-on is not configured."),
    )
)]
async fn refresh(
    StateExtractor(state): StateExtractor<State>,
    Body(body): Body<RefreshToken>,
) -> Result<Json<SessionTokens>, Problem> {
    exchange(&state, Grant::Refresh(&body.refresh_token)).await
}

/// Revokes the refresh token of a sign-in.
///
/// The current bearer token stays valid until it expires.
#[utoipa::path(
    post,
    path = "/api/v1/session/revoke",
    operation_id = "revoke_session",
    tag = "key",
    request_body = RefreshToken,
    responses(
        (status = 204, description = "The token is revoked, or the provider does not support revocation."),
        (status = 404, description = "Single sign-on is not configured."),
    )
)]
async fn revoke(
    StateExtractor(state): StateExtractor<State>,
    Body(body): Body<RefreshToken>,
) -> Result<StatusCode, Problem> {
    sign_in_client(&state)?.revoke(&body.refresh_token).await.map_err(|error| Problem::from_failure(&error))?;
    Ok(StatusCode::NO_CONTENT)
}

async fn exchange(state: &State, grant: Grant<'_>) -> Result<Json<SessionTokens>, Problem> {
    let Credentials { token, expires_in_s, refresh_token, id_token } =
        sign_in_client(state)?.exchange(grant).await.map_err(|error| Problem::from_failure(&error))?;
    Ok(Json(SessionTokens { token, expires_in: expires_in_s, refresh_token, id_token }))
}

#[expect(clippy::result_large_err, reason = "handlers return it")]
fn sign_in_client(state: &State) -> Result<OidcClient<'_>, Problem> {
    let detail = "single sign-on is not configured; it needs the router settings authentication and jwt.client_id";
    state.pipeline.oidc_client().ok_or_else(|| Problem::not_found(detail))
}

impl From<Identity> for SessionUser {
    fn from(Identity { principal, user, tenants }: Identity) -> Self {
        let permissions: BTreeSet<_> = principal.roles().flat_map(|role| role.permissions()).collect();
        Self {
            roles: principal.roles().map(|role| role.as_str()).collect(),
            permissions: permissions.iter().map(ToString::to_string).collect(),
            name_is_enforced: user.is_some(),
            name: user.unwrap_or(principal.name),
            tenants,
        }
    }
}
