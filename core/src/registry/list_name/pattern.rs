//! File name patterns such as `tx_{date}.zip`, for registries that do not use the FTC's naming.

use std::fmt;
use std::str::FromStr;

use jiff::civil::Date;
use regex::bytes::{Captures, Regex, RegexBuilder};
use serde::{Deserialize, Serialize};

use super::{ListMetadata, base_name};
use crate::number::area::Area;

/// The maximum length of a pattern.
const MAX_BYTES: usize = 200;

/// The formats that `{date}` accepts without an explicit format.
const DEFAULT_DATE_REGEX: &str =
    "(?<Y>[0-9]{4})(?:(?<m>[0-9]{2})(?<d>[0-9]{2})|[-_. ](?<m2>[0-9]{1,2})[-_. ](?<d2>[0-9]{1,2}))";

/// Up to 2 file extensions may follow a pattern implicitly, such as `.txt` or `.txt.zip`.
const EXTENSIONS: &str = r"(?:\.[A-Za-z0-9]{1,5}){0,2}";

const MONTHS: [&str; 12] = ["jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"];

/// Extracts a list's date and area code from its file name. A pattern is literal text with `{date}`, `{area}` and `*`.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct NamePattern {
    text: String,
    regex: Regex,
}

/// The string is not a valid file name pattern.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NamePatternError {
    /// The pattern exceeds the length limit.
    #[error("longer than {MAX_BYTES} bytes")]
    TooLong,
    #[error("the pattern needs {{date}}, {{area}} or * where file names differ, such as tx_{{date}}.zip")]
    NoPlaceholder,
    #[error("unknown placeholder {{{0}}}: use {{date}}, {{date:%m%d%Y}} or {{area}}")]
    UnknownPlaceholder(String),
    #[error("unmatched brace")]
    UnmatchedBrace,
    /// A placeholder or date field appears twice.
    #[error("{{{0}}} appears twice")]
    Duplicate(&'static str),
    /// The date format has an unsupported specifier.
    #[error("unknown date field %{0}: use %Y %y %m %d %b %B (month name) or %q (quarter)")]
    UnknownDateField(String),
    #[error("the date needs a year, %Y or %y")]
    NoYear,
}

// === impl NamePattern ===

impl NamePattern {
    /// Extracts the metadata from a file name, or returns `None` if the name does not match. Leading directories are
    /// ignored.
    pub fn extract(&self, name: &str) -> Option<ListMetadata> {
        let captures = self.regex.captures(base_name(name).as_bytes())?;
        let area = group_text(&captures, "area").and_then(|code| code.parse::<Area>().ok());
        Some(ListMetadata { areas: area.into_iter().collect(), list_date: date(&captures) })
    }

    /// The lowercase file name with its date replaced by `*`, which is the same for successive files of one list.
    /// `None` if the name does not match.
    pub fn series(&self, name: &str) -> Option<String> {
        let name = base_name(name);
        let captures = self.regex.captures(name.as_bytes())?;
        let date = captures.name("date").map_or(name.len()..name.len(), |date| date.range());
        let (before, after) = (name.get(..date.start)?, name.get(date.end..)?);
        Some(format!("{before}*{after}").to_lowercase())
    }

    /// The pattern's source text.
    pub fn as_str(&self) -> &str {
        &self.text
    }
}

fn group_text<'a>(captures: &Captures<'a>, group: &str) -> Option<&'a str> {
    std::str::from_utf8(captures.name(group)?.as_bytes()).ok()
}

/// The first day of the captured date or period, because a list must never look fresher than it is.
fn date(captures: &Captures<'_>) -> Option<Date> {
    let number = |group: &str| group_text(captures, group)?.parse::<i16>().ok();
    let year = number("Y").or_else(|| Some(2_000 + number("y")?))?;
    let month_by_name = || {
        let name = group_text(captures, "b")?.to_ascii_lowercase();
        MONTHS.iter().zip(1..).find(|(month, _)| name.starts_with(**month)).map(|(_, month)| month)
    };
    let quarter = || number("q").map(|quarter| quarter * 3 - 2);
    let month = number("m").or_else(|| number("m2")).or_else(month_by_name).or_else(quarter).unwrap_or(1);
    let day = number("d").or_else(|| number("d2")).unwrap_or(1);
    Date::new(year, month.try_into().ok()?, day.try_into().ok()?).ok()
}

