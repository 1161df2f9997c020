//! Audit log entries, each one line of JSON. They contain no phone numbers or other personal data, so the log can be
//! kept permanently and shared with anyone.

use std::fmt;
use std::str::FromStr;

use jiff::Timestamp;
use jiff::civil::Date;
use serde::{Deserialize, Serialize};

use crate::merkle::Hash;
use crate::text;

/// One entry of the audit log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// When the entry was appended.
    pub at: Timestamp,
    /// The event that the entry records.
    #[serde(flatten)]
    pub event: LogEvent,
}

/// The event that a log entry records.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum LogEvent {
    /// A cluster started writing to this log.
    Opened { cluster: String },
    /// A block of records was archived.
    Block(BlockEntry),
    /// Records are missing.
    Gap(Gap),
    /// A router that had stopped reporting has delivered all its records, so the gap reported for it is closed.
    Resumed {
        /// The router's run ID, as in [`Gap::run`].
        run: String,
    },
    /// Some records of a block were erased.
    Erased {
        /// The log index of the block's entry.
        block: u64,
        /// The number of erased records in the block, including earlier erasures.
        records: u64,
        /// The API key that requested the erasure.
        by: String,
    },
    /// The partition's blocks logged so far were deleted at the end of their retention period.
    Expired(Partition),
    /// An entry type introduced by a later release.
    #[serde(other)]
    Other,
}

/// The blocks of one tenant, day and record kind, which are stored together and expire together.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Partition {
    /// The tenant's name, or [`CLUSTER`].
    pub tenant: String,
    /// The UTC date of the records.
    pub day: Date,
    pub kind: RecordKind,
}

/// The pseudo-tenant for cluster-wide records. It is not a valid tenant name.
pub const CLUSTER: &str = "_cluster";

/// The category of an audit record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RecordKind {
    /// Checked phone numbers and their results.
    Checks,
    /// Changes, and reads of the audit log itself.
    Changes,
    /// Calls that were made.
    Calls,
}

/// The log entry for an archived block.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BlockEntry {
    /// The partition that contains the block.
    #[serde(flatten)]
    pub partition: Partition,
    pub records: u64,
    /// The Merkle root of the records.
    #[serde(with = "text")]
    pub root: Hash,
    /// The SHA-256 of the block file, so that the file can be verified without its key.
    #[serde(with = "text")]
    pub sha256: Hash,
}

/// A range of a router's records that is missing from the log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Gap {
    /// Why the records are missing.
    pub cause: GapCause,
    /// The router that produced the records.
    pub router: String,
    /// Identifies one lifetime of the router process. The records of a run are numbered from 0.
    pub run: String,
    /// The earliest possible time of a missing record.
    pub from: Timestamp,
    /// The latest possible time of a missing record, if known.
    pub until: Option<Timestamp>,
    /// The number of records in the run before the gap.
    #[serde(rename = "after")]
    pub records_before: u64,
    /// The number of missing records, if known.
    pub records: Option<u64>,
}

/// Values of [`Gap::run`] for cluster-wide gaps, which have no router. Their cause is [`GapCause::Lost`].
pub mod whole_cluster {
    /// Another cluster took the archive over.
    pub const TAKE_OVER: &str = "take_over";
    /// The archive was replaced by an older copy, and continues under a new key.
    pub const OLDER_COPY: &str = "older_copy";
    /// The log was closed, and a new one was opened in an empty archive.
    pub const NEW_ARCHIVE: &str = "new_archive";
}

/// Why records are missing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum GapCause {
    /// The router stopped reporting without a clean shutdown. It may have served more checks before it stopped.
    Silent,
    /// The router's buffer overflowed while the nodes were not accepting records.
    Dropped,
    /// The records were replicated, but their shard was recovered without them.
    Lost,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("must be checks, changes or calls")]
pub struct ParseRecordKindError;

// === impl Entry ===

impl Entry {
    /// Serializes the entry as it is stored in the log.
    pub fn encode(&self) -> String {
        serde_json::to_string(self).expect("strings and numbers always serialize")
    }

    /// Parses a stored entry. Returns `None` if it is malformed.
    pub fn decode(bytes: &[u8]) -> Option<Entry> {
        serde_json::from_slice(bytes).ok()
    }
}

// === impl RecordKind ===

impl RecordKind {
    pub const ALL: [RecordKind; 3] = [RecordKind::Checks, RecordKind::Changes, RecordKind::Calls];

    /// Returns the serialized name.
    pub fn as_str(self) -> &'static str {
        match self {
            RecordKind::Checks => "checks",
            RecordKind::Changes => "changes",
            RecordKind::Calls => "calls",
        }
    }
}

impl FromStr for RecordKind {
    type Err = ParseRecordKindError;

    fn from_str(name: &str) -> Result<RecordKind, ParseRecordKindError> {
        RecordKind::ALL.into_iter().find(|kind| kind.as_str() == name).ok_or(ParseRecordKindError)
    }
}

// === impl GapCause, Gap ===

impl GapCause {
    /// Returns the serialized name.
    pub fn as_str(self) -> &'static str {
        match self {
            GapCause::Silent => "silent",
            GapCause::Dropped => "dropped",
            GapCause::Lost => "lost",
        }
    }
}

impl fmt::Display for Gap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Gap { router, from, records_before, .. } = self;
        let (records, until) = (self.records.unwrap_or_default(), self.until.unwrap_or(*from));
        match self.cause {
            GapCause::Silent => write!(
                f,
                "router {router} stopped reporting at {from}: any later records of the same process are missing (records \
                 after a restart are not affected)"
            ),
            GapCause::Dropped => write!(
                f,
                "router {router} dropped {records} records from {from} to {until} because its buffer was full"
            ),
            GapCause::Lost if self.run == whole_cluster::TAKE_OVER => write!(
                f,
                "a new cluster took over the archive: records from {from} to {until} that the previous cluster had not \
                 archived are missing"
            ),
            GapCause::Lost if self.run == whole_cluster::OLDER_COPY => write!(
                f,
                "the archive was replaced by an older copy, and a new log with a new key continues it: records from \
                 {from} to {until} are missing"
            ),
            GapCause::Lost if self.run == whole_cluster::NEW_ARCHIVE => {
                write!(
                    f,
                    "records before {until} are in an earlier log of {records_before} entries, which is not in this archive"
                )
            }
            GapCause::Lost => {
                write!(f, "{records} records of router {router} from {from} to {until} were lost with a shard")
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entry_is_flat_json_and_unknown_type_decodes_as_other() {
        let partition =
            Partition { tenant: "acme".into(), day: jiff::civil::date(2026, 12, 21), kind: RecordKind::Checks };
        let entry = Entry { at: Timestamp::UNIX_EPOCH, event: LogEvent::Expired(partition) };
        let line =
            r#"{"at":"1970-01-01T00:00:00Z","type":"expired","tenant":"acme","day":"2026-12-21","kind":"checks"}"#;
        assert_eq!((entry.encode().as_str(), Entry::decode(line.as_bytes())), (line, Some(entry)));
        let unknown = Entry::decode(line.replace("expired", "timestamped").as_bytes());
        assert_eq!(unknown.map(|entry| entry.event), Some(LogEvent::Other));
    }
}
