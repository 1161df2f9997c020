//! A loaded cluster of separate processes goes from an earlier release's binary to this one, and loses nothing.
//!
//! Earlier binaries are built by `tools/released-binary.sh`. Where one is missing the test says so and does nothing.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Result, ensure};
use dnc_tests::binary::dnc;
use dnc_tests::cluster::{Cluster, Loopback, Place, Places, Size, Victim};
use dnc_tests::numbers::Numbers;
use dnc_tests::released::{Release, answers, fill, releases};
use dnc_tests::wait::until;
use dnc_tests::workload::{Load, Routers, Workload};

/// How long callers may take until they have written something.
const WRITE_LIMIT: Duration = Duration::from_secs(60);

/// Processes that run this program.
struct Program(PathBuf);

// === impl Program ===

impl Places for Program {
    fn place(&mut self, process: Victim, data: &Path) -> Result<Place> {
        Loopback.place(process, data)
    }

    fn binary(&self) -> Result<PathBuf> {
        Ok(self.0.clone())
    }
}

/// The binary of a release; says so if there is none, since then nothing is shown.
#[allow(clippy::print_stdout, reason = "the runner shows it among the results")]
fn built(release: &Release) -> Result<Option<PathBuf>> {
    let binary = release.binary()?;
    if binary.is_none() {
        println!("NOT RUN: there is no binary of {0}; `tools/released-binary.sh {0}` builds it", release.commit);
    }
    Ok(binary)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_that_is_stopped_for_an_upgrade_keeps_all_that_it_acknowledged() -> Result<()> {
    let last = releases()?.into_iter().rfind(|release| !release.rolling);
    let Some(old) = last.as_ref().map(built).transpose()?.flatten() else {
        return Ok(());
    };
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
async fn no_check_fails_and_nothing_is_lost_while_a_cluster_is_upgraded_process_by_process() -> Result<()> {
    let new = dnc()?;
    let old = match releases()?.into_iter().rfind(|release| release.rolling) {
        // No release allows it yet: this build takes the part of both.
        None => new.clone(),
        Some(release) => match built(&release)? {
            Some(old) => old,
            None => return Ok(()),
        },
    };
    let (load, numbers) = load();
    let mut cluster = Cluster::start_in(Size::default(), &mut Program(old)).await?;
    cluster.import(&numbers.list_files()).await?;
    let questions = fill(cluster.routers[0].http).await?;
    let before = answers::ask(cluster.routers[0].http, questions).await?;
    let (old, new) = (cluster.binary().to_path_buf(), cluster.keep_binary(&new, "dnc-new")?);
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
    cluster.compare_replicas(&cluster.name().await?).await?;
    cluster.passed()
}

/// What callers do meanwhile.
fn load() -> (Load, Numbers) {
    let load = Load { writes_per_s: 60, ..Load::default() };
    (load, Numbers::for_clients(load.clients as usize))
}
