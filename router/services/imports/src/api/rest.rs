//! Uploads of opt-out, removal and exemption files.
//!
//! `call.with_author` replaces a request's author with the signed-in user, if there is one.

use std::sync::Arc;

use axum::Json;
use axum::body::Body;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode};
use dnc_api::Call;
use dnc_api::rest::{Params, Problem, Tenant, TenantHeader, parameter_problem};
use dnc_api::upload::{chunks, receive, response};
use dnc_proto::v1;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use crate::ImportsApi;
use crate::api::uploads::TenantUploads;

pub fn routes() -> OpenApiRouter<Arc<ImportsApi>> {
    OpenApiRouter::new()
        .routes(routes!(upload_suppressions))
        .routes(routes!(upload_removals))
        .routes(routes!(upload_exemptions))
        .routes(routes!(upload_reassigned))
        .routes(routes!(inspect_file))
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
    request_body(content((inline(dnc_api::rest::Binary) = "application/octet-stream"))),
    responses(
        (status = 200, description = "The file was applied, or the result of a dry run.", body = v1::UploadResult),
        (status = 207, description = "Some rows were rejected.", body = v1::UploadResult),
        (status = 409, description = "The registry is loaded from list files, or accepts no new entries."),
    )
)]
pub async fn upload_suppressions(
    State(api): State<Arc<ImportsApi>>,
    call: Call,
    Tenant(tenant): Tenant,
    Params(header): Params<v1::UploadSuppressionsHeader>,
    headers: HeaderMap,
    body: Body,
) -> Result<(StatusCode, Json<v1::UploadResult>), Problem> {
    let file = receive(&call, &header, chunks(&headers, body)?).await;
    TenantUploads { api: &api, tenant }
        .add(call.with_author(header), file.map_err(parameter_problem)?)
        .await
        .map(response)
        .map_err(Problem::in_parameters)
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
    request_body(content((inline(dnc_api::rest::Binary) = "application/octet-stream"))),
    responses(
        (status = 200, description = "The file was applied, or the result of a dry run.", body = v1::UploadResult),
        (status = 207, description = "Some rows were rejected.", body = v1::UploadResult),
        (status = 409, description = "The registry is loaded from list files, or accepts no new entries."),
    )
)]
pub async fn upload_removals(
    State(api): State<Arc<ImportsApi>>,
    call: Call,
    Tenant(tenant): Tenant,
    Params(header): Params<v1::UploadRemovalsHeader>,
    headers: HeaderMap,
    body: Body,
) -> Result<(StatusCode, Json<v1::UploadResult>), Problem> {
    let file = receive(&call, &header, chunks(&headers, body)?).await;
    TenantUploads { api: &api, tenant }
        .remove(call.with_author(header), file.map_err(parameter_problem)?)
        .await
        .map(response)
        .map_err(Problem::in_parameters)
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
    request_body(content((inline(dnc_api::rest::Binary) = "application/octet-stream"))),
    responses(
        (status = 200, description = "The file was applied, or the result of a dry run.", body = v1::UploadResult),
        (status = 207, description = "Some rows were rejected.", body = v1::UploadResult),
    )
)]
pub async fn upload_exemptions(
    State(api): State<Arc<ImportsApi>>,
    call: Call,
    Tenant(tenant): Tenant,
    Params(header): Params<v1::UploadExemptionsHeader>,
    headers: HeaderMap,
    body: Body,
) -> Result<(StatusCode, Json<v1::UploadResult>), Problem> {
    let file = receive(&call, &header, chunks(&headers, body)?).await;
    TenantUploads { api: &api, tenant }
        .grant(call.with_author(header), file.map_err(parameter_problem)?)
        .await
        .map(response)
        .map_err(Problem::in_parameters)
}

/// Records the answers about reassigned numbers in a file of up to 1,000,000 rows.
///
/// The body is the file: CSV or other delimited text, an Excel workbook, JSON, or one of these compressed. Invalid rows
/// are skipped and returned.
#[utoipa::path(
    post,
    path = "/api/v1/dnc/reassigned/upload",
    operation_id = "upload_reassigned",
    tag = "exemption",
    params(v1::UploadReassignedHeader, TenantHeader),
    request_body(content((inline(dnc_api::rest::Binary) = "application/octet-stream"))),
    responses(
        (status = 200, description = "The file was applied, or the result of a dry run.", body = v1::UploadResult),
        (status = 207, description = "Some rows were rejected.", body = v1::UploadResult),
    )
)]
pub async fn upload_reassigned(
    State(api): State<Arc<ImportsApi>>,
    call: Call,
    Tenant(tenant): Tenant,
    Params(header): Params<v1::UploadReassignedHeader>,
    headers: HeaderMap,
    body: Body,
) -> Result<(StatusCode, Json<v1::UploadResult>), Problem> {
    let file = receive(&call, &header, chunks(&headers, body)?).await;
    TenantUploads { api: &api, tenant }
        .record_answers(call.with_author(header), file.map_err(parameter_problem)?)
        .await
        .map(response)
        .map_err(Problem::in_parameters)
}

/// Returns the proposed layout of a file and its first rows.
///
/// The body is the file. If it needs a decision, the response has a `problem`.
#[utoipa::path(
    post,
    path = "/api/v1/dnc/files/inspect",
    operation_id = "inspect_file",
    tag = "layout",
    params(v1::InspectFileHeader, TenantHeader),
    request_body(content((inline(dnc_api::rest::Binary) = "application/octet-stream"))),
    responses((status = 200, description = "The proposed layout.", body = v1::FileInspection))
)]
pub async fn inspect_file(
    call: Call,
    Params(header): Params<v1::InspectFileHeader>,
    headers: HeaderMap,
    body: Body,
) -> Result<Json<v1::FileInspection>, Problem> {
    let file = receive(&call, &header, chunks(&headers, body)?).await.map_err(parameter_problem)?;
    crate::api::layouts::inspect(file).await.map(Json).map_err(Problem::in_parameters)
}
