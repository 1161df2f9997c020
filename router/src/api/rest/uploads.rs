//! Uploads of opt-out, removal and exemption files, and of call logs.

use axum::Json;
use axum::body::{Body, Bytes};
use axum::http::{HeaderMap, StatusCode};
use dnc_optouts::suppress;
use dnc_proto::v1;
use futures::{Stream, TryStreamExt};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::openapi::TenantHeader;
use super::problem::{Problem, parameter_problem};
use super::read::{Params, Tenant, essence};
use crate::api::operations::{self, Call};
use crate::api::state::State;
use crate::api::upload::{UploadError, receive, record_calls};

pub fn routes() -> OpenApiRouter<State> {
    OpenApiRouter::new()
        .routes(routes!(upload_suppressions))
        .routes(routes!(upload_removals))
        .routes(routes!(upload_exemptions))
        .routes(routes!(upload_calls))
}

/// The bytes of a file that is the body of a request.
#[expect(clippy::result_large_err, reason = "handlers return it")]
pub fn chunks(
    headers: &HeaderMap,
    body: Body,
) -> Result<impl Stream<Item = operations::Result<Bytes>> + Unpin + use<>, Problem> {
    if essence(headers).to_ascii_lowercase().starts_with("multipart/") {
        return Err(Problem::malformed("send the file itself as the body, not a form: curl --data-binary @FILE"));
    }
    Ok(body.into_data_stream().map_err(|_| UploadError::Interrupted.into()))
}

#[expect(clippy::result_large_err, reason = "handlers return it")]
fn respond(result: Result<v1::UploadResult, suppress::Error>) -> Result<(StatusCode, Json<v1::UploadResult>), Problem> {
    let result = result.map_err(Problem::in_parameters)?;
    Ok((if result.rejected > 0 { StatusCode::MULTI_STATUS } else { StatusCode::OK }, Json(result)))
}

/// Adds the numbers in a file to the internal DNC list.
///
/// The body is the file: CSV or other delimited text, an Excel workbook, JSON, or one of these compressed. It is validated
/// before anything is changed.
#[utoipa::path(
    post,
    path = "/api/v1/dnc/suppression/upload",
    operation_id = "upload_suppressions",
    tag = "suppression",
    params(v1::UploadSuppressionsHeader, TenantHeader),
    request_body(content((inline(super::openapi::Binary) = "application/octet-stream"))),
    responses(
        (status = 200, description = "The file was applied, or the result of a dry run.", body = v1::UploadResult),
        (status = 207, description = "Some rows were rejected.", body = v1::UploadResult),
        (status = 409, description = "The registry is loaded from list files, or accepts no new entries."),
    )
)]
pub async fn upload_suppressions(
    call: Call,
    Tenant(tenant): Tenant,
    Params(header): Params<v1::UploadSuppressionsHeader>,
    headers: HeaderMap,
    body: Body,
) -> Result<(StatusCode, Json<v1::UploadResult>), Problem> {
    let file = receive(&call, &header.file_name, header.default_country, chunks(&headers, body)?).await;
    respond(call.suppressions.upload(tenant, call.attributed(header), file.map_err(parameter_problem)?).await)
}

/// Removes the opt-outs of the numbers in a file.
///
/// The body is the file: CSV or other delimited text, an Excel workbook, JSON, or one of these compressed. It is validated
/// before anything is changed.
#[utoipa::path(
    post,
    path = "/api/v1/dnc/suppression/upload-removals",
    operation_id = "upload_removals",
    tag = "suppression",
    params(v1::UploadRemovalsHeader, TenantHeader),
    request_body(content((inline(super::openapi::Binary) = "application/octet-stream"))),
    responses(
        (status = 200, description = "The file was applied, or the result of a dry run.", body = v1::UploadResult),
        (status = 207, description = "Some rows were rejected.", body = v1::UploadResult),
        (status = 409, description = "The registry is loaded from list files, or accepts no new entries."),
    )
)]
pub async fn upload_removals(
    call: Call,
    Tenant(tenant): Tenant,
    Params(header): Params<v1::UploadRemovalsHeader>,
    headers: HeaderMap,
    body: Body,
) -> Result<(StatusCode, Json<v1::UploadResult>), Problem> {
    let file = receive(&call, &header.file_name, header.default_country, chunks(&headers, body)?).await;
    respond(call.suppressions.upload_removals(tenant, call.attributed(header), file.map_err(parameter_problem)?).await)
}

/// Grants the exemptions in a file of up to 250,000 rows.
///
/// The body is the file: CSV or other delimited text, an Excel workbook, JSON, or one of these compressed. It is validated
/// before anything is changed.
#[utoipa::path(
    post,
    path = "/api/v1/dnc/exemptions/upload",
    operation_id = "upload_exemptions",
    tag = "exemption",
    params(v1::UploadExemptionsHeader, TenantHeader),
    request_body(content((inline(super::openapi::Binary) = "application/octet-stream"))),
    responses(
        (status = 200, description = "The file was applied, or the result of a dry run.", body = v1::UploadResult),
        (status = 207, description = "Some rows were rejected.", body = v1::UploadResult),
    )
)]
pub async fn upload_exemptions(
    call: Call,
    Tenant(tenant): Tenant,
    Params(header): Params<v1::UploadExemptionsHeader>,
    headers: HeaderMap,
    body: Body,
) -> Result<(StatusCode, Json<v1::UploadResult>), Problem> {
    let file = receive(&call, &header.file_name, header.default_country, chunks(&headers, body)?).await;
    respond(call.exemptions.upload(tenant, call.attributed(header), file.map_err(parameter_problem)?).await)
}

/// Records the calls in a dialer's call log.
///
/// The body is the file: CSV or other delimited text, an Excel workbook, JSON, or one of these compressed. Invalid rows are
/// skipped and returned. After an error, send the whole file again: no call counts twice.
#[utoipa::path(
    post,
    path = "/api/v1/dnc/calls/upload",
    operation_id = "upload_calls",
    tag = "audit",
    params(v1::UploadCallsHeader, TenantHeader),
    request_body(content((inline(super::openapi::Binary) = "application/octet-stream"))),
    responses(
        (status = 200, description = "The calls were recorded, or the result of a dry run.", body = v1::UploadResult),
        (status = 207, description = "Some rows were rejected.", body = v1::UploadResult),
        (status = 409, description = "No audit log is open."),
    )
)]
pub async fn upload_calls(
    call: Call,
    Tenant(tenant): Tenant,
    Params(header): Params<v1::UploadCallsHeader>,
    headers: HeaderMap,
    body: Body,
) -> Result<(StatusCode, Json<v1::UploadResult>), Problem> {
    let file = receive(&call, &header.file_name, header.default_country, chunks(&headers, body)?).await;
    let result = record_calls(&call, tenant, header, file.map_err(parameter_problem)?).await;
    respond(Ok(result.map_err(parameter_problem)?))
}
