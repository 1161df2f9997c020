//! Gets the shards' replies to commands without applying them.

use std::collections::BTreeMap;

use dnc_core::base::ids::ShardId;
use dnc_core::number::PhoneNumber;
use dnc_core::shard::command::{ShardCommand, ShardReply};
use dnc_core::shard::query::{QueryResponse, ShardQuery};
use futures::{StreamExt, TryStreamExt, stream};

use crate::Error;
use crate::History;

/// How many shards a preview or an undo works on concurrently. A node runs only a few queries at a time.
pub const MAX_CONCURRENT_SHARDS: usize = 4;

impl History {
    /// Previews one command for each shard, with all of that shard's items.
    pub async fn preview_all<T>(
        &self,
        items: Vec<T>,
        number_of: fn(&T) -> PhoneNumber,
        command: impl Fn(Vec<T>) -> ShardCommand,
    ) -> Result<Vec<ShardReply>, Error> {
        self.require_ready().await?;
        let (mut by_shard, shards) = (BTreeMap::<ShardId, Vec<T>>::new(), self.shards());
        for item in items {
            by_shard.entry(ShardId(number_of(&item).block().shard(shards))).or_default().push(item);
        }
        let previews: Vec<_> = by_shard.into_iter().map(|(shard, items)| self.preview(shard, command(items))).collect();
        stream::iter(previews).buffer_unordered(MAX_CONCURRENT_SHARDS).try_collect().await
    }

    pub(super) async fn preview(&self, shard: ShardId, command: ShardCommand) -> Result<ShardReply, Error> {
        let has_level_7 = self.cluster.snapshot().catalog.level >= dnc_core::base::release::LEVEL_7;
        let command = if has_level_7 { ShardCommand::Level7(Box::new(command)) } else { command };
        match self.query(shard, ShardQuery::Preview(Box::new(command))).await? {
            QueryResponse::Preview(ShardReply::Rejected(rejection)) => Err(Error::Rejected(rejection)),
            QueryResponse::Preview(reply) => Ok(reply),
            _ => Err(Error::Unexpected),
        }
    }
}
