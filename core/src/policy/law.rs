//! The built-in law, parsed from `law.txt`, which has one table for each country and state.

use std::sync::LazyLock;

use jiff::civil::Date;

use super::{ConsentRule, Holiday, HoursRule, PolicyRules, RelationshipPeriods, StateSet};
use crate::number::jurisdiction::Jurisdiction;
use crate::policy::RelationshipMonths;

pub(super) const TEXT: &str = include_str!("law.txt");

pub static LAW: LazyLock<Law> = LazyLock::new(|| {
    let (mut law, mut jurisdiction) = (Law::default(), Jurisdiction::UNITED_STATES);
    for line in TEXT.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let parsed = match line.strip_prefix('[') {
            Some(name) => name.trim_end_matches(']').parse().ok().map(|next| jurisdiction = next),
            None => law.add(jurisdiction, &Vec::from_iter(line.split('|').map(str::trim))),
        };
        parsed.unwrap_or_else(|| panic!("invalid row in law.txt: {line}"));
    }
    law
});

named_enum! {
    /// What a row of the law was compared with.
    Confidence, "primary, secondary or unverified" {
        /// The law's own text.
        Primary = "primary",
        /// A summary or a quotation.
        Secondary = "secondary",
        /// Nothing.
        Unverified = "unverified",
    }
}

/// The fields that every row has.
#[derive(Clone, Copy, Debug)]
pub struct Provision {
    pub jurisdiction: Jurisdiction,
    /// The first day on which it applies, if known.
    pub effective: Option<Date>,
    pub confidence: Confidence,
    pub citation: &'static str,
}

/// The default settings of a registry for a state's own list.
#[derive(Clone, Copy, Debug)]
pub struct ListDefaults {
    pub max_age_days: u16,
    pub exemption_months: RelationshipMonths,
}

#[derive(Default)]
pub struct Law {
    /// The states that keep their own list.
    pub lists: Vec<(Provision, ListDefaults)>,
    pub relationships: Vec<(Provision, RelationshipPeriods)>,
    /// The states that presume residence from the area code.
    pub presumptions: Vec<Provision>,
    pub(super) rules: PolicyRules,
    pub(super) holidays: Vec<Holiday>,
    /// The states that have a row of each kind.
    pub(crate) list_states: StateSet,
    pub(crate) consent_states: StateSet,
    pub(crate) presuming_states: StateSet,
}

impl Law {
    /// Returns the row of a state that is in effect on `day`.
    pub fn row_on<T>(rows: &[(Provision, T)], state: Jurisdiction, day: Date) -> Option<&(Provision, T)> {
        let rows = rows.iter().filter(|(row, _)| row.jurisdiction == state && row.effective <= Some(day));
        rows.max_by_key(|(row, _)| row.effective)
    }

    /// The attempt limits of every state and date.
    pub fn attempt_rules(&self) -> &[super::AttemptRule] {
        &self.rules.attempts
    }

    fn add(&mut self, jurisdiction: Jurisdiction, row: &[&'static str]) -> Option<()> {
        let [kind, effective, ref fields @ .., confidence, citation] = *row else { return None };
        let effective = if effective.is_empty() { None } else { Some(effective.parse().ok()?) };
        let confidence = Confidence::parse("confidence", confidence).ok()?;
        let provision = Provision { jurisdiction, effective, confidence, citation };
        match (kind, fields) {
            ("list", [days, purchase, inquiry]) => {
                let exemption_months =
                    RelationshipMonths { purchase: purchase.parse().ok()?, inquiry: inquiry.parse().ok()? };
                self.lists.push((provision, ListDefaults { max_age_days: days.parse().ok()?, exemption_months }));
                self.list_states.insert(jurisdiction);
            }
            ("relationship", _) => self.relationships.push((provision, RelationshipPeriods::parse(fields)?)),
            ("presumption", []) => {
                self.presumptions.push(provision);
                self.presuming_states.insert(jurisdiction);
            }
            ("hours", _) => self.rules.hours.push(HoursRule::parse(provision, fields)?),
            ("consent", _) => {
                self.rules.consent.extend(ConsentRule::parse(provision, fields)?);
                self.consent_states.insert(jurisdiction);
            }
            ("attempts", _) => self.rules.attempts.push(super::AttemptRule::parse(provision, fields)?),
            ("holiday", _) => self.holidays.push(Holiday::parse(provision, fields)?),
            _ => return None,
        }
        Some(())
    }
}
