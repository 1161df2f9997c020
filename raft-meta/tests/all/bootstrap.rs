//! Tests of bootstrapping and restarting the meta group, and of rejecting misconfigured voters.

use std::collections::BTreeMap;

use crate::kit::{TIMEOUT, TestVoters, node_id, register};
use anyhow::{Result, bail, ensure};
use dnc_core::registry::RegistryKind;
use dnc_meta::bootstrap::{BootstrapError, VoterStorageError};
use dnc_meta::{Error, Options};
use dnc_proto::internal::HelloRequest;
use dnc_proto::internal::meta_service_client::MetaServiceClient;
use tonic::Code;

#[tokio::test(flavor = "multi_thread")]
async fn three_voters_bootstrap_cluster() -> Result<()> {
    let mut voters = TestVoters::start_three().await?;
    let watcher = voters.watch_catalog(&[1, 2, 3]);
    let snapshot = watcher.cache.wait_for(TIMEOUT, |catalog| catalog.registries.len() == 2).await?;
    let catalog = &snapshot.catalog;
    let bootstrap = catalog.bootstrap.as_ref().expect("bootstrapped");
    assert_eq!((bootstrap.shards, bootstrap.replication, bootstrap.initial_nodes), (16, 3, 3));
    assert_ne!(bootstrap.log_key, [0; 32]);
    assert_eq!(catalog.registry_named("federal").expect("created").kind, RegistryKind::Federal);
    assert_eq!(catalog.registry_named("internal").expect("created").kind, RegistryKind::Internal);
    // All voters report the cluster ID that is in the catalog.
    for address in voters.addresses(&[1, 2, 3]) {
        let mut service = MetaServiceClient::connect(format!("http://{address}")).await?;
        let hello = service.hello(HelloRequest::default()).await?.into_inner();
        assert_eq!(hello.cluster, format!("{:032x}", bootstrap.cluster));
        assert_eq!(hello.voters.len(), 3);
    }
    watcher.shutdown().await?;
    for id in 1..=3 {
        voters.stop(id).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn bootstrap_waits_for_all_voters_and_survives_restart() -> Result<()> {
    let mut voters = TestVoters::new(3)?;
    voters.start(1)?;
    voters.start(2)?;
    let address = voters.addresses(&[1]).remove(0);
    let mut service = MetaServiceClient::connect(format!("http://{address}")).await?;
    let hello = service.hello(HelloRequest::default()).await?.into_inner();
    assert_eq!((hello.voter, hello.cluster.as_str()), (1, ""));
    assert_eq!(hello.incarnation.len(), 32);
    let result = service.watch(dnc_proto::internal::WatchRequest::default()).await;
    assert_eq!(result.expect_err("no group yet").code(), Code::Unavailable);
    assert!(!voters.is_ready(1) && !voters.is_ready(2));
    voters.stop(1).await?;
    // Voter 1 keeps its identity across the restart, so the bootstrap still succeeds.
    voters.start(1)?;
    voters.start(3)?;
    for id in 1..=3 {
        voters.wait_ready(id).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn wrong_voter_list_is_tolerated_but_wrong_dir_is_rejected() -> Result<()> {
    let mut voters = TestVoters::start_three().await?;
    voters.stop(2).await?;
    voters.stop(3).await?;
    let mut short_list: Options = voters.options(2);
    short_list.voters.truncate(2);
    voters.start_with(2, short_list)?;
    voters.wait_ready(2).await?;
    voters.client().propose(&register(1), TIMEOUT).await?;
    let mut swapped = voters.options(3);
    swapped.data_dir = voters.data_dir(2);
    voters.stop(2).await?;
    voters.start_with(3, swapped)?;
    match voters.wait_for_exit(3).await? {
        Err(Error::Bootstrap(BootstrapError::Storage(VoterStorageError::OtherVoter { theirs: 2, ours: 3 }))) => {}
        other => bail!("expected a rejection: {other:?}"),
    }
    // Neither misconfiguration did any harm.
    voters.start(2)?;
    voters.wait_ready(2).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn single_voter_forms_group() -> Result<()> {
    let mut voters = TestVoters::new(1)?;
    voters.start(1)?;
    voters.wait_ready(1).await?;
    voters.stop(1).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restart_of_the_whole_group_keeps_the_catalog() -> Result<()> {
    let mut voters = TestVoters::start_three().await?;
    let client = voters.client();
    let mut ids = BTreeMap::new();
    for incarnation in 1..=4 {
        let decision = client.propose(&register(incarnation), TIMEOUT).await?;
        ids.insert(incarnation, node_id(&decision)?);
    }
    let before = voters.watch_catalog(&[1, 2, 3]);
    let placed = |catalog: &dnc_core::catalog::Catalog| catalog.nodes.len() == 4 && catalog.shard_map.shards() == 16;
    let catalog = before.cache.wait_for(TIMEOUT, placed).await?.catalog.clone();
    before.shutdown().await?;
    voters.restart_all().await?;
    for (incarnation, id) in ids {
        let decision = client.propose(&register(incarnation), TIMEOUT).await?;
        assert_eq!(node_id(&decision)?, id);
    }
    let after = voters.watch_catalog(&[1, 2, 3]);
    let snapshot = after.cache.wait_for(TIMEOUT, |current| current.revision >= catalog.revision).await?;
    ensure!(snapshot.catalog == catalog, "the catalog changed over the restart");
    after.shutdown().await
}
