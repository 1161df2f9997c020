//! A shard's journal: the replicated queue of audit records that are not archived yet.
//!
//! It contains routers' batches of check records, and each command's changes to opt-outs and exemptions. The archiver
//! reads from the front and trims the entries that it has archived.

use serde::{Deserialize, Serialize};

use crate::base::ids::{Position, RegistryId, RequestId, TenantId};
use crate::catalog::audit::Actor;
use crate::number::PhoneNumber;
use crate::optouts::exemption::Exemption;
use crate::optouts::suppression::{Origin, Removal, Scope};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum JournalEntry {
    /// A router's encoded audit records, which are opaque to nodes.
    Batch(#[serde(with = "serde_bytes")] Vec<u8>),
    /// The changes made by one command.
    Changes {
        /// The command's author.
        #[serde(rename = "by")]
        actor: Actor,
        /// The changes, in order.
        changes: Vec<EventGroup>,
    },
}

/// One event that applies to one or more opt-outs or exemptions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EventGroup {
    /// The tenant that owns the entries.
    pub tenant: TenantId,
    /// The change to each entry.
    pub event: JournalEvent,
    /// The number and ID of each entry.
    pub entries: Vec<(PhoneNumber, Option<RequestId>)>,
}

/// A change to an opt-out or an exemption.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum JournalEvent {
    /// An opt-out was added.
    Suppressed {
        /// The opt-out's registry.
        registry: RegistryId,
        /// The calls that the opt-out applies to.
        scope: Scope,
        /// Who requested the opt-out.
        origin: Origin,
        /// The opt-out's own creation time, in Unix milliseconds. It can be far in the past for one imported from an
        /// export.
        added_ms: u64,
        /// The time of the consumer's request, if it was earlier than `added_ms`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        requested_ms: Option<u64>,
        /// The expiration time, in Unix milliseconds.
        expires_ms: Option<u64>,
        /// Who entered the opt-out. The consumer's personal details are kept out of the audit log.
        added_by: String,
        /// The fields that 16 CFR 310.5 requires and the entry lacks. Set from feature level 5.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        missing: Option<Vec<String>>,
        /// For an undated request, when its source last showed that there was none. Set from feature level 7.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        previous_import_ms: Option<u64>,
    },
    /// An opt-out was removed.
    #[serde(rename = "Released")]
    Unsuppressed(Removal),
    /// An opt-out was confirmed to be still valid.
    Verified,
    /// An exemption was granted. Its ID is in [`EventGroup::entries`], and only the details below are recorded.
    Granted {
        /// The exemption, without its ID and without free text in its details.
        exemption: Exemption,
        /// Who granted it.
        granted_by: String,
        /// SHA-256 of its proof, hexadecimal; may be empty.
        proof_sha256: String,
        /// The fields that 16 CFR 310.5 requires and the entry lacks. Set from feature level 5.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        missing: Option<Vec<String>>,
    },
    /// An exemption is no longer active.
    #[serde(rename = "Ended")]
    ExemptionEnded(Removal),
    /// The personal details were erased.
    Erased,
    /// A refusal of consent was recorded. This and the next variant need feature level 6.
    Refused {
        date: jiff::civil::Date,
        brand: String,
        #[serde(default)]
        is_do_not_call: bool,
        recorded_by: String,
        /// When a written consent with a later date was first recorded, in Unix milliseconds.
        renewed_ms: Option<u64>,
    },
    /// The import of a refusal was undone.
    RefusalUndone(Removal),
    /// An answer about a reassigned number was recorded or undone.
    Answer { answer: crate::optouts::reassigned::ReassignedAnswer, source: String, author: String },
}

/// The oldest entries of a journal.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct JournalPage {
    /// The entries, each with the Raft log position of the command that created it.
    pub entries: Vec<(Position, JournalEntry)>,
    /// Whether more entries follow.
    pub more: bool,
}
