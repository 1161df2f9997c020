//! Sends well-formed and malformed single-number requests and records their outcomes, for the test that phone numbers
//! do not leak into logs or errors. In the API, `ground` is an exemption's legal basis.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::Result;
use dnc_core::number::PhoneNumber;
use dnc_proto::v1;
use dnc_proto::v1::check_service_client::CheckServiceClient;
use dnc_proto::v1::exemption_service_client::ExemptionServiceClient;
use dnc_proto::v1::suppression_service_client::SuppressionServiceClient;
use dnc_tests::grpc::RouterClient;
use dnc_tests::{http, numbers};
use serde_json::json;
use tonic::transport::Channel;
use tonic::{Request, Status};

use super::canaries::{malformed, url_encode, well_formed};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Clone, Copy)]
pub struct RouterAddrs {
    pub grpc: SocketAddr,
    pub rest: SocketAddr,
}

/// An error that an endpoint returned for a request about `number`.
#[derive(Debug)]
pub struct Rejection {
    pub endpoint: &'static str,
    pub number: PhoneNumber,
    pub text: String,
}

/// The successes and errors that clients received.
#[derive(Default)]
pub struct Outcomes {
    /// The count of successful requests per endpoint.
    pub successes: BTreeMap<&'static str, usize>,
    pub errors: Vec<Rejection>,
}

// === impl Outcomes ===

impl Outcomes {
    pub fn merge(&mut self, other: Outcomes) {
        other.successes.into_iter().for_each(|(endpoint, count)| *self.successes.entry(endpoint).or_default() += count);
        self.errors.extend(other.errors);
    }

    /// Records the outcome of a request about `number`, and returns the response if it succeeded.
    pub fn record<T>(&mut self, endpoint: &'static str, number: PhoneNumber, response: Result<T, Status>) -> Option<T> {
        let successes = self.successes.entry(endpoint).or_default();
        match response {
            Ok(response) => {
                *successes += 1;
                Some(response)
            }
            Err(status) => {
                self.errors.push(Rejection { endpoint, number, text: status.message().to_owned() });
                None
            }
        }
    }

    /// Sends a REST request and records its outcome. `endpoint` must start with the HTTP method.
    pub async fn send_rest(
        &mut self,
        endpoint: &'static str,
        number: PhoneNumber,
        (router, path): (SocketAddr, &str),
        headers: &[(&str, &str)],
        body: String,
    ) -> Result<()> {
        let method = endpoint.split(' ').next().unwrap_or_default();
        let lacks_content_type = headers.iter().all(|(name, _)| *name != "content-type");
        let json: &[(&str, &str)] = if lacks_content_type { &[("content-type", "application/json")] } else { &[] };
        let headers = [json, headers].concat();
        let response = http::send(router, method, path, &headers, body).await?;
        let response = if response.status < 400 { Ok(()) } else { Err(Status::unknown(response.text())) };
        self.record(endpoint, number, response);
        Ok(())
    }
}

/// Builds a gRPC request that also has the number `text` as its request ID, if that is a valid header value.
pub fn request_with_id<T>(message: T, text: &str) -> Request<T> {
    let mut request = Request::new(message);
    request.set_timeout(REQUEST_TIMEOUT);
    if let Ok(id) = text.parse() {
        request.metadata_mut().insert("x-request-id", id);
    }
    request
}

/// Sends every single-number request for each of `numbers`, alternating between well-formed and malformed input.
/// Increments `done` after each number.
pub async fn send_each(router: RouterAddrs, numbers: Vec<PhoneNumber>, done: Arc<AtomicUsize>) -> Result<Outcomes> {
    let mut outcomes = Outcomes::default();
    let channel = RouterClient::connect(router.grpc).await?.channel();
    for (index, number) in numbers.into_iter().enumerate() {
        let text = if index % 2 == 0 { well_formed(number, index / 2) } else { malformed(number, index / 2) };
        send_checks(&mut outcomes, &channel, number, &text).await;
        send_opt_outs(&mut outcomes, &channel, number, &text).await;
        send_exemptions(&mut outcomes, &channel, number, &text).await;
        send_rest_requests(&mut outcomes, router.rest, number, &text).await?;
        done.fetch_add(1, Ordering::Relaxed);
    }
    Ok(outcomes)
}

async fn send_checks(outcomes: &mut Outcomes, channel: &Channel, number: PhoneNumber, text: &str) {
    let mut client = CheckServiceClient::new(channel.clone());
    let request = v1::CheckRequest {
        phone_number: text.into(),
        call_id: text.into(),
        checked_by: text.into(),
        correlation_id: text.into(),
        ..v1::CheckRequest::default()
    };
    outcomes.record("Check", number, client.check(request_with_id(request.clone(), text)).await);
    // This request is so large that it is rejected before it is decoded.
    let oversized = v1::CheckRequest { campaign: format!("{text}{}", " ".repeat(20_000)), ..request };
    outcomes.record("Check", number, client.check(request_with_id(oversized, text)).await);
}

