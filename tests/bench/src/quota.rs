//! Limits a process's CPU time with a control group. Needs root.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

/// The kernel's smallest quota. It gives the shortest period, and so the shortest pauses.
const QUOTA_US: u64 = 1_000;

/// Dropping this removes the limit.
pub struct CpuQuota {
    dir: PathBuf,
    pid: String,
}

impl CpuQuota {
    pub fn new(pid: u32, percent: u64) -> Result<Self> {
        let (period_us, is_v1) = (QUOTA_US * 100 / percent, Path::new("/sys/fs/cgroup/cpu").is_dir());
        let (root, settings) = match is_v1 {
            true => (
                "/sys/fs/cgroup/cpu",
                vec![("cpu.cfs_period_us", period_us.to_string()), ("cpu.cfs_quota_us", QUOTA_US.to_string())],
            ),
            false => ("/sys/fs/cgroup", vec![("cpu.max", format!("{QUOTA_US} {period_us}"))]),
        };
        let dir = Path::new(root).join(format!("dnc-bench-{pid}"));
        fs::create_dir(&dir).context("create a control group, which needs root")?;
        let quota = Self { dir, pid: pid.to_string() };
        for (file, value) in settings.iter().chain([&("cgroup.procs", quota.pid.clone())]) {
            fs::write(quota.dir.join(file), value).with_context(|| format!("write {file}"))?;
        }
        Ok(quota)
    }
}

impl Drop for CpuQuota {
    fn drop(&mut self) {
        let _ = fs::write(self.dir.with_file_name("cgroup.procs"), &self.pid);
        let _ = fs::remove_dir(&self.dir);
    }
}
