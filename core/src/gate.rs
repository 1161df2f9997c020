//! The gate: whether a call may pass. It may if its number is CLEAR; or if it would be, but for registries that are being rolled out.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use crate::ids::RegistryId;
use crate::number::PhoneNumber;
use crate::registry::RegistryKind;
use crate::verdict::{CallScope, Findings, Judgement, Now, Verdict, judge};
use crate::view::View;

/// For how many of a hundred numbers the gate heeds a registry. One that is in no rollout is enforced.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stage(u8);

/// Text that names no stage.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("must be shadow, 1, 10, 50, 100 or enforce")]
pub struct UnknownStage;

/// What becomes of a call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Passage {
    /// It passes: its number is CLEAR.
    Clear,
    /// It passes although these registries list its number.
    LetPass(Vec<RegistryId>),
    /// It does not.
    Stopped,
}

/// Whether a registry of this kind can be rolled out. Who sues, and who asked not to be called, is never called to try something.
pub fn can_roll_out(kind: RegistryKind) -> bool {
    !matches!(kind, RegistryKind::Litigation | RegistryKind::Internal | RegistryKind::LineType(_))
}

/// Decides by a judgement, and by the view that made it.
pub fn passage(number: PhoneNumber, judgement: &Judgement, view: &View, asker: &CallScope, now: Now) -> Passage {
    let rollout = match (judgement.verdict, view.tenant(asker.tenant)) {
        (Verdict::Clear, _) => return Passage::Clear,
        (Verdict::Listed, Some(tenant)) if judgement.missing.is_empty() => &tenant.rollout,
        _ => return Passage::Stopped,
    };
    let not_heeded = |name: &str| {
        let registry = view.registries.iter().find(|known| known.name == name && can_roll_out(known.kind))?;
        rollout.get(&registry.id).filter(|stage| !stage.heeds(number)).map(|_| registry.id)
    };
    let listings = judgement.evidence.iter().filter(|evidence| evidence.listed && !evidence.lifted);
    let registries: Option<Vec<RegistryId>> = listings.map(|evidence| not_heeded(&evidence.registry)).collect();
    // LISTED hides that a list is missing or too old.
    let is_clear_otherwise = || judge(number, &Findings::default(), view, asker, now).verdict == Verdict::Clear;
    match registries {
        Some(registries) if !registries.is_empty() && is_clear_otherwise() => Passage::LetPass(registries),
        _ => Passage::Stopped,
    }
}

// === impl Stage ===

impl Stage {
    /// The word for a registry that is in no rollout.
    pub const ENFORCE: &str = "enforce";

    /// Whether the registry stops calls to this number. The numbers of a stage are among those of every later one, in every release.
    pub fn heeds(self, number: PhoneNumber) -> bool {
        xxh3_64(&number.to_u64().to_be_bytes()) % 100 < u64::from(self.0)
    }
}

impl FromStr for Stage {
    type Err = UnknownStage;

    fn from_str(word: &str) -> Result<Stage, UnknownStage> {
        let word = word.strip_suffix('%').unwrap_or(word);
        [0, 1, 10, 50, 100].map(Stage).into_iter().find(|stage| stage.to_string() == word).ok_or(UnknownStage)
    }
}

impl fmt::Display for Stage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0 == 0 { f.write_str("shadow") } else { self.0.fmt(f) }
    }
}

// === impl Passage ===

impl Passage {
    /// The word for it in counters, metrics and answers.
    pub fn as_str(&self) -> &'static str {
        match self {
            Passage::Clear => "clear",
            Passage::LetPass(_) => "let_pass",
            Passage::Stopped => "stopped",
        }
    }

    /// The counter of calls that were let pass although this registry lists them.
    pub fn counter_of(registry: RegistryId) -> String {
        format!("let_pass {registry}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stage_heeds_its_share_of_numbers_and_all_of_the_stage_before() {
        let numbers = (0..10_000).map(|line| PhoneNumber::from_u64(12_015_550_000 + line).expect("a number"));
        let mut before = Vec::new();
        for (word, share) in [("shadow", 0), ("1", 100), ("10%", 1_000), ("50", 5_000), ("100", 10_000)] {
            let stage: Stage = word.parse().expect("a stage");
            let heeded: Vec<PhoneNumber> = numbers.clone().filter(|number| stage.heeds(*number)).collect();
            assert!(
                heeded.len().abs_diff(share) <= share / 5 && before.iter().all(|number| stage.heeds(*number)),
                "{word}"
            );
            before = heeded;
        }
        assert_eq!((before.len(), "7".parse::<Stage>()), (10_000, Err(UnknownStage)));
    }
}
