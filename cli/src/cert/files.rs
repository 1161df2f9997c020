//! Files of certificates and keys: never readable by others than they should be, never overwritten by mistake, never half there.

use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use anyhow::{Context, Result, bail};

/// Mode of what only its owner may read.
pub const SECRET: u32 = 0o600;
/// Mode of what everybody may.
pub const PUBLIC: u32 = 0o644;

pub fn make_folder(path: &Path) -> Result<()> {
    fs::create_dir_all(path).with_context(|| format!("failed to create directory {}", path.display()))
}

pub fn read(path: &Path) -> Result<String> {
    fs::read_to_string(path).with_context(|| format!("failed to read {}", path.display()))
}

/// Writes a file that is not there yet.
pub fn write_new(path: &Path, text: &str, mode: u32) -> Result<()> {
    match write(path, text, mode) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
            bail!("{} already exists and was not overwritten", path.display())
        }
        done => done.with_context(|| format!("failed to write {}", path.display())),
    }
}

/// Writes a file in place of the one that may be there: whoever reads it finds one of both, whole.
pub fn replace(path: &Path, text: &str, mode: u32) -> Result<()> {
    let new = path.with_extension("new");
    // Left by a command that was killed.
    let _ = fs::remove_file(&new);
    write(&new, text, mode)
        .and_then(|()| fs::rename(&new, path))
        .with_context(|| format!("failed to replace {}", path.display()))
}

fn write(path: &Path, text: &str, mode: u32) -> io::Result<()> {
    let mut file = OpenOptions::new().write(true).create_new(true).mode(mode).open(path)?;
    file.write_all(text.as_bytes())?;
    file.sync_all()
}
