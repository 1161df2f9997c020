//! Proposes commands to a shard's Raft log.

use std::time::Duration;

use dnc_consensus::WriteError;
use dnc_core::base::ids::ShardId;
use dnc_core::codec;
use dnc_core::shard::command::ShardCommand;
use dnc_proto::internal as wire;
use dnc_proto::internal::shard_write_response::Outcome;
use tonic::Status;

use super::{MAX_TIMEOUT, Service};

/// How long a barrier command, which sets the minimum catalog revision for checks, waits for that revision. It is
/// usually about to arrive.
const CATALOG_WAIT_TIMEOUT: Duration = Duration::from_millis(500);

// === impl Service ===

impl Service {
    /// `Err` guarantees that the command was not written. An indeterminate write returns `Outcome::Unknown`.
    pub(super) async fn handle_write(
        &self,
        request: wire::ShardWriteRequest,
    ) -> Result<wire::ShardWriteResponse, Status> {
        // An undecodable log entry would stop every replica.
        let (_, command) = codec::decode::<ShardCommand>(&request.command)
            .map(ShardCommand::into_parts)
            .map_err(|error| Status::invalid_argument(format!("failed to decode the shard command: {error}")))?;
        let shard = ShardId(request.shard);
        let replica = self.find_replica(shard, request.generation)?;
        let timeout = Duration::from_millis(request.limit_ms.into()).min(MAX_TIMEOUT);
        if let ShardCommand::Barrier { revision } = command {
            self.require_revision(revision, timeout).await?;
        }
        let outcome = match replica.group.write(request.command, timeout).await {
            Ok((_, reply)) => Outcome::Reply(reply),
            Err(WriteError::NotLeader { leader }) => Outcome::NotLeader(leader.unwrap_or(0)),
            Err(error @ WriteError::TooLarge { .. }) => return Err(Status::invalid_argument(error.to_string())),
            Err(WriteError::Stopped) => return Err(no_replica(shard)),
            Err(WriteError::ReadOnly(reason)) => return Err(Status::resource_exhausted(reason)),
            Err(error @ WriteError::Unknown(_)) => Outcome::Unknown(error.to_string()),
        };
        Ok(wire::ShardWriteResponse { outcome: Some(outcome), node: self.identity.node })
    }

    /// Rejects a barrier for a catalog revision that this node does not have. Once a barrier is in the log, no check
    /// may use an older catalog, so a nonexistent revision would block all checks.
    async fn require_revision(&self, revision: u64, timeout: Duration) -> Result<(), Status> {
        let wait = CATALOG_WAIT_TIMEOUT.min(timeout / 2);
        match self.cache.wait_for(wait, |catalog| catalog.revision >= revision).await {
            Ok(_) => Ok(()),
            Err(_) => {
                let current = self.cache.get().catalog.revision;
                Err(Status::invalid_argument(format!(
                    "the barrier is for revision {revision}, but this node's catalog is at revision {current}: send \
                     it the newer catalog first"
                )))
            }
        }
    }
}

pub(super) fn no_replica(shard: ShardId) -> Status {
    Status::not_found(format!("shard {shard} has no running replica on this node"))
}
