//! Registries, tenants and rules over REST.
//!
//! In the JSON, `edition` is a resource version, `holds` is a tenant's list subscriptions, `guard` limits how much a
//! new list may shrink or grow, and `reading` has the file parsing options. The error `overtaken` means a concurrent
//! change.

use super::*;

const REGISTRIES: &str = "/api/v1/dnc/registries";
const TENANTS: &str = "/api/v1/dnc/tenants";
const RULES: &str = "/api/v1/dnc/suppression/rules";

fn with_method(method: Method, path: &str, content: &Value) -> Request<Body> {
    Request::builder()
        .method(method)
        .uri(path)
        .header("content-type", "application/json")
        .body(Body::from(content.to_string()))
        .expect("a request")
}

fn patch(path: &str, content: &Value) -> Request<Body> {
    with_method(Method::PATCH, path, content)
}

fn put(path: &str, content: &Value) -> Request<Body> {
    with_method(Method::PUT, path, content)
}

fn as_tenant(tenant: &str, mut request: Request<Body>) -> Request<Body> {
    request.headers_mut().insert("x-dnc-tenant", tenant.parse().expect("a header"));
    request
}

#[tokio::test]
async fn registry_json_shape() {
    let fake = FakeCluster::bootstrapped();
    let payload = json!({"name": "tx", "type": "state", "jurisdiction": "TX"});
    let mut created = expect_json(&fake, post(REGISTRIES, &payload), StatusCode::CREATED).await;
    let uncovered = created["uncovered"].take();
    assert!(uncovered.as_array().expect("a list").contains(&json!("214")), "{uncovered}");
    created["uncovered"] = json!("all of Texas");
    let note = created["notes"][0].take();
    assert!(note.as_str().expect("text").contains("until registry tx covers them"), "{note}");
    created["notes"] = json!(["what to do"]);
    let diagnostics = created.as_object_mut().and_then(|fields| fields.remove("diagnostics")).expect("diagnostics");
    assert_eq!(diagnostics[0]["code"], "coverage_gap");
    assert_eq!(diagnostics[0]["params"], json!({"registry": "tx", "areas": uncovered}));
    let created_at: jiff::Timestamp = created["created_at"].take().as_str().expect("text").parse().expect("RFC 3339");
    assert!(created_at.as_second() > 0);
    assert_eq!(
        created,
        json!({
            "id": 3,
            "name": "tx",
            "type": "state",
            "owner": null,
            "state": "active",
            "active_version": null,
            "numbers": 0,
            "covers_everywhere": false,
            "coverage": [],
            "oldest_list_date": null,
            "stale_in_days": null,
            "last_sync": null,
            "next_sync": null,
            "jurisdiction": "TX",
            "enabled": true,
            "max_age_days": 92,
            "grace_days": 0,
            "max_age_source": "Tex. Bus. & Com. Code 304.051",
            "keep_versions": 3,
            "guard": {"shrink_percent": 20, "growth_percent": 100},
            "exemption_months": {"purchase": 12, "inquiry": 0},
            "relationship_source": "Tex. Bus. & Com. Code 304.004(2)",
            "reading": {
                "format": null,
                "mapping": null,
                "csv_column": null,
                "default_country": 1,
                "national_digits": null,
                "file_names": null,
                "covers": null,
            },
            "url": null,
            "lookup_url": null,
            "schedule": null,
            "rate_limit": 10,
            "sync_adds": false,
            "has_key": false,
            "edition": 1,
            "created_at": null,
            "versions": [],
            "waivers": [],
            "uncovered": "all of Texas",
            "notes": ["what to do"],
        })
    );
}

#[tokio::test]
async fn registries_are_listed_and_fetched_by_name_or_id() {
    let fake = FakeCluster::bootstrapped();
    let payload = json!({"name": "tx", "type": "state"});
    let created = expect_json(&fake, post(REGISTRIES, &payload), StatusCode::CREATED).await;
    let listed = expect_json(&fake, get(REGISTRIES), StatusCode::OK).await;
    let names: Vec<_> =
        listed["registries"].as_array().expect("a list").iter().map(|registry| registry["name"].clone()).collect();
    assert_eq!(json!(names), json!(["federal", "internal", "tx"]));
    assert!(listed["revision"].is_u64());
    for name_or_id in ["tx", "3"] {
        let path = format!("{REGISTRIES}/{name_or_id}");
        assert_eq!(expect_json(&fake, get(&path), StatusCode::OK).await, created);
        let versions = expect_json(&fake, get(&format!("{path}/versions")), StatusCode::OK).await;
        assert_eq!(versions, json!({"registry": "tx", "versions": []}));
    }
    let other = json!({"name": "tx", "type": "partner"});
    expect_problem(&fake, post(REGISTRIES, &other), StatusCode::CONFLICT).await;
}

