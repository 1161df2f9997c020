//! The permission table.

pub mod doors;
