//! Adds and removes voters in a running meta group, until none of the initial members remains.

use anyhow::{Result, bail, ensure};
use dnc_core::catalog::{CatalogRejection, Decision};
use dnc_meta::bootstrap::{BootstrapError, JoinRejection};
use dnc_meta::{Error, Options};
use dnc_meta_client::VoterChange;
use dnc_proto::internal::VoterState::{self, New, Outside, Silent, Votes};

use crate::kit::{TIMEOUT, TestVoters, eventually_ok, node_id, register};

/// Options for voter `id` that list only the first `count` voters.
fn options_listing(voters: &TestVoters, id: u64, count: usize) -> Options {
    let mut options = voters.options(id);
    options.voters.truncate(count);
    options
}

async fn change_voter(voters: &TestVoters, id: u64, change: VoterChange) -> Result<()> {
    match voters.client().change_voter(id, change, TIMEOUT).await? {
        Decision::Done { .. } => Ok(()),
        other => bail!("{change:?} {id}: {other:?}"),
    }
}

async fn expect_rejection(voters: &TestVoters, id: u64, change: VoterChange, reason: &str) -> Result<()> {
    match voters.client().change_voter(id, change, TIMEOUT).await? {
        Decision::Rejected(
            rejection @ (CatalogRejection::VoterNotAdded(..) | CatalogRejection::VoterNotRemoved(..)),
        ) => {
            ensure!(rejection.to_string().contains(reason), "{rejection}");
            Ok(())
        }
        other => bail!("expected a rejection: {other:?}"),
    }
}

/// Waits until the leader reports the `expected` states, in voter ID order: `Votes` (voting), `Silent` (an unreachable
/// member), `New` (ready to be added) or `Outside` (any other non-member).
async fn wait_for_states(voters: &TestVoters, expected: &[VoterState]) -> Result<()> {
    eventually_ok(&format!("{expected:?}"), || async {
        let status = voters.client().voters().await.map_err(anyhow::Error::msg)?;
        let actual: Vec<VoterState> = status.voters.iter().map(dnc_proto::internal::VoterSeen::state).collect();
        ensure!(status.leader > 0 && actual == expected, "{actual:?}, led by {}", status.leader);
        Ok(())
    })
    .await
}

async fn expect_removal_exit(voters: &mut TestVoters, id: u64) -> Result<()> {
    match voters.wait_for_exit(id).await? {
        Err(Error::Bootstrap(BootstrapError::Rejected(JoinRejection::Removed { voter, .. }))) if voter == id => Ok(()),
        other => bail!("voter {id} did not exit with a removal error: {other:?}"),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_group_grows_from_three_to_five_and_shrinks_to_three_others() -> Result<()> {
    let mut voters = TestVoters::new(5)?;
    for id in 1..=3 {
        voters.start_with(id, options_listing(&voters, id, 3))?;
    }
    for id in 1..=3 {
        voters.wait_ready(id).await?;
    }
    let first = node_id(&voters.client().propose(&register(1), TIMEOUT).await?)?;
    voters.start(4)?;
    // The new voter reports ready, so that it does not block a rolling restart of the others.
    voters.wait_ready(4).await?;
    expect_rejection(&voters, 4, VoterChange::Add, "it is unknown to voters 1, 2, 3").await?;
    for id in 1..=3 {
        voters.stop(id).await?;
        voters.start(id)?;
        voters.wait_ready(id).await?;
    }
    wait_for_states(&voters, &[Votes, Votes, Votes, New, Outside]).await?;
    expect_rejection(&voters, 5, VoterChange::Add, "start it with an empty data directory first").await?;
    voters.start(5)?;
    voters.wait_ready(5).await?;
    for id in [4, 5, 4] {
        change_voter(&voters, id, VoterChange::Add).await?;
    }
    wait_for_states(&voters, &[Votes; 5]).await?;

    // A group of 5 tolerates 2 failures.
    voters.stop(1).await?;
    voters.stop(2).await?;
    voters.client().propose(&register(2), TIMEOUT).await?;
    expect_rejection(&voters, 3, VoterChange::Remove, "only 2 of the 4 remaining voters").await?;
    voters.start(1)?;
    voters.start(2)?;
    wait_for_states(&voters, &[Votes; 5]).await?;

    // If a removed voter is the leader, it transfers leadership first.
    for id in [1, 2, 1] {
        change_voter(&voters, id, VoterChange::Remove).await?;
        voters.client().propose(&register(u128::from(id) + 10), TIMEOUT).await?;
    }
    for id in [1, 2] {
        expect_removal_exit(&mut voters, id).await?;
    }
    wait_for_states(&voters, &[Outside, Outside, Votes, Votes, Votes]).await?;
    voters.start(2)?;
    expect_removal_exit(&mut voters, 2).await?;
    expect_rejection(&voters, 2, VoterChange::Add, "start it with an empty data directory first").await?;

    // Voter 2 rejoins like any new voter, and replaces the last initial member.
    std::fs::remove_dir_all(voters.data_dir(2))?;
    voters.start(2)?;
    voters.wait_ready(2).await?;
    change_voter(&voters, 2, VoterChange::Add).await?;
    wait_for_states(&voters, &[Outside, Votes, Votes, Votes, Votes]).await?;
    change_voter(&voters, 3, VoterChange::Remove).await?;
    expect_removal_exit(&mut voters, 3).await?;
    voters.stop(5).await?;
    wait_for_states(&voters, &[Outside, Votes, Outside, Votes, Silent]).await?;
    assert_eq!(node_id(&voters.client().propose(&register(1), TIMEOUT).await?)?, first);
    Ok(())
}
