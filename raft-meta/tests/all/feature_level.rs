//! Tests of raising and pinning the cluster's feature level (the features that all processes support), and of voters
//! whose software release is too old for it.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use dnc_consensus::{
    ApplyTransaction, ClusterId, GroupId, Host, HostOptions, Keyspace, LogPosition, MachineError, NodeId, Peers,
    StateMachine, Store, StoreOptions,
};
use dnc_core::base::release::{MAX_FEATURE_LEVEL, Release};
use dnc_core::catalog::{Catalog, CatalogRejection, Change, Decision};
use dnc_core::codec;
use dnc_meta::Error;
use dnc_meta_client::MetaClient;

use crate::kit::{TIMEOUT, TestVoters, eventually, node_id, register};

/// Registers or re-registers a node with a release that supports `level`.
async fn register_at_level(client: &MetaClient, node: u128, level: u32) -> Result<()> {
    let mut change = register(node);
    if let Change::RegisterNode { release, .. } = &mut change {
        *release = Release { version: format!("0.{level}.0"), level };
    }
    node_id(&client.propose(&change, TIMEOUT).await?).map(|_| ())
}

async fn expect_rejection(client: &MetaClient, change: Change) -> Result<CatalogRejection> {
    match client.propose(&change, TIMEOUT).await? {
        Decision::Rejected(error) => Ok(error),
        other => anyhow::bail!("expected a rejection: {other:?}"),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn level_rises_once_all_support_it_and_it_is_not_pinned() -> Result<()> {
    let voters = TestVoters::start_three().await?;
    let watcher = voters.watch_catalog(&[1, 2, 3]);
    let client = voters.client();
    for (node, level) in [(1, MAX_FEATURE_LEVEL), (2, MAX_FEATURE_LEVEL), (3, MAX_FEATURE_LEVEL - 1)] {
        register_at_level(&client, node, level).await?;
    }
    watcher.cache.wait_for(TIMEOUT, |catalog| catalog.level == MAX_FEATURE_LEVEL - 1).await?;
    let not_raised = CatalogRejection::LevelNotRaised { current: MAX_FEATURE_LEVEL - 1, requested: MAX_FEATURE_LEVEL };
    assert_eq!(
        expect_rejection(&client, Change::RaiseLevel { to: MAX_FEATURE_LEVEL }).await?,
        not_raised,
        "a node does not support the level"
    );
    client.propose(&Change::HoldLevel { cap: Some(MAX_FEATURE_LEVEL - 1) }, TIMEOUT).await?;
    register_at_level(&client, 3, MAX_FEATURE_LEVEL).await?;
    assert_eq!(
        expect_rejection(&client, Change::RaiseLevel { to: MAX_FEATURE_LEVEL }).await?,
        not_raised,
        "an operator pinned the level"
    );
    client.propose(&Change::HoldLevel { cap: None }, TIMEOUT).await?;
    let snapshot = watcher.cache.wait_for(TIMEOUT, |catalog| catalog.level == MAX_FEATURE_LEVEL).await?;
    ensure!(
        snapshot.catalog.nodes.values().all(|node| node.release.level == MAX_FEATURE_LEVEL),
        "{:?}",
        snapshot.catalog.nodes
    );
    watcher.shutdown().await
}

#[tokio::test(flavor = "multi_thread")]
async fn voters_report_their_releases_and_routers() -> Result<()> {
    let voters = TestVoters::start_three().await?;
    let watcher = voters.watch_catalog(&[2]);
    watcher.client.set_router("10.0.0.7:7400", || 0);
    // An existing watch reports the router only when it switches voters, so open a new one.
    let cache = dnc_meta_client::CatalogCache::new();
    let stop = tokio_util::sync::CancellationToken::new();
    let router = tokio::spawn(dnc_meta_client::follow(watcher.client.clone(), cache.clone(), stop.clone()));
    cache.wait_for(TIMEOUT, |catalog| catalog.bootstrap.is_some()).await?;
    let status = voters.client().voters().await.map_err(anyhow::Error::msg)?;
    let is_current = |release: &Option<dnc_proto::internal::Release>| {
        release.as_ref().is_some_and(|release| release.level == MAX_FEATURE_LEVEL)
    };
    ensure!(
        status.voters.len() == 3 && status.voters.iter().all(|voter| is_current(&voter.runs)),
        "{:?}",
        status.voters
    );
    let reported_router = status.routers.first().context("no router was reported")?;
    ensure!(reported_router.address == "10.0.0.7:7400" && is_current(&reported_router.runs), "{reported_router:?}");
    stop.cancel();
    router.await??;
    watcher.shutdown().await
}

#[tokio::test(flavor = "multi_thread")]
async fn outdated_voter_exits_without_publishing_new_level() -> Result<()> {
    let mut voters = TestVoters::new(1)?;
    voters.start(1)?;
    voters.wait_ready(1).await?;
    let client = MetaClient::new(voters.addresses(&[1]));
    let watcher = voters.watch_catalog(&[1]);
    for node in 1..=3 {
        register_at_level(&client, node, MAX_FEATURE_LEVEL + 1).await?;
    }
    watcher.cache.wait_for(TIMEOUT, |catalog| catalog.level == MAX_FEATURE_LEVEL).await?;
    // Raise the level as a leader on the next release would.
    let raised = client.propose(&Change::RaiseLevel { to: MAX_FEATURE_LEVEL + 1 }, Duration::from_secs(2)).await;
    ensure!(raised.is_err(), "{raised:?}");
    for _ in 0..2 {
        let error = voters.wait_for_exit(1).await?.expect_err("the voter should be too old");
        ensure!(matches!(error, Error::TooOld(_)), "{error:?}");
        ensure!(error.to_string().contains("is too old: it supports feature level"), "{error}");
        voters.start(1)?;
    }
    ensure!(watcher.cache.get().catalog.level == MAX_FEATURE_LEVEL, "the unsupported level was published");
    watcher.shutdown().await
}

/// The key of the catalog's first part, which holds all of a small catalog.
const CATALOG_KEY: &[u8] = b"catalog/\0\0\0\0";

/// Stores any catalog without validation, to simulate a newer release.
struct NewerRelease;

impl StateMachine for NewerRelease {
    fn load(&self, _: &Keyspace) -> Result<(), MachineError> {
        Ok(())
    }

    fn apply(&self, catalog: &[u8], tx: &mut ApplyTransaction<'_>) -> Result<Vec<u8>, MachineError> {
        tx.put(CATALOG_KEY, catalog);
        tx.commit()?;
        Ok(Vec::new())
    }

    fn appended(&self, _: LogPosition, _: &[u8]) {}

    fn truncated(&self, _: u64) {}

    fn applied(&self, _: LogPosition) {}
}

impl Peers for NewerRelease {
    fn address(&self, _: NodeId) -> Option<String> {
        None
    }
}

/// Opens a single voter's data directory, stores `to_write` if given, and returns the stored catalog bytes.
async fn stored_catalog(dir: &Path, cluster: u128, to_write: Option<&Catalog>) -> Result<Option<Vec<u8>>> {
    let store = Store::open(dir, StoreOptions::default())?;
    let close_watcher = store.close_watcher();
    let host = Host::new(store, ClusterId(cluster), 1, Arc::new(NewerRelease), HostOptions::default())?;
    let group = host.start_group(GroupId::META, Arc::new(NewerRelease)).await?;
    if let Some(catalog) = to_write {
        eventually("the voter is the leader", || group.is_leader()).await?;
        group.write(codec::encode(catalog), TIMEOUT).await?;
    }
    let stored = group.keyspace().get(CATALOG_KEY)?;
    drop(group);
    host.shutdown(TIMEOUT).await;
    drop(host);
    ensure!(close_watcher.wait_closed(TIMEOUT).await, "the store is still open");
    Ok(stored)
}

#[tokio::test(flavor = "multi_thread")]
async fn data_dir_with_higher_level_is_rejected_unmodified() -> Result<()> {
    let mut voters = TestVoters::new(1)?;
    voters.start(1)?;
    voters.wait_ready(1).await?;
    let watcher = voters.watch_catalog(&[1]);
    let snapshot = watcher.cache.wait_for(TIMEOUT, |catalog| catalog.bootstrap.is_some()).await?;
    let cluster = snapshot.catalog.bootstrap.as_ref().context("the cluster is not bootstrapped")?.cluster;
    watcher.shutdown().await?;
    voters.stop(1).await?;
    let newer = Catalog { level: MAX_FEATURE_LEVEL + 1, ..snapshot.catalog.clone() };
    let before = stored_catalog(&voters.data_dir(1), cluster, Some(&newer)).await?;
    ensure!(before == Some(codec::encode(&newer)), "the catalog was not stored");
    for _ in 0..2 {
        voters.start(1)?;
        let error = voters.wait_for_exit(1).await?.expect_err("the voter should be too old");
        ensure!(matches!(error, Error::TooOld(_)), "{error:?}");
        ensure!(stored_catalog(&voters.data_dir(1), cluster, None).await? == before, "the stored catalog changed");
    }
    Ok(())
}
