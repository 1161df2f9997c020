//! Policies: the rules that apply to a call besides the DNC lists. They decide whether the time of day is legal, and
//! which consent is needed.
//!
//! The laws are stored as data, with a citation in each row (`hours.txt`, `holidays.txt`, `consent.txt`). A
//! [`Rulebook`] combines them with the rules that operators and a tenant have added. If a fact about the call is
//! unknown, the strictest case is assumed.
//!
//! Start at [`Rulebook::hours`] and [`Rulebook::consent`]. The check pipeline applies their results.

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
            pub fn parse(field: &'static str, text: &str) -> Result<Self, crate::failure::InvalidField> {
                let known = Self::ALL.iter().find(|known| known.as_str().eq_ignore_ascii_case(text.trim()));
                known.copied().ok_or_else(|| crate::failure::InvalidField::new(field, concat!("must be ", $expected)))
            }
        }
    };
}

mod call;
mod consent;
mod holidays;
mod hours;
mod line_type;
mod location;
mod rules;
mod settings;
#[cfg(test)]
mod tests;
mod window;

pub use self::call::{CallOptions, CallProfile, Channel, Purpose, Technology};
pub use self::consent::{Consent, ConsentRequirement, ConsentRule};
pub use self::holidays::Holiday;
pub use self::hours::{Compliance, Hours, Restriction};
pub use self::line_type::{LineFile, LineType};
pub use self::location::{Address, Location, LocationId, Zone, parse_jurisdiction};
pub use self::rules::{Closure, HoursRule, PolicyRules, RuleSource, Rulebook};
pub use self::settings::{PolicyMode, PolicySettings};
pub use self::window::Window;

/// The rows of a data file, split into their fields.
fn rows(text: &'static str) -> impl Iterator<Item = Vec<&'static str>> {
    let lines = text.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    lines.map(|line| line.split('|').map(str::trim).collect())
}
