//! The web console: the files of `assets/`, from the binary.
//!
//! They are the same for everybody and need no key. All that the console shows it asks the API for, like any other caller.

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

/// Nothing runs or is loaded but these files, and no text becomes markup but through their templates.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; connect-src 'self'; \
    base-uri 'none'; form-action 'self'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types lit-html";

/// The page at `/`, and what it loads under `/console`.
pub fn routes() -> Router {
    FILES.iter().fold(Router::new(), |routes, &(name, content)| {
        let Some(media_type) = media_type(name) else { return routes };
        let path = if name == "index.html" { "/".into() } else { format!("/console/{name}") };
        // A router whose console nobody opens spends nothing on it.
        let file = Arc::new(LazyLock::new(move || File::new(media_type, content)));
        routes.route(&path, get(async move |asked: HeaderMap| file.answer(&asked)))
    })
}

/// None for what is no part of a page, such as an editor's leftovers.
fn media_type(name: &str) -> Option<&'static str> {
    Some(match name.rsplit_once('.')?.1 {
        "html" => "text/html; charset=utf-8",
        "js" => "text/javascript; charset=utf-8",
        "css" => "text/css; charset=utf-8",
        "svg" => "image/svg+xml",
        "txt" => "text/plain; charset=utf-8",
        _ => return None,
    })
}

struct File {
    media_type: &'static str,
    content: &'static [u8],
    gzipped: Bytes,
    /// Weak, for it stands for both encodings.
    tag: String,
}

// === impl File ===

impl File {
    fn new(media_type: &'static str, content: &'static [u8]) -> Self {
        let mut gzip = GzEncoder::new(Vec::new(), Compression::best());
        let gzipped = gzip.write_all(content).and_then(|()| gzip.finish()).expect("memory takes all that is written");
        let digest: String = Sha256::digest(content).iter().take(16).map(|byte| format!("{byte:02x}")).collect();
        Self { media_type, content, gzipped: gzipped.into(), tag: format!("W/\"{digest}\"") }
    }

    fn answer(&self, asked: &HeaderMap) -> Response {
        let told = [
            (header::CONTENT_TYPE, self.media_type),
            (header::CONTENT_SECURITY_POLICY, POLICY),
            (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
            (header::REFERRER_POLICY, "no-referrer"),
            // Kept, but asked for each time: after an upgrade no page is made of old and new files.
            (header::CACHE_CONTROL, "no-cache"),
            (header::ETAG, &self.tag),
            (header::VARY, "accept-encoding"),
        ];
        if names(asked, header::IF_NONE_MATCH, &self.tag) {
            (StatusCode::NOT_MODIFIED, told).into_response()
        } else if names(asked, header::ACCEPT_ENCODING, "gzip") {
            (told, [(header::CONTENT_ENCODING, "gzip")], self.gzipped.clone()).into_response()
        } else {
            (told, self.content).into_response()
        }
    }
}

/// Whether a header that is a list has this item.
fn names(headers: &HeaderMap, list: HeaderName, item: &str) -> bool {
    let lists = headers.get_all(list).into_iter().filter_map(|value| value.to_str().ok());
    lists.flat_map(|list| list.split(',')).any(|named| named.trim() == item)
}
