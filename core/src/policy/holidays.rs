//! Legal holidays.

use std::ops::RangeInclusive;

use jiff::ToSpan;
use jiff::civil::{Date, Weekday};

use super::{Law, Provision};
use crate::number::jurisdiction::Jurisdiction;

/// A yearly holiday of a country or state.
#[derive(Debug)]
pub struct Holiday {
    pub(super) jurisdiction: Jurisdiction,
    date_rule: DateRule,
    offset_days: i16,
    years: RangeInclusive<i16>,
    in_even_years_only: bool,
    pub name: String,
    /// The law that makes it a holiday.
    pub citation: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum DateRule {
    Fixed { month: i8, day: i8 },
    Nth { month: i8, weekday: Weekday, nth: i8 },
    Easter,
}

impl Holiday {
    /// Returns the holiday that falls or is observed on `day` in `jurisdiction`.
    pub fn on(law: &Law, jurisdiction: Jurisdiction, day: Date) -> Option<&Self> {
        let (days_before, tomorrow) = (|days: i8| day.checked_sub(days.days()).ok(), day.tomorrow().ok());
        // The weekend days whose holidays are observed on `day`. Rhode Island also observes a Saturday holiday on
        // Monday.
        let weekend = match day.weekday() {
            Weekday::Friday if jurisdiction.country() == Jurisdiction::UNITED_STATES => [tomorrow, None],
            Weekday::Monday => [days_before(1), days_before(2).filter(|_| jurisdiction == Jurisdiction::RHODE_ISLAND)],
            _ => [None, None],
        };
        law.holidays.iter().filter(|holiday| jurisdiction.is_within(holiday.jurisdiction)).find(|holiday| {
            let shifts_off_weekend = matches!(holiday.date_rule, DateRule::Fixed { .. });
            holiday.falls_on(day)
                || (shifts_off_weekend && weekend.into_iter().flatten().any(|day| holiday.falls_on(day)))
        })
    }

    /// Whether it falls on every day that `other` does, in the same place.
    pub(super) fn has_days_of(&self, other: &Self) -> bool {
        (self.jurisdiction, self.date_rule, self.offset_days)
            == (other.jurisdiction, other.date_rule, other.offset_days)
            && (self.years.contains(other.years.start()) && self.years.contains(other.years.end()))
            && (other.in_even_years_only || !self.in_even_years_only)
    }

    fn falls_on(&self, day: Date) -> bool {
        let year = day.year();
        self.date_rule.date(year).is_some_and(|base| base.day_of_year() + self.offset_days == day.day_of_year())
            && self.years.contains(&year)
            && (year % 2 == 0 || !self.in_even_years_only)
    }

    pub(super) fn parse(Provision { jurisdiction, citation, .. }: Provision, row: &[&str]) -> Option<Self> {
        let [day, offset, years, name] = *row else { return None };
        let parse_or = |text: &str, default: i16| if text.is_empty() { Some(default) } else { text.parse().ok() };
        let date_rule = match day.split('/').collect::<Vec<_>>()[..] {
            ["easter"] => DateRule::Easter,
            [month, weekday, nth] => DateRule::Nth {
                month: month.parse().ok()?,
                weekday: Weekday::from_monday_one_offset(weekday.parse().ok()?).ok()?,
                nth: nth.parse().ok()?,
            },
            _ => day.split_once('-').and_then(|(month, day)| {
                Some(DateRule::Fixed { month: month.parse().ok()?, day: day.parse().ok()? })
            })?,
        };
        let (first, last) = years.split_once('-').or(["", "even"].contains(&years).then_some(("", "")))?;
        // Any day that exists does so within 28 years.
        (2000..2028).find_map(|year| date_rule.date(year))?;
        Some(Self {
            jurisdiction,
            date_rule,
            offset_days: parse_or(offset, 0).filter(|days| (-100..=100).contains(days))?,
            years: parse_or(first, i16::MIN)?..=parse_or(last, i16::MAX)?,
            in_even_years_only: years == "even",
            name: name.into(),
            citation,
        })
    }
}

impl DateRule {
    fn date(self, year: i16) -> Option<Date> {
        match self {
            Self::Fixed { month, day } => Date::new(year, month, day).ok(),
            Self::Nth { month, weekday, nth } => {
                Date::new(year, month, 1).and_then(|first| first.nth_weekday_of_month(nth, weekday)).ok()
            }
            Self::Easter => easter(year),
        }
    }
}

/// Easter Sunday, by the anonymous Gregorian algorithm.
fn easter(year: i16) -> Option<Date> {
    let (cycle, century, rest) = (year % 19, year / 100, year % 100);
    let lunar_correction = (century - (century + 8) / 25 + 1) / 3;
    let to_full_moon = (19 * cycle + century - century / 4 - lunar_correction + 15) % 30;
    let to_sunday = (32 + 2 * (century % 4) + 2 * (rest / 4) - to_full_moon - rest % 4) % 7;
    let days = to_full_moon + to_sunday - 7 * ((cycle + 11 * to_full_moon + 22 * to_sunday) / 451);
    Date::new(year, 3, 22).ok()?.checked_add(days.days()).ok()
}
