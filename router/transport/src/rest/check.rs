//! The REST handlers for checks, which return a number's verdict.
//!
//! A ticket is a request's admission permit: it holds the client's identity, tenant and reserved capacity.

use axum::http::HeaderValue;
use axum::http::header::CONTENT_TYPE;
use axum::response::Response;
use dnc_api::Call;
use dnc_api::rest::{Body, Params, PhonePath, PhoneText, Problem, TenantHeader};
use dnc_core::number::PhoneNumber;
use dnc_pipeline::{CallDetails, RequestContext, Ticket};
use dnc_proto::json::CheckAnswer;
use dnc_proto::v1;
use dnc_read::evaluation::offload_if_many;
use dnc_read::response::{JsonWriter, invalid_number};
use serde::Deserialize;
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::bulk::{self, BulkResponse};
use crate::State;

/// The header that asks for smaller results.
#[derive(IntoParams)]
#[into_params(parameter_in = Header)]
#[expect(dead_code, reason = "describes what the pipeline reads")]
struct OmitHeader {
    /// `reports` omits `hours` and `consent` unless that policy is enforced. The audit log still records them.
    #[param(rename = "x-dnc-omit", nullable = false, pattern = "^reports$")]
    omit: Option<String>,
}

/// Declares a request with its own fields and those that describe the call. `flatten` cannot reject unknown fields.
macro_rules! call_request {
    ($(#[$meta:meta])* $name:ident as $limits:ident { $($own:tt)* }) => {
        $(#[$meta])*
        #[serde(deny_unknown_fields)]
        pub struct $name {
            $($own)*
            /// Your ID for the call. It is returned in the response and recorded in traces and the audit log.
            #[serde(default)]
            #[$limits(max_length = 128)]
            call_id: String,
            /// The person or system making the check, for traces and the audit log.
            #[serde(default)]
            #[$limits(max_length = 128)]
            checked_by: String,
            /// The brand that the call is for. If omitted, opt-outs for every brand apply.
            #[serde(default)]
            #[$limits(max_length = 128)]
            brand: String,
            /// The campaign that the call is for. If omitted, opt-outs for every campaign apply.
            #[serde(default)]
            #[$limits(max_length = 128)]
            campaign: String,
            /// `voice` or `text`. If this, `purpose` or `technology` is omitted and has no default, the strictest value is assumed.
            #[serde(default)]
            #[$limits(pattern = "^(voice|text)?$")]
            channel: String,
            /// `marketing` or `informational`.
            #[serde(default)]
            #[$limits(pattern = "^(marketing|informational)?$")]
            purpose: String,
            /// `manual`, `autodialer`, `prerecorded` or `ai_voice`.
            #[serde(default)]
            #[$limits(pattern = "^(manual|autodialer|prerecorded|ai_voice)?$")]
            technology: String,
            /// The called party's state or province, such as `TX`, for calling hours.
            #[serde(default)]
            state: String,
            /// The called party's US ZIP code, for calling hours.
            #[serde(default)]
            zip: String,
            /// The called party's IANA time zone, such as `America/Chicago`, for calling hours.
            #[serde(default)]
            time_zone: String,
        }

        impl From<$name> for CallDetails {
            fn from(request: $name) -> Self {
                let $name { call_id, checked_by, brand, campaign, channel, purpose, technology, state, zip, time_zone, .. } = request;
                let has_options = [&channel, &purpose, &technology, &state, &zip, &time_zone].iter().any(|text| !text.is_empty());
                let options = has_options.then_some(v1::CallOptions { channel, purpose, technology, state, zip, time_zone });
                Self { call_id, checked_by, brand, campaign, options, ..Self::default() }
            }
        }
    };
}

call_request! {
    /// Parameters of a check by path.
    #[derive(Default, Deserialize, IntoParams)]
    #[into_params(parameter_in = Query)]
    CheckParams as param {}
}

call_request! {
    /// A request to check one number.
    #[derive(Deserialize, ToSchema)]
    #[schema(as = Check)]
    CheckBody as schema {
        #[schema(value_type = PhoneText)]
        phone_number: String,
    }
}

call_request! {
    /// A request to check many numbers.
    #[derive(Deserialize, ToSchema)]
    #[schema(as = BulkCheck)]
    BulkBody as schema {
        /// The phone numbers. An invalid number gets its own error, and the others are still checked.
        #[schema(min_items = 1, example = json!(["+12015550100"]))]
        phone_numbers: Vec<String>,
        /// The calls will be made later, as after a scrub, so calling hours are not checked.
        #[serde(default)]
        call_later: bool,
    }
}

/// The routes that read a body.
pub fn routes() -> OpenApiRouter<State> {
    OpenApiRouter::new().routes(routes!(check_one)).routes(routes!(check_bulk))
}

/// The routes without a body. They need no time limit besides the pipeline's deadline.
pub fn bodiless_routes() -> OpenApiRouter<State> {
    OpenApiRouter::new().routes(routes!(check_by_path))
}

/// Checks the number in the path.
#[utoipa::path(
    get,
    path = "/api/v1/dnc/check/{phone}",
    operation_id = "check_by_path",
    tag = "check",
    params(("phone" = PhoneText, Path, description = "The phone number."), CheckParams, TenantHeader, OmitHeader),
    responses((status = 200, description = "The verdict.", body = CheckAnswer<'static>))
)]
async fn check_by_path(
    Call { ticket, .. }: Call,
    PhonePath(phone): PhonePath,
    Params(params): Params<CheckParams>,
) -> Result<Response, Problem> {
    by_path(&ticket, &phone, params).await
}

/// Handles a check of the number in the path.
pub async fn by_path(ticket: &Ticket, phone: &str, params: CheckParams) -> Result<Response, Problem> {
    check(ticket.context(params.into()).map_err(Problem::in_parameters)?, phone, "phone").await
}

/// Checks one number.
#[utoipa::path(
    post,
    path = "/api/v1/dnc/check",
    operation_id = "check",
    tag = "check",
    params(TenantHeader, OmitHeader),
    request_body = CheckBody,
    responses((status = 200, description = "The verdict.", body = CheckAnswer<'static>))
)]
async fn check_one(Call { ticket, .. }: Call, Body(mut body): Body<CheckBody>) -> Result<Response, Problem> {
    let phone_number = std::mem::take(&mut body.phone_number);
    let context = ticket.context(body.into()).map_err(Problem::in_body)?;
    check(context, &phone_number, "#/phone_number").await
}

/// Checks (scrubs) many numbers, all against the same catalog revision.
#[utoipa::path(
    post,
    path = "/api/v1/dnc/check/bulk",
    operation_id = "check_bulk",
    tag = "check",
    params(TenantHeader, OmitHeader),
    request_body = BulkBody,
    responses((status = 200, description = "The verdicts.", body = BulkResponse<'static>))
)]
async fn check_bulk(Call { ticket, .. }: Call, Body(mut body): Body<BulkBody>) -> Result<Response, Problem> {
    let (phone_numbers, call_later) = (std::mem::take(&mut body.phone_numbers), body.call_later);
    let context = ticket.context(CallDetails { call_later, ..body.into() }).map_err(Problem::in_body)?;
    let result = context.check_bulk("phone_numbers", phone_numbers.iter().map(String::as_str)).await;
    let result = result.map_err(Problem::in_body)?;
    Ok(json(offload_if_many(result.distinct, move || bulk::write(&result, &phone_numbers, context.call_id()))))
}

/// Checks one number. `pointer` names its position in the request, for the error if it is invalid.
async fn check(context: RequestContext, text: &str, pointer: &str) -> Result<Response, Problem> {
    let number =
        PhoneNumber::parse(text).map_err(|error| Problem::invalid_number(pointer, &invalid_number(error).message))?;
    let result = context.check(number).await.map_err(Problem::in_parameters)?;
    let mut body = Vec::with_capacity(JsonWriter::TYPICAL_BYTES);
    JsonWriter::new(result.revision, result.checked_at, context.call_id()).write(&result, &mut body);
    Ok(json(body))
}

/// A response with capacity reserved for all the headers that it will get.
pub(super) fn new_response(body: axum::body::Body) -> Response {
    let mut response = Response::new(body);
    response.headers_mut().reserve(12);
    response
}

fn json(body: Vec<u8>) -> Response {
    let mut response = new_response(body.into());
    response.headers_mut().insert(CONTENT_TYPE, const { HeaderValue::from_static("application/json") });
    response
}
