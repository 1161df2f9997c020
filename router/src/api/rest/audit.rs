//! The audit log over REST, with the names of `dnc.v1`'s messages.

use axum::Json;
use axum::body::Body as HttpBody;
use axum::extract::{DefaultBodyLimit, State as Shared};
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use dnc_audit::{Format, Reader};
use dnc_proto::v1;
use dnc_read::failure::Invalid;
use serde::Deserialize;
use utoipa::IntoParams;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::openapi::{PhoneText, TenantHeader};
use super::problem::Problem;
use super::read::{Body, By, LargeBody, MAX_LARGE_BODY, NamePath, Params, Tenant};
use crate::api::state::State;

/// The header that names the witnesses which have not signed a proof.
const MISSING_WITNESSES: &str = "dnc-missing-witnesses";

/// Parameters that say which records, with some more. Flattened ones could not refuse a name that is mistyped.
macro_rules! filtering {
    ($(#[$about:meta])* $name:ident { $($more:tt)* }) => {
        $(#[$about])*
        #[derive(Deserialize, IntoParams)]
        #[into_params(parameter_in = Query)]
        #[serde(deny_unknown_fields)]
        pub struct $name {
            /// Records of this number: its history.
            #[serde(default)]
            #[param(value_type = PhoneText)]
            phone_number: String,
            /// From this time on, or from the beginning of this day (UTC).
            #[serde(default)]
            #[param(format = "time-or-day")]
            from: String,
            /// Until this time, or to the end of this day.
            #[serde(default)]
            #[param(format = "time-or-day")]
            until: String,
            /// Checks and calls with this id.
            #[serde(default)]
            #[param(max_length = 128)]
            call_id: String,
            /// Checks with this verdict.
            #[serde(default)]
            #[param(pattern = "^(CLEAR|LISTED|UNKNOWN|clear|listed|unknown)?$")]
            verdict: String,
            /// Records of this kind.
            #[serde(default)]
            #[param(pattern = "^(checks|changes|calls)?$")]
            kind: String,
            /// Those of the whole cluster instead of the tenant's. It needs a key that is no tenant's.
            #[serde(default)]
            cluster: bool,
            $($more)*
        }

        impl $name {
            fn filter(self) -> v1::AuditFilter {
                let $name { phone_number, from, until, call_id, verdict, kind, cluster, .. } = self;
                v1::AuditFilter { phone_number, from, until, call_id, verdict, kind, cluster }
            }
        }
    };
}

filtering! {
    /// Parameters of a search.
    SearchParams {
        /// Records in a page; without it, 100.
        #[serde(default)]
        #[param(maximum = 1000)]
        limit: u32,
        /// What the page before ended with.
        #[serde(default)]
        #[param(format = "cursor")]
        cursor: String,
    }
}

filtering! {
    /// Parameters of an export.
    ExportParams {
        /// Without it, `csv`.
        #[serde(default)]
        #[param(pattern = "^(csv|parquet)?$")]
        format: String,
    }
}

/// Parameters of a proof.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct ProofParams {
    /// It is a record of the whole cluster.
    #[serde(default)]
    cluster: bool,
}

/// The routes of what is answered at once.
pub fn routes() -> OpenApiRouter<State> {
    let calls = OpenApiRouter::new().routes(routes!(calls)).layer(DefaultBodyLimit::max(MAX_LARGE_BODY));
    calls
        .routes(routes!(status))
        .routes(routes!(search))
        .routes(routes!(prove))
        .routes(routes!(policy))
        .routes(routes!(close))
}

/// The routes of what takes long.
pub fn long_routes() -> OpenApiRouter<State> {
    OpenApiRouter::new().routes(routes!(export)).routes(routes!(verify)).routes(routes!(erase))
}

/// Whether an audit log is open, its public key, and the tenant's policy.
#[utoipa::path(
    get,
    path = "/api/v1/dnc/audit",
    operation_id = "read_audit_status",
    tag = "audit",
    params(TenantHeader),
    responses((status = 200, description = "How it stands.", body = v1::AuditStatus))
)]
async fn status(Shared(state): Shared<State>, Tenant(tenant): Tenant) -> Result<Json<v1::AuditStatus>, Problem> {
    state.audit.status(tenant).await.map(Json).map_err(Problem::in_parameters)
}

/// Finds records, a page at a time.
///
/// They come day by day, and within a day as they came into the log. There is no index, so name the days where you know them.
#[utoipa::path(
    get,
    path = "/api/v1/dnc/audit/records",
    operation_id = "search_audit",
    tag = "audit",
    params(SearchParams, TenantHeader),
    responses(
        (status = 200, description = "A page of them.", body = v1::SearchAuditResponse),
        (status = 409, description = "This router has no archive, or it is damaged."),
    )
)]
async fn search(
    Shared(state): Shared<State>,
    Tenant(tenant): Tenant,
    By(by): By,
    Params(params): Params<SearchParams>,
) -> Result<Json<v1::SearchAuditResponse>, Problem> {
    let asked =
        v1::SearchAuditRequest { limit: params.limit, cursor: params.cursor.clone(), filter: Some(params.filter()) };
    state.audit.search(Reader::of(tenant, &by), asked).await.map(Json).map_err(Problem::in_parameters)
}

