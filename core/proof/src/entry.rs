//! The entries of the log, each a line of JSON. They hold no number and nothing else of a person, so the log can be kept for good and
//! shown to anybody.

use std::fmt;
use std::str::FromStr;

use jiff::Timestamp;
use jiff::civil::Date;
use serde::{Deserialize, Serialize};

use crate::merkle::Hash;
use crate::text;

/// One entry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// When it was added.
    pub at: Timestamp,
    /// What it says.
    #[serde(flatten)]
    pub says: Statement,
}

/// What an entry says.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum Statement {
    /// A cluster records into this log from here on.
    Opened {
        /// Its id.
        cluster: String,
    },
    /// There is a block of records.
    Block(BlockEntry),
    /// Records are missing.
    Gap(Gap),
    /// A router that was silent has brought all that it had: there is no gap.
    Resumed {
        /// Which run of it.
        run: String,
    },
    /// Records of a block are made unreadable.
    Erased {
        /// The index of its entry.
        block: u64,
        /// How many of its records are erased, earlier erasures included.
        records: u64,
        /// Whose key has asked for it.
        by: String,
    },
    /// The blocks of a day that are in the log by now are deleted, because their time is over.
    Expired(Shelf),
    /// Something that a later release says.
    #[serde(other)]
    Other,
}

/// Blocks that lie together, and expire together.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Shelf {
    /// The tenant's name, or [`CLUSTER`].
    pub tenant: String,
    /// The day of their records, UTC.
    pub day: Date,
    /// What their records are of.
    pub kind: Kind,
}

/// In place of a tenant, for what is about the whole cluster. No tenant can have this name.
pub const CLUSTER: &str = "_cluster";

/// What records are of.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    /// Numbers that were asked about, and the answers.
    Checks,
    /// What was changed, and who has read the log.
    Changes,
    /// Calls that were made.
    Calls,
}

/// What the log says of a block.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BlockEntry {
    /// Where it lies.
    #[serde(flatten)]
    pub shelf: Shelf,
    /// Its records.
    pub records: u64,
    /// The root of the tree over them.
    #[serde(with = "text")]
    pub root: Hash,
    /// SHA-256 of its file: by this it is verified without its key.
    #[serde(with = "text")]
    pub sha256: Hash,
}

/// Records of a router that are not in the log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Gap {
    /// Why.
    pub cause: Cause,
    /// The router.
    pub router: String,
    /// Names its time from one start to the next. The records of a run are counted from 0.
    pub run: String,
    /// When the first of them can have been made.
    pub from: Timestamp,
    /// When the last of them can have been made, if that is known.
    pub until: Option<Timestamp>,
    /// How many records of the run came before them.
    pub after: u64,
    /// How many they are, if that is known.
    pub records: Option<u64>,
}

/// Values of [`Gap::run`] for gaps of the whole cluster, which have no router. Their cause is [`Cause::Lost`].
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
pub enum Cause {
    /// The router has fallen silent without saying that it ends. It may have answered checks until then.
    Silent,
    /// The router had no room left for records that the nodes did not take.
    Dropped,
    /// They were replicated, and their shard was recovered without them.
    Lost,
}

/// Text that names no kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("must be checks, changes or calls")]
pub struct UnknownKind;

// === impl Entry ===

impl Entry {
    /// As the log holds it.
    pub fn encode(&self) -> String {
        serde_json::to_string(self).expect("texts and numbers are JSON")
    }

    /// Reads what the log holds.
    pub fn decode(bytes: &[u8]) -> Option<Entry> {
        serde_json::from_slice(bytes).ok()
    }
}

// === impl Kind ===

impl Kind {
    /// All of them.
    pub const ALL: [Kind; 3] = [Kind::Checks, Kind::Changes, Kind::Calls];

    /// The word for it.
    pub fn as_str(self) -> &'static str {
        match self {
            Kind::Checks => "checks",
            Kind::Changes => "changes",
            Kind::Calls => "calls",
        }
    }
}

impl FromStr for Kind {
    type Err = UnknownKind;

    fn from_str(word: &str) -> Result<Kind, UnknownKind> {
        Kind::ALL.into_iter().find(|kind| kind.as_str() == word).ok_or(UnknownKind)
    }
}

// === impl Gap ===

impl Cause {
    /// The word for it.
    pub fn as_str(self) -> &'static str {
        match self {
            Cause::Silent => "silent",
            Cause::Dropped => "dropped",
            Cause::Lost => "lost",
        }
    }
}

impl fmt::Display for Gap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Gap { router, from, after, .. } = self;
        let (records, until) = (self.records.unwrap_or_default(), self.until.unwrap_or(*from));
        match self.cause {
            Cause::Silent => write!(
                f,
                "router {router} stopped reporting: its {after} records up to {from} are in the log, and any \
                 later ones are missing"
            ),
            Cause::Dropped => write!(
                f,
                "router {router} dropped {records} records from {from} to {until} because its buffer was full"
            ),
            Cause::Lost if self.run == whole_cluster::TAKE_OVER => write!(
                f,
                "a new cluster took over the archive: records from {from} to {until} that the previous cluster had not \
                 archived are missing"
            ),
            Cause::Lost if self.run == whole_cluster::OLDER_COPY => write!(
                f,
                "the archive was replaced by an older copy, and a new log with a new key continues it: records from \
                 {from} to {until} are missing"
            ),
            Cause::Lost if self.run == whole_cluster::NEW_ARCHIVE => {
                write!(
                    f,
                    "records before {until} are in an earlier log of {after} entries, which is not in this archive"
                )
            }
            Cause::Lost => {
                write!(f, "{records} records of router {router} from {from} to {until} were lost with a shard")
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entry_is_one_flat_object_and_one_of_a_later_release_is_passed_over() {
        let shelf = Shelf { tenant: "acme".into(), day: jiff::civil::date(2026, 12, 21), kind: Kind::Checks };
        let entry = Entry { at: Timestamp::UNIX_EPOCH, says: Statement::Expired(shelf) };
        let line =
            r#"{"at":"1970-01-01T00:00:00Z","type":"expired","tenant":"acme","day":"2026-12-21","kind":"checks"}"#;
        assert_eq!((entry.encode().as_str(), Entry::decode(line.as_bytes())), (line, Some(entry)));
        let later = Entry::decode(line.replace("expired", "timestamped").as_bytes());
        assert_eq!(later.map(|entry| entry.says), Some(Statement::Other));
    }
}
