//! The attempt limits that apply to a call. [`crate::shard::attempts`] does the counting.

use std::fmt;

use jiff::civil::Date;
use serde::{Deserialize, Serialize};

use super::{CallProfile, Confidence, PolicyMode, Provision, Rulebook, StateSet, Technology};
use crate::base::time::HOUR_MS;
use crate::number::PhoneNumber;
use crate::number::jurisdiction::Jurisdiction;

/// The most calls to one number, for one brand, in a rolling window. Needs feature level 6.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct AttemptRule {
    /// The only state in which it applies.
    pub state: Option<Jurisdiction>,
    /// The UTC date on which it takes effect, if known.
    pub effective: Option<Date>,
    pub max: u32,
    pub window_hours: u32,
    /// The calls that it limits and counts. A missing field, or an empty campaign, means all.
    pub profile: CallProfile,
    pub campaign: String,
    pub citation: String,
    /// Set for built-in rules.
    #[serde(skip)]
    pub confidence: Option<Confidence>,
}

named_enum! {
    /// Why the attempts policy does not allow a call.
    AttemptDenial, "a reason" {
        LimitReached = "limit_reached",
        /// A restore or a recovery lost attempts that would still count.
        CountsLost = "counts_lost",
        /// A clock jump would have emptied the windows.
        ClockUnconfirmed = "clock_unconfirmed",
        Unavailable = "unavailable",
    }
}

/// The result of the policy, for a call that has a limit and is otherwise allowed.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct AttemptsResult {
    pub mode: PolicyMode,
    pub denial: Option<AttemptDenial>,
    pub rule: AttemptRule,
    /// The attempts in the rule's window, if they are known.
    pub used: Option<u32>,
    pub next_allowed_ms: Option<u64>,
}

impl AttemptsResult {
    pub fn forbids_call(&self) -> bool {
        self.mode == PolicyMode::Enforce && self.denial.is_some()
    }
}

impl fmt::Display for AttemptsResult {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let start = match self.denial {
            None => "the number is within its limit",
            Some(AttemptDenial::LimitReached) => "the number has reached its limit",
            Some(AttemptDenial::CountsLost) => "a restore or recovery lost the count for the limit",
            Some(AttemptDenial::ClockUnconfirmed) => "the clock has jumped, and must be confirmed to apply the limit",
            Some(AttemptDenial::Unavailable) => "the count could not be read for the limit",
        };
        write!(f, "{start} of {} ({})", self.rule, self.rule.citation)
    }
}

impl AttemptRule {
    pub const MAX_CALLS: u32 = 100;
    pub const MAX_WINDOW_HOURS: u32 = 31 * 24;

    pub(super) fn parse(provision: Provision, row: &[&str]) -> Option<Self> {
        let [purpose, channel, technology, max, window_hours] = *row else { return None };
        let [channel, purpose, technology] = [channel, purpose, technology].map(|name| name.trim_start_matches("any"));
        let profile = CallProfile::parse(channel, purpose, technology).ok()?;
        Some(Self {
            state: Some(provision.jurisdiction),
            effective: provision.effective,
            max: max.parse().ok().filter(|max| (1..=Self::MAX_CALLS).contains(max))?,
            window_hours: window_hours.parse().ok().filter(|hours| (1..=Self::MAX_WINDOW_HOURS).contains(hours))?,
            profile: CallProfile { technology: profile.technology.map(Technology::legal_category), ..profile },
            campaign: String::new(),
            citation: provision.citation,
            confidence: Some(provision.confidence),
        })
    }

    /// A later built-in or global rule replaces one with the same key.
    pub fn key(&self) -> impl PartialEq {
        (self.state, self.profile, &self.campaign, self.window_hours)
    }

    pub fn window_ms(&self) -> u64 {
        u64::from(self.window_hours) * HOUR_MS
    }

    /// Whether the area code or the address is in the rule's state.
    pub fn covers(&self, number: PhoneNumber, address: StateSet) -> bool {
        self.state.is_none_or(|state| {
            Jurisdiction::for_area(number.area()).contains(&state) || (!address.is_empty() && address.contains(state))
        })
    }
}

impl fmt::Display for AttemptRule {
    /// Such as `3 marketing attempts in 24 hours in US-FL`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let plural = |count| if count == 1 { "" } else { "s" };
        write!(f, "{} ", self.max)?;
        self.profile.names().iter().rev().filter(|name| !name.is_empty()).try_for_each(|name| write!(f, "{name} "))?;
        write!(f, "attempt{} in {} hour{}", plural(self.max), self.window_hours, plural(self.window_hours))?;
        self.state.iter().try_for_each(|state| write!(f, " in {state}"))?;
        if self.campaign.is_empty() { Ok(()) } else { write!(f, " for the campaign {}", self.campaign) }
    }
}

impl<'a> Rulebook<'a> {
    /// The attempt limits in effect on `day`, in any state.
    pub fn attempt_rules(self, day: Date) -> Vec<&'a AttemptRule> {
        let is_effective = |rule: &&AttemptRule| rule.effective <= Some(day);
        let mut rules = Vec::<&AttemptRule>::new();
        for rule in self.law.rules.attempts.iter().chain(&self.global.attempts).filter(is_effective) {
            match rules.iter_mut().find(|old| old.key() == rule.key()) {
                Some(old) if old.effective <= rule.effective => *old = rule,
                Some(_) => {}
                None => rules.push(rule),
            }
        }
        rules.extend(self.tenant.attempts.iter().filter(is_effective));
        rules
    }
}
