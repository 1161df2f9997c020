//! Records of *jobs*: the imports and scrubs of files. One shard stores all of a tenant's records. Needs feature
//! level 6.

use serde::{Deserialize, Serialize};

use crate::base::ids::{RequestId, ShardId, TenantId};

/// The maximum encoded size of one record.
pub const MAX_JOB_BYTES: usize = 112 << 10;

/// No record is added once a tenant's records of its kind have this size.
pub const MAX_BYTES_PER_KIND: u64 = 256 << 20;

/// Marks the counts of a held list, which has changed nothing yet.
pub const HELD_PREFIX: &str = "would_be_";

/// The name of the count of the requests in a call log or an exemption file that have an opt-out.
pub const OPT_OUTS_COUNT: &str = "opt_outs";

/// The record of one import or scrub. Times are Unix milliseconds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Job {
    pub id: RequestId,
    pub tenant: TenantId,
    pub kind: JobKind,
    /// Only a higher version replaces a stored record. Version 0 is never stored.
    pub version: u64,
    pub started_ms: u64,
    pub finished_ms: Option<u64>,
    pub details: JobDetails,
    pub undo: Option<JobUndo>,
}

/// What a job does. The discriminants are part of storage keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum JobKind {
    OptOuts = 0,
    Removals = 1,
    Exemptions = 2,
    Calls = 3,
    List = 4,
    Scrub = 5,
    /// A source's latest bulk write of exemptions that named no job. It may have been part of a replacement. Clients do
    /// not see these records.
    Untracked = 6,
    Reassigned = 7,
    Deactivations = 8,
    /// The one record whose `receipt` describes a tenant's lead lists in use. Clients do not see it. Needs feature
    /// level 7.
    LeadLists = 9,
}

/// The description of a job. The API's `ImportRecord` documents the fields.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct JobDetails {
    pub author: String,
    pub key: String,
    pub file_name: String,
    pub sha256: String,
    pub layout_name: String,
    pub layout: String,
    pub source: String,
    pub replace: bool,
    pub withdrawals_only: bool,
    pub counts: Vec<(String, u64)>,
    pub receipt: String,
    /// From feature level 7, the checksums of a consent file's notes, separated by commas. Not in the API.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub note_checksums: String,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub are_notes_read: bool,
    /// From feature level 7, how many of the job's opt-outs were taken back. Not in the API.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub opt_outs_undone: Option<u64>,
}

/// Who undid a job, when and why.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobUndo {
    pub reason: String,
    pub author: String,
    pub key: String,
    pub started_ms: u64,
    pub is_complete: bool,
}

/// A query for a tenant's jobs, newest first. The results omit layouts, receipts and the checksums of notes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobSearch {
    pub tenant: TenantId,
    pub kinds: Vec<JobKind>,
    /// Only jobs that started at or after this time.
    pub since_ms: u64,
    /// Only jobs with a lower [`Job::position`].
    pub before: Option<(u64, RequestId)>,
    pub limit: u32,
}

/// The shard that stores a tenant's jobs.
pub fn shard_of(tenant: TenantId, shards: u32) -> ShardId {
    ShardId(tenant.0 % shards.max(1))
}

impl Job {
    /// Creates an unfinished record with version 0 and no details.
    pub fn new(id: RequestId, tenant: TenantId, kind: JobKind, started_ms: u64) -> Job {
        Job { id, tenant, kind, version: 0, started_ms, finished_ms: None, details: JobDetails::default(), undo: None }
    }

    /// Orders a tenant's jobs from oldest to newest.
    pub fn position(&self) -> (u64, RequestId) {
        (self.started_ms, self.id)
    }
}

impl JobKind {
    /// The kinds that clients create and see.
    pub const PUBLIC: [JobKind; 8] = [
        JobKind::OptOuts,
        JobKind::Removals,
        JobKind::Exemptions,
        JobKind::Calls,
        JobKind::List,
        JobKind::Scrub,
        JobKind::Reassigned,
        JobKind::Deactivations,
    ];

    /// The kind's name in the API.
    pub fn as_str(self) -> &'static str {
        match self {
            JobKind::OptOuts => "opt_outs",
            JobKind::Removals => "removals",
            JobKind::Exemptions => "exemptions",
            JobKind::Calls => "calls",
            JobKind::List => "list",
            JobKind::Scrub => "scrub",
            JobKind::Untracked => "untracked",
            JobKind::Reassigned => "reassigned",
            JobKind::Deactivations => "deactivations",
            JobKind::LeadLists => "lead_lists",
        }
    }

    /// Whether such a job needs the permission `dnc:write`. The others need only `dnc:check`.
    pub fn needs_write(self) -> bool {
        !matches!(self, JobKind::Calls | JobKind::Scrub)
    }
}
