//! Tests of proposing and watching catalog changes while voters stop and restart.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::kit::{TIMEOUT, TestVoters, node_id, register};
use anyhow::{Context, Result, bail, ensure};
use dnc_core::base::ids::{RequestId, TenantId};
use dnc_core::catalog::tenant::ListTerms;
use dnc_core::catalog::testing::{CONFIG, CatalogBuilder};
use dnc_core::catalog::{BootstrapConfig, Catalog, CatalogRejection, Change, Decision, NewRegistry};
use dnc_core::codec;
use dnc_core::registry::RegistryKind;
use dnc_core::registry::rule::{Pattern, Rule};
use dnc_meta_client::{CatalogCache, DiscoveryError, MetaClient, ProposeError, follow};
use dnc_proto::internal::meta_service_client::MetaServiceClient;
use dnc_proto::internal::propose_response::Outcome;
use dnc_proto::internal::watch_event::Event;
use dnc_proto::internal::{ProposeRequest, WatchRequest};
use futures::StreamExt;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tonic::Code;
use tonic::transport::{Channel, Endpoint};

async fn raw_client(address: &str) -> Result<MetaServiceClient<Channel>> {
    Ok(MetaServiceClient::connect(format!("http://{address}")).await?)
}

/// Finds the leader, which is the only voter that returns a decision.
async fn find_leader(voters: &TestVoters) -> Result<u64> {
    loop {
        for voter in &voters.voters {
            let Ok(mut service) = raw_client(&voter.service).await else {
                continue;
            };
            let request = ProposeRequest { change: codec::encode(&register(1)), limit_ms: 1_000 };
            let Ok(response) = service.propose(request).await else {
                continue;
            };
            if let Some(Outcome::Decision(_)) = response.into_inner().outcome {
                return Ok(voter.id);
            }
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn registration_is_idempotent_and_ids_are_unique() -> Result<()> {
    let voters = TestVoters::start_three().await?;
    let client = voters.client();
    let mut ids = BTreeSet::new();
    for incarnation in 1..=5 {
        let first = node_id(&client.propose(&register(incarnation), TIMEOUT).await?)?;
        let second = node_id(&client.propose(&register(incarnation), TIMEOUT).await?)?;
        assert_eq!(first, second);
        ensure!(ids.insert(first), "ID {first} was assigned twice");
    }
    // Register many nodes concurrently, through separate clients.
    let registered = (6..=25u128).map(|incarnation| {
        let client = voters.client();
        async move { client.propose(&register(incarnation), TIMEOUT).await }
    });
    for decision in futures::future::join_all(registered).await {
        let id = node_id(&decision?)?;
        ensure!(ids.insert(id), "ID {id} was assigned twice");
    }
    assert_eq!(ids.len(), 25);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn proposal_to_follower_is_redirected_to_leader() -> Result<()> {
    let voters = TestVoters::start_three().await?;
    let leader = timeout(TIMEOUT, find_leader(&voters)).await??;
    for id in (1..=3).filter(|id| *id != leader) {
        // A follower returns the leader's address.
        let address = voters.addresses(&[id]).remove(0);
        let request = ProposeRequest { change: codec::encode(&register(1)), limit_ms: 1_000 };
        let response = raw_client(&address).await?.propose(request).await?.into_inner();
        let expected = voters.addresses(&[leader]).remove(0);
        assert_eq!(response.outcome, Some(Outcome::NotLeader(expected)));
        // A client that knows only the follower finds the leader.
        let client = MetaClient::new(vec![address]);
        node_id(&client.propose(&register(1), TIMEOUT).await?)?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn proposals_succeed_after_leader_stops() -> Result<()> {
    let mut voters = TestVoters::start_three().await?;
    let client = voters.client();
    let before = node_id(&client.propose(&register(1), TIMEOUT).await?)?;
    let leader = timeout(TIMEOUT, find_leader(&voters)).await??;
    voters.stop(leader).await?;
    assert_eq!(node_id(&client.propose(&register(1), TIMEOUT).await?)?, before);
    let new = node_id(&client.propose(&register(2), TIMEOUT).await?)?;
    assert_ne!(new, before);
    // The restarted voter catches up.
    voters.start(leader)?;
    voters.wait_ready(leader).await?;
    let watcher = voters.watch_catalog(&[leader]);
    watcher.cache.wait_for(TIMEOUT, |catalog| catalog.nodes.contains_key(&new)).await?;
    watcher.shutdown().await
}

#[tokio::test(flavor = "multi_thread")]
async fn proposal_times_out_without_quorum() -> Result<()> {
    let mut voters = TestVoters::start_three().await?;
    let client = voters.client();
    client.propose(&register(1), TIMEOUT).await?;
    voters.stop(1).await?;
    voters.stop(2).await?;
    let propose_timeout = Duration::from_secs(3);
    let outcome = timeout(TIMEOUT, client.propose(&register(2), propose_timeout)).await?;
    assert!(matches!(outcome, Err(ProposeError::TimedOut { .. })), "{outcome:?}");
    // The remaining voter still serves its catalog.
    let watcher = voters.watch_catalog(&[3]);
    watcher.cache.wait_for(TIMEOUT, |c| c.nodes.len() == 1).await?;
    watcher.shutdown().await
}

#[tokio::test(flavor = "multi_thread")]
async fn the_shards_are_placed_when_three_nodes_have_joined() -> Result<()> {
    let voters = TestVoters::start_three().await?;
    let client = voters.client();
    let watcher = voters.watch_catalog(&[1, 2, 3]);
    for incarnation in 1..=3 {
        client.propose(&register(incarnation), TIMEOUT).await?;
    }
    let snapshot = watcher.cache.wait_for(TIMEOUT, |catalog| catalog.shard_map.shards() == 16).await?;
    for replicas in &snapshot.catalog.shard_map.replicas {
        assert_eq!(replicas.iter().collect::<BTreeSet<_>>(), BTreeSet::from([&1, &2, &3]));
    }
    watcher.shutdown().await
}

#[tokio::test(flavor = "multi_thread")]
async fn watch_sends_snapshot_then_consecutive_changes() -> Result<()> {
    let voters = TestVoters::start_three().await?;
    let client = voters.client();
    client.propose(&register(1), TIMEOUT).await?;
    let mut service = raw_client(&voters.addresses(&[2])[0]).await?;
    let mut events = service.watch(WatchRequest::default()).await?.into_inner();
    let first = timeout(TIMEOUT, events.message()).await??.context("the watch closed")?;
    let Some(Event::Snapshot(snapshot)) = first.event else {
        bail!("not a snapshot: {first:?}");
    };
    let mut catalog: Catalog = codec::decode(&snapshot)?;
    for incarnation in 2..=40 {
        client.propose(&register(incarnation), TIMEOUT).await?;
    }
    while catalog.nodes.len() < 40 {
        let event = timeout(TIMEOUT, events.message()).await??.context("the watch closed")?;
        match event.event {
            Some(Event::Change(change)) => {
                assert_eq!(change.from_revision, catalog.revision);
                catalog.apply(codec::decode(&change.change)?);
                assert_eq!(catalog.revision, change.from_revision + 1);
            }
            Some(Event::Alive(_)) => {}
            other => bail!("neither a change nor a heartbeat: {other:?}"),
        }
    }
    // An up-to-date watcher gets no snapshot.
    let request = WatchRequest { revision: catalog.revision, ..WatchRequest::default() };
    let mut events = service.watch(request).await?.into_inner();
    client.propose(&register(41), TIMEOUT).await?;
    let next = timeout(TIMEOUT, events.message()).await??.context("the watch closed")?;
    match next.event {
        Some(Event::Change(change)) => assert_eq!(change.from_revision, catalog.revision),
        other => bail!("not a change: {other:?}"),
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn watcher_fails_over_when_its_voter_stops() -> Result<()> {
    let mut voters = TestVoters::start_three().await?;
    let client = voters.client();
    let watcher = voters.watch_catalog(&[1, 2, 3]);
    for id in 1..=3u64 {
        let incarnation = u128::from(id);
        client.propose(&register(incarnation), TIMEOUT).await?;
        voters.stop(id).await?;
        client.propose(&register(100 + incarnation), TIMEOUT).await?;
        watcher.cache.wait_for(TIMEOUT, |c| c.nodes.values().any(|n| n.incarnation == 100 + incarnation)).await?;
        voters.start(id)?;
        voters.wait_ready(id).await?;
    }
    watcher.shutdown().await
}

#[tokio::test(flavor = "multi_thread")]
async fn wrong_cluster_id_is_rejected() -> Result<()> {
    let voters = TestVoters::start_three().await?;
    let watcher = voters.watch_catalog(&[1]);
    let snapshot = watcher.cache.wait_for(TIMEOUT, |c| c.bootstrap.is_some()).await?;
    let ours = snapshot.catalog.bootstrap.as_ref().expect("bootstrapped").cluster;
    watcher.shutdown().await?;
    let client = voters.client();
    client.set_cluster(ours);
    client.propose(&register(1), TIMEOUT).await?;
    // A proposal with the wrong cluster ID is rejected.
    client.set_cluster(7);
    let Err(ProposeError::Rejected(reason)) = client.propose(&register(2), TIMEOUT).await else {
        bail!("expected a rejection");
    };
    ensure!(reason.contains(&format!("{ours:032x}")) && reason.contains(&format!("{:032x}", 7)), "{reason}");
    // So is a watch.
    let mut service = raw_client(&voters.addresses(&[1])[0]).await?;
    let request = WatchRequest { cluster: format!("{:032x}", 7), ..WatchRequest::default() };
    let rejected = service.watch(request).await.expect_err("should be rejected");
    assert_eq!(rejected.code(), Code::FailedPrecondition);
    ensure!(rejected.message().contains(&format!("{ours:032x}")), "{rejected}");
    // A process from another cluster keeps its own catalog.
    let cache = CatalogCache::new();
    cache.offer(foreign_catalog())?;
    let rejected = timeout(TIMEOUT, follow(voters.client(), cache.clone(), CancellationToken::new())).await?;
    ensure!(matches!(rejected, Err(DiscoveryError::NodesInOtherCluster { .. })), "{rejected:?}");
    ensure!(cache.get().catalog == foreign_catalog(), "the cache accepted another cluster's catalog");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn stalled_watcher_gets_snapshot_instead_of_backlog() -> Result<()> {
    const CHANGES: usize = 700;
    let voters = TestVoters::start_three().await?;
    let client = voters.client();
    // A small flow control window limits the data in flight to a watcher that does not read.
    let channel = Endpoint::from_shared(format!("http://{}", voters.addresses(&[1])[0]))?
        .initial_stream_window_size(65_535)
        .connect()
        .await?;
    let mut service = MetaServiceClient::new(channel);
    let mut events = service.watch(WatchRequest::default()).await?.into_inner();
    let zone = "z".repeat(4_096);
    let changes = (0..CHANGES).map(|i| {
        let mut change = register(1);
        if let Change::RegisterNode { zone: node_zone, .. } = &mut change {
            *node_zone = format!("{zone}{i}");
        }
        let client = client.clone();
        async move { client.propose(&change, TIMEOUT).await }
    });
    let decisions: Vec<_> = futures::stream::iter(changes).buffer_unordered(32).collect().await;
    let mut newest = 0;
    for decision in decisions {
        match decision? {
            Decision::Node { revision, .. } => newest = revision.max(newest),
            other => bail!("not registered: {other:?}"),
        }
    }
    let (mut catalog, mut snapshots, mut changes) = (Catalog::default(), 0, 0);
    while catalog.revision < newest {
        let event = timeout(TIMEOUT, events.message()).await??.context("the watch closed")?;
        match event.event {
            Some(Event::Snapshot(snapshot)) => {
                let newer: Catalog = codec::decode(&snapshot)?;
                ensure!(newer.revision > catalog.revision, "a snapshot that is not newer");
                (catalog, snapshots) = (newer, snapshots + 1);
            }
            Some(Event::Change(change)) => {
                assert_eq!(change.from_revision, catalog.revision);
                catalog.apply(codec::decode(&change.change)?);
                changes += 1;
            }
            Some(Event::Alive(_)) | None => {}
        }
    }
    ensure!(snapshots >= 2 && changes < CHANGES, "{snapshots} snapshots, {changes} changes");
    let watcher = voters.watch_catalog(&[2]);
    let snapshot = watcher.cache.wait_for(TIMEOUT, |c| c.revision >= newest).await?;
    ensure!(snapshot.catalog == catalog, "the watcher's catalog differs from the committed one");
    watcher.shutdown().await
}

fn foreign_catalog() -> Catalog {
    CatalogBuilder::new(BootstrapConfig { cluster: 9, shards: 16, ..CONFIG }).build()
}

#[tokio::test(flavor = "multi_thread")]
async fn malformed_change_and_second_bootstrap_are_rejected() -> Result<()> {
    let voters = TestVoters::start_three().await?;
    let leader = timeout(TIMEOUT, find_leader(&voters)).await??;
    let mut service = raw_client(&voters.addresses(&[leader])[0]).await?;
    for change in [Vec::new(), vec![1, 255, 3], vec![0; 2 << 20]] {
        let request = ProposeRequest { change, limit_ms: 1_000 };
        let rejected = service.propose(request).await.expect_err("should be rejected");
        assert_eq!(rejected.code(), Code::InvalidArgument, "{rejected}");
    }
    let client = voters.client();
    let bootstrap = foreign_catalog().bootstrap.expect("bootstrapped");
    let rejected = client.propose(&Change::Bootstrap(bootstrap), TIMEOUT).await;
    assert!(matches!(rejected, Err(ProposeError::Rejected(_))), "{rejected:?}");
    let duplicate = Change::CreateRegistry(NewRegistry::named("federal", RegistryKind::State));
    let decision = client.propose(&duplicate, TIMEOUT).await?;
    assert_eq!(decision, Decision::Rejected(CatalogRejection::NameTaken));
    node_id(&client.propose(&register(1), TIMEOUT).await?)?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn tenants_and_rules_survive_full_restart() -> Result<()> {
    let mut voters = TestVoters::start_three().await?;
    let client = voters.client();
    let commit = async |change: Change| match client.propose(&change, TIMEOUT).await? {
        Decision::Rejected(reason) => bail!("rejected: {reason}"),
        decision => anyhow::Ok(decision),
    };
    for name in ["acme", "zeta", "beta"] {
        commit(Change::CreateTenant { name: name.into(), terms: ListTerms::default() }).await?;
    }
    commit(Change::UpdateTenant { tenant: TenantId(3), edition: 1, terms: ListTerms::everything() }).await?;
    for id in 1..=4 {
        let (pattern, text) = (Pattern::parse("prefix", &format!("20155{id}"))?, String::new());
        let rule =
            Rule { id: RequestId(id), tenant: None, pattern, description: text.clone(), author: text, created_ms: 0 };
        commit(Change::AddRule(rule)).await?;
    }
    commit(Change::RemoveRule { rule: RequestId(2) }).await?;
    let revision = registration_revision(&commit(register(1)).await?)?;

    let fetch_catalog = async |voters: &TestVoters| {
        let watcher = voters.watch_catalog(&[1, 2, 3]);
        watcher.cache.wait_for(TIMEOUT, |catalog| catalog.revision >= revision).await?;
        let catalog = watcher.cache.get().catalog.clone();
        watcher.shutdown().await?;
        anyhow::Ok(catalog)
    };
    let before = fetch_catalog(&voters).await?;
    assert_eq!((before.tenants.len(), before.rules.len()), (4, 3));
    voters.restart_all().await?;
    assert_eq!(fetch_catalog(&voters).await?, before);
    Ok(())
}

fn registration_revision(decision: &Decision) -> Result<u64> {
    match decision {
        Decision::Node { revision, .. } => Ok(*revision),
        other => bail!("not a node: {other:?}"),
    }
}
