//! Reads and writes [shared values](dnc_core::shard::shared_value): versioned values in one shard that routers use to coordinate.

use std::time::Duration;

use dnc_core::codec;
use dnc_core::shard::command::{ShardCommand, ShardRejection, ShardReply};
use dnc_core::shard::query::{QueryResponse, ShardQuery};
use dnc_core::shard::shared_value::{SHARED_VALUE_SHARD, SharedValue, SharedValueName};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::time::Instant;

use crate::cluster::SharedCluster;
use crate::{QueryError, WriteError};

const READ_TIMEOUT: Duration = Duration::from_secs(2);
/// The time limit for writing a shared value.
pub const WRITE_TIMEOUT: Duration = Duration::from_secs(4);

/// Returns a shared value's version and content, or 0 and the default value before the first write.
pub async fn read<T: DeserializeOwned + Default>(
    cluster: &SharedCluster,
    name: SharedValueName,
) -> Result<(u64, T), QueryError> {
    let decode_error = QueryError::InvalidResponse(SHARED_VALUE_SHARD);
    match cluster.query(SHARED_VALUE_SHARD, &ShardQuery::SharedValue(name), Instant::now() + READ_TIMEOUT).await? {
        QueryResponse::SharedValue(SharedValue { version: 0, .. }) => Ok((0, T::default())),
        QueryResponse::SharedValue(SharedValue { version, bytes }) => {
            Ok((version, codec::decode(&bytes).map_err(|_| decode_error)?))
        }
        _ => Err(decode_error),
    }
}

/// Writes the next version of a shared value if it is still at `version`. Returns false if it has changed, possibly through an
/// earlier attempt of this same write.
pub async fn compare_and_swap(
    cluster: &SharedCluster,
    name: SharedValueName,
    version: u64,
    value: &(impl Serialize + Sync),
) -> Result<bool, WriteError> {
    let command = ShardCommand::SetSharedValue(name, SharedValue { version: version + 1, bytes: codec::encode(value) });
    match cluster.write(SHARED_VALUE_SHARD, &command, Instant::now() + WRITE_TIMEOUT).await? {
        ShardReply::Done => Ok(true),
        ShardReply::Rejected(ShardRejection::ConcurrentChange) => Ok(false),
        _ => Err(WriteError::InvalidReply(SHARED_VALUE_SHARD)),
    }
}
