//! Times as spreadsheets write them when they save a list anew: `11/10/2026 8:00`, `10.11.2026`, `10 Nov 2026 08:00:00`.
//!
//! One date does not tell whether 11/10 is a day in October or in November, but the dates of a file are all written in
//! one way, and mostly one of them fits that way alone. Where none does, the file is refused rather than guessed at.

use std::borrow::Cow;

use jiff::Timestamp;
use jiff::civil::{Date, DateTime};
use jiff::tz::Offset;

use super::decode::text_of;
use super::pattern::Pattern;
use super::{LineError, time};
use dnc_core::number_input;

/// A day in front of the month, and behind it; what stands between them is put in place of `/`.
const DAYS: [&str; 8] =
    ["%Y/%m/%d", "%d/%m/%Y", "%m/%d/%Y", "%d/%m/%y", "%m/%d/%y", "%y/%m/%d", "%d/%b/%Y", "%d/%b/%y"];
const BETWEEN: [&str; 4] = ["/", "-", ".", " "];
const CLOCKS: [&str; 5] = ["", " %H:%M", " %H:%M:%S", " %I:%M %p", " %I:%M:%S %p"];

/// The ways to write times that fit those of a file.
pub struct Dates {
    ways: Vec<Pattern>,
    /// Whether two dates of the file are written in different ways.
    contradicts: bool,
}

impl Dates {
    /// Looks at the times in the beginning of a file. What is no time in any of the ways says nothing.
    pub fn of<'a>(times: impl Iterator<Item = &'a [u8]>) -> Self {
        let days = DAYS.iter().flat_map(|day| BETWEEN.map(|between| day.replace('/', between)));
        // With dots, the day comes first, or the whole year.
        let days = days.filter(|day| !day.starts_with("%m.") && !day.starts_with("%y."));
        let ways = days.flat_map(|day| CLOCKS.map(|clock| format!("{day}{clock}")));
        let all: Vec<Pattern> = ways.filter_map(|way| Pattern::new(&way).ok()).collect();
        let mut ways = all.clone();
        for text in times.filter(|text| time::iso(text).is_none()) {
            let text = plain(text);
            let fits: Vec<bool> = ways.iter().map(|way| way.read(&text).is_some()).collect();
            if fits.contains(&true) {
                let mut fits = fits.into_iter();
                ways.retain(|_| fits.next() == Some(true));
            } else if all.iter().any(|way| way.read(&text).is_some()) {
                // Two dates of the file contradict each other, so none tells how the others are written.
                return Self { ways: all, contradicts: true };
            }
        }
        Self { ways, contradicts: false }
    }

    /// The day of a date or timestamp. With a time zone, it is the earlier of the local day and the day in UTC.
    pub fn day(&self, text: &str) -> Result<Date, LineError> {
        // Eight digits alone may as well be an order number.
        if text.bytes().all(|byte| byte.is_ascii_digit()) {
            return Err(LineError::Time);
        }
        let text = text.strip_suffix(" UTC").unwrap_or(text);
        let day = self.read(text.as_bytes())?.0.date();
        let local = text.as_bytes().get(..10).and_then(time::iso);
        Ok(local.map_or(day, |(local, _)| local.date().min(day)))
    }

    /// A date or timestamp as a point in time. Without a time zone it is taken as UTC, and without a time as midnight.
    pub fn timestamp(&self, text: &str) -> Result<Timestamp, LineError> {
        if text.bytes().all(|byte| byte.is_ascii_digit()) {
            return Err(LineError::Time);
        }
        let (time, _) = self.read(text.strip_suffix(" UTC").unwrap_or(text).as_bytes())?;
        Offset::UTC.to_timestamp(time).map_err(|_| LineError::Time)
    }

    /// The same, where a date that could be either has its month first. Returns whether that decided anything.
    pub fn prefer_month_first(&mut self) -> bool {
        let month_first: Vec<Pattern> = self.ways.iter().filter(|way| way.starts_with_month()).cloned().collect();
        let decides = !self.contradicts && !month_first.is_empty() && month_first.len() < self.ways.len();
        if decides {
            self.ways = month_first;
        }
        decides
    }

    /// A date with a time of day, and whether it is in UTC. Otherwise it is a local time.
    pub fn date_time(&self, text: &str) -> Result<(DateTime, bool), LineError> {
        let utc = text.strip_suffix(" UTC").or_else(|| text.strip_suffix(" GMT"));
        match self.read(utc.unwrap_or(text).as_bytes())? {
            (time, time::TimeForm::Zoned) => Ok((time, true)),
            (time, time::TimeForm::Local) => Ok((time, utc.is_some())),
            _ => Err(LineError::Time),
        }
    }

    /// The time that a text is, in all ways that are left.
    pub(super) fn read(&self, text: &[u8]) -> Result<time::Read, LineError> {
        if let Some(read) = time::iso(text) {
            return Ok(read);
        }
        let text = plain(text);
        let mut readings = self.ways.iter().filter_map(|way| way.read(&text));
        let first = readings.next().ok_or(LineError::Time)?;
        if readings.all(|other| other == first) { Ok(first) } else { Err(LineError::DayOrMonth) }
    }
}

