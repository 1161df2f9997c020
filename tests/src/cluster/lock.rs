//! Keeps the clusters of different programs from competing for the machine.

use std::env;
use std::fs::File;

use anyhow::{Context, Result};

/// Held while a cluster runs. The lock is exclusive, except that tests under nextest share it, because
/// `.config/nextest.toml` limits their concurrency.
#[derive(Debug)]
pub struct MachineLock {
    // The kernel releases the lock when the file is closed, even if this process is killed.
    _file: File,
}

// === impl MachineLock ===

impl MachineLock {
    /// Waits for the lock. There is no timeout, because the test runner enforces one.
    pub async fn acquire() -> Result<MachineLock> {
        let path = env::temp_dir().join("dnc-tests.lock");
        let file = File::options()
            .create(true)
            .truncate(false)
            .write(true)
            .open(&path)
            .with_context(|| format!("open {}", path.display()))?;
        let lock = if env::var_os("NEXTEST").is_some() { File::lock_shared } else { File::lock };
        let task = tokio::task::spawn_blocking(move || lock(&file).map(|()| file));
        let locked = task.await.context("wait for the lock")?.with_context(|| format!("lock {}", path.display()))?;
        Ok(MachineLock { _file: locked })
    }
}
