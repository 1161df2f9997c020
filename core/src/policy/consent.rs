//! The consent that a call needs.

use jiff::civil::Date;
use serde::{Deserialize, Serialize};

use super::{CallProfile, Channel, Compliance, LineType, Purpose, Rulebook, Technology};

named_enum! {
    /// A level of consent. Each satisfies the ones before it.
    #[derive(Default)]
    Consent, "none, express or written" {
        /// No consent. A business relationship is none.
        #[default]
        None = "none",
        /// Prior express consent.
        Express = "express",
        /// Prior express written consent.
        Written = "written",
    }
}

/// The consent that one kind of call needs, from a day on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConsentRule {
    /// Its first UTC day, if that is known.
    pub effective: Option<Date>,
    /// The purpose of the call.
    pub purpose: Purpose,
    /// Its technology, as [`Technology::in_law`] returns it.
    pub technology: Technology,
    /// Wireless or landline.
    pub line_type: LineType,
    /// The consent that it needs.
    pub required: Consent,
    /// The law or company policy behind it.
    pub citation: String,
}

/// The consent that a call needs, over all values that its missing facts can have.
#[derive(Clone, Copy, Debug)]
pub struct ConsentNeed<'a> {
    /// The most.
    pub required: Consent,
    /// The citation of the rule that requires the most.
    pub citation: &'a str,
    least: Consent,
}

impl ConsentNeed<'_> {
    /// Whether a call with this consent complied.
    pub fn compliance(self, recorded: Consent) -> Compliance {
        match recorded {
            _ if recorded >= self.required => Compliance::Met,
            _ if recorded >= self.least => Compliance::Doubtful,
            _ => Compliance::Broken,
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
    /// The consent that a call needs on a day. A text counts as wireless, because the grace period after a port is only for voice.
    pub fn consent(self, profile: CallProfile, line_type: LineType, day: Date) -> ConsentNeed<'a> {
        let lines: &[LineType] = match (line_type, profile.channel) {
            (LineType::Wireless, _) | (_, Some(Channel::Text)) => &[LineType::Wireless],
            (LineType::Landline, Some(Channel::Voice)) => &[LineType::Landline],
            _ => &[LineType::Wireless, LineType::Landline],
        };
        let purposes = Purpose::ALL.iter().filter(|purpose| profile.purpose.is_none_or(|given| given == **purpose));
        let is_possible =
            |it: &&Technology| profile.technology.map_or(**it == it.in_law(), |given| given.in_law() == **it);
        let mut need = ConsentNeed { required: Consent::None, citation: "", least: Consent::Written };
        for purpose in purposes {
            for technology in Technology::ALL.iter().filter(is_possible) {
                for line in lines {
                    let matches =
                        |it: &ConsentRule| (it.purpose, it.technology, it.line_type) == (*purpose, *technology, *line);
                    let rules = self.in_force(|rules| &rules.consent, |rule| rule.effective, day, matches);
                    let rule = rules.into_iter().rev().flatten().max_by_key(|rule| rule.required);
                    need.least = need.least.min(rule.map_or(Consent::None, |rule| rule.required));
                    if let Some(rule) = rule.filter(|rule| rule.required > need.required) {
                        (need.required, need.citation) = (rule.required, &rule.citation);
                    }
                }
            }
        }
        need
    }
}