#[tokio::test(start_paused = true)]
async fn invalid_registry_error_points_at_the_field() {
    let fake = FakeCluster::bootstrapped();
    expect_problem(&fake, get(&format!("{REGISTRIES}/nowhere")), StatusCode::NOT_FOUND).await;
    for (body, pointer) in [
        (json!({"name": "Tx", "type": "state"}), "#/name"),
        (json!({"type": "state"}), "#/name"),
        (json!({"name": "tx"}), "#/type"),
        (json!({"name": "tx", "type": "state", "guard": {"shrink_percent": 101}}), "#/guard/shrink_percent"),
        (json!({"name": "tx", "type": "state", "reading": {"format": "pdf"}}), "#/reading/format"),
        (json!({"name": "tx", "type": "state", "api_key": "k", "url": "https://a.example/"}), "#/api_key"),
    ] {
        let problem = expect_problem(&fake, post(REGISTRIES, &body), StatusCode::BAD_REQUEST).await;
        assert_eq!(problem["errors"][0]["pointer"], pointer, "{problem}");
    }
    let unknown = json!({"name": "tx", "type": "state", "colour": "red"});
    let problem = expect_problem(&fake, post(REGISTRIES, &unknown), StatusCode::BAD_REQUEST).await;
    assert_eq!(problem["type"], "urn:dnc:problem:malformed-request");
}

#[tokio::test]
async fn a_registry_is_patched_put_and_retired() {
    let fake = FakeCluster::bootstrapped();
    let payload = json!({"name": "tx", "type": "state", "jurisdiction": "TX", "url": "https://a.example/tx"});
    let created = expect_json(&fake, post(REGISTRIES, &payload), StatusCode::CREATED).await;
    assert_eq!(created["schedule"], json!({"cron": "0 3 * * *", "time_zone": "America/Chicago"}));
    let path = format!("{REGISTRIES}/tx");
    let change = json!({"edition": created["edition"], "guard": {"shrink_percent": null}, "enabled": false});
    let patched = expect_json(&fake, patch(&path, &change), StatusCode::OK).await;
    assert_eq!(patched["guard"], json!({"shrink_percent": null, "growth_percent": 100}));
    assert_eq!((&patched["state"], &patched["edition"]), (&json!("inactive"), &json!(2)));
    assert_eq!(patched["url"], created["url"]);
    let stale_patch = json!({"edition": created["edition"], "max_age_days": 7});
    let problem = expect_problem(&fake, patch(&path, &stale_patch), StatusCode::CONFLICT).await;
    assert_eq!(problem["type"], "urn:dnc:problem:overtaken");
    let replaced = expect_json(&fake, put(&path, &json!({"max_age_days": 7})), StatusCode::OK).await;
    assert_eq!((&replaced["max_age_days"], &replaced["url"]), (&json!(7), &Value::Null));
    assert_eq!((&replaced["enabled"], &replaced["schedule"]), (&json!(true), &Value::Null));
    let problem = expect_problem(&fake, patch(&path, &json!({"type": "federal"})), StatusCode::BAD_REQUEST).await;
    assert_eq!(problem["errors"][0]["pointer"], "#/type");
    let retired = expect_json(&fake, delete(&path), StatusCode::OK).await;
    assert_eq!(retired["state"], "retired");
    expect_problem(&fake, patch(&path, &json!({"max_age_days": 7})), StatusCode::CONFLICT).await;
}

#[tokio::test]
async fn tenant_is_created_fetched_and_updated() {
    let fake = FakeCluster::bootstrapped();
    let payload = json!({
        "name": "acme",
        "holds": {"federal": ["201", "+65"]},
        "requires": {"registries": {"federal": "all"}},
    });
    let created = expect_json(&fake, post(TENANTS, &payload), StatusCode::CREATED).await;
    let expected = json!({
        "id": 2,
        "name": "acme",
        "holds": {"federal": ["+65", "201"]},
        "requires": {"federal": true, "registries": {"federal": "all"}},
        "edition": 1,
    });
    assert_eq!(created, expected);
    let path = format!("{TENANTS}/acme");
    assert_eq!(expect_json(&fake, get(&path), StatusCode::OK).await, created);
    let change = json!({"edition": 1, "holds": "everything"});
    let changed = expect_json(&fake, patch(&path, &change), StatusCode::OK).await;
    assert_eq!((&changed["holds"], &changed["edition"]), (&json!("everything"), &json!(2)));
    assert_eq!(changed["requires"], created["requires"]);
    let listed = expect_json(&fake, get(TENANTS), StatusCode::OK).await;
    assert_eq!(listed["tenants"][0]["name"], "default");
    assert_eq!(listed["tenants"][1], changed);
    expect_problem(&fake, delete(&format!("{REGISTRIES}/federal")), StatusCode::CONFLICT).await;
}

