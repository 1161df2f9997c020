//! Explicit time formats, such as `%m/%d/%Y %H:%M`. The directives are those of `strptime`, but a format that could
//! match one text in two ways is rejected.

use jiff::SignedDuration;
use jiff::civil::{Date, DateTime, Time};

use super::Precision;

const MAX_PATTERN_BYTES: usize = 64;
const MONTHS: &str = "january february march april may june july august september october november december";

#[derive(Clone, Debug)]
pub(crate) struct Pattern {
    items: Vec<Item>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Item {
    Literal(u8),
    /// The letter after a percent sign.
    Directive(u8),
}

impl Pattern {
    /// Parses and validates a format.
    pub fn new(text: &str) -> Result<Self, &'static str> {
        if text.len() > MAX_PATTERN_BYTES || !text.bytes().all(|byte| matches!(byte, b' '..=b'~')) {
            return Err("must be at most 64 printable ASCII characters");
        }
        let (mut items, mut bytes) = (Vec::new(), text.bytes());
        while let Some(byte) = bytes.next() {
            items.push(match (byte == b'%').then(|| bytes.next()) {
                None | Some(Some(b'%')) => Item::Literal(byte),
                Some(Some(letter)) if b"YymbdHIpMSfz".contains(&letter) => Item::Directive(letter),
                Some(_) => return Err("only %Y %y %m %b %d %H %I %p %M %S %f %z and %% are supported"),
            });
        }
        let count = |letters: &str| items.iter().filter(|item| item.is_one_of(letters)).count();
        if ["Yy", "mb", "d"].map(count) != [1; 3] {
            return Err("must have exactly one year, one month and one day");
        }
        if count("I") != count("p") {
            return Err("%I and %p must be used together");
        }
        if !["f", "S", "M", "HI", "d"].map(count).is_sorted() || count("z") > count("HI") {
            return Err("minutes need hours, seconds need minutes, fractions need seconds, and a zone needs hours");
        }
        Ok(Self { items })
    }

    pub fn has_seconds(&self) -> bool {
        self.items.contains(&Item::Directive(b'S'))
    }

    /// Parses a text that matches the whole format.
    pub fn read(&self, text: &[u8]) -> Option<(DateTime, Precision)> {
        let (mut scan, mut parts) = (Scanner { rest: text }, TimeParts::default());
        let is_digits = |item: &Item| item.is_one_of("YymdHIMSf") || matches!(item, Item::Literal(b'0'..=b'9'));
        for (index, item) in self.items.iter().enumerate() {
            // Adjacent numbers must have their full width: `111` could be 11 and 1, or 1 and 11.
            let neighbors = [self.items[..index].last(), self.items.get(index + 1)];
            let width = if neighbors.into_iter().flatten().any(is_digits) { 2 } else { 1 };
            match *item {
                Item::Literal(byte) => scan.eat(byte).then_some(())?,
                Item::Directive(b'Y') => parts.year = scan.digits(4, 4)?,
                Item::Directive(b'y') => parts.year = TimeParts::full_year(scan.digits(2, 2)?),
                Item::Directive(b'm') => parts.month = scan.digits(width, 2)?,
                Item::Directive(b'b') => parts.month = month_named(str::from_utf8(scan.take(3)?).ok()?)?,
                Item::Directive(b'd') => parts.day = scan.digits(width, 2)?,
                Item::Directive(b'H') => parts.hour = scan.digits(width, 2)?,
                Item::Directive(b'I') => parts.hour += scan.digits(width, 2).filter(|n| (1..=12).contains(n))? % 12,
                Item::Directive(b'p') => match scan.take(2)? {
                    [b'A' | b'a', b'M' | b'm'] => {}
                    [b'P' | b'p', b'M' | b'm'] => parts.hour += 12,
                    _ => return None,
                },
                Item::Directive(b'M') => parts.minute = scan.digits(2, 2)?,
                Item::Directive(b'S') => parts.second = scan.digits(2, 2)?,
                Item::Directive(b'f') => parts.nanosecond = scan.fraction()?,
                Item::Directive(_) => parts.offset = scan.zone()?,
            }
        }
        let precision = match ["z", "HI"].map(|letters| self.items.iter().any(|item| item.is_one_of(letters))) {
            [true, _] => Precision::Zoned,
            [_, true] => Precision::Local,
            _ => Precision::Date,
        };
        let at = parts.date()?.to_datetime(parts.time()?).checked_sub(SignedDuration::from_secs(parts.offset)).ok()?;
        scan.rest.is_empty().then_some((at, precision))
    }
}

impl Item {
    fn is_one_of(&self, letters: &str) -> bool {
        matches!(self, Self::Directive(letter) if letters.as_bytes().contains(letter))
    }
}

/// A cursor over a text.
pub(super) struct Scanner<'a> {
    pub rest: &'a [u8],
}

impl<'a> Scanner<'a> {
    pub fn eat(&mut self, byte: u8) -> bool {
        let found = self.rest.first() == Some(&byte);
        self.rest = &self.rest[usize::from(found)..];
        found
    }

