//! What browsers and proxies are told, and what they may send.

use super::*;

#[tokio::test]
async fn no_answer_is_kept_by_a_proxy_and_a_slash_behind_a_path_makes_no_difference() {
    let fake = Fake::founded();
    for path in ["/api/v1/dnc/registries", "/api/v1/dnc/registries/", "/api/v1/dnc/nothing", "/healthz"] {
        let response = send(&fake, get(path)).await;
        assert_eq!(response.status() == StatusCode::OK, !path.ends_with("nothing"), "{path}");
        assert_eq!(response.headers()["cache-control"], "no-store", "{path}");
        assert_eq!(response.headers()["x-content-type-options"], "nosniff", "{path}");
    }
}

#[tokio::test]
async fn a_page_of_another_site_changes_nothing_unless_that_site_is_named() {
    let fake = Fake::founded();
    let by_page = |site: &str| {
        let asked = json!({"phone_number": "2015550100", "reason": "r", "added_by": "a"});
        let asked = post("/api/v1/dnc/suppression", &asked);
        let (mut parts, body) = asked.into_parts();
        parts.headers.insert("origin", site.parse().expect("printable"));
        Request::from_parts(parts, body)
    };
    let problem = expect_problem(&fake, by_page("https://other.example"), StatusCode::FORBIDDEN).await;
    assert_eq!(problem["code"], "foreign-page");
    assert!(fake.written().is_empty());
    let allowed_origins = vec!["https://crm.example".parse().expect("an origin")];
    let options = Options { allowed_origins, ..Options::default() };
    let named = services(&fake, options, None).rest(Arc::new(String::new));
    let response = named.clone().oneshot(by_page("https://crm.example")).await;
    assert!(response.status().is_success(), "{}", response.status());
    assert_eq!(response.headers()["access-control-allow-origin"], "https://crm.example");
    let response = named.oneshot(by_page("https://other.example")).await;
    assert_eq!(response.status(), StatusCode::FORBIDDEN);
    assert!(!response.headers().contains_key("access-control-allow-origin"));
}

#[tokio::test]
async fn a_packed_body_is_refused_and_says_so() {
    let fake = Fake::founded();
    let (mut parts, body) = post("/api/v1/dnc/check", &json!({"phone_number": "2015550100"})).into_parts();
    parts.headers.insert("content-encoding", HeaderValue::from_static("gzip"));
    let problem = expect_problem(&fake, Request::from_parts(parts, body), StatusCode::UNSUPPORTED_MEDIA_TYPE).await;
    assert!(problem["detail"].as_str().is_some_and(|why| why.contains("Content-Encoding")), "{problem}");
}

#[tokio::test]
async fn the_console_comes_with_its_policy_compressed_and_only_when_it_has_changed() {
    let fake = Fake::founded();
    let with = |name, value| Request::get("/").header(name, value).body(Body::empty()).expect("a request");
    let page = send(&fake, get("/")).await;
    assert_eq!(page.headers()["content-type"], "text/html; charset=utf-8");
    assert!(
        page.headers()["content-security-policy"].as_bytes().starts_with(b"default-src 'none'; script-src 'self';")
    );
    let again = send(&fake, with("if-none-match", page.headers()["etag"].clone())).await;
    assert_eq!(again.status(), StatusCode::NOT_MODIFIED);

    let gzipped = send(&fake, with("accept-encoding", HeaderValue::from_static("br, gzip"))).await;
    assert_eq!(gzipped.headers()["content-encoding"], "gzip");
    let gzipped = to_bytes(gzipped.into_body(), 1 << 20).await.expect("a body");
    let unpacked = std::io::read_to_string(flate2::read::GzDecoder::new(&gzipped[..])).expect("gzip");
    assert_eq!(to_bytes(page.into_body(), 1 << 20).await.expect("a body"), unpacked);
}

#[tokio::test]
async fn the_console_can_be_turned_off() {
    let options = Options { console: false, ..Options::default() };
    let app = services(&Fake::founded(), options, None).rest(Arc::new(String::new));
    assert_eq!(app.oneshot(get("/")).await.status(), StatusCode::NOT_FOUND);
}
