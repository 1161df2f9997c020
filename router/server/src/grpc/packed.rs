//! The answer to `PackedCheck`: a byte for each number, and each answer that numbers share once.

use dnc_pipeline::{CallDetails, Rejection, Ticket};
use dnc_proto::v1;

/// `PackedCheck`.
pub async fn check(ticket: &Ticket, request: v1::PackedCheckRequest) -> Result<v1::PackedCheckResponse, Rejection> {
    let v1::PackedCheckRequest { numbers, call_id, checked_by, brand, campaign, options, call_later, with_hours } =
        request;
    let context =
        ticket.context(CallDetails { call_id, checked_by, brand, campaign, options, call_later, with_hours })?;
    Ok(dnc_pipeline::packed_response(&context, numbers.len(), &context.check_packed("numbers", &numbers).await?))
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
    use crate::grpc::check::Service;
    use crate::testing::{request_with, ticket};
    use dnc_pipeline::Limits;
    use dnc_pipeline::testing::limits;

    fn admit<M>(fake: &Fake, message: M) -> Request<M> {
        request_with(ticket(fake, Limits { max_bulk_grpc: 50, ..limits() }, Api::Grpc, None), message)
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
