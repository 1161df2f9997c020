//! Tests of the REST API against an in-memory cluster: JSON field names and shapes, and the RFC 9457 problem for each
//! bad request.

mod browser;
mod catalog;
mod cluster;
mod document;
mod idempotency;
mod import;
mod scrub;
mod session;
mod suppression;
mod uploads;

use std::sync::Arc;

use axum::body::{Body, to_bytes};
use axum::http::{HeaderValue, Method, Request, Response, StatusCode};
use dnc_cluster::testing::{FakeCluster, WriteMode, clear_evaluation, listed_evaluation, number};
use dnc_proto::TENANT_KEY;
use dnc_transport::rest::App;
use serde_json::{Value, json};
use uuid::Uuid;

use crate::options::Options;
use crate::testing::{Oneshot, services};

fn app(fake: &FakeCluster) -> App {
    let options = Options { max_bulk_rest: 5, max_body_bytes: 2_000, ..Options::default() };
    let router = services(fake, options, None);
    router.rest(Arc::new(|| "dnc_up 1\n".into()))
}

async fn send(fake: &FakeCluster, request: Request<Body>) -> Response<Body> {
    app(fake).oneshot(request).await
}

async fn body(response: Response<Body>) -> Value {
    let bytes = to_bytes(response.into_body(), 4 << 20).await.expect("a body");
    serde_json::from_slice(&bytes).expect("JSON")
}

fn get(path: &str) -> Request<Body> {
    Request::get(path).body(Body::empty()).expect("a request")
}

fn delete(path: &str) -> Request<Body> {
    Request::delete(path).body(Body::empty()).expect("a request")
}

fn post(path: &str, content: &Value) -> Request<Body> {
    post_text(path, "application/json", content.to_string())
}

fn post_text(path: &str, media_type: &str, content: impl Into<Body>) -> Request<Body> {
    Request::post(path).header("content-type", media_type).body(content.into()).expect("a request")
}

/// Sends a request that must succeed with this status.
async fn expect_json(fake: &FakeCluster, request: Request<Body>, status: StatusCode) -> Value {
    let response = send(fake, request).await;
    assert_eq!(response.status(), status);
    assert_eq!(response.headers()["content-type"], "application/json");
    body(response).await
}

/// Sends a request that must fail with this status and a problem body with all required fields.
async fn expect_problem(fake: &FakeCluster, request: Request<Body>, status: StatusCode) -> Value {
    let response = send(fake, request).await;
    assert_eq!(response.status(), status);
    assert_eq!(response.headers()["content-type"], "application/problem+json");
    assert!(response.headers().contains_key("x-request-id"));
    let problem = body(response).await;
    assert_eq!(problem["status"], status.as_u16());
    for field in ["type", "title", "detail", "code", "request_id"] {
        assert!(problem[field].as_str().is_some_and(|text| !text.is_empty()), "{problem}");
    }
    problem
}

/// Validates `checked_at`, which differs between runs, and replaces it with a placeholder.
fn normalize(mut response: Value) -> Value {
    let checked_at = response["checked_at"].take();
    let checked_at: jiff::Timestamp = checked_at.as_str().expect("text").parse().expect("RFC 3339");
    assert!(checked_at.as_second() > 0);
    response["checked_at"] = json!("now");
    response
}

