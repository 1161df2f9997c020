//! The routes with which users sign in and manage their own accounts. They need no API key.

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use axum::http::header::SET_COOKIE;
use axum::response::IntoResponse;
use dnc_api::rest::{Body, Problem};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::visitor::Visitor;
use crate::users::{self, Credentials, NewSession, SecondFactorSecret, Users};

/// A user's name and password.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct PasswordSignIn {
    name: String,
    #[schema(max_length = 256)]
    password: String,
    /// A code from the authenticator app, or a recovery code, if the user has a second factor.
    #[serde(default)]
    #[schema(max_length = 64)]
    code: String,
}

/// A new password, with the token of a one-time link.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct NewPassword {
    /// The part of the link after the last slash.
    token: String,
    /// At least 15 characters.
    password: String,
    /// A code from the authenticator app, or a recovery code, if the user has a second factor.
    #[serde(default)]
    #[schema(max_length = 64)]
    code: String,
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
    /// A code from the authenticator app, or a recovery code, if the user has a second factor.
    #[serde(default)]
    #[schema(max_length = 64)]
    code: String,
}

/// A user's session.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct UserSession {
    /// The bearer token for requests. It is valid for 1 hour, and can be extended up to 12 hours.
    token: String,
}

/// The session to end.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct SignOut {
    token: String,
    /// Also ends the user's other sessions.
    #[serde(default)]
    everywhere: bool,
}

/// A user's name.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct UserName {
    #[schema(max_length = 64)]
    name: String,
}

/// A new second factor.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct NewSecondFactor {
    name: String,
    #[schema(max_length = 256)]
    password: String,
    /// A code from the authenticator app, or a recovery code, if the user has a second factor.
    #[serde(default)]
    #[schema(max_length = 64)]
    code: String,
    /// The `secret` that the authenticator app has received.
    secret: String,
    /// The code that the app shows for that secret.
    new_code: String,
}

/// Codes that each replace the authenticator app once. They cannot be retrieved later.
#[derive(Serialize, ToSchema)]
struct RecoveryCodes {
    recovery_codes: Vec<String>,
}

/// An address for password resets.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct NewEmail {
    name: String,
    #[schema(max_length = 256)]
    password: String,
    /// A code from the authenticator app, or a recovery code, if the user has a second factor.
    #[serde(default)]
    #[schema(max_length = 64)]
    code: String,
    #[schema(max_length = 128)]
    email: String,
}

/// The token of a link that was sent by email.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct MailedLink {
    /// The part of the link after the last slash.
    token: String,
}

/// The account of a session's user.
#[derive(Serialize, ToSchema)]
struct OwnAccount {
    has_second_factor: bool,
    /// The count of unused recovery codes.
    recovery_codes: usize,
    /// Whether email is set up.
    can_mail: bool,
    /// The verified address for password resets; empty if there is none.
    email: String,
    /// The start time and the client's address of each session that has not ended.
    sign_ins: Vec<[String; 2]>,
}

pub fn routes() -> OpenApiRouter<Users> {
    OpenApiRouter::new()
        .routes(routes!(sign_in))
        .routes(routes!(set_password))
        .routes(routes!(change_password))
        .routes(routes!(request_password_reset))
        .routes(routes!(create_second_factor_secret))
        .routes(routes!(set_second_factor))
        .routes(routes!(remove_second_factor))
        .routes(routes!(set_email))
        .routes(routes!(verify_email))
        .routes(routes!(read_account))
        .routes(routes!(extend_session))
        .routes(routes!(sign_out))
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
    visitor: Visitor,
    Body(body): Body<PasswordSignIn>,
) -> Result<impl IntoResponse, Problem> {
    let credentials =
        Credentials { name: &body.name, password: &body.password, code: &body.code, browser: &visitor.browser };
    let NewSession { token, device } = visitor.check(&body.name, users.sign_in(&credentials).await)?;
    Ok(([(SET_COOKIE, visitor.cookie_with(device))], Json(UserSession { token })))
}

/// Sets a user's password, and ends the user's sessions.
#[utoipa::path(
    post,
    path = "/api/v1/session/password",
    tag = "key",
    request_body = NewPassword,
    responses((status = 204, description = "The password is set, and the link is used up."))
)]
async fn set_password(
    State(users): State<Users>,
    visitor: Visitor,
    Body(body): Body<NewPassword>,
) -> Result<StatusCode, Problem> {
    let result = users.set_password(&body.token, &body.password, &body.code, &visitor.browser).await;
    visitor.check(body.token.splitn(3, '_').nth(2).unwrap_or_default(), result)?;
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
    visitor: Visitor,
    Body(body): Body<PasswordChange>,
) -> Result<StatusCode, Problem> {
    let credentials =
        Credentials { name: &body.name, password: &body.current_password, code: &body.code, browser: &visitor.browser };
    visitor.check(&body.name, users.change_password(&credentials, &body.password).await)?;
    Ok(StatusCode::NO_CONTENT)
}

/// Mails a link for a new password to the user's verified address.
///
/// The response is the same for every name, and nothing changes until the link is used.
#[utoipa::path(
    post,
    path = "/api/v1/session/password-reset",
    tag = "key",
    request_body = UserName,
    responses((status = 204, description = "A link is sent, if the user exists and has a verified address."), (status = 409, description = "Email is not set up."))
)]
async fn request_password_reset(
    State(users): State<Users>,
    visitor: Visitor,
    Body(body): Body<UserName>,
) -> Result<StatusCode, Problem> {
    users.request_reset(&body.name, &visitor.browser).map_err(Problem::in_body)?;
    Ok(StatusCode::NO_CONTENT)
}

