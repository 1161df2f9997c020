//! What a shard answers to a command.

use dnc_diagnostic::{Diagnose, Reason, reason};
use jiff::civil::Date;
use serde::{Deserialize, Serialize};

use crate::block::BlockId;
use crate::erasure::Erased;
use crate::ids::{RequestId, VersionId};

/// What a shard answers to a command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ShardReply {
    /// Nothing more to say.
    Done,
    /// The suppression stands.
    Suppressed {
        /// Its id: that of an earlier request, if this one repeats it.
        id: RequestId,
        /// How many exemptions of the number it ended.
        #[serde(default)]
        exemptions_ended: u64,
    },
    /// These suppressions stand.
    SuppressedMany {
        /// How many of them were new.
        added: u64,
        /// Those that ended exemptions of their number, and how many.
        #[serde(default)]
        exemptions_ended: Vec<(RequestId, u64)>,
    },
    /// How many entries a release removed.
    Released {
        /// Entries removed.
        removed: u64,
    },
    /// How many entries were verified.
    Verified {
        /// Entries verified.
        entries: u64,
    },
    /// The exemption stands.
    Granted {
        /// Its id.
        id: RequestId,
    },
    /// How many exemptions were ended.
    Revoked {
        /// Exemptions ended.
        removed: u64,
    },
    /// What became of each of several exemptions, in their order: the one that stands for it, or why there is none.
    GrantedMany(Vec<Result<RequestId, ShardRefusal>>),
    /// How many entries a sweep ended.
    Swept {
        /// Entries ended.
        ended: u64,
        /// Whether more are due.
        more: bool,
    },
    /// How far a prune has come.
    Pruned {
        /// Blocks deleted.
        deleted: u64,
        /// The block to go on from; none at the end.
        next: Option<BlockId>,
        /// Versions of which blocks are still stored, among those looked at.
        holding: Vec<VersionId>,
    },
    /// What a run changed against the parent version.
    Staged(Changed),
    /// The version is complete and resident here.
    Sealed(Seal),
    /// The entries are there.
    Restored {
        /// How many of them were not there before.
        new: u64,
    },
    /// Not done; nothing changed.
    Refused(ShardRefusal),
    /// What each edit changed against the parent version, in their order.
    Amended(Vec<Changed>),
    /// The request is about what was said.
    Claimed {
        /// Whether nobody had said so before.
        first: bool,
    },
    /// What was erased, and what is left.
    Erased(Erased),
}

/// Numbers that changed against the parent version.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Changed {
    /// In this version, not in the parent.
    pub added: u64,
    /// In the parent, not in this version.
    pub dropped: u64,
    /// In both.
    pub unchanged: u64,
}

/// What a sealed version holds in one shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Seal {
    /// Wrapping sum of its blocks' checksums.
    pub checksum: u64,
    /// Numbers in it.
    pub numbers: u64,
}

/// Why a shard refused a command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum ShardRefusal {
    /// A run for a version that is complete.
    #[error("this version is sealed and accepts no more data")]
    Sealed,
    /// A version that was dropped.
    #[error("this version was discarded")]
    Dropped,
    /// A run with blocks out of order, out of range, or of another shard.
    #[error("a run's blocks must be in order, within its range and in this shard")]
    BadRun,
    /// A number whose block is of another shard.
    #[error("this number belongs to another shard")]
    WrongShard,
    /// A request id that named another request: recognising it as that one would leave this one undone.
    #[error("this request ID was already used for a different request; use a new ID for each request")]
    RequestReused,
    /// A number with too many entries.
    #[error("a number can have at most {0} entries in a registry")]
    TooManyEntries(u32),
    /// A command with more entries than it may have, or with none.
    #[error("a command must add 1 to {0} entries")]
    BadBatch(u32),
    /// A version that another one in the making needs, or that is complete, cannot be dropped.
    #[error("the version is still needed and cannot be dropped")]
    Kept,
    /// A request that was carried out once, and of which an entry was removed since: it does not stand any more.
    #[error(
        "this request was already applied, and its entry has since been removed; to add the number again, use a \
         new request ID"
    )]
    Ended,
    /// A text, the metadata, counters or a list of versions that are longer than they may be.
    #[error("a text field, the metadata, the counters or the version list is too long")]
    TooLarge,
    /// What people said of an entry is no message that a shard can read.
    #[error("the details of an entry are malformed")]
    BadDetails,
    /// A version that this shard was told to be made from others.
    #[error("this shard started the version from different parent versions")]
    OtherAncestry,
    /// A version that is made from one that is not complete here.
    #[error("the parent version is incomplete on this shard")]
    NoParent,
    /// An exemption that rests on what a person's request has ended.
    #[error(
        "the consumer opted out, which ended earlier exemptions: the purchase, inquiry or consent must be dated \
         after {0}, which covers every time zone. If it did follow the opt-out, or the opt-out was a mistake, \
         force this exemption individually"
    )]
    OptedOut(Date),
    /// An exemption that rests on no later day than that on which others of the number were revoked.
    #[error(
        "this number's exemptions were revoked: the purchase, inquiry or consent must be dated after {0}, which \
         covers every time zone. If it did follow the revocation, or the revocation was a mistake, force this \
         exemption individually"
    )]
    Revoked(Date),
    /// An exemption of several that says less than the one that stands.
    #[error("not applied: a newer exemption, dated {0}, already exists for this source and basis")]
    Later(Date),
    /// Nobody archives what waits here.
    #[error("the audit journal is full: its records are waiting to be archived; see `dnc audit status`")]
    JournalFull,
    /// A value of a cell that was made from an earlier one.
    #[error("another router changed the value concurrently")]
    Overtaken,
    /// An exemption that an earlier file of its source withdrew.
    #[error(
        "not applied: a newer file withdrew this exemption, dated {0}. To restore it, use a later date, or force it"
    )]
    Withdrawn(Date),
}

// === impl Changed ===

impl std::ops::AddAssign for Changed {
    fn add_assign(&mut self, other: Changed) {
        self.added += other.added;
        self.dropped += other.dropped;
        self.unchanged += other.unchanged;
    }
}

impl Diagnose for ShardRefusal {
    fn reason(&self) -> Reason {
        match self {
            Self::Sealed => reason!("version_complete"),
            Self::Dropped => reason!("version_discarded"),
            Self::BadRun | Self::WrongShard | Self::BadBatch(..) | Self::BadDetails | Self::OtherAncestry => {
                reason!("internal")
            }
            Self::RequestReused => reason!("request_id_reused"),
            Self::TooManyEntries(limit) => reason!("too_many_entries", limit),
            Self::Kept => reason!("version_in_use"),
            Self::Ended => reason!("entry_since_removed"),
            Self::TooLarge => reason!("value_too_long"),
            Self::NoParent => reason!("version_incomplete"),
            Self::OptedOut(date) => reason!("exemption_before_opt_out", date = date.to_string()),
            Self::Revoked(date) => reason!("exemption_before_revocation", date = date.to_string()),
            Self::Later(date) => reason!("exemption_superseded", date = date.to_string()),
            Self::JournalFull => reason!("archive_behind"),
            Self::Overtaken => reason!("concurrent_change"),
            Self::Withdrawn(date) => reason!("exemption_withdrawn", date = date.to_string()),
        }
    }
}
