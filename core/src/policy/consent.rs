//! The consent that a call needs.

use jiff::civil::Date;
use serde::{Deserialize, Serialize};

use super::{
    CallProfile, Channel, Compliance, Confidence, LineType, Provision, Purpose, Relationship, Rulebook, StateSet,
    Technology,
};
use crate::number::jurisdiction::Jurisdiction;

named_enum! {
    /// A level of consent. Each satisfies the ones before it.
    #[derive(Default)]
    Consent, "none, express or written" {
        /// No consent. An established business relationship does not count as consent.
        #[default]
        None = "none",
        /// Prior express consent.
        Express = "express",
        /// Prior express written consent.
        Written = "written",
    }
}

/// The consent that one kind of call requires, starting on a given date.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConsentRule {
    /// The UTC date on which the rule takes effect, if known.
    pub effective: Option<Date>,
    pub purpose: Purpose,
    /// The call's technology, as returned by [`Technology::legal_category`].
    pub technology: Technology,
    /// Wireless or landline.
    pub line_type: LineType,
    /// The consent that such a call requires.
    pub required: Consent,
    /// The law or company policy that the rule is based on.
    pub citation: String,
    /// The only state in which it applies. This and the next two fields need feature level 6.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub state: Option<Jurisdiction>,
    /// The only channel to which it applies.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub channel: Option<Channel>,
    /// The weakest business relationship that suffices instead of consent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unless: Option<Relationship>,
    /// Set for built-in rules.
    #[serde(skip)]
    pub confidence: Option<Confidence>,
}

/// The range of consent that a call may require, over all possible values of its unknown attributes.
#[derive(Clone, Copy, Debug)]
pub struct ConsentRequirement<'a> {
    /// The consent required in the strictest case.
    pub required: Consent,
    /// The citation of the strictest rule.
    pub citation: &'a str,
    min_required: Consent,
}

/// The states whose consent rules apply to a call, and the strongest relationship that all of them recognize.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct ConsentPlace {
    pub states: StateSet,
    pub relationship: Option<Relationship>,
}

impl ConsentRequirement<'_> {
    /// Whether a call with this consent complied.
    pub fn compliance(self, recorded: Consent) -> Compliance {
        match recorded {
            _ if recorded >= self.required => Compliance::Compliant,
            _ if recorded >= self.min_required => Compliance::Indeterminate,
            _ => Compliance::Violated,
        }
    }
}

/// The calls that a [`ConsentRule`] is about.
type CallClass = (Purpose, Technology, LineType, Option<Jurisdiction>, Option<Channel>);

/// The values of [`Technology::legal_category`].
const TECHNOLOGIES: [Technology; 3] = [Technology::Manual, Technology::Autodialer, Technology::Prerecorded];

impl ConsentRule {
    /// A later built-in or global rule replaces one for the same calls.
    pub fn calls(&self) -> CallClass {
        (self.purpose, self.technology, self.line_type, self.state, self.channel)
    }

    /// Returns a rule for each technology and line type of a row.
    pub(super) fn parse(provision: Provision, row: &[&str]) -> Option<Vec<Self>> {
        let [purpose, channel, technologies, line_types, required, unless] = *row else { return None };
        let mut rules = Vec::new();
        for technology in technologies.replace("any", "manual autodialer prerecorded").split(' ') {
            for line_type in line_types.replace("any", "wireless landline").split(' ') {
                rules.push(Self {
                    effective: provision.effective,
                    purpose: Purpose::parse("purpose", purpose).ok()?,
                    technology: Technology::parse("technology", technology).ok()?.legal_category(),
                    line_type: LineType::parse("line_type", line_type).ok().filter(|it| *it != LineType::Unknown)?,
                    required: Consent::parse("required", required).ok()?,
                    citation: provision.citation.clone(),
                    state: Some(provision.jurisdiction).filter(|state| !state.is_country()),
                    channel: (channel != "any").then(|| Channel::parse("channel", channel)).transpose().ok()?,
                    unless: (!unless.is_empty()).then(|| Relationship::parse("unless", unless)).transpose().ok()?,
                    confidence: Some(provision.confidence),
                });
            }
        }
        Some(rules)
    }
}

impl<'a> Rulebook<'a> {
    /// Returns the consent that a call needs on `day`.
    pub fn consent(
        self,
        profile: CallProfile,
        line_type: LineType,
        place: ConsentPlace,
        day: Date,
    ) -> ConsentRequirement<'a> {
        let mut requirement =
            ConsentRequirement { required: Consent::None, citation: "", min_required: Consent::Written };
        for (purpose, technology, line_type, state, channel) in possible_calls(profile, line_type, place.states) {
            let rules = [(None, None), (None, channel), (state, None), (state, channel)].into_iter().flat_map(
                |(state, channel)| {
                    let matches = |rule: &ConsentRule| rule.calls() == (purpose, technology, line_type, state, channel);
                    self.in_effect(|rules| &rules.consent, |rule| rule.effective, day, matches)
                },
            );
            let rules = rules.filter(|rule| rule.unless.is_none() || place.relationship < rule.unless);
            let rule = rules.rev().max_by_key(|rule| rule.required);
            requirement.min_required = requirement.min_required.min(rule.map_or(Consent::None, |rule| rule.required));
            if let Some(rule) = rule.filter(|rule| rule.required > requirement.required) {
                (requirement.required, requirement.citation) = (rule.required, &rule.citation);
            }
        }
        requirement
    }
}

/// Every kind of call that the known facts allow, the most regulated first. A text message always counts as sent to a
/// wireless number, because the grace period for numbers ported to wireless applies only to voice calls.
fn possible_calls(profile: CallProfile, known_type: LineType, states: StateSet) -> Vec<CallClass> {
    let lines = [
        (Channel::Voice, LineType::Wireless),
        (Channel::Text, LineType::Wireless),
        (Channel::Voice, LineType::Landline),
    ];
    let mut calls = Vec::new();
    for &purpose in Purpose::ALL {
        for technology in TECHNOLOGIES.into_iter().rev() {
            for (channel, line_type) in lines {
                if profile.purpose.is_none_or(|given| given == purpose)
                    && profile.technology.is_none_or(|given| given.legal_category() == technology)
                    && profile.channel.is_none_or(|given| given == channel)
                    && (channel == Channel::Text || [LineType::Unknown, line_type].contains(&known_type))
                {
                    let states = states.iter().map(Some).chain(states.is_empty().then_some(None));
                    calls.extend(states.map(|state| (purpose, technology, line_type, state, Some(channel))));
                }
            }
        }
    }
    calls
}
