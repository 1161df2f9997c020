//! REST handlers for bulk writes of opt-outs and exemptions.
//!
//! In responses, `refused` means permanently rejected, `not_done` means not applied and safe to retry, and `unknown`
//! means possibly applied. An opt-out's *scope* is the brand or campaign that it is limited to. `notes` warns about
//! scopes and request dates.
//!
//! `call.with_author` replaces a request's author with the signed-in user, if there is one.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use dnc_api::Call;
use dnc_api::rest::{Body, IdempotencyKeyHeader, Problem, Tenant, TenantHeader, WriteId};
use dnc_core::base::failure::InvalidField;
use dnc_diagnostic::Diagnostic;
use dnc_proto::v1::{
    BulkAddSuppressionsRequest, BulkGrantExemptionsRequest, BulkRemoveSuppressionsRequest, BulkRevokeExemptionsRequest,
};
use serde::Serialize;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use crate::OptOutsApi;
use crate::suppress::{BulkItemOutcome, BulkItemResult, BulkWriteResult, Error};

/// The maximum number of malformed items listed in an error response. Its `detail` has the total.
const MAX_ITEM_ERRORS: usize = 1_000;

/// The result of a bulk write.
#[derive(Serialize, ToSchema)]
#[schema(as = BulkOutcome)]
pub struct BulkOutcome {
    /// The request ID. It is safe to retry with this ID.
    request_id: String,
    acknowledged: u64,
    refused: u64,
    not_done: u64,
    unknown: u64,
    /// One result per item, in request order.
    results: Vec<ItemOutcome>,
    /// Warnings about the scopes of added entries.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    notes: Vec<String>,
    /// The same as `notes`, with codes and parameters.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    diagnostics: Vec<Diagnostic>,
}

/// The result for one item.
#[derive(Serialize, ToSchema)]
#[schema(as = ItemOutcome)]
struct ItemOutcome {
    /// The item's zero-based position in the request.
    position: usize,
    /// `acknowledged`, `refused`, `not_done` or `unknown`.
    #[schema(pattern = "^(acknowledged|refused|not_done|unknown)$")]
    outcome: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    suppression_id: Option<String>,
    /// Set only for exemptions.
    #[serde(skip_serializing_if = "Option::is_none")]
    exemption_id: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    phone_number: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    removed: Option<u64>,
    /// Entries that were kept because they are newer than the request. For an exemption: 1 if an opt-out, a revocation
    /// or another exemption is newer than its purchase, inquiry or consent.
    #[serde(skip_serializing_if = "dnc_proto::json::is_nothing")]
    kept: u64,
    /// How many of the number's exemptions this opt-out ended.
    #[serde(skip_serializing_if = "dnc_proto::json::is_nothing")]
    exemptions_ended: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
    /// The same as `error`, with a code and parameters.
    #[serde(skip_serializing_if = "Option::is_none")]
    diagnostic: Option<Diagnostic>,
}

/// The kind of bulk request, which determines the fields of its response.
#[derive(Clone, Copy, PartialEq, Eq)]
enum BulkKind {
    Additions,
    Removals,
    Exemptions,
}

/// Returns the routes for bulk writes.
pub fn routes() -> OpenApiRouter<Arc<OptOutsApi>> {
    OpenApiRouter::new().routes(routes!(add)).routes(routes!(remove)).routes(routes!(grant)).routes(routes!(revoke))
}

/// Adds opt-outs in bulk.
#[utoipa::path(
    post,
    path = "/api/v1/dnc/suppression/bulk",
    operation_id = "add_suppressions",
    tag = "suppression",
    params(TenantHeader, IdempotencyKeyHeader),
    request_body = BulkAddSuppressionsRequest,
    responses(
        (status = 200, description = "All items are acknowledged.", body = BulkOutcome),
        (status = 207, description = "Not all items are acknowledged. See each item's result.", body = BulkOutcome),
    )
)]
pub async fn add(
    State(api): State<Arc<OptOutsApi>>,
    call: Call,
    Tenant(tenant): Tenant,
    id: WriteId,
    Body(mut body): Body<BulkAddSuppressionsRequest>,
) -> Result<(StatusCode, Json<BulkOutcome>), Problem> {
    body.request_id = id.into_request_id(&body.request_id).map_err(Problem::in_body)?;
    respond(api.suppressions.add_bulk(tenant, call.with_author(body)), BulkKind::Additions).await
}

/// Removes opt-outs in bulk.
#[utoipa::path(
    post,
    path = "/api/v1/dnc/suppression/bulk-remove",
    operation_id = "remove_suppressions",
    tag = "suppression",
    params(TenantHeader, IdempotencyKeyHeader),
    request_body = BulkRemoveSuppressionsRequest,
    responses(
        (status = 200, description = "All items are acknowledged.", body = BulkOutcome),
        (status = 207, description = "Not all items are acknowledged. See each item's result.", body = BulkOutcome),
    )
)]
pub async fn remove(
    State(api): State<Arc<OptOutsApi>>,
    call: Call,
    Tenant(tenant): Tenant,
    id: WriteId,
    Body(mut body): Body<BulkRemoveSuppressionsRequest>,
) -> Result<(StatusCode, Json<BulkOutcome>), Problem> {
    body.request_id = id.into_request_id(&body.request_id).map_err(Problem::in_body)?;
    respond(api.suppressions.remove_bulk(tenant, call.with_author(body)), BulkKind::Removals).await
}

