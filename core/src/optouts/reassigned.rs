//! Answers about whether a number has changed hands, from the FCC's Reassigned Numbers Database (RND) or a carrier.
//! Needs feature level 6.
//!
//! No exemption that is dated on or before [`AnswerLog::disconnected_since`] is active or can be granted.

use jiff::ToSpan;
use jiff::civil::Date;
use serde::{Deserialize, Serialize};

use crate::base::ids::{RequestId, TenantId};
use crate::number::PhoneNumber;
use crate::policy::RelationshipMonths;

/// The removal reason of an exemption that an answer ended. This text is stored and compared, so it must never change.
pub const DISCONNECTED_REASON: &str = "the number was disconnected, and may belong to another person";
/// The RND has new data from this day of each month.
const REFRESH_DAY: i8 = 16;
/// An older purchase or query may have been an earlier customer's.
const RECENT_MONTHS: i8 = 18;
/// A disconnected number is not reassigned sooner (47 CFR 52.15(f)).
pub const AGING_DAYS: i8 = 45;
/// More than 5 years of monthly answers.
pub const MAX_ANSWERS: usize = 64;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AnswerKind {
    /// Not disconnected since the date. Only this answer gives the safe harbor of 47 CFR 64.1200(m).
    No,
    NoData,
    /// A person has confirmed that the number's purchases from the date on are its current owner's. Needs feature level 7.
    NewOwner,
    Yes,
    /// In a carrier's deactivation file.
    Deactivated,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ReassignedAnswer {
    /// The day of the query or of the deactivation.
    pub answered_on: Date,
    /// The date that was asked about.
    pub since: Date,
    pub kind: AnswerKind,
    pub import: Option<RequestId>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_undone: bool,
}

/// A tenant's answers for one number, oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AnswerLog(pub Vec<ReassignedAnswer>);

/// The answers of one shard command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AnswerBatch {
    pub tenant: TenantId,
    pub items: Vec<(PhoneNumber, ReassignedAnswer)>,
    pub source: String,
    pub author: String,
    /// In Unix milliseconds.
    pub at_ms: u64,
}

/// A query for a page of the US exemptions that have no current answer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DueSearch {
    pub tenant: TenantId,
    /// The first number, E.164 digits.
    pub from: u64,
    pub today: Date,
    /// Business relationships that have lapsed by these periods are left out.
    pub months: RelationshipMonths,
}

impl AnswerKind {
    pub fn as_str(self) -> &'static str {
        ["no", "no_data", "new_owner", "yes", "deactivated"][self as usize]
    }

    pub fn parse(name: &str) -> Option<Self> {
        [Self::No, Self::NoData, Self::NewOwner, Self::Yes, Self::Deactivated]
            .into_iter()
            .find(|kind| kind.as_str() == name)
    }

    pub fn ends_exemptions(self) -> bool {
        self >= Self::Yes
    }
}

/// The first day on which the RND has newer data than it had on `answered_on`.
pub fn next_refresh(answered_on: Date) -> Date {
    let month = answered_on.first_of_month().saturating_add(i8::from(answered_on.day() >= REFRESH_DAY).months());
    month.saturating_add((REFRESH_DAY - 1).days())
}

impl ReassignedAnswer {
    fn disconnected_since(&self) -> Option<Date> {
        (self.kind.ends_exemptions() && !self.is_undone).then_some(self.since)
    }
}

impl AnswerLog {
    /// Returns whether anything changed. The order of insertions does not matter, and an undo always prevails.
    pub fn insert(&mut self, new: ReassignedAnswer) -> bool {
        if let Some(old) = self.0.iter_mut().find(|old| ReassignedAnswer { is_undone: new.is_undone, ..**old } == new) {
            return new.is_undone && !std::mem::replace(&mut old.is_undone, true);
        }
        self.0.push(new);
        if self.0.len() > MAX_ANSWERS {
            self.0.sort_by_key(|answer| (answer.disconnected_since(), answer.kind == AnswerKind::NewOwner, *answer));
            self.0.remove(0);
        }
        self.0.sort();
        true
    }

    pub fn merge(&mut self, other: &Self) -> bool {
        other.0.iter().filter(|answer| self.insert(**answer)).count() > 0
    }

    /// The latest date after which the number is known to have been disconnected.
    pub fn disconnected_since(&self) -> Option<Date> {
        self.0.iter().filter_map(ReassignedAnswer::disconnected_since).max()
    }