/// Translates a `strftime`-style format to a regular expression.
fn date_regex(format: &str) -> Result<String, NamePatternError> {
    let mut regex = String::new();
    let mut seen = Vec::new();
    let mut rest = format.chars();
    while let Some(next) = rest.next() {
        if next != '%' {
            regex.push_str(&regex::escape(next.encode_utf8(&mut [0; 4])));
            continue;
        }
        let specifier = rest.next();
        let (name, expression) = match specifier {
            Some('Y') => ("Y", "(?<Y>[0-9]{4})"),
            Some('y') => ("y", "(?<y>[0-9]{2})"),
            Some('m') => ("m", "(?<m>[0-9]{1,2})"),
            Some('d') => ("d", "(?<d>[0-9]{1,2})"),
            Some('b' | 'B') => ("b", "(?<b>(?:jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)[a-z]{0,6})"),
            Some('q') => ("q", "(?<q>[1-4])"),
            other => return Err(NamePatternError::UnknownDateField(other.map(String::from).unwrap_or_default())),
        };
        if seen.contains(&name) {
            return Err(NamePatternError::Duplicate("date"));
        }
        seen.push(name);
        regex.push_str(expression);
    }
    if seen.contains(&"Y") || seen.contains(&"y") { Ok(regex) } else { Err(NamePatternError::NoYear) }
}

impl FromStr for NamePattern {
    type Err = NamePatternError;

    fn from_str(text: &str) -> Result<Self, NamePatternError> {
        if text.len() > MAX_BYTES {
            return Err(NamePatternError::TooLong);
        }
        let (mut regex, mut has_date, mut has_area) = (String::from("^"), false, false);
        let mut rest = text;
        while let Some(index) = rest.find(['{', '}', '*']) {
            regex.push_str(&regex::escape(&rest[..index]));
            let (symbol, after) = rest[index..].split_at(1);
            rest = after;
            if symbol == "*" {
                // Non-greedy, so that the wildcard does not consume part of a date.
                regex.push_str(".*?");
                continue;
            }
            let (placeholder, after) =
                rest.split_once('}').filter(|_| symbol == "{").ok_or(NamePatternError::UnmatchedBrace)?;
            rest = after;
            let (seen, name, expression) = match placeholder.split_once(':') {
                None if placeholder == "date" => (&mut has_date, "date", DEFAULT_DATE_REGEX.to_owned()),
                Some(("date", format)) => (&mut has_date, "date", date_regex(format)?),
                None if placeholder == "area" => (&mut has_area, "area", "(?<area>[2-9][0-9]{2})".to_owned()),
                _ => return Err(NamePatternError::UnknownPlaceholder(super::printable(placeholder, 20))),
            };
            if std::mem::replace(seen, true) {
                return Err(NamePatternError::Duplicate(name));
            }
            let grouped = if name == "date" { format!("(?<date>{expression})") } else { expression };
            regex.push_str(&grouped);
        }
        if !has_date && !has_area && !text.contains('*') {
            return Err(NamePatternError::NoPlaceholder);
        }
        let regex = format!("{regex}{}{EXTENSIONS}$", regex::escape(rest));
        let regex = RegexBuilder::new(&regex).unicode(false).case_insensitive(true).dot_matches_new_line(true).build();
        Ok(Self { text: text.into(), regex: regex.map_err(|_| NamePatternError::TooLong)? })
    }
}

impl PartialEq for NamePattern {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text
    }
}

impl Eq for NamePattern {}

impl fmt::Display for NamePattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl TryFrom<String> for NamePattern {
    type Error = NamePatternError;

    fn try_from(text: String) -> Result<Self, NamePatternError> {
        text.parse()
    }
}

