//! Evaluates whether the calling hours allow a call, and when that changes.
//!
//! A window is the part of a day in which calls are allowed. A closure is a no-call (blackout) period, such as an
//! emergency. A [`Location`] has every jurisdiction and time zone that the called party may be in.

use std::collections::BTreeSet;
use std::fmt;

use jiff::civil::{Date, Weekday};
use jiff::{SignedDuration, Timestamp, ToSpan};

use super::{CallProfile, Closure, Holiday, HoursRule, Location, Purpose, Rulebook, Technology, Window, Zone};
use crate::number::jurisdiction::Jurisdiction;

/// How far ahead to search for the next window. The windows of distant time zones may not overlap for months.
const SEARCH_HORIZON: SignedDuration = SignedDuration::from_hours(31 * 24);

named_enum! {
    /// Whether a call that was made complied with a policy.
    Compliance, "met, doubtful or broken" {
        /// The call complied, even in the strictest case for any unknown facts.
        Compliant = "met",
        /// Compliance depends on unknown facts.
        Indeterminate = "doubtful",
        /// The call violated the policy, regardless of any unknown facts.
        Violated = "broken",
    }
}

/// Whether calling hours allow a call to one location at one time.
#[derive(Debug)]
pub enum Hours<'a> {
    /// A call is allowed wherever the called party may be.
    Open {
        /// When the window closes (exclusive).
        until: Timestamp,
    },
    /// A call is not allowed.
    Closed {
        /// The start of the next window, if there is one within 31 days.
        next: Option<Timestamp>,
        /// The reason why the call is not allowed now.
        restriction: Restriction<'a>,
    },
}

/// The reason why a call is not allowed. `Display` formats it as a sentence.
#[derive(Debug)]
pub enum Restriction<'a> {
    /// The number's country is unknown, or has no rule.
    NoRule(Option<Jurisdiction>),
    /// A no-call period is in effect.
    Closure(&'a Closure),
    /// The time is outside the rule's window for the local day.
    Window(&'a HoursRule, Weekday, Option<&'a Holiday>),
}

/// `Ok` has the end of the current window. `Err` has the restriction and the earliest time at which it may end.
type WindowStatus<'a> = Result<Timestamp, (Restriction<'a>, Option<Timestamp>)>;

