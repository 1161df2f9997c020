//! API handlers for users, and the routes with which they sign in. Those need no API key.

use axum::Json;
use axum::extract::State;
use axum::http::header::{COOKIE, SET_COOKIE};
use axum::http::{HeaderMap, StatusCode};
use axum::response::IntoResponse;
use dnc_api::Call;
use dnc_api::rest::{Body, Problem};
use dnc_core::base::ids::TenantId;
use dnc_proto::v1;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use crate::TenantsApi;
use crate::users::{NewSession, Users};

const DEVICE_COOKIE: &str = "dnc_device=";

/// A user's name and password.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct PasswordSignIn {
    name: String,
    #[schema(max_length = 256)]
    password: String,
}

/// A new password, with the token of a one-time link.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct NewPassword {
    /// The part of the link after the last slash.
    token: String,
    /// At least 15 characters.
    password: String,
}

/// A new password, with the current one.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct PasswordChange {
    name: String,
    #[schema(max_length = 256)]
    current_password: String,
    /// At least 15 characters.
    password: String,
}

/// A user's session.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct UserSession {
    /// The bearer token for requests. It is valid for 1 hour, and can be extended up to 12 hours.
    token: String,
}

impl TenantsApi {
    pub(crate) async fn invite_user(
        &self,
        call: &Call,
        tenant: TenantId,
        request: v1::InviteUserRequest,
    ) -> dnc_api::Result<v1::Invitation> {
        Ok(self.users.invite(&call.principal()?, tenant, request).await?)
    }

    pub(crate) async fn list_users(&self, call: &Call, _: v1::ListUsersRequest) -> dnc_api::Result<v1::UserList> {
        Ok(v1::UserList { users: self.users.list(&call.principal()?) })
    }

    pub(crate) async fn disable_user(&self, call: &Call, request: v1::DisableUserRequest) -> dnc_api::Result<v1::User> {
        Ok(self.users.disable(&call.principal()?, &request.name).await?)
    }
}

pub fn routes() -> OpenApiRouter<Users> {
    OpenApiRouter::new()
        .routes(routes!(sign_in))
        .routes(routes!(set_password))
        .routes(routes!(change_password))
        .routes(routes!(extend_session))
        .routes(routes!(sign_out))
}

fn device_cookie(headers: &HeaderMap) -> &str {
    let cookies = headers.get_all(COOKIE).into_iter().filter_map(|header| header.to_str().ok());
    let mut cookies = cookies.flat_map(|header| header.split(';'));
    cookies.find_map(|cookie| cookie.trim().strip_prefix(DEVICE_COOKIE)).unwrap_or_default()
}

/// Signs a user in with a password.
#[utoipa::path(
    post,
    path = "/api/v1/session/sign-in",
    tag = "key",
    request_body = PasswordSignIn,
    responses((status = 200, description = "The new session.", body = UserSession))
)]
async fn sign_in(
    State(users): State<Users>,
    headers: HeaderMap,
    Body(body): Body<PasswordSignIn>,
) -> Result<impl IntoResponse, Problem> {
    let NewSession { token, device } =
        users.sign_in(&body.name, &body.password, device_cookie(&headers)).await.map_err(Problem::in_body)?;
    let cookie =
        format!("{DEVICE_COOKIE}{device}; Path=/api/v1/session; Max-Age=31536000; Secure; HttpOnly; SameSite=Strict");
    Ok(([(SET_COOKIE, cookie)], Json(UserSession { token })))
}

/// Sets a user's password, and ends the user's sessions.
#[utoipa::path(
    post,
    path = "/api/v1/session/password",
    tag = "key",
    request_body = NewPassword,
    responses((status = 204, description = "The password is set, and the link is used up."))
)]
async fn set_password(State(users): State<Users>, Body(body): Body<NewPassword>) -> Result<StatusCode, Problem> {
    users.set_password(&body.token, &body.password).await.map_err(Problem::in_body)?;
    Ok(StatusCode::NO_CONTENT)
}

/// Changes a user's own password, and ends the user's sessions.
#[utoipa::path(
    post,
    path = "/api/v1/session/password-change",
    tag = "key",
    request_body = PasswordChange,
    responses((status = 204, description = "The password is changed."))
)]
async fn change_password(
    State(users): State<Users>,
    headers: HeaderMap,
    Body(body): Body<PasswordChange>,
) -> Result<StatusCode, Problem> {
    let change = users.change_password(&body.name, &body.current_password, device_cookie(&headers), &body.password);
    change.await.map_err(Problem::in_body)?;
    Ok(StatusCode::NO_CONTENT)
}

/// Postpones the idle timeout of a user's session.
#[utoipa::path(
    post,
    path = "/api/v1/session/extend",
    tag = "key",
    request_body = UserSession,
    responses((status = 204, description = "The session is extended, unless it has ended."))
)]
async fn extend_session(State(users): State<Users>, Body(body): Body<UserSession>) -> Result<StatusCode, Problem> {
    users.extend_session(&body.token).await.map_err(Problem::in_body)?;
    Ok(StatusCode::NO_CONTENT)
}

/// Ends a user's session.
#[utoipa::path(
    post,
    path = "/api/v1/session/sign-out",
    tag = "key",
    request_body = UserSession,
    responses((status = 204, description = "No router accepts the token."))
)]
async fn sign_out(State(users): State<Users>, Body(body): Body<UserSession>) -> Result<StatusCode, Problem> {
    users.sign_out(&body.token).await.map_err(Problem::in_body)?;
    Ok(StatusCode::NO_CONTENT)
}
