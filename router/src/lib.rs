//! The router: the stateless process that callers talk to.
//!
//! It holds nothing that could be lost: the catalog that it judges by is a copy, and what is being imported is spooled and thrown away.
//! Routers and nodes meet in `dnc_proto` and `dnc_core` only.
//!
//! This crate is the doors (`api`), who may pass them (`authentication`), what is taken in at once (`admission`), and the wiring: [`run`] starts it and reads like a table of
//! contents. What happens behind the doors is in crates of its own: `dnc_read` takes numbers to verdicts, `dnc_lists` loads lists,
//! `dnc_optouts` keeps opt-outs, exemptions and rules, `dnc_audit` the audit log,
//! `dnc_admin` is for the cluster's operators. [`client`] is the other end: what a
//! caller uses.

mod admission;
mod api;
mod authentication;
mod caller;
#[cfg(test)]
mod client_tests;
mod grpc_status;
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
pub use dnc_optouts::exempt::check_exemption;
pub use dnc_read::route;
pub use dnc_remote::SyncOptions;

pub use self::authentication::{Mode as AuthenticationMode, TenantLimit, read_key as read_api_key};
pub use self::options::{BadOptions, Options};
pub use self::run::{Error, Listeners, run};
