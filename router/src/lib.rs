//! The router: the stateless process that serves clients.
//!
//! It stores nothing that could be lost: its catalog (the cluster metadata) is a copy, and imports use only temporary
//! files. Routers and nodes interact only through the types of `dnc_proto` and `dnc_core`.
//!
//! This crate has the settings, the listeners and the list of services. `dnc_transport` serves gRPC and REST,
//! `dnc_pipeline` admits requests and checks numbers, and each crate in `services/` owns its operations. Start at
//! [`run`]. [`client`] is the released Rust client. The other re-exports serve the CLI and the simulator.

mod integrations;
mod options;
mod recent_activity;
mod run;
mod services;
#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;

pub use dnc_audit::AuditOptions;
pub use dnc_client as client;
pub use dnc_cluster::commit::{ChangeError, confirm, propose};
pub use dnc_cluster::{Cluster, SharedCluster};
pub use dnc_events::EventOptions;
pub use dnc_keyring::api_key::{generate as generate_api_key, read_key as read_api_key};
pub use dnc_keyring::secrets::random_secret_key;
pub use dnc_lists::import::{ImportOptions, ready};
pub use dnc_optouts::exempt::check_exemption;
pub use dnc_pipeline::{AuthMode as AuthenticationMode, TenantLimit};
pub use dnc_read::route;
pub use dnc_remote::{OwnStorage, SyncOptions};

pub use self::options::{BadOptions, Options};
pub use self::run::{Error, Listeners, run};
