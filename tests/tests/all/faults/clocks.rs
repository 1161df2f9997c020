//! A router with a skewed clock reports the skew, and computes the age of lists from the rest of the cluster's time.

use std::fs;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};
use dnc_client::Client;
use dnc_core::verdict::{Cause, Verdict};
use dnc_tests::cluster::{Cluster, ClusterEnv, ClusterSize, Loopback, Placement, ProcessRef};
use dnc_tests::numbers::{list_file, number, today};
use dnc_tests::process::Role;
use jiff::ToSpan;

/// The router whose clock is 10 days behind.
const SKEWED_ROUTER: ProcessRef = ProcessRef { role: Role::Router, index: 1 };
const SKEW_SECS: i64 = 10 * 86_400;

/// A loopback cluster environment that shifts clocks with the chaos suite's `LD_PRELOAD` library. Holds the library's
/// directory and the affected process (`None` for all processes).
#[derive(Clone)]
pub struct ShiftedClock(PathBuf, Option<ProcessRef>);

// === impl ShiftedClock ===

impl ShiftedClock {
    pub fn new(dir: &Path, only_process: Option<ProcessRef>, offset_secs: i64) -> Result<Self> {
        let (source, library) = (dir.join("shim.c"), dir.join("shim.so"));
        fs::write(&source, include_str!("../../../../chaos/src/disk/shim.c"))?;
        let mut compiler = Command::new("cc");
        compiler.args(["-shared", "-fPIC", "-o"]).arg(&library).arg(&source).arg("-ldl");
        ensure!(compiler.status().context("run cc")?.success(), "failed to compile shim.c");
        fs::write(dir.join("control"), [0; 32])?;
        let clock = Self(dir.to_owned(), only_process);
        clock.shift(offset_secs)?;
        Ok(clock)
    }

    /// Sets the clock offset, which is the third of 4 integers in a control file that the processes have memory-mapped.
    pub fn shift(&self, offset_secs: i64) -> Result<()> {
        Ok(fs::File::options()
            .write(true)
            .open(self.0.join("control"))?
            .write_all_at(&offset_secs.to_ne_bytes(), 16)?)
    }
}

impl ClusterEnv for ShiftedClock {
    fn place(&mut self, process: ProcessRef, data_dir: &Path) -> Result<Placement> {
        let mut placement = Loopback.place(process, data_dir)?;
        if self.1.is_none_or(|only_process| only_process == process) {
            let variable = |name: &str, file: &str| (name.to_owned(), self.0.join(file).display().to_string());
            placement.options.env_vars = vec![variable("LD_PRELOAD", "shim.so"), variable("CHAOS_CONTROL", "control")];
        }
        Ok(placement)
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn router_with_slow_clock_still_detects_stale_list() -> Result<()> {
    let dir = tempfile::tempdir()?;
    let size = ClusterSize { meta: 1, ..ClusterSize::default() };
    let cluster = Cluster::start_in(size, &mut ShiftedClock::new(dir.path(), Some(SKEWED_ROUTER), -SKEW_SECS)?).await?;
    // A federal list is valid for 31 days.
    let file = |days_ago: i64, area| {
        Ok::<_, jiff::Error>(list_file(today().checked_sub(days_ago.days())?, area, &[number(area, 100)]))
    };
    cluster.import(&[file(36, 301)?, file(27, 302)?]).await?;
    for index in 0..size.routers {
        let router = cluster.router(index).await?;
        let old = router.check(number(301, 101)).await?;
        ensure!(old == Verdict::Unknown(Cause::Stale), "router {index}: {old:?} with a 36-day-old list");
        let fresh = router.check(number(302, 101)).await?;
        ensure!(fresh == Verdict::Clear, "router {index}: {fresh:?} with a 27-day-old list");
    }
    let skewed = &cluster.routers[SKEWED_ROUTER.index];
    let status = Client::new([skewed.grpc.to_string()])?.cluster_status().await?;
    let skew = status.problems.iter().find(|problem| problem.what.contains("clock"));
    ensure!(skew.is_some_and(|skew| skew.what.contains("this router is 10 days behind")), "{:?}", status.problems);
    let log = skewed.log_text()?;
    ensure!(log.matches("clock skew detected: 10 days behind").count() == 1, "the skew should be logged once: {log}");
    cluster.passed()
}
