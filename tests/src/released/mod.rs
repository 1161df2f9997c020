//! Checks backward compatibility with earlier releases.
//!
//! `tests/released/` has a fixture directory for each release that changed a format, with its interfaces, stored data
//! and responses. [`rest`], [`grpc`] and [`commands`] compare interfaces, and [`responses`] compares a cluster's
//! responses. Each describes the breaking changes that it finds, and uses only public APIs. [`fill`] and [`write()`]
//! create the fixtures for a new release. Start at [`releases`].

mod binary;
pub mod commands;
mod fill;
pub mod grpc;
pub mod operations;
pub mod responses;
pub mod rest;
pub mod server;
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

/// An earlier release, as listed in `releases.toml`.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Release {
    /// The commit that the release was built from.
    pub commit: String,
    /// Whether the release's processes can run alongside the current version. If not, an upgrade requires a full stop.
    pub rolling: bool,
}

/// Returns all releases that must remain compatible, oldest first.
pub fn releases() -> Result<Vec<Release>> {
    let path = fixtures_root().join("releases.toml");
    let text = fs::read_to_string(&path).with_context(|| format!("read {}", path.display()))?;
    let releases = Figment::from(Toml::string(&text)).extract_inner("release");
    releases.with_context(|| format!("read {}", path.display()))
}

/// Returns the releases that changed a format, and therefore have a fixture directory.
pub fn with_fixtures() -> Result<Vec<Release>> {
    let selected: Vec<Release> = releases()?.into_iter().filter(|release| release.dir().is_dir()).collect();
    ensure!(!selected.is_empty(), "no release has a fixture directory in {}", fixtures_root().display());
    Ok(selected)
}

fn fixtures_root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("released")
}

// === impl Release ===

impl Release {
    /// The directory with this release's interfaces, data and recorded responses.
    pub fn dir(&self) -> PathBuf {
        fixtures_root().join(&self.commit)
    }

    /// Reads one of this release's fixture files.
    pub fn read(&self, name: &str) -> Result<String> {
        let path = self.dir().join(name);
        fs::read_to_string(&path).with_context(|| format!("read {}", path.display()))
    }

    /// Unpacks one of this release's fixture archives into `destination`.
    pub fn unpack(&self, name: &str, destination: &Path) -> Result<()> {
        tar(Command::new("tar").arg("-xzf").arg(self.dir().join(name)).arg("-C").arg(destination))
    }
}

/// Packs the directory `name` in `parent`, without RocksDB's diagnostic logs.
fn pack(parent: &Path, name: &str, archive: &Path) -> Result<()> {
    tar(Command::new("tar").args(["--exclude=LOG*", "-czf"]).arg(archive).arg("-C").arg(parent).arg(name))
}

/// Runs a `tar` command, and fails with its stderr if it does not succeed.
fn tar(command: &mut Command) -> Result<()> {
    let output = command.output().context("run tar")?;
    ensure!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
    Ok(())
}
