//! The metadata of a gRPC request.

use std::time::Duration;

pub use dnc_pipeline::tenant;
use dnc_proto::REQUEST_ID_KEY;
use tonic::metadata::MetadataMap;

/// The request id of a gRPC call.
pub fn grpc_request_id(metadata: &MetadataMap) -> String {
    dnc_pipeline::request_id(metadata.get(REQUEST_ID_KEY).map(|value| value.as_bytes()))
}

/// The client's timeout.
pub fn grpc_timeout(headers: &http::HeaderMap) -> Option<Duration> {
    dnc_shortcut::parse_timeout(headers.get("grpc-timeout")?.to_str().ok()?)
}
