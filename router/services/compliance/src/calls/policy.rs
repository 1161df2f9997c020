//! Evaluates whether a reported call complied with the calling hours and had the consent that it needed. Does no I/O.
//!
//! A call's profile is its channel, purpose and technology. Only its check may have those, so the results for every
//! profile are stored too.

use dnc_audit::convert::{self, policy::*};
use dnc_core::catalog::tenant::Tenant;
use dnc_core::catalog::view::View;
use dnc_core::policy::ConsentPlace;
use dnc_core::policy::{
    Address, CallProfile, Compliance, Consent, LineType, Location, LocationId, PolicyMode, Purpose, Rulebook, StateSet,
};
use dnc_core::verdict::Evaluation;
use dnc_proof::facts::RecordOutcome;
use foldhash::HashMap;
use jiff::civil::Date;

use super::ReportedCall;
use super::details::*;
use crate::violations::attempts::StoredLimit;
use crate::violations::profiles::{ProfileSet, ProfileTable};

/// The policy results of a call. A policy that was off has none, and consent also has none unless the number's state at
/// the time of the call is known.
#[derive(Clone, Default, PartialEq, Eq, Hash)]
pub struct CallPolicyResults {
    hours: Option<HoursFacts>,
    consent: Option<ConsentFacts>,
    /// The mode, the value of [`ATTEMPT_LIMITS`], and the states that presume residence.
    attempts: Option<(PolicyMode, String, StateSet)>,
    rules_version: String,
}

#[derive(Clone, PartialEq, Eq, Hash)]
struct HoursFacts {
    compliance: Compliance,
    mode: PolicyMode,
    location: Location,
    rule: String,
    table: ProfileTable,
}

#[derive(Clone, PartialEq, Eq, Hash)]
struct ConsentFacts {
    compliance: Compliance,
    mode: PolicyMode,
    required: Consent,
    recorded: Consent,
    line_type: LineType,
    rule: String,
    profile: CallProfile,
    has_profile: bool,
    /// For marketing, and for informational calls.
    consents: [Consent; 2],
    /// The actual results, those without the states' rules, and those without consent.
    tables: [ProfileTable; 3],
}

/// The inputs of [`ConsentFacts`]: the profile, whether the client stated any of it, and the number's state on a day.
type ConsentKey = (CallProfile, bool, LineType, ConsentPlace, [Consent; 2], Date);

/// Evaluates one tenant's calls against the policies in one view of the catalog.
pub struct CallPolicyEvaluator<'a> {
    rulebook: Rulebook<'a>,
    tenant: &'a Tenant,
    rules_version: String,
    /// Whether the view is the one that was in effect when the calls were made. If not, no policy counts as enforced.
    is_view_at_call_time: bool,
    /// By the minute since 1970. Every calling window and closure starts and ends on a whole minute.
    hours: HashMap<(u64, LocationId, Address, CallProfile), HoursFacts>,
    consents: HashMap<ConsentKey, ConsentFacts>,
}

impl<'a> CallPolicyEvaluator<'a> {
    pub fn new(view: &'a View, tenant: &'a Tenant, is_view_at_call_time: bool) -> Self {
        let rulebook = Rulebook::for_tenant(view, tenant.id);
        Self {
            rulebook,
            tenant,
            rules_version: rulebook.version(),
            is_view_at_call_time,
            hours: HashMap::default(),
            consents: HashMap::default(),
        }
    }

    /// `evaluation` is the number's evaluation at the time of the call, if known.
    pub fn evaluate(&mut self, call: &ReportedCall, evaluation: Option<&Evaluation>) -> CallPolicyResults {
        let (options, at) = (&self.tenant.options, dnc_clock::timestamp_at(call.at_ms));
        let profile =
            options.resolve_profile(call.options.profile, Some(call.campaign.as_str()).filter(|name| !name.is_empty()));
        let effective_mode = |mode: PolicyMode| {
            Some(if self.is_view_at_call_time { mode } else { mode.min(PolicyMode::Report) })
                .filter(|mode| *mode != PolicyMode::Off)
        };
        let hours = effective_mode(options.policies.hours).map(|mode| {
            let (by_number, address) = (LocationId::for_number(call.number), call.options.address);
            let evaluate =
                || HoursFacts::new(self.rulebook, mode, address.locate(by_number, self.rulebook.law), profile, at);
            self.hours.entry((call.at_ms / 60_000, by_number, address, profile)).or_insert_with(evaluate).clone()
        });
        let consent = effective_mode(options.policies.consent_mode(call.options.profile))
            .zip(evaluation.filter(|_| self.is_view_at_call_time));
        let consent = consent.map(|(mode, evaluation)| {
            let consents = [None, Some(Purpose::Informational)].map(|purpose| evaluation.consent_for(purpose));
            let (has_profile, day) = (call.options.profile != CallProfile::default(), dnc_clock::utc_date(call.at_ms));
            let key = (profile, has_profile, evaluation.line_type, evaluation.consent_place, consents, day);
            self.consents.entry(key).or_insert_with(|| ConsentFacts::new(self.rulebook, mode, key)).clone()
        });
        let attempts = effective_mode(options.policies.attempts.mode).map(|mode| {
            let rules = self.rulebook.attempt_rules(dnc_clock::utc_date(call.at_ms));
            (mode, StoredLimit::encode_all(&rules, &options.campaigns), self.rulebook.law.presuming_states)
        });
        CallPolicyResults { hours, consent, attempts, rules_version: self.rules_version.clone() }
    }
}

