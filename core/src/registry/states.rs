//! Default registry settings for states and countries, based on their DNC rules.
//!
//! The states' rows are in the law table. For any other state, a list expires after 31 days and an established
//! business relationship (EBR) does not override its listings.

use jiff::civil::Date;

use super::{FEDERAL_MAX_AGE_DAYS, Registry, RegistryKind, Settings};
use crate::base::release::LEVEL_5;
use crate::number::jurisdiction::Jurisdiction;
use crate::policy::{Law, RelationshipMonths};

/// The known rules for a state's DNC list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StateList<'a> {
    /// The number of days for which a published list is current.
    pub max_age_days: u16,
    /// See [`Settings::grace_days`].
    pub grace_days: u8,
    /// The law that establishes the list.
    pub schedule_citation: &'a str,
    /// How many whole months an EBR overrides a listing. Zero if it does not, or if the rule is unknown.
    pub exemption_months: RelationshipMonths,
    /// The law that limits EBRs.
    pub ebr_citation: &'a str,
}

/// The placeholder for a missing citation.
const UNKNOWN: &str = "not known for this state";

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

/// The EBR periods that feature level 1 gave to state registries. Every replica must apply the same ones, whatever its
/// release's law table says.
fn level_1_months(settings: &Settings) -> RelationshipMonths {
    let state = Jurisdiction::for_registry(RegistryKind::State, settings).map(|state| state.to_string());
    let (purchase, inquiry) = match state.as_deref().unwrap_or_default() {
        "US-MO" => (5, 0),
        "US-OK" => (24, 24),
        "US-PA" | "US-TN" | "US-TX" => (12, 0),
        _ => (0, 0),
    };
    RelationshipMonths { purchase, inquiry }
}

// === impl StateList ===

impl<'a> StateList<'a> {
    /// Returns the rules of the registry's state, or the fallback if the state is not in the table.
    pub fn for_settings(settings: &Settings, law: &'a Law) -> Self {
        let state = Jurisdiction::for_registry(RegistryKind::State, settings);
        let list = state.and_then(|state| Law::row_on(&law.lists, state, Date::MAX));
        let periods = list.and_then(|(row, _)| Law::row_on(&law.relationships, row.jurisdiction, Date::MAX));
        let exempting = list.filter(|(_, list)| list.exemption_months.purchase > 0).map(|(row, _)| row);
        StateList {
            max_age_days: list.map_or(FEDERAL_MAX_AGE_DAYS, |(_, list)| list.max_age_days),
            grace_days: list.map_or(0, |(_, list)| list.grace_days),
            schedule_citation: list.map_or(UNKNOWN, |(row, _)| &row.citation),
            exemption_months: list
                .map_or(RelationshipMonths { purchase: 0, inquiry: 0 }, |(_, list)| list.exemption_months),
            ebr_citation: periods.map(|(row, _)| row).or(exempting).map_or(UNKNOWN, |row| &row.citation),
        }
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
            (1, RegistryKind::State) => (level_1_months(settings), old.max_age_days),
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
    pub fn defaults_for(kind: RegistryKind, jurisdiction: &str, law: &Law) -> Settings {
        Settings { jurisdiction: jurisdiction.into(), ..Settings::default() }.with_jurisdiction_defaults(kind, law)
    }

    /// Returns these settings with the maximum list age and the EBR periods of their state or country.
    pub fn with_jurisdiction_defaults(self, kind: RegistryKind, law: &Law) -> Settings {
        let (exemption_months, max_age_days) = match kind {
            RegistryKind::State => {
                let StateList { max_age_days, grace_days, exemption_months, .. } = StateList::for_settings(&self, law);
                return Settings { max_age_days, grace_days, exemption_months, ..self };
            }
            RegistryKind::Federal => country_defaults(&self),
            RegistryKind::LineType(file) => (self.exemption_months, file.max_age_days(self.max_age_days)),
            _ => return self,
        };
        Settings { max_age_days, exemption_months, ..self }
    }

    /// Returns a copy for another jurisdiction. Values still at the old jurisdiction's defaults change to the new
    /// one's.
    pub fn with_jurisdiction(&self, kind: RegistryKind, jurisdiction: &str, law: &Law) -> Settings {
        let (old_defaults, new_defaults) =
            (Settings::defaults_for(kind, &self.jurisdiction, law), Settings::defaults_for(kind, jurisdiction, law));
        let mut moved = Settings { jurisdiction: jurisdiction.into(), ..self.clone() };
        if self.max_age_days == old_defaults.max_age_days {
            moved.max_age_days = new_defaults.max_age_days;
        }
        // No other state's law allows this one's grace period.
        if jurisdiction != self.jurisdiction {
            moved.grace_days = 0;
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
            let settings = Settings::defaults_for(kind, jurisdiction, &crate::policy::LAW);
            (settings.max_age_days, settings.exemption_months.purchase, settings.exemption_months.inquiry)
        };
        let moved = Settings::defaults_for(RegistryKind::State, "TX", &crate::policy::LAW).with_jurisdiction(
            RegistryKind::State,
            "LA",
            &crate::policy::LAW,
        );
        assert_eq!(moved, Settings::defaults_for(RegistryKind::State, "LA", &crate::policy::LAW));
        let customized =
            Settings { max_age_days: 7, ..Settings::defaults_for(RegistryKind::State, "TX", &crate::policy::LAW) };
        assert_eq!(
            customized.with_jurisdiction(RegistryKind::State, "LA", &crate::policy::LAW).max_age_days,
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
}
