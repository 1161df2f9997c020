//! The router's gRPC and REST servers: connections, the admission of each request, and its dispatch.
//!
//! The check and gate handlers are here, so that a check crosses no service boundary. Every other operation belongs to
//! a `dnc_api::Service`, and this crate depends on none of them. Start at [`serve_grpc`] and [`serve_http`].

mod admitted;
pub mod grpc;
mod heavy;
pub mod rest;
mod serve;
#[cfg(test)]
mod testing;
mod unread_body;

pub use self::serve::{HttpAdapter, HttpApp, serve_grpc, serve_http};

type State = std::sync::Arc<dnc_api::Context>;

/// A proxy appends to the last of these headers.
fn forwarded_for(headers: &axum::http::HeaderMap) -> Option<&[u8]> {
    let values = headers.get_all(const { axum::http::HeaderName::from_static("x-forwarded-for") });
    values.iter().next_back().map(axum::http::HeaderValue::as_bytes)
}
