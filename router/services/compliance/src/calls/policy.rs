//! Whether a reported call complied with the calling hours and had the consent that it needed. Pure.

use dnc_audit::words::{self, policy::*};
use dnc_core::policy::{CallProfile, Compliance, Consent, LineType, Location, LocationId, Mode, Rulebook};
use dnc_core::tenant::Tenant;
use dnc_core::verdict::Judgement;
use dnc_core::view::View;
use dnc_proof::facts::Outcome;

use super::Call;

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

/// Evaluates the calls of one tenant by one view.
pub struct PolicyJudge<'a> {
    book: Rulebook<'a>,
    tenant: &'a Tenant,
    version: String,
    /// Whether the view is that of the calls' time. Otherwise nothing counts as enforced.
    is_known: bool,
}

impl<'a> PolicyJudge<'a> {
    pub fn new(view: &'a View, tenant: &'a Tenant, is_known: bool) -> Self {
        let book = Rulebook::of(view, tenant.id);
        Self { book, tenant, version: book.version(), is_known }
    }

    /// `judgement` is the number's at the time of the call, if that is known.
    pub fn judge(&self, call: &Call, judgement: Option<&Judgement>) -> CallPolicy {
        let (options, at) = (&self.tenant.options, words::moment(call.at_ms));
        let profile =
            options.profile_of(call.options.profile, Some(call.campaign.as_str()).filter(|name| !name.is_empty()));
        let unless_off =
            |mode: Mode| Some(if self.is_known { mode } else { mode.min(Mode::Report) }).filter(|it| *it != Mode::Off);
        let hours = unless_off(options.policies.hours).map(|mode| {
            let location = call.options.address.locate(LocationId::of(call.number));
            let (compliance, restriction) = self.book.hours_of_call(&location, profile.technology, at);
            let rule = restriction.map(|it| it.to_string()).unwrap_or_default();
            HoursFacts { compliance, mode, location, rule, has_address: !call.options.address.is_empty() }
        });
        let consent =
            unless_off(options.policies.consent).zip(judgement.filter(|_| self.is_known)).map(|(mode, judgement)| {
                let Judgement { consent: recorded, line_type, .. } = *judgement;
                let need = self.book.consent(profile, line_type, words::day(call.at_ms));
                let (compliance, has_profile) =
                    (need.compliance(recorded), call.options.profile != CallProfile::default());
                let rule = if compliance == Compliance::Met { "" } else { need.citation }.into();
                ConsentFacts {
                    compliance,
                    mode,
                    required: need.required,
                    recorded,
                    line_type,
                    rule,
                    profile,
                    has_profile,
                }
            });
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
                .with(PLACES, words::joined(hours.location.places()))
                .with(TIME_ZONES, words::joined(hours.location.zones().iter().map(|zone| zone.name())))
                .with(ADDRESS_STATED, stated(hours.has_address))
                .with(VERSION, &self.version);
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
                .with(VERSION, &self.version);
        }
        outcome
    }
}
