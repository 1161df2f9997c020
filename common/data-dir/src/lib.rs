//! Which process owns a data directory.
//!
//! Voters and nodes write an owner file beside their store ([`write`]). Without that file, the store or the directory's layout
//! identifies the owner. This crate never opens a store, so that routers can use it without RocksDB; `dnc_meta::owner` does.

mod mark;

use std::path::{Path, PathBuf};
use std::{fmt, fs};

use dnc_core::codec::Stored;
use dnc_core::ids::NodeId;
use dnc_proto::ClusterId;
use serde::{Deserialize, Serialize};

pub use self::mark::write;

/// An empty file in the folder of a process that began closed to other machines, or has required TLS.
pub const PROTECTED: &str = "dnc.protected";
/// This release.
const RELEASE: &str = env!("CARGO_PKG_VERSION");
/// What to do about most of them.
const OWN: &str = "start it with its own data directory, or with an empty one if it has none yet";
/// Key of a node's identity in the store's local keyspace.
pub const NODE_IDENTITY: &[u8] = b"node/identity";
/// A node's card: there also where its store cannot be read, or is gone.
pub const NODE_CARD: &str = "node-card";
/// What `dnc dev` makes first in its folder.
const OF_DEV: [&str; 2] = ["meta-1", "node-1"];
/// What is in each backup's folder.
const OF_BACKUP: &str = "manifest.json";

/// Which node of which cluster a folder belongs to, as the node keeps it under [`NODE_IDENTITY`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeIdentity {
    /// The cluster.
    pub cluster: u128,
    /// The node.
    pub node: NodeId,
}

impl Stored for NodeIdentity {
    type Codec3 = NodeIdentity;
}

/// Whose a folder is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Owner {
    /// This meta voter's.
    Voter(u64),
    /// A node's; which one it is, once it knows.
    Node(Option<NodeId>),
    /// All parts of a cluster that `dnc dev` runs.
    Dev,
    /// Nobody's: there are backups in it.
    Backups,
}

/// What a folder says of itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Found {
    /// Whose it is.
    pub owner: Owner,
    /// The cluster, once its owner belongs to one.
    pub cluster: Option<ClusterId>,
}

/// A folder that must not be used by who was given it. Nothing in it was changed.
#[derive(Debug, thiserror::Error)]
pub enum NotOurs {
    /// Somebody else's.
    #[error("data directory {} belongs to {theirs}, but this process is {ours}: {OWN}", .folder.display())]
    Other {
        /// The folder.
        folder: PathBuf,
        /// Whose it is.
        theirs: Owner,
        /// Who was given it.
        ours: Owner,
    },
    /// Nobody's, and what is in it must not be mixed with anything.
    #[error("directory {} contains backups, but this process is {ours}: {OWN}", .folder.display())]
    Backups {
        /// The folder.
        folder: PathBuf,
        /// Who was given it.
        ours: Owner,
    },
    /// Written by a release that knows more than this one.
    #[error(
        "data directory {} was written by dnc {release} in a format that this release, {RELEASE}, cannot read: \
         start it with dnc {release}",
        .folder.display()
    )]
    Newer {
        /// The folder.
        folder: PathBuf,
        /// Which release.
        release: String,
    },
    /// Of another cluster than most of the voters.
    #[error(
        "data directory {} belongs to cluster {cluster}, but the meta voters belong to cluster {theirs}: \
         configure the addresses of its own cluster's voters, or start {ours} with an empty directory",
        .folder.display()
    )]
    OtherCluster {
        /// The folder.
        folder: PathBuf,
        /// Its cluster.
        cluster: ClusterId,
        /// The voters' cluster.
        theirs: ClusterId,
        /// Who was given it.
        ours: Owner,
    },
    /// Of a node that runs.
    #[error(
        "data directory {} belongs to node {node}, which is already running at {address}, so this process cannot \
         use it: {OWN}",
        .folder.display()
    )]
    Runs {
        /// The folder.
        folder: PathBuf,
        /// The node.
        node: NodeId,
        /// Where it answers.
        address: String,
    },
}

/// The owners of a directory: several only if it was once used by mistake. `read_store` is used when there is no owner file.
/// Changes nothing. Blocks.
pub fn find(folder: &Path, read_store: impl FnOnce(&Path) -> Vec<Found>) -> Result<Vec<Found>, NotOurs> {
    if let Some(found) = mark::read(folder)? {
        return Ok(vec![found]);
    }
    let found = if has_store(folder) { read_store(folder) } else { Vec::new() };
    let owner = if !found.is_empty() {
        return Ok(found);
    } else if folder.join(NODE_CARD).exists() {
        Owner::Node(None)
    } else if OF_DEV.iter().all(|part| folder.join(part).is_dir()) {
        Owner::Dev
    } else if has_backups(folder) {
        Owner::Backups
    } else {
        return Ok(Vec::new());
    };
    Ok(vec![Found { owner, cluster: None }])
}

/// Whether the directory contains a RocksDB store.
pub fn has_store(folder: &Path) -> bool {
    folder.join("CURRENT").exists()
}

fn has_backups(folder: &Path) -> bool {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    { entries }.any(|entry| entry.path().join(OF_BACKUP).is_file())
}

// === impl Owner ===

impl Owner {
    /// The same voter, or a node like this one: a node learns from its folder which one it is.
    pub fn is_like(self, other: Owner) -> bool {
        self == other || matches!((self, other), (Self::Node(_), Self::Node(_)))
    }
}

impl fmt::Display for Owner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Voter(id) => write!(f, "meta voter {id}"),
            Self::Node(Some(id)) => write!(f, "node {id}"),
            Self::Node(None) => f.write_str("a node"),
            Self::Dev => f.write_str("a `dnc dev` cluster"),
            Self::Backups => f.write_str("backups"),
        }
    }
}
