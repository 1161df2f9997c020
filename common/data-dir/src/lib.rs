//! Which process owns a data directory.
//!
//! Meta voters (the metadata servers) and storage nodes write an owner file beside their RocksDB store ([`write`]).
//! Without that file, the store or the directory's layout identifies the owner. This crate never opens a store, so that
//! routers can use it without RocksDB; `dnc_meta::owner` does.

mod owner_file;

use std::path::{Path, PathBuf};
use std::{fmt, fs};

use dnc_core::base::ids::NodeId;
use dnc_core::codec::StoredType;
use dnc_proto::ClusterId;
use serde::{Deserialize, Serialize};

pub use self::owner_file::write;

/// An empty marker file in the data directory of a process that started on loopback only, or has required TLS.
pub const PROTECTED_MARKER: &str = "dnc.protected";
const RELEASE: &str = env!("CARGO_PKG_VERSION");
/// The advice at the end of most [`OwnershipError`] messages.
const OWN_DIR_ADVICE: &str = "start it with its own data directory, or with an empty one if it has none yet";
/// Key of a node's identity in the store's local keyspace.
pub const NODE_IDENTITY: &[u8] = b"node/identity";
/// The file that identifies a node even if its store is unreadable or missing.
pub const NODE_CARD: &str = "node-card";
/// The subdirectories that `dnc dev` creates first.
const DEV_SUBDIRS: [&str; 2] = ["meta-1", "node-1"];
/// A file that every backup directory contains.
const BACKUP_MANIFEST: &str = "manifest.json";

/// The cluster and node that own a directory, as stored under [`NODE_IDENTITY`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeIdentity {
    /// The cluster's ID, as the integer in a [`ClusterId`].
    pub cluster: u128,
    /// The node's ID within that cluster.
    pub node: NodeId,
}

impl StoredType for NodeIdentity {
    // Values that release 0.1 stored in its encoding (codec 3) decode directly as this type.
    type Codec3 = NodeIdentity;
}

/// The owner of a data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Owner {
    /// The meta voter with this ID.
    Voter(u64),
    /// A node, with its ID once that is known.
    Node(Option<NodeId>),
    /// A `dnc dev` cluster, with all of its processes.
    Dev,
    /// No process: the directory contains backups.
    Backups,
}

/// The ownership recorded in a data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ownership {
    /// The process that owns the directory.
    pub owner: Owner,
    /// The cluster, once its owner belongs to one.
    pub cluster: Option<ClusterId>,
}

/// Why this process must not use its configured data directory. The directory was not modified.
#[derive(Debug, thiserror::Error)]
pub enum OwnershipError {
    /// Another process owns the directory.
    #[error("data directory {} belongs to {theirs}, but this process is {ours}: {OWN_DIR_ADVICE}", .dir.display())]
    OtherOwner {
        dir: PathBuf,
        /// The directory's owner.
        theirs: Owner,
        /// This process.
        ours: Owner,
    },
    /// The directory contains backups, which must not be mixed with other data.
    #[error("directory {} contains backups, but this process is {ours}: {OWN_DIR_ADVICE}", .dir.display())]
    Backups {
        dir: PathBuf,
        /// This process.
        ours: Owner,
    },
    /// A later release wrote the directory in a format that this one cannot read.
    #[error(
        "data directory {} was written by dnc {release} in a format that this release, {RELEASE}, cannot read: \
         start it with dnc {release}",
        .dir.display()
    )]
    NewerFormat {
        dir: PathBuf,
        /// The release that wrote it.
        release: String,
    },
    /// The directory belongs to a different cluster than the majority of the voters.
    #[error(
        "data directory {} belongs to cluster {cluster}, but the meta voters belong to cluster {theirs}: \
         configure the addresses of its own cluster's voters, or start {ours} with an empty directory",
        .dir.display()
    )]
    OtherCluster {
        dir: PathBuf,
        /// The cluster that the directory's data belongs to.
        cluster: ClusterId,
        /// The cluster that the configured meta voters belong to.
        theirs: ClusterId,
        /// This process.
        ours: Owner,
    },
    #[error(
        "data directory {} belongs to node {node}, which is already running at {address}, so this process cannot \
         use it: {OWN_DIR_ADVICE}",
        .dir.display()
    )]
    AlreadyRunning {
        dir: PathBuf,
        node: NodeId,
        /// The running node's address.
        address: String,
    },
}

/// Returns the owners of a directory: several only if another process once used it by mistake. `read_store` is called
/// if there is no owner file. Does blocking, read-only I/O.
pub fn find_owners(
    dir: &Path,
    read_store: impl FnOnce(&Path) -> Vec<Ownership>,
) -> Result<Vec<Ownership>, OwnershipError> {
    if let Some(ownership) = owner_file::read(dir)? {
        return Ok(vec![ownership]);
    }
    let ownership = if has_store(dir) { read_store(dir) } else { Vec::new() };
    let owner = if !ownership.is_empty() {
        return Ok(ownership);
    } else if dir.join(NODE_CARD).exists() {
        Owner::Node(None)
    } else if DEV_SUBDIRS.iter().all(|subdir| dir.join(subdir).is_dir()) {
        Owner::Dev
    } else if has_backups(dir) {
        Owner::Backups
    } else {
        return Ok(Vec::new());
    };
    Ok(vec![Ownership { owner, cluster: None }])
}

/// Whether the directory contains a RocksDB store.
pub fn has_store(dir: &Path) -> bool {
    dir.join("CURRENT").exists()
}

fn has_backups(dir: &Path) -> bool {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    { entries }.any(|entry| entry.path().join(BACKUP_MANIFEST).is_file())
}

// === impl Owner ===

impl Owner {
    /// Whether both can be the same process. Any 2 nodes match, because a node learns its ID from its directory.
    pub fn is_compatible_with(self, other: Owner) -> bool {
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