#[tokio::test(start_paused = true)]
async fn invalid_tenant_is_rejected() {
    let fake = FakeCluster::bootstrapped();
    let status = StatusCode::BAD_REQUEST;
    for body in [
        json!({"name": "A"}),
        json!({"name": "acme", "holds": {"nowhere": "all"}}),
        json!({"name": "acme", "holds": {"federal": ["x"]}}),
        json!({"name": "acme", "holds": {"federal": "some"}}),
        json!({"name": "acme", "holds": "nothing"}),
        json!({"name": "acme", "requires": {"state": true}}),
    ] {
        expect_problem(&fake, post(TENANTS, &body), status).await;
    }
    expect_problem(&fake, get(&format!("{TENANTS}/acme")), StatusCode::NOT_FOUND).await;
}

#[tokio::test(start_paused = true)]
async fn only_its_tenant_can_list_and_remove_a_rule() {
    let fake = FakeCluster::bootstrapped();
    expect_json(&fake, post(TENANTS, &json!({"name": "acme"})), StatusCode::CREATED).await;
    let id = Uuid::now_v7();
    let payload = json!({
        "type": "prefix",
        "pattern": "201555",
        "description": "a hospital",
        "author": "me",
        "request_id": id.to_string(),
    });
    let mut added = expect_json(&fake, as_tenant("acme", post(RULES, &payload)), StatusCode::CREATED).await;
    let again = expect_json(&fake, as_tenant("acme", post(RULES, &payload)), StatusCode::CREATED).await;
    assert_eq!(added, again);
    assert!(added["created_at"].take().is_string());
    assert_eq!(
        added,
        json!({
            "id": id.simple().to_string(),
            "type": "prefix",
            "pattern": "201555",
            "tenant": "acme",
            "global": false,
            "description": "a hospital",
            "author": "me",
            "created_at": null,
            "examples": ["+12015550100", "+12015550101"],
        })
    );
    let path = format!("{RULES}/{id}");
    let listed = expect_json(&fake, as_tenant("acme", get(RULES)), StatusCode::OK).await;
    assert_eq!(listed["rules"].as_array().map(Vec::len), Some(1));
    let others = expect_json(&fake, get(&format!("{RULES}?type=prefix")), StatusCode::OK).await;
    assert_eq!(others["rules"], json!([]));
    expect_problem(&fake, get(&path), StatusCode::NOT_FOUND).await;
    expect_problem(&fake, delete(&path), StatusCode::NOT_FOUND).await;
    expect_problem(&fake, as_tenant("nobody", get(RULES)), StatusCode::NOT_FOUND).await;
    let removed = expect_json(&fake, as_tenant("acme", delete(&path)), StatusCode::OK).await;
    assert_eq!(removed["id"], id.simple().to_string());
    expect_problem(&fake, as_tenant("acme", delete(&path)), StatusCode::NOT_FOUND).await;
}

#[tokio::test]
async fn invalid_or_unconfirmed_rule_returns_a_problem() {
    let fake = FakeCluster::bootstrapped();
    for (body, pointer) in [
        (json!({"type": "area", "pattern": "201"}), "#/type"),
        (json!({"type": "regex", "pattern": "("}), "#/pattern"),
        (json!({"type": "area_code", "pattern": "201", "request_id": "7"}), "#/request_id"),
    ] {
        let problem = expect_problem(&fake, post(RULES, &body), StatusCode::BAD_REQUEST).await;
        assert_eq!(problem["errors"][0]["pointer"], pointer, "{problem}");
    }
    expect_problem(&fake, get(&format!("{RULES}?type=area")), StatusCode::BAD_REQUEST).await;
    expect_problem(&fake, delete(&format!("{RULES}/7")), StatusCode::BAD_REQUEST).await;
    fake.fail_barriers();
    let payload = json!({"type": "area_code", "pattern": "201"});
    let problem = expect_problem(&fake, post(RULES, &payload), StatusCode::SERVICE_UNAVAILABLE).await;
    let detail = problem["detail"].as_str().expect("text");
    assert!(detail.contains("decided") && detail.contains("request_id"), "{detail}");
}
