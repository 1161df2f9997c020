//! The result of a call under one reading of its facts, and what remains certain when several readings are possible.

use dnc_audit::archive::name::RecordId;
use dnc_core::policy::Compliance;
use dnc_core::registry::FEDERAL_MAX_AGE_DAYS;
use serde::{Deserialize, Serialize};

use super::codes::{UndeterminedCause, UndeterminedCauses, ViolationKind, ViolationKinds};
use super::facts::CallFacts;
use super::stored::StoredVerdict;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Conclusion {
    Violation(ViolationKind),
    Undetermined(UndeterminedCause),
    Compliant,
}

/// Whether an opt-out applied to a call.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum OptOutStatus {
    #[default]
    None,
    /// The consumer had opted out of another campaign.
    OtherCampaign,
    Unknown,
    /// The consumer had made the request, but it had not been entered yet.
    Requested,
    InForce,
}

/// The age at the call of the oldest federal list behind its verdict or its check.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum FederalAge {
    Days(i64),
    #[default]
    Unknown,
    NoList,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Assessment {
    /// Empty unless the call is a violation under every reading.
    pub violations: ViolationKinds,
    /// The violations of the other readings.
    pub possible_violations: ViolationKinds,
    pub doubts: UndeterminedCauses,
    /// The verdict of the lists at the time of the call.
    pub verdict: StoredVerdict,
    /// Whether it is taken from the call's check, because those lists or settings are gone.
    pub is_by_check: bool,
    /// Whether the number joined the federal list after a scrub that still counts.
    pub is_covered_by_scrub: bool,
    pub opt_out: OptOutStatus,
    pub federal_age: FederalAge,
    /// The results for hours, consent, state rules and attempts, in any mode. A policy that was not evaluated has none.
    pub policies: [Option<Compliance>; 4],
    pub excess: Option<super::attempts::Excess>,
    /// Whether the call relied on a consent whose withdrawal was entered only later.
    pub is_after_refusal: bool,
    pub may_be_reassigned: bool,
    /// Whether a policy's result depends on a default.
    pub is_assumed: bool,
    /// Whether the calling hours are those of the number's area code, because no record has an address.
    pub assumes_area_code: bool,
    pub facts: CallFacts,
    /// The check that counts as the call's scrub, and those that supplied its facts and only its address.
    pub check: Option<RecordId>,
    pub facts_check: Option<RecordId>,
    pub address_check: Option<RecordId>,
    /// The record of a lead file's do-not-call mark.
    pub lead_mark: Option<RecordId>,
    /// The time and record of an opt-out or refusal from before the call that was entered after the call was reported.
    pub amendment: Option<(u64, RecordId)>,
}

impl FederalAge {
    pub fn is_too_old(self) -> bool {
        matches!(self, Self::Days(days) if days > FEDERAL_MAX_AGE_DAYS.into())
    }

    pub fn fails(self) -> bool {
        self == Self::NoList || self.is_too_old()
    }
}

impl Assessment {
    /// Combines readings that differ in one `fact`. Without any reading, that fact is in doubt.
    pub fn of_any(fact: UndeterminedCause, readings: impl IntoIterator<Item = Self>) -> Self {
        readings.into_iter().reduce(|all, other| all.or(other, fact)).unwrap_or_else(|| {
            let mut unknown =
                Self { verdict: StoredVerdict::Undetermined(fact), opt_out: OptOutStatus::Unknown, ..Self::default() };
            unknown.doubts.insert(fact);
            unknown
        })
    }

    /// Keeps what is true under both readings.
    pub fn or(self, other: Self, fact: UndeterminedCause) -> Self {
        let (mut doubts, both) = (UndeterminedCauses(self.doubts.0 | other.doubts.0), [self, other]);
        if self.is_violation() != other.is_violation() || self.opt_out != other.opt_out {
            doubts.insert(fact);
        }
        // Without a common type, the milder reading counts.
        let milder = if self.conclusion() >= other.conclusion() { self } else { other };
        let violations = match self.violations.0 & other.violations.0 {
            0 => milder.violations,
            common => ViolationKinds(common),
        };
        let all = both.map(|reading| reading.violations.0 | reading.possible_violations.0);
        Self {
            violations,
            possible_violations: ViolationKinds((all[0] | all[1]) & !violations.0),
            is_covered_by_scrub: self.is_covered_by_scrub || other.is_covered_by_scrub,
            doubts,
            verdict: if self.verdict.as_str() == other.verdict.as_str() {
                milder.verdict
            } else {
                StoredVerdict::Undetermined(fact)
            },
            opt_out: match self.opt_out.min(other.opt_out) {
                status if self.opt_out == other.opt_out || status >= OptOutStatus::Requested => status,
                _ => OptOutStatus::Unknown,
            },
            federal_age: match both.map(|reading| reading.federal_age) {
                [one, other] if one.fails() == other.fails() => one.max(other),
                _ => FederalAge::Unknown,
            },
            policies: std::array::from_fn(|index| match both.map(|reading| reading.policies[index]) {
                [one, other] if one == other || one.max(other) <= Some(Compliance::Compliant) => one.max(other),
                _ => Some(Compliance::Indeterminate),
            }),
            may_be_reassigned: self.may_be_reassigned || other.may_be_reassigned,
            is_by_check: self.is_by_check || other.is_by_check,
            excess: self.excess.or(other.excess),
            is_after_refusal: self.is_after_refusal || other.is_after_refusal,
            is_assumed: self.is_assumed || other.is_assumed,
            assumes_area_code: self.assumes_area_code || other.assumes_area_code,
            facts: self.facts.common(other.facts),
            check: self.check.or(other.check),
            facts_check: self.facts_check.or(other.facts_check),
            address_check: self.address_check.or(other.address_check),
            lead_mark: self.lead_mark.or(other.lead_mark),
            amendment: self.amendment.or(other.amendment),
        }
    }

    pub fn is_violation(&self) -> bool {
        self.violations.first().is_some()
    }

    /// Whether a report lists the call, so that it can be reviewed.
    pub fn has_finding(&self) -> bool {
        self.conclusion() != Conclusion::Compliant || self.warnings().next().is_some()
    }

    pub fn conclusion(&self) -> Conclusion {
        let violation = self.violations.first().map(Conclusion::Violation);
        violation.or_else(|| self.doubts.first().map(Conclusion::Undetermined)).unwrap_or(Conclusion::Compliant)
    }

    /// Whether the call is no violation only because the policy that it broke was not enforced.
    pub fn is_policy_breach(&self) -> bool {
        !self.is_violation() && self.policies.contains(&Some(Compliance::Violated))
    }

    /// The names of the call's policy warnings.
    pub fn warnings(&self) -> impl Iterator<Item = &'static str> {
        let names = ["possibly_outside_hours", "possibly_no_consent", "possibly_state_rules", "possibly_attempt_limit"];
        names.into_iter().zip(self.policies).filter_map(|(name, result)| match result? {
            Compliance::Compliant => None,
            Compliance::Indeterminate => Some(name),
            Compliance::Violated => name.strip_prefix("possibly_"),
        })
    }
}
