//! The meta group: the Raft group that stores the catalog (the cluster metadata) and distributes it to other processes.
//! Its servers are called voters, as opposed to nodes, which store shards, and routers, which serve clients.
//!
//! The catalog and its changes are defined in `dnc_core::catalog`, and replication is in `dnc_consensus`. This crate
//! combines them and serves them over the network. It never serves a phone number check, so checks continue while the
//! meta group is down.
//!
//! Start at [`run`], which ties the modules together:
//!
//! - [`bootstrap`] agrees on the initial voters, once.
//! - `machine` applies changes, and `published_catalog` and `watch_stream` send them to watchers.
//! - `service` is the gRPC API.
//! - `reconcile` proposes whatever a new catalog still lacks: its settings, first registries and shard placement.
//! - `rebalancer` moves replicas and shard leaders.
//! - `feature_level` enables new features once every process supports them. `routers` tracks the routers' software
//!   versions for it.
//! - `voters` adds, removes and replaces voters.
//! - `issuer` issues certificates to processes.
//! - [`owner`] determines which process, voter or node, owns a data directory.
//!
//! The client for nodes and routers is `dnc_meta_client`.

pub mod bootstrap;
mod error;
mod feature_level;
mod issuer;
mod liveness;
mod machine;
mod options;
pub mod owner;
mod published_catalog;
pub mod rebalancer;
pub mod reconcile;
mod routers;
mod run;
mod service;
mod stored;
mod voters;
mod watch_stream;

pub use self::error::Error;
pub use self::issuer::{Issuer, IssuerError, ParseTokenError};
pub use self::machine::CatalogMachine;
pub use self::options::{MetaOptionsError, Options, ParseVoterError, Voter};
pub use self::published_catalog::PublishedCatalog;
pub use self::run::{Listeners, run};
