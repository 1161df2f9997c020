//! The packed form of check results: a verdict byte for each number, and each distinct result once.
//!
//! In the protobuf message, `answers` holds the distinct results, and `answer` holds each number's index into them.

use std::collections::HashMap;

use dnc_core::number::NumberError;
use dnc_proto::v1;
use dnc_read::response;

use crate::{PackedResult, RequestContext};

/// Builds the response to a packed check of `count` inputs, including the invalid ones.
pub fn packed_response(context: &RequestContext, count: usize, result: &PackedResult) -> v1::PackedCheckResponse {
    let distinct = result.evaluations.distinct();
    let verdicts: Vec<u8> = distinct.iter().map(|result| verdict_byte(result.as_proto().verdict())).collect();
    let mut response = v1::PackedCheckResponse {
        verdicts: Vec::with_capacity(count),
        answers: distinct.iter().map(|result| result.as_proto().clone()).collect(),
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
    let by_verdict: HashMap<u8, usize> = verdicts.iter().copied().zip(0..).collect();
    let needs_indices = by_verdict.len() < distinct.len();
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
            response.answer.push(result_index.unwrap_or_default() as u32);
        }
    }
    response
}

fn verdict_byte(verdict: v1::PackedVerdict) -> u8 {
    u8::try_from(i32::from(verdict)).expect("a verdict fits in a byte")
}

fn packed_error(position: usize, error: NumberError) -> v1::PackedError {
    let position = u32::try_from(position).expect("limited by max_bulk_grpc");
    v1::PackedError { at: position, error: Some(response::invalid_number(error)) }
}
