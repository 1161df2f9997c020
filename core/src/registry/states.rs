//! How states and countries keep their lists, where that is known: the defaults of their registries.
//!
//! As of December 2026, from the pages and statutes that are named beside each row. Laws change: whoever relies on a row
//! looks it up. A state that is not here has a list of at most 31 days, and no relationship lifts its listings.

use super::{MAX_LIST_AGE_DAYS, Registry, RegistryKind, Settings};
use crate::exemption::Months;
use crate::place::Place;
use crate::release::TENANT_ISOLATION;

/// Days for which a list is the current one where the state publishes each quarter: from 1 July or 1 October to the next.
const QUARTER: u16 = 92;

/// What is known of a state's list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StateList {
    state: &'static str,
    /// Days for which a list is the current one.
    pub max_age_days: u16,
    /// Where that is written.
    pub published: &'static str,
    /// How long a business relationship lifts its listings, in whole months; none where it does not, or nobody knows.
    pub months: Months,
    /// Where that is written.
    pub relationships: &'static str,
}

/// What is said where nothing is known.
const UNKNOWN: &str = "not known for this state";

/// All that is known.
const STATES: [StateList; 12] = [
    row("CO", QUARTER, "each quarter: coloradonocall.com, Telemarketers", 0, 0, UNKNOWN),
    row(
        "FL",
        QUARTER,
        "each quarter: Florida Department of Agriculture and Consumer Services, Do Not Call",
        0,
        0,
        UNKNOWN,
    ),
    row(
        "IN",
        QUARTER,
        "each quarter: Indiana Attorney General, Telephone Solicitors",
        0,
        0,
        "only unfinished debts and contracts count: Indiana Attorney General, Telephone Solicitors",
    ),
    row("LA", MAX_LIST_AGE_DAYS, "each month: La. R.S. 45:844.14(A)(2)(b)", 0, 0, UNKNOWN),
    row("MA", QUARTER, "each quarter: 201 CMR 12.03(4)", 0, 0, UNKNOWN),
    // 180 days are less than six months.
    row(
        "MO",
        QUARTER,
        "each quarter: Missouri Attorney General, FAQs for telemarketers",
        5,
        0,
        "180 days: RSMo 407.1095(3)(b)",
    ),
    row("MS", MAX_LIST_AGE_DAYS, UNKNOWN, 0, 0, UNKNOWN),
    row("OK", QUARTER, "each quarter: 15 O.S. 775B.4", 24, 24, "24 months, inquiries too: 15 O.S. 775B.2(3)"),
    row(
        "PA",
        QUARTER,
        "each quarter: 73 P.S. 2245.2(a)",
        12,
        0,
        "12 months: Pennsylvania Attorney General, Telemarketer Frequently Asked Questions",
    ),
    row("TN", MAX_LIST_AGE_DAYS, UNKNOWN, 12, 0, "12 months: Tennessee Public Utility Commission, Do Not Call Program"),
    row(
        "TX",
        QUARTER,
        "each quarter: Tex. Bus. & Com. Code 304.051(d)",
        12,
        0,
        "12 months: Public Utility Commission of Texas, No Call Lists",
    ),
    row("WY", MAX_LIST_AGE_DAYS, UNKNOWN, 0, 0, UNKNOWN),
];

const fn row(
    state: &'static str,
    max_age_days: u16,
    published: &'static str,
    purchase: u8,
    inquiry: u8,
    relationships: &'static str,
) -> StateList {
    StateList { state, max_age_days, published, months: Months { purchase, inquiry }, relationships }
}

/// The EBR periods and the list age of a country's registry. Only the US and Canada exempt a business relationship.
fn country_defaults(settings: &Settings) -> (Months, u16) {
    let none = Months { purchase: 0, inquiry: 0 };
    let country = Place::of_registry(RegistryKind::Federal, settings).map(|place| place.to_string());
    match country.as_deref().unwrap_or_default() {
        "US" | "CA" => (Months::default(), MAX_LIST_AGE_DAYS),
        // Telephone Preference Service.
        "GB" => (none, 28),
        // Do Not Call Register (ACMA).
        "AU" => (none, 30),
        // DNC Registry (PDPC).
        "SG" => (none, 21),
        // Registro pubblico delle opposizioni.
        "IT" => (none, 15),
        _ => (none, MAX_LIST_AGE_DAYS),
    }
}

// === impl StateList ===

