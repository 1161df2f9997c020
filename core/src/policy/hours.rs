//! Whether the calling hours allow a call, and when that changes.

use std::collections::BTreeSet;
use std::fmt;

use jiff::civil::{Date, Weekday};
use jiff::{SignedDuration, Timestamp, ToSpan};

use super::{Closure, Holiday, HoursRule, Location, Rulebook, Technology, Window, Zone};
use crate::place::Place;

/// How far ahead the next window is searched for. Distant places may share no hour for months.
const HORIZON: SignedDuration = SignedDuration::from_hours(31 * 24);

named_enum! {
    /// Whether a call that was made complied with a policy.
    Compliance, "met, doubtful or broken" {
        /// It did, even by the strictest reading of what is missing.
        Met = "met",
        /// That depends on missing facts.
        Doubtful = "doubtful",
        /// It did not, whatever the missing facts are.
        Broken = "broken",
    }
}

/// The result for one location and time.
#[derive(Debug)]
pub enum Hours<'a> {
    /// A call is allowed in every possible place.
    Open {
        /// The first moment at which it no longer is.
        until: Timestamp,
    },
    /// It is not.
    Closed {
        /// The start of the next window, if there is one within 31 days.
        next: Option<Timestamp>,
        /// What forbids the call now.
        restriction: Restriction<'a>,
    },
}

/// What forbids a call. It displays as a sentence.
#[derive(Debug)]
pub enum Restriction<'a> {
    /// The number's country is unknown, or has no rule.
    NoRule(Option<Place>),
    /// A closure.
    Closure(&'a Closure),
    /// A rule's window for the local day.
    Window(&'a HoursRule, Weekday, Option<&'static Holiday>),
}

/// The end of the current window, or a restriction and the earliest time at which it may be over.
type Status<'a> = Result<Timestamp, (Restriction<'a>, Option<Timestamp>)>;

