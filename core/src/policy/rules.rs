//! The calling hours and consent rules that apply to one tenant: built-in, global and its own.

use jiff::Timestamp;
use jiff::civil::{Date, Weekday};
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::Xxh3;

use super::{Confidence, ConsentRule, Law, Provision, StateSet, Window};
use crate::codec;
use crate::number::jurisdiction::Jurisdiction;

static NO_RULES: PolicyRules =
    PolicyRules { hours: Vec::new(), consent: Vec::new(), closures: Vec::new(), attempts: Vec::new() };

named_enum! {
    /// Where a rule comes from.
    RuleSource, "built_in, global or tenant" {
        /// In the law table, which is this release's or an imported one.
        BuiltIn = "built_in",
        /// Added by an operator for all tenants. It replaces a built-in rule with the same or an earlier date.
        Global = "global",
        /// Added by the tenant. It applies in addition to the others.
        Tenant = "tenant",
    }
}

/// The calling hours of a country or state, starting on a given date.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HoursRule {
    /// The country or state where the rule applies.
    #[serde(rename = "place")]
    pub jurisdiction: Jurisdiction,
    /// The local date on which the rule takes effect, if known.
    pub effective: Option<Date>,
    /// Whether manual calls are exempt.
    pub automated_only: bool,
    /// Monday to Friday.
    pub weekdays: Window,
    pub saturday: Window,
    pub sunday: Window,
    /// A further limit on legal holidays.
    pub holidays: Option<Window>,
    /// The law or company policy that the rule is based on.
    pub citation: String,
    /// Only built-in rules have the remaining fields.
    #[serde(skip)]
    pub scope: HoursScope,
    #[serde(skip)]
    pub confidence: Option<Confidence>,
}

/// Further conditions of an [`HoursRule`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HoursScope {
    /// Whether informational calls are exempt.
    pub sales_only: bool,
    /// Whether live agents are exempt, even on an autodialer.
    pub recorded_only: bool,
    /// Whether the windows must also hold in standard time, so that they open an hour later in summer.
    pub in_standard_time: bool,
}

/// A no-call (blackout) period for a jurisdiction. It starts and ends on whole minutes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Closure {
    /// The country or state that is closed.
    #[serde(rename = "place")]
    pub jurisdiction: Jurisdiction,
    /// The start of the period (inclusive).
    pub start: Timestamp,
    /// The end of the period (exclusive), or `None` if it is indefinite.
    pub end: Option<Timestamp>,
    /// The reason shown in results, such as an emergency.
    pub reason: String,
}

/// The rules from one [`RuleSource`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct PolicyRules {
    pub hours: Vec<HoursRule>,
    pub consent: Vec<ConsentRule>,
    /// No-call periods.
    pub closures: Vec<Closure>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub attempts: Vec<super::AttemptRule>,
}

/// All rules that apply to one tenant.
#[derive(Clone, Copy)]
pub struct Rulebook<'a> {
    pub law: &'a Law,
    pub(super) global: &'a PolicyRules,
    pub(super) tenant: &'a PolicyRules,
}

impl PolicyRules {
    /// Returns whether there are no rules or closures.
    pub fn is_empty(&self) -> bool {
        *self == NO_RULES
    }
}

impl HoursRule {
    /// Returns the window for a day of the week, ignoring holidays.
    pub(super) fn window(&self, weekday: Weekday) -> Window {
        match weekday {
            Weekday::Saturday => self.saturday,
            Weekday::Sunday => self.sunday,
            _ => self.weekdays,
        }
    }

    /// The calls that the rule covers, such as `recorded sales calls`.
    pub fn calls(&self) -> String {
        let technology = match (self.scope.recorded_only, self.automated_only) {
            (true, _) => "recorded ",
            (_, true) => "automated ",
            _ => "",
        };
        format!("{technology}{}calls", if self.scope.sales_only { "sales " } else { "" })
    }

    pub(super) fn parse(
        Provision { jurisdiction, effective, confidence, citation }: Provision,
        row: &[&str],
    ) -> Option<Self> {
        let [calls, weekdays, saturday, sunday, holidays] = *row else { return None };
        let words = ["all", "automated", "recorded", "sales", "standard-time"];
        let [_, automated, recorded_only, sales_only, in_standard_time] = words.map(|word| calls.contains(word));
        let window = |text| Window::parse("window", text).ok();
        calls.split(' ').all(|word| words.contains(&word)).then_some(Self {
            jurisdiction,
            effective,
            automated_only: automated || recorded_only,
            scope: HoursScope { sales_only, recorded_only, in_standard_time },
            confidence: Some(confidence),
            weekdays: window(weekdays)?,
            saturday: window(saturday)?,
            sunday: window(sunday)?,
            holidays: if holidays.is_empty() { None } else { Some(window(holidays)?) },
            citation,
        })
    }
}

impl<'a> Rulebook<'a> {
    /// Combines a law table with the operator's and a tenant's, where there are any.
    #[inline]
    pub fn new(law: &'a Law, global: Option<&'a PolicyRules>, tenant: Option<&'a PolicyRules>) -> Self {
        Self { law, global: global.unwrap_or(&NO_RULES), tenant: tenant.unwrap_or(&NO_RULES) }
    }

    /// The rules of each source.
    pub fn sources(self) -> [(RuleSource, &'a PolicyRules); 3] {
        [(RuleSource::BuiltIn, &self.law.rules), (RuleSource::Global, self.global), (RuleSource::Tenant, self.tenant)]
    }

    /// The date of the law table, and a hash of all rules.
    pub fn version(self) -> String {
        let mut hash = Xxh3::with_seed(self.law.hash);
        [self.global, self.tenant].into_iter().for_each(|rules| hash.update(&codec::encode(rules)));
        format!("{}.{:08x}", self.law.reviewed_on, hash.digest() >> 32)
    }

    /// The states that have a consent rule.
    pub(crate) fn consent_states(self) -> StateSet {
        self.law.consent_states
            | self.global.consent.iter().chain(&self.tenant.consent).filter_map(|rule| rule.state).collect()
    }

    /// Returns the matching rules in effect on `day`: the latest built-in or global rule, and all of the tenant's.
    pub(super) fn in_effect<R>(
        self,
        rules: fn(&'a PolicyRules) -> &'a [R],
        effective: fn(&R) -> Option<Date>,
        day: Date,
        matches: impl Fn(&R) -> bool,
    ) -> Vec<&'a R> {
        let applies = |rule: &&R| matches(rule) && effective(rule) <= Some(day);
        // On equal dates `max_by_key` returns the last element, so a global rule wins.
        let law =
            rules(&self.law.rules).iter().chain(rules(self.global)).filter(applies).max_by_key(|rule| effective(rule));
        law.into_iter().chain(rules(self.tenant).iter().filter(applies)).collect()
    }

    /// The built-in and global rules alone.
    pub(super) fn without_tenant_rules(self) -> Self {
        Self { tenant: &NO_RULES, ..self }
    }
}
