//! Runs `dnc dev` or `dnc server`, a whole cluster in one process, for tests that need only the router's API.

use std::fs;
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use anyhow::{Result, ensure};
use tempfile::TempDir;

use super::{LOG_FILTER, READY_TIMEOUT, launch, lock, wait_healthy};
use crate::ports;
use crate::process::{Process, ProcessOptions, ProcessSpec, Role};

const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(30);

/// A single-process cluster, on a new or existing data directory.
#[derive(Debug)]
pub struct DevCluster {
    /// The harness treats this process as a router.
    process: Process,
    _dir: TempDir,
    // Dropped last, so that the next cluster starts only after this one has exited.
    _lock: lock::MachineLock,
}

// === impl DevCluster ===

impl DevCluster {
    /// Starts `dnc dev` on `data_dir`, and waits until it is ready and healthy.
    pub async fn start(binary: &Path, data_dir: &Path) -> Result<DevCluster> {
        DevCluster::start_with(binary, data_dir, &[]).await
    }

    /// Like [`Self::start`], with additional `(flag, value)` pairs.
    pub async fn start_with(binary: &Path, data_dir: &Path, extra_flags: &[(&str, String)]) -> Result<DevCluster> {
        let mut dev = DevCluster::launch(binary, &["dev"], data_dir, extra_flags).await?;
        dev.process.wait_ready(READY_TIMEOUT).await?;
        wait_healthy(dev.rest_addr()).await?;
        Ok(dev)
    }

    /// Starts `dnc server` on `data_dir` with REST in plaintext, as behind a proxy. Does not wait until it is ready.
    pub async fn start_server(binary: &Path, data_dir: &Path) -> Result<DevCluster> {
        DevCluster::launch(binary, &["server", "--behind-proxy", "--url", "https://localhost"], data_dir, &[]).await
    }

    async fn launch(
        binary: &Path,
        command: &[&str],
        data_dir: &Path,
        extra_flags: &[(&str, String)],
    ) -> Result<DevCluster> {
        let lock = lock::MachineLock::acquire().await?;
        let dir = tempfile::tempdir()?;
        let (grpc, http) = (ports::free()?, ports::free()?);
        let flags = [
            ("--data-dir", data_dir.display().to_string()),
            ("--grpc-listen", grpc.to_string()),
            ("--http-listen", http.to_string()),
        ];
        let flags =
            flags.into_iter().chain(extra_flags.iter().cloned()).flat_map(|(flag, value)| [flag.to_owned(), value]);
        let process = Process::start(ProcessSpec {
            role: Role::Router,
            index: 0,
            binary: launch::pin_binary(binary, dir.path(), "dnc")?,
            arguments: command.iter().map(ToString::to_string).chain(flags).collect(),
            grpc,
            http,
            data_dir: data_dir.to_path_buf(),
            log: dir.path().join("dev.log"),
            log_filter: LOG_FILTER.to_owned(),
            options: ProcessOptions::default(),
        })?;
        Ok(DevCluster { process, _dir: dir, _lock: lock })
    }

    pub fn rest_addr(&self) -> SocketAddr {
        self.process.http
    }

    /// The process's ID, while it runs.
    pub fn pid(&self) -> Option<u32> {
        self.process.pid()
    }

    pub fn grpc_addr(&self) -> SocketAddr {
        self.process.grpc
    }

    /// Returns the process's stdout and stderr so far.
    pub fn output(&self) -> Result<String> {
        self.process.log_text()
    }

    /// Sends SIGTERM and waits for a successful exit. The data directory is kept.
    pub async fn stop(mut self) -> Result<()> {
        let status = self.process.terminate(SHUTDOWN_TIMEOUT).await?;
        ensure!(status.success(), "dnc exited with {status}: {}", fs::read_to_string(&self.process.log)?);
        Ok(())
    }
}
