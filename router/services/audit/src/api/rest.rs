//! The REST endpoints that return files: proofs and exports of the audit log.

use std::sync::Arc;

use axum::body::Body as HttpBody;
use axum::extract::State;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use dnc_api::Call;
use dnc_api::rest::{NamePath, Params, PhoneText, Problem, Tenant, TenantHeader, parameter_problem};
use dnc_core::base::failure::InvalidField;
use dnc_proto::v1;
use serde::Deserialize;
use utoipa::IntoParams;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use crate::{AuditApi, AuditExportFormat, Export, ReadAccess};

/// Lists the witnesses that have not signed a proof.
const MISSING_WITNESSES_HEADER: &str = "dnc-missing-witnesses";

/// Lists the reasons why records may be missing from a file.
const OMISSIONS_HEADER: &str = "dnc-omissions";

/// Parameters of an export.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct ExportParams {
    /// Only records for this phone number.
    #[serde(default)]
    #[param(value_type = PhoneText)]
    phone_number: String,
    /// Start time, or a date for the start of that day (UTC).
    #[serde(default)]
    #[param(format = "time-or-day")]
    from: String,
    /// End time, or a date for the end of that day (UTC).
    #[serde(default)]
    #[param(format = "time-or-day")]
    until: String,
    /// Only checks and calls with this call ID.
    #[serde(default)]
    #[param(max_length = 128)]
    call_id: String,
    /// Only checks with this verdict.
    #[serde(default)]
    #[param(pattern = "^(CLEAR|LISTED|UNKNOWN|clear|listed|unknown)?$")]
    verdict: String,
    /// Only records of this kind.
    #[serde(default)]
    #[param(pattern = "^(checks|changes|calls)?$")]
    kind: String,
    /// Export cluster-wide records instead of the tenant's. Requires a cluster-wide API key.
    #[serde(default)]
    cluster: bool,
    /// The file format (default: `csv`).
    #[serde(default)]
    #[param(pattern = "^(csv|parquet)?$")]
    format: String,
}

/// Parameters of a proof.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct ProofParams {
    /// Whether the record is cluster-wide instead of the tenant's.
    #[serde(default)]
    cluster: bool,
}

/// The routes for short requests.
pub fn routes() -> OpenApiRouter<Arc<AuditApi>> {
    OpenApiRouter::new().routes(routes!(prove))
}

/// The routes for long-running requests.
pub fn long_routes() -> OpenApiRouter<Arc<AuditApi>> {
    OpenApiRouter::new().routes(routes!(export))
}

/// Returns the proof of a record, as a file for `dnc audit verify`.
///
/// The header `dnc-missing-witnesses` lists the configured witnesses that have not signed it.
#[utoipa::path(
    get,
    path = "/api/v1/dnc/audit/records/{id}/proof",
    operation_id = "prove_record",
    tag = "audit",
    params(("id" = String, Path, description = "The record ID.", pattern = "^[0-9]{1,18}:[0-9]{1,9}$"), ProofParams, TenantHeader),
    responses(
        (status = 200, description = "The proof.", body = Object),
        (status = 409, description = "This router has no audit archive, or the archive is corrupt."),
    )
)]
async fn prove(
    State(api): State<Arc<AuditApi>>,
    call: Call,
    Tenant(tenant): Tenant,
    NamePath(id): NamePath,
    Params(ProofParams { cluster }): Params<ProofParams>,
) -> Result<Response, Problem> {
    let result = api.prove_record(&call, tenant, v1::ProveRecordRequest { id, cluster }).await;
    let v1::ProveRecordResponse { proof, missing_witnesses } = result.map_err(parameter_problem)?;
    let missing = (!missing_witnesses.is_empty()).then(|| [(MISSING_WITNESSES_HEADER, missing_witnesses.join(" "))]);
    Ok(([(CONTENT_TYPE, "application/json")], missing, proof).into_response())
}

/// Exports audit records as a file.
///
/// The header `dnc-omissions` says why the file may lack records. If the export fails partway, the response ends without its final HTTP chunk.
#[utoipa::path(
    get,
    path = "/api/v1/dnc/audit/export",
    operation_id = "export_audit",
    tag = "audit",
    params(ExportParams, TenantHeader),
    responses(
        (status = 200, description = "The records.", content(
            (String = "text/csv"),
            (Vec<u8> = "application/vnd.apache.parquet"),
        )),
        (status = 409, description = "This router has no audit archive, or the archive is corrupt."),
    )
)]
async fn export(
    State(api): State<Arc<AuditApi>>,
    Tenant(tenant): Tenant,
    call: Call,
    Params(params): Params<ExportParams>,
) -> Result<Response, Problem> {
    let ExportParams { phone_number, from, until, call_id, verdict, kind, cluster, format } = params;
    let filter = v1::AuditFilter { phone_number, from, until, call_id, verdict, kind, cluster };
    let format: AuditExportFormat = format.parse().map_err(|error: InvalidField| Problem::field("format", &error))?;
    let export = api
        .audit
        .export(ReadAccess::new(tenant, &call.principal().map_err(parameter_problem)?), filter, format)
        .await
        .map_err(Problem::in_parameters)?;
    Ok(download(export, format))
}

/// Streams an export as an HTTP response. A header lists the reasons why records may be missing.
pub fn download(Export { omissions, chunks }: Export, format: AuditExportFormat) -> Response {
    let omissions =
        (!omissions.is_empty()).then(|| [(OMISSIONS_HEADER, dnc_diagnostic::messages(&omissions).join("; "))]);
    ([(CONTENT_TYPE, format.media_type())], omissions, HttpBody::from_stream(chunks)).into_response()
}
