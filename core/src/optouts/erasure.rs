//! The result of erasing a person's data. Names, notes and other free text are deleted, but the record of which entries
//! ended, and when, remains.

use serde::{Deserialize, Serialize};

/// The lowest cluster feature level that supports erasure.
pub const ERASURE_LEVEL: u32 = 3;

/// The effect of an erasure on a tenant's entries for one number.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ErasureCounts {
    /// Active opt-outs whose names, notes or other text were erased.
    pub opt_outs: u64,
    /// Removed opt-outs whose text was erased.
    pub removed_opt_outs: u64,
    /// Revoked or expired exemptions whose proofs and text were erased.
    pub ended_exemptions: u64,
    /// Opt-outs that remain active, whether or not they had text.
    #[serde(rename = "standing_opt_outs")]
    pub active_opt_outs: u64,
    /// Exemptions that remain active. They keep their proofs.
    #[serde(rename = "standing_exemptions")]
    pub active_exemptions: u64,
    /// Inactive opt-outs and exemptions, whose timestamps remain.
    #[serde(rename = "past")]
    pub inactive_entries: u64,
}
