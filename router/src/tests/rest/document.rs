//! Tests of the served OpenAPI document and its documentation page.

use axum::body::Body;
use axum::body::to_bytes;
use axum::http::{Method, Request, StatusCode};
use dnc_cluster::testing::FakeCluster;

use super::{body, expect_json, get, send};

#[tokio::test]
async fn document_and_page_are_served_without_external_resources() {
    let fake = FakeCluster::bootstrapped();
    let document = expect_json(&fake, get("/api/v1/openapi.json"), StatusCode::OK).await;
    assert_eq!(document["paths"]["/api/v1/dnc/check/{phone}"]["get"]["operationId"], "check_by_path");
    let page = send(&fake, get("/api/v1/docs")).await;
    assert_eq!(page.status(), StatusCode::OK);
    let policy = page.headers()["content-security-policy"].to_str().expect("text");
    assert!(policy.starts_with("default-src 'none'; connect-src 'self';"), "{policy}");
    let bytes = to_bytes(page.into_body(), 1 << 20).await.expect("a body");
    let text = std::str::from_utf8(&bytes).expect("UTF-8");
    assert!(text.contains("openapi.json"));
    assert!(!text.contains("<script src") && text.matches("</script").count() == 2);
}

#[tokio::test]
async fn five_operations_are_everyday_ones() {
    let document = expect_json(&FakeCluster::bootstrapped(), get("/api/v1/openapi.json"), StatusCode::OK).await;
    assert_eq!(document.to_string().matches("x-everyday").count(), 5);
}

#[tokio::test]
async fn the_openapi_reference_is_current() {
    let mut document = expect_json(&FakeCluster::bootstrapped(), get("/api/v1/openapi.json"), StatusCode::OK).await;
    document["components"]["schemas"]["BulkCheck"]["properties"]["phone_numbers"]["maxItems"] =
        crate::Options::default().max_bulk_rest.into();
    let text = serde_json::to_string_pretty(&dnc_transport::rest::openapi::FormsFirst(&document)).expect("JSON");
    expect_test::expect_file![concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/reference/openapi.json")]
        .assert_eq(&format!("{text}\n"));
}

#[tokio::test(start_paused = true)]
async fn every_operation_of_the_document_is_served() {
    let fake = FakeCluster::bootstrapped();
    let document = expect_json(&fake, get("/api/v1/openapi.json"), StatusCode::OK).await;
    for (path, item) in document["paths"].as_object().expect("paths") {
        let concrete_path = path.replace("{phone}", "2015550100").replace(['{', '}'], "");
        for method in item.as_object().expect("operations").keys() {
            let method = Method::from_bytes(method.to_uppercase().as_bytes()).expect("a method");
            let request = Request::builder().method(method.clone()).uri(&concrete_path).body(Body::empty());
            let response = send(&fake, request.expect("a request")).await;
            assert_ne!(response.status(), StatusCode::METHOD_NOT_ALLOWED, "{method} {path}");
            if response.status() == StatusCode::NOT_FOUND {
                let problem = body(response).await;
                assert_ne!(problem["detail"], "no endpoint has this path", "{method} {path}");
            }
        }
    }
}
