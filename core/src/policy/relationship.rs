//! The kinds of established business relationship (EBR), and how long a state recognizes each.

use std::fmt;

use jiff::ToSpan;
use jiff::civil::{Date, Weekday};
use serde::{Deserialize, Serialize};

named_enum! {
    /// From weakest to strongest.
    Relationship, "inquiry, purchase or contract" {
        Inquiry = "inquiry",
        Purchase = "purchase",
        /// A purchase whose contract is still open.
        Contract = "contract",
    }
}

/// How many months a business relationship lasts, for one registry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RelationshipMonths {
    /// After a purchase.
    pub purchase: u8,
    /// After an inquiry.
    pub inquiry: u8,
}

/// A state's limits, indexed by [`Relationship`].
#[derive(Clone, Copy, Debug)]
pub struct RelationshipPeriods([Period; 3]);

#[derive(Clone, Copy, Debug)]
enum Period {
    /// No shorter than the federal one.
    Federal,
    Months(u8),
    Days(u16),
    /// Monday to Friday. Holidays count too, which can only shorten the period.
    BusinessDays(u8),
}

impl RelationshipPeriods {
    pub(super) fn parse(fields: &[&str]) -> Option<Self> {
        let [contract, purchase, inquiry] = fields else { return None };
        let parse = |text: &str| match text.split_once(' ').unwrap_or(("", text)) {
            ("", "federal") => Some(Period::Federal),
            ("", "none") => Some(Period::Days(0)),
            (count, "months") => count.parse().ok().map(Period::Months),
            (count, "days") => count.parse().ok().map(Period::Days),
            (count, "business days") => count.parse().ok().map(Period::BusinessDays),
            _ => None,
        };
        Some(Self([parse(inquiry)?, parse(purchase)?, parse(contract)?]))
    }

    /// The first day on which the state no longer recognizes a relationship, if it sets a limit.
    pub fn end(&self, kind: Relationship, since: Date) -> Option<Date> {
        let is_business_day = |day: &Date| !matches!(day.weekday(), Weekday::Saturday | Weekday::Sunday);
        match self.0[kind as usize] {
            Period::Federal => None,
            Period::Months(count) => Some(since.saturating_add(i16::from(count).months())),
            Period::Days(count) => Some(since.saturating_add(i32::from(count).days())),
            Period::BusinessDays(count) => {
                Some(since.series(1.day()).skip(1).filter(is_business_day).take(count.into()).last().unwrap_or(since))
            }
        }
    }
}

impl fmt::Display for RelationshipPeriods {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [inquiry, purchase, contract] = self.0.map(|period| match period {
            Period::Federal => "the federal period".into(),
            Period::Days(0) => "no exemption".into(),
            Period::Months(count) => format!("{count} months"),
            Period::Days(count) => format!("{count} days"),
            Period::BusinessDays(count) => format!("{count} business days"),
        });
        write!(f, "purchase: {purchase}; inquiry: {inquiry}; open contract: {contract}")
    }
}

// === impl RelationshipMonths ===

impl RelationshipMonths {
    pub const MAX: u8 = 120;
}

impl Default for RelationshipMonths {
    fn default() -> Self {
        RelationshipMonths { purchase: 18, inquiry: 3 }
    }
}