impl<'a> Rulebook<'a> {
    /// Evaluates the hours. The result is the same throughout each minute.
    pub fn hours(self, location: &Location, profile: CallProfile, at: Timestamp) -> Hours<'a> {
        let (restriction, mut next) = match self.status(location, profile, at) {
            Ok(until) => return Hours::Open { until },
            Err(closed) => closed,
        };
        while let Some(time) = next {
            if time.duration_since(at) > SEARCH_HORIZON {
                next = None;
            } else if let Err((_, later)) = self.status(location, profile, time) {
                next = later.filter(|later| *later > time);
            } else {
                break;
            }
        }
        Hours::Closed { next, restriction }
    }

    /// Returns whether a past call at `at` complied, and the restriction that it may have violated.
    pub fn hours_compliance(
        self,
        location: &Location,
        profile: CallProfile,
        at: Timestamp,
    ) -> (Compliance, Option<Restriction<'a>>) {
        let Err((restriction, _)) = self.status(location, profile, at) else {
            return (Compliance::Compliant, None);
        };
        let profile = profile.or(CallProfile {
            channel: None,
            purpose: Some(Purpose::Informational),
            technology: Some(Technology::Manual),
        });
        // Some states presume that a number with their area code belongs to a resident. An address can rebut that, so
        // violating only such a state's hours is `Indeterminate`.
        let may_be_allowed = matches!(restriction, Restriction::NoRule(_))
            || location.0.iter().any(|(jurisdiction, zone)| self.status_in(*jurisdiction, *zone, profile, at).is_ok());
        (if may_be_allowed { Compliance::Indeterminate } else { Compliance::Violated }, Some(restriction))
    }

    /// Formats the weekly hours in effect at `at`, such as `Mon-Fri 09:00-18:00, Sat 10:00-17:00, not on holidays`.
    pub fn weekly_window(self, location: &Location, profile: CallProfile, at: Timestamp) -> String {
        let (mut windows, mut holidays) = ([Window::ALL_DAY; 3], Window::ALL_DAY);
        let mut is_known = !location.0.is_empty();
        for (jurisdiction, zone) in location.jurisdiction_zones() {
            let day = zone.rules().to_datetime(at).date();
            is_known &= self.has_country_rule(jurisdiction, day);
            for rule in self.hours_rules(jurisdiction, profile, day) {
                // The window is used for weeks, so it must hold after the clocks change.
                let rule_windows = [rule.weekdays, rule.saturday, rule.sunday].map(|window| rule.in_summer(window));
                windows = std::array::from_fn(|index| windows[index].intersection(rule_windows[index]));
                holidays = holidays.intersection(rule.holidays.unwrap_or(Window::ALL_DAY));
            }
        }
        let [weekdays, saturday, sunday] = windows;
        let parts: &[(&str, Window)] = match (weekdays == saturday, saturday == sunday) {
            _ if !is_known => return "unknown".into(),
            (true, true) => &[("daily", weekdays)],
            (true, false) => &[("Mon-Sat", weekdays), ("Sun", sunday)],
            (false, true) => &[("Mon-Fri", weekdays), ("Sat-Sun", sunday)],
            (false, false) => &[("Mon-Fri", weekdays), ("Sat", saturday), ("Sun", sunday)],
        };
        let open = parts.iter().filter(|(_, window)| *window != Window::CLOSED);
        let mut parts: Vec<String> = open.map(|(days, window)| format!("{days} {window}")).collect();
        match holidays {
            _ if parts.is_empty() => return Window::CLOSED.to_string(),
            Window::ALL_DAY => {}
            Window::CLOSED => parts.push("not on holidays".into()),
            window => parts.push(format!("holidays {window}")),
        }
        parts.join(", ")
    }

    /// Returns the holidays within `days` days from `first`, for each jurisdiction that has a holiday rule.
    pub fn holidays(self, first: Date, days: usize) -> Vec<(Jurisdiction, Date, &'a Holiday)> {
        let rules = self.sources().into_iter().flat_map(|(_, rules)| &rules.hours);
        let jurisdictions: BTreeSet<Jurisdiction> =
            rules.filter(|rule| rule.holidays.is_some()).map(|rule| rule.jurisdiction).collect();
        let holidays_on = |day| {
            jurisdictions
                .iter()
                .filter_map(move |jurisdiction| Some((*jurisdiction, day, Holiday::on(self.law, *jurisdiction, day)?)))
        };
        first.series(1.day()).take(days).flat_map(holidays_on).collect()
    }

    fn status(self, location: &Location, profile: CallProfile, at: Timestamp) -> WindowStatus<'a> {
        if location.0.is_empty() {
            return Err((Restriction::NoRule(None), None));
        }
        let mut jurisdiction_zones = location.jurisdiction_zones();
        jurisdiction_zones.try_fold(Timestamp::MAX, |until, (jurisdiction, zone)| {
            Ok(until.min(self.status_in(jurisdiction, zone, profile, at)?))
        })
    }

    fn status_in(
        self,
        jurisdiction: Jurisdiction,
        zone: Zone,
        profile: CallProfile,
        at: Timestamp,
    ) -> WindowStatus<'a> {
        let mut until = Timestamp::MAX;
        for closure in self
            .global
            .closures
            .iter()
            .chain(&self.tenant.closures)
            .filter(|closure| jurisdiction.is_within(closure.jurisdiction))
        {
            if at < closure.start {
                until = until.min(closure.start);
            } else if closure.end.is_none_or(|end| at < end) {
                return Err((Restriction::Closure(closure), closure.end));
            }
        }
        let day = zone.rules().to_datetime(at).date();
        // Returns `None` only at the end of the supported date range.
        let time = |minutes: u16| {
            let local = day.at(0, 0, 0, 0).checked_add(SignedDuration::from_mins(minutes.into())).ok()?;
            zone.rules().to_timestamp(local).ok()
        };
        let tomorrow = || time(Window::ALL_DAY.end);
        if !self.has_country_rule(jurisdiction, day) {
            return Err((Restriction::NoRule(Some(jurisdiction.country())), tomorrow()));
        }
        for rule in self.hours_rules(jurisdiction, profile, day) {
            let holiday = rule.holidays.and_then(|_| Holiday::on(self.law, jurisdiction, day));
            let window = rule.window_on(day.weekday(), holiday);
            let is_summer =
                || time(window.start).is_some_and(|start| zone.rules().to_offset_info(start).dst().is_dst());
            let window = if rule.scope.in_standard_time && is_summer() { rule.in_summer(window) } else { window };
            let restriction = Restriction::Window(rule, day.weekday(), holiday);
            match time(window.start).zip(time(window.end)) {
                Some((start, _)) if at < start => return Err((restriction, Some(start))),
                Some((_, end)) if at < end => until = until.min(end),
                _ => return Err((restriction, tomorrow())),
            }
        }
        Ok(until)
    }

    /// Returns whether the country has a built-in or global rule for all calls. A tenant's own rules do not count.
    fn has_country_rule(self, jurisdiction: Jurisdiction, day: Date) -> bool {
        !self.without_tenant_rules().hours_in_effect(jurisdiction.country(), false, day).is_empty()
    }

    /// Returns the rules that apply in `jurisdiction` on `day`, the state's first. Automated calls are subject to both
    /// the general rules and the `automated_only` ones.
    fn hours_rules(
        self,
        jurisdiction: Jurisdiction,
        profile: CallProfile,
        day: Date,
    ) -> impl Iterator<Item = &'a HoursRule> {
        let jurisdictions =
            [Some(jurisdiction).filter(|jurisdiction| !jurisdiction.is_country()), Some(jurisdiction.country())];
        let all =
            jurisdictions.into_iter().flatten().flat_map(|jurisdiction| [(jurisdiction, false), (jurisdiction, true)]);
        all.flat_map(move |(jurisdiction, automated_only)| self.hours_in_effect(jurisdiction, automated_only, day))
            .filter(move |rule| rule.covers(profile))
    }

    pub(super) fn hours_in_effect(
        self,
        jurisdiction: Jurisdiction,
        automated_only: bool,
        day: Date,
    ) -> Vec<&'a HoursRule> {
        let matches = |rule: &HoursRule| rule.jurisdiction == jurisdiction && rule.automated_only == automated_only;
        self.in_effect(|rules| &rules.hours, |rule| rule.effective, day, matches)
    }
}

