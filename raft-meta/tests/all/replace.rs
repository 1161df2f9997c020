//! Tests that a meta voter that lost its data directory can be replaced, and that a live voter is never displaced.

use crate::kit::{TIMEOUT, TestVoters, eventually_ok, listen, node_id, port, register};
use anyhow::{Result, bail, ensure};
use dnc_consensus::DiskMonitor;
use dnc_core::catalog::{CatalogRejection, Decision};
use dnc_meta::bootstrap::{BootstrapError, JoinRejection};
use dnc_meta::{Error, Listeners, run};
use dnc_meta_client::VoterChange;
use dnc_proto::internal::HelloRequest;
use dnc_proto::internal::VoterState::{self, Learns, Lost, Silent, Votes};
use dnc_proto::internal::meta_service_client::MetaServiceClient;
use dnc_tls::Tls;
use tokio::sync::watch;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

/// The states that the leader reports, in voter ID order: `Votes` (voting), `Learns` (a learner), `Lost` (lost its data
/// directory) or `Silent` (unreachable).
async fn states(voters: &TestVoters) -> Result<Vec<VoterState>> {
    match voters.client().voters().await {
        Ok(response) if response.leader > 0 => {
            Ok(response.voters.iter().map(dnc_proto::internal::VoterSeen::state).collect())
        }
        other => bail!("no leader: {other:?}"),
    }
}

async fn wait_for_states(voters: &TestVoters, expected: [VoterState; 3]) -> Result<()> {
    eventually_ok(&format!("{expected:?}"), || async {
        let actual = states(voters).await?;
        ensure!(actual == expected, "{actual:?}");
        Ok(())
    })
    .await
}

/// Waits until the voter at this address has learned that it was admitted. If evicted before that, it would keep
/// waiting instead of exiting.
async fn wait_until_joined(voters: &TestVoters, id: u64) -> Result<()> {
    let address = voters.addresses(&[id]).remove(0);
    eventually_ok("the voter has joined its cluster", || async {
        let mut service = MetaServiceClient::connect(format!("http://{address}")).await?;
        let response = service.hello(HelloRequest::default()).await?.into_inner();
        ensure!(!response.cluster.is_empty(), "{response:?}");
        Ok(())
    })
    .await
}

/// Restarts a voter with its data directory deleted.
async fn wipe_and_restart(voters: &mut TestVoters, id: u64) -> Result<()> {
    voters.stop(id).await?;
    std::fs::remove_dir_all(voters.data_dir(id))?;
    voters.start(id)
}

async fn replace(voters: &TestVoters, id: u64) -> Result<()> {
    match voters.client().change_voter(id, VoterChange::Replace, TIMEOUT).await? {
        Decision::Done { .. } => Ok(()),
        other => bail!("not replaced: {other:?}"),
    }
}

