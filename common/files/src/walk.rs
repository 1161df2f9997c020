//! The one walk over a file's texts. Every reader gets its [`Input`] here, so a server cannot read a file without
//! [`isolation`].

use std::io::Read;

pub(super) use super::containers::Part;
use super::containers::{self, FileStart};
use super::input::{Budget, Input, ReadSeek};
use super::name::printable_name;
use super::{ListFileError, Options, isolation};

/// Receives each part, with its text.
pub(super) type Visit<'a> = dyn FnMut(&Part<'_>, &mut Input<'_, '_>) -> Result<(), ListFileError> + 'a;

/// Visits every part of a file. Returns the names of the members and sheets that were skipped.
pub(super) fn walk(
    name: &str,
    input: &mut dyn ReadSeek,
    options: &Options,
    progress: &mut dyn FnMut(u64),
    visit: &mut Visit<'_>,
) -> Result<Vec<String>, ListFileError> {
    let name = &printable_name(name);
    let mut visit = |part: &Part<'_>, text: &mut dyn Read, budget: &mut Budget<'_>| {
        let mut input = Input::new(part.name, text, options, budget);
        input.begin()?;
        visit(part, &mut input)
    };
    if isolation::is_enabled() {
        let start = FileStart::read(input).map_err(|source| ListFileError::read(name, source))?;
        if !start.is_plain_text() {
            return isolation::unpack(name, (input, start.length), options, progress, &mut visit);
        }
    }
    containers::unpack(name, input, options, progress, &mut visit)
}

/// A note that names skipped members and sheets.
pub(super) fn skipped_note(skipped: &[String]) -> Option<String> {
    (!skipped.is_empty()).then(|| format!("skipped: {}", super::name::some_of(skipped)))
}
