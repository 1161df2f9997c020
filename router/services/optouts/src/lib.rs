//! What callers keep here themselves, entry by entry: opt-outs ([`suppress`]), exemptions ([`exempt`]) and rules ([`rules`]).
//! [`sweep`] ends those whose time has come.

mod api;
pub mod exempt;
pub mod file;
pub mod rules;
pub mod suppress;
pub mod sweep;
pub mod telemetry;

pub use self::api::OptOutsApi;
