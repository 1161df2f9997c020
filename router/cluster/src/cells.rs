//! Reads and writes [cells](dnc_core::cell): versioned values in one shard that routers use to coordinate.

use std::time::Duration;

use dnc_core::codec;
use dnc_core::shard::cell::{CELL_SHARD, CellName, CoordinationCell};
use dnc_core::shard::command::{ShardCommand, ShardRejection, ShardReply};
use dnc_core::shard::query::{QueryResponse, ShardQuery};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::time::Instant;

use crate::cluster::SharedCluster;
use crate::{QueryError, WriteError};

const READ_TIMEOUT: Duration = Duration::from_secs(2);
/// The time limit for writing a cell.
pub const WRITE_TIMEOUT: Duration = Duration::from_secs(4);

/// Returns a cell's version and value, or 0 and the default value before the first write.
pub async fn read<T: DeserializeOwned + Default>(
    cluster: &SharedCluster,
    name: CellName,
) -> Result<(u64, T), QueryError> {
    let decode_error = QueryError::InvalidResponse(CELL_SHARD);
    match cluster.query(CELL_SHARD, &ShardQuery::Cell(name), Instant::now() + READ_TIMEOUT).await? {
        QueryResponse::Cell(CoordinationCell { version: 0, .. }) => Ok((0, T::default())),
        QueryResponse::Cell(CoordinationCell { version, bytes }) => {
            Ok((version, codec::decode(&bytes).map_err(|_| decode_error)?))
        }
        _ => Err(decode_error),
    }
}

/// Writes the next version of a cell if it is still at `version`. Returns false if it has changed, possibly through an
/// earlier attempt of this same write.
pub async fn compare_and_swap(
    cluster: &SharedCluster,
    name: CellName,
    version: u64,
    value: &(impl Serialize + Sync),
) -> Result<bool, WriteError> {
    let command = ShardCommand::SetCell(name, CoordinationCell { version: version + 1, bytes: codec::encode(value) });
    match cluster.write(CELL_SHARD, &command, Instant::now() + WRITE_TIMEOUT).await? {
        ShardReply::Done => Ok(true),
        ShardReply::Rejected(ShardRejection::ConcurrentChange) => Ok(false),
        _ => Err(WriteError::InvalidReply(CELL_SHARD)),
    }
}
