//! Checks over REST.

use axum::extract::State as Shared;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use axum::{Extension, Json};
use dnc_core::failure::Invalid;
use dnc_core::ids::TenantId;
use dnc_core::number::PhoneNumber;
use dnc_proto::json::CheckAnswer;
use dnc_read::answer::invalid_number;
use serde::Deserialize;
use tokio::time::Instant;
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::bulk::{self, BulkShown};
use super::frame::RequestId;
use super::openapi::{PhoneText, TenantHeader};
use super::problem::Problem;
use super::read::{Authenticated, Body, Params, PhonePath, Tenant};
use crate::api::state::State;
use crate::authentication;
use crate::caller::{self, Caller};
use crate::telemetry::{self, Api};

/// Parameters of a check by path.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct CheckParams {
    /// The caller's id of the call; comes back, and stands in traces and in the audit log.
    #[serde(default)]
    #[param(max_length = 128)]
    call_id: String,
    /// Who asks, for traces and the audit log.
    #[serde(default)]
    #[param(max_length = 128)]
    checked_by: String,
    /// For which brand; without it, suppressions for any brand hold.
    #[serde(default)]
    #[param(max_length = 128)]
    brand: String,
    /// Of which campaign; without it, suppressions of any campaign hold.
    #[serde(default)]
    #[param(max_length = 128)]
    campaign: String,
}

/// Body of a check.
#[derive(Deserialize, ToSchema)]
#[schema(as = Check)]
#[serde(deny_unknown_fields)]
pub struct CheckBody {
    #[schema(value_type = PhoneText)]
    phone_number: String,
    /// The caller's id of the call; comes back, and stands in traces and in the audit log.
    #[serde(default)]
    #[schema(max_length = 128)]
    call_id: String,
    /// Who asks, for traces and the audit log.
    #[serde(default)]
    #[schema(max_length = 128)]
    checked_by: String,
    /// For which brand; without it, suppressions for any brand hold.
    #[serde(default)]
    #[schema(max_length = 128)]
    brand: String,
    /// Of which campaign; without it, suppressions of any campaign hold.
    #[serde(default)]
    #[schema(max_length = 128)]
    campaign: String,
}

/// Body of a bulk check.
#[derive(Deserialize, ToSchema)]
#[schema(as = BulkCheck)]
#[serde(deny_unknown_fields)]
pub struct BulkBody {
    /// The numbers. What is none gets its own error, and the rest is answered.
    #[schema(min_items = 1, example = json!(["+12015550100"]))]
    phone_numbers: Vec<String>,
    /// The caller's id of the call; comes back, and stands in traces and in the audit log.
    #[serde(default)]
    #[schema(max_length = 128)]
    call_id: String,
    /// Who asks, for traces and the audit log.
    #[serde(default)]
    #[schema(max_length = 128)]
    checked_by: String,
    /// For which brand; without it, suppressions for any brand hold.
    #[serde(default)]
    #[schema(max_length = 128)]
    brand: String,
    /// Of which campaign; without it, suppressions of any campaign hold.
    #[serde(default)]
    #[schema(max_length = 128)]
    campaign: String,
}

impl CheckParams {
    /// Who asks.
    pub fn caller(self, tenant: TenantId, id: RequestId) -> Result<Caller, Invalid> {
        caller::asker(tenant, self.brand, self.campaign)
            .and_then(|asker| Caller::new(Api::Rest, id.0, asker, self.call_id, self.checked_by))
    }
}

/// The routes.
pub fn routes() -> OpenApiRouter<State> {
    OpenApiRouter::new().routes(routes!(one_by_path)).routes(routes!(one)).routes(routes!(many))
}

/// Checks one number, named in the path.
#[utoipa::path(
    get,
    path = "/api/v1/dnc/check/{phone}",
    operation_id = "check_by_path",
    tag = "check",
    params(("phone" = PhoneText, Path, description = "The number."), CheckParams, TenantHeader),
    responses((status = 200, description = "The verdict.", body = CheckAnswer<'static>))
)]
pub async fn one_by_path(
    Shared(state): Shared<State>,
    Extension(id): Extension<RequestId>,
    Tenant(tenant): Tenant,
    Authenticated(session): Authenticated,
    PhonePath(phone): PhonePath,
    Params(params): Params<CheckParams>,
) -> Result<Response, Problem> {
    let caller = params.caller(tenant, id).map_err(Problem::in_parameters)?.of(session.as_ref());
    let number =
        PhoneNumber::parse(&phone).map_err(|why| Problem::not_a_number("phone", &invalid_number(why).message))?;
    Ok(answer(&state, &caller, number).await)
}

/// Checks one number.
#[utoipa::path(
    post,
    path = "/api/v1/dnc/check",
    operation_id = "check",
    tag = "check",
    params(TenantHeader),
    request_body = CheckBody,
    responses((status = 200, description = "The verdict.", body = CheckAnswer<'static>))
)]
pub async fn one(
    Shared(state): Shared<State>,
    Extension(id): Extension<RequestId>,
    Tenant(tenant): Tenant,
    Authenticated(session): Authenticated,
    Body(body): Body<CheckBody>,
) -> Result<Response, Problem> {
    let caller = caller::asker(tenant, body.brand, body.campaign)
        .and_then(|asker| Caller::new(Api::Rest, id.0, asker, body.call_id, body.checked_by))
        .map_err(Problem::in_body)?
        .of(session.as_ref());
    let number = PhoneNumber::parse(&body.phone_number)
        .map_err(|why| Problem::not_a_number("#/phone_number", &invalid_number(why).message))?;
    Ok(answer(&state, &caller, number).await)
}

/// Checks many numbers, all by one revision of the catalog.
#[utoipa::path(
    post,
    path = "/api/v1/dnc/check/bulk",
    operation_id = "check_bulk",
    tag = "check",
    params(TenantHeader),
    request_body = BulkBody,
    responses((status = 200, description = "The verdicts.", body = BulkShown<'static>))
)]
pub async fn many(
    Shared(state): Shared<State>,
    Extension(id): Extension<RequestId>,
    Tenant(tenant): Tenant,
    Authenticated(session): Authenticated,
    Body(body): Body<BulkBody>,
) -> Result<Response, Problem> {
    let caller = caller::asker(tenant, body.brand, body.campaign)
        .and_then(|asker| Caller::new(Api::Rest, id.0, asker, body.call_id, body.checked_by))
        .map_err(Problem::in_body)?
        .of(session.as_ref());
    let (count, max) = (body.phone_numbers.len(), state.options.max_bulk_rest);
    if count == 0 || count > max {
        let detail = format!("a bulk has 1 to {max} numbers, this one {count}");
        return Err(Problem::in_body(Invalid::new("phone_numbers", detail)));
    }
    telemetry::bulk(count);
    authentication::spend_all(session.as_ref(), count);
    let numbers = body.phone_numbers.iter().map(|text| PhoneNumber::parse(text)).collect();
    let deadline = Instant::now() + state.checks.deadline();
    let judged = state.checks.many(&caller, &[], numbers, deadline, "bulk").await;
    let json = bulk::write(&judged, &body.phone_numbers, &caller.call_id);
    Ok(([(CONTENT_TYPE, "application/json")], json).into_response())
}

async fn answer(state: &State, caller: &Caller, number: PhoneNumber) -> Response {
    let deadline = Instant::now() + state.checks.deadline();
    let answer = state.checks.one(caller, number, deadline).await.into_message(String::new());
    Json(CheckAnswer::of(&answer).with_call_id(&caller.call_id)).into_response()
}
