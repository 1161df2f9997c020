//! What can go wrong with a request, sorted by what its caller can do about it.
//!
//! Each service has its own error type. They share this trait, which the router's APIs turn into a gRPC or HTTP status.

use std::time::Duration;

use dnc_diagnostic::{Diagnose, Reason, reason};

/// Longest call id, caller, correlation id, and name of whoever enters or removes an opt-out, in bytes.
pub const MAX_ID_BYTES: usize = 128;

/// What a failure means to the caller.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// The request is wrong, and will be wrong again.
    Invalid,
    /// Nobody says who asks, or who says so is not known.
    Unauthenticated,
    /// Whoever asks may not do it.
    Forbidden,
    /// It names something that does not exist.
    NotFound,
    /// It cannot be done with the thing that it names.
    Precondition,
    /// It wants to make what exists already, and is another one.
    Exists,
    /// Somebody else was faster; the whole of it can be tried again.
    Aborted,
    /// Too much of it at once; later it can be tried again.
    Exhausted,
    /// It could not be done now, or it is not known whether it was; the same request can be tried again.
    Unavailable,
    /// A fault of the cluster.
    Internal,
}

/// A failure whose message may be shown to the caller.
pub trait Failure: std::error::Error + Diagnose {
    /// What it means to the caller.
    fn kind(&self) -> Kind;

    /// When it is worth trying again, if that is known.
    fn retry_after(&self) -> Option<Duration> {
        None
    }

    /// The part of the request that is wrong, if it is that.
    fn invalid(&self) -> Option<&Invalid> {
        None
    }
}

/// A time to wait in whole milliseconds: never less than it is, or whoever comes back then is refused again.
pub fn millis(wait: Duration) -> u64 {
    u64::try_from(wait.as_micros().div_ceil(1_000)).unwrap_or(u64::MAX)
}

/// A part of a request that is wrong.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{field}: {detail}")]
pub struct Invalid {
    /// The field, as the request names it.
    pub field: &'static str,
    /// What is wrong. Never repeats what stands in the field.
    pub detail: String,
    /// A more specific code than `invalid_field`.
    code: Option<&'static str>,
}

// === impl Invalid ===

impl Invalid {
    /// What is wrong with a field.
    pub fn new(field: &'static str, detail: impl Into<String>) -> Self {
        Self { field, detail: detail.into(), code: None }
    }

    /// Names the rule that the value breaks. Use it for rules that the API's schema cannot express.
    pub fn with_code(self, code: &'static str) -> Self {
        Self { code: Some(code), ..self }
    }

    /// Refuses a text that is too long.
    pub fn limit(field: &'static str, text: &str, max: usize) -> Result<(), Self> {
        if text.len() > max {
            return Err(Self::new(field, format!("longer than {max} bytes")));
        }
        Ok(())
    }

    /// Refuses an empty text, and one that is too long.
    pub fn require(field: &'static str, text: &str, max: usize) -> Result<(), Self> {
        if text.trim().is_empty() {
            return Err(Self::new(field, "must not be empty"));
        }
        Self::limit(field, text, max)
    }
}

impl Failure for Invalid {
    fn kind(&self) -> Kind {
        Kind::Invalid
    }

    fn invalid(&self) -> Option<&Invalid> {
        Some(self)
    }
}

impl Diagnose for Invalid {
    fn reason(&self) -> Reason {
        let field = self.field;
        self.code.map_or_else(|| reason!("invalid_field", field), |code| Reason::new(code).with("field", &field))
    }
}