#[tokio::test]
async fn listed_number_json_shape() {
    let fake = FakeCluster::bootstrapped();
    fake.set_evaluation(number("2015550100"), listed_evaluation("federal"));
    let revision = dnc_cluster::Cluster::snapshot(&fake).view.revision;
    let expected = json!({
        "phone_number": "+12015550100",
        "verdict": "LISTED",
        "may_call": false,
        "on_dnc_list": true,
        "reasons": ["federal_dnc_registry"],
        "sources": ["federal"],
        "evidence": [{
            "registry": "federal",
            "listed": true,
            "version": 3,
            "list_date": "2026-11-09",
            "file": "2026-11-9_201_x.txt",
            "file_sha256": "07".repeat(32),
        }],
        "list_verdict": "LISTED",
        "revision": revision,
        "checked_at": "now",
        "call_id": "call-7",
    });
    // Calling hours depend on the time of day, and policy results on the version of the rules, so check only their
    // stable fields. `places` lists jurisdictions.
    let normalize = |mut body: Value| {
        let [hours, consent] =
            ["hours", "consent"].map(|name| body.as_object_mut().and_then(|fields| fields.remove(name)));
        let (hours, consent) = (hours.expect("hours"), consent.expect("consent"));
        assert_eq!([&hours["places"], &hours["time_zones"]], [&json!(["US-NJ"]), &json!(["America/New_York"])]);
        assert_eq!([&hours["mode"], &consent["required"], &consent["recorded"]], ["report", "written", "none"]);
        normalize(body)
    };
    let payload = json!({"phone_number": "(201) 555-0100", "call_id": "call-7", "checked_by": "me"});
    let by_body = expect_json(&fake, post("/api/v1/dnc/check", &payload), StatusCode::OK).await;
    assert_eq!(normalize(by_body), expected);
    for phone in ["2015550100", "+12015550100", "%2B12015550100"] {
        let path = format!("/api/v1/dnc/check/{phone}?call_id=call-7&checked_by=me");
        let by_path = expect_json(&fake, get(&path), StatusCode::OK).await;
        assert_eq!(normalize(by_path), expected, "{phone}");
    }
}

#[tokio::test]
async fn may_call_is_true_for_clear_and_false_for_unknown() {
    let fake = FakeCluster::bootstrapped();
    fake.set_evaluation(number("2015550101"), clear_evaluation("federal"));
    let clear = expect_json(&fake, get("/api/v1/dnc/check/2015550101"), StatusCode::OK).await;
    assert_eq!(clear["verdict"], "CLEAR");
    assert_eq!(clear["may_call"], true);
    assert_eq!(clear["on_dnc_list"], false);
    assert_eq!(clear["sources"], json!([]));
    assert_eq!(clear["evidence"][0]["listed"], false);
    assert!(clear.get("call_id").is_none() && clear.get("error").is_none());
    let unknown = expect_json(&fake, get("/api/v1/dnc/check/2015550102"), StatusCode::OK).await;
    assert_eq!(unknown["verdict"], "UNKNOWN");
    assert_eq!(unknown["unknown_cause"], "unavailable");
    assert_eq!(unknown["may_call"], false);
    assert_eq!(unknown["on_dnc_list"], true);
    assert_eq!(unknown["reasons"], json!(["unknown_unavailable"]));
}

#[tokio::test]
async fn omitting_reports_keeps_an_enforced_policy() {
    use dnc_core::catalog::tenant::{DEFAULT_TENANT_ID, SettingsPatch, TenantOptions};
    let (fake, mut options) = (FakeCluster::at_latest_level(), TenantOptions::default());
    options.policies.consent = dnc_core::policy::PolicyMode::Enforce;
    let patch = SettingsPatch { options: Some(options), ..SettingsPatch::new(DEFAULT_TENANT_ID, None) };
    fake.change(dnc_core::catalog::Change::PatchTenant(patch.into()));
    fake.set_evaluation(number("2015550101"), clear_evaluation("federal"));
    let mut request = get("/api/v1/dnc/check/2015550101");
    request.headers_mut().insert(dnc_proto::OMIT_KEY, "reports".parse().unwrap());
    let result = expect_json(&fake, request, StatusCode::OK).await;
    assert_eq!([&result["may_call"], &result["consent"]["allowed"]], [false; 2]);
    assert!(result.get("hours").is_none());
}

#[tokio::test]
async fn bulk_check_returns_ordered_results_and_totals() {
    let fake = FakeCluster::bootstrapped();
    fake.set_evaluation(number("2015550100"), listed_evaluation("federal"));
    fake.set_evaluation(number("2015550101"), clear_evaluation("federal"));
    let payload = json!({
        "phone_numbers": ["2015550101", "x1", "2015550100", "2015550100"],
        "call_id": "c",
    });
    let response = expect_json(&fake, post("/api/v1/dnc/check/bulk", &payload), StatusCode::OK).await;
    let results = response["results"].as_array().expect("a list");
    let verdicts: Vec<_> = results.iter().map(|r| r["verdict"].clone()).collect();
    assert_eq!(json!(verdicts), json!(["CLEAR", null, "LISTED", "LISTED"]));
    assert_eq!(results[1]["phone_number"], "x1");
    assert_eq!(results[1]["error"], "not a phone number: contains a letter");
    assert_eq!(results[1]["may_call"], false);
    assert_eq!(results[1]["on_dnc_list"], true);
    assert_eq!(results[1]["reasons"], json!(["invalid_number"]));
    let mut envelope = normalize(response);
    envelope["results"].take();
    let revision = envelope["revision"].clone();
    assert_eq!(
        envelope,
        json!({
            "results": null,
            "total_checked": 4,
            "total_on_list": 3,
            "total_unknown": 0,
            "total_errors": 1,
            "revision": revision,
            "checked_at": "now",
            "call_id": "c",
        })
    );
    assert_eq!(fake.checks().len(), 1);
}

