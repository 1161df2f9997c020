//! The router: the stateless process that callers talk to.
//!
//! It holds nothing that could be lost: the catalog that it judges by is a copy, and what is being imported is spooled and thrown away.
//! Routers and nodes meet in `dnc_proto` and `dnc_core` only.
//!
//! This crate has the API adapters (`api`) and the wiring: [`run`] starts a router and reads like a table of contents. The services are
//! separate crates: `dnc_pipeline` admits requests and checks numbers, `dnc_lists` loads lists, `dnc_optouts` keeps opt-outs, exemptions
//! and rules, `dnc_audit` the audit log, and `dnc_admin` serves operators. [`client`] is the Rust client.

mod api;
#[cfg(test)]
mod authentication_tests;
#[cfg(test)]
mod client_tests;
mod grpc_status;
#[cfg(test)]
mod isolation_tests;
mod options;
mod run;
mod serve;
#[cfg(test)]
mod shortcut_tests;
mod telemetry;
#[cfg(test)]
mod testing;

pub use dnc_admin::keys::generate as generate_api_key;
pub use dnc_audit::AuditOptions;
pub use dnc_client as client;
pub use dnc_cluster::Cluster;
pub use dnc_cluster::SharedCluster;
pub use dnc_cluster::decide::{ChangeError, confirm, propose};
pub use dnc_events::EventOptions;
pub use dnc_keyring::secrets::random_secret_key;
pub use dnc_lists::import::{ImportOptions, ready};
pub use dnc_read::route;
pub use dnc_remote::SyncOptions;

pub use self::options::{BadOptions, Options};
pub use self::run::{Error, Listeners, run};
pub use dnc_pipeline::{Mode as AuthenticationMode, TenantLimit, read_key as read_api_key};
