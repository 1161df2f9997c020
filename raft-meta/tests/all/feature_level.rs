//! The cluster's feature level: when it rises, who holds it back, and who is too old for it.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use dnc_consensus::{
    ClusterId, GroupId, Host, HostOptions, Keyspace, LogPosition, Machine, MachineError, NodeId, Peers, Store,
    StoreOptions, Transition,
};
use dnc_core::catalog::{Catalog, Change, Decision, Refusal};
use dnc_core::codec;
use dnc_core::release::{LEVEL, Release};
use dnc_meta::Error;
use dnc_meta_client::MetaClient;

use crate::kit::{LIMIT, Voters, eventually, node_id, register};

/// Has a node join, or come back, with a release that knows this level.
async fn runs(client: &MetaClient, node: u128, level: u32) -> Result<()> {
    let mut change = register(node);
    if let Change::RegisterNode { runs, .. } = &mut change {
        *runs = Release { version: format!("0.{level}.0"), level };
    }
    node_id(&client.propose(&change, LIMIT).await?).map(|_| ())
}

async fn refused(client: &MetaClient, change: Change) -> Result<Refusal> {
    match client.propose(&change, LIMIT).await? {
        Decision::Refused(why) => Ok(why),
        other => anyhow::bail!("not refused: {other:?}"),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_level_rises_when_the_last_member_knows_it_and_no_operator_holds_it() -> Result<()> {
    let voters = Voters::three().await?;
    let following = voters.follow(&[1, 2, 3]);
    let client = voters.client();
    for (node, level) in [(1, LEVEL), (2, LEVEL), (3, LEVEL - 1)] {
        runs(&client, node, level).await?;
    }
    following.cache.wait_for(LIMIT, |catalog| catalog.level == LEVEL - 1).await?;
    let stays = Refusal::LevelStays { now: LEVEL - 1, asked: LEVEL };
    assert_eq!(refused(&client, Change::RaiseLevel { to: LEVEL }).await?, stays, "a node does not know it");
    client.propose(&Change::HoldLevel { at: Some(LEVEL - 1) }, LIMIT).await?;
    runs(&client, 3, LEVEL).await?;
    assert_eq!(refused(&client, Change::RaiseLevel { to: LEVEL }).await?, stays, "an operator holds it");
    client.propose(&Change::HoldLevel { at: None }, LIMIT).await?;
    let known = following.cache.wait_for(LIMIT, |catalog| catalog.level == LEVEL).await?;
    ensure!(known.catalog.nodes.values().all(|node| node.runs.level == LEVEL), "{:?}", known.catalog.nodes);
    following.end().await
}

#[tokio::test(flavor = "multi_thread")]
async fn voters_say_what_they_run_and_which_routers_follow_them() -> Result<()> {
    let voters = Voters::three().await?;
    let following = voters.follow(&[2]);
    following.client.set_router("10.0.0.7:7400", || 0);
    // Whoever follows already says so when it changes to another voter; a new one says so at once.
    let cache = dnc_meta_client::CatalogCache::new();
    let stop = tokio_util::sync::CancellationToken::new();
    let router = tokio::spawn(dnc_meta_client::follow(following.client.clone(), cache.clone(), stop.clone()));
    cache.wait_for(LIMIT, |catalog| catalog.founding.is_some()).await?;
    let told = voters.client().voters().await.map_err(anyhow::Error::msg)?;
    let ours = |runs: &Option<dnc_proto::internal::Release>| runs.as_ref().is_some_and(|runs| runs.level == LEVEL);
    ensure!(told.voters.len() == 3 && told.voters.iter().all(|voter| ours(&voter.runs)), "{:?}", told.voters);
    let router_seen = told.routers.first().context("a router follows")?;
    ensure!(router_seen.address == "10.0.0.7:7400" && ours(&router_seen.runs), "{router_seen:?}");
    stop.cancel();
    router.await??;
    following.end().await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_voter_that_is_too_old_for_the_cluster_ends_in_those_words_and_changes_nothing() -> Result<()> {
    let mut voters = Voters::new(1)?;
    voters.start(1)?;
    voters.ready(1).await?;
    let client = MetaClient::new(voters.addresses(&[1]));
    let following = voters.follow(&[1]);
    for node in 1..=3 {
        runs(&client, node, LEVEL + 1).await?;
    }
    following.cache.wait_for(LIMIT, |catalog| catalog.level == LEVEL).await?;
    // As a leader of the next release would.
    let raised = client.propose(&Change::RaiseLevel { to: LEVEL + 1 }, Duration::from_secs(2)).await;
    ensure!(raised.is_err(), "{raised:?}");
    for _ in 0..2 {
        let why = voters.ended(1).await?.expect_err("it is too old");
        ensure!(matches!(why, Error::TooOld(_)), "{why:?}");
        ensure!(why.to_string().contains("is too old: it supports feature level"), "{why}");
        voters.start(1)?;
    }
    ensure!(following.cache.get().catalog.level == LEVEL, "nobody was told of a level that is not there");
    following.end().await
}

/// Where a voter keeps the catalog, as long as it is short.
const CATALOG: &[u8] = b"catalog/\0\0\0\0";

/// Keeps whatever catalog it is told to, as a later release might.
struct Later;

impl Machine for Later {
    fn load(&self, _: &Keyspace) -> Result<(), MachineError> {
        Ok(())
    }

    fn apply(&self, catalog: &[u8], tx: &mut Transition<'_>) -> Result<Vec<u8>, MachineError> {
        tx.put(CATALOG, catalog);
        tx.commit()?;
        Ok(Vec::new())
    }

    fn appended(&self, _: LogPosition, _: &[u8]) {}

    fn truncated(&self, _: u64) {}

    fn applied(&self, _: LogPosition) {}
}

impl Peers for Later {
    fn address(&self, _: NodeId) -> Option<String> {
        None
    }
}

/// What the folder of the only voter holds for a catalog, once this one is written to it, if one is given.
async fn held(folder: &Path, cluster: u128, written: Option<&Catalog>) -> Result<Option<Vec<u8>>> {
    let store = Store::open(folder, StoreOptions::default())?;
    let closing = store.closing();
    let host = Host::new(store, ClusterId(cluster), 1, Arc::new(Later), HostOptions::default())?;
    let group = host.start_group(GroupId::META, Arc::new(Later)).await?;
    if let Some(catalog) = written {
        eventually("it leads", || group.is_leader()).await?;
        group.write(codec::encode(catalog), LIMIT).await?;
    }
    let held = group.keyspace().get(CATALOG)?;
    drop(group);
    host.shutdown(LIMIT).await;
    drop(host);
    ensure!(closing.closed(LIMIT).await, "the store is open yet");
    Ok(held)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_voters_folder_whose_catalog_has_a_higher_level_is_refused_as_it_is() -> Result<()> {
    let mut voters = Voters::new(1)?;
    voters.start(1)?;
    voters.ready(1).await?;
    let following = voters.follow(&[1]);
    let known = following.cache.wait_for(LIMIT, |catalog| catalog.founding.is_some()).await?;
    let cluster = known.catalog.founding.as_ref().context("it is founded")?.cluster;
    following.end().await?;
    voters.stop(1).await?;
    let later = Catalog { level: LEVEL + 1, ..known.catalog.clone() };
    let before = held(&voters.data_dir(1), cluster, Some(&later)).await?;
    ensure!(before == Some(codec::encode(&later)), "it is not there");
    for _ in 0..2 {
        voters.start(1)?;
        let why = voters.ended(1).await?.expect_err("it is too old");
        ensure!(matches!(why, Error::TooOld(_)), "{why:?}");
        ensure!(held(&voters.data_dir(1), cluster, None).await? == before, "it has changed");
    }
    Ok(())
}