impl HoursRule {
    fn covers(&self, profile: CallProfile) -> bool {
        let is_exempt = match profile.technology {
            Some(Technology::Manual) => self.automated_only,
            Some(Technology::Autodialer) => self.scope.recorded_only,
            _ => false,
        };
        !(is_exempt || (self.scope.sales_only && profile.purpose == Some(Purpose::Informational)))
    }

    /// One of the rule's windows during daylight saving time.
    fn in_summer(&self, window: Window) -> Window {
        window.intersection(Window { start: window.start + 60 * u16::from(self.scope.in_standard_time), ..window })
    }

    fn window_on(&self, weekday: Weekday, holiday: Option<&Holiday>) -> Window {
        self.window(weekday).intersection(holiday.and(self.holidays).unwrap_or(Window::ALL_DAY))
    }
}

impl Restriction<'_> {
    /// A stable name for the kind of restriction.
    pub fn code(&self) -> &'static str {
        match self {
            Self::NoRule(_) => "no_rule",
            Self::Closure(_) => "closure",
            Self::Window(..) => "outside_window",
        }
    }

    /// The code of the country or state whose rule or closure applies.
    pub fn jurisdiction(&self) -> Option<String> {
        match self {
            Self::NoRule(_) => None,
            Self::Closure(closure) => Some(closure.jurisdiction.to_string()),
            Self::Window(rule, ..) => Some(rule.jurisdiction.to_string()),
        }
    }
}

impl fmt::Display for Restriction<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::NoRule(Some(country)) => write!(f, "no calling hours are known for the country {country}"),
            Self::NoRule(None) => f.write_str("no calling hours are known for the number's country"),
            Self::Closure(Closure { jurisdiction, reason, .. }) => {
                write!(f, "{jurisdiction} is closed to calls: {reason}")
            }
            Self::Window(rule, weekday, holiday) => {
                let HoursRule { jurisdiction, citation, .. } = rule;
                let calls = rule.calls();
                let clock = if rule.scope.in_standard_time { "in both local and standard time" } else { "local time" };
                let day = match holiday {
                    Some(holiday) => format!(" on {}", holiday.name),
                    None if rule.weekdays == rule.saturday && rule.saturday == rule.sunday => String::new(),
                    None if matches!(weekday, Weekday::Saturday | Weekday::Sunday) => format!(" on {weekday:?}s"),
                    None => " on weekdays".into(),
                };
                match rule.window_on(weekday, holiday) {
                    Window::CLOSED => write!(f, "{jurisdiction} allows no {calls}{day} ({citation})"),
                    window => write!(f, "{jurisdiction} allows {calls}{day} only {window} {clock} ({citation})"),
                }
            }
        }
    }
}
