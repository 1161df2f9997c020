//! The cluster as a router's services see it: the [`Cluster`] trait, and its implementation over the network,
//! [`ClusterClient`].
//!
//! Checks are delegated to `dnc_read`. Everything else is here: writes, queries and node status (`client`), changes to
//! the catalog of cluster metadata ([`commit`]), the identity recorded with a change ([`actor`]), compare-and-swap
//! values ([`shared_values`]), leases ([`lease`]), report counters ([`counting`]), and the tenants' shares of a router's
//! limits ([`shares`]).

pub mod actor;
pub mod attempts;
mod client;
mod cluster;
pub mod commit;
pub mod counting;
pub mod lease;
pub mod number_history;
pub mod predecessor;
pub mod shared_values;
pub mod shares;
pub mod telemetry;
#[cfg(any(test, feature = "testing"))]
pub mod testing;

pub use self::client::{
    BarrierError, ClusterClient, NodeReplicas, NodeVersionStatus, NodeWarmResult, QueryError, WriteError, node_clocks,
};
pub use self::cluster::{Cluster, SharedCluster, can_serve};
