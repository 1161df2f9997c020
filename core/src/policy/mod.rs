//! Policies: the rules that apply to a call besides the DNC lists. They decide whether the hour is legal, and which consent is needed.
//!
//! The law is data, with a citation in each row (`hours.txt`, `holidays.txt`, `consent.txt`). A [`Rulebook`] combines it with the
//! rules that operators and a tenant have added. Missing facts always take the strictest reading.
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

            /// Its name in the API.
            pub fn as_str(self) -> &'static str {
                match self {
                    $(Self::$variant => $text,)+
                }
            }

            /// Parses a name in any case. The error is about `field`.
            pub fn parse(field: &'static str, text: &str) -> Result<Self, crate::failure::Invalid> {
                let known = Self::ALL.iter().find(|known| known.as_str().eq_ignore_ascii_case(text.trim()));
                known.copied().ok_or_else(|| crate::failure::Invalid::new(field, concat!("must be ", $expected)))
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
pub use self::consent::{Consent, ConsentNeed, ConsentRule};
pub use self::holidays::Holiday;
pub use self::hours::{Compliance, Hours, Restriction};
pub use self::line_type::{LineFile, LineType};
pub use self::location::{Address, Location, LocationId, Zone, parse_place};
pub use self::rules::{Closure, CustomRules, HoursRule, RuleSource, Rulebook};
pub use self::settings::{Mode, PolicySettings};
pub use self::window::Window;

/// The rows of a data file, split into their fields.
fn rows(text: &'static str) -> impl Iterator<Item = Vec<&'static str>> {
    let lines = text.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    lines.map(|line| line.split('|').map(str::trim).collect())
}
