//! The time limit of a REST request.

use std::time::Duration;

use axum::extract::{Request, State as Shared};
use axum::http::Method;
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use dnc_admin::report;
use dnc_core::failure::{Failure, Kind};

use super::problem::Problem;
use crate::api::state::State;
use crate::options::Options;

/// What a room's own limit is given more, so that its own words are heard: it knows best what was done.
const MARGIN: Duration = Duration::from_secs(2);

/// The path of a write that takes longer than others.
const WARM: &str = "/internal/dnc/cache/warm";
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
    let limit = time_for(path, &state.options);
    let changes = changes(request.method(), path);
    match tokio::time::timeout(limit, next.run(request)).await {
        Ok(response) => response,
        Err(_) if changes => Problem::of(&MaybeDone).into_response(),
        Err(_) => Problem::too_slow().into_response(),
    }
}

/// The longest that any room may take for what this path asks.
fn time_for(path: &str, options: &Options) -> Duration {
    let room = if path == WARM { report::WARM } else { options.deadline().max(options.write_deadline()) };
    room + MARGIN
}

/// Whether the request may leave something changed.
fn changes(method: &Method, path: &str) -> bool {
    !method.is_safe() && !path.starts_with(CHECKS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_request_is_cut_off_before_its_room_gives_up() {
        let options = Options { deadline_ms: 1_000, write_deadline_ms: 60_000, ..Options::default() };
        for path in ["/api/v1/dnc/check", "/api/v1/dnc/suppression", "/api/v1/dnc/stats"] {
            assert!(time_for(path, &options) > options.write_deadline(), "{path}");
        }
        assert!(time_for(WARM, &options) > report::WARM);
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
