//! `CheckService`, but for its streams.

use dnc_core::failure::{Invalid, MAX_ID_BYTES};
use dnc_core::number::PhoneNumber;
use dnc_proto::served::check_service_server::CheckService;
use dnc_proto::{PackedRequest, PreparedResponse, v1};
use tonic::{Request, Response, Status};

use super::single::SingleCheck;
use super::{bulk, named, packed, status, tenant};
use crate::api::state::State;
use crate::authentication::{self, Session};
use crate::caller::{self, Caller};
use crate::telemetry::{self, Api};

/// Checks over gRPC.
pub struct Service(pub State);

#[tonic::async_trait]
impl CheckService for Service {
    async fn check(&self, request: Request<v1::CheckRequest>) -> Result<Response<PreparedResponse>, Status> {
        let deadline = caller::deadline(request.metadata(), self.0.checks.deadline());
        let request_id = caller::grpc_request_id(request.metadata());
        let tenant = tenant(&self.0, request.metadata())?;
        let session = request.extensions().get::<Session>().cloned();
        let asked = SingleCheck::read(tenant, request_id, session.as_ref(), request.into_inner())
            .map_err(|why| status(&why))?;
        let answer = self.0.checks.one(&asked.caller, asked.number, deadline).await;
        Ok(named(answer.into_prepared(&asked.correlation_id), &asked.caller.request_id))
    }

    async fn bulk_check(
        &self,
        request: Request<v1::BulkCheckRequest>,
    ) -> Result<Response<v1::BulkCheckResponse>, Status> {
        let deadline = caller::deadline(request.metadata(), self.0.checks.deadline());
        let request_id = caller::grpc_request_id(request.metadata());
        let tenant = tenant(&self.0, request.metadata())?;
        let session = request.extensions().get::<Session>().cloned();
        let request = request.into_inner();
        within_limit(&self.0, "items", request.items.len())?;
        let caller = caller::asker(tenant, request.brand, request.campaign)
            .and_then(|asker| Caller::new(Api::Grpc, request_id, asker, request.call_id, request.checked_by))
            .map_err(|why| status(&why))?
            .of(session.as_ref());
        telemetry::bulk(request.items.len());
        authentication::spend_all(session.as_ref(), request.items.len());
        let numbers = request.items.iter().map(|item| PhoneNumber::parse(&item.phone_number)).collect();
        let judged = self.0.checks.many(&caller, &[], numbers, deadline, "bulk").await;
        let response = bulk::response(request.items, judged, request.shared_evidence);
        Ok(named(response, &caller.request_id))
    }

    async fn packed_check(&self, request: Request<PackedRequest>) -> Result<Response<v1::PackedCheckResponse>, Status> {
        let deadline = caller::deadline(request.metadata(), self.0.checks.deadline());
        let request_id = caller::grpc_request_id(request.metadata());
        let tenant = tenant(&self.0, request.metadata())?;
        let session = request.extensions().get::<Session>().cloned();
        let PackedRequest(request) = request.into_inner();
        let judged = packed::judge(&self.0, tenant, request_id, session.as_ref(), request, deadline).await;
        let (response, request_id) = judged?;
        Ok(named(response, &request_id))
    }
}

/// Whether a bulk has as many numbers as it may have.
#[allow(clippy::result_large_err)] // tonic's own error type.
pub(super) fn within_limit(state: &State, field: &'static str, count: usize) -> Result<(), Status> {
    let max = state.options.max_bulk_grpc;
    match count {
        1.. if count <= max => Ok(()),
        _ => Err(status(&Invalid::new(field, format!("a bulk has 1 to {max} numbers, this one {count}")))),
    }
}

/// The error of an item whose correlation id is too long to be given back.
pub(in crate::api::grpc) fn too_long() -> v1::ItemError {
    v1::ItemError { code: "too_long".into(), message: format!("correlation_id: longer than {MAX_ID_BYTES} bytes") }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use dnc_cluster::testing::{Fake, clear, listed, number};
    use tokio_util::sync::CancellationToken;
    use tonic::Code;

    use super::*;
    use crate::options::Options;

    fn service(fake: &Fake) -> Service {
        let options = Options { max_bulk_grpc: 5, ..Options::default() };
        Service(State::new(fake.shared(), Arc::new(options), CancellationToken::new()))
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
        let mut request = Request::new(ask("(201) 555-0100"));
        request.metadata_mut().insert("x-request-id", "r-1".parse().expect("ascii"));
        let response = service(&fake).check(request).await.expect("answers");
        assert_eq!(response.metadata().get("x-request-id").expect("named"), "r-1");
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
        let response = service(&fake).check(Request::new(ask("2015550100"))).await.expect("answers");
        let response = response.into_inner().into_message().expect("whole");
        assert_eq!(response.verdict(), v1::Verdict::Unknown);
        assert_eq!(response.unknown_cause(), v1::UnknownCause::Unavailable);
        assert!(!response.may_call);
    }

    #[tokio::test]
    async fn a_malformed_number_is_refused_and_not_repeated() {
        let refused = service(&Fake::founded()).check(Request::new(ask("0123456"))).await.expect_err("no number");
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
            let refused = service(&Fake::founded()).check(Request::new(request)).await.expect_err("too long");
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
        let response = service(&fake).bulk_check(Request::new(request)).await.expect("answers").into_inner();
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
            let refused = service(&Fake::founded()).bulk_check(Request::new(request)).await.expect_err("refused");
            assert_eq!(refused.code(), Code::InvalidArgument);
            assert!(refused.message().contains("1 to 5"), "{refused}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_callers_own_timeout_shortens_the_deadline() {
        let fake = Fake::founded();
        let mut request = Request::new(ask("2015550100"));
        request.set_timeout(Duration::from_millis(100));
        service(&fake).check(request).await.expect("answers");
        assert_eq!(fake.last_time(), Some(Duration::from_millis(90)));
        service(&fake).check(Request::new(ask("2015550100"))).await.expect("answers");
        assert_eq!(fake.last_time(), Some(Duration::from_secs(1)));
    }
}
