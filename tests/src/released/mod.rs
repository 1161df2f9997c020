//! What earlier releases promised, and whether it still holds.
//!
//! `tests/released/` has a folder for each release that changed a format: its interfaces, and what it stored and answered.
//! [`rest`], [`grpc`] and [`commands`] compare interfaces, [`answers`] what a cluster says; each gives the promises that are
//! broken, in words, and none of them asks a cluster for anything that is not public. [`fill`] and [`write()`] make the folder of
//! the next release. Start at [`releases`].

pub mod answers;
mod binary;
pub mod commands;
mod fill;
pub mod grpc;
pub mod operations;
pub mod rest;
mod write;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};
use figment::Figment;
use figment::providers::{Format, Toml};
use serde::Deserialize;

pub use self::fill::fill;
pub use self::write::{CHANGE_LOG, EXPORTS, write};

/// One release.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Release {
    /// The commit that it was built from.
    pub commit: String,
    /// Whether its processes work beside those of today. If not, all of them are stopped for an upgrade.
    pub rolling: bool,
}

/// All releases that must keep working, the oldest first.
pub fn releases() -> Result<Vec<Release>> {
    let path = folder().join("releases.toml");
    let text = fs::read_to_string(&path).with_context(|| format!("read {}", path.display()))?;
    let releases = Figment::from(Toml::string(&text)).extract_inner("release");
    releases.with_context(|| format!("read {}", path.display()))
}

/// Those among them that changed a format, and have a folder.
pub fn kept() -> Result<Vec<Release>> {
    let kept: Vec<Release> = releases()?.into_iter().filter(|release| release.folder().is_dir()).collect();
    ensure!(!kept.is_empty(), "no release has a folder in {}", folder().display());
    Ok(kept)
}

fn folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("released")
}

// === impl Release ===

impl Release {
    /// Where its interfaces, its data and its answers are.
    pub fn folder(&self) -> PathBuf {
        folder().join(&self.commit)
    }

    /// One of its files.
    pub fn read(&self, name: &str) -> Result<String> {
        let path = self.folder().join(name);
        fs::read_to_string(&path).with_context(|| format!("read {}", path.display()))
    }

    /// Unpacks one of its archives.
    pub fn unpack(&self, name: &str, to: &Path) -> Result<()> {
        tar(Command::new("tar").arg("-xzf").arg(self.folder().join(name)).arg("-C").arg(to))
    }
}

/// Runs `tar`; with `gzip` it is on every machine.
fn tar(command: &mut Command) -> Result<()> {
    let output = command.output().context("run tar")?;
    ensure!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
    Ok(())
}
