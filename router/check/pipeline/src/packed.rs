//! The packed form of check results: a verdict byte for each number, and each distinct result once.
//!
//! In the protobuf message, `answers` holds the distinct results, and `answer` holds each number's index into them.

use std::collections::HashMap;

use dnc_clock::utc_date;
use dnc_core::catalog::view::View;
use dnc_core::number::NumberError;
use dnc_core::policy::{PolicyMode, PolicySettings};
use dnc_core::verdict::{Evaluation, Verdict};
use dnc_diagnostic::{Diagnostic, reason};
use dnc_proto::{PreparedPackedResponse, v1};
use dnc_read::evaluation::offload_if_many;
use dnc_read::response::{self, TYPICAL_RESPONSE_BYTES};
use dnc_read::route::Evaluations;
use foldhash::fast::RandomState;
use prost::Message;

use crate::{PackedResult, RequestContext};

/// The field key and the length of an answer, and the index that refers to it.
const FRAMING_BYTES: usize = 6;

/// Builds the response to a packed check of `count` inputs, including the invalid ones. With `omit_ids`, numbers with an
/// opt-out or an exemption share their results too.
pub fn packed_response(
    context: &RequestContext,
    count: usize,
    result: &PackedResult,
    omit_ids: bool,
) -> PreparedPackedResponse {
    let distinct = result.evaluations.distinct();
    let verdicts: Vec<u8> =
        distinct.iter().map(|result| verdict_byte(response::packed_verdict(result.verdict()))).collect();
    let weight = if omit_ids { distinct.len() } else { result.evaluations.weight() };
    let snapshot = context.call_later.then(|| context.stages().cluster.snapshot());
    let scrub_view = snapshot.as_ref().map(|snapshot| &*snapshot.view);
    let (answers, answer_indices) = offload_if_many(weight, || answers(&result.evaluations, scrub_view, omit_ids));
    let mut response = v1::PackedCheckResponse {
        verdicts: Vec::with_capacity(count),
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
    let mut result_indices = result.evaluations.indices();
    let (needs_indices, mut answer_indices) = (!answer_indices.is_empty(), answer_indices.into_iter());
    if result.errors.is_empty() && !needs_indices {
        response.verdicts.extend(result_indices.map(|result_index| verdicts[result_index]));
        return answers.finish(&response);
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
            response.answer.push(result_index.and_then(|_| answer_indices.next()).unwrap_or(0));
        }
    }
    answers.finish(&response)
}

fn enforces_policy(context: &RequestContext) -> bool {
    context.stages().cluster.snapshot().catalog.tenants.get(&context.scope.tenant).is_none_or(|tenant| {
        let PolicySettings { hours, consent, state_rules, attempts, .. } = tenant.options.policies;
        [hours, consent, state_rules, attempts.mode].contains(&PolicyMode::Enforce)
    })
}