#[tokio::test]
async fn malformed_number_is_rejected_without_echoing_it() {
    let fake = FakeCluster::bootstrapped();
    let status = StatusCode::BAD_REQUEST;
    let by_path = expect_problem(&fake, get("/api/v1/dnc/check/0123456"), status).await;
    let payload = json!({"phone_number": "0123456"});
    let by_body = expect_problem(&fake, post("/api/v1/dnc/check", &payload), status).await;
    for problem in [&by_path, &by_body] {
        assert_eq!(problem["type"], "urn:dnc:problem:invalid-number");
        assert!(!problem.to_string().contains("0123456"), "{problem}");
    }
    assert_eq!(by_body["errors"][0]["pointer"], "#/phone_number");
}

#[tokio::test]
async fn bad_requests_return_specific_problem_codes() {
    let fake = FakeCluster::bootstrapped();
    let check = "/api/v1/dnc/check";
    let bulk = "/api/v1/dnc/check/bulk";
    let json_type = "application/json";
    let long_id = "x".repeat(129);
    let number_type = json!({"phone_number": 2015550100u64});
    for (request, status, code) in [
        (post_text(check, json_type, "{"), 400, "malformed-request"),
        (post_text(check, json_type, "\u{1}"), 400, "malformed-request"),
        (post_text(check, json_type, vec![b'"', 0xff, b'"']), 400, "malformed-request"),
        (post_text(check, json_type, ""), 400, "malformed-request"),
        (post(check, &json!({})), 400, "malformed-request"),
        (post(check, &json!({"phone_number": "x", "y": 1})), 400, "malformed-request"),
        (post(check, &number_type), 400, "malformed-request"),
        (post_text(check, "text/plain", "{}"), 415, "wrong-media-type"),
        (Request::post(check).body(Body::from("{}")).expect("a request"), 415, "wrong-media-type"),
        (post(check, &json!({"phone_number": "1".repeat(3_000)})), 413, "body-too-large"),
        (post(check, &json!({"phone_number": "2015550100", "call_id": long_id})), 400, "invalid-request"),
        (post(bulk, &json!({"phone_numbers": []})), 400, "invalid-request"),
        (post(bulk, &json!({"phone_numbers": vec!["2015550100"; 6]})), 400, "invalid-request"),
        (get("/api/v1/dnc/check/%ff"), 400, "malformed-request"),
        (get("/api/v1/dnc/check/2015550100?colour=red"), 400, "malformed-request"),
        (get("/api/v1/dnc/nothing"), 404, "not-found"),
        (get("/console/nothing.js"), 404, "not-found"),
        (get(bulk), 405, "wrong-method"),
        (delete(check), 405, "wrong-method"),
        (get("/api/v1/dnc/suppression/2015550100"), 405, "wrong-method"),
    ] {
        let description = format!("{request:?}");
        let problem = expect_problem(&fake, request, StatusCode::from_u16(status).expect("a status")).await;
        let code = format!("urn:dnc:problem:{code}");
        assert_eq!(problem["type"], json!(code), "{description}: {problem}");
        assert!(!problem.to_string().contains("2015550100"), "{problem}");
    }
    assert!(fake.checks().is_empty());
}

