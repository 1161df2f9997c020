//! Disk and clock faults, injected by a small library (the shim) that is preloaded into every process.
//!
//! The shim is compiled from `shim.c` at the start of a run. `control` configures it, and `synced` simulates power loss
//! from its log of syncs. `corrupt` corrupts the files of stopped processes, and `small` provides a disk that can be
//! filled.

mod control;
pub mod corrupt;
mod small;
mod synced;

use std::collections::BTreeMap;
use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use anyhow::{Context, Result};
use dnc_planted::Bug;
use dnc_tests::cluster::ProcessRef;
use dnc_tests::command::run;
use dnc_tests::process::Role;
use tempfile::TempDir;

pub use self::control::ControlField;
use self::control::ControlFile;
use self::small::SmallDisk;
use self::synced::SyncedLengths;
use crate::world::LaunchWrapper;

/// How often nodes verify the checksums of all their data. Short, so that corruption is detected within a round.
const SCRUB_INTERVAL_S: &str = "5";

/// The minimum free space configured for the node on the small (512 MiB) disk.
const SMALL_FREE_MIB_MIN: &str = "64";

/// A shared handle to the compiled shim and each process's control file.
#[derive(Clone)]
pub struct DiskFaults {
    dir: Arc<TempDir>,
    controls: Arc<Mutex<BTreeMap<ProcessRef, ControlFile>>>,
    router_settings: &'static [(&'static str, &'static str)],
    bug: Option<Bug>,
    small_disk_owner: Option<ProcessRef>,
    small_disk: Arc<Mutex<Option<SmallDisk>>>,
}

// === impl DiskFaults ===

impl DiskFaults {
    /// Compiles the shim. `small_disk_owner` gets a small disk, routers get the environment variables in
    /// `router_settings`, and every process gets `bug`.
    pub fn new(
        small_disk_owner: Option<ProcessRef>,
        router_settings: &'static [(&'static str, &'static str)],
        bug: Option<Bug>,
    ) -> Result<DiskFaults> {
        let dir = tempfile::Builder::new().prefix("dnc-chaos-").tempdir().context("create a directory for the shim")?;
        let disks = DiskFaults {
            dir: Arc::new(dir),
            controls: Arc::default(),
            router_settings,
            bug,
            small_disk_owner,
            small_disk: Arc::default(),
        };
        let source = disks.path("shim.c");
        fs::write(&source, include_str!("shim.c")).context("write the shim's source")?;
        let [source, library] = [source, disks.library()].map(|path| path.display().to_string());
        run("cc", &["-O2", "-Wall", "-Werror", "-shared", "-fPIC", "-o", &library, &source, "-ldl"])
            .context("build the shim")?;
        Ok(disks)
    }

    /// Fills the small disk to the last byte.
    pub fn fill(&self) -> Result<()> {
        self.with_small_disk(SmallDisk::fill)
    }

    /// Frees space on the small disk, and returns the process that uses it.
    pub fn free_space(&self) -> Result<ProcessRef> {
        let process = self.small_disk_owner.context("no process has a small disk")?;
        self.with_small_disk(SmallDisk::free_space)?;
        Ok(process)
    }

    fn with_small_disk(&self, action: impl FnOnce(&SmallDisk) -> Result<()>) -> Result<()> {
        let disk = self.small_disk.lock().expect("the lock should not be poisoned");
        action(disk.as_ref().context("no process has a small disk")?)
    }

    /// Unmounts the small disk. Its process must have exited.
    pub fn unmount(&self) {
        self.small_disk.lock().expect("the lock should not be poisoned").take();
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    fn library(&self) -> PathBuf {
        self.path("shim.so")
    }

    fn sync_log(&self, process: ProcessRef) -> PathBuf {
        self.path(&format!("{}-{}.synced", process.role.as_str(), process.index))
    }

    /// Sets a field in a process's control file.
    pub fn set(&self, process: ProcessRef, field: ControlField, value: i64) -> Result<()> {
        self.control(process)?.set(field, value)
    }

    /// Returns how many of a process's calls the shim has affected so far.
    pub fn affected_calls(&self, process: ProcessRef) -> Result<i64> {
        self.control(process)?.read(ControlField::AffectedCalls)
    }

    fn control(&self, process: ProcessRef) -> Result<ControlFile> {
        let controls = self.controls.lock().expect("the lock should not be poisoned");
        controls.get(&process).cloned().with_context(|| format!("{process} has no shim"))
    }

    /// Discards the data in `data_dir` that none of the stopped `processes` had synced. Returns the number of bytes
    /// lost.
    pub fn lose_unsynced(&self, processes: &[ProcessRef], data_dir: &Path) -> Result<u64> {
        let read = |process: &ProcessRef| {
            let sync_log = self.sync_log(*process);
            match fs::read_to_string(&sync_log) {
                // A router without an archive never syncs. Every other process syncs before it becomes ready.
                Err(error) if error.kind() == ErrorKind::NotFound && process.role == Role::Router => Ok(String::new()),
                read => read.with_context(|| format!("read {}", sync_log.display())),
            }
        };
        SyncedLengths::parse(&processes.iter().map(read).collect::<Result<String>>()?).discard_unsynced(data_dir)
    }
}

impl LaunchWrapper for DiskFaults {
    fn prepare(&mut self, process: ProcessRef, data_dir: &Path) -> Result<Vec<(String, String)>> {
        let has_small_disk = self.small_disk_owner == Some(process);
        if has_small_disk {
            let disk = SmallDisk::mount(data_dir).context("make a small disk")?;
            *self.small_disk.lock().expect("the lock should not be poisoned") = Some(disk);
        }
        let path = self.path(&format!("{}-{}.control", process.role.as_str(), process.index));
        let control = ControlFile::create(&path)?;
        self.controls.lock().expect("the lock should not be poisoned").insert(process, control);
        let env_var = |name: &str, path: &Path| (name.to_owned(), path.display().to_string());
        let mut env_vars = vec![
            env_var("LD_PRELOAD", &self.library()),
            env_var("CHAOS_CONTROL", &path),
            env_var("CHAOS_SYNCED", &self.sync_log(process)),
        ];
        let settings = if process.role == Role::Router { self.router_settings } else { &[] };
        if process.role == Role::Node {
            env_vars.push(("DNC_SCRUB__INTERVAL_S".into(), SCRUB_INTERVAL_S.into()));
        }
        env_vars.extend(settings.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())));
        env_vars.extend(self.bug.map(|bug| (dnc_planted::ENV_VAR.to_owned(), bug.name().to_owned())));
        if has_small_disk {
            env_vars.push(env_var("CHAOS_SMALL_DISK", data_dir));
            env_vars.push(("DNC_DISK__FREE_MIB_MIN".into(), SMALL_FREE_MIB_MIN.into()));
        }
        Ok(env_vars)
    }
}
