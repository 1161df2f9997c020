//! The web console: serves the files of `assets/` and the manual, which are embedded in the binary.
//!
//! The files are the same for all users and need no API key. The console gets all of its data from the API, like any
//! other client.

use std::io::Write;
use std::sync::{Arc, LazyLock};

use axum::Router;
use axum::body::Bytes;
use axum::http::{HeaderMap, HeaderName, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use flate2::Compression;
use flate2::write::GzEncoder;
use sha2::{Digest, Sha256};

/// Names and contents, listed by `build.rs`.
const FILES: &[(&str, &[u8])] = include!(concat!(env!("OUT_DIR"), "/console.rs"));

/// The Content Security Policy: only these files can load or run, and Trusted Types lets only lit-html templates create
/// HTML from strings.
const CSP: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; connect-src 'self'; \
    base-uri 'none'; form-action 'self'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types lit-html";

/// Serves the page at `/` and its assets under `/console`.
pub fn routes() -> Router {
    FILES.iter().fold(Router::new(), |routes, &(name, content)| {
        let Some(media_type) = media_type(name) else { return routes };
        let path = if name == "index.html" { "/".into() } else { format!("/console/{name}") };
        // Compress lazily, so that an unused console costs nothing.
        let file = Arc::new(LazyLock::new(move || Asset::new(media_type, content)));
        routes.route(&path, get(async move |request_headers: HeaderMap| file.respond(&request_headers)))
    })
}

/// Returns `None` for files that are not served, such as editor backups.
fn media_type(name: &str) -> Option<&'static str> {
    Some(match name.rsplit_once('.')?.1 {
        "html" => "text/html; charset=utf-8",
        "js" => "text/javascript; charset=utf-8",
        "css" => "text/css; charset=utf-8",
        "svg" => "image/svg+xml",
        "png" => "image/png",
        "json" => "application/json",
        "txt" | "csv" | "xml" => "text/plain; charset=utf-8",
        "zip" => "application/zip",
        _ => return None,
    })
}

struct Asset {
    media_type: &'static str,
    content: &'static [u8],
    gzipped: Bytes,
    /// A weak ETag, because it covers both encodings.
    etag: String,
}

// === impl Asset ===

impl Asset {
    fn new(media_type: &'static str, content: &'static [u8]) -> Self {
        let mut gzip = GzEncoder::new(Vec::new(), Compression::best());
        let gzipped = gzip.write_all(content).and_then(|()| gzip.finish()).expect("writing to a Vec cannot fail");
        let digest: String = Sha256::digest(content).iter().take(16).map(|byte| format!("{byte:02x}")).collect();
        Self { media_type, content, gzipped: gzipped.into(), etag: format!("W/\"{digest}\"") }
    }

    fn respond(&self, request_headers: &HeaderMap) -> Response {
        let headers = [
            (header::CONTENT_TYPE, self.media_type),
            (header::CONTENT_SECURITY_POLICY, CSP),
            (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
            (header::REFERRER_POLICY, "no-referrer"),
            // Cache, but always revalidate, so that a page never mixes old and new files after an upgrade.
            (header::CACHE_CONTROL, "no-cache"),
            (header::ETAG, &self.etag),
            (header::VARY, "accept-encoding"),
        ];
        if header_contains(request_headers, header::IF_NONE_MATCH, &self.etag) {
            (StatusCode::NOT_MODIFIED, headers).into_response()
        } else if header_contains(request_headers, header::ACCEPT_ENCODING, "gzip") {
            (headers, [(header::CONTENT_ENCODING, "gzip")], self.gzipped.clone()).into_response()
        } else {
            (headers, self.content).into_response()
        }
    }
}

/// Whether a comma-separated header contains `item`.
fn header_contains(headers: &HeaderMap, name: HeaderName, item: &str) -> bool {
    let lists = headers.get_all(name).into_iter().filter_map(|value| value.to_str().ok());
    lists.flat_map(|list| list.split(',')).any(|value| value.trim() == item)
}
