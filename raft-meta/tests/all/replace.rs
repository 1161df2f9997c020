//! A voter that has lost its data folder takes part again, and nobody is displaced who lives.

use crate::kit::{LIMIT, Voters, eventually_as, listen, node_id, port, register};
use anyhow::{Result, bail, ensure};
use dnc_consensus::Disk;
use dnc_core::catalog::{Decision, Refusal};
use dnc_meta::bootstrap::{BootstrapError, Refused};
use dnc_meta::{Error, Listeners, run};
use dnc_meta_client::VoterChange;
use dnc_proto::internal::HelloRequest;
use dnc_proto::internal::VoterState::{self, Learns, Lost, Silent, Votes};
use dnc_proto::internal::meta_service_client::MetaServiceClient;
use dnc_tls::Tls;
use tokio::sync::watch;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

/// How the voters stand, by the word of the one that leads.
async fn states(voters: &Voters) -> Result<Vec<VoterState>> {
    match voters.client().voters().await {
        Ok(told) if told.leader > 0 => Ok(told.voters.iter().map(dnc_proto::internal::VoterSeen::state).collect()),
        other => bail!("nobody leads: {other:?}"),
    }
}

async fn stand(voters: &Voters, wanted: [VoterState; 3]) -> Result<()> {
    eventually_as(&format!("{wanted:?}"), || async {
        let found = states(voters).await?;
        ensure!(found == wanted, "{found:?}");
        Ok(())
    })
    .await
}

/// Waits until the voter that answers here knows that it was taken in; before, it would only wait on.
async fn knows_its_cluster(voters: &Voters, id: u64) -> Result<()> {
    let address = voters.addresses(&[id]).remove(0);
    eventually_as("it knows its cluster", || async {
        let mut service = MetaServiceClient::connect(format!("http://{address}")).await?;
        let told = service.hello(HelloRequest::default()).await?.into_inner();
        ensure!(!told.cluster.is_empty(), "{told:?}");
        Ok(())
    })
    .await
}

/// A voter loses its folder, and is started without one.
async fn lose(voters: &mut Voters, id: u64) -> Result<()> {
    voters.stop(id).await?;
    std::fs::remove_dir_all(voters.data_dir(id))?;
    voters.start(id)
}

async fn replace(voters: &Voters, id: u64) -> Result<()> {
    match voters.client().change_voter(id, VoterChange::Replace, LIMIT).await? {
        Decision::Done { .. } => Ok(()),
        other => bail!("not replaced: {other:?}"),
    }
}

