//! The HTTP client for remote servers.

use reqwest::Client;
use reqwest::redirect::Policy;

use crate::{SourceError, SyncOptions};

/// Redirects that are followed.
const MAX_REDIRECTS: usize = 5;

/// A client that bounds connecting, silence and redirects, and never goes from HTTPS to HTTP.
pub fn client(options: &SyncOptions) -> Result<Client, SourceError> {
    // One TLS library for the process; a second installation is the same one.
    let _ = rustls::crypto::ring::default_provider().install_default();
    let redirects = Policy::custom(|attempt| {
        let from_https = attempt.previous().last().is_some_and(|url| url.scheme() == "https");
        if attempt.previous().len() > MAX_REDIRECTS {
            attempt.error("too many redirects")
        } else if from_https && attempt.url().scheme() != "https" {
            attempt.error("redirect from HTTPS to HTTP")
        } else {
            attempt.follow()
        }
    });
    Client::builder()
        .user_agent(concat!("dnc/", env!("CARGO_PKG_VERSION")))
        .redirect(redirects)
        .referer(false)
        .connect_timeout(options.connect())
        .read_timeout(options.idle())
        .build()
        .map_err(|why| SourceError::never(format!("cannot create the HTTP client: {}", http_cause(why))))
}

/// The innermost cause in words.
pub fn http_cause(error: reqwest::Error) -> String {
    let error = error.without_url();
    let mut cause: &dyn std::error::Error = &error;
    while let Some(next) = cause.source() {
        cause = next;
    }
    cause.to_string()
}
