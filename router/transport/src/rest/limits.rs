//! The timeout of a REST request.

use std::time::Duration;

use axum::extract::{Request, State as StateExtractor};
use axum::http::Method;
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use dnc_api::Settings;
use dnc_api::rest::Problem;
use dnc_core::base::failure::Failure;

use crate::State;

/// Added to the services' own timeouts so that theirs expire first: a service can report more precisely what was
/// applied.
const TIMEOUT_MARGIN: Duration = Duration::from_secs(2);

/// Paths with this prefix are read-only, whatever the HTTP method.
const CHECK_PATH_PREFIX: &str = "/api/v1/dnc/check";

/// A write timed out, and may or may not have been applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error, Failure)]
#[error("the request timed out and may have been applied; it is safe to retry with the same request ID")]
#[failure(kind = Unavailable, code = "outcome_unknown")]
struct WriteTimeoutError;

/// Middleware that applies the timeout to routes that are not long-running. The body has already been read.
pub async fn enforce_timeout(StateExtractor(state): StateExtractor<State>, request: Request, next: Next) -> Response {
    let path = request.uri().path();
    let timeout = request_timeout(&state.settings);
    let is_write = is_write(request.method(), path);
    match tokio::time::timeout(timeout, next.run(request)).await {
        Ok(response) => response,
        Err(_) if is_write => Problem::from_failure(&WriteTimeoutError).into_response(),
        Err(_) => Problem::timed_out().into_response(),
    }
}

fn request_timeout(settings: &Settings) -> Duration {
    settings.check_timeout.max(settings.write_timeout) + TIMEOUT_MARGIN
}

fn is_write(method: &Method, path: &str) -> bool {
    !method.is_safe() && !path.starts_with(CHECK_PATH_PREFIX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timeout_exceeds_the_service_deadline() {
        let settings = crate::testing::settings();
        assert!(request_timeout(&settings) > settings.write_timeout);
    }

    #[test]
    fn only_writes_have_an_unknown_outcome() {
        assert!(is_write(&Method::POST, "/api/v1/dnc/suppression"));
        assert!(is_write(&Method::DELETE, "/api/v1/dnc/internal/2015550100"));
        assert!(!is_write(&Method::POST, "/api/v1/dnc/check/bulk"));
        assert!(!is_write(&Method::GET, "/api/v1/dnc/registries"));
        assert!(WriteTimeoutError.to_string().contains("may have been applied"));
    }
}