async fn refused(voters: &Voters, id: u64, why: &str) -> Result<()> {
    match voters.client().change_voter(id, VoterChange::Replace, LIMIT).await? {
        Decision::Refused(refused @ (Refusal::VoterStays(..) | Refusal::UnknownVoter(_))) => {
            ensure!(refused.to_string().contains(why), "{refused}");
            Ok(())
        }
        other => bail!("not refused: {other:?}"),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_voter_that_lost_its_folder_takes_no_part_until_it_is_replaced_and_decides_with_one_other_then() -> Result<()>
{
    let mut voters = Voters::three().await?;
    let client = voters.client();
    let first = node_id(&client.propose(&register(1), LIMIT).await?)?;
    lose(&mut voters, 3).await?;
    stand(&voters, [Votes, Votes, Lost]).await?;
    assert!(!voters.is_ready(3));
    replace(&voters, 3).await?;
    voters.ready(3).await?;
    stand(&voters, [Votes; 3]).await?;
    refused(&voters, 3, "it is voting").await?;
    // A majority now is the new folder and one other, whichever.
    for away in [1, 2] {
        voters.stop(away).await?;
        let again = client.propose(&register(1), LIMIT).await?;
        assert_eq!(node_id(&again)?, first);
        client.propose(&register(u128::from(away) + 10), LIMIT).await?;
        voters.start(away)?;
        voters.ready(away).await?;
    }
    for id in 1..=3 {
        voters.stop(id).await?;
    }
    // It knows who it is without the others.
    voters.start(3)?;
    voters.start(1)?;
    assert_eq!(node_id(&client.propose(&register(1), LIMIT).await?)?, first);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_folder_that_was_replaced_is_refused_and_the_one_after_it_is_not() -> Result<()> {
    let mut voters = Voters::three().await?;
    refused(&voters, 2, "it is voting").await?;
    refused(&voters, 4, "no meta voter 4").await?;
    voters.stop(2).await?;
    stand(&voters, [Votes, Silent, Votes]).await?;
    refused(&voters, 2, "start it with an empty data directory first").await?;
    let (data, old, new) = (voters.data_dir(2), voters.data_dir(20), voters.data_dir(21));
    std::fs::rename(&data, &old)?;
    voters.start(2)?;
    replace(&voters, 2).await?;
    stand(&voters, [Votes; 3]).await?;
    voters.stop(2).await?;
    std::fs::rename(&data, &new)?;
    std::fs::rename(&old, &data)?;
    voters.start(2)?;
    match voters.ended(2).await? {
        Err(Error::Bootstrap(BootstrapError::Refused(Refused::Replaced { voter: 2, .. }))) => {}
        other => bail!("not refused: {other:?}"),
    }
    std::fs::rename(&data, &old)?;
    std::fs::rename(&new, &data)?;
    voters.start(2)?;
    voters.ready(2).await?;
    stand(&voters, [Votes; 3]).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_folder_that_is_lost_again_on_the_way_is_replaced_again() -> Result<()> {
    let mut voters = Voters::three().await?;
    for _ in 0..3 {
        lose(&mut voters, 1).await?;
        replace(&voters, 1).await?;
    }
    stand(&voters, [Votes; 3]).await?;
    // Decided after the change of the members, so that one is decided too.
    voters.client().propose(&register(1), LIMIT).await?;
    voters.stop(2).await?;
    voters.client().propose(&register(2), LIMIT).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_second_process_with_an_empty_folder_does_not_displace_a_voter_that_lives() -> Result<()> {
    let mut voters = Voters::three().await?;
    voters.stop(3).await?;
    let (service, raft) = (port(&voters.voters[2].service)?, port(&voters.voters[2].raft)?);
    let begin = |options, service, raft| {
        let stop = CancellationToken::new();
        let (ready, is_ready) = watch::channel(false);
        let task = tokio::spawn(run(
            options,
            Listeners { service, raft, tls: Tls::clear(), issuer: None },
            Disk::default(),
            ready,
            stop.clone(),
        ));
        (stop, is_ready, task)
    };
    // The second one answers who it is, and Raft reaches the first.
    let (stop_first, mut ready, first) = begin(voters.options(3), listen(0)?, listen(raft)?);
    timeout(LIMIT, ready.wait_for(|ready| *ready)).await??;
    let mut empty = voters.options(3);
    empty.data_dir = voters.data_dir(30);
    let (stop_second, second_ready, second) = begin(empty, listen(service)?, listen(0)?);
    stand(&voters, [Votes, Votes, Lost]).await?;
    refused(&voters, 3, "two processes").await?;

    // While the first is away the second is taken in; when it is back it keeps its vote, and the second goes.
    stop_first.cancel();
    timeout(LIMIT, first).await???;
    replace(&voters, 3).await?;
    stand(&voters, [Votes, Votes, Learns]).await?;
    knows_its_cluster(&voters, 3).await?;
    let (stop_first, _ready, first) = begin(voters.options(3), listen(0)?, listen(raft)?);
    match timeout(LIMIT, second).await?? {
        Err(Error::Bootstrap(BootstrapError::Refused(Refused::Replaced { voter: 3, .. }))) => {}
        other => bail!("it was not let go: {other:?}"),
    }
    assert!(!*second_ready.borrow());
    // Where callers look for it, the first one decides with one other.
    stop_second.cancel();
    stop_first.cancel();
    timeout(LIMIT, first).await???;
    voters.start(3)?;
    voters.ready(3).await?;
    voters.stop(1).await?;
    voters.client().propose(&register(1), LIMIT).await?;
    Ok(())
}
