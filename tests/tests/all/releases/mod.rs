//! Compatibility with earlier releases.

pub mod released;
pub mod upgrade;
