//! File I/O for certificates and keys. Files are created with their final permissions, never overwritten by accident,
//! and replaced atomically.

use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use anyhow::{Context, Result, bail};

/// File mode for secrets: only the owner can read them.
pub const SECRET_MODE: u32 = 0o600;
/// File mode for world-readable files.
pub const PUBLIC_MODE: u32 = 0o644;

pub fn create_dir(path: &Path) -> Result<()> {
    fs::create_dir_all(path).with_context(|| format!("failed to create directory {}", path.display()))
}

pub fn read(path: &Path) -> Result<String> {
    fs::read_to_string(path).with_context(|| format!("failed to read {}", path.display()))
}

/// Writes a new file. Fails if it already exists.
pub fn write_new(path: &Path, text: &str, mode: u32) -> Result<()> {
    match write(path, text, mode) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
            bail!("{} already exists and was not overwritten", path.display())
        }
        result => result.with_context(|| format!("failed to write {}", path.display())),
    }
}

/// Creates or atomically replaces a file: a reader sees either the complete old contents or the complete new ones.
pub fn replace(path: &Path, text: &str, mode: u32) -> Result<()> {
    let temp_path = path.with_extension("new");
    // A killed command may have left this file behind.
    let _ = fs::remove_file(&temp_path);
    write(&temp_path, text, mode)
        .and_then(|()| fs::rename(&temp_path, path))
        .with_context(|| format!("failed to replace {}", path.display()))
}

fn write(path: &Path, text: &str, mode: u32) -> io::Result<()> {
    let mut file = OpenOptions::new().write(true).create_new(true).mode(mode).open(path)?;
    file.write_all(text.as_bytes())?;
    file.sync_all()
}
