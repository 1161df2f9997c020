//! Turns the requests not to be called in reported calls into opt-outs.

use std::collections::BTreeSet;

use dnc_core::base::ids::{RequestId, TenantId};
use dnc_core::catalog::Catalog;
use dnc_core::optouts::suppression::Scope;
use dnc_diagnostic::{Diagnostic, reason};
use dnc_files::{DispositionMeaning, Dispositions, Field};
use dnc_optouts::suppress::{RequestSource, StopRequest};
use dnc_proto::v1;

use super::fields::set_field;
use crate::{ComplianceService, Error};

/// The tenant's answers about dispositions. A layout that this release cannot read has none.
pub fn dispositions(catalog: &Catalog, tenant: TenantId) -> Dispositions {
    let saved = catalog.tenants.get(&tenant).into_iter().flat_map(|tenant| tenant.layouts.values());
    let with_answers = saved.filter(|json| json.contains(r#""dispositions":"#));
    Dispositions::of(&Vec::from_iter(with_answers.filter_map(|json| serde_json::from_str(json).ok())))
}

/// Writes what a disposition means into it, so that the call's record does not depend on a layout.
pub fn explain_disposition(call: &mut v1::MadeCall, dispositions: &Dispositions) {
    call.not_dialed |= dispositions.is_not_dialed(&call.disposition);
    let meaning = match dispositions.meaning(&call.disposition) {
        Some(DispositionMeaning::DoNotCall) => "do not call",
        Some(DispositionMeaning::WrongNumber) => "wrong number",
        Some(DispositionMeaning::Other | DispositionMeaning::NotDialed) | None => return,
    };
    let text = format!("{meaning}, by a saved layout; {}", call.disposition);
    set_field(call, Field::Disposition, &text);
}

/// A request that was made in a call that started by `start_ms`. That call must not come after its own opt-out.
pub fn after_call(number: dnc_core::number::PhoneNumber, start_ms: u64, call_id: &str) -> StopRequest {
    // Midnight would stand for a whole day.
    let requested_ms = start_ms + if (start_ms + 1).is_multiple_of(dnc_clock::DAY_MS) { 2 } else { 1 };
    StopRequest { number, requested_ms: Some(requested_ms), scope: Scope::Tenant, call_id: call_id.into() }
}

impl ComplianceService {
    pub(super) async fn enter_requests(
        &self,
        tenant: TenantId,
        requests: BTreeSet<StopRequest>,
        (import, author): (Option<RequestId>, &str),
        response: &mut v1::ReportCallsResponse,
    ) -> Result<(), Error> {
        let name = if import.is_some() { "call log" } else { "reported call" };
        let source = RequestSource {
            reason: "the record of a call says not to call again",
            name,
            author,
            import,
            is_table: false,
            previous_ms: None,
        };
        let counts = self.suppressions.add_stop_requests(tenant, requests, source).await?;
        (response.opt_outs, response.opt_outs_outranked) = (counts.entered, counts.outranked);
        Ok(())
    }
}

/// Says what became of a log's `count` rows with a request, or in a dry run what would.
pub fn notes(count: u64, total: &v1::ReportCallsResponse, (is_dry_run, no_opt_outs): (bool, bool)) -> Vec<Diagnostic> {
    let (entered, outranked) = (total.opt_outs, total.opt_outs_outranked);
    let mut notes = Vec::new();
    if count > 0 && (no_opt_outs || (!is_dry_run && entered + outranked == 0)) {
        // Reference: The call log has requests not to be called that added no opt-out, so those numbers can be CLEAR;
        // enter them.
        notes.push(reason!("call_requests_not_entered", count).warning(format!(
            "requests not to be called that add NO opt-out, so that their numbers can still be CLEAR: {count}"
        )));
    } else if let count @ 1.. = if is_dry_run { count } else { entered } {
        let state = if is_dry_run { "would become" } else { "are now" };
        // Reference: The log's requests not to be called become opt-outs, dated at their calls.
        let note = reason!("call_requests_entered", count);
        notes.push(note.info(format!("requests not to be called, which {state} opt-outs: {count}")));
    }
    notes.extend((outranked > 0).then(|| {
        // Reference: Some requests not to be called add no opt-out, because the person has opted in again since.
        reason!("call_requests_outranked", count = outranked)
            .info(format!("requests that add no opt-out, because the person opted in again later: {outranked}"))
    }));
    notes
}
