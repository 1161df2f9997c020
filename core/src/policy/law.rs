//! A law table: the calling law of each country and state. `law.txt` is the built-in one, and describes the format.

use std::sync::LazyLock;

use jiff::civil::Date;
use xxhash_rust::xxh3::xxh3_64;

use super::{
    AttemptRule, ConsentRule, Holiday, HoursRule, PolicyRules, RelationshipMonths, RelationshipPeriods, StateSet,
    parse_state,
};
use crate::base::failure::InvalidField;
use crate::number::jurisdiction::Jurisdiction;

/// The built-in table. Use [`super::Rulebook::law`] for the one that applies.
pub static LAW: LazyLock<Law> = LazyLock::new(|| Law::parse(include_str!("law.txt")).expect("law.txt is valid"));

/// Every process has a copy, and so does the audit record of an import.
const MAX_BYTES: usize = 64 << 10;
/// Each reported call stores all limits.
const MAX_ATTEMPT_RULES: usize = 60;
const MAX_CITATION_BYTES: usize = 256;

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

named_enum! {
    /// The first field of a row.
    ProvisionKind, "list, relationship, presumption, opt_out, hours, consent, attempts or holiday" {
        List = "list",
        Relationship = "relationship",
        Presumption = "presumption",
        OptOut = "opt_out",
        Hours = "hours",
        Consent = "consent",
        Attempts = "attempts",
        Holiday = "holiday",
    }
}

/// The fields that every row has.
#[derive(Clone, Debug)]
pub struct Provision {
    pub jurisdiction: Jurisdiction,
    /// The first day on which it applies, if known.
    pub effective: Option<Date>,
    pub confidence: Confidence,
    pub citation: String,
}

/// The default settings of a registry for a state's own list.
#[derive(Clone, Copy, Debug)]
pub struct ListDefaults {
    pub max_age_days: u16,
    pub grace_days: u8,
    pub exemption_months: RelationshipMonths,
}

#[derive(Default)]
pub struct Law {
    /// The day on which the table was last compared with its sources.
    pub reviewed_on: Date,
    /// The states that keep their own list.
    pub lists: Vec<(Provision, ListDefaults)>,
    pub relationships: Vec<(Provision, RelationshipPeriods)>,
    /// The states that presume residence from the area code.
    pub presumptions: Vec<Provision>,
    /// The states in which an opt-out must last longer than under federal law, each with the years.
    pub opt_out_years: Vec<(Provision, u8)>,
    pub(super) rules: PolicyRules,
    pub(super) holidays: Vec<Holiday>,
    /// The states that have a row of each kind.
    pub(crate) list_states: StateSet,
    pub(crate) consent_states: StateSet,
    pub presuming_states: StateSet,
    /// Every row, with normalized spaces.
    pub(super) rows: Vec<(Jurisdiction, ProvisionKind, String)>,
    pub(super) hash: u64,
    text: String,
}

impl ListDefaults {
    /// For a state without a row.
    pub const STRICTEST: Self =
        Self { max_age_days: 31, grace_days: 0, exemption_months: RelationshipMonths { purchase: 0, inquiry: 0 } };
}

impl ProvisionKind {
    /// The fields between the effective date and the confidence.
    fn format(self) -> &'static str {
        match self {
            Self::List => "days (1 to 366) | grace days (up to 90) | months of a purchase | months of an inquiry",
            Self::Relationship => "3 periods, each `federal`, `none`, `N months`, `N days` or `N business days`",
            Self::Presumption => "nothing",
            Self::OptOut => "years",
            Self::Hours => "calls | Monday to Friday | Saturday | Sunday | holidays, with windows such as 8-21",
            Self::Consent => "purpose | channel | technologies | line type | required consent | relationship",
            Self::Attempts => "purpose | channel | technology | attempts (1 to 100) | hours (1 to 744)",
            Self::Holiday => "day | offset in days | years | name",
        }
    }

    fn applies_in(self, jurisdiction: Jurisdiction) -> bool {
        !jurisdiction.is_country()
            || matches!(self, Self::Hours | Self::Holiday)
            || (self == Self::Consent && jurisdiction == Jurisdiction::UNITED_STATES)
    }
}

