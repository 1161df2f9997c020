//! Deterministic simulation of a whole cluster on one thread, in simulated time, driven by one seed.
//!
//! Meta voters, storage nodes, routers and clients are hosts in a `turmoil` simulation. The seed determines latency,
//! message loss, partitions, power cuts, restarts, Raft's election timeouts, disk latency and the clients' requests.
//! The same seed must produce the same trace, down to the bytes of every message. The guarantees are verified during
//! the run and again after all faults have healed ([`model`], [`invariants`]).
//!
//! **Production code** makes all decisions: the shard state machine with its overlay, Bloom filter and in-memory list
//! versions (`dnc_node::shard`), the catalog and its state machine (`dnc_core`, `dnc_meta`), the whole reconciler
//! (`dnc_meta::rebalancer`, `reconcile`), the whole read and write path (`dnc_read::route`: planning, querying,
//! hedging, gathering, gossip, writes and barriers), the readiness wait before an activation (`dnc_router::ready`), and
//! openraft.
//!
//! **Simulator code** provides the environment: the network and RPC transport ([`net`], [`rpc`]), disks that lose
//! unsynced writes ([`disk`]), openraft's log and state machine on those disks ([`raft`]), starting and stopping
//! replicas ([`node`]), and catalog polling ([`meta_client`]). From `dnc_consensus`, it uses only the types, the lease,
//! the log tail and the state machine storage. The chaos suite covers that crate's log, snapshots and network.
//!
//! Start at [`run::simulate`].

pub mod attempts;
mod client;
pub mod config;
pub mod disk;
pub mod faults;
pub mod invariants;
pub mod lists;
pub mod meta;
pub mod meta_client;
pub mod model;
pub mod net;
pub mod node;
pub mod operator;
pub mod raft;
pub mod router;
pub mod rpc;
pub mod run;
pub mod service;
pub mod trace;
pub mod world;
