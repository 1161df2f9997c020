//! Writes, queries, barriers and node status, over the connections and leader hints that checks use.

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
pub use self::status::{NodeReplicas, NodeVersionStatus, NodeWarmed, node_clocks};
pub use self::write::WriteError;

/// A [`ShardClient`] that also writes. Clones share it.
#[derive(Clone)]
pub struct ClusterClient {
    shards: ShardClient,
    barriers: Arc<Barriers>,
    /// Cancelled once the router has looked for a predecessor.
    pub(crate) looked: Option<CancellationToken>,
}

impl ClusterClient {
    /// Delays the changes that would prevent a restore, until the router has looked for a predecessor.
    pub fn kept_empty_until(self, looked: CancellationToken) -> Self {
        Self { looked: Some(looked), ..self }
    }
}

impl From<ShardClient> for ClusterClient {
    fn from(shards: ShardClient) -> Self {
        Self { shards, barriers: Arc::default(), looked: None }
    }
}

impl Deref for ClusterClient {
    type Target = ShardClient;

    fn deref(&self) -> &ShardClient {
        &self.shards
    }
}
