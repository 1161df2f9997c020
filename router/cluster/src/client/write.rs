//! Writes to a shard's log. Finds the leader, and retries until the write succeeds or the deadline passes.
//!
//! Every command is idempotent, so an attempt with an unknown outcome is simply retried.

use std::time::Duration;

use dnc_core::base::ids::{NodeId, ShardId};
use dnc_core::catalog::Fence;
use dnc_core::codec;
use dnc_core::shard::command::{ShardCommand, ShardReply};
use dnc_meta_client::nodes;
use dnc_proto::internal as wire;
use dnc_proto::internal::shard_write_response::Outcome;
use dnc_proto::status::never_left;
use dnc_retry::RetryPolicy;
use tokio::time::{Instant, sleep, timeout};

use super::ClusterClient;

/// The time limit of the first attempt. Longer than a usual commit, and shorter than an election.
const ATTEMPT_TIMEOUT: Duration = Duration::from_millis(1_000);
/// Delays between attempts.
const RETRY: RetryPolicy = RetryPolicy::without_jitter(Duration::from_millis(10), Duration::from_millis(200));

/// Why a write was not acknowledged.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum WriteError {
    /// Definitely not applied: no leader accepted the write.
    #[error("no leader of shard {0} was found in time")]
    NoLeader(ShardId),
    /// Definitely not applied: the leader is not accepting writes, and no other replica took over in time.
    #[error("shard {shard} is not accepting writes: {reason}")]
    NotAccepting {
        shard: ShardId,
        /// The error message from the leader's node.
        reason: String,
    },
    #[error("shard {0} did not respond in time; the write may have been applied, and it is safe to retry")]
    OutcomeUnknown(ShardId),
    #[error("the shards are not placed yet")]
    NotPlaced,
    #[error("failed to decode the response of shard {0}")]
    InvalidReply(ShardId),
    /// Definitely not applied.
    #[error(transparent)]
    Fenced(Fence),
}

enum AttemptOutcome {
    Done(Vec<u8>),
    NotLeader(NodeId),
    Unknown,
    NotApplied,
    /// The node is temporarily not accepting writes, for this reason.
    NotAccepting(String),
}

/// Doubles with each unanswered attempt. Otherwise, a slow write would never be acknowledged, and its retries would add to
/// the load. Most of the remaining time is kept for a new leader.
fn attempt_limit(unanswered: u32, remaining: Duration) -> Duration {
    ATTEMPT_TIMEOUT
        .saturating_mul(2u32.saturating_pow(unanswered))
        .min(remaining / 4)
        .max(ATTEMPT_TIMEOUT)
        .min(remaining)
}

// === impl ClusterClient ===

impl ClusterClient {
    /// Writes a command to a shard's log. Returns the reply once the command is committed and applied on the leader.
    pub async fn write(
        &self,
        shard: ShardId,
        command: &ShardCommand,
        deadline: Instant,
    ) -> Result<ShardReply, WriteError> {
        let encoded = codec::encode(command);
        let mut unanswered = 0;
        let mut last_reason = None;
        let mut backoff = RETRY.backoff();
        let mut rotation = self.nodes().next_rotation();
        loop {
            let snapshot = self.snapshot();
            // During a move, the new replica can become leader before the shard map lists it.
            let hosts = snapshot.catalog.hosts(shard);
            if hosts.is_empty() {
                return Err(WriteError::NotPlaced);
            }
            let hinted = self.nodes().leader(shard);
            let node = hinted.unwrap_or_else(|| {
                rotation += 1;
                hosts[rotation % hosts.len()]
            });
            let time_limit = attempt_limit(unanswered, deadline.saturating_duration_since(Instant::now()));
            match self.try_write(node, shard, &encoded, time_limit).await {
                AttemptOutcome::Done(reply) => {
                    self.nodes().record_leader(shard, node);
                    return codec::decode(&reply).map_err(|_| WriteError::InvalidReply(shard));
                }
                AttemptOutcome::NotLeader(leader) if leader != 0 && leader != node => {
                    self.nodes().record_leader(shard, leader);
                }
                AttemptOutcome::NotLeader(_) => self.nodes().forget_leader(shard),
                AttemptOutcome::NotApplied => {
                    self.nodes().forget_leader(shard);
                    if matches!(command, ShardCommand::Barrier { .. }) {
                        // A barrier sets the minimum catalog revision for checks, and a node accepts it only if it has
                        // that revision.
                        self.push_catalog(node, &snapshot);
                    }
                }
                AttemptOutcome::NotAccepting(reason) => {
                    // The node is transferring its leadership, so try the others meanwhile.
                    last_reason = Some(reason);
                    self.nodes().forget_leader(shard);
                }
                AttemptOutcome::Unknown => {
                    unanswered += 1;
                    self.nodes().forget_leader(shard);
                }
            }
            let delay = backoff.next_delay();
            if Instant::now() + delay >= deadline {
                return Err(match last_reason {
                    _ if unanswered > 0 => WriteError::OutcomeUnknown(shard),
                    Some(reason) => WriteError::NotAccepting { shard, reason },
                    None => WriteError::NoLeader(shard),
                });
            }
            sleep(delay).await;
        }
    }

