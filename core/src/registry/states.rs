//! Default registry settings for states and countries, based on their DNC rules.
//!
//! The data is as of December 2026, from the pages and statutes cited in each row. Laws change, so verify a row before
//! relying on it. For any other state, a list expires after 31 days and an established business relationship (EBR) does
//! not override its listings.

use super::{FEDERAL_MAX_AGE_DAYS, Registry, RegistryKind, Settings};
use crate::exemption::RelationshipMonths;
use crate::jurisdiction::Jurisdiction;
use crate::release::LEVEL_5;

/// The maximum age of a quarterly list: the length of the longest quarters, which start on July 1 and October 1.
const QUARTER_DAYS: u16 = 92;

/// The known rules for a state's DNC list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StateList {
    state: &'static str,
    /// The number of days for which a published list is current.
    pub max_age_days: u16,
    /// The publication schedule and its source.
    pub schedule_citation: &'static str,
    /// How many whole months an EBR overrides a listing. Zero if it does not, or if the rule is unknown.
    pub exemption_months: RelationshipMonths,
    /// The EBR rule and its source.
    pub ebr_citation: &'static str,
}

/// The placeholder for a missing citation.
const UNKNOWN: &str = "not known for this state";

/// The two numbers before the EBR citation are the EBR periods in months: after a purchase, and after an inquiry.
const STATES: [StateList; 12] = [
    row("CO", QUARTER_DAYS, "each quarter: coloradonocall.com, Telemarketers", 0, 0, UNKNOWN),
    row(
        "FL",
        QUARTER_DAYS,
        "each quarter: Florida Department of Agriculture and Consumer Services, Do Not Call",
        0,
        0,
        UNKNOWN,
    ),
    row(
        "IN",
        QUARTER_DAYS,
        "each quarter: Indiana Attorney General, Telephone Solicitors",
        0,
        0,
        "only unfinished debts and contracts count: Indiana Attorney General, Telephone Solicitors",
    ),
    row("LA", FEDERAL_MAX_AGE_DAYS, "each month: La. R.S. 45:844.14(A)(2)(b)", 0, 0, UNKNOWN),
    row("MA", QUARTER_DAYS, "each quarter: 201 CMR 12.03(4)", 0, 0, UNKNOWN),
    // 180 days is less than 6 months, so round down to 5.
    row(
        "MO",
        QUARTER_DAYS,
        "each quarter: Missouri Attorney General, FAQs for telemarketers",
        5,
        0,
        "180 days: RSMo 407.1095(3)(b)",
    ),
    row("MS", FEDERAL_MAX_AGE_DAYS, UNKNOWN, 0, 0, UNKNOWN),
    row("OK", QUARTER_DAYS, "each quarter: 15 O.S. 775B.4", 24, 24, "24 months, inquiries too: 15 O.S. 775B.2(3)"),
    row(
        "PA",
        QUARTER_DAYS,
        "each quarter: 73 P.S. 2245.2(a)",
        12,
        0,
        "12 months: Pennsylvania Attorney General, Telemarketer Frequently Asked Questions",
    ),
    row(
        "TN",
        FEDERAL_MAX_AGE_DAYS,
        UNKNOWN,
        12,
        0,
        "12 months: Tennessee Public Utility Commission, Do Not Call Program",
    ),
    row(
        "TX",
        QUARTER_DAYS,
        "each quarter: Tex. Bus. & Com. Code 304.051(d)",
        12,
        0,
        "12 months: Public Utility Commission of Texas, No Call Lists",
    ),
    row("WY", FEDERAL_MAX_AGE_DAYS, UNKNOWN, 0, 0, UNKNOWN),
];

const fn row(
    state: &'static str,
    max_age_days: u16,
    schedule_citation: &'static str,
    purchase: u8,
    inquiry: u8,
    ebr_citation: &'static str,
) -> StateList {
    StateList {
        state,
        max_age_days,
        schedule_citation,
        exemption_months: RelationshipMonths { purchase, inquiry },
        ebr_citation,
    }
}

/// The EBR periods and the maximum list age of a country's registry. Only the US and Canada exempt a business
/// relationship.
fn country_defaults(settings: &Settings) -> (RelationshipMonths, u16) {
    let none = RelationshipMonths { purchase: 0, inquiry: 0 };
    let country =
        Jurisdiction::for_registry(RegistryKind::Federal, settings).map(|jurisdiction| jurisdiction.to_string());
    match country.as_deref().unwrap_or_default() {
        "US" | "CA" => (RelationshipMonths::default(), FEDERAL_MAX_AGE_DAYS),
        // Telephone Preference Service.
        "GB" => (none, 28),
        // Do Not Call Register (ACMA).
        "AU" => (none, 30),
        // DNC Registry (PDPC).
        "SG" => (none, 21),
        // Registro pubblico delle opposizioni.
        "IT" => (none, 15),
        _ => (none, FEDERAL_MAX_AGE_DAYS),
    }
}

// === impl StateList ===

impl StateList {
    /// The postal codes of the states that keep a list of their own.
    pub fn states() -> impl Iterator<Item = &'static str> {
        STATES.iter().map(|row| row.state)
    }

    /// Returns the rules of the registry's state, or the fallback if the state is not in the table.
    pub fn for_settings(settings: &Settings) -> StateList {
        let jurisdiction =
            Jurisdiction::for_registry(RegistryKind::State, settings).map(|jurisdiction| jurisdiction.to_string());
        let code = jurisdiction.as_deref().and_then(|jurisdiction| jurisdiction.strip_prefix("US-"));
        let matching = STATES.iter().find(|row| Some(row.state) == code).copied();
        matching.unwrap_or(row("", FEDERAL_MAX_AGE_DAYS, UNKNOWN, 0, 0, UNKNOWN))
    }
}

