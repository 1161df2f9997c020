//! Questions to a shard's leader: what checks do not ask.

use std::sync::Arc;
use std::time::Duration;

use dnc_consensus::ReadError;
use dnc_core::codec;
use dnc_core::feed::Topic;
use dnc_core::ids::ShardId;
use dnc_core::query::ShardQuery;
use dnc_proto::internal as wire;
use dnc_proto::internal::shard_query_response::Outcome;
use tokio::time::{Instant, timeout_at};
use tonic::Status;

use super::{MAX_LIMIT, Service};
use crate::shard::{Shard, ShardError};

/// Questions, and other work that reads much, that are answered at a time.
pub(super) const SCANS_AT_ONCE: usize = 8;

/// Waits while a feed ends at this place. It holds no turn, and any replica can: they all apply what is committed.
async fn wait_for_feed(shard: &Arc<Shard>, topic: Topic, after: u64, limit: Duration) {
    let mut grown = shard.watch_feeds();
    let ends_there = || {
        let shard = Arc::clone(shard);
        tokio::task::spawn_blocking(move || shard.feed_end(topic).is_ok_and(|end| end == after))
    };
    let waiting = async { while ends_there().await.unwrap_or(false) && grown.changed().await.is_ok() {} };
    let _ = tokio::time::timeout(limit, waiting).await;
}

// === impl Service ===

impl Service {
    pub(super) async fn ask(&self, request: wire::ShardQueryRequest) -> Result<wire::ShardQueryResponse, Status> {
        let query: ShardQuery = codec::decode(&request.query)
            .map_err(|error| Status::invalid_argument(format!("failed to decode the shard query: {error}")))?;
        let shard = ShardId(request.shard);
        let replica = self.replica_of(shard, request.generation)?;
        let limit = Duration::from_millis(request.limit_ms.into()).min(MAX_LIMIT);
        let deadline = Instant::now() + limit;
        let node = self.identity.node;
        let unavailable = |why: String| Ok(wire::ShardQueryResponse { outcome: Some(Outcome::Unavailable(why)), node });
        if let ShardQuery::Feed { topic, after: Some(after), wait_ms: wait @ 1.. } = query {
            wait_for_feed(&replica.shard, topic, after, Duration::from_millis(wait.into()).min(limit * 3 / 4)).await;
        }
        let Ok(turn) = timeout_at(deadline, self.scans.clone().acquire_owned()).await else {
            return unavailable("too many concurrent queries".into());
        };
        // From here on the state shows every write that was acknowledged before the question.
        match replica.group.linearize(deadline.saturating_duration_since(Instant::now())).await {
            Ok(()) => {}
            Err(ReadError::NotLeader { leader }) => {
                let outcome = Outcome::NotLeader(leader.unwrap_or(0));
                return Ok(wire::ShardQueryResponse { outcome: Some(outcome), node });
            }
            Err(error) => return unavailable(error.to_string()),
        }
        let until = deadline.into_std();
        let asked = replica.clone();
        let answered = tokio::task::spawn_blocking(move || {
            // Until it is answered, even if whoever asked has gone.
            let _turn = turn;
            asked.shard.query(&query, until)
        });
        let answered = answered.await;
        if !replica.is_asked() {
            return unavailable("the replica has just stopped or moved to another node".into());
        }
        match answered {
            Ok(Ok(answer)) => {
                Ok(wire::ShardQueryResponse { outcome: Some(Outcome::Answer(codec::encode(&answer))), node })
            }
            Ok(Err(error @ (ShardError::BadPlace | ShardError::Foreign | ShardError::TooMuch(_)))) => {
                Err(Status::invalid_argument(error.to_string()))
            }
            Ok(Err(error @ (ShardError::Starting | ShardError::TooLong(_) | ShardError::NotSealed(..)))) => {
                unavailable(error.to_string())
            }
            Ok(Err(error)) => {
                tracing::error!(shard = shard.0, node = self.identity.node, %error, "shard query failed");
                unavailable("the replica failed to read its data".into())
            }
            Err(error) => Err(Status::internal(format!("shard query failed: {error}"))),
        }
    }
}