#[tokio::test]
async fn errors_report_the_bulk_limit_and_allowed_methods() {
    let fake = FakeCluster::bootstrapped();
    let payload = json!({"phone_numbers": vec!["2015550100"; 6]});
    let request = post("/api/v1/dnc/check/bulk", &payload);
    let problem = expect_problem(&fake, request, StatusCode::BAD_REQUEST).await;
    assert_eq!(problem["errors"][0]["pointer"], "#/phone_numbers");
    assert!(problem["detail"].to_string().contains("1 to 5"), "{problem}");
    let response = send(&fake, delete("/api/v1/dnc/check")).await;
    assert_eq!(response.headers()["allow"], "POST");
}

#[tokio::test]
async fn an_opt_out_is_added_and_removed() {
    let fake = FakeCluster::bootstrapped();
    let id = Uuid::now_v7();
    for (path, request_id) in [("/api/v1/dnc/suppression", id.to_string()), ("/api/v1/dnc/internal", String::new())] {
        let payload = json!({
            "phone_number": "2015550100",
            "reason": "asked",
            "added_by": "agent",
            "origin": "company",
            "registry": "internal",
            "request_id": request_id,
        });
        let added = expect_json(&fake, post(path, &payload), StatusCode::CREATED).await;
        assert_eq!(added["phone_number"], "+12015550100");
        assert_eq!(added["registry"], "internal");
        assert_eq!(added["suppression_id"].as_str().map(str::len), Some(32));
    }
    let path = "/api/v1/dnc/internal/2015550100?reason=mistake&removed_by=agent";
    let removed = expect_json(&fake, delete(path), StatusCode::OK).await;
    assert_eq!(removed, json!({"removed": 2, "phone_number": "+12015550100", "registry": "internal"}));
    let problem = expect_problem(&fake, delete(path), StatusCode::NOT_FOUND).await;
    assert_eq!(problem["type"], "urn:dnc:problem:not-found");
}

#[tokio::test(start_paused = true)]
async fn invalid_or_failed_opt_out_returns_a_problem() {
    let fake = FakeCluster::bootstrapped();
    let payload =
        |registry: &str| json!({"phone_number": "2015550100", "reason": "r", "added_by": "a", "registry": registry});
    let path = "/api/v1/dnc/internal";
    expect_problem(&fake, post(path, &payload("nowhere")), StatusCode::NOT_FOUND).await;
    expect_problem(&fake, post(path, &payload("federal")), StatusCode::CONFLICT).await;
    let incomplete = json!({"phone_number": "2015550100", "reason": "r"});
    let problem = expect_problem(&fake, post(path, &incomplete), StatusCode::BAD_REQUEST).await;
    assert!(problem["detail"].to_string().contains("added_by"), "{problem}");
    let no_reason = delete("/api/v1/dnc/internal/2015550100");
    let problem = expect_problem(&fake, no_reason, StatusCode::BAD_REQUEST).await;
    assert_eq!(problem["errors"][0]["pointer"], "reason");
    let invalid_number = delete("/api/v1/dnc/internal/911?reason=r");
    expect_problem(&fake, invalid_number, StatusCode::BAD_REQUEST).await;
    fake.set_write_mode(WriteMode::Fail);
    let request = post(path, &payload("internal"));
    let problem = expect_problem(&fake, request, StatusCode::SERVICE_UNAVAILABLE).await;
    assert!(problem["detail"].to_string().contains("request_id"), "{problem}");
}

#[tokio::test]
async fn request_id_is_echoed_or_generated() {
    let fake = FakeCluster::bootstrapped();
    for (sent_id, is_echoed) in [("id-7", true), ("a b", false)] {
        let request = Request::builder()
            .method(Method::GET)
            .uri("/healthz")
            .header("x-request-id", sent_id)
            .body(Body::empty())
            .expect("a request");
        let response = send(&fake, request).await;
        let id = response.headers()["x-request-id"].to_str().expect("text");
        assert_eq!(id == sent_id, is_echoed);
        assert!(is_echoed || Uuid::parse_str(id).is_ok());
    }
}

#[tokio::test]
async fn serves_metrics_liveness_and_readiness() {
    let fake = FakeCluster::bootstrapped();
    for (path, expected) in [("/metrics", "dnc_up 1\n"), ("/healthz", "ok\n"), ("/readyz", "ready\n")] {
        let response = send(&fake, get(path)).await;
        assert_eq!(response.status(), StatusCode::OK, "{path}");
        let bytes = to_bytes(response.into_body(), 1_000).await.expect("a body");
        assert_eq!(bytes, expected, "{path}");
    }
    let empty = FakeCluster::empty();
    assert_eq!(send(&empty, get("/healthz")).await.status(), StatusCode::OK);
    expect_problem(&empty, get("/readyz"), StatusCode::SERVICE_UNAVAILABLE).await;
}