    /// The date of the latest disconnection, unless someone has since confirmed the owner for a purchase on `day`.
    pub fn unconfirmed_since(&self, day: Date) -> Option<Date> {
        self.disconnected_since().filter(|_| self.new_owner_since().is_none_or(|since| day < since))
    }

    /// The last day on which the former owner is known to have had the number.
    pub fn former_owner_until(&self) -> Option<Date> {
        let disconnection = self.disconnection()?;
        let is_earlier_no = |answer: &&ReassignedAnswer| {
            answer.kind == AnswerKind::No
                && answer.since <= disconnection.since
                && answer.answered_on < disconnection.answered_on
        };
        Some(self.valid().filter(is_earlier_no).map(|answer| answer.answered_on).fold(disconnection.since, Date::max))
    }

    /// The date in the last confirmation of a new owner, if it came after the latest disconnection.
    fn new_owner_since(&self) -> Option<Date> {
        let (disconnection, last) =
            (self.disconnection()?, self.valid().rfind(|answer| answer.kind == AnswerKind::NewOwner)?);
        (last.answered_on >= disconnection.answered_on && last.since > disconnection.since).then_some(last.since)
    }

    /// The first answer that has the date of the latest disconnection.
    fn disconnection(&self) -> Option<&ReassignedAnswer> {
        let since = self.disconnected_since()?;
        self.0.iter().find(|answer| answer.disconnected_since() == Some(since))
    }

    fn valid(&self) -> impl DoubleEndedIterator<Item = &ReassignedAnswer> {
        self.0.iter().filter(|answer| !answer.is_undone)
    }

    /// Whether the tenant's own query showed a disconnection.
    pub fn has_yes(&self) -> bool {
        self.valid().any(|answer| answer.kind == AnswerKind::Yes)
    }

    /// The date to ask about for a purchase. Automatic payments continue after a disconnection, and a query of the latest
    /// one would miss it. So the current owner's earliest recent date is asked, among the `earlier` purchases and queries.
    pub fn date_to_ask(&self, purchased_on: Date, earlier: impl Iterator<Item = Date>, today: Date) -> Date {
        let (recent, disconnected, confirmed) =
            (today.saturating_sub(RECENT_MONTHS.months()), self.disconnected_since(), self.new_owner_since());
        let asked = self.valid().filter(|answer| answer.kind <= AnswerKind::NoData && answer.answered_on >= recent);
        let dates = asked.map(|answer| answer.since).chain(earlier.filter(|day| *day >= recent));
        dates.filter(|day| Some(*day) > disconnected && Some(*day) >= confirmed).fold(purchased_on, Date::min)
    }

    /// Whether the newest data has been asked about an exemption of this date. A `no` also answers for later dates.
    pub fn is_current_for(&self, since: Date, today: Date) -> bool {
        self.0.iter().filter(|answer| !answer.is_undone && today < next_refresh(answer.answered_on)).any(|answer| {
            (answer.kind == AnswerKind::No && answer.since <= since)
                || (answer.kind == AnswerKind::NoData && answer.since == since)
        })
    }
}

#[cfg(test)]
mod tests {
    use jiff::civil::date;

    use super::*;

    const SINCE: Date = date(2026, 3, 1);

    fn answer(kind: AnswerKind, answered_on: Date) -> ReassignedAnswer {
        ReassignedAnswer { answered_on, since: SINCE, kind, import: None, is_undone: false }
    }

    #[test]
    fn an_answer_is_current_until_the_next_refresh_and_not_for_earlier_dates() {
        for (asked, last) in [(date(2026, 12, 15), date(2026, 12, 15)), (date(2026, 12, 16), date(2027, 1, 15))] {
            let log = AnswerLog(vec![answer(AnswerKind::No, asked)]);
            assert_eq!([-1, 0, 1].map(|days| log.is_current_for(SINCE + days.days(), last)), [false, true, true]);
            assert!(!log.is_current_for(SINCE, last + 1.day()));
        }
    }

    #[test]
    fn only_an_undo_takes_back_a_yes() {
        let (yes, mut log) = (answer(AnswerKind::Yes, SINCE), AnswerLog::default());
        log.insert(yes);
        (1..100).for_each(|months| assert!(log.insert(answer(AnswerKind::No, SINCE + months.months()))));
        assert_eq!((log.0.len(), log.disconnected_since()), (MAX_ANSWERS, Some(SINCE)));
        assert!(log.insert(ReassignedAnswer { is_undone: true, ..yes }) && !log.insert(yes));
        assert_eq!(log.disconnected_since(), None);
    }
}
