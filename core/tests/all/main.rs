//! Properties of the pure parts. All tests across modules are one program: each more takes its time to link.

#![allow(clippy::unwrap_used, reason = "a test's panic is its failure")]

mod blocks;
mod catalog;
mod coverage;
mod numbers;
mod restore;
