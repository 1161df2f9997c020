//! The gRPC side of a service.

mod messages;
mod methods;
mod status;

pub use self::messages::{Requests, Responses, decode, encode, encode_stream, with_progress};
pub use self::methods::{MAX_REQUEST_BYTES, Method, Methods};
pub use self::status::{status, status_with_reason, status_with_request_id};
