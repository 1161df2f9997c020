//! File names in reports, and what they declare.

pub(super) use dnc_core::list_name::printable;

use super::{Declared, Options, declared_by};

/// Names longer than this are cut in reports.
const MAX_NAME_CHARS: usize = 200;

/// A file's name as it may stand in a report or a log.
pub(super) fn printable_name(name: &str) -> String {
    printable(name, MAX_NAME_CHARS)
}

// === impl Options ===

impl Options {
    /// What a file declares by its name: as the pattern says that is set for such files, or else as the national registry's.
    pub fn declared(&self, name: &str) -> Declared {
        declared_by(self.names.as_ref(), name)
    }
}
