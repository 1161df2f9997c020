//! Whose data a folder holds: asked before anything in it is opened for writing, so that a folder that was given by mistake is
//! refused as it is, and never taken for one whose data was lost.
//!
//! Voters and nodes write it down beside their store ([`mark`]). Where that file is missing, the store or the folder's shape
//! tells ([`unmarked`]): no release before this one wrote it.

mod duplicate;
mod mark;
mod unmarked;

use std::fmt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use dnc_consensus::{ClusterId, NodeId};
use dnc_meta_client::channel;
use dnc_meta_client::discovery::most;
use dnc_proto::internal::meta_service_client::MetaServiceClient;
use dnc_proto::internal::{HelloRequest, HelloResponse};
use dnc_tls::Tls;
use futures::future::join_all;
use tokio::time::timeout;

pub use self::mark::write;
pub use self::unmarked::{NODE_CARD, NODE_IDENTITY, NodeIdentity};

/// An empty file in the folder of a process that began closed to other machines, or has required TLS.
pub const PROTECTED: &str = "dnc.protected";
/// This release.
const RELEASE: &str = env!("CARGO_PKG_VERSION");
/// What to do about most of them.
const OWN: &str = "start it with its own data folder, or with an empty one if it has none yet";
/// Time for the voters to say which cluster they belong to.
const ANSWER: Duration = Duration::from_secs(1);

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
    #[error("the data folder {} belongs to {theirs}, and this is {ours}: {OWN}", .folder.display())]
    Other {
        /// The folder.
        folder: PathBuf,
        /// Whose it is.
        theirs: Owner,
        /// Who was given it.
        ours: Owner,
    },
    /// Nobody's, and what is in it must not be mixed with anything.
    #[error("the folder {} holds backups, and this is {ours}: {OWN}", .folder.display())]
    Backups {
        /// The folder.
        folder: PathBuf,
        /// Who was given it.
        ours: Owner,
    },
    /// Written by a release that knows more than this one.
    #[error(
        "the data folder {} was written by dnc {release}, which is newer than this one, {RELEASE}, can read: start dnc {release} with it",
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
        "the data folder {} belongs to cluster {cluster}, and the meta voters to cluster {theirs}: give it the addresses of its own cluster's voters, or start {ours} with an empty folder",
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
        "the data folder {} belongs to node {node}, which runs at {address}, and this is another process: {OWN}",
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

/// What a folder says of itself; of several only if it was used by mistake before. Reads, and changes nothing. Blocks.
pub fn find(folder: &Path) -> Result<Vec<Found>, NotOurs> {
    match mark::read(folder)? {
        Some(found) => Ok(vec![found]),
        None => Ok(unmarked::find(folder)),
    }
}

/// Makes sure that a folder may be used by who was given it; what it says, if anything. Changes nothing. Blocks.
pub fn check(folder: &Path, ours: Owner) -> Result<Option<Found>, NotOurs> {
    let found = find(folder)?;
    if let Some(found) = found.iter().find(|found| found.owner.is_like(ours)) {
        return Ok(Some(*found));
    }
    let folder = folder.to_owned();
    match found.first().map(|found| found.owner) {
        None => Ok(None),
        Some(Owner::Backups) => Err(NotOurs::Backups { folder, ours }),
        Some(theirs) => Err(NotOurs::Other { folder, theirs, ours }),
    }
}

/// The same, and that it is of the cluster of these voters, each `host:port`, and of no node that runs: as far as they answer.
/// To be asked before the process answers anybody.
pub async fn admit(folder: &Path, ours: Owner, voters: &[String], tls: &Tls) -> Result<Option<Found>, NotOurs> {
    let found = check(folder, ours)?;
    let Some(Found { owner, cluster: Some(cluster) }) = found else { return Ok(found) };
    let Some(theirs) = cluster_of_most(voters, tls).await else { return Ok(found) };
    let folder = || folder.to_owned();
    if theirs != cluster {
        return Err(NotOurs::OtherCluster { folder: folder(), cluster, theirs, ours });
    }
    if let Owner::Node(Some(node)) = owner
        && let Some(address) = duplicate::answers(node, cluster, voters, tls).await
    {
        return Err(NotOurs::Runs { folder: folder(), node, address });
    }
    Ok(found)
}

/// Whether one of these voters serves whoever reaches it, and says that this is meant.
pub async fn is_open(voters: &[String]) -> bool {
    hello(voters, &Tls::clear()).await.iter().any(|voter| voter.is_open)
}

/// The cluster of more than half of these voters, if so many agree.
async fn cluster_of_most(voters: &[String], tls: &Tls) -> Option<ClusterId> {
    let heard = hello(voters, tls).await;
    most(heard.iter().filter_map(|voter| voter.cluster.parse().ok()), voters.len())
}

/// What those of the voters say that answer.
async fn hello(voters: &[String], tls: &Tls) -> Vec<HelloResponse> {
    let asked = voters.iter().map(|address| async move {
        let mut service = MetaServiceClient::new(channel(tls, address).ok()?);
        Some(timeout(ANSWER, service.hello(HelloRequest::default())).await.ok()?.ok()?.into_inner())
    });
    join_all(asked).await.into_iter().flatten().collect()
}

// === impl Owner ===

impl Owner {
    /// The same voter, or a node like this one: a node learns from its folder which one it is.
    fn is_like(self, other: Owner) -> bool {
        self == other || matches!((self, other), (Self::Node(_), Self::Node(_)))
    }
}

impl fmt::Display for Owner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Voter(id) => write!(f, "meta voter {id}"),
            Self::Node(Some(id)) => write!(f, "node {id}"),
            Self::Node(None) => f.write_str("a node"),
            Self::Dev => f.write_str("a cluster of `dnc dev`"),
            Self::Backups => f.write_str("backups"),
        }
    }
}

#[cfg(test)]
mod tests;