/// Grants exemptions in bulk, such as from a recurring file.
///
/// An existing exemption is not duplicated. For the same source and basis (`ground`), the latest date applies. If any
/// item is malformed, nothing is granted.
#[utoipa::path(
    post,
    path = "/api/v1/dnc/exemptions/bulk",
    operation_id = "grant_exemptions",
    tag = "exemption",
    params(TenantHeader, IdempotencyKeyHeader),
    request_body = BulkGrantExemptionsRequest,
    responses(
        (status = 200, description = "All items are acknowledged.", body = BulkOutcome),
        (status = 207, description = "Not all items are acknowledged. See each item's result.", body = BulkOutcome),
    )
)]
pub async fn grant(
    State(api): State<Arc<OptOutsApi>>,
    call: Call,
    Tenant(tenant): Tenant,
    id: WriteId,
    Body(mut body): Body<BulkGrantExemptionsRequest>,
) -> Result<(StatusCode, Json<BulkOutcome>), Problem> {
    body.request_id = id.into_request_id(&body.request_id).map_err(Problem::in_body)?;
    respond(api.exemptions.grant_bulk(tenant, call.with_author(body)), BulkKind::Exemptions).await
}

/// Revokes exemptions in bulk.
#[utoipa::path(
    post,
    path = "/api/v1/dnc/exemptions/bulk-revoke",
    operation_id = "revoke_exemptions",
    tag = "exemption",
    params(TenantHeader, IdempotencyKeyHeader),
    request_body = BulkRevokeExemptionsRequest,
    responses(
        (status = 200, description = "None of the exemptions is active anymore.", body = BulkOutcome),
        (status = 207, description = "Not all items are acknowledged. See each item's result.", body = BulkOutcome),
    )
)]
pub async fn revoke(
    State(api): State<Arc<OptOutsApi>>,
    call: Call,
    Tenant(tenant): Tenant,
    id: WriteId,
    Body(mut body): Body<BulkRevokeExemptionsRequest>,
) -> Result<(StatusCode, Json<BulkOutcome>), Problem> {
    body.request_id = id.into_request_id(&body.request_id).map_err(Problem::in_body)?;
    respond(api.exemptions.revoke_bulk(tenant, call.with_author(body)), BulkKind::Exemptions).await
}

/// Awaits a bulk write and builds its HTTP response. An error response lists any malformed items.
async fn respond(
    write: impl Future<Output = Result<BulkWriteResult, Error>>,
    kind: BulkKind,
) -> Result<(StatusCode, Json<BulkOutcome>), Problem> {
    let pointer = |position: usize, error: &InvalidField| match kind {
        BulkKind::Removals => format!("#/phone_numbers/{position}"),
        BulkKind::Additions | BulkKind::Exemptions => format!("#/items/{position}/{}", error.field),
    };
    write.await.map(|write| build_response(&write, kind)).map_err(|error| match &error {
        Error::InvalidItems(item_errors) => {
            let listed = item_errors.iter().take(MAX_ITEM_ERRORS);
            Problem::from_failure(&error)
                .with_field_errors(listed.map(|item| (pointer(item.position, &item.error), &item.error)))
        }
        _ => Problem::in_body(error),
    })
}

/// Builds the per-item results and totals. The status is 207 unless every item was acknowledged.
fn build_response(result: &BulkWriteResult, kind: BulkKind) -> (StatusCode, Json<BulkOutcome>) {
    let mut body = BulkOutcome {
        request_id: result.request_id.to_string(),
        acknowledged: 0,
        refused: 0,
        not_done: 0,
        unknown: 0,
        results: Vec::with_capacity(result.items.len()),
        notes: dnc_diagnostic::messages(&result.notes),
        diagnostics: result.notes.iter().cloned().collect(),
    };
    for (position, item) in result.items.iter().enumerate() {
        let (outcome, count) = match &item.outcome {
            BulkItemOutcome::Acknowledged => ("acknowledged", &mut body.acknowledged),
            BulkItemOutcome::Rejected(_) => ("refused", &mut body.refused),
            BulkItemOutcome::NotApplied(_) => ("not_done", &mut body.not_done),
            BulkItemOutcome::Unknown => ("unknown", &mut body.unknown),
        };
        *count += 1;
        body.results.push(item_outcome(position, item, outcome, kind));
    }
    let all_acknowledged = body.results.len() as u64 == body.acknowledged;
    (if all_acknowledged { StatusCode::OK } else { StatusCode::MULTI_STATUS }, Json(body))
}

fn item_outcome(position: usize, item: &BulkItemResult, outcome: &'static str, kind: BulkKind) -> ItemOutcome {
    let diagnostic = item.outcome.diagnostic();
    ItemOutcome {
        position,
        outcome,
        suppression_id: item.id.filter(|_| kind != BulkKind::Exemptions).map(|id| id.to_string()),
        exemption_id: item.id.filter(|_| kind == BulkKind::Exemptions).map(|id| id.to_string()),
        phone_number: item.number.map(|number| number.to_string()),
        removed: (kind == BulkKind::Removals && item.outcome == BulkItemOutcome::Acknowledged).then_some(item.removed),
        kept: item.kept,
        exemptions_ended: item.exemptions_ended,
        error: diagnostic.as_ref().map(ToString::to_string),
        diagnostic,
    }
}