impl<'a> Rulebook<'a> {
    /// Evaluates the hours. The result is the same throughout each minute.
    pub fn hours(self, location: &Location, technology: Option<Technology>, at: Timestamp) -> Hours<'a> {
        let is_automated = technology != Some(Technology::Manual);
        let (restriction, mut next) = match self.status(location, is_automated, at) {
            Ok(until) => return Hours::Open { until },
            Err(closed) => closed,
        };
        while let Some(time) = next {
            if time.duration_since(at) > HORIZON {
                next = None;
            } else if let Err((_, later)) = self.status(location, is_automated, time) {
                next = later.filter(|later| *later > time);
            } else {
                break;
            }
        }
        Hours::Closed { next, restriction }
    }

    /// Whether a call that was made at a time complied, and the restriction if it may not have.
    pub fn hours_of_call(
        self,
        location: &Location,
        technology: Option<Technology>,
        at: Timestamp,
    ) -> (Compliance, Option<Restriction<'a>>) {
        let Err((restriction, _)) = self.status(location, technology != Some(Technology::Manual), at) else {
            return (Compliance::Met, None);
        };
        let is_automated = technology.is_some_and(|technology| technology != Technology::Manual);
        // An address can rebut a state's presumption, so that state's hours alone make a call only doubtful.
        let may_be_allowed = matches!(restriction, Restriction::NoRule(_))
            || location.0.iter().any(|(place, zone)| self.status_in(*place, *zone, is_automated, at).is_ok());
        (if may_be_allowed { Compliance::Doubtful } else { Compliance::Broken }, Some(restriction))
    }

    /// The weekly window that is in force at a time, such as `Mon-Fri 09:00-18:00, Sat 10:00-17:00, not on holidays`.
    pub fn weekly_window(self, location: &Location, technology: Option<Technology>, at: Timestamp) -> String {
        let (mut windows, mut holidays) = ([Window::ALL_DAY; 3], Window::ALL_DAY);
        let mut is_known = !location.0.is_empty();
        for (place, zone) in location.sites() {
            let day = zone.rules().to_datetime(at).date();
            is_known &= self.has_law(place, day);
            for rule in self.hours_rules(place, technology != Some(Technology::Manual), day) {
                let own = [rule.weekdays, rule.saturday, rule.sunday];
                windows = std::array::from_fn(|index| windows[index].intersection(own[index]));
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

    /// The holidays of some days, in each place that has a rule about holidays.
    pub fn holidays(self, first: Date, days: usize) -> Vec<(Place, Date, &'static Holiday)> {
        let rules = self.sources().into_iter().flat_map(|(_, rules)| &rules.hours);
        let places: BTreeSet<Place> = rules.filter(|rule| rule.holidays.is_some()).map(|rule| rule.place).collect();
        let of = |day| places.iter().filter_map(move |place| Some((*place, day, Holiday::on(*place, day)?)));
        first.series(1.day()).take(days).flat_map(of).collect()
    }

    fn status(self, location: &Location, is_automated: bool, at: Timestamp) -> Status<'a> {
        if location.0.is_empty() {
            return Err((Restriction::NoRule(None), None));
        }
        let mut sites = location.sites();
        sites.try_fold(Timestamp::MAX, |until, (place, zone)| {
            Ok(until.min(self.status_in(place, zone, is_automated, at)?))
        })
    }

    fn status_in(self, place: Place, zone: Zone, is_automated: bool, at: Timestamp) -> Status<'a> {
        let mut until = Timestamp::MAX;
        for closure in self.global.closures.iter().chain(&self.own.closures).filter(|it| place.is_within(it.place)) {
            if at < closure.start {
                until = until.min(closure.start);
            } else if closure.end.is_none_or(|end| at < end) {
                return Err((Restriction::Closure(closure), closure.end));
            }
        }
        let day = zone.rules().to_datetime(at).date();
        // None only at the end of the calendar.
        let time = |minutes: u16| {
            let local = day.at(0, 0, 0, 0).checked_add(SignedDuration::from_mins(minutes.into())).ok()?;
            zone.rules().to_timestamp(local).ok()
        };
        let tomorrow = || time(Window::ALL_DAY.end);
        if !self.has_law(place, day) {
            return Err((Restriction::NoRule(Some(place.country())), tomorrow()));
        }
        for rule in self.hours_rules(place, is_automated, day) {
            let holiday = rule.holidays.and_then(|_| Holiday::on(place, day));
            let window = rule.window_on(day.weekday(), holiday);
            let restriction = Restriction::Window(rule, day.weekday(), holiday);
            match time(window.start).zip(time(window.end)) {
                Some((start, _)) if at < start => return Err((restriction, Some(start))),
                Some((_, end)) if at < end => until = until.min(end),
                _ => return Err((restriction, tomorrow())),
            }
        }
        Ok(until)
    }

    /// Whether the country has hours for all calls. A tenant's own rules do not make up for that.
    fn has_law(self, place: Place, day: Date) -> bool {
        self.hours_in_force(place.country(), false, day)[0].is_some()
    }

    /// The rules that apply in a place on a day, the state's first.
    fn hours_rules(self, place: Place, is_automated: bool, day: Date) -> impl Iterator<Item = &'a HoursRule> {
        let places = [Some(place).filter(|place| !place.is_country()), Some(place.country())];
        let kinds = move |place| [(place, false), (place, true)].into_iter().take(1 + usize::from(is_automated));
        let all = places.into_iter().flatten().flat_map(kinds);
        all.flat_map(move |(place, automated_only)| self.hours_in_force(place, automated_only, day)).flatten()
    }

    fn hours_in_force(self, place: Place, automated_only: bool, day: Date) -> [Option<&'a HoursRule>; 2] {
        let matches = |rule: &HoursRule| rule.place == place && rule.automated_only == automated_only;
        self.in_force(|rules| &rules.hours, |rule| rule.effective, day, matches)
    }
}

impl HoursRule {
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
    pub fn place(&self) -> Option<String> {
        match self {
            Self::NoRule(_) => None,
            Self::Closure(closure) => Some(closure.place.to_string()),
            Self::Window(rule, ..) => Some(rule.place.to_string()),
        }
    }
}

impl fmt::Display for Restriction<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::NoRule(Some(country)) => write!(f, "no calling hours are known for the country {country}"),
            Self::NoRule(None) => f.write_str("no calling hours are known for the number's country"),
            Self::Closure(Closure { place, reason, .. }) => write!(f, "{place} is closed to calls: {reason}"),
            Self::Window(rule, weekday, holiday) => {
                let HoursRule { place, citation, .. } = rule;
                let calls = if rule.automated_only { "automated calls" } else { "calls" };
                let day = match holiday {
                    Some(holiday) => format!(" on {}", holiday.name),
                    None if rule.weekdays == rule.saturday && rule.saturday == rule.sunday => String::new(),
                    None if matches!(weekday, Weekday::Saturday | Weekday::Sunday) => format!(" on {weekday:?}s"),
                    None => " on weekdays".into(),
                };
                match rule.window_on(weekday, holiday) {
                    Window::CLOSED => write!(f, "{place} allows no {calls}{day} ({citation})"),
                    window => write!(f, "{place} allows {calls}{day} only {window} local time ({citation})"),
                }
            }
        }
    }
}
