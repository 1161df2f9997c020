//! The packed form of check results: a verdict byte for each number, and each distinct result once.
//!
//! In the protobuf message, `answers` holds the distinct results, and `answer` holds each number's index into them.

use std::collections::HashMap;

use dnc_core::number::NumberError;
use dnc_core::policy::{PolicyMode, PolicySettings};
use dnc_core::verdict::{Evaluation, Verdict};
use dnc_diagnostic::{Diagnostic, reason};
use dnc_proto::v1;
use dnc_read::evaluation::{is_unique, offload_if_many};
use dnc_read::response;
use foldhash::fast::RandomState;

use crate::{PackedResult, RequestContext};

/// Builds the response to a packed check of `count` inputs, including the invalid ones.
pub fn packed_response(context: &RequestContext, count: usize, result: &PackedResult) -> v1::PackedCheckResponse {
    let distinct = result.evaluations.distinct();
    let verdicts: Vec<u8> =
        distinct.iter().map(|result| verdict_byte(response::packed_verdict(result.verdict()))).collect();
    let (answers, answer_indices) = offload_if_many(distinct.len(), || answers(result, context.call_later));
    let mut response = v1::PackedCheckResponse {
        verdicts: Vec::with_capacity(count),
        answers,
        has_warnings: context.call_later,
        no_policy_enforced: context.call_later && !enforces_policy(context),
        errors: result.errors.iter().map(|(position, error)| packed_error(*position, *error)).collect(),
        revision: result.revision,
        tenant: context.tenant_name().into(),
        checked_at: Some(response::timestamp_to_proto(result.checked_at)),
        ..v1::PackedCheckResponse::default()
    };
    if context.wants_hours() {
        let policies = result.evaluations.policies();
        response.hours = policies.hours.iter().map(|hours| hours.message().clone()).collect();
        let (mut indexes, mut errors) =
            (policies.hours_index.iter(), result.errors.iter().map(|(position, _)| *position).peekable());
        let index = |position| if errors.next_if_eq(&position).is_some() { Some(0) } else { indexes.next().copied() };
        response.hours_index = (0..count).map_while(index).collect();
    }
    // If several distinct results share a verdict, the verdict does not identify the result, so each number also gets
    // an index.
    let verdict_count = verdicts.iter().fold(0_u64, |seen, verdict| seen | 1 << verdict).count_ones();
    let needs_indices = (verdict_count as usize) < response.answers.len();
    let mut result_indices = result.evaluations.indices();
    if result.errors.is_empty() && !needs_indices {
        response.verdicts.extend(result_indices.map(|result_index| verdicts[result_index]));
        return response;
    }
    let mut errors = result.errors.iter().map(|(position, _)| *position).peekable();
    for position in 0..count {
        let result_index = match errors.next_if_eq(&position) {
            Some(_) => None,
            None => Some(result_indices.next().expect("every valid number has a result")),
        };
        response.verdicts.push(
            result_index
                .map_or_else(|| verdict_byte(v1::PackedVerdict::Invalid), |result_index| verdicts[result_index]),
        );
        if needs_indices {
            response.answer.push(result_index.map_or(0, |index| answer_indices[index]));
        }
    }
    response
}

fn enforces_policy(context: &RequestContext) -> bool {
    context.stages().cluster.snapshot().catalog.tenants.get(&context.scope.tenant).is_none_or(|tenant| {
        let PolicySettings { hours, consent, state_rules, attempts, .. } = tenant.options.policies;
        [hours, consent, state_rules, attempts.mode].contains(&PolicyMode::Enforce)
    })
}

/// Returns the distinct results, and the index among them of each distinct evaluation. Evaluations that differ only in their
/// state have the same result, unless it includes warnings.
fn answers(result: &PackedResult, with_warnings: bool) -> (Vec<v1::PackedAnswer>, Vec<u32>) {
    let (mut answers, mut known) = (Vec::new(), HashMap::<_, _, RandomState>::default());
    let indices = result.evaluations.distinct().iter().enumerate().map(|(index, shared)| {
        let mut add = || {
            let consent = result.evaluations.policies().consent(index).map(|consent| consent.message());
            let warnings = if with_warnings { warnings(shared.evaluation(), consent) } else { Vec::new() };
            answers.push(v1::PackedAnswer { warnings, ..shared.to_proto() });
            answers.len() as u32 - 1
        };
        if with_warnings || is_unique(shared.evaluation()) {
            add()
        } else {
            *known.entry(shared.packed()).or_insert_with(add)
        }
    });
    let indices = indices.collect();
    (answers, indices)
}

fn warnings(evaluation: &Evaluation, consent: Option<&v1::ConsentCheck>) -> Vec<Diagnostic> {
    let consent = consent.filter(|consent| !consent.allowed && evaluation.verdict.before_policies() == Verdict::Clear);
    let consent = consent.map(|v1::ConsentCheck { required, rule, technology, .. }| match technology.as_str() {
        // Reference: The kind of call is not stated, and it may need consent that is not on record.
        "" => reason!("no_consent_if_automated").message(format!(
            "the kind of call is not stated, and it may need {required} consent, which is not on record ({rule})"
        )),
        _ => {
            // Reference: The consent that this kind of call needs is not on record.
            reason!("no_consent").message(format!("the call needs {required} consent, which is not on record ({rule})"))
        }
    });
    let attempts = evaluation.attempts.iter().filter(|result| result.denial.is_some());
    // Reference: The number has reached a limit on call attempts, or its count is not known.
    let attempts = attempts.map(|result| reason!("attempt_limit").message(result.to_string()));
    evaluation.state_rules.iter().flat_map(|result| result.findings.clone()).chain(consent).chain(attempts).collect()
}

fn verdict_byte(verdict: v1::PackedVerdict) -> u8 {
    u8::try_from(i32::from(verdict)).expect("a verdict fits in a byte")
}

fn packed_error(position: usize, error: NumberError) -> v1::PackedError {
    let position = u32::try_from(position).expect("limited by max_bulk_grpc");
    v1::PackedError { at: position, error: Some(response::invalid_number(error)) }
}
