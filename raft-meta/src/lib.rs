//! The meta group: the voters that decide the catalog together, and how everybody else hears of it.
//!
//! The catalog itself and its changes are in `dnc_core::catalog`; replication is in
//! `dnc_consensus`. This crate joins the two and puts them on the network. It never answers a
//! check and never carries a phone number: with the meta group down, checks go on.
//!
//! A voter: start at [`run`], which reads like a table of contents. [`bootstrap`] settles who the
//! voters are, once; `machine` applies changes; `published_catalog` and `watch_stream` tell watchers of them;
//! `service` is what the network sees; `reconcile` is what the leader does by itself, `rebalancer` how it moves replicas, and
//! `level` how it raises the cluster's feature level, for which `routers` knows who follows the catalog;
//! `voters` is how voters come, go, and begin anew; `issuer` gives processes their certificates. [`owner`] says whose a data folder is, a
//! node's too.
//!
//! The caller's side, for nodes and routers, is `dnc_meta_client`.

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
pub use self::issuer::{BadToken, Issuer, IssuerError};
pub use self::machine::CatalogMachine;
pub use self::options::{BadOptions, BadVoter, Options, Voter};
pub use self::published_catalog::PublishedCatalog;
pub use self::run::{Listeners, run};
