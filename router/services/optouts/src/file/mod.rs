//! Opt-out and exemption files as people keep them, for the command line and for uploads. `dnc-files` splits them into rows;
//! this module decides what the other columns mean. Its errors are text for the user.
//!
//! [`opt_outs`] and [`exemptions`] read a file, [`replace`] compares an exemption file with what its source granted before,
//! and [`upload`] applies a file inside a router. The command line sends the rows itself, so that it can resume.

mod exemption_columns;
pub mod exemptions;
mod fields;
pub mod opt_outs;
pub mod replace;
pub mod upload;

pub use dnc_files::{ColumnMapping, RejectTable};

pub use self::fields::Fields;

/// How many invalid lines are named.
const NAMED: usize = 20;
/// The most distinct dates that are examined to infer the order of day and month.
const MAX_DATES: usize = 100_000;
