//! The binaries of earlier releases, which are built once and kept outside of the clone.

use std::env;
use std::path::PathBuf;

use anyhow::{Context, Result, ensure};

use super::Release;

/// Names the folder that holds them, each in a folder named after its release.
pub const FOLDER: &str = "DNC_RELEASED";

// === impl Release ===

impl Release {
    /// Its binary. Fails if it has not been built.
    pub fn binary(&self) -> Result<PathBuf> {
        let folder = match env::var_os(FOLDER) {
            Some(folder) => PathBuf::from(folder),
            None => PathBuf::from(env::var_os("HOME").context("find the home folder")?).join(".cache/dnc/released"),
        };
        let path = folder.join(&self.commit).join("dnc");
        ensure!(
            path.is_file(),
            "{} is missing; build it with tools/released-binary.sh {}",
            path.display(),
            self.commit
        );
        Ok(path)
    }
}
