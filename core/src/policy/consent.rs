//! The consent that a call needs.

use jiff::civil::Date;
use serde::{Deserialize, Serialize};

use super::{CallProfile, Channel, Compliance, LineType, Purpose, Rulebook, Technology};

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

impl ConsentRule {
    pub(super) fn parse(row: &[&str]) -> Option<Self> {
        let [effective, purpose, technology, line_type, required, citation] = *row else { return None };
        Some(Self {
            effective: if effective.is_empty() { None } else { Some(effective.parse().ok()?) },
            purpose: Purpose::parse("purpose", purpose).ok()?,
            technology: Technology::parse("technology", technology).ok()?,
            line_type: LineType::parse("line_type", line_type).ok()?,
            required: Consent::parse("required", required).ok()?,
            citation: citation.into(),
        })
    }
}

impl<'a> Rulebook<'a> {
    /// Returns the consent that a call needs on `day`. A text message always counts as sent to a wireless number,
    /// because the grace period for numbers ported to wireless applies only to voice calls.
    pub fn consent(self, profile: CallProfile, line_type: LineType, day: Date) -> ConsentRequirement<'a> {
        let line_types: &[LineType] = match (line_type, profile.channel) {
            (LineType::Wireless, _) | (_, Some(Channel::Text)) => &[LineType::Wireless],
            (LineType::Landline, Some(Channel::Voice)) => &[LineType::Landline],
            _ => &[LineType::Wireless, LineType::Landline],
        };
        let purposes = Purpose::ALL.iter().filter(|purpose| profile.purpose.is_none_or(|given| given == **purpose));
        let is_possible = |candidate: &&Technology| {
            profile
                .technology
                .map_or(**candidate == candidate.legal_category(), |given| given.legal_category() == **candidate)
        };
        let mut requirement =
            ConsentRequirement { required: Consent::None, citation: "", min_required: Consent::Written };
        for purpose in purposes {
            for technology in Technology::ALL.iter().filter(is_possible) {
                for possible_type in line_types {
                    let matches = |candidate: &ConsentRule| {
                        (candidate.purpose, candidate.technology, candidate.line_type)
                            == (*purpose, *technology, *possible_type)
                    };
                    let rules = self.in_effect(|rules| &rules.consent, |rule| rule.effective, day, matches);
                    let rule = rules.into_iter().rev().flatten().max_by_key(|rule| rule.required);
                    requirement.min_required =
                        requirement.min_required.min(rule.map_or(Consent::None, |rule| rule.required));
                    if let Some(rule) = rule.filter(|rule| rule.required > requirement.required) {
                        (requirement.required, requirement.citation) = (rule.required, &rule.citation);
                    }
                }
            }
        }
        requirement
    }
}
