//! The stages in which the gate starts to enforce a registry.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use crate::number::PhoneNumber;
use crate::registry::RegistryKind;

/// The percentage of numbers for which the gate enforces a registry. 0 is called `shadow`. A registry without a rollout
/// is always enforced.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RolloutStage(u8);

/// The string is not a rollout stage.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("must be shadow, 1, 10, 50, 100 or enforce")]
pub struct ParseStageError;

/// Whether a registry of this type can be rolled out gradually. Litigators and people who opted out must never be
/// called as part of a trial.
pub fn can_roll_out(kind: RegistryKind) -> bool {
    !matches!(kind, RegistryKind::Litigation | RegistryKind::Internal | RegistryKind::LineType(_))
}

// === impl RolloutStage ===

impl RolloutStage {
    /// The stage name of a registry that has no rollout.
    pub const ENFORCE: &str = "enforce";

    /// Whether the registry is enforced for this number. Each stage includes the numbers of all earlier stages, and the
    /// selection must be the same in every release.
    pub fn enforces(self, number: PhoneNumber) -> bool {
        xxh3_64(&number.to_u64().to_be_bytes()) % 100 < u64::from(self.0)
    }
}

impl FromStr for RolloutStage {
    type Err = ParseStageError;

    fn from_str(name: &str) -> Result<RolloutStage, ParseStageError> {
        let name = name.strip_suffix('%').unwrap_or(name);
        [0, 1, 10, 50, 100].map(RolloutStage).into_iter().find(|stage| stage.to_string() == name).ok_or(ParseStageError)
    }
}

impl fmt::Display for RolloutStage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0 == 0 { f.write_str("shadow") } else { self.0.fmt(f) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stage_enforces_its_percentage_and_includes_earlier_stages() {
        let numbers = (0..10_000).map(|line| PhoneNumber::from_u64(12_015_550_000 + line).expect("a number"));
        let mut previous = Vec::new();
        for (name, expected) in [("shadow", 0), ("1", 100), ("10%", 1_000), ("50", 5_000), ("100", 10_000)] {
            let stage: RolloutStage = name.parse().expect("a stage");
            let enforced: Vec<PhoneNumber> = numbers.clone().filter(|number| stage.enforces(*number)).collect();
            assert!(
                enforced.len().abs_diff(expected) <= expected / 5
                    && previous.iter().all(|number| stage.enforces(*number)),
                "{name}"
            );
            previous = enforced;
        }
        assert_eq!((previous.len(), "7".parse::<RolloutStage>()), (10_000, Err(ParseStageError)));
    }
}
