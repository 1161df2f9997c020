//! Syncs: lists fetched from where they come from, by one router at a time.

use std::collections::VecDeque;

use jiff::civil::Date;
use serde::{Deserialize, Serialize};

use crate::ids::VersionId;

/// Syncs and loads that are remembered of a registry.
pub const MAX_HISTORY: usize = 60;

/// Where a registry stands with its syncs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SyncState {
    /// Who syncs it now.
    pub claim: Option<Claim>,
    /// When it is due next, milliseconds since 1970.
    pub next_ms: Option<u64>,
    /// What came of the last ones, oldest first.
    pub history: VecDeque<SyncRecord>,
    /// The revisions that the newest of these have made: their places among the events of the catalog.
    #[serde(default, skip_serializing_if = "VecDeque::is_empty")]
    pub revisions: VecDeque<u64>,
    /// The last notice that its list expires. Kept from feature level 5.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expiry: Option<ExpiryNotice>,
}

/// A notice that a list expires soon or has expired, which subscribers receive as an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExpiryNotice {
    /// The active version.
    pub version: VersionId,
    /// The days after `today` on which the list still answers checks; negative if it has expired.
    pub days_left: i64,
    /// The day of the notice.
    pub today: Date,
    /// Its time, in milliseconds since 1970.
    pub at_ms: u64,
    /// The catalog revision that it made: its position among the catalog's events.
    pub revision: u64,
}

impl ExpiryNotice {
    /// Whether this adds nothing to an earlier notice.
    pub fn repeats(&self, earlier: Option<&ExpiryNotice>) -> bool {
        earlier.is_some_and(|earlier| (earlier.version, earlier.today) == (self.version, self.today))
    }
}

/// The right of one router to sync a registry, until it ends or is renewed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Claim {
    /// Names this sync.
    pub sync: u128,
    /// Where the router listens, for people.
    pub router: String,
    /// When it began, milliseconds since 1970.
    pub since_ms: u64,
    /// When another router may take over, milliseconds since 1970.
    pub until_ms: u64,
}

/// What came of one sync or load.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SyncRecord {
    /// Names the sync, or the load.
    pub sync: u128,
    /// How it was started.
    pub trigger: Trigger,
    /// When, milliseconds since 1970.
    pub started_ms: u64,
    /// When it ended, milliseconds since 1970.
    pub completed_ms: u64,
    /// How it ended.
    pub outcome: Outcome,
    /// The version that it made active, if it did.
    pub version: Option<VersionId>,
    /// Numbers that came in.
    pub added: u64,
    /// Numbers that went.
    pub removed: u64,
    /// Numbers that were in both.
    pub unchanged: u64,
    /// What went wrong, or why there was nothing to do.
    pub message: String,
}

/// How a sync was started.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Trigger {
    /// By its schedule.
    Schedule,
    /// By somebody's request.
    Request,
    /// Somebody loaded files.
    Import,
}

/// How a sync ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    /// What was fetched is active.
    Done,
    /// There was nothing new.
    Skipped,
    /// It failed; the version before stays.
    Failed,
    /// What was fetched is complete, and waits for somebody to force it past the guard.
    Held,
}

// === impl SyncState ===

impl SyncState {
    /// Remembers what came of a sync; one that is known stays as it is.
    pub fn remember(&mut self, record: SyncRecord) {
        if self.history.iter().any(|known| known.sync == record.sync) {
            return;
        }
        if self.history.len() >= MAX_HISTORY {
            self.history.pop_front();
        }
        self.history.push_back(record);
    }

    /// Who syncs it at this time.
    pub fn claim_at(&self, now_ms: u64) -> Option<&Claim> {
        self.claim.as_ref().filter(|claim| now_ms < claim.until_ms)
    }

    /// What came of the last one.
    pub fn last(&self) -> Option<&SyncRecord> {
        self.history.back()
    }

    /// Whether the last word is a sync that failed. An import that failed has none: whoever began it was told, and it changed nothing.
    pub fn is_failing(&self) -> bool {
        let counts = |record: &&SyncRecord| record.trigger != Trigger::Import || record.outcome != Outcome::Failed;
        self.history.iter().rfind(counts).is_some_and(|last| last.outcome == Outcome::Failed)
    }
}

// === impl Trigger, Outcome ===

impl Trigger {
    /// The word for it in answers.
    pub fn as_str(self) -> &'static str {
        match self {
            Trigger::Schedule => "schedule",
            Trigger::Request => "request",
            Trigger::Import => "import",
        }
    }
}

impl Outcome {
    /// The word for it in answers.
    pub fn as_str(self) -> &'static str {
        match self {
            Outcome::Done => "done",
            Outcome::Skipped => "skipped",
            Outcome::Failed => "failed",
            Outcome::Held => "held",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_failing(history: &[(Trigger, Outcome)]) -> bool {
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
    fn a_broken_off_import_neither_makes_a_registry_fail_nor_hides_that_its_syncs_do() {
        let (loaded, broken_off) = ((Trigger::Import, Outcome::Done), (Trigger::Import, Outcome::Failed));
        let failed = (Trigger::Schedule, Outcome::Failed);
        assert!(!is_failing(&[loaded, broken_off]) && !is_failing(&[broken_off]));
        assert!(is_failing(&[failed, broken_off]));
        assert!(!is_failing(&[failed, loaded]));
    }
}
