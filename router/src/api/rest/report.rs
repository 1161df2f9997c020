//! Reports over REST, with the names of `dnc.v1`'s messages; and what operators ask of the nodes' memory.

use axum::Json;
use axum::extract::State as Shared;
use axum::http::header::CONTENT_SECURITY_POLICY;
use axum::response::{Html, IntoResponse, Response};
use dnc_admin::report::ReportScope;
use dnc_proto::v1;
use dnc_read::failure::Invalid;
use serde::Deserialize;
use utoipa::IntoParams;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::openapi::TenantHeader;
use super::problem::Problem;
use super::read::{Body, Params, Tenant};
use crate::api;
use crate::api::state::State;

/// Parameters of a compliance report.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct ComplianceParams {
    /// The first day, UTC.
    #[serde(default)]
    #[param(required = true, format = Date)]
    start_date: String,
    /// The last day; 400 days together at most.
    #[serde(default)]
    #[param(required = true, format = Date)]
    end_date: String,
    /// All tenants together, which only the tenant `default` may ask for.
    #[serde(default)]
    all_tenants: bool,
    /// How long the records of the audit log may be read, seconds; without it, 3. If that is too short, `audit.complete` is false.
    #[serde(default)]
    #[param(maximum = 3600)]
    audit_time_s: u32,
    /// `html` is one page that prints well; without it, `json`.
    #[serde(default)]
    #[param(pattern = "^(json|html)?$")]
    format: String,
}

/// Parameters of the statistics.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct StatsParams {
    /// All tenants together, which only the tenant `default` may ask for.
    #[serde(default)]
    all_tenants: bool,
}

/// The routes.
pub fn routes() -> OpenApiRouter<State> {
    OpenApiRouter::new().routes(routes!(stats)).routes(routes!(filters)).routes(routes!(warm))
}

/// The routes of what takes long.
pub fn long_routes() -> OpenApiRouter<State> {
    OpenApiRouter::new().routes(routes!(compliance))
}

/// What was checked in a period, which calls had no fitting check, and how old the lists were.
#[utoipa::path(
    get,
    path = "/api/v1/dnc/reports/compliance",
    operation_id = "read_compliance",
    tag = "report",
    params(ComplianceParams, TenantHeader),
    responses(
        (status = 200, description = "The report.", content((v1::ComplianceReport = "application/json"), (String = "text/html"))),
        (status = 409, description = "All tenants were asked for, by one that may not."),
    )
)]
pub async fn compliance(
    Shared(state): Shared<State>,
    Tenant(tenant): Tenant,
    Params(params): Params<ComplianceParams>,
) -> Result<Response, Problem> {
    let ComplianceParams { start_date, end_date, all_tenants, audit_time_s, format } = params;
    if !["", "json", "html"].contains(&format.as_str()) {
        return Err(Problem::field("format", &Invalid::new("format", "must be json or html")));
    }
    let asked = v1::ComplianceRequest { start_date, end_date, all_tenants, audit_time_s };
    let report = api::compliance::report(&state, tenant, &asked).await.map_err(Problem::in_parameters)?;
    if format != "html" {
        return Ok(Json(report).into_response());
    }
    let policy = [(CONTENT_SECURITY_POLICY, "default-src 'none'; style-src 'unsafe-inline'; frame-ancestors 'none'")];
    Ok((policy, Html(dnc_audit::html::page(&report))).into_response())
}

/// What is held now, and what was checked today.
#[utoipa::path(
    get,
    path = "/api/v1/dnc/stats",
    operation_id = "read_stats",
    tag = "report",
    params(StatsParams, TenantHeader),
    responses(
        (status = 200, description = "The numbers.", body = v1::Stats),
        (status = 409, description = "All tenants were asked for, by one that may not."),
    )
)]
pub async fn stats(
    Shared(state): Shared<State>,
    Tenant(tenant): Tenant,
    Params(params): Params<StatsParams>,
) -> Result<Json<v1::Stats>, Problem> {
    let whose = ReportScope::asked(tenant, params.all_tenants).map_err(Problem::in_parameters)?;
    state.reports.stats(whose).await.map(Json).map_err(Problem::in_parameters)
}

/// The bloom filters, by node and shard. For operators.
#[utoipa::path(
    get,
    path = "/internal/dnc/bloom/stats",
    operation_id = "read_filters",
    tag = "report",
    responses((status = 200, description = "What the nodes told.", body = v1::Filters))
)]
pub async fn filters(Shared(state): Shared<State>) -> Json<v1::Filters> {
    Json(state.reports.filters().await)
}

/// Says what the nodes hold in memory for checks. A node that is ready has all of it there. For operators.
#[utoipa::path(
    post,
    path = "/internal/dnc/cache/warm",
    operation_id = "warm_caches",
    tag = "report",
    request_body = v1::WarmCacheRequest,
    responses((status = 200, description = "What is held, by node.", body = v1::WarmCacheReport))
)]
pub async fn warm(
    Shared(state): Shared<State>,
    Body(asked): Body<v1::WarmCacheRequest>,
) -> Result<Json<v1::WarmCacheReport>, Problem> {
    state.reports.warm(asked.shards).await.map(Json).map_err(Problem::in_body)
}
