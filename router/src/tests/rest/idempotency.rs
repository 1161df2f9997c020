//! Writes that are retried with an `Idempotency-Key`.

use axum::body::Body;
use axum::http::{Request, StatusCode};
use dnc_cluster::testing::FakeCluster;
use serde_json::json;
use uuid::Uuid;

use super::{delete, expect_json, expect_problem, post};

#[tokio::test]
async fn retry_with_the_same_key_is_applied_once() {
    let fake = FakeCluster::bootstrapped();
    let payload = json!({"phone_number": "2015550100", "reason": "asked", "added_by": "agent"});
    let with_key = |tenant: &str, key: &str| {
        let mut request = post("/api/v1/dnc/internal", &payload);
        request.headers_mut().insert("idempotency-key", key.parse().expect("a header"));
        request.headers_mut().insert("x-dnc-tenant", tenant.parse().expect("a header"));
        request
    };
    let first = expect_json(&fake, with_key("default", "k-1"), StatusCode::CREATED).await;
    let retried = expect_json(&fake, with_key("default", "k-1"), StatusCode::CREATED).await;
    let other = expect_json(&fake, with_key("default", "k-2"), StatusCode::CREATED).await;
    assert_eq!(first["suppression_id"], retried["suppression_id"]);
    assert_ne!(first["suppression_id"], other["suppression_id"]);
    expect_problem(&fake, with_key("nobody", "k-1"), StatusCode::NOT_FOUND).await;
}

#[tokio::test]
async fn key_is_bound_to_one_body_unless_the_request_is_rejected() {
    let fake = FakeCluster::bootstrapped();
    let with_key = |mut request: Request<Body>| {
        request.headers_mut().insert("idempotency-key", "k".parse().expect("a header"));
        request
    };
    let entry = |number: &str, reason: &str| json!({"phone_number": number, "reason": reason, "added_by": "a"});
    let purchase = |number: &str, proof: &str| {
        json!({
            "phone_number": number, "ground": "purchase", "since": "2026-01-31", "granted_by": "a", "proof": proof,
        })
    };
    let rule =
        |pattern: &str, description: &str| json!({"type": "prefix", "pattern": pattern, "description": description});
    let bulk = |numbers: &[&str]| json!({"items": numbers.iter().map(|n| entry(n, "r")).collect::<Vec<_>>()});
    for (path, status, first, others) in [
        // The other number belongs to a different shard.
        ("internal", 201, entry("2015550100", "r"), [entry("2125550100", "r"), entry("2015550100", "s")]),
        // This number has no opt-out, which would reject an earlier purchase.
        ("exemptions", 201, purchase("2015550109", "1"), [purchase("2125550100", "1"), purchase("2015550109", "2")]),
        ("suppression/rules", 201, rule("201555", "a"), [rule("212555", "a"), rule("201555", "b")]),
        ("suppression/bulk", 200, bulk(&["2015550101"]), [bulk(&["2125550101"]), bulk(&["2015550101", "2015550102"])]),
    ] {
        let path = format!("/api/v1/dnc/{path}");
        let status = StatusCode::from_u16(status).expect("a status");
        // A rejected request releases its key.
        expect_problem(&fake, with_key(post(&path, &json!({"phone_number": "911"}))), StatusCode::BAD_REQUEST).await;
        let response = expect_json(&fake, with_key(post(&path, &first)), status).await;
        for other in &others {
            let problem = expect_problem(&fake, with_key(post(&path, other)), StatusCode::UNPROCESSABLE_ENTITY).await;
            assert_eq!(problem["code"], "key-taken", "{path}");
        }
        assert_eq!(expect_json(&fake, with_key(post(&path, &first)), status).await, response, "{path}");
    }
    // Query parameters are bound to the key, like the body.
    let removal = |reason: &str| with_key(delete(&format!("/api/v1/dnc/internal/2015550100?reason={reason}")));
    expect_json(&fake, removal("mistake"), StatusCode::OK).await;
    expect_problem(&fake, removal("asked"), StatusCode::UNPROCESSABLE_ENTITY).await;
}

#[tokio::test]
async fn invalid_key_or_conflicting_request_id_is_rejected() {
    let fake = FakeCluster::bootstrapped();
    let payload = |id: &str| json!({"phone_number": "2015550100", "reason": "r", "added_by": "a", "request_id": id});
    let long = "k".repeat(129);
    let other_id = Uuid::now_v7().to_string();
    for (key, id, pointer) in [
        ("", "", "Idempotency-Key"),
        ("a b", "", "Idempotency-Key"),
        (long.as_str(), "", "Idempotency-Key"),
        ("k", other_id.as_str(), "#/request_id"),
    ] {
        let mut request = post("/api/v1/dnc/internal", &payload(id));
        request.headers_mut().insert("idempotency-key", key.parse().expect("a header"));
        let problem = expect_problem(&fake, request, StatusCode::BAD_REQUEST).await;
        assert_eq!(problem["errors"][0]["pointer"], pointer, "{problem}");
    }
}
