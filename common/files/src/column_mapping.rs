//! The user's own choice of the column for a field.

use std::str::FromStr;

/// `FIELD=COLUMN`: the column with this header is read as that field.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ColumnMapping {
    /// The field, as [`plain_name`] writes it.
    pub field: String,
    /// The header, as the user wrote it.
    pub column: String,
}

/// Names that differ only in case, spaces, hyphens and underscores are the same.
pub fn plain_name(name: &str) -> String {
    name.chars().filter(|c| !c.is_whitespace() && !matches!(c, '-' | '_')).flat_map(char::to_lowercase).collect()
}

impl FromStr for ColumnMapping {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let is_complete =
            |(field, column): &(&str, &str)| !plain_name(field).is_empty() && !plain_name(column).is_empty();
        let (field, column) = text
            .split_once('=')
            .filter(is_complete)
            .ok_or("a column mapping must be FIELD=COLUMN, such as notes=Remarks")?;
        Ok(Self { field: plain_name(field), column: column.trim().to_owned() })
    }
}
