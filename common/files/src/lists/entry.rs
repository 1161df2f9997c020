//! The entries of a list: numbers, or changes to them.

use jiff::civil::DateTime;
use serde::{Deserialize, Serialize};

use dnc_core::number::PhoneNumber;

/// All entries of a file are of the same variant.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Entry {
    Number(PhoneNumber),
    Change(ListChange),
}

/// One line of a change list.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ListChange {
    pub number: PhoneNumber,
    /// In UTC. A date means midnight, and a time without a zone counts as UTC.
    pub at: DateTime,
    pub action: Action,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Action {
    Add,
    Delete,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ListKind {
    /// A number that is not in the file is not listed.
    Full,
    /// A number that is not in the file is unchanged.
    Changes,
}

impl Entry {
    pub const fn number(self) -> PhoneNumber {
        match self {
            Self::Number(number) => number,
            Self::Change(change) => change.number,
        }
    }
}

impl ListKind {
    /// The name used in configuration and reports.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Full => "full",
            Self::Changes => "changes",
        }
    }
}
