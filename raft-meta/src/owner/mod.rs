//! Whose data a folder holds: asked before anything in it is opened for writing, so that a folder that was given by mistake is
//! refused as it is, and never taken for one whose data was lost.
//!
//! `dnc_data_dir` reads the owner file. This module adds the checks that need the store or the network.

mod duplicate;
mod store;

use std::path::Path;
use std::time::Duration;

use dnc_consensus::ClusterId;
use dnc_data_dir::{Found, NotOurs, Owner};
use dnc_meta_client::channel;
use dnc_meta_client::discovery::most;
use dnc_proto::internal::meta_service_client::MetaServiceClient;
use dnc_proto::internal::{HelloRequest, HelloResponse};
use dnc_tls::Tls;
use futures::future::join_all;
use tokio::time::timeout;

/// Time for the voters to say which cluster they belong to.
const ANSWER: Duration = Duration::from_secs(1);

/// What a folder says of itself; of several only if it was used by mistake before. Reads, and changes nothing. Blocks.
pub fn find(folder: &Path) -> Result<Vec<Found>, NotOurs> {
    dnc_data_dir::find(folder, store::owners)
}

/// Makes sure that a folder may be used by who was given it; what it says, if anything. Changes nothing. Blocks.
pub fn check(folder: &Path, ours: Owner) -> Result<Option<Found>, NotOurs> {
    let found = find(folder)?;
    if let Some(found) = found.iter().find(|found| found.owner.is_like(ours)) {
        return Ok(Some(*found));
    }
    let folder = folder.to_owned();
    match found.first().map(|found| found.owner) {
        None => Ok(None),
        Some(Owner::Backups) => Err(NotOurs::Backups { folder, ours }),
        Some(theirs) => Err(NotOurs::Other { folder, theirs, ours }),
    }
}

/// The same, and that it is of the cluster of these voters, each `host:port`, and of no node that runs: as far as they answer.
/// To be asked before the process answers anybody.
pub async fn admit(folder: &Path, ours: Owner, voters: &[String], tls: &Tls) -> Result<Option<Found>, NotOurs> {
    let found = check(folder, ours)?;
    let Some(Found { owner, cluster: Some(cluster) }) = found else { return Ok(found) };
    let Some(theirs) = cluster_of_most(voters, tls).await else { return Ok(found) };
    let folder = || folder.to_owned();
    if theirs != cluster {
        return Err(NotOurs::OtherCluster { folder: folder(), cluster, theirs, ours });
    }
    if let Owner::Node(Some(node)) = owner
        && let Some(address) = duplicate::answers(node, cluster, voters, tls).await
    {
        return Err(NotOurs::Runs { folder: folder(), node, address });
    }
    Ok(found)
}

/// Whether one of these voters serves whoever reaches it, and says that this is meant.
pub async fn is_open(voters: &[String]) -> bool {
    hello(voters, &Tls::clear()).await.iter().any(|voter| voter.is_open)
}

/// The cluster of more than half of these voters, if so many agree.
async fn cluster_of_most(voters: &[String], tls: &Tls) -> Option<ClusterId> {
    let heard = hello(voters, tls).await;
    most(heard.iter().filter_map(|voter| voter.cluster.parse().ok()), voters.len())
}

/// What those of the voters say that answer.
async fn hello(voters: &[String], tls: &Tls) -> Vec<HelloResponse> {
    let asked = voters.iter().map(|address| async move {
        let mut service = MetaServiceClient::new(channel(tls, address).ok()?);
        Some(timeout(ANSWER, service.hello(HelloRequest::default())).await.ok()?.ok()?.into_inner())
    });
    join_all(asked).await.into_iter().flatten().collect()
}

#[cfg(test)]
mod tests;
