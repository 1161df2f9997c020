//! A shard's journal: records that are replicated, and wait for the archive of the audit log.
//!
//! It holds the batches that routers have made of their checks, and what each command changed of opt-outs and exemptions. Whoever
//! archives reads it from its beginning, and trims it.

use serde::{Deserialize, Serialize};

use crate::audit::Actor;
use crate::exemption::Exemption;
use crate::ids::{Position, RegistryId, RequestId, TenantId};
use crate::number::PhoneNumber;
use crate::suppression::{Origin, Removal, Scope};

/// One entry of a journal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum JournalEntry {
    /// Records of a router. Nodes do not look into them.
    Batch(#[serde(with = "serde_bytes")] Vec<u8>),
    /// What one command has changed.
    Changes {
        /// Who gave it.
        by: Actor,
        /// In their order.
        changes: Vec<Changes>,
    },
}

/// The same change of one or several entries.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Changes {
    /// Whose entries.
    pub tenant: TenantId,
    /// What became of them.
    pub event: Event,
    /// Their numbers and ids.
    pub entries: Vec<(PhoneNumber, Option<RequestId>)>,
}

/// What became of an opt-out or an exemption.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Event {
    /// An opt-out stands.
    Suppressed {
        /// In which live registry.
        registry: RegistryId,
        /// For which calls.
        scope: Scope,
        /// Who asked for it.
        origin: Origin,
        /// When it says that it was added, milliseconds since 1970: long ago, if it came from an export.
        added_ms: u64,
        /// When the person asked, if that was earlier.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        requested_ms: Option<u64>,
        /// When it ends, milliseconds since 1970.
        expires_ms: Option<u64>,
        /// Who entered it. What else was said of the person stays out of the audit log.
        added_by: String,
        /// The fields that 16 CFR 310.5 requires and the entry lacks. Known from feature level 5.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        missing: Option<Vec<String>>,
    },
    /// An opt-out was removed.
    Released(Removal),
    /// Somebody made sure that an opt-out still holds.
    Verified,
    /// An exemption stands. Its id is with its number, and of its details there are only these.
    Granted {
        /// The exemption, without id and details.
        exemption: Exemption,
        /// Who granted it.
        granted_by: String,
        /// SHA-256 of its proof, hexadecimal; may be empty.
        proof_sha256: String,
        /// The fields that 16 CFR 310.5 requires and the entry lacks. Known from feature level 5.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        missing: Option<Vec<String>>,
    },
    /// An exemption has ended.
    Ended(Removal),
    /// What was said of the person was erased.
    Erased,
}

/// The beginning of a journal.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct JournalPage {
    /// Entries, each with the place in the shard's log of the command that made it.
    pub entries: Vec<(Position, JournalEntry)>,
    /// Whether there are more.
    pub more: bool,
}
