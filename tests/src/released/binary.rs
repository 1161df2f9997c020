//! Locates the binaries of earlier releases, which are built once and cached outside the repository.

use std::env;
use std::path::PathBuf;

use anyhow::{Context, Result, ensure};

use super::Release;

/// The environment variable that overrides the cache directory, which has one subdirectory per release.
pub const CACHE_DIR_VAR: &str = "DNC_RELEASED";

// === impl Release ===

impl Release {
    /// Returns the path of this release's binary. Fails if it has not been built.
    pub fn binary(&self) -> Result<PathBuf> {
        let dir = match env::var_os(CACHE_DIR_VAR) {
            Some(dir) => PathBuf::from(dir),
            None => PathBuf::from(env::var_os("HOME").context("find the home directory")?).join(".cache/dnc/released"),
        };
        let path = dir.join(&self.commit).join("dnc");
        ensure!(
            path.is_file(),
            "{} is missing; build it with tools/released-binary.sh {}",
            path.display(),
            self.commit
        );
        Ok(path)
    }
}
