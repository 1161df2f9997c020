//! How a process takes part in a cluster that it does not decide: it follows the catalog, proposes changes, and reaches nodes.
//!
//! [`MetaClient`] proposes, [`CatalogCache`] is the catalog as a process knows it, and [`follow`] keeps it fresh; [`discovery`] says whose
//! it is to follow. [`nodes`] opens connections to nodes, and [`check_channel`] those that carry nothing but checks; [`trace`] has
//! traces go on from process to process, and [`heavily`] keeps long work from holding up checks. No consensus and no store is in here.

mod cache;
pub mod check_channel;
mod client;
mod coalesce;
pub mod discovery;
mod follow;
mod node_channel;
pub mod nodes;
mod threads;
pub mod trace;

pub use self::cache::{CatalogCache, CatalogSnapshot, NotTaken, OtherCluster, TimedOut};
pub use self::client::{MetaClient, ProposeError, VoterChange, channel, cluster_text, describe, release_message};
pub use self::coalesce::CoalescedWrites;
pub use self::follow::{Misfit, NotOne, follow, take};
pub use self::threads::{heavily, heavy_step, heavy_steps};
