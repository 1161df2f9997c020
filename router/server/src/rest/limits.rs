//! The time limit of a REST request.

use std::time::Duration;

use axum::extract::{Request, State as Shared};
use axum::http::Method;
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use dnc_api::Settings;
use dnc_api::rest::Problem;
use dnc_core::failure::{Failure, Kind};
use dnc_diagnostic::{Diagnose, Reason, reason};

use crate::State;

/// What a room's own limit is given more, so that its own words are heard: it knows best what was done.
const MARGIN: Duration = Duration::from_secs(2);

/// Paths below this one change nothing, by whatever method they are asked.
const CHECKS: &str = "/api/v1/dnc/check";

/// A write that was cut off.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the request timed out and may have been applied; it is safe to retry with the same request ID")]
struct MaybeDone;

impl Failure for MaybeDone {
    fn kind(&self) -> Kind {
        Kind::Unavailable
    }
}

/// Limits the time of a request that neither sends nor receives for long. Its body has been read by now.
pub async fn timely(Shared(state): Shared<State>, request: Request, next: Next) -> Response {
    let path = request.uri().path();
    let limit = time_limit(&state.settings);
    let changes = changes(request.method(), path);
    match tokio::time::timeout(limit, next.run(request)).await {
        Ok(response) => response,
        Err(_) if changes => Problem::of(&MaybeDone).into_response(),
        Err(_) => Problem::too_slow().into_response(),
    }
}

fn time_limit(settings: &Settings) -> Duration {
    settings.check_deadline.max(settings.write_deadline) + MARGIN
}

/// Whether the request may leave something changed.
fn changes(method: &Method, path: &str) -> bool {
    !method.is_safe() && !path.starts_with(CHECKS)
}

impl Diagnose for MaybeDone {
    fn reason(&self) -> Reason {
        reason!("outcome_unknown")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_request_is_cut_off_before_its_service_times_out() {
        let settings = crate::testing::settings();
        assert!(time_limit(&settings) > settings.write_deadline);
    }

    #[test]
    fn only_what_changes_something_may_have_been_done() {
        assert!(changes(&Method::POST, "/api/v1/dnc/suppression"));
        assert!(changes(&Method::DELETE, "/api/v1/dnc/internal/2015550100"));
        assert!(!changes(&Method::POST, "/api/v1/dnc/check/bulk"));
        assert!(!changes(&Method::GET, "/api/v1/dnc/registries"));
        assert!(MaybeDone.to_string().contains("may have been applied"));
    }
}