/// Whether a text is a date that stands for "no date": the zero of a database or a spreadsheet.
pub fn is_placeholder_date(text: &str) -> bool {
    let text = text.to_ascii_lowercase().replace("jan", "1").replace("dec", "12");
    let mut parts = text.split(|c: char| !c.is_ascii_digit());
    let parts: [&str; 3] = std::array::from_fn(|_| parts.next().unwrap_or_default());
    let (year, rest) =
        if parts[0].len() == 4 { (parts[0], [parts[1], parts[2]]) } else { (parts[2], [parts[0], parts[1]]) };
    let ([Ok(one), Ok(other)], Ok(value)) = (rest.map(str::parse::<u8>), year.parse::<u16>()) else { return false };
    match (year.len(), value, one.min(other), one.max(other)) {
        (4, ..=1904, ..) | (4, 1970, 1, 1) | (4, 1969, 12, 31) => true,
        // The same dates, and 0001-01-01, after a spreadsheet has dropped the century.
        (2, 0, ..=1, ..=1) | (2, 1 | 4 | 70, 1, 1) | (2, 99, 12, 30 | 31) | (2, 69, 12, 31) => true,
        _ => false,
    }
}

/// A text without what nobody sees in it: some programs put a narrow space in front of AM and PM.
fn plain(text: &[u8]) -> Cow<'_, [u8]> {
    let usual = if text.is_ascii() { None } else { number_input::normalize_to_ascii(&text_of(text)) };
    usual.map_or(Cow::Borrowed(text), |usual| Cow::Owned(usual.into_bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(times: &[&str]) -> Vec<Result<String, LineError>> {
        let dates = Dates::of(times.iter().map(|text| text.as_bytes()));
        times.iter().map(|text| dates.read(text.as_bytes()).map(|(at, _)| at.to_string())).collect()
    }

    #[test]
    fn one_date_tells_how_the_others_are_written() {
        for times in [
            ["11/10/2026 8:00", "11/25/2026 20:30"],
            ["10/11/2026 8:00:00 AM", "25/11/2026 8:30:00\u{202f}PM"],
            ["10.11.2026 08:00", "25.11.2026 20:30"],
            ["2026/11/10 8:00", "2026/11/25 20:30"],
            ["11/10/26 8:00", "11/25/26 20:30"],
            ["10-Nov-26 8:00", "25-Nov-26 20:30"],
            ["10 Nov 2026 08:00:00", "25 Nov 2026 20:30:00"],
            ["2026-11-10T08:00:00", "2026-11-25 20:30"],
        ] {
            let expected = ["2026-11-10T08:00:00", "2026-11-25T20:30:00"].map(|at| Ok(at.to_owned()));
            assert_eq!(read(&times), expected, "{times:?}");
        }
    }

    #[test]
    fn a_date_that_may_be_two_is_none() {
        assert_eq!(read(&["11/10/2026"]), [Err(LineError::DayOrMonth)]);
        assert_eq!(read(&["11/11/2026"]), [Ok("2026-11-11T00:00:00".to_owned())]);
        assert_eq!(read(&["26/08/29"]), [Err(LineError::DayOrMonth)]);
        assert_eq!(read(&["46336.33"]), [Err(LineError::Time)]);
        let both = read(&["11/25/2026", "25/11/2026", "", "11/10/2026"]);
        assert_eq!((&both[0], &both[3]), (&Ok("2026-11-25T00:00:00".to_owned()), &Err(LineError::DayOrMonth)));
    }
}
