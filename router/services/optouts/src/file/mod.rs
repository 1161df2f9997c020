//! Parses user-supplied opt-out and exemption files, for the command line and for uploads. `dnc-files` splits them into
//! rows, and this module interprets the columns. Its error messages are shown to the user.
//!
//! [`opt_outs`] and [`exemptions`] read a file, [`replace`] compares an exemption file with earlier grants from the
//! same source, and [`upload`] applies a file inside a router. The command line sends the rows itself, so that it can
//! resume.

mod exemption_columns;
pub mod exemptions;
mod fields;
pub mod opt_outs;
pub mod replace;
pub mod upload;

pub use dnc_files::{ColumnMapping, RejectTable};

pub use self::fields::FieldMapper;

/// The maximum number of invalid lines that are reported individually.
const MAX_REPORTED_LINES: usize = 20;
/// The most distinct dates that are examined to infer the order of day and month.
const MAX_DATES: usize = 100_000;
