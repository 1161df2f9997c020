//! Opt-outs (suppressions) and exemptions over REST: single and bulk writes, search, verification, removal, export and
//! import.
//!
//! In the JSON, `ground` is an exemption's basis, `refused` means rejected, `ended` means no longer active, and `rests`
//! lists the data that remains after an erasure.

use axum::body::{Body, to_bytes};
use axum::http::{Request, StatusCode};
use dnc_cluster::testing::FakeCluster;
use serde_json::{Value, json};

use super::{delete, expect_json, expect_problem, get, post, post_text, send};

#[tokio::test]
async fn opt_outs_are_bulk_added_searched_verified_and_removed() {
    let fake = FakeCluster::bootstrapped();
    let item = |number: &str| {
        json!({
            "phone_number": number, "reason": "asked", "added_by": "agent", "source": "web", "consumer_name": "Ann",
            "notes": "n", "expires_in": 3600, "force": true, "scope": "brand acme", "metadata": {"crm": "7"},
        })
    };
    let path = "/api/v1/dnc/suppression/bulk";
    let bulk = json!({"items": [item("2015550100"), item("2015550101")]});
    let result = expect_json(&fake, post_large(path, &bulk), StatusCode::OK).await;
    assert_eq!((&result["acknowledged"], &result["refused"]), (&json!(2), &json!(0)));
    assert_eq!(result["results"][1]["outcome"], "acknowledged");
    let with_invalid = json!({"items": [item("2015550102"), item("911")]});
    let problem = expect_problem(&fake, post_large(path, &with_invalid), StatusCode::BAD_REQUEST).await;
    assert_eq!(problem["errors"][0]["pointer"], "#/items/1/phone_number");
    let partial = json!({"items": [item("2015550102"), item("911")], "partial": true});
    let result = expect_json(&fake, post_large(path, &partial), StatusCode::MULTI_STATUS).await;
    assert_eq!(result["results"][1]["outcome"], "refused");

    let search = "/api/v1/dnc/suppression?prefix=201&limit=2";
    let page = expect_json(&fake, get(search), StatusCode::OK).await;
    let first = &page["suppressions"][0];
    for (name, value) in [
        ("phone_number", "+12015550100"),
        ("registry", "internal"),
        ("scope", "brand acme"),
        ("origin", "consumer"),
        ("reason", "asked"),
        ("source", "web"),
        ("added_by", "agent"),
        ("consumer_name", "Ann"),
        ("notes", "n"),
    ] {
        assert_eq!(first[name], value);
    }
    assert_eq!(first["metadata"], json!({"crm": "7"}));
    assert!(first["expires_at"].is_string() && first["added_at"].is_string() && first["last_verified_at"].is_string());
    let next = format!("{search}&cursor={}", page["cursor"].as_str().expect("another page"));
    let page = expect_json(&fake, get(&next), StatusCode::OK).await;
    assert_eq!(page["suppressions"].as_array().map(Vec::len), Some(1));
    assert_eq!(page["cursor"], Value::Null);

    let verify = Request::post("/api/v1/dnc/suppression/2015550100/verify").body(Body::empty()).expect("a request");
    assert_eq!(expect_json(&fake, verify, StatusCode::OK).await["verified"], 1);
    let unlisted = post("/api/v1/dnc/suppression/2015550199/verify", &json!({"registry": "internal"}));
    expect_problem(&fake, unlisted, StatusCode::NOT_FOUND).await;

    let remove = "/api/v1/dnc/suppression/bulk-remove";
    let removal = json!({"phone_numbers": ["2015550100", "2015550101"], "reason": "mistake"});
    let result = expect_json(&fake, post(remove, &removal), StatusCode::OK).await;
    assert_eq!(result["results"][0]["removed"], 1);
    let no_reason = json!({"phone_numbers": ["2015550100"]});
    expect_problem(&fake, post(remove, &no_reason), StatusCode::BAD_REQUEST).await;
    let removed = expect_json(&fake, get("/api/v1/dnc/suppression?removed=true"), StatusCode::OK).await;
    assert_eq!(removed["suppressions"][0]["removal"]["reason"], "mistake");
    let remove_last = delete("/api/v1/dnc/suppression/2015550102?reason=mistake");
    assert_eq!(expect_json(&fake, remove_last, StatusCode::OK).await["removed"], 1);
}

/// Pads the body beyond the test router's `max_body_bytes`, to show that bulk writes have their own limit.
fn post_large(path: &str, content: &Value) -> Request<Body> {
    post_text(path, "application/json", format!("{content}{}", " ".repeat(3_000)))
}

