//! The packed form of results: a byte for each number, and each distinct result once.

use std::collections::HashMap;

use dnc_core::number::NumberError;
use dnc_proto::v1;
use dnc_read::answer;

use crate::{PackedResult, RequestContext};

/// The answer to so many numbers.
pub fn packed_response(context: &RequestContext, numbers: usize, judged: &PackedResult) -> v1::PackedCheckResponse {
    let distinct = judged.judgements.distinct();
    let verdicts: Vec<u8> = distinct.iter().map(|judged| byte(judged.told().verdict())).collect();
    let mut response = v1::PackedCheckResponse {
        verdicts: Vec::with_capacity(numbers),
        answers: distinct.iter().map(|judged| judged.told().clone()).collect(),
        errors: judged.errors.iter().map(|(at, error)| invalid(*at, *error)).collect(),
        revision: judged.revision,
        tenant: context.tenant_name().into(),
        checked_at: Some(answer::moment(judged.checked_at)),
        ..v1::PackedCheckResponse::default()
    };
    if context.with_hours() {
        let policies = judged.judgements.policies();
        response.hours = policies.hours.iter().map(|hours| hours.message().clone()).collect();
        let (mut indexes, mut errors) =
            (policies.hours_index.iter(), judged.errors.iter().map(|(at, _)| *at).peekable());
        let index = |at| if errors.next_if_eq(&at).is_some() { Some(0) } else { indexes.next().copied() };
        response.hours_index = (0..numbers).map_while(index).collect();
    }
    // Where one verdict has several answers, each number names its own.
    let by_verdict: HashMap<u8, usize> = verdicts.iter().copied().zip(0..).collect();
    let named = by_verdict.len() < distinct.len();
    let mut places = judged.judgements.places();
    if judged.errors.is_empty() && !named {
        response.verdicts.extend(places.map(|place| verdicts[place]));
        return response;
    }
    let mut errors = judged.errors.iter().map(|(at, _)| *at).peekable();
    for at in 0..numbers {
        let place = match errors.next_if_eq(&at) {
            Some(_) => None,
            None => Some(places.next().expect("every valid number is judged")),
        };
        response.verdicts.push(place.map_or_else(|| byte(v1::PackedVerdict::Invalid), |place| verdicts[place]));
        if named {
            response.answer.push(place.unwrap_or_default() as u32);
        }
    }
    response
}

fn byte(verdict: v1::PackedVerdict) -> u8 {
    u8::try_from(i32::from(verdict)).expect("they are few")
}

fn invalid(at: usize, error: NumberError) -> v1::PackedError {
    let at = u32::try_from(at).expect("limited by max_bulk_grpc");
    v1::PackedError { at, error: Some(answer::invalid_number(error)) }
}
