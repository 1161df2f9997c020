//! The page for browsing the OpenAPI document. Its viewer is RapiDoc, unchanged from its npm package.

use axum::http::header;
use axum::response::IntoResponse;

/// The page can reach only this router, because people enter their keys in it.
const CSP: &str = "default-src 'none'; connect-src 'self'; script-src 'unsafe-inline'; style-src 'unsafe-inline'; \
    img-src data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'";
const PAGE: &str =
    concat!(include_str!("page.html"), "<script type=\"module\">", include_str!("vendor/rapidoc-min.js"), "</script>");

pub async fn serve() -> impl IntoResponse {
    ([(header::CONTENT_TYPE, "text/html; charset=utf-8"), (header::CONTENT_SECURITY_POLICY, CSP)], PAGE)
}
