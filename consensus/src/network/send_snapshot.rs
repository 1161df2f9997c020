//! The leader's side of a snapshot transfer.

use std::sync::Arc;
use std::time::Duration;

use futures::stream;
use openraft::errors::StreamingError;
use openraft::raft::SnapshotResponse;
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, watch};

use crate::encoding::wire::install_snapshot_request::Part as WirePart;
use crate::encoding::wire::{InstallSnapshotRequest, SnapshotChunk, SnapshotEnd};
use crate::error::StoreError;
use crate::network::client::{format_status, unreachable};
use crate::network::pool::{GroupGeneration, Pool, TrafficClass};
use crate::network::throttle::Throttle;
use crate::raft::raft_types::{Snapshot, TypeConfig, Vote};
use crate::raft::snapshot::{Part, SnapshotData, SnapshotReader};
use crate::types::NodeId;

/// The state of the request stream, through which it reports to the task that awaits the response.
struct TransferState {
    /// The number of parts that the connection has consumed.
    sent: watch::Sender<u64>,
    /// The error from reading the state, if any. A request stream cannot carry errors.
    failure: Arc<Mutex<Option<StoreError>>>,
    throttle: Arc<Throttle>,
    /// Released after the last part, so that another transfer can start while the peer installs this snapshot.
    _permit: OwnedSemaphorePermit,
}

/// Sends a snapshot and waits until the peer has installed or rejected it.
pub(crate) async fn send_snapshot(
    pool: &Pool,
    to: NodeId,
    group_generation: GroupGeneration,
    vote: Vote,
    snapshot: Snapshot,
) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
    let SnapshotData::Outgoing(outgoing) = snapshot.snapshot else {
        return Err(unreachable("a snapshot without contents cannot be sent").into());
    };
    let permit = pool.throttle.acquire_slot().await;
    let connection = pool.get(to, TrafficClass::Snapshot).map_err(unreachable)?;
    let (sent, mut progress) = watch::channel(0);
    let failure = Arc::new(Mutex::new(None));
    let transfer = TransferState { sent, failure: failure.clone(), throttle: pool.throttle.clone(), _permit: permit };
    let header = WirePart::Header((vote, snapshot.meta).into());
    let parts = request_stream(InstallSnapshotRequest { part: Some(header) }, outgoing, transfer);
    let request = pool.envelope(to, group_generation).wrap(parts);
    let progress_timeout = Duration::from_millis(pool.options.snapshot_progress_ms);
    let install_timeout = Duration::from_millis(pool.options.snapshot_install_ms);

    let mut client = connection.client.clone();
    let response = client.install_snapshot(request);
    tokio::pin!(response);
    let response = loop {
        // Each part resets the progress timeout. After the last part, the install timeout applies.
        let progressed = tokio::select! {
            response = &mut response => break response,
            progressed = tokio::time::timeout(progress_timeout, progress.changed()) => progressed,
        };
        match progressed {
            Ok(Ok(())) => {}
            // Everything was sent.
            Ok(Err(_)) => match tokio::time::timeout(install_timeout, &mut response).await {
                Ok(response) => break response,
                Err(_) => {
                    let reason = format!("node {to} did not install the snapshot within {install_timeout:?}");
                    return Err(unreachable(reason).into());
                }
            },
            Err(_) => {
                return Err(unreachable(format!(
                    "the snapshot transfer to node {to} stalled for {progress_timeout:?}"
                ))
                .into());
            }
        }
    };
    if let Some(error) = failure.lock().take() {
        // Not reported as a storage error, which would stop the replica. If the store is really broken, Raft log
        // operations will fail too.
        return Err(unreachable(format!("failed to read the state to send: {error}")).into());
    }
    match response {
        Ok(response) => SnapshotResponse::try_from(response.into_inner()).map_err(|error| unreachable(error).into()),
        Err(status) => {
            pool.report_failure(&connection, &status);
            Err(unreachable(format_status(to, &status)).into())
        }
    }
}

/// Streams the header and then the snapshot's parts. A read error ends the stream without the end marker, so the
/// receiver discards the data.
fn request_stream(
    header: InstallSnapshotRequest,
    outgoing: SnapshotReader,
    transfer: TransferState,
) -> impl futures::Stream<Item = InstallSnapshotRequest> + Send + 'static {
    stream::unfold((Some(header), outgoing, transfer), |(header, mut outgoing, transfer)| async move {
        transfer.sent.send_modify(|sent| *sent += 1);
        if let Some(header) = header {
            return Some((header, (None, outgoing, transfer)));
        }
        let part = match outgoing.next().await? {
            Ok(Part::Chunk { number, pairs }) => {
                transfer.throttle.acquire_bytes(pairs.len()).await;
                WirePart::Chunk(SnapshotChunk { number, pairs })
            }
            Ok(Part::End(totals)) => {
                WirePart::End(SnapshotEnd { chunks: totals.chunks, pairs: totals.pairs, checksum: totals.checksum })
            }
            Err(error) => {
                *transfer.failure.lock() = Some(error);
                return None;
            }
        };
        Some((InstallSnapshotRequest { part: Some(part) }, (None, outgoing, transfer)))
    })
}
