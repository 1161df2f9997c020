//! The file formats that a registry's lists can have.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// The format of a list file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Format {
    /// `NPA,7digits`, one number per line: the National DNC Registry's full list.
    FtcFlat,
    /// One number per line, as plain digits or with punctuation. A file may mix these lines with [`Self::FtcFlat`]
    /// lines.
    Digits,
    /// Nested elements: `<ph val='5550100' />` within `<ac val='416'>` within `<list>`.
    Xml,
    /// CSV with a header row and one or more phone number columns.
    Csv,
    /// `10digits,time,A` or `NPA,7digits,time,D`: the national registry's change list.
    Change,
    /// A layout described by a column mapping.
    Mapped,
    /// A vCard address book. The contacts' phone numbers make up the list.
    Vcard,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("unknown list format: expected ftc_flat, digits, xml, csv, vcard, change or mapped")]
pub struct ParseFormatError;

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
    type Err = ParseFormatError;

    fn from_str(text: &str) -> Result<Self, ParseFormatError> {
        [Self::FtcFlat, Self::Digits, Self::Xml, Self::Csv, Self::Change, Self::Mapped, Self::Vcard]
            .into_iter()
            .find(|format| format.as_str() == text)
            .ok_or(ParseFormatError)
    }
}