    async fn try_write(&self, node: NodeId, shard: ShardId, command: &[u8], time_limit: Duration) -> AttemptOutcome {
        let snapshot = self.snapshot();
        let Ok(mut client) = self.nodes().client(&snapshot.catalog, node) else {
            return AttemptOutcome::NotApplied;
        };
        if time_limit.is_zero() {
            // Nothing was sent, so the write cannot have been applied.
            return AttemptOutcome::NotApplied;
        }
        let message = wire::ShardWriteRequest {
            shard: shard.0,
            command: command.to_vec(),
            limit_ms: u32::try_from(time_limit.as_millis()).unwrap_or(u32::MAX),
            generation: snapshot.catalog.generation(shard),
        };
        let request = nodes::request(&snapshot.catalog, node, message, time_limit);
        let outcome = match timeout(time_limit, client.write(request)).await {
            Ok(Ok(response)) => {
                let response = response.into_inner();
                if !self.verify_responder(node, response.node) {
                    // The node that responded may have applied the write.
                    return AttemptOutcome::Unknown;
                }
                response.outcome
            }
            Ok(Err(status)) => {
                tracing::debug!(node, shard = shard.0, code = ?status.code(), "write");
                // A broken connection may still have delivered the command.
                return match status.code() {
                    tonic::Code::NotFound | tonic::Code::InvalidArgument => AttemptOutcome::NotApplied,
                    // The node is overloaded, or its disk is unhealthy.
                    tonic::Code::ResourceExhausted => AttemptOutcome::NotAccepting(status.message().to_owned()),
                    // The address now belongs to a different node or cluster.
                    tonic::Code::FailedPrecondition => {
                        self.nodes().disconnect(node);
                        AttemptOutcome::NotApplied
                    }
                    _ => {
                        self.nodes().mark_unresponsive(node);
                        if never_left(&status) { AttemptOutcome::NotApplied } else { AttemptOutcome::Unknown }
                    }
                };
            }
            Err(_) => {
                self.nodes().mark_unresponsive(node);
                return AttemptOutcome::Unknown;
            }
        };
        match outcome {
            Some(Outcome::Reply(reply)) => AttemptOutcome::Done(reply),
            Some(Outcome::NotLeader(leader)) => AttemptOutcome::NotLeader(leader),
            Some(Outcome::Unknown(reason)) => {
                tracing::debug!(node, shard = shard.0, why = reason, "write outcome unknown");
                AttemptOutcome::Unknown
            }
            None => AttemptOutcome::Unknown,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn attempts_get_longer_only_if_time_remains_for_a_failover() {
        let limits = |remaining_ms| {
            [0, 1, 2, 99].map(|count| attempt_limit(count, Duration::from_millis(remaining_ms)).as_millis())
        };
        assert_eq!(limits(24_000), [1_000, 2_000, 4_000, 6_000]);
        assert_eq!(limits(4_000), [1_000; 4]);
        assert_eq!(limits(300), [300; 4]);
    }
}
