//! File names in reports, and what they declare.

pub(super) use dnc_core::list_name::printable;

use super::{ListMetadata, Options, parse_list_name};

/// Names longer than this are cut in reports.
const MAX_NAME_CHARS: usize = 200;

/// A file's name as it may stand in a report or a log.
pub(super) fn printable_name(name: &str) -> String {
    printable(name, MAX_NAME_CHARS)
}

/// The first few names of a list, for a message.
pub(super) fn some_of(names: &[String]) -> String {
    const SHOWN: usize = 10;
    let shown = names[..names.len().min(SHOWN)].join(", ");
    if names.len() > SHOWN { format!("{shown} and {} more", names.len() - SHOWN) } else { shown }
}

// === impl Options ===

impl Options {
    /// What a file declares by its name: as the pattern says that is set for such files, or else as the national registry's.
    pub fn declared(&self, name: &str) -> ListMetadata {
        parse_list_name(self.names.as_ref(), name)
    }
}
