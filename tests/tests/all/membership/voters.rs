//! Adds, removes and replaces meta voters (the members of the Raft group that stores the catalog), and verifies that
//! committed catalog changes survive. A replaced voter can never rejoin with its old data directory.
//!
//! A voter's ID is its index in `cluster.meta` plus 1.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use dnc_client::Client;
use dnc_core::verdict::Verdict;
use dnc_proto::v1::AddRuleRequest;
use dnc_tests::cluster::{Cluster, READY_TIMEOUT};
use dnc_tests::numbers::TestNumbers;
use dnc_tests::wait::until;

const EXIT_TIMEOUT: Duration = Duration::from_secs(20);

/// A cluster and the IDs of its acknowledged blocking rules. Adding a rule proves that the meta group can commit.
struct VoterFixture {
    cluster: Cluster,
    client: Client,
    numbers: TestNumbers,
    rules: Vec<String>,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_voter_can_be_replaced_in_turn_after_data_loss() -> Result<()> {
    let mut fixture = VoterFixture::start().await?;
    // Replace the leader and then the other 2, so that none of the original voters remains.
    let first = until(READY_TIMEOUT, "a meta leader", || async { Ok(fixture.cluster.meta_leader().await) }).await?;
    for lost in [first, (first + 1) % 3, (first + 2) % 3] {
        let other = (lost + 1) % 3;
        fixture.wipe_voter_at(lost)?;
        fixture.replace_voter_at(lost).await.with_context(|| format!("voter {}", lost + 1))?;
        fixture.cluster.meta[other].kill9()?;
        fixture
            .add_rule()
            .await
            .with_context(|| format!("commit with new voter {} while voter {} is down", lost + 1, other + 1))?;
        fixture.cluster.meta[other].spawn()?;
        fixture.cluster.meta[other].wait_ready(READY_TIMEOUT).await?;
    }
    fixture.cluster.kill_all()?;
    fixture.cluster.start_all().await?;
    fixture.add_rule().await.context("after kill -9 of every process")?;
    fixture.verify().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn intact_voter_cannot_be_replaced_and_replaced_voter_cannot_rejoin() -> Result<()> {
    let mut fixture = VoterFixture::start().await?;
    for (voter, reason) in [(2, "it is voting with its current data directory"), (4, "there is no meta voter 4")] {
        fixture.expect_replace_error(voter, reason).await?;
    }
    fixture.cluster.meta[1].kill9()?;
    fixture.expect_replace_error(2, "start it with an empty data directory first").await?;

    // Move the data directory aside instead of deleting it, to bring it back later.
    let (data_dir, old_dir) = (fixture.cluster.meta[1].data_dir.clone(), fixture.scratch_path("before"));
    fs::rename(&data_dir, &old_dir).context("move the data directory")?;
    fixture.cluster.meta[1].spawn()?;
    fixture.replace_voter_at(1).await?;
    fixture.cluster.meta[1].terminate(EXIT_TIMEOUT).await?;
    let new_dir = fixture.scratch_path("after");
    fs::rename(&data_dir, &new_dir).context("move the data directory")?;
    fs::rename(&old_dir, &data_dir).context("restore the old data directory")?;
    fixture.cluster.meta[1].spawn()?;
    let status = fixture.cluster.meta[1].wait_exit(EXIT_TIMEOUT).await?;
    ensure!(!status.success(), "the replaced voter exited with {status}");
    let log = fixture.cluster.meta[1].log_text()?;
    ensure!(log.contains("voter 2 was replaced"), "the voter did not log why it exited: {log}");
    ensure!(!was_ready_before(&log, "voter 2 was replaced"), "the replaced voter became ready");

    // The replacement data directory is still valid.
    fs::rename(&data_dir, &old_dir).context("move the old data directory away")?;
    fs::rename(&new_dir, &data_dir).context("restore the new data directory")?;
    fixture.cluster.meta[1].spawn()?;
    fixture.cluster.meta[1].wait_ready(READY_TIMEOUT).await?;
    fixture.cluster.meta[0].kill9()?;
    fixture.add_rule().await?;
    fixture.cluster.meta[0].spawn()?;
    fixture.verify().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn group_grows_to_five_and_shrinks_to_three_without_original_voters() -> Result<()> {
    let mut fixture = VoterFixture::start().await?;
    fixture.cluster.start_voter().await?;
    fixture.cluster.start_voter().await?;
    let reason = fixture.client.add_voter(4).await.expect_err("the other voters do not know voter 4 yet").to_string();
    ensure!(reason.contains("it is unknown to voters 1, 2, 3"), "{reason}");
    fixture.cluster.restart_with_all_voters().await?;
    for voter in [4, 5] {
        let added =
            until(READY_TIMEOUT, "a voter to be added", || async { Ok(Some(fixture.client.add_voter(voter).await?)) })
                .await?;
        ensure!(added.voters == u32::try_from(voter)? && added.note.is_empty() == (voter == 5), "{added:?}");
        fixture.add_rule().await?;
    }
    fixture.cluster.wait_healthy().await?;
    for index in [0, 1] {
        fixture.cluster.meta[index].kill9()?;
    }
    fixture.add_rule().await.context("5 voters should tolerate 2 failures")?;
    for index in [0, 1] {
        fixture.cluster.meta[index].spawn()?;
        fixture.cluster.meta[index].wait_ready(READY_TIMEOUT).await?;
    }
    fixture.cluster.wait_healthy().await?;

    for voter in [1, 2, 3] {
        fixture.remove_voter(voter).await.with_context(|| format!("remove voter {voter}"))?;
        fixture.add_rule().await?;
    }
    // A removed voter rejoins with an empty data directory, which brings the group back to 3.
    let first = &mut fixture.cluster.meta[0];
    fs::remove_dir_all(&first.data_dir).context("delete the data directory")?;
    first.spawn()?;
    first.wait_ready(READY_TIMEOUT).await?;
    until(READY_TIMEOUT, "a voter to be added", || async { Ok(Some(fixture.client.add_voter(1).await?)) }).await?;
    fixture.cluster.wait_healthy().await?;
    fixture.cluster.meta[4].kill9()?;
    fixture.add_rule().await.context("3 voters should tolerate 1 failure")?;
    fixture.cluster.meta[4].spawn()?;
    fixture.verify().await
}

/// Whether the voter became ready between its last start and the first `exit_message` in `log`.
fn was_ready_before(log: &str, exit_message: &str) -> bool {
    let before = &log[..log.find(exit_message).unwrap_or(log.len())];
    let last_run = &before[before.rfind("starting meta voter").unwrap_or(0)..];
    last_run.contains("meta voter is ready")
}

// === impl VoterFixture ===

impl VoterFixture {
    async fn start() -> Result<VoterFixture> {
        let cluster = Cluster::start().await?;
        let numbers = TestNumbers::for_clients(1);
        cluster.import(&numbers.list_files()).await?;
        let client = Client::new(cluster.router_urls())?;
        let mut fixture = VoterFixture { cluster, client, numbers, rules: Vec::new() };
        fixture.add_rule().await?;
        Ok(fixture)
    }

    /// Adds a rule that blocks one more number, retrying until it is acknowledged.
    async fn add_rule(&mut self) -> Result<()> {
        let number = self.numbers.clear.get(self.rules.len()).context("ran out of test numbers")?;
        let client = &self.client;
        let rule = until(READY_TIMEOUT, "a rule to be acknowledged", || async {
            let request = AddRuleRequest {
                r#type: "regex".into(),
                pattern: format!("^\\{number}$"),
                author: "tests".into(),
                global: true,
                ..AddRuleRequest::default()
            };
            Ok(Some(client.add_rule(request).await?))
        })
        .await?;
        self.rules.push(rule.id);
        Ok(())
    }

    /// Kills a voter, deletes its data directory, and restarts it.
    fn wipe_voter_at(&mut self, index: usize) -> Result<()> {
        let process = &mut self.cluster.meta[index];
        process.kill9()?;
        fs::remove_dir_all(&process.data_dir).context("delete the data directory")?;
        process.spawn()
    }

    /// Waits until the status reports the voter's data as lost, replaces the voter, and waits until the cluster is
    /// healthy.
    async fn replace_voter_at(&mut self, index: usize) -> Result<()> {
        let id = index as u64 + 1;
        let client = &self.client;
        let command = format!("dnc cluster replace-voter {id}");
        until(READY_TIMEOUT, "the status to suggest replace-voter", || async {
            let problems = client.cluster_status().await?.problems;
            let is_reported =
                problems.iter().any(|p| p.what.contains("lost its data directory") && p.advice.contains(&command));
            if is_reported { Ok(Some(())) } else { bail!("{problems:?}") }
        })
        .await?;
        until(READY_TIMEOUT, "the voter to be replaced", || async { Ok(Some(client.replace_voter(id).await?)) })
            .await?;
        self.cluster.meta[index].wait_ready(READY_TIMEOUT).await?;
        until(READY_TIMEOUT, "the voter to vote", || async {
            let status = client.cluster_status().await?;
            if status.healthy { Ok(Some(())) } else { bail!("{:?}", status.problems) }
        })
        .await
    }

    /// Removes a voter, and verifies that it logs the removal and exits, both now and after a restart.
    async fn remove_voter(&mut self, voter: u64) -> Result<()> {
        let client = &self.client;
        until(READY_TIMEOUT, "a voter to be removed", || async { Ok(Some(client.remove_voter(voter).await?)) }).await?;
        let process = &mut self.cluster.meta[usize::try_from(voter)? - 1];
        for run in 1..=2 {
            let status = process.wait_exit(EXIT_TIMEOUT).await?;
            let logged = process.log_text()?.matches(&format!("voter {voter} was removed")).count();
            ensure!(
                !status.success() && logged >= run,
                "the voter exited with {status} and logged its removal {logged} times"
            );
            if run == 1 {
                process.spawn()?;
            }
        }
        Ok(())
    }

    async fn expect_replace_error(&self, voter: u64, reason: &str) -> Result<()> {
        let message = until(READY_TIMEOUT, "a rejection", || async {
            match self.client.replace_voter(voter).await {
                Ok(replaced) => Ok(Some(format!("{replaced:?}"))),
                // There is briefly no leader after the leader is killed, so retry.
                Err(error) if error.to_string().contains("no leader") => bail!("{error}"),
                Err(error) => Ok(Some(error.to_string())),
            }
        })
        .await?;
        ensure!(message.contains(reason), "voter {voter}: {message}");
        Ok(())
    }

    fn scratch_path(&self, name: &str) -> PathBuf {
        self.cluster.dir().join(name)
    }

    /// Verifies that every acknowledged rule exists, and that its number is LISTED on every router.
    async fn verify(self) -> Result<()> {
        self.cluster.wait_in_sync(&self.cluster.id().await?).await?;
        let stored = self.client.list_rules("").await?.rules;
        for (rule, number) in self.rules.iter().zip(&self.numbers.clear) {
            ensure!(stored.iter().any(|stored| stored.id == *rule), "an acknowledged rule is gone");
            for router in 0..self.cluster.routers.len() {
                ensure!(self.cluster.router(router).await?.check(*number).await? == Verdict::Listed, "a false clear");
            }
        }
        self.cluster.passed()
    }
}
