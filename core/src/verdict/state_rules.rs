//! The state rules policy: whether a state's own list was checked, and whether the state recognizes the business
//! relationship that overrides a listing.
//!
//! Every evaluation has the result for its number's area code, so it is cached with the verdict. A stated address
//! evaluates the same [`StateFacts`] again.

use dnc_diagnostic::{Diagnostic, reason};
use jiff::civil::Date;

use super::{CheckTime, Evaluation, Verdict};
use crate::catalog::tenant::Tenant;
use crate::catalog::view::{View, ViewRegistry};
use crate::number::PhoneNumber;
use crate::number::jurisdiction::Jurisdiction;
use crate::policy::{Compliance, ConsentPlace, Law, PolicyMode, Provision, Relationship, Rulebook, StateSet};
use crate::registry::RegistryKind;

/// What the states' rules need to know about a number.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct StateFacts {
    /// The states of its area code. Those without a relevant rule are left out, so that their numbers share an evaluation.
    area_states: StateSet,
    /// The states whose list was checked, or whose registry has a waiver for the area code.
    checked_lists: StateSet,
    pub(super) relationships: Vec<ActiveRelationship>,
    /// Whether a listing is overridden without written consent.
    relies_on_relationship: bool,
    /// When the written consent ends, in Unix milliseconds, if there is one. It would override any state's list.
    consent_until_ms: Option<u64>,
}

/// A business relationship that federal law recognizes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct ActiveRelationship {
    pub kind: Relationship,
    pub since: Date,
    /// When that ends, in Unix milliseconds.
    pub until_ms: u64,
}

/// The result of the policy, for a call that the lists allow and that has at least one finding.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct StateRulesResult {
    pub mode: PolicyMode,
    pub compliance: Compliance,
    pub findings: Vec<Diagnostic>,
}

impl StateRulesResult {
    pub fn forbids_call(&self) -> bool {
        self.mode == PolicyMode::Enforce && self.compliance != Compliance::Compliant
    }
}

impl StateFacts {
    pub(crate) fn new(
        number: PhoneNumber,
        (view, tenant): (&View, &Tenant),
        relationships: Vec<ActiveRelationship>,
        relies_on_relationship: bool,
        consent_until_ms: Option<u64>,
        today: Date,
    ) -> Self {
        let mut area_states = StateSet::for_area(number.area());
        if !relies_on_relationship {
            let rulebook = Rulebook::for_tenant(view, tenant.id);
            area_states = area_states & (rulebook.law.list_states | rulebook.consent_states());
        }
        let registries = view.registries.iter().filter(|registry| registry.kind == RegistryKind::State);
        let checked =
            registries.filter(|registry| registry.applies_to(tenant, number) && is_current(registry, number, today));
        let checked_lists = checked.filter_map(|registry| registry.coverage.jurisdiction).collect();
        Self { area_states, checked_lists, relationships, relies_on_relationship, consent_until_ms }
    }

    /// Whether the states of an address can change the result for the area code.
    pub fn depends_on(&self, address: StateSet, rulebook: Rulebook<'_>) -> bool {
        let relevant = address & (rulebook.law.list_states | rulebook.consent_states());
        !address.is_empty() && self.area_states != if self.relies_on_relationship { address } else { relevant }
    }

    /// The relationships that all of `states` recognize, each with its end in Unix milliseconds.
    fn recognized(&self, law: &Law, states: StateSet, now: CheckTime) -> impl Iterator<Item = (Relationship, u64)> {
        let limited = move |&ActiveRelationship { kind, since, until_ms }: &ActiveRelationship| {
            let ends =
                states.iter().filter_map(|state| Law::row_on(&law.relationships, state, now.today)?.1.end(kind, since));
            (kind, ends.map(|day| now.start_ms(day)).fold(until_ms, u64::min))
        };
        self.relationships.iter().map(limited).filter(move |(_, until_ms)| now.ms < *until_ms)
    }

    fn list_finding(
        &self,
        law: &Law,
        state: Jurisdiction,
        tenant: &Tenant,
        today: Date,
    ) -> Option<(Compliance, Diagnostic)> {
        let (Provision { citation, .. }, _) =
            Law::row_on(&law.lists, state, today).filter(|_| !self.checked_lists.contains(state))?;
        Some(match tenant.options.policies.waived_states.get(&state) {
            Some(waiver) => (
                Compliance::Compliant,
                // Reference: A state's own DNC list was not checked, because it is waived.
                reason!("state_list_waived", state = state.to_string())
                    .warning(format!("the DNC list of {state} was not checked, and is waived: {waiver}")),
            ),
            None => (
                Compliance::Indeterminate,
                // Reference: The state has its own DNC list, and no current copy was checked; load it, or waive it.
                reason!("state_list_not_checked", state = state.to_string())
                    .warning(format!("{state} has its own DNC list, and no current copy was checked ({citation})")),
            ),
        })
    }

