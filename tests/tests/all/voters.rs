//! Meta voters come, go, and begin anew with another data folder, and what they decided stays. What a voter was before never counts again.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use dnc_client::Client;
use dnc_core::verdict::Verdict;
use dnc_proto::v1::AddRuleRequest;
use dnc_tests::cluster::{Cluster, READY_LIMIT};
use dnc_tests::numbers::Numbers;
use dnc_tests::wait::until;

/// How long a process may take to end.
const END_LIMIT: Duration = Duration::from_secs(20);

/// A cluster, and the rules that were acknowledged.
struct Ruled {
    cluster: Cluster,
    client: Client,
    numbers: Numbers,
    rules: Vec<String>,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn voters_that_lose_their_folders_one_after_the_other_begin_anew_and_decide_with_the_others() -> Result<()> {
    let mut ruled = Ruled::start().await?;
    // The one that leads, then each of the others: in the end nobody is left of those who founded the cluster.
    let first = until(READY_LIMIT, "a meta leader", || async { Ok(ruled.cluster.meta_leader().await) }).await?;
    for lost in [first, (first + 1) % 3, (first + 2) % 3] {
        let other = (lost + 1) % 3;
        ruled.lose(lost)?;
        ruled.replaced(lost).await.with_context(|| format!("voter {}", lost + 1))?;
        ruled.cluster.meta[other].kill9()?;
        ruled.rule().await.with_context(|| format!("voter {} counts, and {} is away", lost + 1, other + 1))?;
        ruled.cluster.meta[other].run()?;
        ruled.cluster.meta[other].wait_ready(READY_LIMIT).await?;
    }
    ruled.cluster.kill_all()?;
    ruled.cluster.run_all().await?;
    ruled.rule().await.context("after kill -9 of every process")?;
    ruled.judge().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_voter_with_its_data_is_never_displaced_and_one_that_was_replaced_is_refused() -> Result<()> {
    let mut ruled = Ruled::start().await?;
    for (voter, why) in [(2, "it is voting with its current data directory"), (4, "there is no meta voter 4")] {
        ruled.refused(voter, why).await?;
    }
    ruled.cluster.meta[1].kill9()?;
    ruled.refused(2, "start it with an empty data directory first").await?;

    // Its data is only away.
    let (data, aside) = (ruled.cluster.meta[1].data.clone(), ruled.aside("before"));
    fs::rename(&data, &aside).context("move a data folder")?;
    ruled.cluster.meta[1].run()?;
    ruled.replaced(1).await?;
    ruled.cluster.meta[1].terminate(END_LIMIT).await?;
    let after = ruled.aside("after");
    fs::rename(&data, &after).context("move a data folder")?;
    fs::rename(&aside, &data).context("bring the old data folder back")?;
    ruled.cluster.meta[1].run()?;
    let ended = ruled.cluster.meta[1].ended(END_LIMIT).await?;
    ensure!(!ended.success(), "a voter that was replaced ended with {ended}");
    let log = ruled.cluster.meta[1].log_text()?;
    ensure!(log.contains("voter 2 was replaced"), "its log does not say why: {log}");
    ensure!(!ready_after(&log, "voter 2 was replaced"), "it was ready");

    // The folder that took its place is the voter.
    fs::rename(&data, &aside).context("move the old data folder away")?;
    fs::rename(&after, &data).context("bring the new data folder back")?;
    ruled.cluster.meta[1].run()?;
    ruled.cluster.meta[1].wait_ready(READY_LIMIT).await?;
    ruled.cluster.meta[0].kill9()?;
    ruled.rule().await?;
    ruled.cluster.meta[0].run()?;
    ruled.judge().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_group_grows_to_five_shrinks_to_three_and_goes_on_without_those_who_founded_it() -> Result<()> {
    let mut ruled = Ruled::start().await?;
    ruled.cluster.start_voter().await?;
    ruled.cluster.start_voter().await?;
    let why = ruled.client.add_voter(4).await.expect_err("nobody knows of it").to_string();
    ensure!(why.contains("it is unknown to voters 1, 2, 3"), "{why}");
    ruled.cluster.tell_of_voters().await?;
    for voter in [4, 5] {
        let added =
            until(READY_LIMIT, "a voter to be added", || async { Ok(Some(ruled.client.add_voter(voter).await?)) })
                .await?;
        ensure!(added.voters == u32::try_from(voter)? && added.note.is_empty() == (voter == 5), "{added:?}");
        ruled.rule().await?;
    }
    ruled.cluster.wait_healthy().await?;
    for away in [0, 1] {
        ruled.cluster.meta[away].kill9()?;
    }
    ruled.rule().await.context("five bear two failures")?;
    for back in [0, 1] {
        ruled.cluster.meta[back].run()?;
        ruled.cluster.meta[back].wait_ready(READY_LIMIT).await?;
    }
    ruled.cluster.wait_healthy().await?;

    for voter in [1, 2, 3] {
        ruled.removed(voter).await.with_context(|| format!("voter {voter} is removed"))?;
        ruled.rule().await?;
    }
    // One of them comes back as a voter like any other, and is the third.
    let first = &mut ruled.cluster.meta[0];
    fs::remove_dir_all(&first.data).context("delete a data folder")?;
    first.run()?;
    first.wait_ready(READY_LIMIT).await?;
    until(READY_LIMIT, "a voter to be added", || async { Ok(Some(ruled.client.add_voter(1).await?)) }).await?;
    ruled.cluster.wait_healthy().await?;
    ruled.cluster.meta[4].kill9()?;
    ruled.rule().await.context("three bear one failure")?;
    ruled.cluster.meta[4].run()?;
    ruled.judge().await
}

/// Whether the life of a voter that ended with these words had been ready.
fn ready_after(log: &str, end: &str) -> bool {
    let before = &log[..log.find(end).unwrap_or(log.len())];
    let life = &before[before.rfind("starting meta voter").unwrap_or(0)..];
    life.contains("meta voter is ready")
}

// === impl Ruled ===

impl Ruled {
    async fn start() -> Result<Ruled> {
        let cluster = Cluster::start().await?;
        let numbers = Numbers::for_clients(1);
        cluster.import(&numbers.list_files()).await?;
        let client = Client::new(cluster.router_urls())?;
        let mut ruled = Ruled { cluster, client, numbers, rules: Vec::new() };
        ruled.rule().await?;
        Ok(ruled)
    }

    /// Has one more rule acknowledged.
    async fn rule(&mut self) -> Result<()> {
        let number = self.numbers.clear.get(self.rules.len()).context("there are more numbers")?;
        let client = &self.client;
        let rule = until(READY_LIMIT, "a rule to be acknowledged", || async {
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

    /// Kills a voter, deletes its folder, and starts it again.
    fn lose(&mut self, voter: usize) -> Result<()> {
        let process = &mut self.cluster.meta[voter];
        process.kill9()?;
        fs::remove_dir_all(&process.data).context("delete a data folder")?;
        process.run()
    }

    /// Has a voter replaced that the status says is lost, and waits until the status says no more of it.
    async fn replaced(&mut self, voter: usize) -> Result<()> {
        let id = voter as u64 + 1;
        let client = &self.client;
        let command = format!("dnc cluster replace-voter {id}");
        until(READY_LIMIT, "the status to say what to do", || async {
            let problems = client.cluster_status().await?.problems;
            let told =
                problems.iter().any(|p| p.what.contains("lost its data directory") && p.advice.contains(&command));
            if told { Ok(Some(())) } else { bail!("{problems:?}") }
        })
        .await?;
        until(READY_LIMIT, "the voter to be taken in", || async { Ok(Some(client.replace_voter(id).await?)) }).await?;
        self.cluster.meta[voter].wait_ready(READY_LIMIT).await?;
        until(READY_LIMIT, "the voter to vote", || async {
            let status = client.cluster_status().await?;
            if status.healthy { Ok(Some(())) } else { bail!("{:?}", status.problems) }
        })
        .await
    }

    /// Has a voter removed, and waits until it has ended and says so; started again it does the same.
    async fn removed(&mut self, voter: u64) -> Result<()> {
        let client = &self.client;
        until(READY_LIMIT, "a voter to be removed", || async { Ok(Some(client.remove_voter(voter).await?)) }).await?;
        let process = &mut self.cluster.meta[usize::try_from(voter)? - 1];
        for time in 1..=2 {
            let ended = process.ended(END_LIMIT).await?;
            let said = process.log_text()?.matches(&format!("voter {voter} was removed")).count();
            ensure!(!ended.success() && said >= time, "it ended with {ended}, and said so {said} times");
            if time == 1 {
                process.run()?;
            }
        }
        Ok(())
    }

    async fn refused(&self, voter: u64, why: &str) -> Result<()> {
        let told = until(READY_LIMIT, "a refusal", || async {
            match self.client.replace_voter(voter).await {
                Ok(replaced) => Ok(Some(format!("{replaced:?}"))),
                // Nobody leads for a moment after the leader was killed.
                Err(error) if error.to_string().contains("no leader") => bail!("{error}"),
                Err(error) => Ok(Some(error.to_string())),
            }
        })
        .await?;
        ensure!(told.contains(why), "voter {voter}: {told}");
        Ok(())
    }

    fn aside(&self, name: &str) -> PathBuf {
        self.cluster.folder().join(name)
    }

    /// All rules that were acknowledged are there, and list what they should.
    async fn judge(self) -> Result<()> {
        self.cluster.wait_level(&self.cluster.name().await?).await?;
        let known = self.client.list_rules("").await?.rules;
        for (rule, number) in self.rules.iter().zip(&self.numbers.clear) {
            ensure!(known.iter().any(|known| known.id == *rule), "an acknowledged rule is gone");
            for router in 0..self.cluster.routers.len() {
                ensure!(self.cluster.router(router).await?.check(*number).await? == Verdict::Listed, "a false clear");
            }
        }
        self.cluster.passed()
    }
}
