//! Looks up a call's results for hours, consent and state rules, by its merged facts.
//!
//! The stored results are for the call's own address, or else for its area code. If only the check has the address, and
//! `addresses` cannot evaluate it, the check's results apply as far as they reach.

use dnc_core::policy::{Compliance, Consent};

use super::assessment::{Assessment, OptOutStatus};
use super::events::{CheckEvent, StopRequest};
use super::facts::TextHash;
use super::number_records::NumberRecords;
use super::profiles::{PROFILE_FIELDS, ProfileSet, ProfileTable};
use super::stored::{Case, StoredCall, StoredConsent};
use super::{UndeterminedCause, ViolationKind};
use crate::calls::details::OTHER;

/// For this long after a check's calling window closes, the check implies that calls may not be allowed. No overnight
/// restriction is shorter.
const NIGHT_MS: u64 = 8 * 3_600_000;

pub struct PolicyInputs<'a> {
    pub call: &'a StoredCall,
    pub records: &'a NumberRecords,
    pub case: &'a Case,
    pub at_ms: u64,
    /// The check that supplied facts, the one that counts as the scrub, and the one that supplied the address.
    pub checks: [Option<&'a CheckEvent>; 3],
    /// Whether an earlier check or scrub found no consent for what this call may have been.
    pub was_refused: bool,
    /// Whether the address may be in a check that the log lacks, so that the area code proves no violation.
    pub may_lack_address: bool,
    /// Whether a refusal of consent that was entered later preceded the call.
    pub refusal: OptOutStatus,
}

