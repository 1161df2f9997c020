//! A loaded cluster of separate processes goes from an earlier release's binary to this one, and loses nothing.
//!
//! These tests are ignored by default because they need a released binary. Their make targets build it with `tools/released-binary.sh`.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use dnc_tests::binary::dnc;
use dnc_tests::cluster::{Audited, Cluster, Loopback, Place, Places, Size, Victim};
use dnc_tests::numbers::Numbers;
use dnc_tests::process::Role;
use dnc_tests::released::{answers, fill, operations, releases};
use dnc_tests::wait::until;
use dnc_tests::workload::{Load, Routers, Workload};

/// How long callers may take until they have written something.
const WRITE_LIMIT: Duration = Duration::from_secs(60);

/// Processes that run this program.
struct Program(PathBuf);

// === impl Program ===

impl Places for Program {
    fn place(&mut self, process: Victim, data: &Path) -> Result<Place> {
        let mut place = Loopback.place(process, data)?;
        if process.role == Role::Router {
            // Webhooks need a key for their secrets, and the test's receiver is on loopback.
            let settings = [("DNC_SECRET_KEY", "05".repeat(32)), ("DNC_EVENTS__PRIVATE_TARGETS", "127.0.0.0/8".into())];
            place.around.variables.extend(settings.map(|(name, value)| (name.to_owned(), value)));
        }
        Ok(place)
    }

    fn binary(&self) -> Result<PathBuf> {
        Ok(self.0.clone())
    }
}

/// The binary of the latest release that does, or does not, allow a rolling upgrade.
fn released_binary(rolling: bool) -> Result<PathBuf> {
    releases()?.into_iter().rfind(|release| release.rolling == rolling).context("no such release")?.binary()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a released binary: make test-upgrade-offline"]
async fn offline_upgrade_keeps_everything_that_was_acknowledged() -> Result<()> {
    let old = released_binary(false)?;
    let (load, numbers) = load();
    let mut cluster = Cluster::start_in(Size::default(), &mut Program(old)).await?;
    cluster.import(&numbers.list_files()).await?;
    let questions = fill(cluster.routers[0].http).await?;
    let workload = Workload::start(Routers::for_clients(&cluster.contacts(), load.clients)?, numbers, load);
    until(WRITE_LIMIT, "opt-outs", || async { Ok((workload.report().counts.suppressed > 100).then_some(())) }).await?;
    let history = workload.stop().await?;
    let before = answers::ask(cluster.routers[0].http, questions).await?;

    let new = cluster.keep_binary(&dnc()?, "dnc-new")?;
    cluster.exchange_all(&new).await?;
    answers::ask_again(cluster.routers[1].http, &before).await?;
    let report = history.judge(&Routers::new(&cluster.contacts())?).await;
    println!("{report}");
    ensure!(report.holds(), "{report}");
    cluster.compare_replicas(&cluster.name().await?).await?;
    cluster.passed()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a released binary: make test-upgrade"]
async fn rolling_upgrade_under_load_fails_no_check_and_loses_nothing() -> Result<()> {
    let (old, new) = (released_binary(true)?, dnc()?);
    let (load, numbers) = load();
    let mut cluster = Cluster::start_in(Size::default(), &mut Audited(Program(old), 1)).await?;
    cluster.import(&numbers.list_files()).await?;
    let questions = fill(cluster.routers[0].http).await?;
    let mut before = operations::fill(cluster.routers[0].http).await?;
    before.extend(answers::ask(cluster.routers[0].http, questions).await?);
    let (old, new) = (cluster.binary().to_path_buf(), cluster.keep_binary(&new, "dnc-new")?);
    ensure!(std::fs::read(&old)? != std::fs::read(&new)?, "the cluster runs the new binary already");
    let workload = Workload::start(Routers::for_clients(&cluster.contacts(), load.clients)?, numbers, load);
    // Routers, voters, nodes: as long as one node is old, the cluster does nothing that is new, and there is a way back.
    let mut victims = cluster.size().victims();
    victims.rotate_right(cluster.routers.len());
    for victim in victims {
        cluster.exchange(victim, &new).await?;
        if victim.index == 0 {
            cluster.exchange(victim, &old).await?;
            cluster.exchange(victim, &new).await?;
        }
        println!("{victim} is upgraded, {} violations so far", workload.report().violations.len());
    }
    let history = workload.stop().await?;
    answers::ask_again(cluster.routers[1].http, &before).await?;
    let report = history.judge(&Routers::new(&cluster.contacts())?).await;
    println!("{report}");
    ensure!(report.holds(), "{report}");
    ensure!(report.counts.checks > 5_000 && report.counts.suppressed > 100, "too little load: {report}");
    operations::verify_archive(cluster.routers[1].http).await?;
    cluster.compare_replicas(&cluster.name().await?).await?;
    cluster.passed()
}

/// What callers do meanwhile.
fn load() -> (Load, Numbers) {
    let load = Load { writes_per_s: 60, ..Load::default() };
    (load, Numbers::for_clients(load.clients as usize))
}
