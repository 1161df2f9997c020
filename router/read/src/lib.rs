//! The way of a check, from numbers to verdicts, and of a command to the log of its shard.
//!
//! [`route`] plans, asks the replicas and judges; `README.md` follows one number through it. [`answer`] has the words for what was
//! judged. Everything above the shards asks through the trait in [`cluster`], so that tests can stand in for it. [`decide`]
//! changes the catalog, [`clock`] is the time by the cluster's clocks, [`counting`] keeps what reports are made of,
//! [`actor`] says who makes a change.

pub mod actor;
pub mod answer;
pub mod cells;
pub mod clock;
pub mod cluster;
pub mod counting;
pub mod decide;
pub mod failure;
pub mod judgement;
pub mod privacy;
pub mod route;
pub mod telemetry;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