#[tokio::test]
async fn compliance_report_returns_and_validates_its_period() {
    let fake = FakeCluster::bootstrapped();
    let path = "/api/v1/dnc/reports/compliance";
    let report =
        expect_json(&fake, get(&format!("{path}?start_date=2026-11-01&end_date=2026-11-21")), StatusCode::OK).await;
    assert_eq!(report["period"], json!({"start_date": "2026-11-01", "end_date": "2026-11-21", "days": 21}));
    assert_eq!((&report["total_checks"], &report["hit_rate"]), (&json!(0), &Value::Null));
    assert_eq!(report["listed_by_reason"], json!({}));
    assert_eq!(report["list_ages"][0]["registry"], "federal");
    for (query, pointer) in [
        ("", "start_date"),
        ("?start_date=2026-11-01", "end_date"),
        ("?start_date=2026-11-31&end_date=2026-12-01", "start_date"),
        ("?start_date=2024-01-01&end_date=2026-12-01", "end_date"),
    ] {
        let problem = expect_problem(&fake, get(&format!("{path}{query}")), StatusCode::BAD_REQUEST).await;
        assert_eq!(problem["errors"][0]["pointer"], pointer, "{query}");
    }
    expect_problem(
        &FakeCluster::empty(),
        get(&format!("{path}?start_date=2026-11-01&end_date=2026-11-01")),
        StatusCode::SERVICE_UNAVAILABLE,
    )
    .await;
}

#[tokio::test]
async fn serves_stats_bloom_stats_and_cache_warming() {
    let fake = FakeCluster::bootstrapped();
    let stats = expect_json(&fake, get("/api/v1/dnc/stats?all_tenants=true"), StatusCode::OK).await;
    assert_eq!((&stats["total_numbers"], &stats["checks_today"]), (&json!(0), &json!(0)));
    assert_eq!(stats["lists"][0]["state"], "active");
    expect_problem(&fake, get("/api/v1/dnc/stats?all=1"), StatusCode::BAD_REQUEST).await;
    let filters = expect_json(&fake, get("/internal/dnc/bloom/stats"), StatusCode::OK).await;
    assert_eq!((&filters["nodes"], &filters["total"]["hits"]), (&json!([]), &json!(0)));
    let path = "/internal/dnc/cache/warm";
    let warmed = expect_json(&fake, post(path, &json!({"shards": [0, 15]})), StatusCode::OK).await;
    assert_eq!((&warmed["bytes"], &warmed["failed_nodes"]), (&json!(0), &json!(0)));
    let problem = expect_problem(&fake, post(path, &json!({"shards": [16]})), StatusCode::BAD_REQUEST).await;
    assert_eq!(problem["errors"][0]["pointer"], "#/shards");
}

#[tokio::test]
async fn overloaded_router_returns_retry_after_and_serves_probes() {
    let fake = FakeCluster::bootstrapped();
    let options = Options { max_in_flight: 1, ..Options::default() };
    let router = services(&fake, options, None);
    let app = router.rest(Arc::new(|| "dnc_up 1\n".into()));
    let first = app.clone().oneshot(get("/api/v1/dnc/registries")).await;
    assert_eq!(first.status(), StatusCode::OK);
    let rejected = app.clone().oneshot(get("/api/v1/dnc/registries")).await;
    assert_eq!(
        (rejected.status(), &rejected.headers()["retry-after"]),
        (StatusCode::TOO_MANY_REQUESTS, &"1".parse().expect("ascii"))
    );
    let probe = app.clone().oneshot(get("/healthz")).await;
    assert_eq!(probe.status(), StatusCode::OK);
    body(first).await;
    let next = app.oneshot(get("/api/v1/dnc/registries")).await;
    assert_eq!(next.status(), StatusCode::OK);
}

