//! The head of the audit log, stored in one shard: the last entries appended, and how far each journal (a shard's queue
//! of records) has been archived.
//!
//! The head serializes the routers' appends. Each router prepares the next head, and commits it with a
//! compare-and-swap.

use std::collections::BTreeMap;
use std::time::Duration;

use dnc_cluster::{SharedCluster, shared_values};
use dnc_core::base::ids::{Position, ShardId};
use dnc_core::shard::shared_value::SharedValueName;
use dnc_proof::merkle::Tree;
use serde::{Deserialize, Serialize};

use super::runs::Runs;
use crate::Error;

/// The time limit for a shard query or write.
pub const SHARD_TIMEOUT: Duration = Duration::from_secs(2);

/// The committed state of the log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogHead {
    #[serde(skip)]
    version: u64,
    /// The log's public key, and the catalog revision at which the log was opened.
    pub key: String,
    #[serde(rename = "since")]
    pub opened_revision: u64,
    /// The Merkle tree without `entries`.
    #[serde(rename = "before")]
    pub tree_before: Tree,
    /// The last entries appended, so that any router can publish them if the router that committed them crashes.
    pub entries: Vec<String>,
    /// The Merkle tree with `entries`.
    pub tree: Tree,
    /// The position of the last archived entry in each shard's journal.
    #[serde(rename = "taken")]
    pub archived_through: BTreeMap<ShardId, Position>,
    /// The revision of the last archived catalog change.
    pub revision: u64,
    /// Which records of each router are archived: with `entries`, and without them.
    pub runs: Runs,
    pub runs_before: Runs,
    /// The ID of the archiver that wrote this head, and the time of the write in Unix milliseconds.
    #[serde(rename = "by")]
    pub archiver_id: u64,
    pub at_ms: u64,
    /// When a round last archived everything that was queued.
    pub drained_ms: u64,
}

// === impl LogHead ===

impl LogHead {
    /// Reads the current head from its shard.
    pub async fn read(cluster: &SharedCluster) -> Result<LogHead, Error> {
        let (version, head) = shared_values::read(cluster, SharedValueName::AuditHead).await?;
        Ok(LogHead { version, ..head })
    }

    /// Replaces the head that this one was derived from. After [`Error::Conflict`], an earlier attempt of this write
    /// may still have succeeded.
    pub async fn write(&self, cluster: &SharedCluster) -> Result<(), Error> {
        if shared_values::compare_and_swap(cluster, SharedValueName::AuditHead, self.version, self).await? {
            Ok(())
        } else {
            Err(Error::Conflict)
        }
    }
}
