//! Adds and removes the processes of a running test cluster, and looks up node IDs and the meta leader.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tokio::time::timeout;

use super::environment::{ClusterEnv, Loopback};
use super::{Cluster, READY_TIMEOUT, launch};
use crate::http;
use crate::process::{Process, Role};

/// Short, so that a paused voter does not delay querying the others.
const METRICS_TIMEOUT: Duration = Duration::from_secs(2);

// === impl Cluster ===

impl Cluster {
    /// Starts an additional node, waits until it is ready, and returns its index. The node has no replicas yet.
    pub async fn add_node(&mut self) -> Result<usize> {
        self.add_node_in(&mut Loopback).await
    }

    /// Like [`Self::add_node`], in the given environment.
    pub async fn add_node_in(&mut self, env: &mut dyn ClusterEnv) -> Result<usize> {
        let index = self.nodes.iter().map(|node| node.index + 1).max().unwrap_or(0);
        let spec = launch::node(self.dir(), self.binary(), index, &self.meta, env)?;
        self.nodes.push(Process::start(spec)?);
        self.nodes.last_mut().expect("it was just pushed").wait_ready(READY_TIMEOUT).await?;
        Ok(index)
    }

    /// Starts an additional meta voter and waits until it is ready. It is not a member yet, and no other voter knows
    /// about it.
    pub async fn start_voter(&mut self) -> Result<()> {
        let spec = launch::voter(self.dir(), self.binary(), &self.meta, &mut Loopback)?;
        self.meta.push(Process::start(spec)?);
        self.meta.last_mut().expect("it was just pushed").wait_ready(READY_TIMEOUT).await
    }

    /// Restarts all processes except the newest voter, one at a time, with that voter's complete voter list.
    pub async fn restart_with_all_voters(&mut self) -> Result<()> {
        let voters =
            self.meta.last().and_then(|voter| voter.flag("--voters")).context("the cluster has no voters")?.to_owned();
        let addresses: Vec<String> = self.meta.iter().map(|voter| voter.grpc.to_string()).collect();
        let addresses = addresses.join(",");
        let newest = self.meta.len() - 1;
        let others = self.meta[..newest].iter_mut().chain(&mut self.nodes).chain(&mut self.routers);
        for process in others {
            match process.role {
                Role::Meta => process.set_flag("--voters", &voters)?,
                Role::Node | Role::Router => process.set_flag("--meta", &addresses)?,
            }
            process.terminate(READY_TIMEOUT).await?;
            process.spawn()?;
            process.wait_ready(READY_TIMEOUT).await?;
        }
        Ok(())
    }

    /// Stops tracking a node that has left the cluster. The returned process is killed on drop.
    pub fn forget_node(&mut self, index: usize) -> Result<Process> {
        let position = self.nodes.iter().position(|node| node.index == index).context("no node has this index")?;
        Ok(self.nodes.remove(position))
    }

    /// Returns the ID that the cluster assigned to a node.
    pub async fn node_id(&self, index: usize) -> Result<u64> {
        let node = self.nodes.iter().find(|node| node.index == index).context("no node has this index")?;
        let address = node.grpc.to_string();
        let catalog = self.catalog().await?;
        let mut ids = catalog.nodes.iter().filter(|(_, entry)| entry.addresses.service == address).map(|(id, _)| *id);
        let id = ids.next().with_context(|| format!("{} has not joined", node.name()))?;
        ensure!(ids.next().is_none(), "two nodes are at {address}");
        Ok(id)
    }

    /// Returns the index of the first meta voter that reports being the leader.
    pub async fn meta_leader(&self) -> Option<usize> {
        for voter in &self.meta {
            let Ok(Ok(response)) = timeout(METRICS_TIMEOUT, http::get(voter.http, "/metrics")).await else { continue };
            let is_leader = |line: &str| line.starts_with("dnc_meta_is_leader") && line.trim_end().ends_with(" 1");
            if response.text().lines().any(is_leader) {
                return Some(voter.index);
            }
        }
        None
    }
}