async fn send_opt_outs(outcomes: &mut Outcomes, channel: &Channel, number: PhoneNumber, text: &str) {
    let mut client = SuppressionServiceClient::new(channel.clone());
    let addition = v1::AddSuppressionRequest {
        phone_number: text.into(),
        reason: format!("asked at {text}"),
        added_by: text.into(),
        source: text.into(),
        consumer_name: text.into(),
        notes: text.into(),
        metadata: [(text.to_owned(), text.to_owned())].into(),
        ..v1::AddSuppressionRequest::default()
    };
    outcomes.record("AddSuppression", number, client.add_suppression(request_with_id(addition.clone(), text)).await);
    for registry in ["federal", "nowhere"] {
        let misdirected = v1::AddSuppressionRequest { registry: registry.into(), ..addition.clone() };
        outcomes.record("AddSuppression", number, client.add_suppression(request_with_id(misdirected, text)).await);
    }
    let verification = v1::VerifySuppressionRequest { phone_number: text.into(), ..Default::default() };
    outcomes.record("VerifySuppression", number, client.verify_suppression(request_with_id(verification, text)).await);
    let by_number = v1::SearchSuppressionsRequest { number: text.into(), ..Default::default() };
    let by_author = v1::SearchSuppressionsRequest { added_by: text.into(), ..Default::default() };
    for search in [by_number, by_author] {
        outcomes.record("SearchSuppressions", number, client.search_suppressions(request_with_id(search, text)).await);
    }
    let removal = v1::RemoveSuppressionRequest {
        phone_number: text.into(),
        reason: format!("{text} changed their mind"),
        removed_by: text.into(),
        ..v1::RemoveSuppressionRequest::default()
    };
    outcomes.record("RemoveSuppression", number, client.remove_suppression(request_with_id(removal, text)).await);
    let erasure = v1::EraseNumberRequest { phone_number: text.into(), dry_run: false };
    outcomes.record("EraseNumber", number, client.erase_number(request_with_id(erasure, text)).await);
}

async fn send_exemptions(outcomes: &mut Outcomes, channel: &Channel, number: PhoneNumber, text: &str) {
    let mut client = ExemptionServiceClient::new(channel.clone());
    let grant = v1::GrantExemptionRequest {
        phone_number: text.into(),
        ground: "consent".into(),
        since: numbers::today().to_string(),
        proof: text.into(),
        notes: text.into(),
        granted_by: text.into(),
        force: true,
        ..v1::GrantExemptionRequest::default()
    };
    // This grant is rejected, because `since` is not a date.
    let invalid_grant = v1::GrantExemptionRequest { force: false, since: text.into(), ..grant.clone() };
    for grant in [grant, invalid_grant] {
        outcomes.record("GrantExemption", number, client.grant_exemption(request_with_id(grant, text)).await);
    }
    let request = v1::ListExemptionsRequest { phone_number: text.into() };
    outcomes.record("ListExemptions", number, client.list_exemptions(request_with_id(request, text)).await);
    let search = v1::SearchExemptionsRequest { number: text.into(), ..Default::default() };
    outcomes.record("SearchExemptions", number, client.search_exemptions(request_with_id(search, text)).await);
    let revocation = v1::RevokeExemptionRequest {
        phone_number: text.into(),
        reason: format!("{text} took it back"),
        revoked_by: text.into(),
        ..v1::RevokeExemptionRequest::default()
    };
    outcomes.record("RevokeExemption", number, client.revoke_exemption(request_with_id(revocation, text)).await);
}

async fn send_rest_requests(
    outcomes: &mut Outcomes,
    router: SocketAddr,
    number: PhoneNumber,
    text: &str,
) -> Result<()> {
    let escaped = url_encode(text);
    let id_header = [("x-request-id", text)];
    let id_header = if text.bytes().all(|byte| byte.is_ascii_graphic()) { &id_header[..] } else { &[] };
    let by_path = format!("/api/v1/dnc/check/{escaped}?call_id={escaped}&checked_by={escaped}");
    outcomes.send_rest("GET check", number, (router, &by_path), id_header, String::new()).await?;
    let request = json!({ "phone_number": text }).to_string();
    outcomes.send_rest("POST check", number, (router, "/api/v1/dnc/check"), id_header, request.clone()).await?;
    // A truncated body, and then an unknown parameter, path and tenant.
    let truncated = request[..request.len() - 1].to_owned();
    outcomes.send_rest("POST check", number, (router, "/api/v1/dnc/check"), id_header, truncated).await?;
    let unknown = format!("/api/v1/dnc/check/{escaped}?{escaped}={escaped}");
    outcomes.send_rest("GET check", number, (router, &unknown), id_header, String::new()).await?;
    outcomes
        .send_rest("GET check", number, (router, &format!("/api/v1/dnc/{escaped}")), id_header, String::new())
        .await?;
    let tenant = [("x-dnc-tenant", &number.to_string()[1..])];
    outcomes.send_rest("POST check", number, (router, "/api/v1/dnc/check"), &tenant, request).await?;

    let opt_out = json!({ "phone_number": text, "reason": text, "added_by": text }).to_string();
    outcomes.send_rest("POST suppression", number, (router, "/api/v1/dnc/suppression"), id_header, opt_out).await?;
    let entries = format!("/api/v1/dnc/suppression?number={escaped}");
    outcomes.send_rest("GET suppression", number, (router, &entries), id_header, String::new()).await?;
    let entry = format!("/api/v1/dnc/suppression/{escaped}?reason={escaped}&removed_by={escaped}");
    outcomes.send_rest("DELETE suppression", number, (router, &entry), id_header, String::new()).await
}
