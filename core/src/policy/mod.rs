//! Policies: the rules that apply to a call besides the DNC lists. They decide whether the time of day is legal, which
//! consent is needed, how often a number may be called, and what a state adds to the federal rules for lists.
//!
//! The law is data, with a citation in each row: `law.txt`, or a table that an administrator imported. A [`Rulebook`] combines it with the rules that operators
//! and a tenant have added. If a fact about the call is unknown, the strictest case is assumed.
//!
//! Start at [`Rulebook::hours`] and [`Rulebook::consent`]. The check pipeline applies their results. The rules that
//! depend on a number's listings are in `verdict/state_rules.rs`.

/// Declares an enum whose variants have names in the API.
macro_rules! named_enum {
    ($(#[$meta:meta])* $name:ident, $expected:literal { $($(#[$doc:meta])* $variant:ident = $text:literal,)+ }) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize)]
        $(#[$meta])*
        pub enum $name {
            $($(#[$doc])* #[serde(rename = $text)] $variant,)+
        }

        impl $name {
            /// All values, in order.
            pub const ALL: &[Self] = &[$(Self::$variant),+];

            /// Returns the name used in the API.
            pub fn as_str(self) -> &'static str {
                match self {
                    $(Self::$variant => $text,)+
                }
            }

            /// Parses a name case-insensitively. Errors are reported against `field`.
            pub fn parse(field: &'static str, text: &str) -> Result<Self, crate::base::failure::InvalidField> {
                let known = Self::ALL.iter().find(|known| known.as_str().eq_ignore_ascii_case(text.trim()));
                known.copied().ok_or_else(|| crate::base::failure::InvalidField::new(field, concat!("must be ", $expected)))
            }
        }
    };
}

mod attempts;
mod call;
mod consent;
mod holidays;
mod hours;
mod law;
mod law_diff;
mod law_tables;
mod line_type;
mod location;
mod relationship;
mod rules;
mod settings;
mod state_set;
#[cfg(test)]
mod tests;
mod window;

pub use self::attempts::{AttemptDenial, AttemptRule, AttemptsResult};
pub use self::call::{CallOptions, CallProfile, Channel, Purpose, Technology};
pub use self::consent::{Consent, ConsentPlace, ConsentRequirement, ConsentRule};
pub use self::holidays::Holiday;
pub use self::hours::{Compliance, Hours, Restriction};
pub use self::law::{Confidence, LAW, Law, ListDefaults, Provision, ProvisionKind};
pub use self::law_diff::LawChange;
pub use self::law_tables::{ImportedLaw, LawTables};
pub use self::line_type::{LineFile, LineType};
pub use self::location::{Address, Location, LocationId, Zone, parse_jurisdiction, parse_state};
pub use self::relationship::{Relationship, RelationshipMonths, RelationshipPeriods};
pub use self::rules::{Closure, HoursRule, HoursScope, PolicyRules, RuleSource, Rulebook};
pub use self::settings::{AttemptGap, AttemptSettings, PolicyMode, PolicySettings};
pub use self::state_set::StateSet;
pub use self::window::Window;