impl Law {
    /// Parses a table. Errors are reported against the field `text`.
    pub fn parse(text: &str) -> Result<Self, InvalidField> {
        InvalidField::check_len("text", text, MAX_BYTES)?;
        // Reference: The law table is not in the format that `dnc policy export` prints; the message names the fault.
        let invalid = |message: String| InvalidField::new("text", message).with_code("invalid_law_table");
        let text: String = text.trim_start_matches('\u{feff}').lines().flat_map(|line| [line.trim(), "\n"]).collect();
        let (mut law, mut jurisdiction, mut reviewed_on) = (Self::default(), None, None);
        for (line, number) in text.lines().zip(1..).filter(|(line, _)| !line.is_empty() && !line.starts_with('#')) {
            let row: Vec<_> = line.split('|').map(str::trim).collect();
            let result = match (&row[..], jurisdiction) {
                _ if row.iter().any(|field| field.contains(char::is_control)) => Err("has a control character".into()),
                (["reviewed", date], _) => parse_date(date).map(|date| reviewed_on = Some(date)),
                ([heading], _) if heading.starts_with('[') => parse_heading(heading).map(|it| jurisdiction = Some(it)),
                (_, Some(jurisdiction)) => law.add(jurisdiction, &row),
                (_, None) => Err("must be a comment, `reviewed | YYYY-MM-DD`, or a heading such as [US]".into()),
            };
            result.map_err(|fault| invalid(format!("line {number}: {fault}")))?;
        }
        law.reviewed_on = reviewed_on.ok_or_else(|| invalid("lacks the row `reviewed | YYYY-MM-DD`".into()))?;
        if !law.rules.hours.iter().any(|rule| rule.jurisdiction == Jurisdiction::UNITED_STATES && !rule.automated_only)
        {
            return Err(invalid("lacks the federal hours under [US]; the file must be the whole table".into()));
        }
        if law.rules.attempts.len() > MAX_ATTEMPT_RULES {
            return Err(invalid(format!("has more than {MAX_ATTEMPT_RULES} attempts rows")));
        }
        Ok(Self { hash: xxh3_64(text.as_bytes()), text, ..law })
    }

    pub fn text(&self) -> &str {
        &self.text
    }

    /// The date of the table, and a hash of its text. It equals the version of a rulebook without other rules.
    pub fn version(&self) -> String {
        super::Rulebook::new(self, None, None).version()
    }

    /// Returns the row of a state that is in effect on `day`.
    pub fn row_on<T>(rows: &[(Provision, T)], state: Jurisdiction, day: Date) -> Option<&(Provision, T)> {
        let rows = rows.iter().filter(|(row, _)| row.jurisdiction == state && row.effective <= Some(day));
        rows.max_by_key(|(row, _)| row.effective)
    }

    /// The attempt limits of every state and date.
    pub fn attempt_rules(&self) -> &[AttemptRule] {
        &self.rules.attempts
    }

    fn add(&mut self, jurisdiction: Jurisdiction, row: &[&str]) -> Result<(), String> {
        let [kind, effective, ref fields @ .., confidence, citation] = *row else {
            return Err("a row must be: kind | effective date | its fields | confidence | citation".into());
        };
        let kind = ProvisionKind::parse("kind", kind).map_err(|error| error.to_string())?;
        let name = kind.as_str();
        if !kind.applies_in(jurisdiction) {
            return Err(format!("a row of the kind {name} must be under a state, not under [{jurisdiction}]"));
        }
        if matches!(kind, ProvisionKind::Presumption | ProvisionKind::Holiday) && !effective.is_empty() {
            return Err(format!("a row of the kind {name} cannot have an effective date"));
        }
        InvalidField::require("citation", citation, MAX_CITATION_BYTES).map_err(|error| error.to_string())?;
        let provision = Provision {
            jurisdiction,
            effective: (!effective.is_empty()).then(|| parse_date(effective)).transpose()?,
            confidence: Confidence::parse("confidence", confidence).map_err(|error| error.to_string())?,
            citation: citation.into(),
        };
        let is_unique = self.add_fields(kind, provision, fields).ok_or_else(|| {
            format!("between its date and its confidence, a row of the kind {name} must have: {}", kind.format())
        })?;
        self.rows.push((jurisdiction, kind, row.join(" | ").replace("|  |", "| |")));
        is_unique.then_some(()).ok_or_else(|| {
            format!("an earlier {name} row has the same place, calls and date, and only one of them could apply")
        })
    }

