//! Suppressions and exemptions over REST: one, many, found, verified, removed, exported and imported again.

use axum::body::{Body, to_bytes};
use axum::http::{Request, StatusCode};
use dnc_cluster::testing::Fake;
use serde_json::{Value, json};

use super::{delete, expect, expect_problem, get, post, post_text, send};

#[tokio::test]
async fn opt_outs_are_added_found_verified_and_removed_in_bulk() {
    let fake = Fake::founded();
    let item = |number: &str| {
        json!({
            "phone_number": number, "reason": "asked", "added_by": "agent", "source": "web", "consumer_name": "Ann",
            "notes": "n", "expires_in": 3600, "force": true, "scope": "brand acme", "metadata": {"crm": "7"},
        })
    };
    let path = "/api/v1/dnc/suppression/bulk";
    let bulk = json!({"items": [item("2015550100"), item("2015550101")]});
    let done = expect(&fake, post_large(path, &bulk), StatusCode::OK).await;
    assert_eq!((&done["acknowledged"], &done["refused"]), (&json!(2), &json!(0)));
    assert_eq!(done["results"][1]["outcome"], "acknowledged");
    let with_bad = json!({"items": [item("2015550102"), item("911")]});
    let problem = expect_problem(&fake, post_large(path, &with_bad), StatusCode::BAD_REQUEST).await;
    assert_eq!(problem["errors"][0]["pointer"], "#/items/1/phone_number");
    let in_part = json!({"items": [item("2015550102"), item("911")], "partial": true});
    let done = expect(&fake, post_large(path, &in_part), StatusCode::MULTI_STATUS).await;
    assert_eq!(done["results"][1]["outcome"], "refused");

    let search = "/api/v1/dnc/suppression?prefix=201&limit=2";
    let page = expect(&fake, get(search), StatusCode::OK).await;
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
    let next = format!("{search}&cursor={}", page["cursor"].as_str().expect("there is more"));
    let page = expect(&fake, get(&next), StatusCode::OK).await;
    assert_eq!(page["suppressions"].as_array().map(Vec::len), Some(1));
    assert_eq!(page["cursor"], Value::Null);

    let verify = Request::post("/api/v1/dnc/suppression/2015550100/verify").body(Body::empty()).expect("a request");
    assert_eq!(expect(&fake, verify, StatusCode::OK).await["verified"], 1);
    let unlisted = post("/api/v1/dnc/suppression/2015550199/verify", &json!({"registry": "internal"}));
    expect_problem(&fake, unlisted, StatusCode::NOT_FOUND).await;

    let remove = "/api/v1/dnc/suppression/bulk-remove";
    let removal = json!({"phone_numbers": ["2015550100", "2015550101"], "reason": "mistake"});
    let done = expect(&fake, post(remove, &removal), StatusCode::OK).await;
    assert_eq!(done["results"][0]["removed"], 1);
    let no_reason = json!({"phone_numbers": ["2015550100"]});
    expect_problem(&fake, post(remove, &no_reason), StatusCode::BAD_REQUEST).await;
    let removed = expect(&fake, get("/api/v1/dnc/suppression?removed=true"), StatusCode::OK).await;
    assert_eq!(removed["suppressions"][0]["removal"]["reason"], "mistake");
    let left = delete("/api/v1/dnc/suppression/2015550102?reason=mistake");
    assert_eq!(expect(&fake, left, StatusCode::OK).await["removed"], 1);
}

/// A body larger than the router of these tests takes elsewhere: bulk writes have a limit of their own.
fn post_large(path: &str, content: &Value) -> Request<Body> {
    post_text(path, "application/json", format!("{content}{}", " ".repeat(3_000)))
}