#[tokio::test]
async fn export_round_trips_through_import() {
    let fake = FakeCluster::bootstrapped();
    let payload = json!({"phone_number": "2015550100", "reason": "a \"b\",\nc", "added_by": "agent"});
    expect_json(&fake, post("/api/v1/dnc/suppression", &payload), StatusCode::CREATED).await;
    for (format, media_type) in [("csv", "text/csv"), ("jsonl", "application/x-ndjson")] {
        let path = format!("/api/v1/dnc/suppression/export?format={format}&registry=internal");
        let response = send(&fake, get(&path)).await;
        assert_eq!(response.status(), StatusCode::OK);
        assert_eq!(response.headers()["content-type"], format!("{media_type}; charset=utf-8"));
        let text = to_bytes(response.into_body(), 1 << 20).await.expect("a body");
        let target = FakeCluster::bootstrapped();
        let request = || post_text("/api/v1/dnc/suppression/import", media_type, text.clone());
        let result = expect_json(&target, request(), StatusCode::OK).await;
        let expected = json!({"entries": 1, "added": 1, "unchanged": 0, "ended": 0, "refused": 0, "refused_lines": []});
        assert_eq!(result, expected);
        assert_eq!(expect_json(&target, request(), StatusCode::OK).await["unchanged"], 1);
        let again = to_bytes(send(&target, get(&path)).await.into_body(), 1 << 20).await.expect("a body");
        assert_eq!(again, text);
    }
    let json_body = post("/api/v1/dnc/suppression/import", &payload);
    expect_problem(&fake, json_body, StatusCode::UNSUPPORTED_MEDIA_TYPE).await;
    let malformed = post_text("/api/v1/dnc/suppression/import", "text/csv", "2015550100\n");
    let problem = expect_problem(&fake, malformed, StatusCode::BAD_REQUEST).await;
    assert!(!problem.to_string().contains("2015550100"), "{problem}");
    for path in ["export?format=xml", "export?registry=federal", "export?registry=nowhere"] {
        let response = send(&fake, get(&format!("/api/v1/dnc/suppression/{path}"))).await;
        assert!(response.status().is_client_error(), "{path}");
    }
}

#[tokio::test]
async fn opt_outs_are_scoped_to_an_existing_tenant() {
    let fake = FakeCluster::bootstrapped();
    fake.create_tenant("acme");
    let as_tenant = |mut request: Request<Body>, tenant: &str| {
        request.headers_mut().insert("x-dnc-tenant", tenant.parse().expect("a header"));
        request
    };
    let payload = json!({"phone_number": "2015550100", "reason": "r", "added_by": "a"});
    let path = "/api/v1/dnc/suppression";
    expect_json(&fake, as_tenant(post(path, &payload), "acme"), StatusCode::CREATED).await;
    let page = expect_json(&fake, get(path), StatusCode::OK).await;
    assert_eq!(page["suppressions"], json!([]));
    let page = expect_json(&fake, as_tenant(get(path), "acme"), StatusCode::OK).await;
    assert_eq!(page["suppressions"].as_array().map(Vec::len), Some(1));
    expect_problem(&fake, as_tenant(get(path), "nobody"), StatusCode::NOT_FOUND).await;
}

#[tokio::test]
async fn exemptions_are_granted_listed_and_revoked() {
    let fake = FakeCluster::bootstrapped();
    let payload = json!({
        "phone_number": "2015550100", "ground": "consent", "since": "2026-01-31", "granted_by": "agent",
        "proof": "form 7", "proof_sha256": "ab".repeat(32), "notes": "n",
    });
    let granted = expect_json(&fake, post("/api/v1/dnc/exemptions", &payload), StatusCode::CREATED).await;
    assert_eq!(granted["since"], "2026-01-31");
    assert_eq!(granted["expires_at"], Value::Null);
    let path = "/api/v1/dnc/exemptions/2015550100";
    let listed = expect_json(&fake, get(path), StatusCode::OK).await;
    assert_eq!(listed, json!({"phone_number": "+12015550100", "exemptions": [granted]}));
    let problem = expect_problem(&fake, delete(path), StatusCode::BAD_REQUEST).await;
    assert_eq!(problem["errors"][0]["pointer"], "reason");
    let revoked = expect_json(&fake, delete(&format!("{path}?reason=asked&revoked_by=agent")), StatusCode::OK).await;
    assert_eq!(revoked, json!({"revoked": 1, "phone_number": "+12015550100"}));
    expect_problem(&fake, delete(&format!("{path}?reason=asked")), StatusCode::NOT_FOUND).await;
    let listed = expect_json(&fake, get(path), StatusCode::OK).await;
    assert_eq!(listed["exemptions"][0]["removal"]["removed_by"], "agent");
    let bad = json!({"phone_number": "2015550100", "ground": "x", "since": "2026-01-31", "granted_by": "agent"});
    let problem = expect_problem(&fake, post("/api/v1/dnc/exemptions", &bad), StatusCode::BAD_REQUEST).await;
    assert_eq!(problem["errors"][0]["pointer"], "#/ground");
}

