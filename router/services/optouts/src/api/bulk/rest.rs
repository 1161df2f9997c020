//! The REST form of a bulk write's result.
//!
//! In responses, `refused` means permanently rejected, `not_done` means not applied and safe to retry, and `unknown`
//! means possibly applied. An opt-out's *scope* is the brand or campaign that it is limited to. `notes` warns about
//! scopes and request dates.

use axum::Json;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use dnc_api::rest::Problem;
use dnc_core::base::failure::InvalidField;
use dnc_diagnostic::Diagnostic;
use serde::Serialize;
use utoipa::ToSchema;

use super::{BulkKind, BulkReply};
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
    /// Whether this row of an import added nothing, because the opt-out `suppression_id` already covers it.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    #[schema(required = false)]
    repeated: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
    /// The same as `error`, with a code and parameters.
    #[serde(skip_serializing_if = "Option::is_none")]
    diagnostic: Option<Diagnostic>,
}

impl BulkReply {
    pub fn into_rest(self) -> Response {
        match self.result {
            Ok(result) => build_response(&result, self.kind).into_response(),
            Err(error) => bulk_problem(error, self.kind).into_response(),
        }
    }
}

/// Converts a bulk write's error, listing any malformed items.
fn bulk_problem(error: Error, kind: BulkKind) -> Problem {
    let Error::InvalidItems(item_errors) = &error else { return Problem::in_body(error) };
    let pointer = |position: usize, error: &InvalidField| match kind {
        BulkKind::Removals => format!("#/phone_numbers/{position}"),
        BulkKind::Additions | BulkKind::Exemptions => format!("#/items/{position}/{}", error.field),
    };
    let listed = item_errors.iter().take(MAX_ITEM_ERRORS);
    Problem::from_failure(&error)
        .with_field_errors(listed.map(|item| (pointer(item.position, &item.error), &item.error)))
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
        repeated: item.is_repeat,
        error: diagnostic.as_ref().map(ToString::to_string),
        diagnostic,
    }
}