impl From<NamePattern> for String {
    fn from(pattern: NamePattern) -> String {
        pattern.text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The area and date that `pattern` extracts from `name`, or `None` if it does not match.
    fn extract(pattern: &str, name: &str) -> Option<(String, String)> {
        let metadata = pattern.parse::<NamePattern>().expect(pattern).extract(name)?;
        let area = metadata.areas.first().map(Area::to_string).unwrap_or_default();
        Some((area, metadata.list_date.map(|date| date.to_string()).unwrap_or_default()))
    }

    #[test]
    fn extracts_dates_in_various_formats() {
        for (pattern, name, date) in [
            ("tx_{date}.zip", "tx_20261001.zip", "2026-10-01"),
            ("tx_{date}", "lists/TX_2026-10-1.txt.zip", "2026-10-01"),
            ("{date}*", "2026_10_01 residential.csv", "2026-10-01"),
            ("TexasNoCall{date:%m%d%Y}", "texasnocall10012026.txt", "2026-10-01"),
            ("in {date:%d.%m.%y}", "IN 1.10.26.csv", "2026-10-01"),
            ("mo-{date:%B%Y}", "mo-October2026.txt", "2026-10-01"),
            ("mo-{date:%b %Y}", "mo-sept 2026.txt", "2026-09-01"),
            ("*{date:%B%Y}", "Missouri listJuly2026.txt", "2026-07-01"),
            ("*{date:%m-%d-%Y}", "TX 10-01-2026.txt", "2026-10-01"),
            ("*{date}*", "no call 2026-10-12 (2).csv", "2026-10-12"),
            ("pa_{date:%YQ%q}.csv", "pa_2026q4.csv", "2026-10-01"),
            ("wy{date:%Y}", "wy2026.txt", "2026-01-01"),
            ("tx_{date}", "tx_20261301.zip", ""),
        ] {
            assert_eq!(extract(pattern, name), Some((String::new(), date.into())), "{pattern} {name}");
        }
    }

    #[test]
    fn extracts_area_codes_and_rejects_mismatches() {
        assert_eq!(extract("mo_{area}_{date}", "mo_314_20261001.txt"), Some(("314".into(), "2026-10-01".into())));
        assert_eq!(extract("*-{area}.csv", "Missouri-573.csv"), Some(("573".into(), String::new())));
        for (pattern, name) in [
            ("tx_{date}.zip", "in_20261001.zip"),
            ("tx_{date}.zip", "tx_20261001.csv"),
            ("tx_{date}", "tx_october.zip"),
            ("tx_{date}", "my tx_20261001.zip"),
            ("mo_{area}", "mo_114.txt"),
            ("a.b{date}", "axb20261001"),
        ] {
            assert_eq!(extract(pattern, name), None, "{pattern} {name}");
        }
    }

    #[test]
    fn series_ignores_date() {
        let pattern: NamePattern = "tx*{date:%B%Y}*".parse().unwrap();
        let series = |name| pattern.series(name);
        assert_eq!(series("tx-homes-October2026.zip"), Some("tx-homes-*.zip".into()));
        assert_eq!(series("lists/TX-homes-July2026.zip"), series("tx-homes-October2026.zip"));
        assert_ne!(series("tx-firms-October2026.zip"), series("tx-homes-October2026.zip"));
        assert_eq!(series("in-October2026.zip"), None);
    }

    #[test]
    fn invalid_pattern_has_helpful_error() {
        for (pattern, expected) in [
            ("", "tx_{date}.zip"),
            ("texas.txt", "tx_{date}.zip"),
            ("tx_{dat}.zip", "unknown placeholder {dat}"),
            ("tx_{date", "unmatched brace"),
            ("tx_date}", "unmatched brace"),
            ("{date}{date}", "twice"),
            ("{area}{area}", "twice"),
            ("{date:%H}", "unknown date field %H:"),
            ("{date:%}", "unknown date field %:"),
            ("{date:%m%d}", "needs a year"),
            ("{date:%Y%Y}", "twice"),
        ] {
            let message = pattern.parse::<NamePattern>().expect_err(pattern).to_string();
            assert!(message.contains(expected), "{pattern}: {message}");
        }
        assert_eq!("*".repeat(201).parse::<NamePattern>(), Err(NamePatternError::TooLong));
    }
}
