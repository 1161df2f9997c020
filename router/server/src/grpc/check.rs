//! The unary gRPC checks. The general server and the shortcut both call the functions here.

use dnc_core::failure::{Invalid, MAX_ID_BYTES};
use dnc_core::number::PhoneNumber;
use dnc_pipeline::{CallDetails, GateDecision, Rejection, RequestContext, Ticket};
use dnc_proto::served::check_service_server::CheckService;
use dnc_proto::{PackedRequest, PreparedResponse, v1};
use dnc_read::answer;
use tonic::{Request, Response, Status};

use super::{admitted, bulk, packed, status};

/// `CheckService`, except for its stream.
pub struct Service;

#[tonic::async_trait]
impl CheckService for Service {
    async fn check(&self, request: Request<v1::CheckRequest>) -> Result<Response<PreparedResponse>, Status> {
        let (ticket, request) = admitted(request);
        respond(single(&ticket, request).await)
    }

    async fn bulk_check(
        &self,
        request: Request<v1::BulkCheckRequest>,
    ) -> Result<Response<v1::BulkCheckResponse>, Status> {
        let (ticket, request) = admitted(request);
        respond(bulk::check(&ticket, request).await)
    }

    async fn packed_check(&self, request: Request<PackedRequest>) -> Result<Response<v1::PackedCheckResponse>, Status> {
        let (ticket, PackedRequest(request)) = admitted(request);
        respond(packed::check(&ticket, request).await)
    }
}

/// `Check`.
pub async fn single(ticket: &Ticket, request: v1::CheckRequest) -> Result<PreparedResponse, Rejection> {
    let (context, number, correlation_id) = parse(ticket, request)?;
    Ok(context.check(number).await?.into_prepared(&correlation_id))
}

/// `Gate`: the decision, and the correlation id for the response.
pub async fn gate(ticket: &Ticket, request: v1::CheckRequest) -> Result<(GateDecision, String), Rejection> {
    let (context, number, correlation_id) = parse(ticket, request)?;
    Ok((context.gate(number).await?, correlation_id))
}

/// The context, the number and the correlation id.
fn parse(ticket: &Ticket, request: v1::CheckRequest) -> Result<(RequestContext, PhoneNumber, String), Rejection> {
    let v1::CheckRequest { phone_number, correlation_id, call_id, checked_by, brand, campaign, options } = request;
    let context =
        ticket.context(CallDetails { call_id, checked_by, brand, campaign, options, ..CallDetails::default() })?;
    Invalid::limit("correlation_id", &correlation_id, MAX_ID_BYTES)?;
    let number = PhoneNumber::parse(&phone_number)
        .map_err(|error| Invalid::new("phone_number", answer::invalid_number(error).message))?;
    Ok((context, number, correlation_id))
}

#[allow(clippy::result_large_err)] // tonic's own error type.
fn respond<T>(result: Result<T, Rejection>) -> Result<Response<T>, Status> {
    result.map(Response::new).map_err(|why| status(&why))
}

