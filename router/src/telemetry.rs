//! The metrics of the APIs.

pub use dnc_pipeline::Api;
use metrics::counter;

/// A request ended in an error.
pub fn error(api: Api, code: &'static str) {
    counter!("dnc_api_errors_total", "api" => api.as_str(), "code" => code).increment(1);
}

/// Starts the metrics that alerts use at zero, so that their first increase is visible.
pub fn initialize() {
    dnc_pipeline::telemetry::initialize();
    dnc_cluster::telemetry::initialize();
    dnc_lists::telemetry::initialize();
    dnc_optouts::telemetry::initialize();
    dnc_events::telemetry::initialize();
}
