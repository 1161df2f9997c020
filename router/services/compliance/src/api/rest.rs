//! The REST routes that return files: the report and its violations.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use axum::http::header::CONTENT_SECURITY_POLICY;
use axum::response::{Html, IntoResponse, Response};
use dnc_api::Call;
use dnc_api::rest::{Params, Problem, Tenant, TenantHeader, parameter_problem};
use dnc_core::base::failure::InvalidField;
use dnc_proto::v1;
use serde::Deserialize;
use utoipa::IntoParams;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use crate::ComplianceApi;

/// Parameters of a compliance report.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct ComplianceParams {
    /// The first day of the period.
    #[serde(default)]
    #[param(required = true, format = Date)]
    start_date: String,
    /// The last day of the period. A period can be at most 400 days long.
    #[serde(default)]
    #[param(required = true, format = Date)]
    end_date: String,
    /// Report on all tenants combined. Only the `default` tenant can request this.
    #[serde(default)]
    all_tenants: bool,
    /// The time limit for reading audit records, in seconds (default: 3). If it is exceeded, `audit.complete` is false.
    #[serde(default)]
    #[param(maximum = 3600)]
    audit_time_s: u32,
    /// Set if the user chose no start. The time before a new cluster existed then does not count as an omission.
    #[serde(default)]
    default_start: bool,
    /// The time zone of the days in `audit`, such as `America/Chicago` (default: UTC).
    #[serde(default)]
    #[param(max_length = 64)]
    time_zone: String,
    /// `json` (the default), or `html` for a printable page.
    #[serde(default)]
    #[param(pattern = "^(json|html)?$")]
    format: String,
}

/// The routes for long-running requests.
pub fn long_routes() -> OpenApiRouter<Arc<ComplianceApi>> {
    OpenApiRouter::new().routes(routes!(compliance)).routes(routes!(export_violations))
}

/// Returns the compliance report for a period: checks, reported calls without a valid CLEAR check, and list ages.
#[utoipa::path(
    get,
    path = "/api/v1/dnc/reports/compliance",
    operation_id = "read_compliance",
    tag = "report",
    params(ComplianceParams, TenantHeader),
    responses(
        (status = 200, description = "The report.", content((v1::ComplianceReport = "application/json"), (String = "text/html"))),
        (status = 409, description = "This tenant cannot request a report on all tenants."),
    )
)]
pub async fn compliance(
    State(api): State<Arc<ComplianceApi>>,
    call: Call,
    Params(params): Params<ComplianceParams>,
) -> Result<Response, Problem> {
    let ComplianceParams { start_date, end_date, all_tenants, default_start, audit_time_s, time_zone, format } = params;
    if !["", "json", "html"].contains(&format.as_str()) {
        return Err(Problem::field("format", &InvalidField::new("format", "must be json or html")));
    }
    let tenant = call.tenant_or_all(all_tenants).map_err(parameter_problem)?;
    let request = v1::ComplianceRequest { start_date, end_date, all_tenants, default_start, audit_time_s, time_zone };
    let report = api.get_compliance(&call, tenant, request).await.map_err(parameter_problem)?;
    if format != "html" {
        return Ok(Json(report).into_response());
    }
    let policy = [(CONTENT_SECURITY_POLICY, "default-src 'none'; style-src 'unsafe-inline'; frame-ancestors 'none'")];
    Ok((policy, Html(crate::report_page::render(&report))).into_response())
}

/// Exports all violations of a period as CSV.
///
/// The header `dnc-omissions` says why the file may lack calls. If the export fails partway, the response ends without its final HTTP chunk.
#[utoipa::path(
    get,
    path = "/api/v1/dnc/reports/violations/export",
    operation_id = "export_violations",
    tag = "report",
    params(
        ("start_date" = String, Query, format = Date, description = "The first day of the period."),
        ("end_date" = String, Query, format = Date, description = "The last day of the period. A period can have at most 400 days."),
        ("undetermined" = Option<bool>, Query, nullable = false, description = "Exports the calls that cannot be determined, instead of the violations."),
        ("policy_warnings" = Option<bool>, Query, nullable = false, description = "Exports the calls that were or may have been outside calling hours or without consent, instead of the violations."),
        ("default_start" = Option<bool>, Query, nullable = false, description = "Set if the user chose no start. The time before a new cluster existed then does not count as an omission."),
        ("time_zone" = Option<String>, Query, nullable = false, max_length = 64, description = "The time zone of the days, such as `America/Chicago` (default: UTC)."),
        TenantHeader
    ),
    responses(
        (status = 200, description = "The violations, oldest first.", content((String = "text/csv"))),
        (status = 409, description = "This router has no audit archive, or the archive is corrupt."),
    )
)]
async fn export_violations(
    State(api): State<Arc<ComplianceApi>>,
    call: Call,
    Tenant(tenant): Tenant,
    Params(request): Params<v1::ExportViolationsRequest>,
) -> Result<Response, Problem> {
    let export = api.violations_file(&call, tenant, request).await.map_err(parameter_problem)?;
    Ok(dnc_audit::download(export, dnc_audit::AuditExportFormat::Csv))
}
