//! Stricter import rules for line type (wireless or landline) files. A number that is missing from one can be mistaken
//! for a landline.

use dnc_core::policy::LineFile;
use dnc_core::registry::RegistryKind;
use dnc_diagnostic::reason;
use dnc_files::{FileKind, FileSummary, Options, plain_name};

use super::error::Error;
use super::read::ParsedLists;

/// Adjusts the parser options for a registry type. Lists of wireless numbers tolerate no invalid lines.
pub fn adjust_options(kind: RegistryKind, options: Options) -> Options {
    match kind {
        RegistryKind::LineType(LineFile::WirelessBlocks) => {
            Options { kind: FileKind::WirelessBlocks, max_bad_lines: 0, ..options }
        }
        RegistryKind::LineType(LineFile::PortedToWireless) => Options { max_bad_lines: 0, ..options },
        _ => options,
    }
}

/// Rejects a ported-number file that has ranges, or whose name says that it belongs in the other registry.
pub fn check_files(kind: RegistryKind, lists: &ParsedLists) -> Result<(), Error> {
    let (opposite, phrases): (_, &[&str]) = match kind {
        RegistryKind::LineType(LineFile::PortedToWireless) => {
            (LineFile::PortedToLandline, &["towireline", "tolandline"])
        }
        RegistryKind::LineType(LineFile::PortedToLandline) => (LineFile::PortedToWireless, &["towireless"]),
        _ => return Ok(()),
    };
    let has_ranges = |list: &&FileSummary| list.read_as.columns.len() > 1 || list.numbers > list.lines;
    if let Some(list) = lists.files.iter().flat_map(|file| &file.lists).find(has_ranges) {
        let detail =
            "a row has several numbers, which may be a range; load the NORANGE file, which has one number per line";
        return Err(Error::Incompatible(
            // Reference: The file's name or content shows that it belongs in a registry of another type.
            reason!("wrong_registry_for_file", file = list.name).message(format!("{}: {detail}", list.name)),
        ));
    }
    let mut names = lists.files.iter().flat_map(|file| file.lists.iter().map(|list| &list.name).chain([&file.name]));
    match names.find(|name| phrases.iter().any(|phrase| plain_name(name).contains(phrase))) {
        Some(name) => Err(Error::Incompatible(reason!("wrong_registry_for_file", file = name).message(format!(
            "{name}: by its name, this file belongs in a registry of type {}, but this registry has the type {kind}",
            RegistryKind::LineType(opposite)
        )))),
        None => Ok(()),
    }
}