/// Creates a random secret for an authenticator app. Nothing is stored.
#[utoipa::path(
    post,
    path = "/api/v1/session/second-factor-secret",
    tag = "key",
    request_body = UserName,
    responses((status = 200, description = "The secret.", body = SecondFactorSecret))
)]
async fn create_second_factor_secret(Body(body): Body<UserName>) -> Result<Json<SecondFactorSecret>, Problem> {
    Ok(Json(users::new_secret(&users::parse_new_name(&body.name).map_err(Problem::in_body)?)))
}

/// Adds or replaces a user's own second factor, and ends the user's sessions.
#[utoipa::path(
    post,
    path = "/api/v1/session/second-factor",
    tag = "key",
    request_body = NewSecondFactor,
    responses((status = 200, description = "The recovery codes.", body = RecoveryCodes), (status = 409, description = "The router has no secret key, or the feature level is too low."))
)]
async fn set_second_factor(
    State(users): State<Users>,
    visitor: Visitor,
    Body(body): Body<NewSecondFactor>,
) -> Result<Json<RecoveryCodes>, Problem> {
    let credentials =
        Credentials { name: &body.name, password: &body.password, code: &body.code, browser: &visitor.browser };
    let result = users.set_second_factor(&credentials, &body.secret, &body.new_code).await;
    Ok(Json(RecoveryCodes { recovery_codes: visitor.check(&body.name, result)? }))
}

/// Removes a user's own second factor.
#[utoipa::path(
    post,
    path = "/api/v1/session/second-factor-removal",
    tag = "key",
    request_body = PasswordSignIn,
    responses((status = 204, description = "The second factor is removed."), (status = 409, description = "The sign-in policy requires it."))
)]
async fn remove_second_factor(
    State(users): State<Users>,
    visitor: Visitor,
    Body(body): Body<PasswordSignIn>,
) -> Result<StatusCode, Problem> {
    let credentials =
        Credentials { name: &body.name, password: &body.password, code: &body.code, browser: &visitor.browser };
    visitor.check(&body.name, users.remove_second_factor(&credentials).await)?;
    Ok(StatusCode::NO_CONTENT)
}

/// Mails a link with which a user verifies an address for password resets.
#[utoipa::path(
    post,
    path = "/api/v1/session/email",
    tag = "key",
    request_body = NewEmail,
    responses((status = 204, description = "The link is sent."), (status = 409, description = "Email is not set up, or sending failed."))
)]
async fn set_email(
    State(users): State<Users>,
    visitor: Visitor,
    Body(body): Body<NewEmail>,
) -> Result<StatusCode, Problem> {
    let credentials =
        Credentials { name: &body.name, password: &body.password, code: &body.code, browser: &visitor.browser };
    visitor.check(&body.name, users.request_verification(&credentials, body.email.trim()).await)?;
    Ok(StatusCode::NO_CONTENT)
}

/// Verifies a user's address.
#[utoipa::path(
    post,
    path = "/api/v1/session/email-verification",
    tag = "key",
    request_body = MailedLink,
    responses((status = 204, description = "Password resets are sent to this address."))
)]
async fn verify_email(
    State(users): State<Users>,
    visitor: Visitor,
    Body(body): Body<MailedLink>,
) -> Result<StatusCode, Problem> {
    users.verify_email(&body.token, &visitor.browser).await.map_err(Problem::in_body)?;
    Ok(StatusCode::NO_CONTENT)
}

/// Returns the account of a session's user.
#[utoipa::path(
    post,
    path = "/api/v1/session/account",
    tag = "key",
    request_body = UserSession,
    responses((status = 200, description = "The account.", body = OwnAccount))
)]
async fn read_account(State(users): State<Users>, Body(body): Body<UserSession>) -> Result<Json<OwnAccount>, Problem> {
    let (user, recovery_codes) = users.account(&body.token).map_err(Problem::in_body)?;
    let sign_ins = user.sign_ins.into_iter().map(|sign_in| [sign_in.started_at, sign_in.address]).collect();
    Ok(Json(OwnAccount {
        has_second_factor: user.has_second_factor,
        recovery_codes,
        can_mail: users.can_mail(),
        email: user.email,
        sign_ins,
    }))
}

/// Postpones the idle timeout of a user's session.
#[utoipa::path(
    post,
    path = "/api/v1/session/extend",
    tag = "key",
    request_body = UserSession,
    responses((status = 204, description = "The session is extended, unless it has ended."))
)]
async fn extend_session(
    State(users): State<Users>,
    visitor: Visitor,
    Body(body): Body<UserSession>,
) -> Result<StatusCode, Problem> {
    users.extend_session(&body.token, &visitor.browser).await.map_err(Problem::in_body)?;
    Ok(StatusCode::NO_CONTENT)
}

/// Ends a user's session.
#[utoipa::path(
    post,
    path = "/api/v1/session/sign-out",
    tag = "key",
    request_body = SignOut,
    responses((status = 204, description = "No router accepts the token."))
)]
async fn sign_out(
    State(users): State<Users>,
    visitor: Visitor,
    Body(body): Body<SignOut>,
) -> Result<StatusCode, Problem> {
    users.sign_out(&body.token, body.everywhere, &visitor.browser).await.map_err(Problem::in_body)?;
    Ok(StatusCode::NO_CONTENT)
}
