//! Reads the history of numbers from a shard, page by page.

use dnc_core::base::ids::ShardId;
use dnc_core::shard::command::MAX_BATCH;
use dnc_core::shard::number_history::{HistoryPage, HistoryQuery};
use dnc_core::shard::query::{QueryResponse, ShardQuery};
use tokio::time::Instant;

use crate::{QueryError, SharedCluster};

/// The history of all of the query's numbers. An error comes with the history of those before it.
pub async fn read(
    cluster: &SharedCluster,
    shard: ShardId,
    query: &HistoryQuery,
    deadline: Instant,
) -> Result<HistoryPage, (HistoryPage, QueryError)> {
    let mut merged = HistoryPage::default();
    while let Some(next) = query.numbers[merged.numbers.len()..].chunks(MAX_BATCH).next() {
        let request = HistoryQuery { tenant: query.tenant, numbers: next.to_vec(), versions: query.versions.clone() };
        match cluster.query(shard, &ShardQuery::NumberHistory(request), deadline).await {
            Ok(QueryResponse::NumberHistory(page)) if (1..=next.len()).contains(&page.numbers.len()) => {
                merged.numbers.extend(page.numbers);
                merged.deleted.extend(page.deleted);
                merged.revision = merged.revision.max(page.revision);
            }
            Ok(_) => return Err((merged, QueryError::InvalidResponse(shard))),
            Err(error) => return Err((merged, error)),
        }
    }
    Ok(merged)
}
