//! The metrics of the APIs.

pub use dnc_pipeline::Api;
use metrics::counter;

/// A request ended in an error.
pub fn error(api: Api, code: &'static str) {
    counter!("dnc_api_errors_total", "api" => api.as_str(), "code" => code).increment(1);
}
