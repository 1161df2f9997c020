//! Injects faults into a cluster's processes and waits for recovery.

use std::fmt;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};

use super::{Cluster, ClusterId, ProcessRef, READY_TIMEOUT};
use crate::process::Role;

/// A temporary failure of one process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// SIGKILL, followed by a restart.
    Kill {
        /// How long the process stays down.
        downtime: Duration,
    },
    /// SIGSTOP, followed by SIGCONT.
    Pause {
        /// How long the process stays paused.
        duration: Duration,
    },
}

/// The timing of a process's recovery from a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Recovery {
    /// The time from restart or resume until the process was ready and, for a node, its replicas had caught up.
    pub elapsed: Duration,
}

// === impl Cluster ===

impl Cluster {
    /// Injects a fault into one process, and waits until that process has recovered.
    pub async fn inject_fault(&mut self, cluster_id: &ClusterId, target: ProcessRef, fault: Fault) -> Result<Recovery> {
        let recovery = self.run_fault(cluster_id, target, fault).await;
        recovery.with_context(|| format!("{fault} {target}"))
    }

    async fn run_fault(&mut self, cluster_id: &ClusterId, target: ProcessRef, fault: Fault) -> Result<Recovery> {
        let process = self.process(target);
        // These sleeps are the fault's duration, not waits for a condition.
        let resumed_at = match fault {
            Fault::Kill { downtime } => {
                process.kill9()?;
                tokio::time::sleep(downtime).await;
                process.spawn()?;
                Instant::now()
            }
            Fault::Pause { duration } => {
                process.pause()?;
                tokio::time::sleep(duration).await;
                process.resume()?;
                Instant::now()
            }
        };
        process.wait_ready(READY_TIMEOUT).await?;
        if target.role == Role::Node {
            self.wait_caught_up(cluster_id, target.index).await?;
        }
        Ok(Recovery { elapsed: resumed_at.elapsed() })
    }
}

// === impl ProcessRef, Fault ===

impl fmt::Display for ProcessRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.role.as_str(), self.index)
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Fault::Kill { downtime } => write!(f, "kill for {:.1} s", downtime.as_secs_f64()),
            Fault::Pause { duration } => write!(f, "pause for {:.1} s", duration.as_secs_f64()),
        }
    }
}
