//! Cache and security headers, cross-origin requests, and the console's assets.

use super::*;

#[tokio::test]
async fn responses_are_not_cacheable_and_trailing_slash_is_ignored() {
    let fake = FakeCluster::bootstrapped();
    for path in ["/api/v1/dnc/registries", "/api/v1/dnc/registries/", "/api/v1/dnc/nothing", "/healthz"] {
        let response = send(&fake, get(path)).await;
        assert_eq!(response.status() == StatusCode::OK, !path.ends_with("nothing"), "{path}");
        assert_eq!(response.headers()["cache-control"], "no-store", "{path}");
        assert_eq!(response.headers()["x-content-type-options"], "nosniff", "{path}");
    }
}

#[tokio::test]
async fn cross_origin_write_requires_an_allowed_origin() {
    let fake = FakeCluster::bootstrapped();
    let request_from = |origin: &str| {
        let request = json!({"phone_number": "2015550100", "reason": "r", "added_by": "a"});
        let request = post("/api/v1/dnc/suppression", &request);
        let (mut parts, body) = request.into_parts();
        parts.headers.insert("origin", origin.parse().expect("printable"));
        Request::from_parts(parts, body)
    };
    let problem = expect_problem(&fake, request_from("https://other.example"), StatusCode::FORBIDDEN).await;
    assert_eq!(problem["code"], "foreign-page");
    assert!(fake.written().is_empty());
    let allowed_origins = vec!["https://crm.example".parse().expect("an origin")];
    let options = Options { allowed_origins, ..Options::default() };
    let cors_app = services(&fake, options, None).rest(Arc::new(String::new));
    let response = cors_app.clone().oneshot(request_from("https://crm.example")).await;
    assert!(response.status().is_success(), "{}", response.status());
    assert_eq!(response.headers()["access-control-allow-origin"], "https://crm.example");
    let response = cors_app.oneshot(request_from("https://other.example")).await;
    assert_eq!(response.status(), StatusCode::FORBIDDEN);
    assert!(!response.headers().contains_key("access-control-allow-origin"));
}

#[tokio::test]
async fn compressed_body_is_rejected() {
    let fake = FakeCluster::bootstrapped();
    let (mut parts, body) = post("/api/v1/dnc/check", &json!({"phone_number": "2015550100"})).into_parts();
    parts.headers.insert("content-encoding", HeaderValue::from_static("gzip"));
    let problem = expect_problem(&fake, Request::from_parts(parts, body), StatusCode::UNSUPPORTED_MEDIA_TYPE).await;
    assert!(problem["detail"].as_str().is_some_and(|detail| detail.contains("Content-Encoding")), "{problem}");
}

#[tokio::test]
async fn console_is_served_with_csp_gzip_and_etag() {
    let fake = FakeCluster::bootstrapped();
    let get_with_header = |name, value| Request::get("/").header(name, value).body(Body::empty()).expect("a request");
    let page = send(&fake, get("/")).await;
    assert_eq!(page.headers()["content-type"], "text/html; charset=utf-8");
    assert!(
        page.headers()["content-security-policy"].as_bytes().starts_with(b"default-src 'none'; script-src 'self';")
    );
    let again = send(&fake, get_with_header("if-none-match", page.headers()["etag"].clone())).await;
    assert_eq!(again.status(), StatusCode::NOT_MODIFIED);

    let gzipped = send(&fake, get_with_header("accept-encoding", HeaderValue::from_static("br, gzip"))).await;
    assert_eq!(gzipped.headers()["content-encoding"], "gzip");
    let gzipped = to_bytes(gzipped.into_body(), 1 << 20).await.expect("a body");
    let decompressed = std::io::read_to_string(flate2::read::GzDecoder::new(&gzipped[..])).expect("gzip");
    assert_eq!(to_bytes(page.into_body(), 1 << 20).await.expect("a body"), decompressed);
}

#[tokio::test]
async fn the_console_can_be_turned_off() {
    let options = Options { console: false, ..Options::default() };
    let app = services(&FakeCluster::bootstrapped(), options, None).rest(Arc::new(String::new));
    assert_eq!(app.oneshot(get("/")).await.status(), StatusCode::NOT_FOUND);
}
