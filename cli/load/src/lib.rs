//! Load on routers: numbers of which it is known whether they are listed, asked as fast as answers come.
//!
//! What is measured is a router, so asking must cost less than answering: calls go straight to an HTTP/2 connection, without the
//! layers of a general client, and of answers no more than the verdicts is read. Nothing is asked again, for what a router does is
//! what counts; who wants answers rather than figures takes `dnc-client`.
//!
//! Start at [`Client::ask`]. [`Caller`] is whom routers see, `connection` is gRPC over HTTP/2, [`Tally`] is what comes out.

mod ask;
mod caller;
mod connection;
mod tally;

pub use self::ask::{Checked, Client, Way};
pub use self::caller::{Caller, dial};
pub use self::tally::{Tally, Verdicts, Window};

/// A number to ask about, and what is true of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Query {
    /// E.164 digits.
    pub digits: u64,
    /// Whether it is listed.
    pub listed: bool,
}
