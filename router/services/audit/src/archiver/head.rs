//! The head of the log, which one shard keeps: what was added last, and how far the journals were taken by then.
//!
//! Routers take turns by it. Each prepares what comes next, and the shard takes the first head that was made from its own.

use std::collections::BTreeMap;
use std::time::Duration;

use dnc_cluster::{SharedCluster, cells};
use dnc_core::cell::CellName;
use dnc_core::ids::{Position, ShardId};
use dnc_proof::merkle::Tree;
use serde::{Deserialize, Serialize};

use super::runs::Runs;
use crate::Error;

/// Time for a shard to answer, or to take a write.
pub const ASK: Duration = Duration::from_secs(2);

/// The head of the log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Head {
    #[serde(skip)]
    version: u64,
    /// The public key of the log that it belongs to, and the revision at which that was opened.
    pub key: String,
    pub since: u64,
    /// The log before the last entries.
    pub before: Tree,
    /// These, so that anybody can write them into the archive if whoever added them has died.
    pub entries: Vec<String>,
    /// The log with them.
    pub tree: Tree,
    /// The last entry of each journal that is in the log.
    pub taken: BTreeMap<ShardId, Position>,
    /// The last revision whose change is.
    pub revision: u64,
    /// Which records of which routers are; and which were before the last entries.
    pub runs: Runs,
    pub runs_before: Runs,
    /// Who wrote it, and when, milliseconds since 1970.
    pub by: u64,
    pub at_ms: u64,
    /// When all that waited was taken last.
    pub drained_ms: u64,
}

// === impl Head ===

impl Head {
    /// The head as it is now.
    pub async fn read(cluster: &SharedCluster) -> Result<Head, Error> {
        let (version, head) = cells::read(cluster, CellName::AuditHead).await?;
        Ok(Head { version, ..head })
    }

    /// Puts it in the place of the one that it was made from. If it is [`Error::Overtaken`], an earlier attempt may have done so.
    pub async fn write(&self, cluster: &SharedCluster) -> Result<(), Error> {
        if cells::replace(cluster, CellName::AuditHead, self.version, self).await? {
            Ok(())
        } else {
            Err(Error::Overtaken)
        }
    }
}
