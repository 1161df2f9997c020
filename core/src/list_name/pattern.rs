//! How the files of a registry are called, where the national registry's way is not theirs: `tx_{date}.zip`.

use std::fmt;
use std::str::FromStr;

use jiff::civil::Date;
use regex::bytes::{Captures, Regex, RegexBuilder};
use serde::{Deserialize, Serialize};

use super::{Declared, base};
use crate::area::Area;

/// Longest pattern, bytes.
const MAX_BYTES: usize = 200;

/// What a date may look like where the pattern does not say it.
const USUAL_DATE: &str =
    "(?<Y>[0-9]{4})(?:(?<m>[0-9]{2})(?<d>[0-9]{2})|[-_. ](?<m2>[0-9]{1,2})[-_. ](?<d2>[0-9]{1,2}))";

/// What may follow a pattern without being written out: `.txt`, `.txt.zip`.
const EXTENSIONS: &str = r"(?:\.[A-Za-z0-9]{1,5}){0,2}";

const MONTHS: [&str; 12] = ["jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"];

/// What the names of files tell of the lists in them: text, with `{date}`, `{area}` and `*` in it.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct NamePattern {
    text: String,
    regex: Regex,
}

/// A text that is no pattern for names.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadNamePattern {
    /// Longer than it may be.
    #[error("longer than {MAX_BYTES} bytes")]
    TooLong,
    /// It says nothing of a list.
    #[error("the pattern needs {{date}}, {{area}} or * where file names differ, such as tx_{{date}}.zip")]
    Fixed,
    /// Braces around something else.
    #[error("unknown placeholder {{{0}}}: use {{date}}, {{date:%m%d%Y}} or {{area}}")]
    Unknown(String),
    /// A brace alone.
    #[error("unmatched brace")]
    Open,
    /// The same thing twice.
    #[error("{{{0}}} appears twice")]
    Twice(&'static str),
    /// A date in other signs.
    #[error("unknown date field %{0}: use %Y %y %m %d %b %B (month name) or %q (quarter)")]
    DatePart(String),
    /// A date without a year.
    #[error("the date needs a year, %Y or %y")]
    NoYear,
}

// === impl NamePattern ===

impl NamePattern {
    /// What a file declares by its name; `None` if it is called otherwise. Folders in front of the name do not count.
    pub fn read(&self, name: &str) -> Option<Declared> {
        let found = self.regex.captures(base(name).as_bytes())?;
        let area = text(&found, "area").and_then(|code| code.parse::<Area>().ok());
        Some(Declared { areas: area.into_iter().collect(), list_date: date(&found) })
    }

    /// A file's name without its date: what files that follow each other have in common. `None` if it is called otherwise.
    pub fn series(&self, name: &str) -> Option<String> {
        let name = base(name);
        let found = self.regex.captures(name.as_bytes())?;
        let date = found.name("date").map_or(name.len()..name.len(), |date| date.range());
        let (before, after) = (name.get(..date.start)?, name.get(date.end..)?);
        Some(format!("{before}*{after}").to_lowercase())
    }

    /// The pattern as it was given.
    pub fn as_str(&self) -> &str {
        &self.text
    }
}

fn text<'a>(found: &Captures<'a>, part: &str) -> Option<&'a str> {
    std::str::from_utf8(found.name(part)?.as_bytes()).ok()
}

/// The first day of what the name tells: a list must never look fresher than it is.
fn date(found: &Captures<'_>) -> Option<Date> {
    let number = |part: &str| text(found, part)?.parse::<i16>().ok();
    let year = number("Y").or_else(|| Some(2_000 + number("y")?))?;
    let named = || {
        let name = text(found, "b")?.to_ascii_lowercase();
        MONTHS.iter().zip(1..).find(|(month, _)| name.starts_with(**month)).map(|(_, month)| month)
    };
    let quarter = || number("q").map(|quarter| quarter * 3 - 2);
    let month = number("m").or_else(|| number("m2")).or_else(named).or_else(quarter).unwrap_or(1);
    let day = number("d").or_else(|| number("d2")).unwrap_or(1);
    Date::new(year, month.try_into().ok()?, day.try_into().ok()?).ok()
}

/// A date in the signs of `strftime`, as a regular expression.
fn dated(format: &str) -> Result<String, BadNamePattern> {
    let mut regex = String::new();
    let mut seen = Vec::new();
    let mut rest = format.chars();
    while let Some(next) = rest.next() {
        if next != '%' {
            regex.push_str(&regex::escape(next.encode_utf8(&mut [0; 4])));
            continue;
        }
        let part = rest.next();
        let (name, expression) = match part {
            Some('Y') => ("Y", "(?<Y>[0-9]{4})"),
            Some('y') => ("y", "(?<y>[0-9]{2})"),
            Some('m') => ("m", "(?<m>[0-9]{1,2})"),
            Some('d') => ("d", "(?<d>[0-9]{1,2})"),
            Some('b' | 'B') => ("b", "(?<b>(?:jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)[a-z]{0,6})"),
            Some('q') => ("q", "(?<q>[1-4])"),
            other => return Err(BadNamePattern::DatePart(other.map(String::from).unwrap_or_default())),
        };
        if seen.contains(&name) {
            return Err(BadNamePattern::Twice("date"));
        }
        seen.push(name);
        regex.push_str(expression);
    }
    if seen.contains(&"Y") || seen.contains(&"y") { Ok(regex) } else { Err(BadNamePattern::NoYear) }
}