    pub fn take(&mut self, count: usize) -> Option<&'a [u8]> {
        let (taken, rest) = self.rest.split_at_checked(count)?;
        self.rest = rest;
        Some(taken)
    }

    /// Parses `least` to `most` digits; `most` is at most 4.
    pub fn digits(&mut self, least: usize, most: usize) -> Option<i16> {
        let count = self.rest.iter().take(most).take_while(|byte| byte.is_ascii_digit()).count();
        if count < least {
            return None;
        }
        Some(self.take(count)?.iter().fold(0, |value, digit| value * 10 + i16::from(digit - b'0')))
    }

    /// One to nine digits of a second, in nanoseconds.
    pub fn fraction(&mut self) -> Option<i32> {
        let count = self.rest.iter().take_while(|byte| byte.is_ascii_digit()).count();
        if !(1..=9).contains(&count) {
            return None;
        }
        let value = self.take(count)?.iter().fold(0, |value, digit| value * 10 + i32::from(digit - b'0'));
        Some(value * 10_i32.pow(9 - count as u32))
    }

    /// `Z`, `+05`, `+0530` or `+05:30`, in seconds east of UTC.
    pub fn zone(&mut self) -> Option<i64> {
        if self.eat(b'Z') || self.eat(b'z') {
            return Some(0);
        }
        let sign = match self.take(1)? {
            b"+" => 1,
            b"-" => -1,
            _ => return None,
        };
        let hours = self.digits(2, 2)?;
        let colon = self.eat(b':');
        let minutes = match self.rest.first() {
            Some(b'0'..=b'9') => self.digits(2, 2)?,
            _ if colon => return None,
            _ => 0,
        };
        (hours <= 14 && minutes <= 59).then(|| sign * (i64::from(hours) * 3_600 + i64::from(minutes) * 60))
    }
}

#[derive(Default)]
pub(super) struct TimeParts {
    pub year: i16,
    pub month: i16,
    pub day: i16,
    pub hour: i16,
    pub minute: i16,
    pub second: i16,
    pub nanosecond: i32,
    /// Seconds east of UTC.
    pub offset: i64,
}

impl TimeParts {
    /// As in POSIX, 69 to 99 mean 1969 to 1999.
    pub fn full_year(year: i16) -> i16 {
        year + if year < 69 { 2_000 } else { 1_900 }
    }

    /// Placeholders such as 0001-01-01 and 9999-12-31 are not dates.
    pub fn date(&self) -> Option<Date> {
        Date::new(self.year, self.month as i8, self.day as i8).ok().filter(|_| (1970..=2199).contains(&self.year))
    }

    pub fn time(&self) -> Option<Time> {
        Time::new(self.hour as i8, self.minute as i8, self.second as i8, self.nanosecond).ok()
    }
}

/// Parses an English month name, or at least its first 3 letters.
pub(super) fn month_named(word: &str) -> Option<i16> {
    let is_named =
        |month: &str| word.len() >= 3 && month.get(..word.len()).is_some_and(|start| start.eq_ignore_ascii_case(word));
    MONTHS.split(' ').position(is_named).map(|index| index as i16 + 1)
}

#[cfg(test)]
mod tests {
    use jiff::civil::date;

    use super::*;

    fn pattern(pattern: &str, text: &str) -> Option<(DateTime, Precision)> {
        Pattern::new(pattern).unwrap().read(text.as_bytes())
    }

    #[test]
    fn patterns_read_what_fits_them() {
        let day = date(2026, 8, 9).at(0, 0, 0, 0);
        for (form, text, expected) in [
            ("%m/%d/%Y", "08/09/2026", day),
            ("%m/%d/%Y", "8/9/2026", day),
            ("%m/%d/%y", "8/9/26", day),
            ("%Y%m%d", "20260809", day),
            ("%d-%b-%Y", "09-AUG-2026", day),
            ("%m/%d/%Y %I:%M:%S %p", "8/9/2026 12:00:00 AM", day),
            ("%Y-%m-%d %H:%M:%S.%f", "2026-08-09 00:00:00.000", day),
            ("%m/%d/%Y %I:%M %p", "8/9/2026 12:30 pm", date(2026, 8, 9).at(12, 30, 0, 0)),
            ("%Y%m%d%H%M%S", "20260809174500", date(2026, 8, 9).at(17, 45, 0, 0)),
            ("%Y-%m-%dT%H:%M%z", "2026-08-09T02:00+0200", day),
            ("100%% %d %m %Y", "100% 9 8 2026", day),
        ] {
            assert_eq!(pattern(form, text).map(|(at, _)| at), Some(expected), "{form} {text}");
        }
    }

    #[test]
    fn patterns_reject_what_could_mean_two_times() {
        for (form, text) in [
            ("%Y%m%d", "2026111"),
            ("%d-%m%Y", "9-82026"),
            ("%Y%m%d", "202608091"),
            ("%m/%d/%Y", "08/09/26"),
            ("%m/%d/%Y", "08/09/2026 "),
            ("%m/%d/%y", "08/09/2026"),
            ("%m/%d/%Y", "13/09/2026"),
            ("%d%m %Y", "111 2026"),
            ("%d-%b-%Y", "09-AUX-2026"),
            ("%m/%d/%Y %I:%M %p", "8/9/2026 13:30 pm"),
            ("%m/%d/%Y %I:%M %p", "8/9/2026 0:30 am"),
        ] {
            assert_eq!(pattern(form, text), None, "{form} {text}");
        }
    }

    #[test]
    fn patterns_that_do_not_make_a_time_are_rejected() {
        for text in [
            "",
            "%Y",
            "%Y-%m",
            "%Y-%m-%d %d",
            "%Y-%y-%m-%d",
            "%Y-%m-%b-%d",
            "%Y-%m-%d %M",
            "%Y-%m-%d %H:%S",
            "%Y-%m-%d %H:%M.%f",
            "%Y-%m-%d %H %H",
            "%Y-%m-%d %I:%M",
            "%Y-%m-%d %H:%M %p",
            "%Y-%m-%d %z",
            "%Y-%m-%d %",
            "%Y-%m-%d %A",
            "%Y-%m-%d\n",
            "%Y-%m-%d é",
        ] {
            assert!(Pattern::new(text).is_err(), "{text}");
        }
        assert!(Pattern::new(&format!("%Y-%m-%d{}", " ".repeat(60))).is_err());
    }
}
