//! Pins the current thread and its child processes to a CPU core, and keeps that core from idling.

use anyhow::{Context, Result};
use nix::sched::{CpuSet, sched_setaffinity};
use nix::unistd::Pid;

/// Pins the current thread to a core. Child processes inherit the affinity.
pub fn to_core(core: usize) -> Result<()> {
    let mut set = CpuSet::new();
    set.set(core).with_context(|| format!("there is no core {core}"))?;
    sched_setaffinity(Pid::from_raw(0), &set).with_context(|| format!("run on core {core}"))
}

/// Runs `work` on `core`, so that the processes it starts are pinned there, then moves the thread to `home_core`.
pub async fn on_core<T>(core: usize, home_core: usize, work: impl Future<Output = Result<T>>) -> Result<T> {
    to_core(core)?;
    let result = work.await;
    to_core(home_core)?;
    result
}

/// Runs `work` while a spinning task keeps the core from sleeping. Waking a core costs the sender several microseconds,
/// especially on a virtual machine, and a server would pay that for every response to a sleeping client.
pub async fn keep_awake<T>(work: impl Future<Output = T>) -> T {
    let spin = async {
        loop {
            tokio::task::yield_now().await;
        }
    };
    let spinner = tokio::spawn(spin);
    let result = work.await;
    spinner.abort();
    result
}
