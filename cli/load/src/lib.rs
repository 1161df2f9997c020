//! A closed-loop load generator for routers. It checks numbers whose verdicts are known in advance, as fast as the
//! responses arrive.
//!
//! The goal is to measure the router, so a request must cost less to send than to serve. Calls therefore go directly
//! to an HTTP/2 connection, without the layers of a general client, and only the verdicts of a response are decoded.
//! Nothing is retried, because that would hide the router's behavior. Applications should use `dnc-client` instead.
//!
//! Start at [`Client::run`]. [`Credentials`] identifies the client to routers, `connection` implements gRPC over
//! HTTP/2, and [`Tally`] collects the results.

mod client;
mod connection;
mod credentials;
mod tally;

pub use self::client::{CheckMethod, Client, SlimCheckResponse};
pub use self::credentials::{Credentials, dial};
pub use self::tally::{Tally, VerdictCounts, Window};

/// A number to check, with its expected result.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Query {
    /// E.164 digits.
    pub digits: u64,
    /// Whether the expected verdict is LISTED rather than CLEAR.
    pub listed: bool,
}
