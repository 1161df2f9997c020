//! What can be asked of a shard besides checks: suppressions by their attributes, exemptions, counters.
//!
//! The leader answers, once it has made sure that it still leads, so an answer shows every write
//! that was acknowledged before the question.

use jiff::civil::Date;
use serde::{Deserialize, Serialize};

use crate::block::{Block, BlockId};
use crate::cell::{Cell, CellName};
use crate::changes::ChangePage;
use crate::counts::Counts;
use crate::exemption::{Exemption, Ground};
use crate::feed::{FeedPage, Topic};
use crate::ids::{RegistryId, TenantId, VersionId};
use crate::journal::JournalPage;
use crate::number::PhoneNumber;
use crate::past::{PastPage, PastQuery};
use crate::record::{Record, Table};
use crate::suppression::{Removal, Suppression};

/// Most entries in one page.
pub const MAX_PAGE: u32 = 1_000;

/// One question to a shard.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ShardQuery {
    /// Suppressions of a tenant, in the order of an index.
    Search(Search),
    /// Exemptions of a number, ended ones included.
    Exemptions {
        /// Whose.
        tenant: TenantId,
        /// Of which number.
        number: PhoneNumber,
    },
    /// Exemptions of a tenant, in the order of their numbers.
    SearchExemptions(ExemptionSearch),
    /// Live suppressions in each registry, by tenant.
    Live,
    /// Counters of days.
    Counts {
        /// Of which tenant; none means all.
        tenant: Option<TenantId>,
        /// The first day.
        first: Date,
        /// The last day.
        last: Date,
    },
    /// A page of a table, of all tenants, in the order of its keys.
    Table {
        /// Which.
        table: Table,
        /// Where to go on: what the page before ended with.
        #[serde(with = "serde_bytes")]
        after: Option<Vec<u8>>,
    },
    /// Some blocks of a complete version, ascending.
    Blocks {
        /// Of which registry.
        registry: RegistryId,
        /// Which version.
        version: VersionId,
        /// The first block that may be among them.
        from: BlockId,
    },
    /// The beginning of the journal.
    Journal,
    /// What a cell holds.
    Cell(CellName),
    /// A part of a feed.
    Feed {
        /// Which.
        topic: Topic,
        /// Behind how many of its events; without it, only how far the feed reaches.
        after: Option<u64>,
        /// How long to wait for more if it ends there, milliseconds.
        wait_ms: u32,
    },
    /// The tenants that have an active exemption for a number. Needs feature level 5.
    ExemptTenants(PhoneNumber),
    /// The past of some numbers. Needs feature level 5.
    Past(PastQuery),
    /// All opt-out events of a number that the feed has, up to that of a new opt-out. Needs feature level 5.
    NumberEvents {
        /// The tenant.
        tenant: TenantId,
        /// The number.
        number: PhoneNumber,
        /// The position after the new opt-out's entry of the feed.
        through: u64,
    },
    /// The changes of opt-outs and exemptions after a position. Needs feature level 5.
    Changes {
        /// The position.
        after: u64,
    },
}

/// Which exemptions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExemptionSearch {
    /// Whose.
    pub tenant: TenantId,
    /// The first number, E.164 digits.
    pub first: u64,
    /// The last number.
    pub last: u64,
    /// Only those that came from here.
    pub source: Option<String>,
    /// Only those that rest on this.
    pub ground: Option<Ground>,
    /// Those that have ended, instead of those that stand.
    pub ended: bool,
    /// Where to go on: the place of the last one of the page before.
    #[serde(with = "serde_bytes")]
    pub after: Option<Vec<u8>>,
    /// Most exemptions in the answer.
    pub limit: u32,
}

/// Which suppressions, in which order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Search {
    /// Whose.
    pub tenant: TenantId,
    /// The index to walk.
    pub by: By,
    /// Only this registry.
    pub registry: Option<RegistryId>,
    /// Where to go on: the place of the last entry of the page before.
    #[serde(with = "serde_bytes")]
    pub after: Option<Vec<u8>>,
    /// Most entries in the answer.
    pub limit: u32,
}

/// An index over suppressions. Each orders its entries in its own way; the order is the same on all shards.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum By {
    /// By number: those in a range.
    Number {
        /// The first number, E.164 digits.
        first: u64,
        /// The last number.
        last: u64,
    },
    /// By the time they were added, in a range, milliseconds since 1970.
    Added {
        /// From.
        from_ms: u64,
        /// Until, inclusive.
        until_ms: u64,
    },
    /// Those with this very reason, by the time they were added.
    Reason {
        /// The reason.
        reason: String,
        /// From.
        from_ms: u64,
        /// Until, inclusive.
        until_ms: u64,
    },
    /// Those that this person entered, by the time they were added.
    AddedBy {
        /// Who.
        added_by: String,
        /// From.
        from_ms: u64,
        /// Until, inclusive.
        until_ms: u64,
    },
    /// Those that nobody verified since a time, longest ago first.
    NotVerifiedSince {
        /// The time, milliseconds since 1970.
        since_ms: u64,
    },
    /// Those that were removed, by the time of their removal.
    Removed {
        /// From.
        from_ms: u64,
        /// Until, inclusive.
        until_ms: u64,
    },
}

/// What a shard answers to a question.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ShardAnswer {
    /// Suppressions, in the order of the index.
    Entries {
        /// The entries.
        entries: Vec<Entry>,
        /// Whether there are more.
        more: bool,
    },
    /// Exemptions of a number.
    Exemptions(Vec<(Exemption, Option<Removal>)>),
    /// Exemptions, in the order of their numbers.
    FoundExemptions {
        /// The exemptions.
        found: Vec<FoundExemption>,
        /// Whether there may be more.
        more: bool,
    },
    /// Live suppressions in each registry, by tenant.
    Live(Vec<(RegistryId, TenantId, u64)>),
    /// Tenants, in ascending order.
    Tenants(Vec<TenantId>),
    /// Counters of days.
    Counts(Vec<(TenantId, Date, Counts)>),
    /// A page of a table.
    Table {
        /// The entries.
        records: Vec<Record>,
        /// Where to go on; none at the end.
        #[serde(with = "serde_bytes")]
        next: Option<Vec<u8>>,
    },
    /// Blocks of a version.
    Blocks {
        /// The blocks, none of them empty.
        blocks: Vec<(BlockId, Block)>,
        /// The block to go on from; none at the end.
        next: Option<BlockId>,
    },
    /// The beginning of the journal.
    Journal(JournalPage),
    /// What a cell holds.
    Cell(Cell),
    /// A part of a feed.
    Feed(FeedPage),
    /// The past of some numbers.
    Past(PastPage),
    /// Changes of opt-outs and exemptions.
    Changes(ChangePage),
}

/// One suppression in an answer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// Its place in the index: greater than that of the entry before, on all shards together.
    #[serde(with = "serde_bytes")]
    pub place: Vec<u8>,
    /// The number.
    pub number: PhoneNumber,
    /// The registry.
    pub registry: RegistryId,
    /// The suppression.
    pub suppression: Suppression,
    /// How it was removed, if it was.
    pub removal: Option<Removal>,
}

/// One exemption in an answer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FoundExemption {
    /// Its place among all: greater than that of the one before, on all shards together.
    #[serde(with = "serde_bytes")]
    pub place: Vec<u8>,
    /// The number.
    pub number: PhoneNumber,
    /// The exemption.
    pub exemption: Exemption,
    /// How it ended, if it did.
    pub removal: Option<Removal>,
}
