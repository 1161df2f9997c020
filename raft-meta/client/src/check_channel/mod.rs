//! Check channels: dedicated router-to-node connections for check requests.
//!
//! A node serves a check in microseconds, and a gRPC call costs both sides many times that. On a check channel, each
//! request and response is a length-prefixed message. Responses arrive in request order, so they need no IDs. Both
//! sides write all pending messages together. The node and cluster IDs are verified once, in the handshake.
//!
//! Check channels share the node's gRPC port, and [`incoming`] distinguishes the protocols by their first byte. All
//! other requests to nodes use gRPC, as do checks where there are no real connections, such as in the simulation.

mod client;
mod frame;
mod server;
#[cfg(test)]
mod tests;

pub use self::client::CheckChannel;
pub use self::server::{CheckHandler, incoming};
