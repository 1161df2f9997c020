//! Tests on clusters of real processes. They share one test binary to save link time. Under `cargo test`, they run one
//! at a time.

mod backups;
mod checks;
mod cli;
mod compliance;
mod crates;
mod faults;
mod membership;
mod notifications;
mod records;
mod registries;
mod releases;
mod security;
