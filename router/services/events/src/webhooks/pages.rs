//! From feature level 7, the state of webhooks is spread over many shared values, so that no value grows with the number
//! of tenants, and a change rewrites little.

use std::collections::{BTreeMap, BTreeSet};

use dnc_cluster::{QueryError, SharedCluster, shared_values};
use dnc_core::base::ids::RequestId;
use dnc_core::shard::shared_value::SharedValueName;
use futures::{StreamExt, TryStreamExt};
use serde::de::DeserializeOwned;

/// Part of the stored format.
const PAGES: u128 = 1_024;
pub const MAX_CONCURRENT_REQUESTS: usize = 32;

/// The state of some webhooks, by ID.
pub type Page<T> = BTreeMap<RequestId, T>;

pub fn page_of(webhook: RequestId) -> u32 {
    (webhook.0 % PAGES) as u32
}

pub fn pages_of(webhooks: impl IntoIterator<Item = RequestId>) -> BTreeSet<u32> {
    webhooks.into_iter().map(page_of).collect()
}

/// Returns each page with its version.
pub async fn read<T: DeserializeOwned>(
    cluster: &SharedCluster,
    name: fn(u32) -> SharedValueName,
    pages: BTreeSet<u32>,
) -> Result<BTreeMap<u32, (u64, Page<T>)>, QueryError> {
    let read = |page| async move { Ok((page, shared_values::read(cluster, name(page)).await?)) };
    futures::stream::iter(pages).map(read).buffer_unordered(MAX_CONCURRENT_REQUESTS).try_collect().await
}
