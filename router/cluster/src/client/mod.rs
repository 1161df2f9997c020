//! Shard writes, queries and node status, over the connections and leader hints that checks use. Also writes barriers:
//! log entries that set the minimum catalog revision for checks.

mod barrier;
mod query;
mod status;
#[cfg(test)]
mod tests;
mod write;

use std::ops::Deref;
use std::sync::Arc;

use dnc_read::route::ShardClient;
use tokio_util::sync::CancellationToken;

pub use self::barrier::BarrierError;
use self::barrier::Barriers;
pub use self::query::QueryError;
pub use self::status::{NodeReplicas, NodeVersionStatus, NodeWarmResult, node_clocks};
pub use self::write::WriteError;

/// A [`ShardClient`] that also writes. Clones share it.
#[derive(Clone)]
pub struct ClusterClient {
    shards: ShardClient,
    barriers: Arc<Barriers>,
    /// Canceled once the router has searched for a predecessor: an earlier cluster whose data must be restored first.
    pub(crate) predecessor_search_done: Option<CancellationToken>,
}

impl ClusterClient {
    /// Delays the changes that would prevent a restore until the router has searched for a predecessor and canceled the
    /// token.
    pub fn delay_changes_until(self, predecessor_search_done: CancellationToken) -> Self {
        Self { predecessor_search_done: Some(predecessor_search_done), ..self }
    }
}

impl From<ShardClient> for ClusterClient {
    fn from(shards: ShardClient) -> Self {
        Self { shards, barriers: Arc::default(), predecessor_search_done: None }
    }
}

impl Deref for ClusterClient {
    type Target = ShardClient;

    fn deref(&self) -> &ShardClient {
        &self.shards
    }
}
