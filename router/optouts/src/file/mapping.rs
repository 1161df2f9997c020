//! The user's own choice of the column for a field.

use std::str::FromStr;

use anyhow::{Context, Error, Result, ensure};

/// `FIELD=COLUMN`: the column with this header is read as that field.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ColumnMapping {
    /// The field, as [`plain`] writes it.
    pub field: String,
    /// The header, as the user wrote it.
    pub column: String,
}

/// Names that differ only in case, spaces, hyphens and underscores are the same.
pub(super) fn plain(name: &str) -> String {
    name.chars().filter(|c| !c.is_whitespace() && !matches!(c, '-' | '_')).flat_map(char::to_lowercase).collect()
}

impl FromStr for ColumnMapping {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        const FORM: &str = "a column mapping must be FIELD=COLUMN, such as notes=Remarks";
        let (field, column) = text.split_once('=').context(FORM)?;
        ensure!(!plain(field).is_empty() && !plain(column).is_empty(), FORM);
        Ok(Self { field: plain(field), column: column.trim().to_owned() })
    }
}
