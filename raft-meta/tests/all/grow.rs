//! Voters are added to a group and removed from it while it decides, until nobody is left of those who founded it.

use anyhow::{Result, bail, ensure};
use dnc_core::catalog::{Decision, Refusal};
use dnc_meta::bootstrap::{BootstrapError, Refused};
use dnc_meta::{Error, Options};
use dnc_meta_client::VoterChange;
use dnc_proto::internal::VoterState::{self, New, Outside, Silent, Votes};

use crate::kit::{LIMIT, Voters, eventually_as, node_id, register};

/// With the first of all voters on its list, and no others.
fn knowing(voters: &Voters, id: u64, count: usize) -> Options {
    let mut options = voters.options(id);
    options.voters.truncate(count);
    options
}

async fn change(voters: &Voters, id: u64, change: VoterChange) -> Result<()> {
    match voters.client().change_voter(id, change, LIMIT).await? {
        Decision::Done { .. } => Ok(()),
        other => bail!("{change:?} {id}: {other:?}"),
    }
}

async fn refused(voters: &Voters, id: u64, change: VoterChange, why: &str) -> Result<()> {
    match voters.client().change_voter(id, change, LIMIT).await? {
        Decision::Refused(refused @ (Refusal::VoterNotAdded(..) | Refusal::VoterNotRemoved(..))) => {
            ensure!(refused.to_string().contains(why), "{refused}");
            Ok(())
        }
        other => bail!("not refused: {other:?}"),
    }
}

/// How the voters stand, by the word of the one that leads.
async fn stand(voters: &Voters, wanted: &[VoterState]) -> Result<()> {
    eventually_as(&format!("{wanted:?}"), || async {
        let told = voters.client().voters().await.map_err(anyhow::Error::msg)?;
        let found: Vec<VoterState> = told.voters.iter().map(dnc_proto::internal::VoterSeen::state).collect();
        ensure!(told.leader > 0 && found == wanted, "{found:?}, led by {}", told.leader);
        Ok(())
    })
    .await
}

async fn was_removed(voters: &mut Voters, id: u64) -> Result<()> {
    match voters.ended(id).await? {
        Err(Error::Bootstrap(BootstrapError::Refused(Refused::Removed { voter, .. }))) if voter == id => Ok(()),
        other => bail!("voter {id} did not end as one that was removed: {other:?}"),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_group_grows_from_three_to_five_and_shrinks_to_three_others() -> Result<()> {
    let mut voters = Voters::new(5)?;
    for id in 1..=3 {
        voters.start_with(id, knowing(&voters, id, 3))?;
    }
    for id in 1..=3 {
        voters.ready(id).await?;
    }
    let first = node_id(&voters.client().propose(&register(1), LIMIT).await?)?;
    voters.start(4)?;
    // It is in nobody's way while the others are restarted, each when the one before is ready.
    voters.ready(4).await?;
    refused(&voters, 4, VoterChange::Add, "it is unknown to voters 1, 2, 3").await?;
    for id in 1..=3 {
        voters.stop(id).await?;
        voters.start(id)?;
        voters.ready(id).await?;
    }
    stand(&voters, &[Votes, Votes, Votes, New, Outside]).await?;
    refused(&voters, 5, VoterChange::Add, "start it with an empty data directory first").await?;
    voters.start(5)?;
    voters.ready(5).await?;
    for id in [4, 5, 4] {
        change(&voters, id, VoterChange::Add).await?;
    }
    stand(&voters, &[Votes; 5]).await?;

    // Five bear two failures.
    voters.stop(1).await?;
    voters.stop(2).await?;
    voters.client().propose(&register(2), LIMIT).await?;
    refused(&voters, 3, VoterChange::Remove, "only 2 of the 4 remaining voters").await?;
    voters.start(1)?;
    voters.start(2)?;
    stand(&voters, &[Votes; 5]).await?;

    // Whoever leads among them gives its leadership away first.
    for id in [1, 2, 1] {
        change(&voters, id, VoterChange::Remove).await?;
        voters.client().propose(&register(u128::from(id) + 10), LIMIT).await?;
    }
    for id in [1, 2] {
        was_removed(&mut voters, id).await?;
    }
    stand(&voters, &[Outside, Outside, Votes, Votes, Votes]).await?;
    voters.start(2)?;
    was_removed(&mut voters, 2).await?;
    refused(&voters, 2, VoterChange::Add, "start it with an empty data directory first").await?;

    // It comes again as any other does, and takes the last founder's place.
    std::fs::remove_dir_all(voters.data_dir(2))?;
    voters.start(2)?;
    voters.ready(2).await?;
    change(&voters, 2, VoterChange::Add).await?;
    stand(&voters, &[Outside, Votes, Votes, Votes, Votes]).await?;
    change(&voters, 3, VoterChange::Remove).await?;
    was_removed(&mut voters, 3).await?;
    voters.stop(5).await?;
    stand(&voters, &[Outside, Votes, Outside, Votes, Silent]).await?;
    assert_eq!(node_id(&voters.client().propose(&register(1), LIMIT).await?)?, first);
    Ok(())
}
