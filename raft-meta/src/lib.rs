//! The meta group: the Raft group of voters that stores the catalog (the cluster metadata) and distributes it to other
//! processes.
//!
//! The catalog and its changes are defined in `dnc_core::catalog`, and replication is in `dnc_consensus`. This crate
//! combines them and serves them over the network. It never serves a check or handles a phone number, so checks
//! continue while the meta group is down.
//!
//! Start at [`run`], which ties the modules together:
//!
//! - [`bootstrap`] agrees on the initial voters, once.
//! - `machine` applies changes, and `published_catalog` and `watch_stream` send them to watchers.
//! - `service` is the gRPC API.
//! - `reconcile`, `rebalancer` and `feature_level` are the leader's loops for initial setup, moving replicas and
//!   raising the feature level. `routers` tracks the routers' releases for the last of these.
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
