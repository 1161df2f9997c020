//! The control file of the preloaded fault injection library (`shim.c`): a few integers that the shim maps into memory.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

/// The fields of `struct control` in `shim.c`, in order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ControlField {
    /// If nonzero, fsync blocks after `value - 1` more calls.
    Stall = 0,
    /// If nonzero, fsync fails with this errno.
    Fail = 1,
    /// The wall clock offset, in seconds.
    ClockOffset = 2,
    /// The number of calls that a fault has affected. Incremented by the shim.
    AffectedCalls = 3,
}

const FIELD_COUNT: usize = 4;
const FIELD_BYTES: usize = 8;

#[derive(Clone, Debug)]
pub struct ControlFile(PathBuf);

// === impl ControlFile ===

impl ControlFile {
    /// Creates a control file with all faults disabled.
    pub fn create(path: &Path) -> Result<ControlFile> {
        fs::write(path, [0; FIELD_COUNT * FIELD_BYTES]).with_context(|| format!("write {}", path.display()))?;
        Ok(ControlFile(path.to_owned()))
    }

    /// Overwrites one field.
    pub fn set(&self, field: ControlField, value: i64) -> Result<()> {
        let file = File::options().write(true).open(&self.0).context("open a control file")?;
        file.write_all_at(&value.to_ne_bytes(), offset(field)).context("write a control file")
    }

    pub fn read(&self, field: ControlField) -> Result<i64> {
        let mut bytes = [0; FIELD_BYTES];
        let file = File::open(&self.0).context("open a control file")?;
        file.read_exact_at(&mut bytes, offset(field)).context("read a control file")?;
        Ok(i64::from_ne_bytes(bytes))
    }
}

fn offset(field: ControlField) -> u64 {
    (field as usize * FIELD_BYTES) as u64
}