/// The proof of a record, as a file for `dnc audit verify`.
///
/// The header `dnc-missing-witnesses` names those that should have signed it, and have not.
#[utoipa::path(
    get,
    path = "/api/v1/dnc/audit/records/{id}/proof",
    operation_id = "prove_record",
    tag = "audit",
    params(("id" = String, Path, description = "The record.", pattern = "^[0-9]{1,18}:[0-9]{1,9}$"), ProofParams, TenantHeader),
    responses(
        (status = 200, description = "The proof.", body = Object),
        (status = 409, description = "This router has no archive, or it is damaged."),
    )
)]
async fn prove(
    Shared(state): Shared<State>,
    Tenant(tenant): Tenant,
    By(by): By,
    NamePath(id): NamePath,
    Params(ProofParams { cluster }): Params<ProofParams>,
) -> Result<Response, Problem> {
    let proved = state.audit.prove(Reader::of(tenant, &by), v1::ProveRecordRequest { id, cluster }).await;
    let v1::ProveRecordResponse { proof, missing_witnesses } = proved.map_err(Problem::in_parameters)?;
    let missing = (!missing_witnesses.is_empty()).then(|| [(MISSING_WITNESSES, missing_witnesses.join(" "))]);
    Ok(([(CONTENT_TYPE, "application/json")], missing, proof).into_response())
}

/// Records as a file.
///
/// The body breaks off without its last chunk if not all could be sent.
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
        (status = 409, description = "This router has no archive, or it is damaged."),
    )
)]
async fn export(
    Shared(state): Shared<State>,
    Tenant(tenant): Tenant,
    By(by): By,
    Params(params): Params<ExportParams>,
) -> Result<Response, Problem> {
    let format: Format = params.format.parse().map_err(|why: Invalid| Problem::field("format", &why))?;
    let pieces =
        state.audit.export(Reader::of(tenant, &by), params.filter(), format).await.map_err(Problem::in_parameters)?;
    Ok(([(CONTENT_TYPE, format.media_type())], HttpBody::from_stream(pieces)).into_response())
}

/// Holds the whole archive against its checkpoint, and opens every block.
///
/// It can take an hour. An archive that is not intact is an answer, too.
#[utoipa::path(
    post,
    path = "/api/v1/dnc/audit/verify",
    operation_id = "verify_audit",
    tag = "audit",
    responses(
        (status = 200, description = "What was found.", body = v1::AuditVerification),
        (status = 409, description = "This router has no archive, or no log is open."),
    )
)]
async fn verify(Shared(state): Shared<State>) -> Result<Json<v1::AuditVerification>, Problem> {
    state.audit.verify().await.map(Json).map_err(Problem::in_parameters)
}

/// Makes the tenant's records of one number unreadable for good.
///
/// All other records keep their proofs. It can take an hour; to repeat it is safe.
#[utoipa::path(
    post,
    path = "/api/v1/dnc/audit/erase",
    operation_id = "erase_audit",
    tag = "audit",
    params(TenantHeader),
    request_body = v1::EraseAuditRequest,
    responses(
        (status = 200, description = "What was erased.", body = v1::EraseAuditResponse),
        (status = 409, description = "There is a legal hold, or this router has no archive."),
    )
)]
async fn erase(
    Shared(state): Shared<State>,
    Tenant(tenant): Tenant,
    Body(asked): Body<v1::EraseAuditRequest>,
) -> Result<Json<v1::EraseAuditResponse>, Problem> {
    state.audit.erase(tenant, asked).await.map(Json).map_err(Problem::in_body)
}

/// Changes how the tenant's records are made and kept.
#[utoipa::path(
    patch,
    path = "/api/v1/dnc/audit/policy",
    operation_id = "set_audit_policy",
    tag = "audit",
    params(TenantHeader),
    request_body = v1::SetAuditPolicyRequest,
    responses(
        (status = 200, description = "The policy from now on.", body = v1::AuditPolicy),
        (status = 409, description = "It would destroy records sooner and does not say so, or is strict while no log is open."),
    )
)]
async fn policy(
    Shared(state): Shared<State>,
    Tenant(tenant): Tenant,
    Body(asked): Body<v1::SetAuditPolicyRequest>,
) -> Result<Json<v1::AuditPolicy>, Problem> {
    state.audit.set_policy(tenant, asked).await.map(Json).map_err(Problem::in_body)
}

/// Stops recording until a router with an archive opens a log again: at once, if one runs.
#[utoipa::path(
    post,
    path = "/api/v1/dnc/audit/close",
    operation_id = "close_audit",
    tag = "audit",
    params(TenantHeader),
    responses((status = 200, description = "How it stands.", body = v1::AuditStatus))
)]
async fn close(Shared(state): Shared<State>, Tenant(tenant): Tenant) -> Result<Json<v1::AuditStatus>, Problem> {
    state.audit.close(tenant).await.map(Json).map_err(Problem::in_parameters)
}

/// Takes calls that were made, so that reports find those without a fitting check.
///
/// To repeat it counts no call twice.
#[utoipa::path(
    post,
    path = "/api/v1/dnc/calls",
    operation_id = "report_calls",
    tag = "audit",
    params(TenantHeader),
    request_body = v1::ReportCallsRequest,
    responses(
        (status = 200, description = "They are recorded.", body = v1::ReportCallsResponse),
        (status = 409, description = "No audit log is open."),
    )
)]
async fn calls(
    Shared(state): Shared<State>,
    Tenant(tenant): Tenant,
    LargeBody(asked): LargeBody<v1::ReportCallsRequest>,
) -> Result<Json<v1::ReportCallsResponse>, Problem> {
    state.audit.report_calls(tenant, asked, state.options.write_deadline()).await.map(Json).map_err(Problem::in_body)
}
