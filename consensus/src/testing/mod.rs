//! Fixtures for this crate's unit tests, integration tests and benchmark: a key-value state machine, a cluster of 3
//! hosts, and a replica's storage without networking.

mod cluster;
mod machine;
#[cfg(test)]
mod storage;

pub use self::cluster::{Addresses, CLUSTER, Cluster, GROUP, Node, TIMEOUT, wait_until};
pub use self::machine::{KvMachine, contents};
#[cfg(test)]
pub(crate) use self::storage::{random_bytes, replica, store};
