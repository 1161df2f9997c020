//! Checks and the gate over REST.

use axum::Extension;
use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderName, HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use dnc_core::number::PhoneNumber;
use dnc_core::verdict::Verdict;
use dnc_pipeline::{CallDetails, GateDecision, RequestContext, Ticket};
use dnc_proto::json::CheckAnswer;
use dnc_read::answer::{JsonWriter, invalid_number};
use serde::Deserialize;
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::bulk::{self, BulkShown};
use super::openapi::{PhoneText, TenantHeader};
use super::problem::Problem;
use super::read::{Body, Params, PhonePath};
use crate::api::state::State;

/// The header in which the gate returns the verdict.
pub const VERDICT: &str = "dnc-verdict";

/// Parameters of a check by path.
#[derive(Default, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct CheckParams {
    /// Your ID for the call. It is returned in the response and recorded in traces and the audit log.
    #[serde(default)]
    #[param(max_length = 128)]
    call_id: String,
    /// The person or system making the check, for traces and the audit log.
    #[serde(default)]
    #[param(max_length = 128)]
    checked_by: String,
    /// The brand that the call is for. If omitted, opt-outs for every brand apply.
    #[serde(default)]
    #[param(max_length = 128)]
    brand: String,
    /// The campaign that the call is for. If omitted, opt-outs for every campaign apply.
    #[serde(default)]
    #[param(max_length = 128)]
    campaign: String,
}

/// A request to check one number.
#[derive(Deserialize, ToSchema)]
#[schema(as = Check)]
#[serde(deny_unknown_fields)]
pub struct CheckBody {
    #[schema(value_type = PhoneText)]
    phone_number: String,
    /// Your ID for the call. It is returned in the response and recorded in traces and the audit log.
    #[serde(default)]
    #[schema(max_length = 128)]
    call_id: String,
    /// The person or system making the check, for traces and the audit log.
    #[serde(default)]
    #[schema(max_length = 128)]
    checked_by: String,
    /// The brand that the call is for. If omitted, opt-outs for every brand apply.
    #[serde(default)]
    #[schema(max_length = 128)]
    brand: String,
    /// The campaign that the call is for. If omitted, opt-outs for every campaign apply.
    #[serde(default)]
    #[schema(max_length = 128)]
    campaign: String,
}

/// A request to check many numbers.
#[derive(Deserialize, ToSchema)]
#[schema(as = BulkCheck)]
#[serde(deny_unknown_fields)]
pub struct BulkBody {
    /// The phone numbers. An invalid number gets its own error, and the others are still checked.
    #[schema(min_items = 1, example = json!(["+12015550100"]))]
    phone_numbers: Vec<String>,
    /// Your ID for the call. It is returned in the response and recorded in traces and the audit log.
    #[serde(default)]
    #[schema(max_length = 128)]
    call_id: String,
    /// The person or system making the check, for traces and the audit log.
    #[serde(default)]
    #[schema(max_length = 128)]
    checked_by: String,
    /// The brand that the call is for. If omitted, opt-outs for every brand apply.
    #[serde(default)]
    #[schema(max_length = 128)]
    brand: String,
    /// The campaign that the call is for. If omitted, opt-outs for every campaign apply.
    #[serde(default)]
    #[schema(max_length = 128)]
    campaign: String,
}

impl From<CheckParams> for CallDetails {
    fn from(CheckParams { call_id, checked_by, brand, campaign }: CheckParams) -> Self {
        Self { call_id, checked_by, brand, campaign }
    }
}

/// The routes that read a body.
pub fn routes() -> OpenApiRouter<State> {
    OpenApiRouter::new().routes(routes!(one)).routes(routes!(many))
}

/// The routes without a body. They need no time limit besides the pipeline's deadline.
pub fn bodiless_routes() -> OpenApiRouter<State> {
    OpenApiRouter::new().routes(routes!(one_by_path)).routes(routes!(pass))
}

/// Checks the number in the path.
#[utoipa::path(
    get,
    path = "/api/v1/dnc/check/{phone}",
    operation_id = "check_by_path",
    tag = "check",
    params(("phone" = PhoneText, Path, description = "The phone number."), CheckParams, TenantHeader),
    responses((status = 200, description = "The verdict.", body = CheckAnswer<'static>))
)]
async fn one_by_path(
    Extension(ticket): Extension<Ticket>,
    PhonePath(phone): PhonePath,
    Params(params): Params<CheckParams>,
) -> Result<Response, Problem> {
    by_path(&ticket, &phone, params).await
}

