//! The records that clients manage individually: opt-outs ([`suppress`]), exemptions ([`exempt`]) and blocking rules
//! ([`rules`]). [`sweep`] removes expired records.

mod api;
pub mod exempt;
pub mod rules;
pub mod suppress;
pub mod sweep;
pub mod telemetry;

pub use self::api::{ErasableFiles, OptOutsApi};