    /// Returns whether no earlier row is for the same calls and date, or `None` if a field is invalid.
    fn add_fields(&mut self, kind: ProvisionKind, provision: Provision, fields: &[&str]) -> Option<bool> {
        let jurisdiction = provision.jurisdiction;
        let rules = &mut self.rules;
        Some(match (kind, fields) {
            (ProvisionKind::List, _) => {
                self.list_states.insert(jurisdiction);
                push_row(&mut self.lists, provision, ListDefaults::parse(fields)?)
            }
            (ProvisionKind::Relationship, _) => {
                push_row(&mut self.relationships, provision, RelationshipPeriods::parse(fields)?)
            }
            (ProvisionKind::Presumption, []) => {
                self.presuming_states.insert(jurisdiction);
                push(&mut self.presumptions, provision, |row| row.jurisdiction)
            }
            (ProvisionKind::OptOut, [years]) => push_row(&mut self.opt_out_years, provision, years.parse().ok()?),
            (ProvisionKind::Hours, _) => push(&mut rules.hours, HoursRule::parse(provision, fields)?, |rule| {
                (rule.jurisdiction, rule.automated_only, rule.effective)
            }),
            (ProvisionKind::Consent, _) => {
                self.consent_states.insert(jurisdiction);
                let mut parsed = ConsentRule::parse(provision, fields)?.into_iter();
                parsed.all(|rule| push(&mut rules.consent, rule, |rule| (rule.calls(), rule.effective)))
            }
            (ProvisionKind::Attempts, _) => push(&mut rules.attempts, AttemptRule::parse(provision, fields)?, |rule| {
                (rule.state, rule.profile, rule.window_hours, rule.effective)
            }),
            (ProvisionKind::Holiday, _) => {
                self.holidays.push(Holiday::parse(provision, fields)?);
                true
            }
            (ProvisionKind::Presumption | ProvisionKind::OptOut, _) => return None,
        })
    }
}

impl ListDefaults {
    pub const MAX_GRACE_DAYS: u8 = 90;

    fn parse(fields: &[&str]) -> Option<Self> {
        let [days, grace_days, purchase, inquiry] = fields else { return None };
        let months = |text: &str| text.parse().ok().filter(|months| *months <= RelationshipMonths::MAX);
        Some(Self {
            max_age_days: days.parse().ok().filter(|days| (1..=366).contains(days))?,
            grace_days: grace_days.parse().ok().filter(|days| *days <= Self::MAX_GRACE_DAYS)?,
            exemption_months: RelationshipMonths { purchase: months(purchase)?, inquiry: months(inquiry)? },
        })
    }
}

/// Returns whether no other item has the same key.
fn push<T, K: PartialEq>(items: &mut Vec<T>, new: T, key: impl Fn(&T) -> K) -> bool {
    let is_unique = items.iter().all(|old| key(old) != key(&new));
    items.push(new);
    is_unique
}

fn push_row<T>(rows: &mut Vec<(Provision, T)>, provision: Provision, value: T) -> bool {
    push(rows, (provision, value), |(row, _)| (row.jurisdiction, row.effective))
}

fn parse_date(text: &str) -> Result<Date, String> {
    text.parse().map_err(|_| "a date must be YYYY-MM-DD".into())
}

fn parse_heading(heading: &str) -> Result<Jurisdiction, String> {
    let name = heading.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or_default();
    let is_known = |place: &Jurisdiction| match place.is_country() {
        // [TX] must not pass for a country.
        true => place.areas().next().is_some() && (parse_state(name).is_err() || name == "CA"),
        false => parse_state(name).is_ok(),
    };
    let place = name.parse().ok().filter(is_known);
    place.ok_or_else(|| "a heading must be a state such as [US-TX], or a country such as [US]".into())
}
