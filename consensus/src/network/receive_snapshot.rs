//! The follower's side of a snapshot transfer. The data is written to a temporary keyspace, and only a complete,
//! verified snapshot is passed to Raft. A failed transfer leaves no data behind.

use std::sync::atomic::Ordering;
use std::time::Duration;

use dnc_priority::CpuShare;
use openraft::raft::SnapshotResponse;
use tonic::{Status, Streaming};

use crate::encoding::messages::MissingField;
use crate::encoding::wire::InstallSnapshotRequest;
use crate::encoding::wire::install_snapshot_request::Part as WirePart;
use crate::group::Group;
use crate::network::identity::RpcSender;
use crate::raft::raft_types::{Snapshot, SnapshotMeta, TypeConfig, Vote, position};
use crate::raft::replica::Replica;
use crate::raft::snapshot::{SnapshotData, SnapshotWriteError, SnapshotWriter, Totals};

/// Publishes the number of bytes received, and resets it on drop.
struct ProgressGuard<'a>(&'a Replica);

impl<'a> ProgressGuard<'a> {
    fn new(replica: &'a Replica) -> Self {
        replica.snapshot_bytes_received.store(0, Ordering::Relaxed);
        Self(replica)
    }

    fn add(&self, bytes: usize) {
        self.0.snapshot_bytes_received.fetch_add(bytes as u64, Ordering::Relaxed);
    }
}

impl Drop for ProgressGuard<'_> {
    fn drop(&mut self) {
        self.0.snapshot_bytes_received.store(0, Ordering::Relaxed);
    }
}

/// Receives and installs a snapshot.
pub(crate) async fn receive_snapshot(
    group: &Group,
    sender: RpcSender,
    mut parts: Streaming<InstallSnapshotRequest>,
    idle_timeout: Duration,
) -> Result<SnapshotResponse<TypeConfig>, Status> {
    let Some(WirePart::Header(header)) = next_part(&mut parts, idle_timeout).await? else {
        return Err(Status::invalid_argument("a snapshot must start with its header"));
    };
    let (vote, meta): (Vote, SnapshotMeta) =
        header.try_into().map_err(|error: MissingField| Status::invalid_argument(error.to_string()))?;
    sender.verify_vote(&vote)?;
    if group.has_applied(meta.last_log_id.as_ref().map(position)) {
        // A retry after a lost response. Raft needs no data to confirm that it already has the snapshot.
        return install(group, vote, Snapshot { meta, snapshot: SnapshotData::MetadataOnly }).await;
    }
    let progress = ProgressGuard::new(group.replica());
    let mut writer = SnapshotWriter::new(group.replica().store.epochs().create_temporary(group.id()));
    let state = loop {
        match next_part(&mut parts, idle_timeout).await? {
            Some(WirePart::Chunk(chunk)) => {
                progress.add(chunk.pairs.len());
                writer = write_chunk(writer, chunk.number, chunk.pairs).await?;
            }
            Some(WirePart::End(end)) => {
                let totals = Totals { chunks: end.chunks, pairs: end.pairs, checksum: end.checksum };
                break writer.finish(totals).map_err(to_status)?;
            }
            Some(WirePart::Header(_)) => return Err(Status::invalid_argument("a snapshot must have only one header")),
            None => return Err(to_status(SnapshotWriteError::MissingEnd)),
        }
    };
    install(group, vote, Snapshot { meta, snapshot: SnapshotData::Received(state) }).await
}

async fn install(group: &Group, vote: Vote, snapshot: Snapshot) -> Result<SnapshotResponse<TypeConfig>, Status> {
    group
        .raft()
        .install_full_snapshot(vote, snapshot)
        .await
        .map_err(|fatal| Status::aborted(format!("the replica has stopped: {fatal}")))
}

async fn next_part(
    parts: &mut Streaming<InstallSnapshotRequest>,
    idle_timeout: Duration,
) -> Result<Option<WirePart>, Status> {
    let message = tokio::time::timeout(idle_timeout, parts.message())
        .await
        .map_err(|_| Status::aborted(format!("received no snapshot data for {idle_timeout:?}")))??;
    match message {
        None => Ok(None),
        Some(InstallSnapshotRequest { part: Some(part) }) => Ok(Some(part)),
        Some(InstallSnapshotRequest { part: None }) => {
            Err(Status::invalid_argument("received an empty snapshot message"))
        }
    }
}

/// Writes a chunk on a blocking thread.
async fn write_chunk(mut writer: SnapshotWriter, number: u64, pairs: Vec<u8>) -> Result<SnapshotWriter, Status> {
    let written = tokio::task::spawn_blocking(move || {
        writer.wait_for_backlog();
        CpuShare::Quarter.run(|| writer.write_chunk(number, &pairs))?;
        Ok(writer)
    });
    match written.await {
        Ok(result) => result.map_err(to_status),
        Err(_) => Err(Status::aborted("failed to store the snapshot")),
    }
}

/// Converts an error to the status that aborts the transfer. The replica itself is unaffected.
fn to_status(error: SnapshotWriteError) -> Status {
    match error {
        SnapshotWriteError::Store(source) => {
            tracing::error!(error = &source as &dyn std::error::Error, "failed to store a received snapshot");
            Status::aborted("failed to store the snapshot")
        }
        other => Status::invalid_argument(other.to_string()),
    }
}
