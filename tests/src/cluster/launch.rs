//! What each process of a cluster is started with.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

use super::places::{Place, Places};
use super::{LOG_FILTER, Size, Victim};
use crate::process::{Launch, Process, Role};

/// What to start, in this order.
pub struct Plan {
    /// The program.
    pub binary: PathBuf,
    /// Meta voters, nodes, routers.
    pub launches: Vec<Launch>,
}

/// Puts a binary into the cluster's folder, so that a build during the test does not change what its processes are started from.
pub fn keep_binary(built: &Path, folder: &Path, name: &str) -> Result<PathBuf> {
    let kept = folder.join(name);
    // Another file system needs a copy.
    if fs::hard_link(built, &kept).is_err() {
        fs::copy(built, &kept).with_context(|| format!("copy {}", built.display()))?;
    }
    Ok(kept)
}

/// The shards of an unoptimized binary's cluster. The Raft heartbeats of the default 16 would take most of a core.
const FEW_SHARDS: u32 = 4;

fn is_unoptimized(binary: &Path) -> bool {
    let version = crate::command::run(&binary.display().to_string(), &["version", "--output", "json"]);
    version
        .ok()
        .and_then(|json| json.parse::<serde_json::Value>().ok())
        .is_some_and(|version| version["optimized"] == false)
}

/// Gives every process its place and its folders.
pub fn plan(folder: &Path, binary: &Path, size: Size, log_filter: &str, places: &mut dyn Places) -> Result<Plan> {
    let maker = Maker { folder, binary, log_filter };
    let mut place = |role, count| -> Result<Vec<Place>> {
        (0..count).map(|index| places.place(Victim { role, index }, &maker.data(role, index))).collect()
    };
    let mut voters = place(Role::Meta, size.meta)?;
    if is_unoptimized(binary) {
        // First, so that a test's own setting wins.
        voters
            .iter_mut()
            .for_each(|voter| voter.around.variables.insert(0, ("DNC_SHARDS".into(), FEW_SHARDS.to_string())));
    }
    let nodes = place(Role::Node, size.nodes)?;
    let routers = place(Role::Router, size.routers)?;
    let voter_list: Vec<String> = voters.iter().enumerate().map(|(index, place)| listed(index, place)).collect();
    let voter_list = voter_list.join(",");
    let meta_list = join(&voters);
    let node_list = join(&nodes);
    let mut launches = Vec::new();
    launches.extend(voters.into_iter().enumerate().map(|(index, place)| maker.voter(index, place, &voter_list)));
    launches.extend(nodes.into_iter().enumerate().map(|(index, place)| maker.node(index, place, &meta_list)));
    for (index, place) in routers.into_iter().enumerate() {
        let flags =
            [("--grpc-listen", place.grpc.to_string()), ("--meta", meta_list.clone()), ("--nodes", node_list.clone())];
        launches.push(maker.launch(Role::Router, index, place, &flags));
    }
    Ok(Plan { binary: binary.to_path_buf(), launches })
}

/// A node that joins a cluster which runs, with these meta voters.
pub fn node(folder: &Path, binary: &Path, index: usize, meta: &[Process], places: &mut dyn Places) -> Result<Launch> {
    let maker = Maker { folder, binary, log_filter: LOG_FILTER };
    let place = places.place(Victim { role: Role::Node, index }, &maker.data(Role::Node, index))?;
    let meta_list = meta.iter().map(|voter| voter.grpc.to_string()).collect::<Vec<_>>().join(",");
    Ok(maker.node(index, place, &meta_list))
}

/// A voter that is started with all that there are and itself; the others do not know of it.
pub fn voter(folder: &Path, binary: &Path, meta: &[Process], places: &mut dyn Places) -> Result<Launch> {
    let maker = Maker { folder, binary, log_filter: LOG_FILTER };
    let index = meta.len();
    let place = places.place(Victim { role: Role::Meta, index }, &maker.data(Role::Meta, index))?;
    let known = meta.last().and_then(|voter| voter.flag("--voters")).context("there are voters")?;
    let list = format!("{known},{}", listed(index, &place));
    Ok(maker.voter(index, place, &list))
}

/// A voter as lists have it.
fn listed(index: usize, place: &Place) -> String {
    format!("{}={}/{}", index + 1, place.grpc, place.raft)
}

struct Maker<'a> {
    folder: &'a Path,
    binary: &'a Path,
    log_filter: &'a str,
}

// === impl Maker ===

impl Maker<'_> {
    fn data(&self, role: Role, index: usize) -> PathBuf {
        self.folder.join(format!("{}-{index}", role.word()))
    }

    fn voter(&self, index: usize, place: Place, voter_list: &str) -> Launch {
        let flags = [
            ("--id", (index + 1).to_string()),
            ("--listen", place.grpc.to_string()),
            ("--raft-listen", place.raft.to_string()),
            ("--voters", voter_list.to_owned()),
        ];
        self.launch(Role::Meta, index, place, &flags)
    }

    fn node(&self, index: usize, place: Place, meta_list: &str) -> Launch {
        let flags = [
            ("--listen", place.grpc.to_string()),
            ("--raft-listen", place.raft.to_string()),
            ("--advertise", place.grpc.to_string()),
            ("--advertise-raft", place.raft.to_string()),
            ("--zone", format!("zone-{index}")),
            ("--meta", meta_list.to_owned()),
        ];
        self.launch(Role::Node, index, place, &flags)
    }

    fn launch(&self, role: Role, index: usize, place: Place, flags: &[(&str, String)]) -> Launch {
        let word = role.word();
        let data = self.data(role, index);
        let mut arguments = vec![word.to_owned()];
        let mut flag = |name: &str, value: String| arguments.extend([name.to_owned(), value]);
        flag("--http-listen", place.http.to_string());
        let folder = match role {
            Role::Meta | Role::Node => "--data-dir",
            Role::Router => "--spool-dir",
        };
        flag(folder, data.display().to_string());
        for (name, value) in flags {
            flag(name, value.clone());
        }
        Launch {
            role,
            index,
            binary: self.binary.to_path_buf(),
            arguments,
            grpc: place.grpc,
            http: place.http,
            log: self.folder.join(format!("{word}-{index}.log")),
            data,
            log_filter: self.log_filter.to_owned(),
            around: place.around,
        }
    }
}

fn join(places: &[Place]) -> String {
    places.iter().map(|place| place.grpc.to_string()).collect::<Vec<_>>().join(",")
}
