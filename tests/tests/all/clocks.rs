//! A router whose machine has a wrong clock judges the age of lists by the cluster's, and says so.

use std::fs;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};
use dnc_client::Client;
use dnc_core::verdict::{Cause, Verdict};
use dnc_tests::cluster::{Cluster, Loopback, Place, Places, Size, Victim};
use dnc_tests::numbers::{list_file, number, today};
use dnc_tests::process::Role;
use jiff::ToSpan;

/// Its clock is ten days behind.
const SLOW: Victim = Victim { role: Role::Router, index: 1 };
const BEHIND_S: i64 = 10 * 86_400;

/// All on loopback. The library of the chaos suite shifts the clock of one process, or of all.
#[derive(Clone)]
pub struct ShiftedClock(PathBuf, Option<Victim>);

// === impl ShiftedClock ===

impl ShiftedClock {
    pub fn new(folder: &Path, only: Option<Victim>, ahead_s: i64) -> Result<Self> {
        let (source, library) = (folder.join("shim.c"), folder.join("shim.so"));
        fs::write(&source, include_str!("../../../chaos/src/disk/shim.c"))?;
        let mut compiler = Command::new("cc");
        compiler.args(["-shared", "-fPIC", "-o"]).arg(&library).arg(&source).arg("-ldl");
        ensure!(compiler.status().context("run cc")?.success(), "the library is not built");
        fs::write(folder.join("control"), [0; 32])?;
        let clock = Self(folder.to_owned(), only);
        clock.shift(ahead_s)?;
        Ok(clock)
    }

    /// Sets how far the clock is ahead: the third of four numbers in a file that running processes have mapped.
    pub fn shift(&self, ahead_s: i64) -> Result<()> {
        Ok(fs::File::options().write(true).open(self.0.join("control"))?.write_all_at(&ahead_s.to_ne_bytes(), 16)?)
    }
}

impl Places for ShiftedClock {
    fn place(&mut self, process: Victim, data: &Path) -> Result<Place> {
        let mut place = Loopback.place(process, data)?;
        if self.1.is_none_or(|only| only == process) {
            let variable = |name: &str, file: &str| (name.to_owned(), self.0.join(file).display().to_string());
            place.around.variables = vec![variable("LD_PRELOAD", "shim.so"), variable("CHAOS_CONTROL", "control")];
        }
        Ok(place)
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_router_whose_clock_is_behind_clears_no_number_by_a_list_that_is_too_old() -> Result<()> {
    let folder = tempfile::tempdir()?;
    let size = Size { meta: 1, ..Size::default() };
    let cluster = Cluster::start_in(size, &mut ShiftedClock::new(folder.path(), Some(SLOW), -BEHIND_S)?).await?;
    // A federal list answers for 31 days.
    let file = |days: i64, area| {
        Ok::<_, jiff::Error>(list_file(today().checked_sub(days.days())?, area, &[number(area, 100)]))
    };
    cluster.import(&[file(36, 301)?, file(27, 302)?]).await?;
    for index in 0..size.routers {
        let router = cluster.router(index).await?;
        let old = router.check(number(301, 101)).await?;
        ensure!(old == Verdict::Unknown(Cause::Stale), "router {index}: {old:?} by a list of 36 days");
        let fresh = router.check(number(302, 101)).await?;
        ensure!(fresh == Verdict::Clear, "router {index}: {fresh:?} by a list of 27 days");
    }
    let slow = &cluster.routers[SLOW.index];
    let status = Client::new([slow.grpc.to_string()])?.cluster_status().await?;
    let told = status.problems.iter().find(|problem| problem.what.contains("clock"));
    ensure!(told.is_some_and(|told| told.what.contains("this router is 10 days behind")), "{:?}", status.problems);
    let log = slow.log_text()?;
    ensure!(log.matches("clock skew detected: 10 days behind").count() == 1, "it is logged once: {log}");
    cluster.passed()
}
