//! Bulk writes of opt-outs and exemptions, with their REST responses.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use dnc_api::Call;
use dnc_api::rest::{Body, KeyHeader, Problem, Tenant, TenantHeader, WriteId};
use dnc_core::failure::Invalid;
use dnc_diagnostic::Diagnostic;
use dnc_proto::v1::{
    BulkAddSuppressionsRequest, BulkGrantExemptionsRequest, BulkRemoveSuppressionsRequest, BulkRevokeExemptionsRequest,
};
use serde::Serialize;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use crate::OptOutsApi;
use crate::suppress::{BulkAnswer, BulkItem, Error, Outcome};

/// Malformed items that a problem names; its detail says how many there are.
const FAULTS_SHOWN: usize = 1_000;

/// The result of a bulk write.
#[derive(Serialize, ToSchema)]
#[schema(as = BulkOutcome)]
pub struct BulkShown {
    /// The request ID. It is safe to retry with this ID.
    request_id: String,
    acknowledged: u64,
    refused: u64,
    not_done: u64,
    unknown: u64,
    /// One result per item, in request order.
    results: Vec<ItemShown>,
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
struct ItemShown {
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

/// What a bulk was about.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Of {
    Additions,
    Removals,
    Exemptions,
}

/// The routes.
pub fn routes() -> OpenApiRouter<Arc<OptOutsApi>> {
    OpenApiRouter::new().routes(routes!(add)).routes(routes!(remove)).routes(routes!(grant)).routes(routes!(revoke))
}

/// Adds opt-outs in bulk.
#[utoipa::path(
    post,
    path = "/api/v1/dnc/suppression/bulk",
    operation_id = "add_suppressions",
    tag = "suppression",
    params(TenantHeader, KeyHeader),
    request_body = BulkAddSuppressionsRequest,
    responses(
        (status = 200, description = "All items are acknowledged.", body = BulkShown),
        (status = 207, description = "Not all items are acknowledged. See each item's result.", body = BulkShown),
    )
)]
pub async fn add(
    State(api): State<Arc<OptOutsApi>>,
    call: Call,
    Tenant(tenant): Tenant,
    id: WriteId,
    Body(mut body): Body<BulkAddSuppressionsRequest>,
) -> Result<(StatusCode, Json<BulkShown>), Problem> {
    body.request_id = id.named(&body.request_id).map_err(Problem::in_body)?;
    shown(api.suppressions.add_bulk(tenant, call.attributed(body)), Of::Additions).await
}

/// Removes opt-outs in bulk.
#[utoipa::path(
    post,
    path = "/api/v1/dnc/suppression/bulk-remove",
    operation_id = "remove_suppressions",
    tag = "suppression",
    params(TenantHeader, KeyHeader),
    request_body = BulkRemoveSuppressionsRequest,
    responses(
        (status = 200, description = "All items are acknowledged.", body = BulkShown),
        (status = 207, description = "Not all items are acknowledged. See each item's result.", body = BulkShown),
    )
)]
pub async fn remove(
    State(api): State<Arc<OptOutsApi>>,
    call: Call,
    Tenant(tenant): Tenant,
    id: WriteId,
    Body(mut body): Body<BulkRemoveSuppressionsRequest>,
) -> Result<(StatusCode, Json<BulkShown>), Problem> {
    body.request_id = id.named(&body.request_id).map_err(Problem::in_body)?;
    shown(api.suppressions.remove_bulk(tenant, call.attributed(body)), Of::Removals).await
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
    params(TenantHeader, KeyHeader),
    request_body = BulkGrantExemptionsRequest,
    responses(
        (status = 200, description = "All items are acknowledged.", body = BulkShown),
        (status = 207, description = "Not all items are acknowledged. See each item's result.", body = BulkShown),
    )
)]
pub async fn grant(
    State(api): State<Arc<OptOutsApi>>,
    call: Call,
    Tenant(tenant): Tenant,
    id: WriteId,
    Body(mut body): Body<BulkGrantExemptionsRequest>,
) -> Result<(StatusCode, Json<BulkShown>), Problem> {
    body.request_id = id.named(&body.request_id).map_err(Problem::in_body)?;
    shown(api.exemptions.grant_bulk(tenant, call.attributed(body)), Of::Exemptions).await
}

