//! Switches a running cluster to another binary, with a full stop or a rolling restart.
//!
//! This module uses only public interfaces, because the binary may be from another release.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};

use super::{Cluster, ProcessRef, READY_TIMEOUT, launch};
use crate::http;
use crate::wait::until;

const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(30);

// === impl Cluster ===

impl Cluster {
    /// Links or copies a binary into the cluster's directory as `name`, so that a rebuild during the test does not
    /// affect it.
    pub fn pin_binary(&self, source: &Path, name: &str) -> Result<PathBuf> {
        launch::pin_binary(source, self.dir(), name)
    }

    /// Stops all processes, restarts them with `binary`, and waits until the cluster is healthy.
    pub async fn restart_all_with_binary(&mut self, binary: &Path) -> Result<()> {
        self.terminate_all(SHUTDOWN_TIMEOUT).await?;
        self.processes().for_each(|process| process.set_binary(binary));
        self.start_all().await?;
        self.wait_healthy().await
    }

    /// Gracefully restarts one process with `binary`, as in a rolling upgrade. When this returns, the next process can
    /// be restarted.
    pub async fn restart_with_binary(&mut self, target: ProcessRef, binary: &Path) -> Result<()> {
        let process = self.process(target);
        let status = process.terminate(SHUTDOWN_TIMEOUT).await?;
        ensure!(status.success(), "{target} exited with {status} after SIGTERM");
        process.set_binary(binary);
        process.spawn()?;
        process.wait_ready(READY_TIMEOUT).await?;
        self.wait_healthy().await.with_context(|| format!("after {target} was started from {}", binary.display()))
    }

    /// Waits until every router reports that the cluster is healthy.
    pub async fn wait_healthy(&self) -> Result<()> {
        for router in &self.routers {
            wait_healthy(router.http).await?;
        }
        Ok(())
    }
}

/// Waits until a router reports that its cluster is healthy: every replica responds, and every shard has a leader.
pub async fn wait_healthy(router: SocketAddr) -> Result<()> {
    until(READY_TIMEOUT, "a healthy cluster", || async {
        let status = http::get(router, "/api/v1/cluster/status").await?.json()?;
        if status["healthy"] != true {
            bail!("{}", status["problems"]);
        }
        Ok(Some(()))
    })
    .await
}
