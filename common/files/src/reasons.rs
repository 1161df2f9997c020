//! The code of notes about a file, and the kind of its errors.

use dnc_core::base::failure::FailureKind;
use dnc_diagnostic::{Diagnostic, reason};

/// Gives a code to notes about how a file was read.
pub fn reading_notes(notes: impl IntoIterator<Item = String>) -> Vec<Diagnostic> {
    // Reference: This note describes how the file was read.
    notes.into_iter().map(|note| reason!("file_layout").info(note)).collect()
}

/// Whether a file that failed with this code is at fault, or can be sent again.
pub fn failure_kind(code: &str) -> FailureKind {
    if code == "unpacking_interrupted" { FailureKind::Unavailable } else { FailureKind::Invalid }
}
