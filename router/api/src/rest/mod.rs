//! The REST side of a service: route groups, extractors, errors and shared OpenAPI parameters.

pub mod body;
mod extract;
pub mod problem;
mod schemas;
mod write_id;

use axum::extract::Request;
use axum::response::Response;
use dnc_diagnostic::{AdviceTable, Diagnostic};
pub use dnc_proto::json::{AreaText, IdText, NameText, PhoneText};
use utoipa_axum::router::OpenApiRouter;

pub use self::extract::{Body, NamePath, OptionalBody, Params, PhonePath, Tenant, media_type};
pub use self::problem::{Problem, body_problem, parameter_problem};
pub use self::schemas::{Binary, IdempotencyKeyHeader, RegistryPath, TenantHeader};
pub use self::write_id::{IDEMPOTENCY_KEY, WriteId};

/// For each error code, a hint about which REST parameter resolves the error.
pub(crate) const ADVICE: AdviceTable = AdviceTable(include_str!("advice.tsv"));

/// The text of a response's `notes`, with advice for a REST client.
pub fn notes(diagnostics: &[Diagnostic]) -> Vec<String> {
    diagnostics.iter().map(|note| ADVICE.render(note)).collect()
}

/// The path of the WebSocket. The server needs it, because browsers do not apply the same-origin policy there.
pub const SOCKET_PATH: &str = "/ws/dnc";

/// The routes of all services, grouped by the middleware that they get.
#[derive(Default)]
pub struct Routes {
    /// Subject to the router's request timeout.
    pub standard: Vec<OpenApiRouter>,
    /// Like `standard`, and an `Idempotency-Key` is also bound to the request's content.
    pub idempotent: Vec<OpenApiRouter>,
    /// Uploads, downloads and other operations that limit their own time.
    pub long: Vec<OpenApiRouter>,
    /// Called for each routed request.
    pub interceptors: Vec<Interceptor>,
}

/// Inspects a request before admission. The filter that it may return sees the response, even if the server rejects the
/// request.
pub type Interceptor = Box<dyn Fn(&mut Request) -> Option<ResponseFilter> + Send + Sync>;

/// Observes or replaces a complete response.
pub type ResponseFilter = Box<dyn FnOnce(Response) -> Response + Send>;
