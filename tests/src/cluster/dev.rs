//! `dnc dev`: a whole cluster in one process, for tests that need no more than its router.

use std::fs;
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use anyhow::{Result, ensure};
use tempfile::TempDir;

use super::{LOG_FILTER, READY_LIMIT, launch, lock, wait_healthy};
use crate::ports;
use crate::process::{Around, Launch, Process, Role};

/// How long it may take to end when it is asked to.
const END_LIMIT: Duration = Duration::from_secs(30);

/// A cluster in one process, on a data folder that may have been there before.
#[derive(Debug)]
pub struct Dev {
    /// It answers as a router does.
    process: Process,
    _folder: TempDir,
    // Let go last: the next cluster may start when this one has ended.
    _lock: lock::MachineLock,
}

// === impl Dev ===

impl Dev {
    /// Starts it on this data folder, and waits until it is ready.
    pub async fn start(binary: &Path, data: &Path) -> Result<Dev> {
        Dev::start_with(binary, data, &[]).await
    }

    /// The same, with more flags and their values.
    pub async fn start_with(binary: &Path, data: &Path, more: &[(&str, String)]) -> Result<Dev> {
        let lock = lock::MachineLock::wait().await?;
        let folder = tempfile::tempdir()?;
        let (grpc, http) = (ports::free()?, ports::free()?);
        let flags = [
            ("--data-dir", data.display().to_string()),
            ("--grpc-listen", grpc.to_string()),
            ("--http-listen", http.to_string()),
        ];
        let flags = flags.into_iter().chain(more.iter().cloned()).flat_map(|(flag, value)| [flag.to_owned(), value]);
        let process = Process::start(Launch {
            role: Role::Router,
            index: 0,
            binary: launch::keep_binary(binary, folder.path(), "dnc")?,
            arguments: ["dev".to_owned()].into_iter().chain(flags).collect(),
            grpc,
            http,
            data: data.to_path_buf(),
            log: folder.path().join("dev.log"),
            log_filter: LOG_FILTER.to_owned(),
            around: Around::default(),
        })?;
        let mut dev = Dev { process, _folder: folder, _lock: lock };
        dev.process.wait_ready(READY_LIMIT).await?;
        wait_healthy(dev.rest()).await?;
        Ok(dev)
    }

    /// Where its router speaks REST.
    pub fn rest(&self) -> SocketAddr {
        self.process.http
    }

    /// Where its router speaks gRPC.
    pub fn grpc(&self) -> SocketAddr {
        self.process.grpc
    }

    /// What it has printed so far.
    pub fn output(&self) -> Result<String> {
        self.process.log_text()
    }

    /// Asks it to end, and waits until it has. Its data stay.
    pub async fn end(mut self) -> Result<()> {
        let status = self.process.terminate(END_LIMIT).await?;
        ensure!(status.success(), "it ended with {status}: {}", fs::read_to_string(&self.process.log)?);
        Ok(())
    }
}
