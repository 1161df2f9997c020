//! Builds the command line and environment of each process in a test cluster.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

use super::environment::{ClusterEnv, Placement};
use super::{ClusterSize, LOG_FILTER, ProcessRef};
use crate::binary::is_unoptimized;
use crate::process::{Process, ProcessSpec, Role};

/// The processes to start for a new cluster.
pub struct LaunchPlan {
    /// The binary that all processes run.
    pub binary: PathBuf,
    /// In startup order: meta voters, nodes, routers.
    pub specs: Vec<ProcessSpec>,
}

/// Links or copies a binary into the cluster's directory, so that a rebuild during the test does not affect restarted
/// processes.
pub fn pin_binary(source: &Path, dir: &Path, name: &str) -> Result<PathBuf> {
    let pinned = dir.join(name);
    // Hard links do not work across file systems.
    if fs::hard_link(source, &pinned).is_err() {
        fs::copy(source, &pinned).with_context(|| format!("copy {}", source.display()))?;
    }
    Ok(pinned)
}

/// The shard count for an unoptimized binary. The Raft heartbeats of the default 16 would take most of a core.
const DEBUG_SHARD_COUNT: u32 = 4;

/// Assigns addresses, directories and flags to every process.
pub fn plan(
    dir: &Path,
    binary: &Path,
    size: ClusterSize,
    log_filter: &str,
    env: &mut dyn ClusterEnv,
) -> Result<LaunchPlan> {
    let builder = SpecBuilder { dir, binary, log_filter };
    let mut placement = |role, count| -> Result<Vec<Placement>> {
        (0..count).map(|index| env.place(ProcessRef { role, index }, &builder.data_dir(role, index))).collect()
    };
    let mut voters = placement(Role::Meta, size.meta)?;
    if is_unoptimized(binary) {
        // Insert at the front, so that a test's own setting overrides this one.
        voters
            .iter_mut()
            .for_each(|voter| voter.options.env_vars.insert(0, ("DNC_SHARDS".into(), DEBUG_SHARD_COUNT.to_string())));
    }
    let nodes = placement(Role::Node, size.nodes)?;
    let routers = placement(Role::Router, size.routers)?;
    let voter_list: Vec<String> =
        voters.iter().enumerate().map(|(index, placement)| voter_entry(index, placement)).collect();
    let voter_list = voter_list.join(",");
    let meta_list = join_grpc_addresses(&voters);
    let node_list = join_grpc_addresses(&nodes);
    let mut specs = Vec::new();
    specs.extend(voters.into_iter().enumerate().map(|(index, placement)| builder.voter(index, placement, &voter_list)));
    specs.extend(nodes.into_iter().enumerate().map(|(index, placement)| builder.node(index, placement, &meta_list)));
    for (index, placement) in routers.into_iter().enumerate() {
        let flags = [
            ("--grpc-listen", placement.grpc.to_string()),
            ("--meta", meta_list.clone()),
            ("--nodes", node_list.clone()),
        ];
        specs.push(builder.build(Role::Router, index, placement, &flags));
    }
    Ok(LaunchPlan { binary: binary.to_path_buf(), specs })
}

/// Returns the spec of a node that joins a running cluster through the given meta voters.
pub fn node(
    dir: &Path,
    binary: &Path,
    index: usize,
    meta: &[Process],
    env: &mut dyn ClusterEnv,
) -> Result<ProcessSpec> {
    let builder = SpecBuilder { dir, binary, log_filter: LOG_FILTER };
    let placement = env.place(ProcessRef { role: Role::Node, index }, &builder.data_dir(Role::Node, index))?;
    let meta_list = meta.iter().map(|voter| voter.grpc.to_string()).collect::<Vec<_>>().join(",");
    Ok(builder.node(index, placement, &meta_list))
}

/// Returns the spec of a new meta voter. Its `--voters` lists the existing voters and itself, but they do not know
/// about it.
pub fn voter(dir: &Path, binary: &Path, meta: &[Process], env: &mut dyn ClusterEnv) -> Result<ProcessSpec> {
    let builder = SpecBuilder { dir, binary, log_filter: LOG_FILTER };
    let index = meta.len();
    let placement = env.place(ProcessRef { role: Role::Meta, index }, &builder.data_dir(Role::Meta, index))?;
    let existing = meta.last().and_then(|voter| voter.flag("--voters")).context("the cluster has no voters")?;
    let list = format!("{existing},{}", voter_entry(index, &placement));
    Ok(builder.voter(index, placement, &list))
}

/// Formats one entry of the `--voters` flag.
fn voter_entry(index: usize, placement: &Placement) -> String {
    format!("{}={}/{}", index + 1, placement.grpc, placement.raft)
}

struct SpecBuilder<'a> {
    dir: &'a Path,
    binary: &'a Path,
    log_filter: &'a str,
}

// === impl SpecBuilder ===

impl SpecBuilder<'_> {
    fn data_dir(&self, role: Role, index: usize) -> PathBuf {
        self.dir.join(format!("{}-{index}", role.as_str()))
    }

    fn voter(&self, index: usize, placement: Placement, voter_list: &str) -> ProcessSpec {
        let flags = [
            ("--id", (index + 1).to_string()),
            ("--listen", placement.grpc.to_string()),
            ("--raft-listen", placement.raft.to_string()),
            ("--voters", voter_list.to_owned()),
        ];
        self.build(Role::Meta, index, placement, &flags)
    }

    fn node(&self, index: usize, placement: Placement, meta_list: &str) -> ProcessSpec {
        let flags = [
            ("--listen", placement.grpc.to_string()),
            ("--raft-listen", placement.raft.to_string()),
            ("--advertise", placement.grpc.to_string()),
            ("--advertise-raft", placement.raft.to_string()),
            ("--zone", format!("zone-{index}")),
            ("--meta", meta_list.to_owned()),
        ];
        self.build(Role::Node, index, placement, &flags)
    }

    fn build(&self, role: Role, index: usize, placement: Placement, flags: &[(&str, String)]) -> ProcessSpec {
        let role_name = role.as_str();
        let data_dir = self.data_dir(role, index);
        let mut arguments = vec![role_name.to_owned()];
        let mut flag = |name: &str, value: String| arguments.extend([name.to_owned(), value]);
        flag("--http-listen", placement.http.to_string());
        let dir_flag = match role {
            Role::Meta | Role::Node => "--data-dir",
            Role::Router => "--spool-dir",
        };
        flag(dir_flag, data_dir.display().to_string());
        for (name, value) in flags {
            flag(name, value.clone());
        }
        ProcessSpec {
            role,
            index,
            binary: self.binary.to_path_buf(),
            arguments,
            grpc: placement.grpc,
            http: placement.http,
            log: self.dir.join(format!("{role_name}-{index}.log")),
            data_dir,
            log_filter: self.log_filter.to_owned(),
            options: placement.options,
        }
    }
}

fn join_grpc_addresses(placements: &[Placement]) -> String {
    placements.iter().map(|placement| placement.grpc.to_string()).collect::<Vec<_>>().join(",")
}
