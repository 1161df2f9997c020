//! What is written to a shard's log, and what comes back.
//!
//! Routers make these; nodes apply them. Every command is safe to repeat: a repeated one is
//! recognised by its request id, its version's state or its revision, and changes nothing.

pub(crate) mod alike;
mod reply;

use jiff::civil::Date;
use serde::{Deserialize, Serialize};

pub use self::reply::{Changed, Seal, ShardRefusal, ShardReply};
use crate::audit::Actor;
use crate::block::{Block, BlockId};
use crate::cell::{Cell, CellName};
use crate::counts::Counts;
use crate::exemption::Exemption;
use crate::feed::FeedEntry;
use crate::ids::{Position, RegistryId, RequestId, TenantId, VersionId};
use crate::number::PhoneNumber;
use crate::record::Record;
use crate::suppression::{Removal, Suppression};

/// Most bytes of blocks in one run: a log entry stays under 1 MB.
pub const MAX_RUN_BYTES: usize = 256 << 10;

/// Most entries that one command adds.
pub const MAX_BATCH: usize = 500;

/// Most entries that one sweep ends, and most blocks that one prune looks at.
pub const MAX_SWEEP: u32 = 1_000;

/// One entry of a shard's log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ShardCommand {
    /// Lists a number in a live registry.
    Suppress(Addition),
    /// Lists several numbers, all or none. Each entry has an id of its own.
    SuppressMany {
        /// Names this request.
        request: RequestId,
        /// The entries, at most [`MAX_BATCH`].
        #[serde(with = "alike")]
        additions: Vec<Addition>,
    },
    /// Removes the entries that it names, and no others; what they were stays readable as a trace.
    Release {
        /// Names this request.
        request: RequestId,
        /// The number.
        number: PhoneNumber,
        /// The live registry.
        registry: RegistryId,
        /// Whose entries.
        tenant: TenantId,
        /// The entries to remove, as the requester saw them.
        entries: Vec<RequestId>,
        /// Who, when, why.
        removal: Removal,
    },
    /// Notes that somebody made sure that entries still hold.
    Verify {
        /// Names this request.
        request: RequestId,
        /// The number.
        number: PhoneNumber,
        /// The live registry.
        registry: RegistryId,
        /// Whose entries.
        tenant: TenantId,
        /// When, milliseconds since 1970.
        verified_ms: u64,
    },
    /// Exempts a number from federal and state listings, for one tenant. Refused if it rests on a day up to that of the
    /// person's last request not to be called.
    Grant {
        /// The number.
        number: PhoneNumber,
        /// The exemption; its id is the request's id.
        exemption: Exemption,
        /// Grant it all the same: what it rests on came after that request, or the request was a mistake.
        #[serde(default)]
        force: bool,
    },
    /// Ends the exemptions that it names, or what has taken their place; if it names none, all that stand. What they
    /// were stays readable as a trace, and what rests on a day up to this one is not granted, also if none stood.
    Revoke {
        /// Names this request.
        request: RequestId,
        /// The number.
        number: PhoneNumber,
        /// Whose exemptions.
        tenant: TenantId,
        /// The exemptions to end.
        exemptions: Vec<RequestId>,
        /// Who, when, why.
        removal: Removal,
    },
    /// Exempts several numbers, each on its own, as a file says it that comes again and again: what is known already is
    /// granted once, and a later day takes the place of an earlier one of the same ground and source.
    GrantMany {
        /// At most [`MAX_BATCH`]. Each has an id of its own.
        grants: Vec<(PhoneNumber, Exemption)>,
        /// Also grant exemptions that their source has withdrawn.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        restore_withdrawn: bool,
    },
    /// Ends exemptions of several numbers: those that it names, or what has taken their place.
    RevokeMany {
        /// Whose.
        tenant: TenantId,
        /// At most [`MAX_BATCH`].
        exemptions: Vec<(PhoneNumber, RequestId)>,
        /// Who, when, why. Without a request they ended with the file that they came from, and a later one can bring them
        /// again.
        removal: Removal,
    },
    /// Ends suppressions and exemptions whose time has come.
    Sweep {
        /// A time that a majority of the shard's clocks have reached, milliseconds since 1970.
        now_ms: u64,
        /// Most entries to end.
        limit: u32,
    },
    /// Adds to the counters of a day.
    Count {
        /// Names this request.
        request: RequestId,
        /// Whose checks.
        tenant: TenantId,
        /// The day, UTC.
        day: Date,
        /// What to add.
        counts: Box<Counts>,
    },
    /// Stages part of a version.
    Stage {
        /// Of which registry.
        registry: RegistryId,
        /// Which version.
        version: VersionId,
        /// The versions that it was made from, newest first.
        ancestry: Vec<VersionId>,
        /// The part.
        run: Run,
    },
    /// Stages part of a version as changes of what it is made from.
    Amend {
        /// Of which registry.
        registry: RegistryId,
        /// Which version.
        version: VersionId,
        /// The versions that it was made from, newest first.
        ancestry: Vec<VersionId>,
        /// The changes, by block, ascending.
        edits: Vec<Edit>,
    },
    /// Says that all runs of a version are in: it becomes resident, and its checksum is reported.
    Seal {
        /// Of which registry.
        registry: RegistryId,
        /// Which version.
        version: VersionId,
        /// The versions that it was made from, newest first.
        ancestry: Vec<VersionId>,
    },
    /// Deletes what was staged of a version that was given up.
    Drop {
        /// Of which registry.
        registry: RegistryId,
        /// Which version.
        version: VersionId,
    },
    /// Deletes blocks that no kept version needs, a part of the registry at a time.
    Prune {
        /// Of which registry.
        registry: RegistryId,
        /// The versions whose content stays.
        keep: Vec<VersionId>,
        /// The first block to look at.
        from: BlockId,
        /// Most blocks to look at.
        limit: u32,
    },
    /// From here on, no check may be judged by a catalog older than this.
    Barrier {
        /// The catalog revision.
        revision: u64,
    },
    /// Says what a request is about before anything is done for it, wherever that will be done.
    Claim {
        /// Names the request.
        request: RequestId,
        /// A hash of its content.
        content: u128,
    },
    /// Takes a claim back: nothing was done for the request.
    Unclaim {
        /// Names the request.
        request: RequestId,
    },
    /// Takes entries of a backup, at most [`MAX_BATCH`], each with the id, the times and the removal that it had. One
    /// that is there already stays as it is, but for a removal or a later verification that it lacks.
    Restore {
        /// The entries.
        records: Vec<Record>,
    },
    /// Erases what was said of a person. Once more it finds nothing to erase.
    Erase {
        /// The number.
        number: PhoneNumber,
        /// Whose entries.
        tenant: TenantId,
        /// Say what would be erased, and change nothing.
        dry_run: bool,
    },
    /// Another command, whose changes of opt-outs and exemptions go into the feed, and perhaps the journal. Whoever looks at what a
    /// command does looks at [`ShardCommand::bare`].
    Attributed {
        /// Who gives it.
        by: Attribution,
        /// The command.
        command: Box<ShardCommand>,
    },
    /// Puts records of a router into the journal.
    Record {
        /// The records.
        #[serde(with = "serde_bytes")]
        batch: Vec<u8>,
        /// They are refused if the journal holds so many bytes already.
        room: u64,
    },
    /// Deletes the beginning of the journal: it is in the archive.
    Trim {
        /// The last entry that is.
        through: Position,
    },
    /// Replaces what a cell holds, unless somebody else has done so since it was read.
    SetCell(CellName, Cell),
    /// Adds to the feed of violations. What comes again is added again, with the same ids.
    Publish(FeedEntry),
    /// Another command, applied by the rules of feature level 5: its request ids are its tenant's own, and it does not restore an
    /// exemption that its source has withdrawn. It is a variant and not a flag, so that an older replica stops instead of diverging.
    Level5(Box<ShardCommand>),
}