impl StateList {
    /// The postal codes of the states that keep a list of their own.
    pub fn states() -> impl Iterator<Item = &'static str> {
        STATES.iter().map(|row| row.state)
    }

    /// What is known of the list of the state that a registry is for.
    pub fn of(settings: &Settings) -> StateList {
        let place = Place::of_registry(RegistryKind::State, settings).map(|place| place.to_string());
        let code = place.as_deref().and_then(|place| place.strip_prefix("US-"));
        let known = STATES.iter().find(|row| Some(row.state) == code).copied();
        known.unwrap_or(row("", MAX_LIST_AGE_DAYS, UNKNOWN, 0, 0, UNKNOWN))
    }
}

// === impl Registry ===

impl Registry {
    /// Replaces the US federal defaults that a registry got before this feature level, unless they were changed. Level 1 brought the
    /// rules of states, and level 5 those of other countries. Returns whether that changed anything.
    pub fn correct_defaults(&mut self, level: u32) -> bool {
        let (old, settings) = (Settings::default(), &mut self.settings);
        let before = (settings.exemption_months, settings.max_age_days);
        let (months, max_age_days) = match (level, self.kind) {
            (1, RegistryKind::State) => (StateList::of(settings).months, old.max_age_days),
            (TENANT_ISOLATION, RegistryKind::Federal) => country_defaults(settings),
            _ => return false,
        };
        if settings.exemption_months == old.exemption_months {
            settings.exemption_months = months;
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
    /// What a registry has of which nobody said more than its kind and its jurisdiction.
    pub fn usual(kind: RegistryKind, jurisdiction: &str) -> Settings {
        Settings { jurisdiction: jurisdiction.into(), ..Settings::default() }.with_defaults_of_place(kind)
    }

    /// These settings with the list age and the EBR periods of their state or country.
    pub fn with_defaults_of_place(self, kind: RegistryKind) -> Settings {
        let (exemption_months, max_age_days) = match kind {
            RegistryKind::State => (StateList::of(&self).months, StateList::of(&self).max_age_days),
            RegistryKind::Federal => country_defaults(&self),
            RegistryKind::LineType(file) => (self.exemption_months, file.max_age_days(self.max_age_days)),
            _ => return self,
        };
        Settings { max_age_days, exemption_months, ..self }
    }

    /// The same for another jurisdiction: what was usual for the one before becomes what is usual for this one.
    pub fn moved_to(&self, kind: RegistryKind, jurisdiction: &str) -> Settings {
        let (before, now) = (Settings::usual(kind, &self.jurisdiction), Settings::usual(kind, jurisdiction));
        let mut moved = Settings { jurisdiction: jurisdiction.into(), ..self.clone() };
        if self.max_age_days == before.max_age_days {
            moved.max_age_days = now.max_age_days;
        }
        if self.exemption_months == before.exemption_months {
            moved.exemption_months = now.exemption_months;
        }
        moved
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_states_registry_begins_with_what_is_known_of_its_list() {
        let usual = |kind, jurisdiction| {
            let settings = Settings::usual(kind, jurisdiction);
            (settings.max_age_days, settings.exemption_months.purchase, settings.exemption_months.inquiry)
        };
        let moved = Settings::usual(RegistryKind::State, "TX").moved_to(RegistryKind::State, "LA");
        assert_eq!(moved, Settings::usual(RegistryKind::State, "LA"));
        let own = Settings { max_age_days: 7, ..Settings::usual(RegistryKind::State, "TX") };
        assert_eq!(own.moved_to(RegistryKind::State, "LA").max_age_days, 7, "somebody chose it");
        for jurisdiction in ["TX", "tx", "US-TX"] {
            assert_eq!(usual(RegistryKind::State, jurisdiction), (92, 12, 0));
        }
        assert_eq!(usual(RegistryKind::State, "IN"), (92, 0, 0));
        assert_eq!(usual(RegistryKind::State, "TN"), (31, 12, 0));
        for nobody_knows in ["NV", "", "somewhere", "CA-ON"] {
            assert_eq!(usual(RegistryKind::State, nobody_knows), (31, 0, 0), "{nobody_knows}");
        }
        // India, and no state.
        assert_eq!(usual(RegistryKind::Federal, "IN"), (31, 0, 0));
        for (country, expected) in [("", (31, 18, 3)), ("CA", (31, 18, 3)), ("UK", (28, 0, 0)), ("SG", (21, 0, 0))] {
            assert_eq!(usual(RegistryKind::Federal, country), expected, "{country}");
        }
    }

    #[test]
    fn every_row_is_of_a_state_and_names_its_source() {
        for row in STATES {
            assert!(Place::state(row.state).is_some_and(|place| place.to_string().starts_with("US-")), "{}", row.state);
            assert!(row.max_age_days == MAX_LIST_AGE_DAYS || row.published != UNKNOWN);
            assert!(row.months == Months { purchase: 0, inquiry: 0 } || row.relationships != UNKNOWN);
        }
    }
}
