//! The read path: from phone numbers to verdicts.
//!
//! [`route`] groups numbers by shard, queries the replicas and evaluates the results; `README.md` follows one number through it.
//! [`answer`] converts a result to API messages, and [`policy`] does so for calling hours and consent. Writes are in `dnc_cluster`.

pub mod answer;
pub mod judgement;
pub mod policy;
pub mod route;
#[cfg(any(test, feature = "testing"))]
pub mod samples;
