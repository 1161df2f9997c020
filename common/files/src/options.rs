//! The options and limits for reading a file.

use jiff::civil::Date;
use serde::{Deserialize, Serialize};

use crate::{Format, ListFileError, Mapping, NamePattern};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Options {
    /// Overrides format detection.
    pub format: Option<Format>,
    /// The registry's mapping, which replaces all detection.
    pub mapping: Option<Mapping>,
    /// The pattern of file names that contain area codes and dates.
    pub names: Option<NamePattern>,
    /// The time of changes that have none, if the file's name has no date either.
    pub list_date: Option<Date>,
    /// The calling code of numbers that have none.
    pub default_country: u16,
    /// The length of national numbers in `default_country`. It is built in for 1, 44, 61, 65 and 91. Without it, other
    /// countries' numbers need a plus sign.
    pub national_digits: Option<u8>,
    /// The only phone columns, as comma-separated names or positions. Flag and status columns are then ignored.
    pub csv_column: Option<String>,
    /// The kind of file, which determines the fields that its columns can have.
    pub kind: FileKind,
    /// The only sheet or archive member to read.
    pub sheet: Option<String>,
    /// The process that unpacks a file does not need these.
    #[serde(skip)]
    pub layout: crate::LayoutChoices,
    /// The limit on the unpacked size, including all members of an archive.
    pub max_bytes: u64,
    /// The most bytes of a workbook that are kept in memory: all but its sheets.
    pub max_workbook_bytes: u64,
    /// The longest line, or tag, in bytes.
    pub max_line_bytes: usize,
    /// The limit on the compression ratio. Lists compress about 10 to 1.
    pub max_ratio: u64,
    /// The most files in an archive.
    pub max_files: usize,
    /// The number of invalid lines that are reported and skipped before the file is rejected.
    pub max_bad_lines: u64,
    /// Whether a truncated last line fails the file, however many bad lines are tolerated.
    pub rejects_truncated: bool,
    /// The number of invalid lines that are reported individually.
    pub max_reported: usize,
    /// The size limit of [`crate::Rejects`]; 0 collects none.
    pub max_reject_bytes: usize,
    /// Accepts a file without numbers. It is a full list, unless `format` or `mapping` makes it a change list.
    pub allow_empty: bool,
    /// Whether the inbound and filtered rows of a call log are returned too.
    #[serde(skip)]
    pub returns_skipped_calls: bool,
}

/// The use of a file. A wrong guess that only blocks a call in one kind can allow a call in another.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FileKind {
    #[default]
    List,
    /// Numbers to remove from a list.
    ListRemoval,
    OptOuts,
    /// Opt-outs to remove.
    Removals,
    Exemptions,
    Calls,
    /// The wireless block file, which has a row for each 1,000 numbers.
    WirelessBlocks,
    Leads,
    /// Answers from the Reassigned Numbers Database.
    Reassigned,
    /// The numbers that carriers have deactivated.
    Deactivations,
}

impl FileKind {
    /// Whether a file must be a single table, because a list of bare numbers is not enough.
    pub(crate) fn needs_table(self) -> bool {
        matches!(self, Self::Exemptions | Self::Calls | Self::Reassigned)
    }

    /// Whether the file's numbers can become callable.
    pub(crate) fn allows_calls(self) -> bool {
        matches!(self, Self::ListRemoval | Self::Removals | Self::Exemptions)
    }
}

impl Default for Options {
    fn default() -> Self {
        Self {
            format: None,
            mapping: None,
            names: None,
            list_date: None,
            default_country: 1,
            national_digits: None,
            csv_column: None,
            kind: FileKind::List,
            sheet: None,
            layout: Default::default(),
            max_bytes: 16 << 30,
            max_workbook_bytes: 256 << 20,
            max_line_bytes: 16 << 10,
            max_ratio: 200,
            max_files: 1_000,
            max_bad_lines: 0,
            rejects_truncated: false,
            max_reported: 20,
            max_reject_bytes: 0,
            allow_empty: false,
            returns_skipped_calls: false,
        }
    }
}

impl Options {
    /// Returns the validated mapping, if there is one.
    pub(crate) fn mapping(&self) -> Result<Option<&Mapping>, ListFileError> {
        match (&self.mapping, self.format) {
            (Some(mapping), None | Some(Format::Mapped)) => {
                mapping.check()?;
                Ok(Some(mapping))
            }
            (Some(_), Some(format)) => Err(ListFileError::MappingAndFormat(format)),
            (None, Some(Format::Mapped)) => Err(ListFileError::MappingAndFormat(Format::Mapped)),
            (None, _) => Ok(None),
        }
    }
}
