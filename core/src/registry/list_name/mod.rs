//! Extracts a list's declared area codes and date from its file name.

mod date;
mod pattern;

use std::collections::BTreeSet;

use jiff::civil::Date;
use serde::{Deserialize, Serialize};

pub use self::date::{date_in_name, period_in_name};
pub use self::pattern::{NamePattern, NamePatternError};
use crate::number::area::Area;

/// The coverage and date that a list declares. They are never inferred from its numbers.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListMetadata {
    /// The areas that the list covers. Empty if not declared.
    pub areas: BTreeSet<Area>,
    /// The date of the list, if declared.
    pub list_date: Option<Date>,
}

/// Parses an FTC file name: `<year-month-day>_<area code>_<id>.txt` or `.txt.zip`. Any other name yields empty
/// metadata. Leading directories are ignored.
pub fn parse_ftc_name(name: &str) -> ListMetadata {
    parse(base_name(name)).unwrap_or_default()
}

/// Strips leading directories from a Unix or Windows path.
fn base_name(name: &str) -> &str {
    name.rsplit(['/', '\\']).next().unwrap_or(name)
}

fn parse(name: &str) -> Option<ListMetadata> {
    let mut parts = name.splitn(3, '_');
    let (date, area_code, id) = (parts.next()?, parts.next()?, parts.next()?);
    let is_valid_code = matches!(area_code.as_bytes(), [b'2'..=b'9', b'0'..=b'9', b'0'..=b'9']);
    if id.is_empty() || !is_valid_code {
        return None;
    }
    let area: Area = area_code.parse().ok()?;
    Some(ListMetadata { areas: BTreeSet::from([area]), list_date: Some(parse_date(date)?) })
}

/// Parses `year-month-day`, with or without zero padding.
fn parse_date(text: &str) -> Option<Date> {
    let mut parts = text.split('-');
    let (year, month, day) = (parts.next()?, parts.next()?, parts.next()?);
    let is_digits = |part: &str, max_len| part.len() <= max_len && part.bytes().all(|byte| byte.is_ascii_digit());
    if parts.next().is_some() || year.len() != 4 || !is_digits(year, 4) || !is_digits(month, 2) || !is_digits(day, 2) {
        return None;
    }
    Date::new(year.parse().ok()?, month.parse().ok()?, day.parse().ok()?).ok()
}

/// Makes text safe to display by truncating it and replacing control characters.
pub fn printable(text: &str, max_chars: usize) -> String {
    text.chars().take(max_chars).map(|c| if c.is_control() { '?' } else { c }).collect()
}

/// Parses a file name with the registry's pattern if it matches, and otherwise as an FTC file name.
pub fn parse_list_name(pattern: Option<&NamePattern>, name: &str) -> ListMetadata {
    pattern.and_then(|pattern| pattern.extract(name)).unwrap_or_else(|| parse_ftc_name(name))
}

// === impl ListMetadata ===

impl ListMetadata {
    /// Whether nothing is declared.
    pub fn is_empty(&self) -> bool {
        self.areas.is_empty() && self.list_date.is_none()
    }

    /// Combines a file's metadata with that of the archive that contains it. Missing values are inherited, and the
    /// older date wins, because a list must never look fresher than it is. Returns `None` if the areas conflict.
    pub fn merge_with_archive(mut self, archive: &Self) -> Option<Self> {
        if self.areas.is_empty() {
            self.areas.clone_from(&archive.areas);
        } else if !archive.areas.is_empty() && self.areas != archive.areas {
            return None;
        }
        self.list_date = match (self.list_date, archive.list_date) {
            (Some(own), Some(archive)) => Some(own.min(archive)),
            (own, archive) => own.or(archive),
        };
        Some(self)
    }

    /// Merges the metadata of several files. The date is the oldest one, or `None` if any file has no date.
    pub fn merge_all<'a>(files: impl Iterator<Item = &'a Self>) -> Self {
        files
            .cloned()
            .reduce(|mut merged, file| {
                merged.areas.extend(file.areas);
                merged.list_date = merged.list_date.zip(file.list_date).map(|(a, b)| a.min(b));
                merged
            })
            .unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use jiff::civil::date;

    use super::*;

    fn metadata(area: &str, list_date: Date) -> ListMetadata {
        ListMetadata { areas: BTreeSet::from([area.parse().unwrap()]), list_date: Some(list_date) }
    }

    #[test]
    fn ftc_names_declare_area_and_date() {
        for name in [
            "2026-9-9_818_abc.txt.zip",
            "2026-09-09_818_1B4E28BA-2FA1-4D3B-A3F5-EF19B5A7633B.txt",
            "lists/2026-9-9_818_abc.txt",
            "C:\\lists\\2026-9-9_818_abc (1).zip",
        ] {
            assert_eq!(parse_ftc_name(name), metadata("818", date(2026, 9, 9)), "{name}");
        }
    }

    #[test]
    fn other_names_declare_nothing() {
        for name in [
            "",
            "818.txt",
            "2026-9-9_818.txt",
            "2026-9-9_818_",
            "2026-9-31_818_abc.txt",
            "2026-9-9-9_818_abc.txt",
            "26-9-9_818_abc.txt",
            "2026-9-+9_818_abc.txt",
            "2026-9-9_118_abc.txt",
            "2026-9-9_8180_abc.txt",
            "2026-9-9_US_abc.txt",
            "2026-9-9_818_abc/list.txt",
        ] {
            assert_eq!(parse_ftc_name(name), ListMetadata::default(), "{name}");
        }
    }

    #[test]
    fn file_inherits_metadata_from_archive() {
        let archive = metadata("818", date(2026, 9, 9));
        assert_eq!(ListMetadata::default().merge_with_archive(&archive).unwrap(), archive);
        let newer = metadata("818", date(2026, 9, 10));
        assert_eq!(newer.clone().merge_with_archive(&archive).unwrap(), archive);
        assert_eq!(newer.clone().merge_with_archive(&ListMetadata::default()).unwrap(), newer);
        let other = metadata("201", date(2026, 9, 9));
        assert_eq!(other.merge_with_archive(&archive), None);
    }

    #[test]
    fn merge_uses_oldest_date() {
        let (newer, older) = (metadata("818", date(2026, 9, 9)), metadata("201", date(2026, 8, 9)));
        let merged = ListMetadata::merge_all([&newer, &older].into_iter());
        assert_eq!((merged.areas.len(), merged.list_date), (2, Some(date(2026, 8, 9))));
        let undated = ListMetadata { list_date: None, ..newer };
        assert_eq!(ListMetadata::merge_all([&undated, &older].into_iter()).list_date, None);
    }

    #[test]
    fn printable_sanitizes_and_truncates() {
        assert_eq!(printable("a\u{1b}[31m\nb", 200), "a?[31m?b");
        assert_eq!(printable(&"x".repeat(1_000), 200).len(), 200);
    }
}
