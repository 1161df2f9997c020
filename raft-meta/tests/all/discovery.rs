//! Tests of cluster discovery when a new process's voter addresses point to different clusters.

use anyhow::{Result, ensure};
use dnc_core::catalog::Catalog;
use dnc_meta_client::{CatalogCache, DiscoveryError, MetaClient, follow};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use crate::kit::{TIMEOUT, TestVoters, register, start_watcher};

async fn start_cluster(voters: u64) -> Result<TestVoters> {
    let mut cluster = TestVoters::new(voters)?;
    for id in 1..=voters {
        cluster.start(id)?;
    }
    for id in 1..=voters {
        cluster.wait_ready(id).await?;
    }
    Ok(cluster)
}

#[tokio::test(flavor = "multi_thread")]
async fn foreign_minority_is_ignored_and_tie_is_rejected() -> Result<()> {
    let (mut ours, other) = (start_cluster(3).await?, start_cluster(1).await?);
    let foreign = other.addresses(&[1]);
    let with_one_wrong = [foreign.clone(), ours.addresses(&[2, 3])].concat();
    let correctly_configured = ours.watch_catalog(&[1, 2, 3]);
    let snapshot = correctly_configured.cache.wait_for(TIMEOUT, |catalog| catalog.bootstrap.is_some()).await?;
    let cluster = snapshot.catalog.bootstrap.as_ref().map(|bootstrap| bootstrap.cluster);
    correctly_configured.shutdown().await?;

    // In repeated runs, the wrong voter is never followed, and proposals still succeed.
    for node in 1..=5 {
        let watcher = start_watcher(with_one_wrong.clone(), Catalog::default());
        let snapshot = watcher.cache.wait_for(TIMEOUT, |catalog| catalog.bootstrap.is_some()).await?;
        ensure!(snapshot.catalog.bootstrap.as_ref().map(|bootstrap| bootstrap.cluster) == cluster);
        watcher.client.propose(&register(node), TIMEOUT).await?;
        watcher.shutdown().await?;
    }

    let client = MetaClient::new([foreign, ours.addresses(&[2])].concat());
    let result = timeout(TIMEOUT, follow(client, CatalogCache::new(), CancellationToken::new())).await?;
    ensure!(matches!(result, Err(DiscoveryError::VotersDisagree(_))), "{result:?}");

    // The one remaining voter is enough, because it reports its peers' addresses.
    ours.stop(2).await?;
    ours.stop(3).await?;
    let alone = ours.watch_catalog(&[1, 2, 3]);
    let snapshot = alone.cache.wait_for(TIMEOUT, |catalog| catalog.bootstrap.is_some()).await?;
    ensure!(snapshot.catalog.bootstrap.as_ref().map(|bootstrap| bootstrap.cluster) == cluster);
    alone.shutdown().await
}
