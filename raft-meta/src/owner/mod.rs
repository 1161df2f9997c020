//! Determines which process owns a data directory. This runs before anything is opened for writing, so that a directory
//! configured by mistake is rejected unmodified and never treated as having lost its data.
//!
//! `dnc_data_dir` reads the owner file. This module adds the checks that need the store or the network.

mod duplicate;
mod store;

use std::path::Path;
use std::time::Duration;

use dnc_consensus::ClusterId;
use dnc_data_dir::{Owner, Ownership, OwnershipError};
use dnc_meta_client::channel;
use dnc_meta_client::discovery::majority;
use dnc_proto::internal::meta_service_client::MetaServiceClient;
use dnc_proto::internal::{HelloRequest, HelloResponse};
use dnc_tls::Tls;
use futures::future::join_all;
use tokio::time::timeout;

const HELLO_TIMEOUT: Duration = Duration::from_secs(1);

/// Returns the owners recorded in `dir`. There are several only if it was once used by mistake. Read-only and blocking.
pub fn find(dir: &Path) -> Result<Vec<Ownership>, OwnershipError> {
    dnc_data_dir::find_owners(dir, store::owners)
}

/// Verifies that `ours` may use `dir`, and returns the recorded owner, if any. Read-only and blocking.
pub fn check(dir: &Path, ours: Owner) -> Result<Option<Ownership>, OwnershipError> {
    let owners = find(dir)?;
    if let Some(recorded) = owners.iter().find(|recorded| recorded.owner.is_compatible_with(ours)) {
        return Ok(Some(*recorded));
    }
    let dir = dir.to_owned();
    match owners.first().map(|recorded| recorded.owner) {
        None => Ok(None),
        Some(Owner::Backups) => Err(OwnershipError::Backups { dir, ours }),
        Some(theirs) => Err(OwnershipError::OtherOwner { dir, theirs, ours }),
    }
}

/// Like [`check`], but also verifies that `dir` belongs to the cluster of `voters` (each `host:port`) and not to a
/// running node. These checks are skipped if the peers do not respond. Call it before the process serves any requests.
pub async fn admit(dir: &Path, ours: Owner, voters: &[String], tls: &Tls) -> Result<Option<Ownership>, OwnershipError> {
    let recorded = check(dir, ours)?;
    let Some(Ownership { owner, cluster: Some(cluster) }) = recorded else { return Ok(recorded) };
    let Some(theirs) = majority_cluster(voters, tls).await else { return Ok(recorded) };
    let dir = || dir.to_owned();
    if theirs != cluster {
        return Err(OwnershipError::OtherCluster { dir: dir(), cluster, theirs, ours });
    }
    if let Owner::Node(Some(node)) = owner
        && let Some(address) = duplicate::find_running_node(node, cluster, voters, tls).await
    {
        return Err(OwnershipError::AlreadyRunning { dir: dir(), node, address });
    }
    Ok(recorded)
}

/// Whether any of these voters reports that it deliberately accepts unauthenticated connections.
pub async fn any_voter_allows_unauthenticated(voters: &[String]) -> bool {
    hello(voters, &Tls::plaintext()).await.iter().any(|voter| voter.is_open)
}

/// The cluster that more than half of these voters report, if any.
async fn majority_cluster(voters: &[String], tls: &Tls) -> Option<ClusterId> {
    let responses = hello(voters, tls).await;
    majority(responses.iter().filter_map(|voter| voter.cluster.parse().ok()), voters.len())
}

/// Queries all voters, and returns the responses of the reachable ones.
async fn hello(voters: &[String], tls: &Tls) -> Vec<HelloResponse> {
    let requests = voters.iter().map(|address| async move {
        let mut service = MetaServiceClient::new(channel(tls, address).ok()?);
        Some(timeout(HELLO_TIMEOUT, service.hello(HelloRequest::default())).await.ok()?.ok()?.into_inner())
    });
    join_all(requests).await.into_iter().flatten().collect()
}

#[cfg(test)]
mod tests;
