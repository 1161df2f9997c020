//! Evaluates a call by its recorded check, if the lists or settings of its time are gone, or the federal list has changed
//! since.

use dnc_audit::convert::comma_list;
use dnc_core::number::PhoneNumber;
use dnc_core::policy::{Compliance, StateSet};
use dnc_core::shard::attempts::DIAL_TIME_MS;
use smallvec::SmallVec;

use super::UndeterminedCause::{BeforeHistory, ListDeleted};
use super::assessment::FederalAge;
use super::checks::{Check, CheckWindow};
use super::facts::{CallFacts, ScopeHash, TextHash};
use super::number_records::NumberRecords;
use super::stored::{Case, CheckResult, StoredCall, StoredVerdict, cases_for};

/// A call, with the check that counts as its scrub.
pub struct CheckedCall<'a> {
    pub stored: &'a StoredCall,
    pub facts: CallFacts,
    pub records: &'a NumberRecords,
    pub window: CheckWindow<'a>,
    pub check: &'a Check,
    /// Whether the check has the call's ID.
    pub is_own: bool,
}

impl CheckedCall<'_> {
    /// The cases that replace the undetermined ones of a brand and campaign. All of them are CLEAR.
    pub fn cases(&self, names: ScopeHash) -> Option<SmallVec<[Case; 1]>> {
        let CheckResult::Clear(expiry_ms) = self.check.event.stored.result else { return None };
        let stored = cases_for(&self.stored.cases, names);
        let has_cause = |cause| move |case: Case| case.verdict == StoredVerdict::Undetermined(cause);
        let cases: SmallVec<_> = match () {
            () if expiry_ms.is_some_and(|ms| self.window.at_ms >= ms) => return None,
            () if stored.clone().any(has_cause(ListDeleted)) && self.has_same_states() => {
                self.with_checked_lists(names)?
            }
            () if stored.clone().all(has_cause(BeforeHistory))
                && (self.is_repeated_by_check() || self.is_unlisted()) =>
            {
                stored.map(|case| self.as_checked(case)).collect()
            }
            () => return None,
        };
        Some(cases).filter(|cases| !cases.is_empty())
    }

    /// Whether the number only joined the federal list after this check, whose list may still be used: 16 CFR
    /// 310.4(b)(3)(iv). A LISTED case has no result for state rules, so the check must have been for the same states.
    pub fn covers_new_listing(&self, case: &Case) -> bool {
        let (at_ms, checked) = (self.window.at_ms, self.check.event.stored);
        matches!(case.verdict, StoredVerdict::Listed(_))
            && case.verdict.is_on_federal_list_only()
            && matches!(checked.result, CheckResult::Clear(Some(expiry_ms)) if at_ms < expiry_ms)
            && checked.federal_list.is_some_and(|list| !FederalAge::Days(list.age_days(at_ms)).is_too_old())
            && checked.federal_list <= case.federal_list
            && checked.state_rules <= Some(Compliance::Compliant)
            && !self.was_listed()
            && self.has_same_states()
    }

    /// Whether the check gives the call's status on the lists, but the policies of the call's time are not known.
    pub fn lacks_settings(&self, names: ScopeHash) -> bool {
        cases_for(&self.stored.cases, names).all(|case| case.verdict == StoredVerdict::Undetermined(BeforeHistory))
            && !self.is_repeated_by_check()
    }

    fn has_same_states(&self) -> bool {
        let area = PhoneNumber::from_u64(self.records.number).map(|number| StateSet::for_area(number.area()));
        let states = Some(self.check.event.facts.states).filter(|states| !states.is_empty());
        let area_states = || TextHash::new(&comma_list(area.unwrap_or_default().iter()));
        !self.stored.has_address || self.stored.states == states.unwrap_or_else(area_states)
    }

    /// Whether the number was on no list, so that the check relied on nothing that may have ended since.
    fn is_unlisted(&self) -> bool {
        self.check.event.stored.federal_list.is_some() && !self.was_listed() && self.has_same_states()
    }

    /// Whether this check, or a later one before the call, found the number on a list.
    fn was_listed(&self) -> bool {
        let since = self.window.checks.iter().rev().take_while(|later| later.at_ms >= self.check.at_ms);
        since
            .filter(|later| later.at_ms <= self.window.at_ms.max(self.check.at_ms))
            .any(|later| later.event.stored.overrides_listing || later.event.stored.result == CheckResult::Listed)
    }

    /// The check says whether the number was on the deleted lists. Everything else is as it was at the time of the call.
    fn with_checked_lists(&self, names: ScopeHash) -> Option<SmallVec<[Case; 1]>> {
        let cases = cases_for(&self.stored.assumed[usize::from(self.was_listed())], names);
        let fits = |case: Case| case.verdict == StoredVerdict::Clear && case.lists == self.check.event.stored.lists;
        cases.clone().all(fits).then(|| cases.collect())
    }

    /// Without the settings of its time, a call has only its own check from the moment before it was dialed. That check must
    /// have covered all that is known of the call, and nothing that it relied on may have been questioned since.
    fn is_repeated_by_check(&self) -> bool {
        let (Check { at_ms, event, .. }, records) = (self.check, self.records);
        let (checked, stated) = (event.stored, self.facts.stated);
        let is_questioned = !records.refusals.is_empty()
            || !records.wrong_numbers.is_empty()
            || !records.undone_imports.is_empty()
            || super::reassigned::may_be_reassigned(&records.answers, self.window.at_ms);
        self.is_own
            && checked.is_faultless
            && self.window.at_ms <= at_ms + DIAL_TIME_MS
            && self.window.at_ms < u64::from(checked.hours_change_at) * 60_000
            && !self.facts.has_conflict()
            && self.facts.profile.narrow(checked.profile) == self.facts.profile
            && (stated.names, stated.states) == (event.facts.names, event.facts.states)
            && !(checked.is_exempt && is_questioned)
    }

    /// Only the check has evaluated the policies by the rules of that time.
    fn as_checked(&self, case: Case) -> Case {
        let federal_list = self.check.event.stored.federal_list;
        Case { verdict: StoredVerdict::Clear, federal_list, hours: None, consent: None, state_rules: None, ..case }
    }
}
