//! The file formats that a registry's lists can have.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// The forms that a list file can have.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Format {
    /// `NPA,7digits`, one number a line: the national registry's full list.
    FtcFlat,
    /// One number a line, as digits or as people type it. Lines of this kind and of the one above may stand in one file.
    Digits,
    /// Tags: `<ph val='5550100' />` within `<ac val='416'>` within `<list>`.
    Xml,
    /// Columns under a header, one or more of which hold phone numbers.
    Csv,
    /// `10digits,time,A` or `NPA,7digits,time,D`: the national registry's change list.
    Change,
    /// As a column mapping describes.
    Mapped,
    /// An address book: the numbers of its people.
    Vcard,
}

/// A text that names no format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("unknown list format: expected ftc_flat, digits, xml, csv, vcard, change or mapped")]
pub struct UnknownFormatName;

// === impl Format ===

impl Format {
    /// The name used in configuration and reports.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::FtcFlat => "ftc_flat",
            Self::Digits => "digits",
            Self::Xml => "xml",
            Self::Csv => "csv",
            Self::Change => "change",
            Self::Mapped => "mapped",
            Self::Vcard => "vcard",
        }
    }
}

impl fmt::Display for Format {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl FromStr for Format {
    type Err = UnknownFormatName;

    fn from_str(text: &str) -> Result<Self, UnknownFormatName> {
        [Self::FtcFlat, Self::Digits, Self::Xml, Self::Csv, Self::Change, Self::Mapped, Self::Vcard]
            .into_iter()
            .find(|format| format.as_str() == text)
            .ok_or(UnknownFormatName)
    }
}