impl FromStr for NamePattern {
    type Err = BadNamePattern;

    fn from_str(text: &str) -> Result<Self, BadNamePattern> {
        if text.len() > MAX_BYTES {
            return Err(BadNamePattern::TooLong);
        }
        let (mut regex, mut has_date, mut has_area) = (String::from("^"), false, false);
        let mut rest = text;
        while let Some(at) = rest.find(['{', '}', '*']) {
            regex.push_str(&regex::escape(&rest[..at]));
            let (sign, after) = rest[at..].split_at(1);
            rest = after;
            if sign == "*" {
                // As short as can be, so that it takes no part of a date.
                regex.push_str(".*?");
                continue;
            }
            let (inside, after) = rest.split_once('}').filter(|_| sign == "{").ok_or(BadNamePattern::Open)?;
            rest = after;
            let (seen, name, expression) = match inside.split_once(':') {
                None if inside == "date" => (&mut has_date, "date", USUAL_DATE.to_owned()),
                Some(("date", format)) => (&mut has_date, "date", dated(format)?),
                None if inside == "area" => (&mut has_area, "area", "(?<area>[2-9][0-9]{2})".to_owned()),
                _ => return Err(BadNamePattern::Unknown(super::printable(inside, 20))),
            };
            if std::mem::replace(seen, true) {
                return Err(BadNamePattern::Twice(name));
            }
            let grouped = if name == "date" { format!("(?<date>{expression})") } else { expression };
            regex.push_str(&grouped);
        }
        if !has_date && !has_area && !text.contains('*') {
            return Err(BadNamePattern::Fixed);
        }
        let regex = format!("{regex}{}{EXTENSIONS}$", regex::escape(rest));
        let regex = RegexBuilder::new(&regex).unicode(false).case_insensitive(true).dot_matches_new_line(true).build();
        Ok(Self { text: text.into(), regex: regex.map_err(|_| BadNamePattern::TooLong)? })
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
    type Error = BadNamePattern;

    fn try_from(text: String) -> Result<Self, BadNamePattern> {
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

    /// The area and the date that a name tells by a pattern; `None` if it is another name.
    fn read(pattern: &str, name: &str) -> Option<(String, String)> {
        let declared = pattern.parse::<NamePattern>().expect(pattern).read(name)?;
        let area = declared.areas.first().map(Area::to_string).unwrap_or_default();
        Some((area, declared.list_date.map(|date| date.to_string()).unwrap_or_default()))
    }

    #[test]
    fn dates_are_read_as_people_write_them() {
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
            assert_eq!(read(pattern, name), Some((String::new(), date.into())), "{pattern} {name}");
        }
    }

    #[test]
    fn area_codes_are_read_and_other_names_are_others() {
        assert_eq!(read("mo_{area}_{date}", "mo_314_20261001.txt"), Some(("314".into(), "2026-10-01".into())));
        assert_eq!(read("*-{area}.csv", "Missouri-573.csv"), Some(("573".into(), String::new())));
        for (pattern, name) in [
            ("tx_{date}.zip", "in_20261001.zip"),
            ("tx_{date}.zip", "tx_20261001.csv"),
            ("tx_{date}", "tx_october.zip"),
            ("tx_{date}", "my tx_20261001.zip"),
            ("mo_{area}", "mo_114.txt"),
            ("a.b{date}", "axb20261001"),
        ] {
            assert_eq!(read(pattern, name), None, "{pattern} {name}");
        }
    }

    #[test]
    fn files_that_follow_each_other_differ_in_their_date_alone() {
        let pattern: NamePattern = "tx*{date:%B%Y}*".parse().unwrap();
        let series = |name| pattern.series(name);
        assert_eq!(series("tx-homes-October2026.zip"), Some("tx-homes-*.zip".into()));
        assert_eq!(series("lists/TX-homes-July2026.zip"), series("tx-homes-October2026.zip"));
        assert_ne!(series("tx-firms-October2026.zip"), series("tx-homes-October2026.zip"));
        assert_eq!(series("in-October2026.zip"), None);
    }

    #[test]
    fn a_bad_pattern_is_refused_with_what_would_do() {
        for (pattern, why) in [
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
            let refused = pattern.parse::<NamePattern>().expect_err(pattern).to_string();
            assert!(refused.contains(why), "{pattern}: {refused}");
        }
        assert_eq!("*".repeat(201).parse::<NamePattern>(), Err(BadNamePattern::TooLong));
    }
}