#[tokio::test]
async fn an_export_is_text_that_imports_again() {
    let fake = Fake::founded();
    let asked = json!({"phone_number": "2015550100", "reason": "a \"b\",\nc", "added_by": "agent"});
    expect(&fake, post("/api/v1/dnc/suppression", &asked), StatusCode::CREATED).await;
    for (format, media_type) in [("csv", "text/csv"), ("jsonl", "application/x-ndjson")] {
        let path = format!("/api/v1/dnc/suppression/export?format={format}&registry=internal");
        let response = send(&fake, get(&path)).await;
        assert_eq!(response.status(), StatusCode::OK);
        assert_eq!(response.headers()["content-type"], format!("{media_type}; charset=utf-8"));
        let text = to_bytes(response.into_body(), 1 << 20).await.expect("a body");
        let there = Fake::founded();
        let request = || post_text("/api/v1/dnc/suppression/import", media_type, text.clone());
        let done = expect(&there, request(), StatusCode::OK).await;
        let expected = json!({"entries": 1, "added": 1, "unchanged": 0, "ended": 0, "refused": 0, "refused_lines": []});
        assert_eq!(done, expected);
        assert_eq!(expect(&there, request(), StatusCode::OK).await["unchanged"], 1);
        let again = to_bytes(send(&there, get(&path)).await.into_body(), 1 << 20).await.expect("a body");
        assert_eq!(again, text);
    }
    let json_body = post("/api/v1/dnc/suppression/import", &asked);
    expect_problem(&fake, json_body, StatusCode::UNSUPPORTED_MEDIA_TYPE).await;
    let rubbish = post_text("/api/v1/dnc/suppression/import", "text/csv", "2015550100\n");
    let problem = expect_problem(&fake, rubbish, StatusCode::BAD_REQUEST).await;
    assert!(!problem.to_string().contains("2015550100"), "{problem}");
    for path in ["export?format=xml", "export?registry=federal", "export?registry=nowhere"] {
        let response = send(&fake, get(&format!("/api/v1/dnc/suppression/{path}"))).await;
        assert!(response.status().is_client_error(), "{path}");
    }
}

#[tokio::test]
async fn a_tenant_sees_its_own_opt_outs_only_and_an_unknown_one_is_a_problem() {
    let fake = Fake::founded();
    fake.tenant("acme");
    let named = |mut request: Request<Body>, tenant: &str| {
        request.headers_mut().insert("x-dnc-tenant", tenant.parse().expect("a header"));
        request
    };
    let asked = json!({"phone_number": "2015550100", "reason": "r", "added_by": "a"});
    let path = "/api/v1/dnc/suppression";
    expect(&fake, named(post(path, &asked), "acme"), StatusCode::CREATED).await;
    let found = expect(&fake, get(path), StatusCode::OK).await;
    assert_eq!(found["suppressions"], json!([]));
    let found = expect(&fake, named(get(path), "acme"), StatusCode::OK).await;
    assert_eq!(found["suppressions"].as_array().map(Vec::len), Some(1));
    expect_problem(&fake, named(get(path), "nobody"), StatusCode::NOT_FOUND).await;
}

#[tokio::test]
async fn exemptions_are_granted_listed_and_revoked() {
    let fake = Fake::founded();
    let asked = json!({
        "phone_number": "2015550100", "ground": "consent", "since": "2026-01-31", "granted_by": "agent",
        "proof": "form 7", "proof_sha256": "ab".repeat(32), "notes": "n",
    });
    let granted = expect(&fake, post("/api/v1/dnc/exemptions", &asked), StatusCode::CREATED).await;
    assert_eq!(granted["since"], "2026-01-31");
    assert_eq!(granted["expires_at"], Value::Null);
    let path = "/api/v1/dnc/exemptions/2015550100";
    let listed = expect(&fake, get(path), StatusCode::OK).await;
    assert_eq!(listed, json!({"phone_number": "+12015550100", "exemptions": [granted]}));
    let problem = expect_problem(&fake, delete(path), StatusCode::BAD_REQUEST).await;
    assert_eq!(problem["errors"][0]["pointer"], "reason");
    let revoked = expect(&fake, delete(&format!("{path}?reason=asked&revoked_by=agent")), StatusCode::OK).await;
    assert_eq!(revoked, json!({"revoked": 1, "phone_number": "+12015550100"}));
    expect_problem(&fake, delete(&format!("{path}?reason=asked")), StatusCode::NOT_FOUND).await;
    let listed = expect(&fake, get(path), StatusCode::OK).await;
    assert_eq!(listed["exemptions"][0]["removal"]["removed_by"], "agent");
    let bad = json!({"phone_number": "2015550100", "ground": "x", "since": "2026-01-31", "granted_by": "agent"});
    let problem = expect_problem(&fake, post("/api/v1/dnc/exemptions", &bad), StatusCode::BAD_REQUEST).await;
    assert_eq!(problem["errors"][0]["pointer"], "#/ground");
}

