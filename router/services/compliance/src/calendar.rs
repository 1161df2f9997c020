//! The days of a report's period, in its time zone.

use std::ops::RangeInclusive;

use dnc_audit::convert::millis;
use dnc_audit::filter::parse_time_zone;
use dnc_clock::utc_date;
use dnc_core::base::failure::InvalidField;
use dnc_stats::Period;
use jiff::civil::Date;
use jiff::tz::TimeZone;

#[derive(Clone)]
pub struct Calendar {
    zone: TimeZone,
    /// Each day, with the time at which it starts.
    days: Vec<(Date, u64)>,
    end_ms: u64,
}

impl Calendar {
    /// An empty `time_zone` means UTC.
    pub fn parse(start_date: &str, end_date: &str, time_zone: &str) -> Result<Self, InvalidField> {
        let period = Period::parse(start_date, end_date)?;
        let zone = if time_zone.is_empty() { TimeZone::UTC } else { parse_time_zone("time_zone", time_zone)? };
        Ok(Self::new(period.first()..=period.last(), zone))
    }

    pub fn utc(days: RangeInclusive<Date>) -> Self {
        Self::new(days, TimeZone::UTC)
    }

    fn new(days: RangeInclusive<Date>, zone: TimeZone) -> Self {
        let start_ms = |day: Date| day.to_zoned(zone.clone()).map_or(0, |start| millis(start.timestamp()));
        let later = std::iter::successors(days.start().tomorrow().ok(), |day| day.tomorrow().ok());
        let all = [*days.start()].into_iter().chain(later.take_while(|day| day <= days.end()));
        let next_ms = days.end().tomorrow().map_or(0, start_ms);
        Self { days: all.map(|day| (day, start_ms(day))).collect(), end_ms: next_ms.saturating_sub(1), zone }
    }

    /// Other days in the same time zone.
    pub fn with_days(&self, days: RangeInclusive<Date>) -> Self {
        Self::new(days, self.zone.clone())
    }

    pub fn zone_name(&self) -> &str {
        self.zone.iana_name().unwrap_or("UTC")
    }

    pub fn days(&self) -> RangeInclusive<Date> {
        self.days[0].0..=self.days[self.days.len() - 1].0
    }

    pub fn times(&self) -> RangeInclusive<u64> {
        self.days[0].1..=self.end_ms
    }

    /// The UTC days that the period overlaps, by which the archive is partitioned.
    pub fn utc_days(&self) -> RangeInclusive<Date> {
        utc_date(self.days[0].1)..=utc_date(self.end_ms)
    }

    /// `None` for a time outside the period.
    pub fn day_of(&self, at_ms: u64) -> Option<Date> {
        let index = self.days.partition_point(|(_, start_ms)| *start_ms <= at_ms).checked_sub(1)?;
        (at_ms <= self.end_ms).then(|| self.days[index].0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_day_follows_its_zone_across_a_change_of_daylight_saving_time() {
        let calendar = Calendar::parse("2027-03-13", "2027-03-14", "America/Chicago").expect("valid");
        let day = |time: &str| calendar.day_of(millis(time.parse().expect("a time"))).map(|day| day.day());
        let times = ["2027-03-13T05:59:59Z", "2027-03-14T05:59:59Z", "2027-03-15T04:59:59Z", "2027-03-15T05:00:00Z"];
        assert_eq!(times.map(day), [None, Some(13), Some(14), None]);
        assert_eq!(calendar.utc_days().end().day(), 15);
    }
}
