//! The rules that apply to one tenant: built-in, global and its own.

use std::sync::LazyLock;

use jiff::Timestamp;
use jiff::civil::{Date, Weekday};
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::{Xxh3, xxh3_64};

use super::{ConsentRule, Window, holidays};
use crate::codec;
use crate::ids::TenantId;
use crate::place::Place;
use crate::tenant::DEFAULT_TENANT_ID;
use crate::view::View;

/// The day on which the built-in rules were last compared with their sources.
const REVIEWED_ON: &str = "2026-12-29";
const HOURS: &str = include_str!("hours.txt");
const CONSENT: &str = include_str!("consent.txt");

static BUILT_IN: LazyLock<CustomRules> = LazyLock::new(|| CustomRules {
    hours: super::rows(HOURS).map(|row| HoursRule::parse(&row).expect("a test reads every row")).collect(),
    consent: super::rows(CONSENT).map(|row| ConsentRule::parse(&row).expect("a test reads every row")).collect(),
    closures: Vec::new(),
});
static BUILT_IN_HASH: LazyLock<u64> = LazyLock::new(|| xxh3_64([HOURS, CONSENT, holidays::TEXT].concat().as_bytes()));
static NONE: CustomRules = CustomRules { hours: Vec::new(), consent: Vec::new(), closures: Vec::new() };

named_enum! {
    /// Where a rule comes from.
    RuleSource, "built_in, global or tenant" {
        /// This release.
        BuiltIn = "built_in",
        /// An operator, for all tenants. It replaces a built-in rule with the same or an earlier date.
        Global = "global",
        /// The tenant. It applies in addition to the others.
        Tenant = "tenant",
    }
}

/// The calling hours of a country or state, from a day on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HoursRule {
    /// Where it applies.
    pub place: Place,
    /// Its first local day, if that is known.
    pub effective: Option<Date>,
    /// Whether manual calls are exempt.
    pub automated_only: bool,
    /// Monday to Friday.
    pub weekdays: Window,
    /// Saturday.
    pub saturday: Window,
    /// Sunday.
    pub sunday: Window,
    /// A further limit on legal holidays.
    pub holidays: Option<Window>,
    /// The law or company policy behind it.
    pub citation: String,
}

/// A period without any calls to a place. Its ends are whole minutes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Closure {
    /// Where it applies.
    pub place: Place,
    /// Its start.
    pub start: Timestamp,
    /// Its end, if it has one.
    pub end: Option<Timestamp>,
    /// Why.
    pub reason: String,
}

/// The rules of one source.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct CustomRules {
    /// Calling hours.
    pub hours: Vec<HoursRule>,
    /// Consent requirements.
    pub consent: Vec<ConsentRule>,
    /// Closures.
    pub closures: Vec<Closure>,
}

/// All rules that apply to one tenant.
#[derive(Clone, Copy)]
pub struct Rulebook<'a> {
    pub(super) global: &'a CustomRules,
    pub(super) own: &'a CustomRules,
}

impl CustomRules {
    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        *self == NONE
    }
}

impl HoursRule {
    /// Its window on a day of the week, without holidays.
    pub(super) fn window(&self, weekday: Weekday) -> Window {
        match weekday {
            Weekday::Saturday => self.saturday,
            Weekday::Sunday => self.sunday,
            _ => self.weekdays,
        }
    }

    fn parse(row: &[&str]) -> Option<Self> {
        let [place, effective, calls @ ("all" | "automated"), weekdays, saturday, sunday, holidays, citation] = *row
        else {
            return None;
        };
        let window = |text| Window::parse("window", text).ok();
        Some(Self {
            place: place.parse().ok()?,
            effective: if effective.is_empty() { None } else { Some(effective.parse().ok()?) },
            automated_only: calls == "automated",
            weekdays: window(weekdays)?,
            saturday: window(saturday)?,
            sunday: window(sunday)?,
            holidays: if holidays.is_empty() { None } else { Some(window(holidays)?) },
            citation: citation.into(),
        })
    }
}

impl<'a> Rulebook<'a> {
    /// The rules of a tenant. The global ones are stored with the default tenant.
    pub fn of(view: &'a View, tenant: TenantId) -> Self {
        Self {
            global: view.tenant(DEFAULT_TENANT_ID).map_or(&NONE, |tenant| &tenant.options.global_rules),
            own: view.tenant(tenant).map_or(&NONE, |tenant| &tenant.options.policies.rules),
        }
    }

    /// The rules of each source.
    pub fn sources(self) -> [(RuleSource, &'a CustomRules); 3] {
        [(RuleSource::BuiltIn, &BUILT_IN), (RuleSource::Global, self.global), (RuleSource::Tenant, self.own)]
    }

    /// The date of the built-in rules, and a hash of all rules.
    pub fn version(self) -> String {
        let mut hash = Xxh3::with_seed(*BUILT_IN_HASH);
        [self.global, self.own].into_iter().for_each(|rules| hash.update(&codec::encode(rules)));
        format!("{REVIEWED_ON}.{:08x}", hash.digest() >> 32)
    }

    /// Among the rules that `matches` selects, those in force on a day: the law's, and the tenant's own.
    pub(super) fn in_force<R>(
        self,
        rules: fn(&'a CustomRules) -> &'a [R],
        effective: fn(&R) -> Option<Date>,
        day: Date,
        matches: impl Fn(&R) -> bool,
    ) -> [Option<&'a R>; 2] {
        // Of equal dates, `max_by_key` takes the last, so a global rule wins.
        let latest = |sources: &[&'a CustomRules]| {
            let all = sources.iter().flat_map(|source| rules(source));
            all.filter(|rule| matches(rule) && effective(rule) <= Some(day)).max_by_key(|rule| effective(rule))
        };
        [latest(&[&BUILT_IN, self.global]), latest(&[self.own])]
    }
}
