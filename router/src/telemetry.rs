//! The metrics of the APIs.

pub use dnc_pipeline::Api;
use metrics::counter;

/// A request ended in an error.
pub fn error(api: Api, code: &'static str) {
    counter!("dnc_api_errors_total", "api" => api.as_str(), "code" => code).increment(1);
}

/// Describes all metrics of a router, for the exporter.
pub fn describe() {
    dnc_pipeline::telemetry::describe();
    dnc_cluster::telemetry::describe();
    dnc_lists::telemetry::describe();
    dnc_optouts::telemetry::describe();
    dnc_admin::telemetry::describe();
    dnc_audit::telemetry::describe();
    dnc_events::telemetry::describe();
    metrics::describe_counter!("dnc_api_errors_total", "requests that ended in an error");
}
