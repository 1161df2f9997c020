//! The catalog state of syncs. A sync fetches a registry's list from its source, on one router at a time.

use std::collections::VecDeque;

use jiff::civil::Date;
use serde::{Deserialize, Serialize};

use crate::base::ids::VersionId;

/// The number of syncs and imports kept in a registry's history.
pub const MAX_HISTORY: usize = 60;

/// A registry's sync status and history.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SyncState {
    /// The lease of the router that is running a sync. It may have expired.
    #[serde(rename = "claim")]
    pub lease: Option<SyncLease>,
    /// When the next sync is due, in Unix milliseconds.
    pub next_ms: Option<u64>,
    /// The results of recent syncs and imports, oldest first.
    pub history: VecDeque<SyncRecord>,
    /// The catalog revisions of the newest `history` records, which are their positions among the catalog's events.
    #[serde(default, skip_serializing_if = "VecDeque::is_empty")]
    pub revisions: VecDeque<u64>,
    /// The last expiry notice for the registry's list. Stored from feature level 5.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expiry: Option<ExpiryNotice>,
}

/// A notice that a list expires soon or has expired, which subscribers receive as an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExpiryNotice {
    /// The active version.
    pub version: VersionId,
    /// The number of days after `today` for which the list is still current. Negative if it has expired.
    pub days_left: i64,
    /// The day of the notice.
    pub today: Date,
    /// The time of the notice, in Unix milliseconds.
    pub at_ms: u64,
    /// The catalog revision that recorded the notice, which is its position among the catalog's events.
    pub revision: u64,
}

impl ExpiryNotice {
    /// Returns whether `earlier` was for the same version on the same day.
    pub fn is_duplicate_of(&self, earlier: Option<&ExpiryNotice>) -> bool {
        earlier.is_some_and(|earlier| (earlier.version, earlier.today) == (self.version, self.today))
    }
}

/// A router's exclusive lease to sync a registry. It expires unless it is renewed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SyncLease {
    /// The ID of the sync.
    pub sync: u128,
    /// The router's address, for display.
    pub router: String,
    /// When the sync started, in Unix milliseconds.
    #[serde(rename = "since_ms")]
    pub started_ms: u64,
    /// When another router may take over, in Unix milliseconds.
    #[serde(rename = "until_ms")]
    pub expires_ms: u64,
}

/// The result of one sync or import.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SyncRecord {
    /// The ID of the sync or import.
    pub sync: u128,
    /// How the run was started.
    pub trigger: SyncTrigger,
    /// The start time, in Unix milliseconds.
    pub started_ms: u64,
    /// The completion time, in Unix milliseconds.
    pub completed_ms: u64,
    /// How the run finished.
    pub outcome: SyncOutcome,
    /// The version that was activated, if any.
    pub version: Option<VersionId>,
    /// The count of numbers added.
    pub added: u64,
    /// The count of numbers removed.
    pub removed: u64,
    /// The count of numbers in both the old and the new version.
    pub unchanged: u64,
    /// The error message, or the reason why the sync was skipped.
    pub message: String,
}

/// How a sync was started.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SyncTrigger {
    /// By the registry's schedule.
    Schedule,
    /// By a client's request.
    Request,
    /// By a client importing files.
    Import,
}

/// How a sync finished.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SyncOutcome {
    /// The fetched list is active.
    Done,
    /// There was nothing new.
    Skipped,
    /// The sync failed, and the previous version stays active.
    Failed,
    /// The list was imported but failed a safety check, so it is inactive until an operator forces it.
    Held,
}

// === impl SyncState ===

impl SyncState {
    /// Appends a result to the history, unless that sync is already recorded.
    pub fn record(&mut self, record: SyncRecord) {
        if self.history.iter().any(|existing| existing.sync == record.sync) {
            return;
        }
        if self.history.len() >= MAX_HISTORY {
            self.history.pop_front();
        }
        self.history.push_back(record);
    }

    /// Returns the lease, if it has not expired at `now_ms`.
    pub fn lease_at(&self, now_ms: u64) -> Option<&SyncLease> {
        self.lease.as_ref().filter(|lease| now_ms < lease.expires_ms)
    }

    /// Returns the most recent result.
    pub fn last(&self) -> Option<&SyncRecord> {
        self.history.back()
    }

    /// Returns whether the latest result is a failed sync. Failed imports are ignored, because their client received
    /// the error and they changed nothing.
    pub fn is_failing(&self) -> bool {
        let is_relevant =
            |record: &&SyncRecord| record.trigger != SyncTrigger::Import || record.outcome != SyncOutcome::Failed;
        self.history.iter().rfind(is_relevant).is_some_and(|last| last.outcome == SyncOutcome::Failed)
    }
}

// === impl SyncTrigger, SyncOutcome ===

impl SyncTrigger {
    /// Returns the name used in the API.
    pub fn as_str(self) -> &'static str {
        match self {
            SyncTrigger::Schedule => "schedule",
            SyncTrigger::Request => "request",
            SyncTrigger::Import => "import",
        }
    }
}

impl SyncOutcome {
    /// Returns the name used in the API.
    pub fn as_str(self) -> &'static str {
        match self {
            SyncOutcome::Done => "done",
            SyncOutcome::Skipped => "skipped",
            SyncOutcome::Failed => "failed",
            SyncOutcome::Held => "held",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_failing(history: &[(SyncTrigger, SyncOutcome)]) -> bool {
        let record = |&(trigger, outcome)| SyncRecord {
            sync: 0,
            trigger,
            started_ms: 0,
            completed_ms: 0,
            outcome,
            version: None,
            added: 0,
            removed: 0,
            unchanged: 0,
            message: String::new(),
        };
        SyncState { history: history.iter().map(record).collect(), ..SyncState::default() }.is_failing()
    }

    #[test]
    fn failed_import_neither_causes_nor_hides_failing_state() {
        let (imported, failed_import) =
            ((SyncTrigger::Import, SyncOutcome::Done), (SyncTrigger::Import, SyncOutcome::Failed));
        let failed_sync = (SyncTrigger::Schedule, SyncOutcome::Failed);
        assert!(!is_failing(&[imported, failed_import]) && !is_failing(&[failed_import]));
        assert!(is_failing(&[failed_sync, failed_import]));
        assert!(!is_failing(&[failed_sync, imported]));
    }
}