impl HoursFacts {
    fn new(
        rulebook: Rulebook<'_>,
        mode: PolicyMode,
        location: Location,
        profile: CallProfile,
        at: jiff::Timestamp,
    ) -> Self {
        let table = ProfileTable::of_hours(rulebook, &location, at);
        let (compliance, restriction) = match table.result(ProfileSet::ANY) {
            Compliance::Compliant => (Compliance::Compliant, None),
            _ => rulebook.hours_compliance(&location, profile, at),
        };
        let rule = restriction.map(|restriction| restriction.to_string()).unwrap_or_default();
        Self { compliance, mode, location, rule, table }
    }
}

impl ConsentFacts {
    fn new(
        rulebook: Rulebook<'_>,
        mode: PolicyMode,
        (profile, has_profile, line_type, place, consents, day): ConsentKey,
    ) -> Self {
        let index = |profile: CallProfile| usize::from(profile.purpose == Some(Purpose::Informational));
        let table = |place, consents: [Consent; 2]| {
            ProfileTable::from_fn(|profile| {
                rulebook.consent(profile, line_type, place, day).compliance(consents[index(profile)])
            })
        };
        let own = table(place, consents);
        let variant = |other: (ConsentPlace, [Consent; 2])| {
            if other == (place, consents) { own } else { table(other.0, other.1) }
        };
        let tables = [own, variant((ConsentPlace::default(), consents)), variant((place, [Consent::None; 2]))];
        let (compliance, requirement) =
            (own.result(ProfileSet::with_values(profile.names())), rulebook.consent(profile, line_type, place, day));
        let rule = if compliance == Compliance::Compliant { "" } else { requirement.citation }.into();
        let (required, recorded) = (requirement.required, consents[index(profile)]);
        Self { compliance, mode, required, recorded, line_type, rule, profile, has_profile, consents, tables }
    }
}

impl CallPolicyResults {
    /// Adds the results to the details of the call's audit record. The `*_PROVIDED` details say what the client
    /// supplied.
    pub fn add_to(&self, mut outcome: RecordOutcome) -> RecordOutcome {
        outcome = outcome.with(RULES_VERSION, &self.rules_version);
        if let Some((mode, limits, presuming)) = &self.attempts {
            let presuming = if presuming.is_empty() { "none".into() } else { convert::comma_list(presuming.iter()) };
            outcome = outcome
                .with(ATTEMPTS_MODE, mode.as_str())
                .with(ATTEMPT_LIMITS, limits)
                .with(PRESUMING_STATES, presuming);
        }
        if let Some(hours) = &self.hours {
            outcome = outcome
                .with(HOURS, hours.compliance.as_str())
                .with(HOURS_MODE, hours.mode.as_str())
                .with(HOURS_RULE, &hours.rule)
                .with(JURISDICTIONS, convert::comma_list(hours.location.jurisdictions()))
                .with(TIME_ZONES, convert::comma_list(hours.location.zones().iter().map(|zone| zone.name())))
                .with(HOURS_TABLE, hours.table);
        }
        if let Some(consent) = &self.consent {
            let variant = |index: usize| Some(consent.tables[index]).filter(|table| *table != consent.tables[0]);
            outcome = outcome
                .with(CONSENT_TABLE, consent.tables[0])
                .with(FEDERAL_CONSENT_TABLE, convert::comma_list(variant(1)))
                .with(NO_CONSENT_TABLE, convert::comma_list(variant(2)))
                .with(CONSENTS, convert::comma_list(consent.consents.map(Consent::as_str)))
                .with(CONSENT, consent.compliance.as_str())
                .with(CONSENT_MODE, consent.mode.as_str())
                .with(CONSENT_REQUIRED, consent.required.as_str())
                .with(CONSENT_RECORDED, consent.recorded.as_str())
                .with(CONSENT_RULE, &consent.rule)
                .with(LINE_TYPE, consent.line_type.as_str())
                .with(CALL_PROFILE, format_profile(consent.profile.names()))
                .with(PROFILE_PROVIDED, flag(consent.has_profile));
        }
        outcome
    }
}
