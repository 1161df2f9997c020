//! The wire formats of dialers and phone switches: [`dialed`] numbers, the Redis protocol ([`resp`]) and [`sip`].
//!
//! This crate does no I/O and makes no decisions, so `tests/fuzz` can drive all of it. The servers are in
//! `dnc_integrations`.

pub mod dialed;
pub mod resp;
pub mod sip;

use dnc_core::verdict::Verdict;

/// The one-word result of a check, as sent to dialers and switches. No word starts with another, so a truncated reply
/// cannot be mistaken for another outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DialOutcome {
    /// The only outcome that allows the call.
    Clear,
    /// An opt-out, a rule or a list blocks the number.
    Listed,
    /// The verdict is UNKNOWN, or the router is overloaded.
    Unknown,
    /// Not a phone number.
    Invalid,
    /// The API key, the tenant or the request is wrong.
    Error,
}

impl DialOutcome {
    /// The uppercase name that is sent to clients.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Clear => "CLEAR",
            Self::Listed => "LISTED",
            Self::Unknown => "UNKNOWN",
            Self::Invalid => "INVALID",
            Self::Error => "ERROR",
        }
    }
}

impl From<Verdict> for DialOutcome {
    fn from(verdict: Verdict) -> Self {
        match verdict {
            Verdict::Clear => Self::Clear,
            Verdict::Listed => Self::Listed,
            Verdict::Unknown(_) => Self::Unknown,
        }
    }
}
