//! What the catalog holds for the audit log: whether one is open, each tenant's policy, and the changes that wait for it.
//!
//! A change and its record are one entry of one Raft log, so neither exists without the other. The records wait here, or in the
//! [`crate::journal`] of a shard, until a router has put them into the archive (`docs/adr/0030`).

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::catalog::Change;
use crate::ids::TenantId;
use crate::shared_map::SharedMap;

/// The feature level from which on there is an audit log.
pub const LEVEL: u32 = 4;
/// Five years with two leap days: 16 CFR 310.5(a).
pub const KEEP_DAYS: u16 = 5 * 365 + 2;
/// Most changes of the catalog that wait for the archive. Beyond them callers' changes are refused.
pub const MAX_WAITING: usize = 20_000;

/// Who makes a change.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Actor {
    /// Their API key or token, by name and id; empty if they showed none, or if the router acts by itself.
    pub key: String,
    /// The router that they called.
    pub router: String,
    /// When, milliseconds since 1970.
    pub at_ms: u64,
}

/// What becomes of a tenant's checks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Recording {
    /// They leave no record.
    Off,
    /// They are answered first. A router that dies takes its last records along, and the log names that gap.
    #[default]
    BestEffort,
    /// They are answered once their records are replicated, or else as UNKNOWN.
    Strict,
}

/// How a tenant's records are made and kept.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Policy {
    /// Whether checks wait for their records.
    pub recording: Recording,
    /// Days that records of checks are kept.
    pub keep_checks: u16,
    /// The same for changes.
    pub keep_changes: u16,
    /// The same for calls.
    pub keep_calls: u16,
    /// Why nothing expires and nobody is erased, while there is a legal hold.
    pub hold: Option<String>,
}

/// The audit log, as far as the catalog knows of it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Audit {
    /// While there is none, nothing is recorded.
    pub log: Option<OpenLog>,
    /// Changes that are not in the archive yet, by the revisions that they made.
    pub waiting: SharedMap<u64, Arc<Waiting>>,
}

/// The log that records go to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OpenLog {
    /// The public key that signs its checkpoints, as a verifier key of a signed note.
    pub key: String,
    /// The revision at which it was opened.
    pub since: u64,
}

/// A change of the catalog that is not in the archive yet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Waiting {
    /// The revision that it made.
    pub revision: u64,
    /// Who made it; none if a voter or a node did.
    pub by: Option<Actor>,
    /// The tenant that it is about; none if it is about the whole cluster.
    pub tenant: Option<TenantId>,
    /// The change.
    pub change: Change,
}

// === impl Recording ===

impl Recording {
    /// All of them.
    pub const ALL: [Recording; 3] = [Recording::Off, Recording::BestEffort, Recording::Strict];

    /// The word for it in requests and answers.
    pub fn as_str(self) -> &'static str {
        match self {
            Recording::Off => "off",
            Recording::BestEffort => "best_effort",
            Recording::Strict => "strict",
        }
    }
}

// === impl Policy ===

impl Default for Policy {
    fn default() -> Self {
        Policy {
            recording: Recording::default(),
            keep_checks: KEEP_DAYS,
            keep_changes: KEEP_DAYS,
            keep_calls: KEEP_DAYS,
            hold: None,
        }
    }
}

impl Policy {
    /// Whether nobody has changed it. Then it is not written, and releases that do not know it read what they did.
    pub fn is_default(&self) -> bool {
        *self == Policy::default()
    }
}

// === impl Audit ===

impl Audit {
    /// Whether there is nothing to write of it.
    pub fn is_empty(&self) -> bool {
        self.log.is_none() && self.waiting.is_empty()
    }
}