impl PolicyInputs<'_> {
    pub fn apply(&self, result: &mut Assessment) {
        let checks = || self.checks.into_iter().flatten();
        let elsewhere = checks().find(|check| self.is_in_other_state(check) || self.is_in_other_zone(check));
        let is_unreadable = result.facts.stated.states == TextHash::new(OTHER);
        // An address in both records is a conflict.
        let relocate = |own: ProfileTable, other| if self.call.has_address { own.common(other) } else { other };
        if let Some(own) = self.case.hours {
            let table = match (elsewhere, self.checks[0].filter(|_| self.call.is_legacy)) {
                _ if is_unreadable => ProfileTable::default(),
                (Some(check), _) => relocate(own, self.hours_by(check, own)),
                (None, Some(check)) => own.or(self.hours_by(check, own)),
                (None, None) if self.may_lack_address => own.without_violations(),
                (None, None) => own,
            };
            result.assumes_area_code =
                !self.call.has_address && elsewhere.is_none() && result.facts.stated.states.is_empty();
            let is_refused = checks().any(|check| check.stored.hours == Some(Compliance::Violated));
            self.decide(result, (0, ViolationKind::OutsideHours), table, is_refused, UndeterminedCause::Address);
        }
        let is_refused_later = self.refusal != OptOutStatus::None;
        result.is_after_refusal = is_refused_later && self.case.is_exempt_by_consent;
        let [is_override_undone, is_consent_undone] =
            self.case.exemption_imports.map(|import| self.records.undone_imports.contains(&import));
        if is_override_undone {
            result.doubts.insert(UndeterminedCause::ExemptionUndone);
        }
        let is_wrong_number =
            self.records.wrong_numbers.iter().any(|call| call.at_ms + StopRequest::MARGIN_MS < self.at_ms);
        let is_reassigned = super::reassigned::may_be_reassigned(&self.records.answers, self.at_ms);
        result.may_be_reassigned = is_reassigned;
        let other_person = is_wrong_number
            .then_some(UndeterminedCause::WrongNumber)
            .or(is_reassigned.then_some(UndeterminedCause::Reassigned));
        other_person.filter(|_| self.case.is_exempt).into_iter().for_each(|cause| result.doubts.insert(cause));
        if let Some(consent) = self.case.consent {
            let other_state = elsewhere.filter(|check| self.is_in_other_state(check));
            let table_of = |consent: StoredConsent| match (other_state, self.checks[0].filter(|_| self.call.is_legacy))
            {
                _ if is_unreadable && consent.recorded[0] < Consent::Written => consent.federal.violations(),
                (Some(check), _) => relocate(consent.results, consent_by(check, consent)),
                (None, Some(check)) => consent.results.or(consent_by(check, consent)),
                (None, None) if self.may_lack_address => consent.results.common(consent.federal),
                (None, None) => consent.results,
            };
            let mut table = table_of(consent);
            // No result is stored for a call without its business relationship.
            if is_consent_undone && consent.recorded[0] == Consent::None {
                table = table.violations();
            }
            if is_refused_later || is_consent_undone || other_person.is_some() {
                let without = table_of(StoredConsent {
                    results: consent.without_consent,
                    recorded: [Consent::None; 2],
                    ..consent
                });
                result.is_after_refusal |=
                    is_refused_later && without.result(result.facts.profile) != table.result(result.facts.profile);
                table = if self.refusal >= OptOutStatus::Requested { without } else { table.common(without) };
            }
            let unknown = match () {
                () if result.is_after_refusal => UndeterminedCause::ConsentWithdrawn,
                () if is_consent_undone => UndeterminedCause::ExemptionUndone,
                () if is_wrong_number => UndeterminedCause::WrongNumber,
                () if is_reassigned => UndeterminedCause::Reassigned,
                () if self.call.is_legacy => UndeterminedCause::Technology,
                () if consent.knows_line_type || other_state.is_some() || is_unreadable || self.may_lack_address => {
                    UndeterminedCause::Address
                }
                () => UndeterminedCause::LineType,
            };
            let is_refused = self.was_refused
                || checks().any(|check| matches!(check.stored.consent, Some((Compliance::Violated, _))));
            self.decide(result, (1, ViolationKind::NoConsent), table, is_refused, unknown);
        }
        if result.is_after_refusal {
            result.doubts.insert(UndeterminedCause::ConsentWithdrawn);
        }
        self.apply_state_rules(result, is_unreadable);
    }

    /// A check from an earlier release has its address only in its results.
    fn is_in_other_state(&self, check: &CheckEvent) -> bool {
        match check.facts.states.is_empty() || self.call.is_legacy {
            true => self.is_in_other_zone(check),
            false => check.facts.states != self.call.states,
        }
    }

    fn is_in_other_zone(&self, check: &CheckEvent) -> bool {
        !self.call.has_address && !check.stored.location.matches(self.call.location)
    }

    /// The hours at a check's address.
    fn hours_by(&self, check: &CheckEvent, own: ProfileTable) -> ProfileTable {
        if let Some(exact) = self.records.addresses.hours(check, self.call.rules, self.records.number, self.at_ms) {
            return exact;
        }
        let (stored, unknown) = (check.stored, ProfileTable::default());
        let profiles =
            if stored.consent.is_some() { stored.profile } else { check.facts.profile.narrow(self.call.defaults) };
        let change_ms = u64::from(stored.hours_change_at) * 60_000;
        match stored.hours.filter(|_| stored.rules == self.call.rules) {
            Some(Compliance::Compliant) if self.at_ms < change_ms => unknown.with(profiles, Compliance::Compliant),
            Some(Compliance::Violated) if self.at_ms < change_ms && stored.is_one_place && profiles.is_specific() => {
                unknown.with(profiles, Compliance::Violated)
            }
            Some(Compliance::Violated) if self.at_ms < change_ms => own.violations(),
            Some(Compliance::Compliant) if self.at_ms < change_ms + NIGHT_MS => own.violations(),
            _ if self.is_in_other_state(check) => unknown,
            _ => own,
        }
    }

    /// Sets one policy's result. `unknown` is the fact that makes a single profile indeterminate.
    fn decide(
        &self,
        result: &mut Assessment,
        (index, kind): (usize, ViolationKind),
        table: ProfileTable,
        is_refused: bool,
        unknown: UndeterminedCause,
    ) {
        let (mut profiles, stated) = (result.facts.profile, result.facts.stated.profile);
        // After a check refused a call, no default makes it lawful.
        if is_refused && table.result(profiles) == Compliance::Compliant {
            let has_unknown_defaults = self.call.is_legacy && kind == ViolationKind::NoConsent;
            profiles = self
                .checks
                .iter()
                .flatten()
                .filter(|_| has_unknown_defaults)
                .fold(stated, |all, check| all.union(check.stored.profile));
        }
        let compliance = *result.policies[index].insert(table.result(profiles));
        result.is_assumed |= compliance != Compliance::Indeterminate && compliance != table.result(stated);
        match compliance {
            Compliance::Violated if self.case.is_enforced[index] => result.violations.insert(kind),
            Compliance::Indeterminate if self.case.is_enforced[index] => {
                let fields = PROFILE_FIELDS.into_iter().filter(|field| table.depends_on(*field, profiles));
                let facts = fields.map(|field| field.fact).chain(table.has_unknown(profiles).then_some(unknown));
                facts.for_each(|fact| result.doubts.insert(fact));
            }
            _ => {}
        }
    }

    fn apply_state_rules(&self, result: &mut Assessment, is_address_unreadable: bool) {
        let (mut compliance, mut is_enforced) = (self.case.state_rules, self.case.is_enforced[2]);
        for check in self.checks.into_iter().flatten() {
            let at_check = check.stored.state_rules;
            compliance = compliance.max(at_check.min(Some(Compliance::Indeterminate)));
            if self.is_in_other_state(check) && at_check != compliance {
                compliance = compliance.min(Some(Compliance::Indeterminate));
            }
            is_enforced |= check.stored.enforces_state_rules;
        }
        if self.may_lack_address {
            compliance = compliance.min(Some(Compliance::Indeterminate));
        }
        if is_address_unreadable {
            compliance = compliance.and(Some(Compliance::Indeterminate));
        }
        result.policies[2] = compliance;
        match compliance.filter(|_| is_enforced) {
            Some(Compliance::Violated) => result.violations.insert(ViolationKind::StateRules),
            Some(Compliance::Indeterminate) => result.doubts.insert(UndeterminedCause::StateList),
            _ => {}
        }
    }
}

/// Compares the consent at the time of a call with what its check needed.
fn consent_by(check: &CheckEvent, consent: StoredConsent) -> ProfileTable {
    let (profiles, unknown) = (check.stored.profile, ProfileTable::default());
    let is_informational = !profiles.overlaps(ProfileSet::with_values(["marketing"]));
    let by_check = match check.stored.consent {
        Some((_, needed)) if consent.recorded[usize::from(is_informational)] >= needed => Compliance::Compliant,
        _ if consent.recorded[0] == Consent::Written => return unknown.with(ProfileSet::ANY, Compliance::Compliant),
        Some(_) if profiles.is_specific() && consent.federal.result(profiles) == Compliance::Compliant => {
            Compliance::Violated
        }
        _ => Compliance::Indeterminate,
    };
    consent.federal.violations().or(unknown.with(profiles, by_check))
}
