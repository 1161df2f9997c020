//! What pages in a browser may do here, and what browsers and proxies are told.
//!
//! A browser sends requests for whatever page is open, also to a router on the same machine or inside the company. So a page of another
//! site changes nothing here, and reads nothing, unless an operator names that site (`allowed_origins`).

use std::net::IpAddr;

use axum::Router;
use axum::extract::Request;
use axum::http::uri::Authority;
use axum::http::{HeaderMap, HeaderName, HeaderValue, Method, Uri, header};
use dnc_api::rest::IDEMPOTENCY_KEY;
use dnc_api::{Origin, Settings};
use dnc_meta_client::trace::TRACEPARENT;
use dnc_pipeline::Mode;
use dnc_proto::{API_KEY, REQUEST_ID_KEY, RETRY_AFTER_MS, TENANT_DEFAULTED_KEY, TENANT_KEY};
use tower_http::cors::{AllowOrigin, CorsLayer};

/// Said with every answer. A proxy that keeps an answer would say CLEAR after an opt-out.
const TOLD: [(HeaderName, HeaderValue); 3] = [
    (header::CACHE_CONTROL, HeaderValue::from_static("no-store")),
    (header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff")),
    (header::REFERRER_POLICY, HeaderValue::from_static("no-referrer")),
];

/// Lets pages of the named sites ask and read. Without any, browsers let none read.
pub fn with_cors(app: Router, allowed: &[Origin]) -> Router {
    if allowed.is_empty() {
        return app;
    }
    let origins =
        allowed.iter().map(|origin| HeaderValue::from_str(origin.as_str()).expect("checked when it was read"));
    let named = [REQUEST_ID_KEY, TENANT_KEY, API_KEY, IDEMPOTENCY_KEY, TRACEPARENT, "last-event-id"]
        .map(HeaderName::from_static);
    let cors = CorsLayer::new()
        .allow_origin(AllowOrigin::list(origins))
        .allow_methods([Method::GET, Method::POST, Method::PUT, Method::PATCH, Method::DELETE])
        .allow_headers(named.into_iter().chain([header::CONTENT_TYPE, header::AUTHORIZATION]).collect::<Vec<_>>())
        .expose_headers(
            [REQUEST_ID_KEY, RETRY_AFTER_MS, "retry-after", super::check::VERDICT, TENANT_KEY, TENANT_DEFAULTED_KEY]
                .map(HeaderName::from_static),
        );
    app.layer(cors)
}

/// Whether the request comes from a page of another site and would change something, or follow events.
pub fn is_forbidden(request: &Request, settings: &Settings) -> bool {
    // Browsers let any page read a WebSocket. One that is served from the browser's own machine is a developer's.
    let is_socket = request.uri().path() == dnc_api::rest::SOCKET_PATH && !is_of_a_local_page(request.headers());
    (is_socket || !request.method().is_safe())
        && is_of_another_site(request.headers(), &settings.allowed_origins, settings.authentication == Mode::Required)
}

/// Adds the headers that tell browsers and proxies how to treat a response.
pub fn add_headers(headers: &mut HeaderMap) {
    for (name, value) in TOLD {
        headers.entry(name).or_insert(value);
    }
}

/// Whether a page of a site that nobody named sends this. Programs other than browsers send neither of the two headers.
fn is_of_another_site(headers: &HeaderMap, allowed: &[Origin], needs_keys: bool) -> bool {
    let said = |name: HeaderName| headers.get(name).map(|value| value.to_str().unwrap_or_default());
    let origin = said(header::ORIGIN);
    if origin.is_some_and(|origin| allowed.iter().any(|allowed| allowed.as_str().eq_ignore_ascii_case(origin))) {
        return false;
    }
    match (said(HeaderName::from_static("sec-fetch-site")), origin) {
        // What a browser says by itself, and no page can change.
        (Some(site), _) => !matches!(site, "same-origin" | "none"),
        (None, Some(origin)) => match origin.split_once("://") {
            Some((scheme, host)) if Some(host) == said(header::HOST) => !needs_keys && may_be_rebound(scheme, host),
            _ => true,
        },
        (None, None) => false,
    }
}

fn is_of_a_local_page(headers: &HeaderMap) -> bool {
    let origin = headers.get(header::ORIGIN).and_then(|origin| origin.to_str().ok()?.parse::<Uri>().ok());
    origin.is_some_and(|origin| matches!(origin.host(), Some("localhost" | "127.0.0.1" | "[::1]")))
}

/// Whether a foreign site could have pointed this name at the router (DNS rebinding). A browser takes its page for the router's own.
fn may_be_rebound(scheme: &str, host: &str) -> bool {
    let name = host.parse::<Authority>().map(|authority| authority.host().trim_matches(['[', ']']).to_owned());
    scheme != "https" && !name.is_ok_and(|name| name == "localhost" || name.parse::<IpAddr>().is_ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refused(headers: &[(&'static str, &'static str)]) -> bool {
        refused_where(true, headers)
    }

    fn refused_where(needs_keys: bool, headers: &[(&'static str, &'static str)]) -> bool {
        let headers =
            headers.iter().map(|(name, value)| (HeaderName::from_static(name), HeaderValue::from_static(value)));
        is_of_another_site(&headers.collect(), &["https://crm.example".parse().expect("an origin")], needs_keys)
    }

    #[test]
    fn only_browsers_with_pages_of_unnamed_sites_are_refused() {
        let host = ("host", "router:7480");
        assert!(!refused(&[host]), "a program");
        assert!(!refused(&[host, ("origin", "http://router:7480")]), "the router's own page");
        assert!(!refused(&[host, ("origin", "https://crm.example"), ("sec-fetch-site", "cross-site")]), "a named site");
        assert!(!refused(&[("host", "inside"), ("origin", "https://dnc.example"), ("sec-fetch-site", "same-origin")]));
        assert!(refused(&[host, ("origin", "https://other.example")]));
        assert!(refused(&[host, ("origin", "http://router:7481")]), "another port is another site");
        assert!(refused(&[host, ("origin", "null")]), "a page that hides where it is from");
        assert!(refused(&[host, ("sec-fetch-site", "cross-site")]));
        assert!(refused(&[host, ("origin", "http://router:7480"), ("sec-fetch-site", "same-site")]));
    }

    #[test]
    fn without_keys_a_name_that_anybody_could_point_at_the_router_is_another_site() {
        for (host, origin, is_refused) in [
            ("other.example:7480", "http://other.example:7480", true),
            ("localhost.other.example", "http://localhost.other.example", true),
            ("dnc.example", "https://dnc.example", false),
            ("localhost:7480", "http://localhost:7480", false),
            ("10.0.0.7:7480", "http://10.0.0.7:7480", false),
            ("[::1]:7480", "http://[::1]:7480", false),
        ] {
            assert_eq!(refused_where(false, &[("host", host), ("origin", origin)]), is_refused, "{origin}");
        }
    }
}
