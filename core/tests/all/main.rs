//! Integration and property tests for `dnc-core`. They share one binary to save link time.

#![allow(clippy::unwrap_used, reason = "tests fail by panicking")]

mod blocks;
mod catalog;
mod coverage;
mod layers;
mod numbers;
mod restore;
