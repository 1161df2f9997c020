//! The metrics of the APIs.

pub use dnc_pipeline::Api;
use metrics::counter;

/// Counts a failed request.
pub fn count_error(api: Api, code: &'static str) {
    counter!("dnc_api_errors_total", "api" => api.as_str(), "code" => code).increment(1);
}
