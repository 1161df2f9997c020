//! Compares two law tables, and finds the changes that can allow a call that was forbidden.

use std::collections::BTreeSet;

use jiff::ToSpan;
use jiff::civil::Date;

use super::{
    ConsentRule, HoursRule, Law, ListDefaults, Provision, ProvisionKind, Relationship, RelationshipPeriods, Rulebook,
    Window,
};
use crate::number::jurisdiction::Jurisdiction;

/// The rows of one place and kind that differ.
#[derive(Debug)]
pub struct LawChange<'a> {
    pub jurisdiction: Jurisdiction,
    pub kind: ProvisionKind,
    pub removed: Vec<&'a str>,
    pub added: Vec<&'a str>,
    /// Whether it may allow more, today or later.
    pub loosens: bool,
}

impl<'a> Rulebook<'a> {
    /// What would change if `law` replaced this rulebook's table.
    pub fn changes_to(self, law: &'a Law, today: Date) -> Vec<LawChange<'a>> {
        let (old, new) = (self.without_tenant_rules(), Rulebook { law, ..self.without_tenant_rules() });
        // A later row can replace a global rule, and a global rule can hide a row until it is removed.
        let pairs = [(old, new), (Rulebook::new(old.law, None, None), Rulebook::new(law, None, None))];
        let days: BTreeSet<_> = [old, new].into_iter().flat_map(effective_dates).filter(|day| *day > today).collect();
        let groups: BTreeSet<_> =
            old.law.rows.iter().chain(&law.rows).map(|(place, kind, _)| (*place, *kind)).collect();
        let change = |(jurisdiction, kind)| {
            let (before, after) = (rows(old.law, jurisdiction, kind), rows(law, jurisdiction, kind));
            let only_in = |one: &[&'a str], other: &[&str]| -> Vec<_> {
                one.iter().copied().filter(|row| !other.contains(row)).collect()
            };
            let (removed, added) = (only_in(&before, &after), only_in(&after, &before));
            let loosens_on = |day| pairs.iter().any(|pair| loosens(*pair, jurisdiction, kind, day));
            (removed.len() + added.len() > 0).then(|| {
                let loosens = days.iter().copied().chain([today]).any(loosens_on);
                LawChange { jurisdiction, kind, removed, added, loosens }
            })
        };
        groups.into_iter().filter_map(change).collect()
    }
}

fn rows(law: &Law, jurisdiction: Jurisdiction, kind: ProvisionKind) -> Vec<&str> {
    law.rows.iter().filter(|row| (row.0, row.1) == (jurisdiction, kind)).map(|(.., text)| text.as_str()).collect()
}

fn effective_dates(rulebook: Rulebook<'_>) -> Vec<Date> {
    let law = rulebook.law;
    let mut dates: Vec<_> = law.lists.iter().map(|(row, _)| row.effective).collect();
    dates.extend(law.relationships.iter().map(|(row, _)| row.effective));
    dates.extend(law.opt_out_years.iter().map(|(row, _)| row.effective));
    for (_, rules) in rulebook.sources() {
        dates.extend(rules.hours.iter().map(|rule| rule.effective));
        dates.extend(rules.consent.iter().map(|rule| rule.effective));
        dates.extend(rules.attempts.iter().map(|rule| rule.effective));
    }
    dates.into_iter().flatten().collect()
}

fn loosens((old, new): (Rulebook<'_>, Rulebook<'_>), place: Jurisdiction, kind: ProvisionKind, day: Date) -> bool {
    let state = Some(place).filter(|place| !place.is_country());
    match kind {
        ProvisionKind::List => match [old, new].map(|rulebook| Law::row_on(&rulebook.law.lists, place, day)) {
            // Without a row, a state's registry has the strictest defaults.
            [None, Some((_, new))] => list_allows_more(new, &ListDefaults::STRICTEST),
            _ => loosens_row([&old.law.lists, &new.law.lists], place, day, list_allows_more),
        },
        ProvisionKind::Relationship => {
            let allows_more = |new: &RelationshipPeriods, old: &RelationshipPeriods| lasts_longer(new, old, day);
            loosens_row([&old.law.relationships, &new.law.relationships], place, day, allows_more)
        }
        ProvisionKind::OptOut => loosens_row([&old.law.opt_out_years, &new.law.opt_out_years], place, day, u8::lt),
        ProvisionKind::Presumption => {
            old.law.presuming_states.contains(place) && !new.law.presuming_states.contains(place)
        }
        ProvisionKind::Hours => [false, true].into_iter().any(|automated_only| {
            // Without its general rule, a country allows no call.
            let opens_country = state.is_none() && !automated_only;
            match [old, new].map(|rulebook| rulebook.hours_in_effect(place, automated_only, day).pop()) {
                [Some(old), Some(new)] => hours_allow_more(new, old),
                [Some(_), None] => !opens_country,
                [None, Some(_)] => opens_country,
                [None, None] => false,
            }
        }),
        ProvisionKind::Consent => {
            old.law.rules.consent.iter().chain(&old.global.consent).filter(|rule| rule.state == state).any(|rule| {
                let [old, new] = [old, new].map(|rulebook| {
                    let is_same = |other: &ConsentRule| other.calls() == rule.calls();
                    rulebook.in_effect(|rules| &rules.consent, |rule| rule.effective, day, is_same).pop()
                });
                old.is_some_and(|old| new.is_none_or(|new| consent_allows_more(new, old)))
            })
        }
        ProvisionKind::Attempts => old.attempt_rules(day).into_iter().filter(|rule| rule.state == state).any(|old| {
            !new.attempt_rules(day).into_iter().any(|new| {
                (new.state, new.profile, &new.campaign) == (old.state, old.profile, &old.campaign)
                    && new.max <= old.max
                    && new.window_hours >= old.window_hours
            })
        }),
        ProvisionKind::Holiday => {
            let mut holidays = old.law.holidays.iter().filter(|holiday| holiday.jurisdiction == place);
            holidays.any(|old| !new.law.holidays.iter().any(|new| new.has_days_of(old)))
        }
    }
}

/// Whether a state's row is dropped, or replaced by one that allows more.
fn loosens_row<T>(
    tables: [&Vec<(Provision, T)>; 2],
    state: Jurisdiction,
    day: Date,
    allows_more: impl Fn(&T, &T) -> bool,
) -> bool {
    let [old, new] = tables.map(|rows| Law::row_on(rows, state, day));
    old.is_some_and(|(_, old)| new.is_none_or(|(_, new)| allows_more(new, old)))
}

fn list_allows_more(new: &ListDefaults, old: &ListDefaults) -> bool {
    new.max_age_days > old.max_age_days
        || new.grace_days > old.grace_days
        || new.exemption_months.purchase > old.exemption_months.purchase
        || new.exemption_months.inquiry > old.exemption_months.inquiry
}

/// Periods in different units depend on their first day, so a year of those is tried.
fn lasts_longer(new: &RelationshipPeriods, old: &RelationshipPeriods, day: Date) -> bool {
    let end = |periods: &RelationshipPeriods, kind, since| periods.end(kind, since).unwrap_or(Date::MAX);
    let is_longer = |since| Relationship::ALL.iter().any(|kind| end(new, *kind, since) > end(old, *kind, since));
    day.series(1.day()).take(366).any(is_longer)
}

fn hours_allow_more(new: &HoursRule, old: &HoursRule) -> bool {
    let windows =
        |rule: &HoursRule| [rule.weekdays, rule.saturday, rule.sunday, rule.holidays.unwrap_or(Window::ALL_DAY)];
    windows(new).into_iter().zip(windows(old)).any(|(new, old)| new.intersection(old) != new)
        || (new.scope.sales_only && !old.scope.sales_only)
        || (new.scope.recorded_only && !old.scope.recorded_only)
        || (old.scope.in_standard_time && !new.scope.in_standard_time)
}

fn consent_allows_more(new: &ConsentRule, old: &ConsentRule) -> bool {
    new.required < old.required || new.unless.is_some_and(|new| old.unless.is_none_or(|old| new < old))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::policy::LAW;

    /// Whether replacing the first `old` in the built-in table may allow more calls, and whether the way back may.
    fn loosens_each_way(old: &str, new: &str) -> [bool; 2] {
        assert!(LAW.text().contains(old), "{old}");
        let edited = Law::parse(&LAW.text().replacen(old, new, 1)).expect("valid");
        [(&*LAW, &edited), (&edited, &*LAW)].map(|(from, to)| {
            let changes = Rulebook::new(from, None, None).changes_to(to, jiff::civil::date(2027, 1, 5));
            assert!(!changes.is_empty(), "{new}");
            changes.iter().any(|change| change.loosens)
        })
    }

    #[test]
    fn each_kind_of_row_loosens_in_one_direction_only() {
        let looser = [
            ("list | | 92 | 30 | 18 | 0", "list | | 92 | 31 | 18 | 0"),
            ("list | | 92 | 0 | 12 | 0", "list | | 92 | 0 | 12 | 3"),
            ("federal | 12 months | federal", "federal | 370 days | federal"),
            ("presumption | | secondary | Fla.", "# Fla."),
            ("opt_out | | 10", "opt_out | | 9"),
            ("sales | 9-21 | 9-21 | 12-21", "sales | 9-21 | 9-21 | 11-21"),
            ("voice | any | wireless | express | |", "voice | any | wireless | express | purchase |"),
            ("any | any | 3 | 24", "any | any | 4 | 24"),
            ("any | any | 3 | 24", "any | any | 3 | 23"),
            ("holiday | | 7-4", "# 7-4"),
            ("[US-TX]\n", "[US-TX]\nhours | 2030-01-01 | sales | 8-21 | 9-21 | 12-21 | | unverified | a bill\n"),
        ];
        for (old, new) in looser {
            assert_eq!(loosens_each_way(old, new), [true, false], "{new}");
        }
    }

    #[test]
    fn a_new_state_list_loosens_if_its_defaults_do() {
        let add =
            |fields| loosens_each_way("[US-AZ]\n", &format!("[US-AZ]\nlist | | {fields} | unverified | a bill\n"));
        assert_eq!([add("31 | 0 | 0 | 0"), add("31 | 0 | 24 | 0")], [[false, true], [true, true]]);
    }

    #[test]
    fn a_new_citation_loosens_nothing() {
        assert_eq!(loosens_each_way("Fla. Stat. 501.616(6)(b)", "Fla. Stat. 501.616(7)"), [false, false]);
    }
}
