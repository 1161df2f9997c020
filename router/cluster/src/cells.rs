//! Values in the [cells](dnc_core::cell) of a shard, by which routers take turns.

use std::time::Duration;

use dnc_core::cell::{CELL_SHARD, Cell, CellName};
use dnc_core::codec;
use dnc_core::command::{ShardCommand, ShardRefusal, ShardReply};
use dnc_core::query::{ShardAnswer, ShardQuery};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::time::Instant;

use crate::cluster::SharedCluster;
use crate::{QueryError, WriteError};

/// Time to read one.
const READ: Duration = Duration::from_secs(2);
/// Time to write one.
pub const WRITE: Duration = Duration::from_secs(4);

/// The version of a cell, and its value; the default before the first write.
pub async fn read<T: DeserializeOwned + Default>(
    cluster: &SharedCluster,
    name: CellName,
) -> Result<(u64, T), QueryError> {
    let unreadable = QueryError::BadAnswer(CELL_SHARD);
    match cluster.query(CELL_SHARD, &ShardQuery::Cell(name), Instant::now() + READ).await? {
        ShardAnswer::Cell(Cell { version: 0, .. }) => Ok((0, T::default())),
        ShardAnswer::Cell(Cell { version, bytes }) => Ok((version, codec::decode(&bytes).map_err(|_| unreadable)?)),
        _ => Err(unreadable),
    }
}

/// Replaces this version of a cell by the next. False if the cell has gone on: perhaps from an earlier attempt of this very write.
pub async fn replace(
    cluster: &SharedCluster,
    name: CellName,
    version: u64,
    value: &(impl Serialize + Sync),
) -> Result<bool, WriteError> {
    let command = ShardCommand::SetCell(name, Cell { version: version + 1, bytes: codec::encode(value) });
    match cluster.write(CELL_SHARD, &command, Instant::now() + WRITE).await? {
        ShardReply::Done => Ok(true),
        ShardReply::Refused(ShardRefusal::Overtaken) => Ok(false),
        _ => Err(WriteError::BadReply(CELL_SHARD)),
    }
}
