//! Request errors, classified by what the client can do about them.
//!
//! Each service has its own error type. All derive [`Failure`](derive@Failure), which the router's APIs map to a gRPC or
//! HTTP status.

use std::time::Duration;

use dnc_diagnostic::{Diagnose, Reason, reason};
pub use dnc_diagnostic_derive::Failure;

/// The maximum length of a call ID, caller name, correlation ID, or the name of the person who adds or removes an
/// opt-out.
pub const MAX_ID_BYTES: usize = 128;

/// The category of a failure, from the client's point of view.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FailureKind {
    /// The request is invalid. A retry will fail too.
    Invalid,
    /// The credentials are missing or not recognized.
    Unauthenticated,
    /// The client lacks permission.
    Forbidden,
    /// The request refers to a resource that does not exist.
    NotFound,
    /// The resource's type or state does not allow the operation.
    Precondition,
    /// A different resource with the same name or ID already exists.
    Exists,
    /// A concurrent change conflicted. The client can retry the whole operation.
    Aborted,
    /// A rate or capacity limit was reached. The client can retry later.
    Exhausted,
    /// The request failed temporarily, or its outcome is unknown. The client can retry the same request.
    Unavailable,
    /// An internal error in the cluster.
    Internal,
}

/// An error whose message is safe to show to the client.
pub trait Failure: std::error::Error + Diagnose {
    /// The category, which determines the response status.
    fn kind(&self) -> FailureKind;

    /// How long the client should wait before a retry, if known.
    fn retry_after(&self) -> Option<Duration> {
        None
    }

    /// The invalid request field, if this is a validation error.
    fn invalid_field(&self) -> Option<&InvalidField> {
        None
    }
}

/// Converts a retry delay to milliseconds. Rounds up, because a client that retries too early is rejected again.
pub fn ceil_millis(wait: Duration) -> u64 {
    u64::try_from(wait.as_micros().div_ceil(1_000)).unwrap_or(u64::MAX)
}

/// A request field that failed validation.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{field}: {detail}")]
pub struct InvalidField {
    /// The field's name in the request.
    pub field: &'static str,
    /// Describes the problem. Never includes the field's value.
    pub detail: String,
    /// A more specific code than `invalid_field`.
    code: Option<&'static str>,
}

// === impl InvalidField ===

impl InvalidField {
    /// Creates an error with the code `invalid_field`.
    pub fn new(field: &'static str, detail: impl Into<String>) -> Self {
        Self { field, detail: detail.into(), code: None }
    }

    /// Names the rule that the value breaks. Use it for rules that the API's schema cannot express.
    pub fn with_code(self, code: &'static str) -> Self {
        Self { code: Some(code), ..self }
    }

    /// Fails if `text` is longer than `max` bytes.
    pub fn check_len(field: &'static str, text: &str, max: usize) -> Result<(), Self> {
        if text.len() > max {
            return Err(Self::new(field, format!("longer than {max} bytes")));
        }
        Ok(())
    }

    /// Fails if `text` is blank or longer than `max` bytes.
    pub fn require(field: &'static str, text: &str, max: usize) -> Result<(), Self> {
        if text.trim().is_empty() {
            return Err(Self::new(field, "must not be empty"));
        }
        Self::check_len(field, text, max)
    }
}

impl Failure for InvalidField {
    fn kind(&self) -> FailureKind {
        FailureKind::Invalid
    }

    fn invalid_field(&self) -> Option<&InvalidField> {
        Some(self)
    }
}

impl Diagnose for InvalidField {
    fn reason(&self) -> Reason {
        let field = self.field;
        // Reference: A field of the request is invalid, and the message says why.
        self.code.map_or_else(|| reason!("invalid_field", field), |code| Reason::new(code).with("field", &field))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WAIT: Duration = Duration::from_secs(3);

    #[derive(Debug, thiserror::Error, Failure)]
    enum Inner {
        #[error(transparent)]
        #[failure(transparent)]
        Invalid(InvalidField),
        #[error("busy")]
        #[failure(kind = Exhausted, code = "busy", params(resource = _0), retry_after = *_1)]
        Busy(&'static str, Duration),
        #[error("held")]
        #[failure(kind = Precondition, code = "held", params(registry, next = version + 1), retry_after = *wait)]
        Held { registry: String, version: u64, wait: Option<Duration> },
    }

    #[derive(Debug, thiserror::Error, Failure)]
    enum Outer {
        #[error(transparent)]
        #[failure(transparent)]
        Same { cause: Inner },
        #[error("reclassified")]
        #[failure(kind = Internal, reason_of = _0)]
        Reclassified(Inner),
        #[error("renamed")]
        #[failure(kind = _0.kind(), code = "renamed", params(cause = _0.reason().code))]
        Renamed(Inner),
    }

    #[derive(Debug, thiserror::Error, Failure)]
    #[error("gone")]
    #[failure(kind = NotFound, code = "gone")]
    struct Gone;

    fn report(failure: &dyn Failure) -> (FailureKind, Reason, Option<Duration>) {
        (failure.kind(), failure.reason(), failure.retry_after())
    }

    fn busy() -> Inner {
        Inner::Busy("memory", WAIT)
    }

    fn invalid() -> Inner {
        Inner::Invalid(InvalidField::new("name", "is empty"))
    }

    #[test]
    fn a_derived_failure_reports_what_its_attribute_declares() {
        let held = Inner::Held { registry: "federal".into(), version: 7, wait: None };
        assert_eq!(report(&held), (FailureKind::Precondition, reason!("held", registry = "federal", next = 8), None));
        assert_eq!(report(&busy()), (FailureKind::Exhausted, reason!("busy", resource = "memory"), Some(WAIT)));
        assert_eq!(report(&Gone), (FailureKind::NotFound, reason!("gone"), None));
        assert_eq!(held.invalid_field(), None);
    }

    #[test]
    fn a_transparent_variant_passes_on_the_retry_delay_and_the_invalid_field() {
        assert_eq!(report(&Outer::Same { cause: busy() }), report(&busy()));
        assert_eq!(Outer::Same { cause: invalid() }.invalid_field().map(|error| error.field), Some("name"));
    }

    #[test]
    fn any_other_wrapping_variant_takes_only_what_it_names() {
        assert_eq!(report(&Outer::Reclassified(busy())), (FailureKind::Internal, busy().reason(), None));
        assert_eq!(report(&Outer::Renamed(busy())), (FailureKind::Exhausted, reason!("renamed", cause = "busy"), None));
        assert_eq!(Outer::Reclassified(invalid()).invalid_field(), None);
    }
}
