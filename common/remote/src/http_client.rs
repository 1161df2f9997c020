//! The HTTP client for remote servers.

use reqwest::Client;
use reqwest::redirect::Policy;

use crate::{SourceError, SyncOptions};

const MAX_REDIRECTS: usize = 5;

/// Builds a client with connect and read timeouts and a redirect limit. It never follows a redirect from HTTPS to HTTP.
pub fn client(options: &SyncOptions) -> Result<Client, SourceError> {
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
    client_with_redirects(options, redirects)
}

/// Like [`client`], with another redirect policy.
pub fn client_with_redirects(options: &SyncOptions, redirects: Policy) -> Result<Client, SourceError> {
    // The crypto provider is process-wide. An error only means that the same one is already installed.
    let _ = rustls::crypto::ring::default_provider().install_default();
    Client::builder()
        .user_agent(concat!("dnc/", env!("CARGO_PKG_VERSION")))
        .redirect(redirects)
        .referer(false)
        .connect_timeout(options.connect_timeout())
        .read_timeout(options.idle_timeout())
        .build()
        .map_err(|error| SourceError::permanent(format!("cannot create the HTTP client: {}", http_cause(error))))
}

/// The message of the root cause, without the URL.
pub fn http_cause(error: reqwest::Error) -> String {
    let error = error.without_url();
    let mut cause: &dyn std::error::Error = &error;
    while let Some(next) = cause.source() {
        cause = next;
    }
    cause.to_string()
}
