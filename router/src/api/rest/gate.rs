//! The gate over REST.

use axum::Extension;
use axum::extract::State as Shared;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use dnc_core::number::PhoneNumber;
use dnc_read::answer::invalid_number;
use tokio::time::Instant;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::check::CheckParams;
use super::frame::RequestId;
use super::openapi::{PhoneText, TenantHeader};
use super::problem::Problem;
use super::read::{Authenticated, Params, PhonePath, Tenant};
use crate::api::gate;
use crate::api::state::State;

/// The header with what a check says.
pub const VERDICT: &str = "dnc-verdict";

/// The routes.
pub fn routes() -> OpenApiRouter<State> {
    OpenApiRouter::new().routes(routes!(pass))
}

/// Whether a call may pass: 204 and nothing else is yes.
///
/// It may if its number is CLEAR, or would be but for registries that are being rolled out. The header `dnc-verdict` says what a check says.
#[utoipa::path(
    get,
    path = "/api/v1/dnc/gate/{phone}",
    operation_id = "pass_gate",
    tag = "gate",
    params(("phone" = PhoneText, Path, description = "The number."), CheckParams, TenantHeader),
    responses(
        (status = 204, description = "The call may be made."),
        (status = 403, description = "It may not: the number is LISTED, UNKNOWN or none. Or the API key does not allow this."),
    )
)]
async fn pass(
    Shared(state): Shared<State>,
    Extension(id): Extension<RequestId>,
    Tenant(tenant): Tenant,
    Authenticated(session): Authenticated,
    PhonePath(phone): PhonePath,
    Params(params): Params<CheckParams>,
) -> Result<Response, Problem> {
    let caller = params.caller(tenant, id).map_err(Problem::in_parameters)?.of(session.as_ref());
    let number = PhoneNumber::parse(&phone).map_err(|why| Problem::call_stopped(invalid_number(why).message))?;
    let (passes, answer) = gate::pass(&state, &caller, number, Instant::now() + state.checks.deadline()).await;
    let (verdict, judged) = ([(VERDICT, answer.verdict().to_string())], answer.judged.judgement());
    Ok(match passes {
        true => (verdict, StatusCode::NO_CONTENT).into_response(),
        false => (verdict, Problem::call_stopped(format!("{}: {}", judged.verdict, judged.grounds().join(", "))))
            .into_response(),
    })
}