async fn expect_rejection(voters: &TestVoters, id: u64, reason: &str) -> Result<()> {
    match voters.client().change_voter(id, VoterChange::Replace, TIMEOUT).await? {
        Decision::Rejected(
            rejection @ (CatalogRejection::VoterNotReplaced(..) | CatalogRejection::UnknownVoter(_)),
        ) => {
            ensure!(rejection.to_string().contains(reason), "{rejection}");
            Ok(())
        }
        other => bail!("expected a rejection: {other:?}"),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn wiped_voter_participates_only_after_replacement() -> Result<()> {
    let mut voters = TestVoters::start_three().await?;
    let client = voters.client();
    let first = node_id(&client.propose(&register(1), TIMEOUT).await?)?;
    wipe_and_restart(&mut voters, 3).await?;
    wait_for_states(&voters, [Votes, Votes, Lost]).await?;
    assert!(!voters.is_ready(3));
    replace(&voters, 3).await?;
    voters.wait_ready(3).await?;
    wait_for_states(&voters, [Votes; 3]).await?;
    expect_rejection(&voters, 3, "it is voting").await?;
    // The replacement forms a quorum with either of the other voters.
    for down in [1, 2] {
        voters.stop(down).await?;
        let again = client.propose(&register(1), TIMEOUT).await?;
        assert_eq!(node_id(&again)?, first);
        client.propose(&register(u128::from(down) + 10), TIMEOUT).await?;
        voters.start(down)?;
        voters.wait_ready(down).await?;
    }
    for id in 1..=3 {
        voters.stop(id).await?;
    }
    // The replacement restores its identity without its peers.
    voters.start(3)?;
    voters.start(1)?;
    assert_eq!(node_id(&client.propose(&register(1), TIMEOUT).await?)?, first);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn replaced_dir_is_rejected_and_new_dir_is_accepted() -> Result<()> {
    let mut voters = TestVoters::start_three().await?;
    expect_rejection(&voters, 2, "it is voting").await?;
    expect_rejection(&voters, 4, "no meta voter 4").await?;
    voters.stop(2).await?;
    wait_for_states(&voters, [Votes, Silent, Votes]).await?;
    expect_rejection(&voters, 2, "start it with an empty data directory first").await?;
    let (data, old, new) = (voters.data_dir(2), voters.data_dir(20), voters.data_dir(21));
    std::fs::rename(&data, &old)?;
    voters.start(2)?;
    replace(&voters, 2).await?;
    wait_for_states(&voters, [Votes; 3]).await?;
    voters.stop(2).await?;
    std::fs::rename(&data, &new)?;
    std::fs::rename(&old, &data)?;
    voters.start(2)?;
    match voters.wait_for_exit(2).await? {
        Err(Error::Bootstrap(BootstrapError::Rejected(JoinRejection::Replaced { voter: 2, .. }))) => {}
        other => bail!("expected a rejection: {other:?}"),
    }
    std::fs::rename(&data, &old)?;
    std::fs::rename(&new, &data)?;
    voters.start(2)?;
    voters.wait_ready(2).await?;
    wait_for_states(&voters, [Votes; 3]).await
}

#[tokio::test(flavor = "multi_thread")]
async fn voter_wiped_during_replacement_can_be_replaced_again() -> Result<()> {
    let mut voters = TestVoters::start_three().await?;
    for _ in 0..3 {
        wipe_and_restart(&mut voters, 1).await?;
        replace(&voters, 1).await?;
    }
    wait_for_states(&voters, [Votes; 3]).await?;
    // This commits after the membership change, so that change is committed too.
    voters.client().propose(&register(1), TIMEOUT).await?;
    voters.stop(2).await?;
    voters.client().propose(&register(2), TIMEOUT).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn duplicate_with_empty_dir_does_not_displace_live_voter() -> Result<()> {
    let mut voters = TestVoters::start_three().await?;
    voters.stop(3).await?;
    let (service, raft) = (port(&voters.voters[2].service)?, port(&voters.voters[2].raft)?);
    let spawn_voter = |options, service, raft| {
        let stop = CancellationToken::new();
        let (ready, is_ready) = watch::channel(false);
        let task = tokio::spawn(run(
            options,
            Listeners { service, raft, tls: Tls::plaintext(), issuer: None },
            DiskMonitor::default(),
            ready,
            stop.clone(),
        ));
        (stop, is_ready, task)
    };
    // The second process gets the service address, and the first one gets the Raft address.
    let (stop_first, mut ready, first) = spawn_voter(voters.options(3), listen(0)?, listen(raft)?);
    timeout(TIMEOUT, ready.wait_for(|ready| *ready)).await??;
    let mut empty = voters.options(3);
    empty.data_dir = voters.data_dir(30);
    let (stop_second, second_ready, second) = spawn_voter(empty, listen(service)?, listen(0)?);
    wait_for_states(&voters, [Votes, Votes, Lost]).await?;
    expect_rejection(&voters, 3, "two processes").await?;

    // The second process is admitted while the first is down. When the first returns, it keeps its vote and the second
    // is evicted.
    stop_first.cancel();
    timeout(TIMEOUT, first).await???;
    replace(&voters, 3).await?;
    wait_for_states(&voters, [Votes, Votes, Learns]).await?;
    wait_until_joined(&voters, 3).await?;
    let (stop_first, _ready, first) = spawn_voter(voters.options(3), listen(0)?, listen(raft)?);
    match timeout(TIMEOUT, second).await?? {
        Err(Error::Bootstrap(BootstrapError::Rejected(JoinRejection::Replaced { voter: 3, .. }))) => {}
        other => bail!("the second process was not evicted: {other:?}"),
    }
    assert!(!*second_ready.borrow());
    // Back at its service address, the first process forms a quorum with one other voter.
    stop_second.cancel();
    stop_first.cancel();
    timeout(TIMEOUT, first).await???;
    voters.start(3)?;
    voters.wait_ready(3).await?;
    voters.stop(1).await?;
    voters.client().propose(&register(1), TIMEOUT).await?;
    Ok(())
}