    fn relationship_finding(&self, law: &Law, state: Jurisdiction, now: CheckTime) -> Option<Diagnostic> {
        let (Provision { citation, .. }, periods) =
            Law::row_on(&law.relationships, state, now.today).filter(|_| self.relies_on_relationship)?;
        self.recognized(law, StateSet::from_iter([state]), now).next().is_none().then(|| {
            // Reference: The number is listed, and its state does not recognize the business relationship that would
            // exempt it.
            reason!("state_relationship_not_recognized", state = state.to_string()).warning(format!(
                "the number is listed, and {state} does not recognize its business relationship ({periods}; {citation})"
            ))
        })
    }
}

/// Whether a state registry has a current list that the number could be on, or a waiver for its area code.
fn is_current(registry: &ViewRegistry, number: PhoneNumber, today: Date) -> bool {
    let is_elsewhere = registry.coverage.jurisdiction.is_some_and(|state| state.excludes(number.area()));
    let list_date = match is_elsewhere {
        true => registry.active.as_ref().and_then(|active| active.coverage.oldest_list_date()),
        false => registry.source(number).map(|source| source.list_date),
    };
    list_date.is_some_and(|date| date <= today && registry.age_limit.days_left(date, today) >= 0)
        || (!is_elsewhere && registry.coverage.waiver(number.area()).is_some())
}

impl Evaluation {
    /// Forgets the end of a written consent if it cannot shorten the result, so that such numbers share a class.
    pub(super) fn without_unused_consent_end(mut self) -> Self {
        if self.state_facts.consent_until_ms.is_some_and(|end_ms| self.is_unaffected_by_end(end_ms)) {
            self.state_facts.consent_until_ms = Some(u64::MAX);
        }
        self
    }

    /// Evaluates the state rules for the area code and the states of an `address`, which may be empty. It can shorten
    /// `valid_until_ms`, but does not change the verdict.
    pub fn with_state_rules(mut self, address: StateSet, view: &View, tenant: &Tenant, now: CheckTime) -> Self {
        let (facts, settings) = (&self.state_facts, &tenant.options.policies);
        let states = facts.area_states | address;
        if states.is_empty() {
            return self;
        }
        let rulebook = Rulebook::for_tenant(view, tenant.id);
        let law = rulebook.law;
        // Consent follows the same places as calling hours.
        let residence = if address.is_empty() { states } else { address | (states & law.presuming_states) };
        let consent_states = residence & rulebook.consent_states();
        let (relationship, until_ms) =
            facts.recognized(law, consent_states, now).max().filter(|_| !consent_states.is_empty()).unzip();
        self.consent_place = ConsentPlace { states: consent_states, relationship };
        // During a rollout, the gate can allow a call that is not CLEAR.
        if self.verdict != Verdict::Clear && tenant.rollout.is_empty() {
            return self;
        }
        let mut ends = Vec::from_iter(until_ms.filter(|_| settings.may_enforce_consent()));
        if settings.state_rules == PolicyMode::Enforce && facts.relies_on_relationship {
            let end =
                |state| facts.recognized(law, StateSet::from_iter([state]), now).map(|(_, until_ms)| until_ms).max();
            ends.extend(states.iter().filter_map(end));
        }
        let (mut compliances, mut findings): (Vec<_>, Vec<_>) = match settings.state_rules {
            PolicyMode::Off => Default::default(),
            _ => states.iter().filter_map(|state| facts.list_finding(law, state, tenant, now.today)).unzip(),
        };
        if let Some(until_ms) = facts.consent_until_ms {
            if settings.state_rules == PolicyMode::Enforce && compliances.contains(&Compliance::Indeterminate) {
                self.has_consent_instead_of_list = true;
                ends.extend((until_ms < u64::MAX).then_some(until_ms));
            }
            (compliances, findings) = Default::default();
        }
        self.valid_until_ms =
            ends.into_iter().chain(self.valid_until_ms).min().filter(|_| self.verdict == Verdict::Clear);
        if settings.state_rules == PolicyMode::Off {
            return self;
        }
        for (state, finding) in
            states.iter().filter_map(|state| Some((state, facts.relationship_finding(law, state, now)?)))
        {
            let is_resident = if address.is_empty() { states } else { address }.iter().eq([state]);
            compliances.push(if is_resident { Compliance::Violated } else { Compliance::Indeterminate });
            findings.push(finding);
        }
        self.state_rules = compliances.into_iter().max().map(|compliance| StateRulesResult {
            mode: settings.state_rules,
            compliance,
            findings,
        });
        self
    }
}
