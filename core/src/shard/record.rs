//! Self-contained records of a shard's suppressions (opt-outs), exemptions and counters, used for backup and restore.

use jiff::civil::Date;
use serde::{Deserialize, Serialize};

use crate::base::ids::{RegistryId, RequestId, TenantId};
use crate::number::PhoneNumber;
use crate::optouts::exemption::Exemption;
use crate::optouts::suppression::{ENTRY_OVERHEAD_BYTES, Removal, Suppression};
use crate::shard::counts::Counts;
use crate::shard::job::Job;

/// A table of records in a shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Table {
    /// Active suppressions.
    #[serde(rename = "Standing")]
    Active,
    /// Suppressions that were removed.
    Removed,
    /// Exemptions, including revoked ones.
    Exemptions,
    /// Daily counters.
    Counts,
    /// Records of imports and scrubs. Needs feature level 6.
    Jobs,
    /// Answers about reassigned numbers. Needs feature level 6.
    Answers,
}

/// One complete row of a [`Table`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    Suppression {
        number: PhoneNumber,
        /// The internal (opt-out) registry.
        registry: RegistryId,
        suppression: Suppression,
        /// The removal, if the suppression was removed.
        removal: Option<Removal>,
    },
    Exemption {
        number: PhoneNumber,
        exemption: Exemption,
        /// The revocation, if the exemption was revoked.
        removal: Option<Removal>,
    },
    /// A tenant's counters for one day.
    Counts {
        /// The tenant whose activity is counted.
        tenant: TenantId,
        /// The day, UTC.
        day: Date,
        counts: Box<Counts>,
    },
    Job(Box<Job>),
    Answers {
        tenant: TenantId,
        number: PhoneNumber,
        answers: crate::optouts::reassigned::AnswerLog,
    },
}

// === impl Table ===

impl Table {
    /// All tables, in the order in which they must be scanned during concurrent writes. A removal moves a suppression
    /// from the first table to the second, so the scan sees it at least once.
    pub const ALL: [Table; 6] =
        [Table::Active, Table::Removed, Table::Exemptions, Table::Counts, Table::Jobs, Table::Answers];

    pub fn needs_level_6(self) -> bool {
        matches!(self, Table::Jobs | Table::Answers)
    }
}

// === impl Record ===

impl Record {
    /// Returns the tenant that owns the record.
    pub fn tenant(&self) -> TenantId {
        match self {
            Record::Suppression { suppression, .. } => suppression.tenant,
            Record::Exemption { exemption, .. } => exemption.tenant,
            Record::Counts { tenant, .. } | Record::Answers { tenant, .. } => *tenant,
            Record::Job(job) => job.tenant,
        }
    }

    /// Returns an upper bound on the encoded size of an opt-out or exemption in log entries and messages.
    pub fn size(&self) -> usize {
        let removal_size = |removal: &Option<Removal>| {
            removal.as_ref().map_or(0, |removal| ENTRY_OVERHEAD_BYTES + removal.reason.len() + removal.removed_by.len())
        };
        match self {
            Record::Suppression { suppression, removal, .. } => suppression.size() + removal_size(removal),
            Record::Exemption { exemption, removal, .. } => {
                ENTRY_OVERHEAD_BYTES + exemption.details.len() + removal_size(removal)
            }
            Record::Answers { answers, .. } => ENTRY_OVERHEAD_BYTES * (1 + answers.0.len()),
            Record::Counts { .. } => ENTRY_OVERHEAD_BYTES,
            Record::Job(job) => ENTRY_OVERHEAD_BYTES + crate::codec::encode(job).len(),
        }
    }

    /// Returns the `removal` field, or `None` if there is none.
    pub fn removal_mut(&mut self) -> Option<&mut Option<Removal>> {
        match self {
            Record::Suppression { removal, .. } | Record::Exemption { removal, .. } => Some(removal),
            Record::Counts { .. } | Record::Job(_) | Record::Answers { .. } => None,
        }
    }

    /// Returns the ID of the request that created the record, or `None` if it aggregates many requests.
    pub fn id(&self) -> Option<RequestId> {
        match self {
            Record::Suppression { suppression, .. } => Some(suppression.id),
            Record::Exemption { exemption, .. } => Some(exemption.id),
            Record::Job(job) => Some(job.id),
            Record::Counts { .. } | Record::Answers { .. } => None,
        }
    }
}
