//! A storage node, which hosts shard replicas and serves phone number lookups from them.
//!
//! Start at [`run`]: it opens the store, establishes the node's identity, starts a replica of each shard that the
//! catalog (the cluster metadata) places on this node, and serves routers. [`shard`] implements a replica, and
//! `service` implements the RPCs. A node talks to other nodes only through Raft. It never decides the catalog's
//! content, and it leaves verdicts to routers. If its data is corrupt, it discards the data and rejoins with a new ID
//! (see `repair`).

mod background;
mod card;
mod catalog_copy;
mod clock;
mod error;
mod gauges;
mod hosting;
mod identity;
mod options;
mod peers;
mod repair;
pub mod response;
mod run;
mod scrub;
mod service;
pub mod shard;
#[cfg(any(test, feature = "testing"))]
pub mod testing;

pub use self::card::CERTIFICATE_FILE;
pub use self::error::Error;
pub use self::hosting::{Hosting, wanted_versions};
pub use self::options::{Listeners, Options, ScrubOptions};
pub use self::run::run;
