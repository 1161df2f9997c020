//! The gate and its rollout over REST.

use axum::extract::State as Shared;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use axum::{Extension, Json};
use dnc_core::number::PhoneNumber;
use dnc_proto::v1;
use dnc_read::answer::invalid_number;
use serde::Deserialize;
use tokio::time::Instant;
use utoipa::IntoParams;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::check::CheckParams;
use super::frame::RequestId;
use super::openapi::{NameText, PhoneText, TenantHeader};
use super::problem::Problem;
use super::read::{Authenticated, Body, NamePath, Params, PhonePath, Tenant};
use crate::api::gate;
use crate::api::state::State;

/// The header with what a check says.
pub const VERDICT: &str = "dnc-verdict";

/// Parameters of a rollout's status.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct RolloutParams {
    /// Days that are counted, today (UTC) included; without it, 7.
    #[serde(default)]
    #[param(maximum = 366)]
    days: u32,
}

/// The routes.
pub fn routes() -> OpenApiRouter<State> {
    OpenApiRouter::new().routes(routes!(pass)).routes(routes!(rollout)).routes(routes!(set_stage))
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

/// The stage of each registry, and what the gate has done.
#[utoipa::path(
    get,
    path = "/api/v1/dnc/rollout",
    operation_id = "read_rollout",
    tag = "gate",
    params(RolloutParams, TenantHeader),
    responses((status = 200, description = "How it stands.", body = v1::Rollout))
)]
async fn rollout(
    Shared(state): Shared<State>,
    Tenant(tenant): Tenant,
    Params(RolloutParams { days }): Params<RolloutParams>,
) -> Result<Json<v1::Rollout>, Problem> {
    state.rollouts.show(tenant, v1::GetRolloutRequest { days }).await.map(Json).map_err(Problem::in_parameters)
}

/// Sets the stage of a registry, on all routers before it answers.
#[utoipa::path(
    put,
    path = "/api/v1/dnc/rollout/{name}",
    operation_id = "set_rollout",
    tag = "gate",
    params(("name" = NameText, Path, description = "The registry."), TenantHeader),
    request_body = v1::SetRolloutRequest,
    responses(
        (status = 200, description = "It is set.", body = v1::RegistryStage),
        (status = 409, description = "Litigation lists and opt-outs always stop a call."),
    )
)]
async fn set_stage(
    Shared(state): Shared<State>,
    Tenant(tenant): Tenant,
    NamePath(registry): NamePath,
    Body(asked): Body<v1::SetRolloutRequest>,
) -> Result<Json<v1::RegistryStage>, Problem> {
    state.rollouts.set(tenant, v1::SetRolloutRequest { registry, ..asked }).await.map(Json).map_err(Problem::in_body)
}