#[tokio::test]
async fn noisy_tenant_leaves_capacity_for_another() {
    let fake = FakeCluster::bootstrapped();
    let created = post("/api/v1/dnc/tenants", &json!({ "name": "noisy" }));
    expect_json(&fake, created, StatusCode::CREATED).await;
    let options = Options { max_in_flight: 4, ..Options::default() };
    let router = services(&fake, options, None);
    let app = router.rest(Arc::new(String::new));
    let get_settings = async |tenant: Option<&'static str>| {
        let mut request = get("/api/v1/dnc/settings");
        tenant.map(|name| request.headers_mut().insert(TENANT_KEY, HeaderValue::from_static(name)));
        app.clone().oneshot(request).await
    };
    let _held = [get_settings(Some("noisy")).await, get_settings(Some("noisy")).await];
    let rejected = get_settings(Some("noisy")).await;
    assert_eq!(rejected.status(), StatusCode::TOO_MANY_REQUESTS);
    assert!(rejected.headers().contains_key("retry-after"));
    assert_eq!(get_settings(None).await.status(), StatusCode::OK);
}

#[tokio::test]
async fn phone_number_in_a_field_name_is_not_echoed() {
    let fake = FakeCluster::bootstrapped();
    for name in ["2015550100", "+1 (201) 555-0100"] {
        let request = post("/api/v1/dnc/check", &json!({ name: 1, "phone_number": "2015550101" }));
        let problem = expect_problem(&fake, request, StatusCode::BAD_REQUEST).await;
        assert!(problem["detail"].to_string().contains("unknown field"), "{problem}");
        assert!(!problem.to_string().contains("0100"), "{problem}");
    }
    let long = "x".repeat(1_500);
    let request = post("/api/v1/dnc/check", &json!({ long: 1, "phone_number": "2015550101" }));
    let problem = expect_problem(&fake, request, StatusCode::BAD_REQUEST).await;
    assert!(problem["detail"].as_str().expect("text").len() < 400, "{problem}");
}

#[tokio::test]
async fn rule_returns_examples_and_must_match_some_number() {
    let fake = FakeCluster::bootstrapped();
    let path = "/api/v1/dnc/suppression/rules";
    let rule = |kind: &str, pattern: &str| post(path, &json!({"type": kind, "pattern": pattern}));
    let added = expect_json(&fake, rule("regex", "^\\+1212555"), StatusCode::CREATED).await;
    assert_eq!(added["examples"], json!(["+12125550100", "+12125550101"]));
    for (kind, pattern) in [("regex", "^212555"), ("regex", "212-555-[0-9]{4}"), ("prefix", "212011")] {
        let problem = expect_problem(&fake, rule(kind, pattern), StatusCode::BAD_REQUEST).await;
        assert_eq!(problem["errors"][0]["pointer"], "#/pattern", "{problem}");
    }
}

#[tokio::test]
async fn unsupported_methods_are_rejected_and_head_works_like_get() {
    let fake = FakeCluster::bootstrapped();
    for method in ["OPTIONS", "TRACE", "PATCH", "QUERY"] {
        let request = Request::builder().method(method).uri("/api/v1/dnc/registries").body(Body::empty());
        let request = request.expect("a request");
        let response = send(&fake, request).await;
        assert_eq!(response.status(), StatusCode::METHOD_NOT_ALLOWED, "{method}");
        assert_eq!(response.headers()["allow"], "GET,HEAD,POST", "{method}");
        assert_eq!(body(response).await["code"], "wrong-method", "{method}");
    }
    let head = |path: &str| Request::head(path).body(Body::empty()).expect("a request");
    let response = send(&fake, head("/api/v1/dnc/registries")).await;
    assert_eq!(response.status(), StatusCode::OK);
    assert_eq!(send(&fake, head("/api/v1/dnc/nothing")).await.status(), StatusCode::NOT_FOUND);
}

#[tokio::test]
async fn problem_contains_the_request_id() {
    let fake = FakeCluster::bootstrapped();
    let mut request = get("/api/v1/dnc/nothing");
    request.headers_mut().insert("x-request-id", "id-7".parse().expect("a header"));
    let problem = expect_problem(&fake, request, StatusCode::NOT_FOUND).await;
    assert_eq!(problem["request_id"], "id-7");
    assert_eq!(problem["code"], "not-found");
}
