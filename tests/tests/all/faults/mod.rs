//! Crashes, corruption, wrong clocks and overload.

pub mod clocks;
pub mod kill;
pub mod memory;
pub mod meta_down;
pub mod oversized_files;
pub mod readiness;
pub mod recover;
pub mod repair;
pub mod restart;
