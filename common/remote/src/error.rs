//! Errors from remote sources. Messages never contain a credential, a username or a query string.

use std::time::Duration;

/// A failed request to a remote source.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct SourceError {
    /// A description of the failure.
    pub message: String,
    /// Whether and when to retry.
    pub retry: RetryHint,
}

/// Whether and when to retry a failed request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RetryHint {
    /// The failure is permanent.
    Never,
    /// Retry after a backoff.
    Later,
    /// Retry after the delay that the source requested.
    After(Duration),
}

// === impl SourceError ===

impl SourceError {
    /// An error that a retry cannot fix.
    pub fn permanent(message: impl Into<String>) -> Self {
        Self { message: message.into(), retry: RetryHint::Never }
    }

    /// An error that may go away after a backoff.
    pub fn transient(message: impl Into<String>) -> Self {
        Self { message: message.into(), retry: RetryHint::Later }
    }

    /// Prefixes the message with the operation that failed.
    pub fn with_operation(self, operation: &str) -> Self {
        Self { message: format!("{operation}: {}", self.message), retry: self.retry }
    }
}
