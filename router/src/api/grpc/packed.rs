//! The answer to `PackedCheck`: a byte for each number, and each answer that numbers share once.

use std::collections::HashMap;

use dnc_core::number::NumberError;
use dnc_pipeline::{CallDetails, PackedResult, Rejection, RequestContext, Ticket};
use dnc_proto::v1;
use dnc_read::answer;

/// `PackedCheck`.
pub async fn check(ticket: &Ticket, request: v1::PackedCheckRequest) -> Result<v1::PackedCheckResponse, Rejection> {
    let v1::PackedCheckRequest { numbers, call_id, checked_by, brand, campaign, options, call_later, with_hours } =
        request;
    let context =
        ticket.context(CallDetails { call_id, checked_by, brand, campaign, options, call_later, with_hours })?;
    Ok(response(&context, numbers.len(), &context.check_packed("numbers", &numbers).await?))
}

/// The answer to so many numbers.
pub fn response(context: &RequestContext, numbers: usize, judged: &PackedResult) -> v1::PackedCheckResponse {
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

#[cfg(test)]
mod tests {
    use dnc_cluster::testing::{Fake, clear, listed};
    use dnc_core::number::PhoneNumber;
    use dnc_core::verdict::{Cause, Judgement, Verdict};
    use dnc_pipeline::Api;
    use dnc_proto::PackedRequest;
    use dnc_proto::served::check_service_server::CheckService;
    use proptest::prelude::*;
    use tonic::{Code, Request};

    use super::*;
    use crate::api::grpc::check::Service;
    use crate::options::Options;
    use crate::testing::{request_with, ticket};

    fn admit<M>(fake: &Fake, message: M) -> Request<M> {
        request_with(ticket(fake, Options { max_bulk_grpc: 50, ..Options::default() }, Api::Grpc, None), message)
    }

    fn ask(numbers: &[u64]) -> PackedRequest {
        PackedRequest(v1::PackedCheckRequest { numbers: numbers.to_vec(), ..v1::PackedCheckRequest::default() })
    }

    fn stale() -> Judgement {
        Judgement { verdict: Verdict::Unknown(Cause::Stale), ..clear("federal") }
    }

    /// What the bulk says of one number, without what belongs to the request.
    fn bare(response: &v1::CheckResponse) -> v1::CheckResponse {
        v1::CheckResponse {
            phone_number: String::new(),
            revision: 0,
            checked_at: None,
            correlation_id: String::new(),
            shared_hours: None,
            shared_consent: None,
            ..response.clone()
        }
    }

    proptest! {
        #[test]
        fn packed_answers_are_those_of_the_bulk(
            asked in proptest::collection::vec(
                prop_oneof![12_015_550_000..12_015_550_012u64, 0..9_999_999_999_999_999u64, Just(12_010_000_000)], 1..50),
            known in proptest::collection::vec(0..5usize, 12),
            lost in proptest::bool::weighted(0.1),
        ) {
            let fake = Fake::founded();
            for (line, judgement) in (12_015_550_000..).zip(known) {
                let number = PhoneNumber::from_u64(line).expect("a number");
                match judgement {
                    0 => {}
                    1 => fake.judge(number, clear("federal")),
                    2 => fake.judge(number, listed("federal")),
                    3 => fake.judge(number, listed("state")),
                    _ => fake.judge(number, stale()),
                }
            }
            if lost {
                fake.lose_judgements();
            }
            let items = asked.iter().map(|digits| v1::BulkItem { phone_number: format!("+{digits}"), ..v1::BulkItem::default() });
            let bulk = v1::BulkCheckRequest { items: items.collect(), ..v1::BulkCheckRequest::default() };
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
            let (packed, bulk) = runtime.block_on(async {
                let packed = Service.packed_check(admit(&fake, ask(&asked))).await.expect("answers").into_inner();
                (packed, Service.bulk_check(admit(&fake, bulk)).await.expect("answers").into_inner())
            });
            prop_assert_eq!(packed.verdicts.len(), asked.len());
            prop_assert!(packed.answer.is_empty() || packed.answer.len() == asked.len());
            prop_assert_eq!(packed.revision, bulk.revision);
            for (at, expected) in bulk.results.iter().enumerate() {
                prop_assert_eq!(packed.result(at), Some(bare(expected)));
            }
        }
    }

    #[tokio::test]
    async fn numbers_that_share_their_answers_name_none() {
        let fake = Fake::founded();
        let response =
            Service.packed_check(admit(&fake, ask(&[12_015_550_100, 5]))).await.expect("answers").into_inner();
        assert_eq!((response.verdicts, response.answer.len(), response.answers.len()), (vec![5, 6], 0, 1));
        assert_eq!(response.errors[0].at, 1);
    }

    #[tokio::test]
    async fn limits_are_those_of_the_bulk() {
        for request in [ask(&[]), ask(&[12_015_550_100; 51])] {
            let refused = Service.packed_check(admit(&Fake::founded(), request)).await.expect_err("refused");
            assert_eq!(refused.code(), Code::InvalidArgument);
            assert!(refused.message().contains("numbers: a bulk check must have 1 to 50"), "{refused}");
        }
        let mut request = ask(&[12_015_550_100]);
        request.0.call_id = "x".repeat(dnc_core::failure::MAX_ID_BYTES + 1);
        let refused = Service.packed_check(admit(&Fake::founded(), request)).await.expect_err("too long");
        assert!(refused.message().starts_with("call_id"), "{refused}");
    }
}