/// Revokes exemptions in bulk.
#[utoipa::path(
    post,
    path = "/api/v1/dnc/exemptions/bulk-revoke",
    operation_id = "revoke_exemptions",
    tag = "exemption",
    params(TenantHeader, KeyHeader),
    request_body = BulkRevokeExemptionsRequest,
    responses(
        (status = 200, description = "None of the exemptions is active anymore.", body = BulkShown),
        (status = 207, description = "Not all items are acknowledged. See each item's result.", body = BulkShown),
    )
)]
pub async fn revoke(
    State(api): State<Arc<OptOutsApi>>,
    call: Call,
    Tenant(tenant): Tenant,
    id: WriteId,
    Body(mut body): Body<BulkRevokeExemptionsRequest>,
) -> Result<(StatusCode, Json<BulkShown>), Problem> {
    body.request_id = id.named(&body.request_id).map_err(Problem::in_body)?;
    shown(api.exemptions.revoke_bulk(tenant, call.attributed(body)), Of::Exemptions).await
}

/// What became of a bulk, or why it was not done, with its malformed items.
async fn shown(
    done: impl Future<Output = Result<BulkAnswer, Error>>,
    of: Of,
) -> Result<(StatusCode, Json<BulkShown>), Problem> {
    let pointer = |position: usize, why: &Invalid| match of {
        Of::Removals => format!("#/phone_numbers/{position}"),
        Of::Additions | Of::Exemptions => format!("#/items/{position}/{}", why.field),
    };
    done.await.map(|done| answer(&done, of)).map_err(|why| match &why {
        Error::Malformed(faults) => {
            let shown = faults.iter().take(FAULTS_SHOWN);
            Problem::of(&why).with_faults(shown.map(|fault| (pointer(fault.position, &fault.why), &fault.why)))
        }
        _ => Problem::in_body(why),
    })
}

/// What became of a bulk, and of each of its items.
fn answer(done: &BulkAnswer, of: Of) -> (StatusCode, Json<BulkShown>) {
    let mut shown = BulkShown {
        request_id: done.request.to_string(),
        acknowledged: 0,
        refused: 0,
        not_done: 0,
        unknown: 0,
        results: Vec::with_capacity(done.items.len()),
        notes: dnc_diagnostic::messages(&done.notes),
        diagnostics: done.notes.iter().cloned().collect(),
    };
    for (position, item) in done.items.iter().enumerate() {
        let (outcome, count) = match &item.outcome {
            Outcome::Acknowledged => ("acknowledged", &mut shown.acknowledged),
            Outcome::Refused(_) => ("refused", &mut shown.refused),
            Outcome::NotDone(_) => ("not_done", &mut shown.not_done),
            Outcome::Unknown => ("unknown", &mut shown.unknown),
        };
        *count += 1;
        shown.results.push(item_shown(position, item, outcome, of));
    }
    let all = shown.results.len() as u64 == shown.acknowledged;
    (if all { StatusCode::OK } else { StatusCode::MULTI_STATUS }, Json(shown))
}

fn item_shown(position: usize, item: &BulkItem, outcome: &'static str, of: Of) -> ItemShown {
    let diagnostic = item.outcome.diagnostic();
    ItemShown {
        position,
        outcome,
        suppression_id: item.id.filter(|_| of != Of::Exemptions).map(|id| id.to_string()),
        exemption_id: item.id.filter(|_| of == Of::Exemptions).map(|id| id.to_string()),
        phone_number: item.number.map(|number| number.to_string()),
        removed: (of == Of::Removals && item.outcome == Outcome::Acknowledged).then_some(item.removed),
        kept: item.kept,
        exemptions_ended: item.exemptions_ended,
        error: diagnostic.as_ref().map(ToString::to_string),
        diagnostic,
    }
}
