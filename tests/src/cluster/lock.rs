//! Keeps the clusters of different programs from competing for the machine.

use std::env;
use std::fs::File;

use anyhow::{Context, Result};

/// Held while a cluster runs. It is exclusive, except among the tests of nextest, which `.config/nextest.toml` schedules.
#[derive(Debug)]
pub struct MachineLock {
    // The kernel lets the lock go with the file, even if this process is killed.
    _held: File,
}

// === impl MachineLock ===

impl MachineLock {
    /// Waits for whoever runs a cluster now. The runner of the tests limits how long.
    pub async fn wait() -> Result<MachineLock> {
        let path = env::temp_dir().join("dnc-tests.lock");
        let file = File::options()
            .create(true)
            .truncate(false)
            .write(true)
            .open(&path)
            .with_context(|| format!("open {}", path.display()))?;
        let lock = if env::var_os("NEXTEST").is_some() { File::lock_shared } else { File::lock };
        let waiting = tokio::task::spawn_blocking(move || lock(&file).map(|()| file));
        let held = waiting.await.context("wait for the lock")?.with_context(|| format!("lock {}", path.display()))?;
        Ok(MachineLock { _held: held })
    }
}