/// Returns the distinct results, and each number's index among them. There are no indices if the verdict identifies the
/// result. Evaluations that differ only in their state can have the same result. With `scrub_view`, results have the
/// fields for later calls.
fn answers(evaluations: &Evaluations, scrub_view: Option<&View>, omit_ids: bool) -> (PreparedPackedResponse, Vec<u32>) {
    let (distinct, has_own) =
        (evaluations.distinct(), |index: usize| !omit_ids && evaluations.distinct()[index].has_id());
    let warnings = Vec::from_iter(distinct.iter().enumerate().map_while(|(index, shared)| {
        let expiring_registry = expiring_registry(shared.evaluation(), scrub_view?);
        let consent = evaluations.policies().consent(index).map(|consent| consent.message());
        let warnings = warnings(shared.evaluation(), consent);
        Some(v1::PackedAnswer { warnings, expiring_registry, ..Default::default() }.encode_to_vec())
    }));
    let parts = |index: usize| (distinct[index].packed(), warnings.get(index).map_or(&[][..], Vec::as_slice));
    let length = |index: usize| parts(index).0.bytes.len() + parts(index).1.len();
    let own = evaluations.indices().take(if (0..distinct.len()).any(has_own) { usize::MAX } else { 0 });
    let own_bytes: usize = own.filter(|index| has_own(*index)).map(|index| length(index) + FRAMING_BYTES).sum();
    let mut answers =
        PreparedPackedResponse::from(Vec::with_capacity(own_bytes + 2 * evaluations.len() + TYPICAL_RESPONSE_BYTES));
    let mut count = 0;
    let mut add = |index: usize, id| {
        let (template, warnings) = parts(index);
        answers.push_answer(length(index), |buffer| {
            template.write(id, buffer);
            buffer.extend_from_slice(warnings);
        });
        count += 1;
        count - 1
    };
    // A class whose numbers each have their own result has no index.
    let (mut known, mut verdicts) = (HashMap::<_, _, RandomState>::default(), 0_u64);
    let shared_indices = Vec::from_iter((0..distinct.len()).map(|index| {
        let (template, warnings) = parts(index);
        verdicts |= 1 << response::packed_verdict(distinct[index].verdict()) as u32;
        (!has_own(index)).then(|| *known.entry((&template.bytes, warnings)).or_insert_with(|| add(index, None)))
    }));
    let mut indices = Vec::new();
    if (verdicts.count_ones() as usize) < known.len() || shared_indices.contains(&None) {
        let index = |(position, index): (usize, usize)| {
            shared_indices[index].unwrap_or_else(|| add(index, evaluations.id(position)))
        };
        indices.extend(evaluations.indices().enumerate().map(index));
    }
    (answers, indices)
}

/// The registry whose list becomes too old when a CLEAR ends, or an empty name if something else ends it.
fn expiring_registry(evaluation: &Evaluation, view: &View) -> Option<String> {
    let until_ms = evaluation.valid_until_ms?;
    let (last_day, first_expired_day) = (utc_date(until_ms.saturating_sub(1)), utc_date(until_ms));
    let expiring = evaluation.evidence.iter().find_map(|evidence| {
        let registry = view.registries.iter().find(|registry| registry.name == evidence.registry)?;
        let list_date = evidence.source.as_ref()?.list_date;
        (last_day < first_expired_day && registry.age_limit.days_left(list_date, last_day) == 0)
            .then_some(&registry.name)
    });
    Some(expiring.cloned().unwrap_or_default())
}

fn warnings(evaluation: &Evaluation, consent: Option<&v1::ConsentCheck>) -> Vec<Diagnostic> {
    let consent = consent.filter(|consent| !consent.allowed && evaluation.verdict.before_policies() == Verdict::Clear);
    let consent = consent.map(|v1::ConsentCheck { required, rule, technology, .. }| match technology.as_str() {
        // Reference: The kind of call is not stated, and it may need consent that is not on record.
        "" => reason!("no_consent_if_automated").warning(format!(
            "the kind of call is not stated, and it may need {required} consent, which is not on record ({rule})"
        )),
        _ => {
            // Reference: The consent that this kind of call needs is not on record.
            reason!("no_consent").warning(format!("the call needs {required} consent, which is not on record ({rule})"))
        }
    });
    let attempts = evaluation.attempts.iter().filter(|result| result.denial.is_some());
    // Reference: The number has reached a limit on call attempts, or its count is not known.
    let attempts = attempts.map(|result| reason!("attempt_limit").warning(result.to_string()));
    evaluation.state_rules.iter().flat_map(|result| result.findings.clone()).chain(consent).chain(attempts).collect()
}

fn verdict_byte(verdict: v1::PackedVerdict) -> u8 {
    u8::try_from(i32::from(verdict)).expect("a verdict fits in a byte")
}

fn packed_error(position: usize, error: NumberError) -> v1::PackedError {
    let position = u32::try_from(position).expect("limited by max_bulk_grpc");
    v1::PackedError { at: position, error: Some(response::invalid_number(error)) }
}
