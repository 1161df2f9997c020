//! Writing to a shard's log: find the leader, and repeat until it is done or the time is up.
//!
//! Every command is safe to repeat, so an attempt whose outcome is unknown is simply made again.

use std::time::Duration;

use dnc_core::codec;
use dnc_core::command::{ShardCommand, ShardReply};
use dnc_core::ids::{NodeId, ShardId};
use dnc_meta_client::nodes;
use dnc_proto::internal as wire;
use dnc_proto::internal::shard_write_response::Outcome;
use dnc_proto::status::never_left;
use dnc_retry::RetryPolicy;
use tokio::time::{Instant, sleep, timeout};

use super::ClusterClient;

/// How long one attempt may take: longer than a commit, shorter than an election.
const ATTEMPT: Duration = Duration::from_millis(1_000);
/// Delays between attempts.
const RETRY: RetryPolicy = RetryPolicy::exact(Duration::from_millis(10), Duration::from_millis(200));

/// Why a write was not acknowledged.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum WriteError {
    /// Surely not done: no leader took it.
    #[error("no leader of shard {0} was found in time")]
    NoLeader(ShardId),
    /// Surely not done: its leader takes no writes now, and nobody else took over in time.
    #[error("shard {shard} is not accepting writes: {why}")]
    Held {
        /// The shard.
        shard: ShardId,
        /// What the leader's node says.
        why: String,
    },
    /// It may have been done, or may still be. Repeating it is safe.
    #[error("shard {0} did not respond in time; the write may have been applied, and it is safe to retry")]
    Unknown(ShardId),
    /// The shards are not placed yet.
    #[error("the shards are not placed yet")]
    NotPlaced,
    /// The reply cannot be read.
    #[error("failed to decode the response of shard {0}")]
    BadReply(ShardId),
}

/// How one attempt ended.
enum Attempt {
    Done(Vec<u8>),
    NotLeader(NodeId),
    Unknown,
    Refused,
    /// Refused for now, and why.
    Held(String),
}

// === impl ClusterClient ===

impl ClusterClient {
    /// Writes a command to a shard's log. Its reply, once it is committed and applied on the leader.
    pub async fn write(
        &self,
        shard: ShardId,
        command: &ShardCommand,
        deadline: Instant,
    ) -> Result<ShardReply, WriteError> {
        let encoded = codec::encode(command);
        let mut maybe_done = false;
        let mut held = None;
        let mut backoff = RETRY.backoff();
        let mut turn = self.nodes().turn();
        loop {
            let known = self.known();
            // While a replica moves, the new one may lead before the shard map names it.
            let hosts = known.catalog.hosts(shard);
            if hosts.is_empty() {
                return Err(WriteError::NotPlaced);
            }
            let hinted = self.nodes().leader(shard);
            let node = hinted.unwrap_or_else(|| {
                turn += 1;
                hosts[turn % hosts.len()]
            });
            match self.attempt(node, shard, &encoded, deadline).await {
                Attempt::Done(reply) => {
                    self.nodes().note_leader(shard, node);
                    return codec::decode(&reply).map_err(|_| WriteError::BadReply(shard));
                }
                Attempt::NotLeader(leader) if leader != 0 && leader != node => {
                    self.nodes().note_leader(shard, leader);
                }
                Attempt::NotLeader(_) => self.nodes().forget_leader(shard),
                Attempt::Refused => {
                    self.nodes().forget_leader(shard);
                    if matches!(command, ShardCommand::Barrier { .. }) {
                        // A node takes a barrier only for a catalog that it knows.
                        self.offer_soon(node, &known);
                    }
                }
                Attempt::Held(why) => {
                    // It hands its leadership over: the others are asked meanwhile.
                    held = Some(why);
                    self.nodes().forget_leader(shard);
                }
                Attempt::Unknown => {
                    maybe_done = true;
                    self.nodes().forget_leader(shard);
                }
            }
            let pause = backoff.next_delay();
            if Instant::now() + pause >= deadline {
                return Err(match held {
                    _ if maybe_done => WriteError::Unknown(shard),
                    Some(why) => WriteError::Held { shard, why },
                    None => WriteError::NoLeader(shard),
                });
            }
            sleep(pause).await;
        }
    }

    async fn attempt(&self, node: NodeId, shard: ShardId, command: &[u8], deadline: Instant) -> Attempt {
        let known = self.known();
        let Ok(mut client) = self.nodes().client(&known.catalog, node) else {
            return Attempt::Refused;
        };
        let limit = deadline.saturating_duration_since(Instant::now()).min(ATTEMPT);
        if limit.is_zero() {
            // Nothing is sent, so nothing can be done.
            return Attempt::Refused;
        }
        let message = wire::ShardWriteRequest {
            shard: shard.0,
            command: command.to_vec(),
            limit_ms: u32::try_from(limit.as_millis()).unwrap_or(u32::MAX),
            generation: known.catalog.generation(shard),
        };
        let request = nodes::request(&known.catalog, node, message, limit);
        let outcome = match timeout(limit, client.write(request)).await {
            Ok(Ok(response)) => {
                let response = response.into_inner();
                if !self.is_from(node, response.node) {
                    // Whoever it was may have done it.
                    return Attempt::Unknown;
                }
                response.outcome
            }
            Ok(Err(status)) => {
                tracing::debug!(node, shard = shard.0, code = ?status.code(), "write");
                // A connection that broke may have carried the command.
                return match status.code() {
                    tonic::Code::NotFound | tonic::Code::InvalidArgument => Attempt::Refused,
                    // Too much at once, or a disk that is not well.
                    tonic::Code::ResourceExhausted => Attempt::Held(status.message().to_owned()),
                    // Another node, or another cluster's, listens there.
                    tonic::Code::FailedPrecondition => {
                        self.nodes().disconnect(node);
                        Attempt::Refused
                    }
                    _ => {
                        self.nodes().suspect(node);
                        if never_left(&status) { Attempt::Refused } else { Attempt::Unknown }
                    }
                };
            }
            Err(_) => {
                self.nodes().suspect(node);
                return Attempt::Unknown;
            }
        };
        match outcome {
            Some(Outcome::Reply(reply)) => Attempt::Done(reply),
            Some(Outcome::NotLeader(leader)) => Attempt::NotLeader(leader),
            Some(Outcome::Unknown(why)) => {
                tracing::debug!(node, shard = shard.0, why, "write outcome unknown");
                Attempt::Unknown
            }
            None => Attempt::Unknown,
        }
    }
}
