//! Bulk writes of opt-outs and exemptions, with their gRPC responses.

use dnc_api::{Call, Error, Result};
use dnc_core::failure::Invalid;
use dnc_core::ids::TenantId;
use dnc_diagnostic::Diagnostic;
use dnc_proto::v1;

use crate::OptOutsApi;
use crate::suppress::{self, BulkAnswer, BulkItem, Outcome, Suppressions};

impl OptOutsApi {
    pub(crate) async fn bulk_add_suppressions(
        &self,
        call: &Call,
        tenant: TenantId,
        request: v1::BulkAddSuppressionsRequest,
    ) -> Result<v1::BulkSuppressionsResponse> {
        let done = self.in_time(call).add_bulk(tenant, call.attributed(request)).await;
        Ok(suppressions(done.map_err(|why| refused("items", why))?))
    }

    pub(crate) async fn bulk_remove_suppressions(
        &self,
        call: &Call,
        tenant: TenantId,
        request: v1::BulkRemoveSuppressionsRequest,
    ) -> Result<v1::BulkSuppressionsResponse> {
        let done = self.in_time(call).remove_bulk(tenant, call.attributed(request)).await;
        Ok(suppressions(done.map_err(|why| refused("phone_numbers", why))?))
    }

    pub(crate) async fn bulk_grant_exemptions(
        &self,
        call: &Call,
        tenant: TenantId,
        request: v1::BulkGrantExemptionsRequest,
    ) -> Result<v1::BulkExemptionsResponse> {
        let done = self.exemptions.grant_bulk(tenant, call.attributed(request)).await;
        Ok(exemptions(done.map_err(|why| refused("items", why))?))
    }

    pub(crate) async fn bulk_revoke_exemptions(
        &self,
        call: &Call,
        tenant: TenantId,
        request: v1::BulkRevokeExemptionsRequest,
    ) -> Result<v1::BulkExemptionsResponse> {
        let done = self.exemptions.revoke_bulk(tenant, call.attributed(request)).await;
        Ok(exemptions(done.map_err(|why| refused("items", why))?))
    }

    /// Stops writing before the client's timeout, so that the client learns the outcome of each item.
    fn in_time(&self, call: &Call) -> Suppressions {
        self.suppressions.within(dnc_pipeline::budget(call.timeout, call.settings.write_deadline))
    }
}

/// The error of a bulk write, with the positions of its malformed items.
fn refused(field: &'static str, why: suppress::Error) -> Error {
    let suppress::Error::Malformed(faults) = &why else { return why.into() };
    // The message of a status has a length limit.
    let faults: Vec<String> =
        faults.iter().take(100).map(|fault| format!("{field}[{}].{}", fault.position, fault.why)).collect();
    Invalid::new(field, format!("{why}: {}", faults.join("; "))).with_code("invalid_items").into()
}

fn exemptions(answer: BulkAnswer) -> v1::BulkExemptionsResponse {
    let result = |item: BulkItem| {
        let (outcome, diagnostic) = outcome(item.outcome);
        v1::ExemptionResult {
            outcome: outcome.into(),
            exemption_id: item.id.map_or_else(String::new, |id| id.to_string()),
            phone_number: item.number.map_or_else(String::new, |number| number.to_string()),
            error: diagnostic.iter().map(ToString::to_string).collect(),
            diagnostic,
            kept: item.kept,
        }
    };
    let request_id = answer.request.to_string();
    v1::BulkExemptionsResponse { request_id, results: answer.items.into_iter().map(result).collect() }
}

fn suppressions(answer: BulkAnswer) -> v1::BulkSuppressionsResponse {
    v1::BulkSuppressionsResponse {
        request_id: answer.request.to_string(),
        results: answer.items.into_iter().map(result).collect(),
        notes: dnc_diagnostic::messages(&answer.notes),
        diagnostics: answer.notes.into_iter().collect(),
    }
}

fn result(item: BulkItem) -> v1::SuppressionResult {
    let (outcome, diagnostic) = outcome(item.outcome);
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

fn outcome(outcome: Outcome) -> (v1::WriteOutcome, Option<Diagnostic>) {
    let kind = match outcome {
        Outcome::Acknowledged => v1::WriteOutcome::Acknowledged,
        Outcome::Refused(_) => v1::WriteOutcome::Refused,
        Outcome::NotDone(_) => v1::WriteOutcome::NotDone,
        Outcome::Unknown => v1::WriteOutcome::Unknown,
    };
    (kind, outcome.diagnostic())
}