/// The error of an item whose correlation id is too long to be given back.
pub(in crate::grpc) fn too_long() -> v1::ItemError {
    v1::ItemError { code: "too_long".into(), message: format!("correlation_id: longer than {MAX_ID_BYTES} bytes") }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use dnc_cluster::testing::{Fake, clear, listed, number};
    use dnc_pipeline::Api;
    use tonic::Code;

    use super::*;
    use crate::testing::{request_with, ticket};
    use dnc_pipeline::Limits;
    use dnc_pipeline::testing::limits;

    fn admit<M>(fake: &Fake, message: M) -> Request<M> {
        request_with(ticket(fake, Limits { max_bulk_grpc: 5, ..limits() }, Api::Grpc, None), message)
    }

    fn ask(phone_number: &str) -> v1::CheckRequest {
        v1::CheckRequest {
            phone_number: phone_number.into(),
            correlation_id: "c".into(),
            ..v1::CheckRequest::default()
        }
    }

    fn items(numbers: &[&str]) -> v1::BulkCheckRequest {
        v1::BulkCheckRequest {
            items: numbers
                .iter()
                .zip(0..)
                .map(|(phone_number, at)| v1::BulkItem {
                    phone_number: (*phone_number).into(),
                    correlation_id: format!("c{at}"),
                })
                .collect(),
            ..v1::BulkCheckRequest::default()
        }
    }

    #[tokio::test]
    async fn a_listed_number_comes_back_with_reason_evidence_and_ids() {
        let fake = Fake::founded();
        fake.judge(number("2015550100"), listed("federal"));
        let response = Service.check(admit(&fake, ask("(201) 555-0100"))).await.expect("answers");
        let response = response.into_inner().into_message().expect("whole");
        assert_eq!(response.phone_number, "+12015550100");
        assert_eq!(response.verdict(), v1::Verdict::Listed);
        assert!(!response.may_call);
        assert_eq!(response.reasons, [v1::Reason::FederalDncRegistry as i32]);
        assert_eq!(response.evidence[0].registry, "federal");
        assert_eq!(response.evidence[0].file_sha256, "07".repeat(32));
        assert_eq!(response.correlation_id, "c");
        assert!(response.checked_at.is_some());
    }

    #[tokio::test]
    async fn what_cannot_be_known_is_an_answer_and_not_an_error() {
        let fake = Fake::founded();
        let response = Service.check(admit(&fake, ask("2015550100"))).await.expect("answers");
        let response = response.into_inner().into_message().expect("whole");
        assert_eq!(response.verdict(), v1::Verdict::Unknown);
        assert_eq!(response.unknown_cause(), v1::UnknownCause::Unavailable);
        assert!(!response.may_call);
    }

    #[tokio::test]
    async fn a_malformed_number_is_refused_and_not_repeated() {
        let refused = Service.check(admit(&Fake::founded(), ask("0123456"))).await.expect_err("no number");
        assert_eq!(refused.code(), Code::InvalidArgument);
        assert!(!refused.message().contains("0123456"), "{refused}");
    }

    #[tokio::test]
    async fn ids_that_are_too_long_are_refused_by_name() {
        let long = "x".repeat(MAX_ID_BYTES + 1);
        for (field, request) in [
            ("call_id", v1::CheckRequest { call_id: long.clone(), ..ask("2015550100") }),
            ("checked_by", v1::CheckRequest { checked_by: long.clone(), ..ask("2015550100") }),
            ("correlation_id", v1::CheckRequest { correlation_id: long.clone(), ..ask("2015550100") }),
        ] {
            let refused = Service.check(admit(&Fake::founded(), request)).await.expect_err("too long");
            assert_eq!(refused.code(), Code::InvalidArgument);
            assert!(refused.message().starts_with(field), "{refused}");
        }
    }

    #[tokio::test]
    async fn a_bulk_keeps_order_ids_and_errors_by_position() {
        let fake = Fake::founded();
        fake.judge(number("2015550100"), listed("federal"));
        fake.judge(number("2015550101"), clear("federal"));
        let mut request = items(&["2015550101", "x", "2015550100", "2015550100"]);
        request.items[0].correlation_id = "x".repeat(MAX_ID_BYTES + 1);
        let response = Service.bulk_check(admit(&fake, request)).await.expect("answers").into_inner();
        let shapes: Vec<_> = response
            .results
            .iter()
            .map(|r| {
                let code = r.error.as_ref().map_or("", |e| e.code.as_str());
                (r.correlation_id.as_str(), r.verdict(), code)
            })
            .collect();
        assert_eq!(
            shapes,
            [
                ("", v1::Verdict::Unspecified, "too_long"),
                ("c1", v1::Verdict::Unspecified, "invalid_number"),
                ("c2", v1::Verdict::Listed, ""),
                ("c3", v1::Verdict::Listed, ""),
            ]
        );
        let totals = (response.total_checked, response.total_on_list, response.total_unknown, response.total_errors);
        assert_eq!(totals, (4, 4, 0, 2));
        assert!(response.results.iter().all(|r| !r.may_call));
        assert!(response.results.iter().all(|r| r.revision == response.revision));
    }

    #[tokio::test]
    async fn an_empty_bulk_and_one_too_large_are_refused_with_the_limit() {
        for request in [items(&[]), items(&["2015550100"; 6])] {
            let refused = Service.bulk_check(admit(&Fake::founded(), request)).await.expect_err("refused");
            assert_eq!(refused.code(), Code::InvalidArgument);
            assert!(refused.message().contains("1 to 5"), "{refused}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_callers_own_timeout_shortens_the_deadline() {
        let fake = Fake::founded();
        let ticket = ticket(&fake, limits(), Api::Grpc, Some(Duration::from_millis(100)));
        Service.check(request_with(ticket, ask("2015550100"))).await.expect("answers");
        assert_eq!(fake.last_time(), Some(Duration::from_millis(90)));
        Service.check(admit(&fake, ask("2015550100"))).await.expect("answers");
        assert_eq!(fake.last_time(), Some(Duration::from_secs(1)));
    }
}
