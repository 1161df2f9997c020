//! Undoing an import or a single opt-out (`docs/contributing/adr/0041`). Needs feature level 6.
//!
//! An ended entry never becomes active again, so that backups can be replayed in any order. An undo *restores* an
//! exemption or an opt-out by adding a copy of it. A *replacement* is an import that withdraws the exemptions that its file omits.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::base::ids::{RequestId, TenantId};
use crate::number::PhoneNumber;
use crate::optouts::exemption::Exemption;

/// How many later imports an ended exemption remembers. This bounds the writes that nightly files cause.
pub const MAX_LISTINGS: usize = 8;

/// How the removal of an entry relates to an undo. The state only advances, in the order of the variants.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum UndoState {
    /// An undo may restore the entry.
    Restorable {
        /// The opt-out or import that ended it.
        ended_by: RequestId,
        /// The imports that have contained it since.
        listed_by: BTreeSet<RequestId>,
    },
    /// No undo restores the entry.
    #[default]
    Final,
    /// An undo took back the entry or its removal. The record is only history, and blocks no grant.
    Undone,
}

/// The act to undo.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum UndoTarget {
    OptOut(RequestId),
    OptOutImport(RequestId),
    ExemptionImport(RequestId),
    /// An import of answers about reassigned numbers.
    AnswerImport(RequestId),
}

/// Undoes an act for some numbers of one shard. A retry changes nothing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Undo {
    pub tenant: TenantId,
    pub target: UndoTarget,
    /// At most [`crate::shard::command::MAX_BATCH`] numbers.
    pub numbers: BTreeSet<PhoneNumber>,
    pub reason: String,
    pub author: String,
    /// The time of the undo, in Unix milliseconds.
    pub at_ms: u64,
    pub replacements: Replacements,
}

/// A tenant's recent replacements, including writes that may have been one. Times are Unix milliseconds.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Replacements {
    /// `known` has every replacement that ran at or after this time.
    pub since_ms: u64,
    pub known: Vec<Replacement>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Replacement {
    pub import: RequestId,
    /// The [`source_key`] of the replaced source, or `None` if it could be any.
    pub source: Option<RequestId>,
    pub started_ms: u64,
    /// The latest time at which it may have run.
    pub until_ms: u64,
    /// Whether the shards have received every row of its file.
    pub is_complete: bool,
}

/// Whether an ended exemption is in its source's later files, from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Listing {
    Listed,
    Unknown,
    Omitted,
}

/// The effect of an undo. The API's `UndoResult` documents the fields.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct UndoCounts {
    pub opt_outs_undone: u64,
    pub opt_outs_kept: u64,
    pub still_opted_out: u64,
    pub exemptions_undone: u64,
    #[serde(default, skip_serializing_if = "crate::codec::is_default")]
    pub answers_undone: u64,
    pub exemptions_restored: u64,
    pub exemptions_not_restored: u64,
    pub exemptions_uncertain: u64,
}

/// A fixed-size identifier for the name of an exemption source.
pub fn source_key(source: &str) -> RequestId {
    RequestId(0).namespaced(crate::optouts::exemption::normalize_source(source).as_bytes())
}

/// The ID of the copy that restores an entry. Replicas store the result, so this function must never change.
pub fn restored_id(entry: RequestId) -> RequestId {
    entry.namespaced(b"restored")
}

/// A removal of more opt-outs than this may be large.
pub const MAX_SMALL_REMOVAL: u64 = 100;

/// Whether a removal needs a person's confirmation: it takes over 100 opt-outs, and over 20% of the `active` ones.
pub fn is_large_removal(removed: u64, active: u64) -> bool {
    removed > MAX_SMALL_REMOVAL && removed * 5 > active
}

impl UndoState {
    /// The state of an entry that this opt-out or import has just ended. Without one, the end is final.
    pub fn after(act: Option<RequestId>) -> UndoState {
        act.map_or(UndoState::Final, |ended_by| UndoState::Restorable { ended_by, listed_by: BTreeSet::new() })
    }

    /// The opt-out or import whose undo may restore the entry.
    pub fn restorable_by(&self) -> Option<RequestId> {
        if let UndoState::Restorable { ended_by, .. } = self { Some(*ended_by) } else { None }
    }

    pub fn is_final(&self) -> bool {
        *self == UndoState::Final
    }

    /// Combines the states of two copies of an entry. The order does not matter.
    pub fn merge(&self, other: &UndoState) -> UndoState {
        match (self, other) {
            (Self::Restorable { ended_by, listed_by }, Self::Restorable { ended_by: act, listed_by: more }) => {
                let listed_by = listed_by.union(more).copied().take(MAX_LISTINGS).collect();
                if ended_by == act { Self::Restorable { ended_by: *act, listed_by } } else { Self::Final }
            }
            _ => self.max(other).clone(),
        }
    }
}

impl UndoTarget {
    pub fn id(self) -> RequestId {
        let (Self::OptOut(id) | Self::OptOutImport(id) | Self::ExemptionImport(id) | Self::AnswerImport(id)) = self;
        id
    }
}

impl Replacements {
    /// Whether every replacement of an exemption's source since `ended_ms` contained the exemption.
    pub fn listing(&self, exemption: &Exemption, ended_ms: u64, listed_by: &BTreeSet<RequestId>) -> Listing {
        let source = exemption.source();
        if source.is_empty() {
            return Listing::Listed;
        }
        let source = source_key(&source);
        let listing = |later: &Replacement| {
            if listed_by.contains(&later.import) || exemption.import == Some(later.import) {
                Listing::Listed
            } else if later.is_complete && later.started_ms > ended_ms && listed_by.len() < MAX_LISTINGS {
                Listing::Omitted
            } else {
                Listing::Unknown
            }
        };
        self.known
            .iter()
            .filter(|known| known.until_ms >= ended_ms && known.source.is_none_or(|other| other == source))
            .map(listing)
            .fold(if ended_ms < self.since_ms { Listing::Unknown } else { Listing::Listed }, Listing::max)
    }
}

impl std::ops::AddAssign for UndoCounts {
    fn add_assign(&mut self, other: UndoCounts) {
        self.opt_outs_undone += other.opt_outs_undone;
        self.opt_outs_kept += other.opt_outs_kept;
        self.still_opted_out += other.still_opted_out;
        self.exemptions_undone += other.exemptions_undone;
        self.answers_undone += other.answers_undone;
        self.exemptions_restored += other.exemptions_restored;
        self.exemptions_not_restored += other.exemptions_not_restored;
        self.exemptions_uncertain += other.exemptions_uncertain;
    }
}
