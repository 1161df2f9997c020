//! Stage 1: unpacks a file into plain texts. Every reader gets its [`Input`] from [`walk`], so a server cannot read a file
//! without [`isolation`].

mod archive;
pub(crate) mod cancelable;
pub(crate) mod encoding;
pub(crate) mod input;
pub mod isolation;
mod json;
mod unpack;
mod workbook;

use std::io::Read;

use self::input::{Budget, Input, ReadSeek};
use self::unpack::FileStart;
pub(crate) use self::unpack::Part;
use crate::name::printable_name;
use crate::{ListFileError, Options};

/// Receives each part, with its text.
pub(crate) type Visit<'a> = dyn FnMut(&Part<'_>, &mut Input<'_, '_>) -> Result<(), ListFileError> + 'a;

/// Visits every part of a file. Returns the names of the members and sheets that were skipped.
pub(crate) fn walk(
    name: &str,
    input: &mut dyn ReadSeek,
    options: &Options,
    progress: &mut dyn FnMut(u64),
    visit: &mut Visit<'_>,
) -> Result<Vec<String>, ListFileError> {
    let name = &printable_name(name);
    let (mut others, mut is_found) = (Vec::new(), false);
    let mut visit = |part: &Part<'_>, text: &mut dyn Read, budget: &mut Budget<'_>| {
        let own_name = part.sheet.unwrap_or(part.name);
        if options.sheet.as_ref().is_some_and(|sheet| crate::plain_name(sheet) != crate::plain_name(own_name)) {
            others.push(own_name.to_owned());
            return Ok(());
        }
        is_found = true;
        let mut input = Input::new(part.name, text, options, budget);
        input.begin()?;
        visit(part, &mut input)
    };
    let start = isolation::is_enabled().then(|| FileStart::read(input)).transpose();
    let skipped = match start.map_err(|source| ListFileError::read(name, source))? {
        Some(start) if !start.is_plain_text() => {
            isolation::unpack(name, (input, start.length), options, progress, &mut visit)
        }
        _ => unpack::unpack(name, input, options, progress, &mut visit),
    }?;
    if !is_found && !others.is_empty() {
        return Err(ListFileError::NoSuchSheet { file: name.into(), parts: crate::name::some_of(&others) });
    }
    Ok([skipped, others].concat())
}

/// A note that names skipped members and sheets.
pub(crate) fn skipped_note(skipped: &[String]) -> Option<String> {
    (!skipped.is_empty()).then(|| format!("skipped: {}", crate::name::some_of(skipped)))
}