/// The response to a check by path.
pub async fn by_path(ticket: &Ticket, phone: &str, params: CheckParams) -> Result<Response, Problem> {
    check(ticket.context(params.into()).map_err(Problem::in_parameters)?, phone, "phone").await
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
async fn one(Extension(ticket): Extension<Ticket>, Body(body): Body<CheckBody>) -> Result<Response, Problem> {
    let CheckBody { phone_number, call_id, checked_by, brand, campaign } = body;
    let context = ticket.context(CallDetails { call_id, checked_by, brand, campaign }).map_err(Problem::in_body)?;
    check(context, &phone_number, "#/phone_number").await
}

/// Checks (scrubs) many numbers, all against the same catalog revision.
#[utoipa::path(
    post,
    path = "/api/v1/dnc/check/bulk",
    operation_id = "check_bulk",
    tag = "check",
    params(TenantHeader),
    request_body = BulkBody,
    responses((status = 200, description = "The verdicts.", body = BulkShown<'static>))
)]
async fn many(Extension(ticket): Extension<Ticket>, Body(body): Body<BulkBody>) -> Result<Response, Problem> {
    let BulkBody { phone_numbers, call_id, checked_by, brand, campaign } = body;
    let context = ticket.context(CallDetails { call_id, checked_by, brand, campaign }).map_err(Problem::in_body)?;
    let result = context.check_bulk("phone_numbers", phone_numbers.iter().map(String::as_str)).await;
    Ok(json(bulk::write(&result.map_err(Problem::in_body)?, &phone_numbers, context.call_id())))
}

/// Allows or denies a call. Only a 204 response allows it.
///
/// A call is allowed if its number is CLEAR, or would be CLEAR except for registries that are still being rolled out.
/// The `dnc-verdict` header has the verdict that a check would return.
#[utoipa::path(
    get,
    path = "/api/v1/dnc/gate/{phone}",
    operation_id = "pass_gate",
    tag = "gate",
    params(("phone" = PhoneText, Path, description = "The phone number."), CheckParams, TenantHeader),
    responses(
        (status = 204, description = "The call is allowed.", headers(
            ("dnc-verdict" = String, description = "CLEAR, or another verdict that a rollout allows."),
        )),
        (status = 403, description = "The call is denied because the number is LISTED, UNKNOWN or invalid, or the API \
            key lacks permission."),
    )
)]
async fn pass(
    Extension(ticket): Extension<Ticket>,
    PhonePath(phone): PhonePath,
    Params(params): Params<CheckParams>,
) -> Result<Response, Problem> {
    gate(&ticket, &phone, params).await
}

/// The response of the gate.
pub async fn gate(ticket: &Ticket, phone: &str, params: CheckParams) -> Result<Response, Problem> {
    let context = ticket.context(params.into()).map_err(Problem::in_parameters)?;
    let number = PhoneNumber::parse(phone).map_err(|why| Problem::call_stopped(invalid_number(why).message))?;
    let GateDecision { passes, answer } = context.gate(number).await.map_err(Problem::in_parameters)?;
    let judgement = answer.judged.judgement();
    let mut response = match passes {
        true => (StatusCode::NO_CONTENT, with_headers(Default::default())).into_response(),
        false => {
            Problem::call_stopped(format!("{}: {}", judgement.verdict, judgement.grounds().join(", "))).into_response()
        }
    };
    let verdict = match judgement.verdict {
        Verdict::Clear => HeaderValue::from_static("CLEAR"),
        other => HeaderValue::try_from(other.to_string()).expect("a verdict is plain text"),
    };
    response.headers_mut().insert(const { HeaderName::from_static(VERDICT) }, verdict);
    Ok(response)
}

/// Checks one number. `pointer` names its position in the request, for the error if it is invalid.
async fn check(context: RequestContext, text: &str, pointer: &str) -> Result<Response, Problem> {
    let number =
        PhoneNumber::parse(text).map_err(|why| Problem::not_a_number(pointer, &invalid_number(why).message))?;
    let answer = context.check(number).await.map_err(Problem::in_parameters)?;
    let mut body = Vec::with_capacity(JsonWriter::USUAL_BYTES);
    JsonWriter::new(answer.revision, answer.checked_at, context.call_id()).write(&answer, &mut body);
    Ok(json(body))
}

/// A response with room for all the headers that it will get.
fn with_headers(body: axum::body::Body) -> Response {
    let mut response = Response::new(body);
    response.headers_mut().reserve(12);
    response
}

fn json(body: Vec<u8>) -> Response {
    let mut response = with_headers(body.into());
    response.headers_mut().insert(CONTENT_TYPE, const { HeaderValue::from_static("application/json") });
    response
}