// === impl Registry ===

impl Registry {
    /// Migrates a registry when the cluster reaches feature level `level`: replaces the US federal defaults that it was
    /// created with, unless an operator changed them. Level 1 added the EBR periods of states, and level 5 the rules of
    /// other countries. If anything changed, increments `edition` (the resource version) and returns `true`.
    pub fn migrate_defaults(&mut self, level: u32) -> bool {
        let (old, settings) = (Settings::default(), &mut self.settings);
        let before = (settings.exemption_months, settings.max_age_days);
        let (exemption_months, max_age_days) = match (level, self.kind) {
            (1, RegistryKind::State) => (StateList::for_settings(settings).exemption_months, old.max_age_days),
            (LEVEL_5, RegistryKind::Federal) => country_defaults(settings),
            _ => return false,
        };
        if settings.exemption_months == old.exemption_months {
            settings.exemption_months = exemption_months;
        }
        if settings.max_age_days == old.max_age_days {
            settings.max_age_days = max_age_days;
        }
        let is_changed = before != (settings.exemption_months, settings.max_age_days);
        self.edition += u64::from(is_changed);
        is_changed
    }
}

// === impl Settings ===

impl Settings {
    pub fn defaults_for(kind: RegistryKind, jurisdiction: &str) -> Settings {
        Settings { jurisdiction: jurisdiction.into(), ..Settings::default() }.with_jurisdiction_defaults(kind)
    }

    /// Returns these settings with the maximum list age and the EBR periods of their state or country.
    pub fn with_jurisdiction_defaults(self, kind: RegistryKind) -> Settings {
        let (exemption_months, max_age_days) = match kind {
            RegistryKind::State => {
                (StateList::for_settings(&self).exemption_months, StateList::for_settings(&self).max_age_days)
            }
            RegistryKind::Federal => country_defaults(&self),
            RegistryKind::LineType(file) => (self.exemption_months, file.max_age_days(self.max_age_days)),
            _ => return self,
        };
        Settings { max_age_days, exemption_months, ..self }
    }

    /// Returns a copy for another jurisdiction. Values still at the old jurisdiction's defaults change to the new
    /// one's.
    pub fn with_jurisdiction(&self, kind: RegistryKind, jurisdiction: &str) -> Settings {
        let (old_defaults, new_defaults) =
            (Settings::defaults_for(kind, &self.jurisdiction), Settings::defaults_for(kind, jurisdiction));
        let mut moved = Settings { jurisdiction: jurisdiction.into(), ..self.clone() };
        if self.max_age_days == old_defaults.max_age_days {
            moved.max_age_days = new_defaults.max_age_days;
        }
        if self.exemption_months == old_defaults.exemption_months {
            moved.exemption_months = new_defaults.exemption_months;
        }
        moved
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn defaults_follow_the_jurisdiction() {
        let defaults = |kind, jurisdiction| {
            let settings = Settings::defaults_for(kind, jurisdiction);
            (settings.max_age_days, settings.exemption_months.purchase, settings.exemption_months.inquiry)
        };
        let moved = Settings::defaults_for(RegistryKind::State, "TX").with_jurisdiction(RegistryKind::State, "LA");
        assert_eq!(moved, Settings::defaults_for(RegistryKind::State, "LA"));
        let customized = Settings { max_age_days: 7, ..Settings::defaults_for(RegistryKind::State, "TX") };
        assert_eq!(
            customized.with_jurisdiction(RegistryKind::State, "LA").max_age_days,
            7,
            "a customized value is kept"
        );
        for jurisdiction in ["TX", "tx", "US-TX"] {
            assert_eq!(defaults(RegistryKind::State, jurisdiction), (92, 12, 0));
        }
        assert_eq!(defaults(RegistryKind::State, "IN"), (92, 0, 0));
        assert_eq!(defaults(RegistryKind::State, "TN"), (31, 12, 0));
        for unknown in ["NV", "", "somewhere", "CA-ON"] {
            assert_eq!(defaults(RegistryKind::State, unknown), (31, 0, 0), "{unknown}");
        }
        // Here `IN` is India, not Indiana.
        assert_eq!(defaults(RegistryKind::Federal, "IN"), (31, 0, 0));
        for (country, expected) in [("", (31, 18, 3)), ("CA", (31, 18, 3)), ("UK", (28, 0, 0)), ("SG", (21, 0, 0))] {
            assert_eq!(defaults(RegistryKind::Federal, country), expected, "{country}");
        }
    }

    #[test]
    fn every_row_is_a_us_state_with_citations() {
        for row in STATES {
            assert!(
                Jurisdiction::state(row.state).is_some_and(|jurisdiction| jurisdiction.to_string().starts_with("US-")),
                "{}",
                row.state
            );
            assert!(row.max_age_days == FEDERAL_MAX_AGE_DAYS || row.schedule_citation != UNKNOWN);
            assert!(
                row.exemption_months == RelationshipMonths { purchase: 0, inquiry: 0 } || row.ebr_citation != UNKNOWN
            );
        }
    }
}
