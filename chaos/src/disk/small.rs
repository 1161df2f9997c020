//! A size-limited tmpfs for a process's data directory, used to simulate a full disk.

use std::fs::{self, File};
use std::io::{ErrorKind, Write};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};
use dnc_tests::command::run;

/// Several times the space that a node needs for the test workload.
const SIZE: &str = "512m";

const FILLER_FILE: &str = "filler";

/// The initial write size when filling the disk.
const CHUNK_BYTES: usize = 64 << 10;

/// A mounted tmpfs that is unmounted on drop.
#[derive(Debug)]
pub struct SmallDisk(PathBuf);

// === impl SmallDisk ===

impl SmallDisk {
    /// Mounts a new tmpfs at `data_dir`.
    pub fn mount(data_dir: &Path) -> Result<SmallDisk> {
        fs::create_dir_all(data_dir).with_context(|| format!("create {}", data_dir.display()))?;
        run("mount", &["-t", "tmpfs", "-o", &format!("size={SIZE}"), "tmpfs", &data_dir.display().to_string()])?;
        Ok(SmallDisk(data_dir.to_owned()))
    }

    /// Writes a filler file until no space remains.
    pub fn fill(&self) -> Result<()> {
        let mut file = File::create(self.0.join(FILLER_FILE)).context("create the filler file")?;
        let mut chunk = CHUNK_BYTES;
        while chunk > 0 {
            match file.write(&vec![0xa5; chunk]) {
                Ok(_) => {}
                Err(error) if error.kind() == ErrorKind::StorageFull => chunk /= 2,
                Err(error) => bail!("fill a disk: {error}"),
            }
        }
        Ok(())
    }

    /// Deletes the filler file.
    pub fn free_space(&self) -> Result<()> {
        fs::remove_file(self.0.join(FILLER_FILE)).context("delete the filler file")
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        // Unmount lazily, because the process may not have exited yet.
        let _ = run("umount", &["-l", &self.0.display().to_string()]);
    }
}