/// Who gives a command, and when.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Attribution {
    /// Who, and when.
    pub actor: Actor,
    /// Whether an audit log is open, so that somebody will archive the journal.
    pub is_audited: bool,
}

/// The complete content of a range of blocks, as far as they belong to the shard: a block in the range that is not named is empty.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Run {
    /// First block of the range.
    pub first: BlockId,
    /// Last block of the range, inclusive.
    pub last: BlockId,
    /// The blocks that are not empty, in ascending order.
    pub blocks: Vec<(BlockId, Block)>,
}

/// A number to be listed in a live registry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Addition {
    /// The number.
    pub number: PhoneNumber,
    /// The live registry.
    pub registry: RegistryId,
    /// The entry; its id is the request's id.
    pub suppression: Suppression,
}

/// What changes in one block.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Edit {
    /// The block.
    pub block: BlockId,
    /// Numbers that come in.
    pub add: Block,
    /// Numbers that go. None of them is in `add`.
    pub drop: Block,
}

// === impl ShardCommand ===

impl ShardCommand {
    /// What it does, and who gives it if it says so.
    pub fn bare(self) -> (Option<Attribution>, ShardCommand) {
        match self {
            ShardCommand::Attributed { by, command } => (Some(by), command.bare().1),
            ShardCommand::Level5(command) => command.bare(),
            command => (None, command),
        }
    }

    /// Whether it can change an opt-out or an exemption, and so leaves events and records.
    pub fn is_recorded(&self) -> bool {
        match self {
            ShardCommand::Suppress(_)
            | ShardCommand::SuppressMany { .. }
            | ShardCommand::Release { .. }
            | ShardCommand::Verify { .. }
            | ShardCommand::Grant { .. }
            | ShardCommand::Revoke { .. }
            | ShardCommand::GrantMany { .. }
            | ShardCommand::RevokeMany { .. }
            | ShardCommand::Sweep { .. }
            | ShardCommand::Restore { .. }
            | ShardCommand::Erase { .. } => true,
            ShardCommand::Count { .. }
            | ShardCommand::Stage { .. }
            | ShardCommand::Amend { .. }
            | ShardCommand::Seal { .. }
            | ShardCommand::Drop { .. }
            | ShardCommand::Prune { .. }
            | ShardCommand::Barrier { .. }
            | ShardCommand::Claim { .. }
            | ShardCommand::Unclaim { .. }
            | ShardCommand::Attributed { .. }
            | ShardCommand::Level5(_)
            | ShardCommand::Record { .. }
            | ShardCommand::Trim { .. }
            | ShardCommand::SetCell(..)
            | ShardCommand::Publish(_) => false,
        }
    }
}
