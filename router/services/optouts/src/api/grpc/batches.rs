//! gRPC handlers for bulk writes of opt-outs and exemptions. `Call::with_author` sets a request's author to the
//! signed-in user, if any.

use dnc_api::{Call, Error, Result};
use dnc_core::base::failure::InvalidField;
use dnc_core::base::ids::TenantId;
use dnc_diagnostic::Diagnostic;
use dnc_proto::v1;

use crate::OptOutsApi;
use crate::suppress::{self, BulkItemOutcome, BulkItemResult, BulkWriteResult, Suppressions};

impl OptOutsApi {
    pub(crate) async fn bulk_add_suppressions(
        &self,
        call: &Call,
        tenant: TenantId,
        request: v1::BulkAddSuppressionsRequest,
    ) -> Result<v1::BulkSuppressionsResponse> {
        let result = self.suppressions_for(call).add_bulk(tenant, call.with_author(request)).await;
        Ok(suppressions_response(result.map_err(|error| bulk_error("items", error))?))
    }

    pub(crate) async fn bulk_remove_suppressions(
        &self,
        call: &Call,
        tenant: TenantId,
        request: v1::BulkRemoveSuppressionsRequest,
    ) -> Result<v1::BulkSuppressionsResponse> {
        let result = self.suppressions_for(call).remove_bulk(tenant, call.with_author(request)).await;
        Ok(suppressions_response(result.map_err(|error| bulk_error("phone_numbers", error))?))
    }

    pub(crate) async fn bulk_grant_exemptions(
        &self,
        call: &Call,
        tenant: TenantId,
        request: v1::BulkGrantExemptionsRequest,
    ) -> Result<v1::BulkExemptionsResponse> {
        let result = self.exemptions.grant_bulk(tenant, call.with_author(request)).await;
        Ok(exemptions_response(result.map_err(|error| bulk_error("items", error))?))
    }

    pub(crate) async fn bulk_revoke_exemptions(
        &self,
        call: &Call,
        tenant: TenantId,
        request: v1::BulkRevokeExemptionsRequest,
    ) -> Result<v1::BulkExemptionsResponse> {
        let result = self.exemptions.revoke_bulk(tenant, call.with_author(request)).await;
        Ok(exemptions_response(result.map_err(|error| bulk_error("items", error))?))
    }

    /// Returns a handle that stops writing before the client's timeout, so that the client learns each item's outcome.
    fn suppressions_for(&self, call: &Call) -> Suppressions {
        self.suppressions.with_timeout(dnc_pipeline::time_budget(call.timeout, call.settings.write_timeout))
    }
}

/// Converts a bulk write's error, listing the positions of any malformed items.
fn bulk_error(field: &'static str, error: suppress::Error) -> Error {
    let suppress::Error::InvalidItems(item_errors) = &error else { return error.into() };
    // A gRPC status message has a length limit.
    let item_errors: Vec<String> =
        item_errors.iter().take(100).map(|item| format!("{field}[{}].{}", item.position, item.error)).collect();
    InvalidField::new(field, format!("{error}: {}", item_errors.join("; "))).with_code("invalid_items").into()
}

fn exemptions_response(result: BulkWriteResult) -> v1::BulkExemptionsResponse {
    let to_proto = |item: BulkItemResult| {
        let (outcome, diagnostic) = outcome_to_proto(item.outcome);
        v1::ExemptionResult {
            outcome: outcome.into(),
            exemption_id: item.id.map_or_else(String::new, |id| id.to_string()),
            phone_number: item.number.map_or_else(String::new, |number| number.to_string()),
            error: diagnostic.iter().map(ToString::to_string).collect(),
            diagnostic,
            kept: item.kept,
        }
    };
    let request_id = result.request_id.to_string();
    v1::BulkExemptionsResponse { request_id, results: result.items.into_iter().map(to_proto).collect() }
}

pub fn suppressions_response(result: BulkWriteResult) -> v1::BulkSuppressionsResponse {
    v1::BulkSuppressionsResponse {
        request_id: result.request_id.to_string(),
        results: result.items.into_iter().map(suppression_result).collect(),
        notes: dnc_diagnostic::messages(&result.notes),
        diagnostics: result.notes.into_iter().collect(),
    }
}

fn suppression_result(item: BulkItemResult) -> v1::SuppressionResult {
    let (outcome, diagnostic) = outcome_to_proto(item.outcome);
    v1::SuppressionResult {
        outcome: outcome.into(),
        suppression_id: item.id.map_or_else(String::new, |id| id.to_string()),
        phone_number: item.number.map_or_else(String::new, |number| number.to_string()),
        error: diagnostic.iter().map(ToString::to_string).collect(),
        diagnostic,
        removed: item.removed,
        kept: item.kept,
        exemptions_ended: item.exemptions_ended,
    }
}

fn outcome_to_proto(outcome: BulkItemOutcome) -> (v1::WriteOutcome, Option<Diagnostic>) {
    let kind = match outcome {
        BulkItemOutcome::Acknowledged => v1::WriteOutcome::Acknowledged,
        BulkItemOutcome::Rejected(_) => v1::WriteOutcome::Refused,
        BulkItemOutcome::NotApplied(_) => v1::WriteOutcome::NotDone,
        BulkItemOutcome::Unknown => v1::WriteOutcome::Unknown,
    };
    (kind, outcome.diagnostic())
}