#[tokio::test]
async fn exemptions_are_bulk_granted_searched_and_revoked() {
    let fake = FakeCluster::bootstrapped();
    let item = |number: &str| {
        json!({
            "phone_number": number, "ground": "purchase", "since": "2026-01-31", "granted_by": "crm", "proof": "order 7",
        })
    };
    let path = "/api/v1/dnc/exemptions/bulk";
    let no_source = json!({"items": [item("2015550100")], "source": ""});
    let problem = expect_problem(&fake, post_large(path, &no_source), StatusCode::BAD_REQUEST).await;
    assert_eq!(problem["errors"][0]["pointer"], "#/source");
    let bulk = json!({"items": [item("2015550100"), item("2125550101")], "source": "shop"});
    let result = expect_json(&fake, post_large(path, &bulk), StatusCode::OK).await;
    assert_eq!((&result["acknowledged"], &result["results"][1]["suppression_id"]), (&json!(2), &Value::Null));
    let with_invalid = json!({"items": [item("2015550102"), item("911")], "source": "shop"});
    let problem = expect_problem(&fake, post_large(path, &with_invalid), StatusCode::BAD_REQUEST).await;
    assert_eq!(problem["errors"][0]["pointer"], "#/items/1/phone_number");

    let search = "/api/v1/dnc/exemptions?source=shop&limit=1";
    let page = expect_json(&fake, get(search), StatusCode::OK).await;
    assert_eq!(page["exemptions"][0]["source"], "shop");
    let next = format!("{search}&cursor={}", page["cursor"].as_str().expect("another page"));
    assert_eq!(expect_json(&fake, get(&next), StatusCode::OK).await["cursor"], Value::Null);
    let other = format!("/api/v1/dnc/exemptions?cursor={}", page["cursor"].as_str().expect("another page"));
    expect_problem(&fake, get(&other), StatusCode::BAD_REQUEST).await;

    let id = &result["results"][0]["exemption_id"];
    let revocation = json!({"items": [{"phone_number": "2015550100", "exemption_id": id}], "reason": "asked"});
    expect_json(&fake, post("/api/v1/dnc/exemptions/bulk-revoke", &revocation), StatusCode::OK).await;
    let revoked = expect_json(&fake, get("/api/v1/dnc/exemptions?ended=true"), StatusCode::OK).await;
    assert_eq!(revoked["exemptions"][0]["removal"]["reason"], "asked");
    let again = json!({"items": [item("2015550100")], "source": "shop"});
    let result = expect_json(&fake, post_large(path, &again), StatusCode::MULTI_STATUS).await;
    assert_eq!((&result["results"][0]["outcome"], &result["results"][0]["kept"]), (&json!("refused"), &json!(1)));
}

#[tokio::test]
async fn erasure_requires_feature_level_and_keeps_the_opt_out() {
    let path = "/api/v1/dnc/erase";
    let payload = json!({"phone_number": "201-555-0100"});
    let problem = expect_problem(&FakeCluster::bootstrapped(), post(path, &payload), StatusCode::CONFLICT).await;
    assert!(problem["detail"].as_str().is_some_and(|detail| detail.contains("feature level")), "{problem}");

    let fake = FakeCluster::at_latest_level();
    let opt_out =
        json!({"phone_number": "2015550100", "reason": "Ann asked", "added_by": "agent", "consumer_name": "Ann"});
    expect_json(&fake, post("/api/v1/dnc/suppression", &opt_out), StatusCode::CREATED).await;
    let dry = json!({"phone_number": "2015550100", "dry_run": true});
    for payload in [&dry, &payload] {
        let erased = expect_json(&fake, post(path, payload), StatusCode::OK).await;
        assert_eq!(erased["phone_number"], "+12015550100");
        assert_eq!((&erased["dry_run"], &erased["opt_outs"]), (&json!(payload == &dry), &json!(1)));
        let retained: Vec<&str> =
            erased["rests"].as_array().expect("rests").iter().flat_map(|r| r["kind"].as_str()).collect();
        // The fake cluster cannot look up lists, so the response reports that a list may still contain the number.
        assert_eq!(retained, ["opt_out", "list", "backup", "disk"]);
    }
    let again = expect_json(&fake, post(path, &payload), StatusCode::OK).await;
    assert_eq!((&again["opt_outs"], &again["rests"][0]["count"]), (&json!(0), &json!(1)));
    let page = expect_json(&fake, get("/api/v1/dnc/suppression?number=2015550100"), StatusCode::OK).await;
    assert_eq!(page["suppressions"][0]["phone_number"], "+12015550100");
    assert!(!page.to_string().contains("Ann"), "{page}");

    let problem = expect_problem(&fake, post(path, &json!({"phone_number": "911"})), StatusCode::BAD_REQUEST).await;
    assert_eq!(problem["errors"][0]["pointer"], "#/phone_number");
    expect_problem(&fake, post(path, &json!({"number": "2015550100"})), StatusCode::BAD_REQUEST).await;
}
