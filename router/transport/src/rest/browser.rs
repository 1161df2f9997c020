//! CORS, protection against cross-site requests, and response headers for browsers and proxies.
//!
//! Any open page can make a browser send requests, including to a router on the same machine or the company network. A
//! page from another origin may therefore neither write nor read responses, unless an operator lists it in
//! `allowed_origins`. The exception is that pages from localhost may open the event WebSocket.

use std::net::IpAddr;

use axum::Router;
use axum::extract::Request;
use axum::http::uri::Authority;
use axum::http::{HeaderMap, HeaderName, HeaderValue, Method, Uri, header};
use dnc_api::rest::IDEMPOTENCY_KEY;
use dnc_api::{Origin, Settings};
use dnc_meta_client::trace::TRACEPARENT;
use dnc_pipeline::AuthMode;
use dnc_proto::{API_KEY, OMIT_KEY, REQUEST_ID_KEY, RETRY_AFTER_MS, TENANT_DEFAULTED_KEY, TENANT_KEY};
use tower_http::cors::{AllowOrigin, CorsLayer};

/// Added to every response. A caching proxy could otherwise return CLEAR after an opt-out.
const SECURITY_HEADERS: [(HeaderName, HeaderValue); 3] = [
    (header::CACHE_CONTROL, HeaderValue::from_static("no-store")),
    (header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff")),
    (header::REFERRER_POLICY, HeaderValue::from_static("no-referrer")),
];

/// Enables CORS for the allowed origins. With an empty list, browsers block all cross-origin reads.
pub fn with_cors(app: Router, allowed: &[Origin]) -> Router {
    if allowed.is_empty() {
        return app;
    }
    let origins =
        allowed.iter().map(|origin| HeaderValue::from_str(origin.as_str()).expect("origins are validated when parsed"));
    let custom_headers = [REQUEST_ID_KEY, TENANT_KEY, OMIT_KEY, API_KEY, IDEMPOTENCY_KEY, TRACEPARENT, "last-event-id"]
        .map(HeaderName::from_static);
    let cors = CorsLayer::new()
        .allow_origin(AllowOrigin::list(origins))
        .allow_methods([Method::GET, Method::POST, Method::PUT, Method::PATCH, Method::DELETE])
        .allow_headers(
            custom_headers.into_iter().chain([header::CONTENT_TYPE, header::AUTHORIZATION]).collect::<Vec<_>>(),
        )
        .expose_headers(
            [
                REQUEST_ID_KEY,
                RETRY_AFTER_MS,
                "retry-after",
                super::gate::VERDICT_HEADER,
                super::gate::WARNINGS_HEADER,
                "dnc-until",
                "dnc-next-allowed",
                "dnc-download-id",
                TENANT_KEY,
                TENANT_DEFAULTED_KEY,
            ]
            .map(HeaderName::from_static),
        );
    app.layer(cors)
}

/// Whether the request is a write or an event subscription from a page whose origin is not allowed.
pub fn is_forbidden(request: &Request, settings: &Settings) -> bool {
    // Browsers let any page read a WebSocket. Pages from localhost are exempt, because they belong to a developer.
    let is_socket = request.uri().path() == dnc_api::rest::SOCKET_PATH && !is_localhost_origin(request.headers());
    (is_socket || !request.method().is_safe())
        && is_untrusted_origin(
            request.headers(),
            &settings.allowed_origins,
            settings.authentication == AuthMode::Required,
        )
}

/// Adds the headers that tell browsers and proxies how to treat a response.
pub fn add_headers(headers: &mut HeaderMap, settings: &Settings) {
    if settings.sends_hsts {
        headers.insert(header::STRICT_TRANSPORT_SECURITY, HeaderValue::from_static("max-age=31536000"));
    }
    for (name, value) in SECURITY_HEADERS {
        headers.entry(name).or_insert(value);
    }
}

/// Whether the request comes from a page of another origin that is not in `allowed`. Clients other than browsers send
/// neither `Origin` nor `Sec-Fetch-Site`.
fn is_untrusted_origin(headers: &HeaderMap, allowed: &[Origin], is_auth_required: bool) -> bool {
    let header_value = |name: HeaderName| headers.get(name).map(|value| value.to_str().unwrap_or_default());
    let origin = header_value(header::ORIGIN);
    if origin.is_some_and(|origin| allowed.iter().any(|allowed| allowed.as_str().eq_ignore_ascii_case(origin))) {
        return false;
    }
    match (header_value(HeaderName::from_static("sec-fetch-site")), origin) {
        // The browser sets this header, and a page cannot override it.
        (Some(site), _) => !matches!(site, "same-origin" | "none"),
        (None, Some(origin)) => match origin.split_once("://") {
            Some((scheme, host)) if Some(host) == header_value(header::HOST) => {
                !is_auth_required && may_be_rebound(scheme, host)
            }
            _ => true,
        },
        (None, None) => false,
    }
}

fn is_localhost_origin(headers: &HeaderMap) -> bool {
    let origin = headers.get(header::ORIGIN).and_then(|origin| origin.to_str().ok()?.parse::<Uri>().ok());
    origin.is_some_and(|origin| matches!(origin.host(), Some("localhost" | "127.0.0.1" | "[::1]")))
}

/// Whether another site could have pointed this host name at the router (DNS rebinding). The browser would then treat
/// that site's page as same-origin.
fn may_be_rebound(scheme: &str, host: &str) -> bool {
    let name = host.parse::<Authority>().map(|authority| authority.host().trim_matches(['[', ']']).to_owned());
    scheme != "https" && !name.is_ok_and(|name| name == "localhost" || name.parse::<IpAddr>().is_ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rejects(headers: &[(&'static str, &'static str)]) -> bool {
        rejects_with(true, headers)
    }

    fn rejects_with(is_auth_required: bool, headers: &[(&'static str, &'static str)]) -> bool {
        let headers =
            headers.iter().map(|(name, value)| (HeaderName::from_static(name), HeaderValue::from_static(value)));
        is_untrusted_origin(&headers.collect(), &["https://crm.example".parse().expect("an origin")], is_auth_required)
    }

    #[test]
    fn only_browser_requests_from_unlisted_origins_are_rejected() {
        let host = ("host", "router:7480");
        assert!(!rejects(&[host]), "not a browser");
        assert!(!rejects(&[host, ("origin", "http://router:7480")]), "the router's own page");
        assert!(
            !rejects(&[host, ("origin", "https://crm.example"), ("sec-fetch-site", "cross-site")]),
            "an allowed origin"
        );
        assert!(!rejects(&[("host", "inside"), ("origin", "https://dnc.example"), ("sec-fetch-site", "same-origin")]));
        assert!(rejects(&[host, ("origin", "https://other.example")]));
        assert!(rejects(&[host, ("origin", "http://router:7481")]), "another port is another site");
        assert!(rejects(&[host, ("origin", "null")]), "an opaque origin");
        assert!(rejects(&[host, ("sec-fetch-site", "cross-site")]));
        assert!(rejects(&[host, ("origin", "http://router:7480"), ("sec-fetch-site", "same-site")]));
    }

    #[test]
    fn rebindable_host_is_rejected_without_authentication() {
        for (host, origin, is_rejected) in [
            ("other.example:7480", "http://other.example:7480", true),
            ("localhost.other.example", "http://localhost.other.example", true),
            ("dnc.example", "https://dnc.example", false),
            ("localhost:7480", "http://localhost:7480", false),
            ("10.0.0.7:7480", "http://10.0.0.7:7480", false),
            ("[::1]:7480", "http://[::1]:7480", false),
        ] {
            assert_eq!(rejects_with(false, &[("host", host), ("origin", origin)]), is_rejected, "{origin}");
        }
    }
}
