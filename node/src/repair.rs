//! Recovery from corruption: the node requests approval to discard its data, moves the data aside, and rejoins with a
//! new ID.
//!
//! Nothing is repaired in place. All replicas share the files of one store, so corruption cannot be confined to one of
//! them. And a replica that has lost Raft votes or log entries must never vote under its old ID, whereas a new ID has
//! made no promises. Until the meta group approves, the node serves the data that it can still read.

use std::ops::ControlFlow;
use std::path::Path;
use std::time::Duration;

use dnc_consensus::Host;
use dnc_core::base::ids::NodeId;
use dnc_core::catalog::{Catalog, CatalogRejection, Change, Decision, RepairState};
use dnc_meta_client::{CatalogCache, MetaClient, ProposeError};
use dnc_retry::{RetryPolicy, retry_until_done};
use jiff::Timestamp;
use tokio::sync::watch;

use crate::Error;
use crate::card::NodeCard;

const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(5);
const RETRY: RetryPolicy = RetryPolicy::fixed(Duration::from_millis(500));
/// How often to log that the node is still waiting.
const REMINDER_INTERVAL: Duration = Duration::from_secs(60);

/// Returns when this node must discard its data and has approval to do so. Never returns on a healthy node.
///
/// The triggers are corruption found in this run, corruption reported by an earlier run, and a recovery of this node's
/// shards without it.
pub async fn wait_until_discardable(
    mut corruption: watch::Receiver<Option<String>>,
    incarnation: u128,
    node: NodeId,
    host: Host,
    meta: MetaClient,
    cache: CatalogCache,
) {
    tokio::select! {
        details = wait_for_corruption(&mut corruption) => log_corruption(node, &details),
        () = wait_for_catalog(&cache, |catalog| catalog.rebalance.repairs.contains_key(&node)) => {
            tracing::warn!(node, "this node found corrupt data before it restarted");
        }
        () = wait_for_catalog(&cache, |catalog| catalog.recoveries.is_declared_lost(node)) => {
            tracing::error!(
                node,
                "this node's shards were recovered without it; it will discard its data and rejoin with a new ID"
            );
        }
    }
    // A leader that cannot read its log cannot catch up its followers.
    host.hand_over().await;
    request_discard(incarnation, &meta, &cache).await;
}

/// Waits until the store finds corruption, and returns its description.
async fn wait_for_corruption(corruption: &mut watch::Receiver<Option<String>>) -> String {
    let found = corruption.wait_for(Option::is_some).await.ok().and_then(|found| found.clone());
    match found {
        Some(details) => details,
        // The store was dropped, so the node is shutting down.
        None => std::future::pending().await,
    }
}

/// Logs the corruption and counts it in a metric.
pub fn log_corruption(node: NodeId, details: &str) {
    metrics::counter!("dnc_node_damage_total", "node" => node.to_string()).increment(1);
    tracing::error!(node, what = details, "found corrupt data on this node; requesting automatic replacement");
}

/// Requests approval to discard the data directory identified by `incarnation`. Returns when the meta group approves,
/// or if it no longer knows the node.
pub async fn request_discard(incarnation: u128, meta: &MetaClient, cache: &CatalogCache) {
    let Some((node, report_revision)) = report_corruption(incarnation, meta).await else { return };
    tracing::warn!(node, "waiting for approval to discard this node's data");
    // Ignore catalogs that predate the report.
    let approval = wait_for_catalog(cache, |catalog| {
        catalog.revision >= report_revision && catalog.rebalance.repairs.get(&node) != Some(&RepairState::Waiting)
    });
    tokio::pin!(approval);
    while tokio::time::timeout(REMINDER_INTERVAL, &mut approval).await.is_err() {
        tracing::warn!(
            node,
            "still waiting for approval: a shard would lose its quorum, a plan is running, or another node is \
             being replaced"
        );
    }
}

/// Moves the corrupt data aside. Blocks on disk I/O.
pub fn quarantine(card: NodeCard, dir: &Path) -> Result<(), Error> {
    let timestamp = Timestamp::now().strftime("%Y%m%dT%H%M%SZ").to_string();
    card.quarantine(dir, &timestamp).map_err(Error::Card)?;
    tracing::warn!(folder = %dir.display(), kept = format!("damaged-{timestamp}"), "moved the corrupt data aside");
    Ok(())
}

/// Notifies the meta group that this node replaces the one that discarded its data.
pub async fn register_replacement(old_incarnation: u128, incarnation: u128, meta: &MetaClient) {
    let attempt = || async {
        match meta.propose(&Change::RecordNodeRepair { old_incarnation, incarnation }, ATTEMPT_TIMEOUT).await {
            // The old node was already retired or replaced, so continue as an ordinary new node.
            Ok(Decision::Rejected(rejection @ (CatalogRejection::NoRepair(_) | CatalogRejection::UnknownDataDir))) => {
                tracing::warn!(why = %rejection, "there is no corrupt node to replace; continuing as a new node");
                return ControlFlow::Break(());
            }
            // A retry may succeed. Without one, the old node's replicas would never be rebuilt.
            Ok(Decision::Rejected(rejection)) => {
                tracing::warn!(why = %rejection, "failed to replace the corrupt node; retrying")
            }
            Ok(_) => return ControlFlow::Break(()),
            Err(error) => tracing::warn!(%error, "failed to replace the corrupt node; retrying"),
        }
        ControlFlow::Continue(())
    };
    retry_until_done(RETRY, attempt).await
}

/// Reports corruption, retrying until the meta group has recorded it. Returns the node ID and the catalog revision of
/// the report, or `None` if the node is no longer a member.
async fn report_corruption(incarnation: u128, meta: &MetaClient) -> Option<(NodeId, u64)> {
    let attempt = || async {
        match meta.propose(&Change::ReportCorruption { incarnation }, ATTEMPT_TIMEOUT).await {
            Ok(Decision::Node { id, revision }) => return ControlFlow::Break(Some((id, revision))),
            Ok(Decision::Rejected(CatalogRejection::UnknownDataDir)) => return ControlFlow::Break(None),
            Ok(other) => tracing::error!(?other, "unexpected response to the corruption report; retrying"),
            Err(ProposeError::Rejected(reason)) => {
                tracing::error!(why = reason, "corruption report rejected; retrying")
            }
            Err(error) => tracing::warn!(%error, "failed to report the corruption; retrying"),
        }
        ControlFlow::Continue(())
    };
    retry_until_done(RETRY, attempt).await
}

async fn wait_for_catalog(cache: &CatalogCache, predicate: impl Fn(&Catalog) -> bool) {
    while cache.wait_for(REMINDER_INTERVAL, &predicate).await.is_err() {}
}
