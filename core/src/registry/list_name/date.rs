//! Finds a date anywhere in a file's name.

use std::sync::LazyLock;

use jiff::civil::Date;
use regex::bytes::{Captures, Regex, RegexBuilder};

const MONTHS: [&str; 12] = ["jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"];

/// Regex templates, in which `Y` is a year, `M` a month's name and `_` a separator. The empty group `swap` marks a
/// month and day that may be in the other order.
const DAY_FORMATS: [&str; 7] = [
    r"Y_(?<m>\d\d?)_(?<d>\d\d?)",
    r"Y(?<m>\d\d)(?<d>\d\d)(?:\d{4}|\d{6})?",
    r"(?<m>\d\d?)_(?<d>\d\d?)_Y(?<swap>)",
    r"(?<m>\d\d)(?<d>\d\d)Y(?<swap>)",
    r"M_?(?<d>\d\d?)(?:st|nd|rd|th)?,?_Y",
    r"(?<d>\d\d?)(?:st|nd|rd|th)?_?M_?Y",
    r"Y_?M_?(?<d>\d\d?)",
];
/// Dates with a 2-digit year. They also look like times and versions, so they apply only if no format with a full year
/// matches. `\x2D` is a hyphen.
const SHORT_DAY_FORMATS: [&str; 2] =
    [r"(?<m>\d\d?)\x2D(?<d>\d\d?)\x2D(?<y>[23]\d)(?<swap>)", r"(?<d>\d\d?)_?M_?(?<y>[23]\d)"];
/// Templates for months and quarters (group `q`).
const PERIOD_FORMATS: [&str; 6] =
    [r"Y_(?<m>\d\d)", r"Y(?<m>\d\d)", r"(?<m>\d\d)_Y", r"M_?Y", r"Q(?<q>[1-4])_?Y", r"Y_?Q(?<q>[1-4])"];

static DAY_PATTERNS: LazyLock<[Regex; 7]> = LazyLock::new(|| DAY_FORMATS.map(compile));
static SHORT_DAY_PATTERNS: LazyLock<[Regex; 2]> = LazyLock::new(|| SHORT_DAY_FORMATS.map(compile));
static PERIOD_PATTERNS: LazyLock<[Regex; 6]> = LazyLock::new(|| PERIOD_FORMATS.map(compile));

/// The date in a name such as `litigators-2025-11-09.csv` or `TX_11092025.zip`.
///
/// If there are several dates, returns the oldest, because a list must not look fresher than it is. `03-09-2026` is
/// read in US order, unless that is invalid or after `today`.
pub fn date_in_name(name: &str, today: Date) -> Option<Date> {
    let short = || {
        oldest_date(&*SHORT_DAY_PATTERNS, name, today).filter(|date| *date <= today && period_in_name(name).is_none())
    };
    oldest_date(&*DAY_PATTERNS, name, today).or_else(short)
}

/// The first and last day of the month or quarter in a name such as `litigators-2025-11.csv` or `TX_Q3_2025.zip`.
pub fn period_in_name(name: &str) -> Option<(Date, Date)> {
    let period = |captures: Captures<'_>| {
        let first = date(&captures, Date::MAX)?;
        let last_month = first.month() + if captures.name("q").is_some() { 2 } else { 0 };
        Some((first, Date::new(first.year(), last_month, 1).ok()?.last_of_month()))
    };
    let name = super::base_name(name).as_bytes();
    PERIOD_PATTERNS.iter().flat_map(|pattern| pattern.captures_iter(name)).filter_map(period).min()
}

fn compile(pattern: &str) -> Regex {
    let month = "(?<m>jan(?:uary)?|feb(?:ruary)?|mar(?:ch)?|apr(?:il)?|may|june?|july?|aug(?:ust)?|sep(?:t|tember)?|oct(?:ober)?|nov(?:ember)?|dec(?:ember)?)";
    let pattern = pattern.replace('_', "[-_. ]").replace('Y', r"(?<y>20\d\d)").replace('M', month);
    let delimited = format!(r"(?:^|\D){pattern}(?:\D|$)");
    RegexBuilder::new(&delimited).unicode(false).case_insensitive(true).build().expect("a valid constant")
}

fn oldest_date(patterns: &[Regex], name: &str, today: Date) -> Option<Date> {
    let name = super::base_name(name).as_bytes();
    patterns.iter().flat_map(|pattern| pattern.captures_iter(name)).filter_map(|captures| date(&captures, today)).min()
}

fn date(captures: &Captures<'_>, today: Date) -> Option<Date> {
    let text = |group| std::str::from_utf8(captures.name(group)?.as_bytes()).ok();
    let year = 2_000 + text("y")?.parse::<i16>().ok()? % 100;
    if let Some(quarter) = text("q") {
        return Date::new(year, quarter.parse::<i8>().ok()? * 3 - 2, 1).ok();
    }
    let month = text("m")?;
    let month_by_name =
        || MONTHS.iter().zip(1..).find(|(name, _)| month.to_lowercase().starts_with(**name)).map(|(_, month)| month);
    let (month, day) = (month.parse().ok().or_else(month_by_name)?, text("d").unwrap_or("1").parse().ok()?);
    let swapped = captures.name("swap").and_then(|_| Date::new(year, day, month).ok());
    match Date::new(year, month, day).ok() {
        Some(date) if date <= today => Some(date),
        future_or_invalid => [future_or_invalid, swapped].into_iter().flatten().min(),
    }
}

#[cfg(test)]
mod tests {
    use jiff::civil::date;

    use super::*;

    const TODAY: Date = date(2026, 3, 20);

    #[test]
    fn finds_dates_in_common_formats() {
        for name in [
            "suers-2025-10-07.csv",
            "in/2026-01-01/suers_2025_10_7 (1).xlsx",
            "suers20251007.txt",
            "20251007031500-full.zip",
            "v2 2025-10-07T03-15.csv",
            "TX_10-07-2025.csv",
            "TX_10072025.csv",
            "TX_10-7-25.csv",
            "suers_7-Oct-25.csv",
            "2025-10-07_09-30-21.csv",
            "Suers Oct 7, 2025.csv",
            "suers 7October2025.csv",
            "2025-10-07_to_2026-01-05.csv",
        ] {
            assert_eq!(date_in_name(name, TODAY), Some(date(2025, 10, 7)), "{name}");
        }
        assert_eq!(date_in_name("tps 25.10.2025.csv", TODAY), Some(date(2025, 10, 25)));
        assert_eq!(date_in_name("tps 09.03.2026.csv", TODAY), Some(date(2026, 3, 9)), "September is in the future");
    }

    #[test]
    fn other_digits_are_not_dates() {
        for name in [
            "list.csv",
            "2015550100.txt",
            "export-20259999.csv",
            "201-555-2025.csv",
            "batch-120251007.csv",
            "2025-10.csv",
        ] {
            assert_eq!(date_in_name(name, TODAY), None, "{name}");
        }
        for name in ["suers-2025-10.csv", "Suers October 2025.xlsx", "s_202510.txt", "s_10_2025.txt"] {
            assert_eq!(period_in_name(name), Some((date(2025, 10, 1), date(2025, 10, 31))), "{name}");
        }
        assert_eq!(period_in_name("tx_q2_2025.zip"), Some((date(2025, 4, 1), date(2025, 6, 30))));
    }
}
