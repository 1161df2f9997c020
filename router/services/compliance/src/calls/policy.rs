//! Whether a reported call complied with the calling hours and had the consent that it needed. Pure.

use dnc_audit::convert::{self, policy::*};
use dnc_core::policy::{CallProfile, Compliance, Consent, LineType, Location, LocationId, Mode, Rulebook};
use dnc_core::tenant::Tenant;
use dnc_core::verdict::Evaluation;
use dnc_core::view::View;
use dnc_proof::facts::Outcome;

use super::ReportedCall;

/// The policy results of a call. A policy that was off, or whose facts are unknown, has none.
#[derive(Clone, Default, PartialEq, Eq, Hash)]
pub struct CallPolicy {
    hours: Option<HoursFacts>,
    consent: Option<ConsentFacts>,
    version: String,
}

#[derive(Clone, PartialEq, Eq, Hash)]
struct HoursFacts {
    compliance: Compliance,
    mode: Mode,
    location: Location,
    rule: String,
    has_address: bool,
}

#[derive(Clone, PartialEq, Eq, Hash)]
struct ConsentFacts {
    compliance: Compliance,
    mode: Mode,
    required: Consent,
    recorded: Consent,
    line_type: LineType,
    rule: String,
    profile: CallProfile,
    has_profile: bool,
}

/// Evaluates one tenant's calls against the policies in one view of the catalog.
pub struct CallPolicyEvaluator<'a> {
    rulebook: Rulebook<'a>,
    tenant: &'a Tenant,
    version: String,
    /// Whether the view is the one that was in force when the calls were made. If not, no policy counts as enforced.
    has_history: bool,
}

impl<'a> CallPolicyEvaluator<'a> {
    pub fn new(view: &'a View, tenant: &'a Tenant, has_history: bool) -> Self {
        let rulebook = Rulebook::for_tenant(view, tenant.id);
        Self { rulebook, tenant, version: rulebook.version(), has_history }
    }

    /// `evaluation` is the number's evaluation at the time of the call, if known.
    pub fn evaluate(&self, call: &ReportedCall, evaluation: Option<&Evaluation>) -> CallPolicy {
        let (options, at) = (&self.tenant.options, convert::timestamp(call.at_ms));
        let profile =
            options.resolve_profile(call.options.profile, Some(call.campaign.as_str()).filter(|name| !name.is_empty()));
        let effective_mode = |mode: Mode| {
            Some(if self.has_history { mode } else { mode.min(Mode::Report) }).filter(|it| *it != Mode::Off)
        };
        let hours = effective_mode(options.policies.hours).map(|mode| {
            let location = call.options.address.locate(LocationId::for_number(call.number));
            let (compliance, restriction) = self.rulebook.hours_compliance(&location, profile.technology, at);
            let rule = restriction.map(|it| it.to_string()).unwrap_or_default();
            HoursFacts { compliance, mode, location, rule, has_address: !call.options.address.is_empty() }
        });
        let consent = effective_mode(options.policies.consent).zip(evaluation.filter(|_| self.has_history)).map(
            |(mode, evaluation)| {
                let Evaluation { consent: recorded, line_type, .. } = *evaluation;
                let requirement = self.rulebook.consent(profile, line_type, convert::utc_date(call.at_ms));
                let (compliance, has_profile) =
                    (requirement.compliance(recorded), call.options.profile != CallProfile::default());
                let rule = if compliance == Compliance::Met { "" } else { requirement.citation }.into();
                ConsentFacts {
                    compliance,
                    mode,
                    required: requirement.required,
                    recorded,
                    line_type,
                    rule,
                    profile,
                    has_profile,
                }
            },
        );
        CallPolicy { hours, consent, version: self.version.clone() }
    }
}

impl CallPolicy {
    /// Adds the results to the outcome of the call's record.
    pub fn describe(&self, mut outcome: Outcome) -> Outcome {
        let stated = |is_stated| if is_stated { "true" } else { "" };
        if let Some(hours) = &self.hours {
            outcome = outcome
                .with(HOURS, hours.compliance.as_str())
                .with(HOURS_MODE, hours.mode.as_str())
                .with(HOURS_RULE, &hours.rule)
                .with(JURISDICTIONS, convert::comma_list(hours.location.places()))
                .with(TIME_ZONES, convert::comma_list(hours.location.zones().iter().map(|zone| zone.name())))
                .with(ADDRESS_STATED, stated(hours.has_address))
                .with(RULES_VERSION, &self.version);
        }
        if let Some(consent) = &self.consent {
            outcome = outcome
                .with(CONSENT, consent.compliance.as_str())
                .with(CONSENT_MODE, consent.mode.as_str())
                .with(CONSENT_REQUIRED, consent.required.as_str())
                .with(CONSENT_RECORDED, consent.recorded.as_str())
                .with(CONSENT_RULE, &consent.rule)
                .with(LINE_TYPE, consent.line_type.as_str())
                .with(CALL_KIND, call_kind(consent.profile.names()))
                .with(KIND_STATED, stated(consent.has_profile))
                .with(RULES_VERSION, &self.version);
        }
        outcome
    }
}
