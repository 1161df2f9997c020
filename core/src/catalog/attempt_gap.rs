//! Says when attempts may have been lost. They are in no backup, so a restore or a shard's recovery loses them.

use crate::base::ids::ShardId;
use crate::catalog::Catalog;
use crate::policy::AttemptGap;

impl Catalog {
    pub fn attempt_gap(&self) -> AttemptGap {
        let restored_ms = self.restored.as_ref().map_or(0, |restored| restored.at_ms);
        AttemptGap {
            restored_ms: restored_ms.max(self.predecessors.served_until_ms),
            recoveries: self.recoveries.past.len(),
        }
    }

    /// The time until which the attempts of a shard, or of any shard, may be missing; 0 if all losses are `accepted`.
    pub fn attempts_lost_until_ms(&self, shard: Option<ShardId>, accepted: AttemptGap) -> u64 {
        let (restored_ms, skipped) = match self.attempt_gap().restored_ms {
            restored_ms if restored_ms == accepted.restored_ms => (0, accepted.recoveries),
            restored_ms => (restored_ms, 0),
        };
        let recoveries = self.recoveries.past.iter().skip(skipped);
        recoveries
            .filter(|recovery| shard.is_none_or(|shard| recovery.shards.iter().any(|survivor| survivor.shard == shard)))
            .map(|recovery| recovery.at_ms)
            .fold(restored_ms, u64::max)
    }
}
