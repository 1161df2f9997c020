//! File and column names in messages.

pub(crate) use dnc_core::registry::list_name::printable;

use crate::{ListMetadata, Options, parse_list_name};

const MAX_NAME_CHARS: usize = 200;

/// Shortens and sanitizes a file name for a report or log.
pub(crate) fn printable_name(name: &str) -> String {
    printable(name, MAX_NAME_CHARS)
}

/// The first few names of a list, for a message.
pub(crate) fn some_of(names: &[String]) -> String {
    const SHOWN: usize = 10;
    let shown = names[..names.len().min(SHOWN)].join(", ");
    if names.len() > SHOWN { format!("{shown} and {} more", names.len() - SHOWN) } else { shown }
}

impl Options {
    /// The area codes and date in a file's name, by the registry's pattern or the FTC's convention.
    pub fn declared(&self, name: &str) -> ListMetadata {
        parse_list_name(self.names.as_ref(), name)
    }
}