#[tokio::test]
async fn customers_are_exempted_found_and_revoked_in_bulk() {
    let fake = Fake::founded();
    let item = |number: &str| {
        json!({
            "phone_number": number, "ground": "purchase", "since": "2026-01-31", "granted_by": "crm", "proof": "order 7",
        })
    };
    let path = "/api/v1/dnc/exemptions/bulk";
    let nameless = json!({"items": [item("2015550100")], "source": ""});
    let problem = expect_problem(&fake, post_large(path, &nameless), StatusCode::BAD_REQUEST).await;
    assert_eq!(problem["errors"][0]["pointer"], "#/source");
    let bulk = json!({"items": [item("2015550100"), item("2125550101")], "source": "shop"});
    let done = expect(&fake, post_large(path, &bulk), StatusCode::OK).await;
    assert_eq!((&done["acknowledged"], &done["results"][1]["suppression_id"]), (&json!(2), &Value::Null));
    let with_bad = json!({"items": [item("2015550102"), item("911")], "source": "shop"});
    let problem = expect_problem(&fake, post_large(path, &with_bad), StatusCode::BAD_REQUEST).await;
    assert_eq!(problem["errors"][0]["pointer"], "#/items/1/phone_number");

    let search = "/api/v1/dnc/exemptions?source=shop&limit=1";
    let page = expect(&fake, get(search), StatusCode::OK).await;
    assert_eq!(page["exemptions"][0]["source"], "shop");
    let next = format!("{search}&cursor={}", page["cursor"].as_str().expect("there is more"));
    assert_eq!(expect(&fake, get(&next), StatusCode::OK).await["cursor"], Value::Null);
    let other = format!("/api/v1/dnc/exemptions?cursor={}", page["cursor"].as_str().expect("there is more"));
    expect_problem(&fake, get(&other), StatusCode::BAD_REQUEST).await;

    let id = &done["results"][0]["exemption_id"];
    let named = json!({"items": [{"phone_number": "2015550100", "exemption_id": id}], "reason": "asked"});
    expect(&fake, post("/api/v1/dnc/exemptions/bulk-revoke", &named), StatusCode::OK).await;
    let ended = expect(&fake, get("/api/v1/dnc/exemptions?ended=true"), StatusCode::OK).await;
    assert_eq!(ended["exemptions"][0]["removal"]["reason"], "asked");
    let again = json!({"items": [item("2015550100")], "source": "shop"});
    let done = expect(&fake, post_large(path, &again), StatusCode::MULTI_STATUS).await;
    assert_eq!((&done["results"][0]["outcome"], &done["results"][0]["kept"]), (&json!("refused"), &json!(1)));
}

#[tokio::test]
async fn what_is_kept_of_a_person_is_erased_once_all_members_know_how_and_the_opt_out_stays() {
    let path = "/api/v1/dnc/erase";
    let asked = json!({"phone_number": "201-555-0100"});
    let problem = expect_problem(&Fake::founded(), post(path, &asked), StatusCode::CONFLICT).await;
    assert!(problem["detail"].as_str().is_some_and(|detail| detail.contains("feature level")), "{problem}");

    let fake = Fake::upgraded();
    let opt_out =
        json!({"phone_number": "2015550100", "reason": "Ann asked", "added_by": "agent", "consumer_name": "Ann"});
    expect(&fake, post("/api/v1/dnc/suppression", &opt_out), StatusCode::CREATED).await;
    let dry = json!({"phone_number": "2015550100", "dry_run": true});
    for asked in [&dry, &asked] {
        let erased = expect(&fake, post(path, asked), StatusCode::OK).await;
        assert_eq!(erased["phone_number"], "+12015550100");
        assert_eq!((&erased["dry_run"], &erased["opt_outs"]), (&json!(asked == &dry), &json!(1)));
        let rests: Vec<&str> =
            erased["rests"].as_array().expect("rests").iter().flat_map(|r| r["kind"].as_str()).collect();
        // No list can be asked here, and that is told.
        assert_eq!(rests, ["opt_out", "list", "backup", "disk"]);
    }
    let again = expect(&fake, post(path, &asked), StatusCode::OK).await;
    assert_eq!((&again["opt_outs"], &again["rests"][0]["count"]), (&json!(0), &json!(1)));
    let page = expect(&fake, get("/api/v1/dnc/suppression?number=2015550100"), StatusCode::OK).await;
    assert_eq!(page["suppressions"][0]["phone_number"], "+12015550100");
    assert!(!page.to_string().contains("Ann"), "{page}");

    let problem = expect_problem(&fake, post(path, &json!({"phone_number": "911"})), StatusCode::BAD_REQUEST).await;
    assert_eq!(problem["errors"][0]["pointer"], "#/phone_number");
    expect_problem(&fake, post(path, &json!({"number": "2015550100"})), StatusCode::BAD_REQUEST).await;
}
