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
    /// A number, with its minimum and maximum width.
    Digits(Unit, usize, usize),
    MonthName,
    Meridiem,
    Fraction,
    Zone,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Unit {
    Year,
    ShortYear,
    Month,
    Day,
    Hour,
    HalfDayHour,
    Minute,
    Second,
}

impl Pattern {
    /// Parses and validates a format.
    pub fn new(text: &str) -> Result<Self, &'static str> {
        if text.len() > MAX_PATTERN_BYTES || !text.bytes().all(|byte| matches!(byte, b' '..=b'~')) {
            return Err("must be at most 64 printable ASCII characters");
        }
        let mut items = Vec::new();
        let mut bytes = text.bytes();
        while let Some(byte) = bytes.next() {
            let item = match byte {
                b'%' => {
                    Item::of(bytes.next()).ok_or("only %Y %y %m %b %d %H %I %p %M %S %f %z and %% are supported")?
                }
                byte => Item::Literal(byte),
            };
            items.push(item);
        }
        let count = |wanted: fn(&Item) -> bool| items.iter().filter(|item| wanted(item)).count();
        let field = |field: Unit| items.iter().filter(|item| item.is(field)).count();
        let years = field(Unit::Year) + field(Unit::ShortYear);
        let months = field(Unit::Month) + count(|item| matches!(item, Item::MonthName));
        let (half_day, meridiem) = (field(Unit::HalfDayHour), count(|item| matches!(item, Item::Meridiem)));
        let hours = field(Unit::Hour) + half_day;
        let fractions = count(|item| matches!(item, Item::Fraction));
        let zones = count(|item| matches!(item, Item::Zone));
        if (years, months, field(Unit::Day)) != (1, 1, 1) {
            return Err("must have exactly one year, one month and one day");
        }
        if half_day != meridiem {
            return Err("%I and %p must be used together");
        }
        // Each smaller unit requires the next larger one.
        let steps = [1, hours, field(Unit::Minute), field(Unit::Second), fractions];
        if !steps.is_sorted_by(|larger, smaller| larger >= smaller) || zones > hours {
            return Err("minutes need hours, seconds need minutes, fractions need seconds, and a zone needs hours");
        }
        Self::fix_widths(&mut items);
        Ok(Self { items })
    }

    /// Adjacent numbers must have their full width: `111` could be 11 and 1, or 1 and 11.
    fn fix_widths(items: &mut [Item]) {
        let is_digits = |item: &Item| match item {
            Item::Literal(byte) => byte.is_ascii_digit(),
            item => matches!(item, Item::Digits(..) | Item::Fraction),
        };
        for at in 1..items.len() {
            if is_digits(&items[at - 1]) && is_digits(&items[at]) {
                for item in &mut items[at - 1..=at] {
                    if let Item::Digits(_, least, most) = item {
                        *least = *most;
                    }
                }
            }
        }
    }

    /// Parses a text that matches the whole format.
    pub fn read(&self, text: &[u8]) -> Option<(DateTime, Precision)> {
        let mut scan = Scanner { rest: text };
        let mut parts = TimeParts::default();
        let mut form = Precision::Date;
        let mut half_day = None;
        for item in &self.items {
            match *item {
                Item::Literal(byte) if scan.eat(byte) => {}
                Item::Literal(_) => return None,
                Item::MonthName => parts.month = month_named(str::from_utf8(scan.take(3)?).ok()?)?,
                Item::Meridiem => {
                    half_day = match scan.take(2)? {
                        [b'A' | b'a', b'M' | b'm'] => Some(0),
                        [b'P' | b'p', b'M' | b'm'] => Some(12),
                        _ => return None,
                    };
                }
                Item::Fraction => parts.nanosecond = scan.fraction()?,
                Item::Zone => {
                    parts.offset = scan.zone()?;
                    form = Precision::Zoned;
                }
                Item::Digits(field, least, most) => {
                    let value = scan.digits(least, most)?;
                    if matches!(field, Unit::Hour | Unit::HalfDayHour) && form == Precision::Date {
                        form = Precision::Local;
                    }
                    field.set(value, &mut parts)?;
                }
            }
        }
        if let Some(noon) = half_day {
            parts.hour = parts.hour % 12 + noon;
        }
        let at = parts.date()?.to_datetime(parts.time()?).checked_sub(SignedDuration::from_secs(parts.offset)).ok()?;
        scan.rest.is_empty().then_some((at, form))
    }
}

impl Item {
    /// Parses the letter after a percent sign.
    fn of(letter: Option<u8>) -> Option<Self> {
        Some(match letter? {
            b'Y' => Self::Digits(Unit::Year, 4, 4),
            b'y' => Self::Digits(Unit::ShortYear, 2, 2),
            b'm' => Self::Digits(Unit::Month, 1, 2),
            b'd' => Self::Digits(Unit::Day, 1, 2),
            b'H' => Self::Digits(Unit::Hour, 1, 2),
            b'I' => Self::Digits(Unit::HalfDayHour, 1, 2),
            b'M' => Self::Digits(Unit::Minute, 2, 2),
            b'S' => Self::Digits(Unit::Second, 2, 2),
            b'b' => Self::MonthName,
            b'p' => Self::Meridiem,
            b'f' => Self::Fraction,
            b'z' => Self::Zone,
            b'%' => Self::Literal(b'%'),
            _ => return None,
        })
    }

    fn is(&self, field: Unit) -> bool {
        matches!(self, Self::Digits(own, ..) if *own == field)
    }
}

impl Unit {
    fn set(self, value: i16, parts: &mut TimeParts) -> Option<()> {
        match self {
            Self::Year => parts.year = value,
            Self::ShortYear => parts.year = TimeParts::full_year(value),
            Self::Month => parts.month = value,
            Self::Day => parts.day = value,
            Self::Hour => parts.hour = value,
            Self::HalfDayHour => parts.hour = (1..=12).contains(&value).then_some(value)?,
            Self::Minute => parts.minute = value,
            Self::Second => parts.second = value,
        }
        Some(())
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
