//! The test harness: starts real clusters, injects faults, records what clients observe, and validates that history.
//!
//! Nothing is mocked. A [`cluster::Cluster`] consists of `dnc` processes on loopback, [`workload`] calls them like any
//! other client, and [`history::check`] verifies the consistency guarantees afterward. The tests themselves are in
//! `tests/`, and the chaos suite uses the same harness. Start at [`cluster::Cluster::start`].

pub mod binary;
pub mod cluster;
pub mod command;
pub mod dev_cli;
pub mod grpc;
pub mod history;
pub mod http;
pub mod lists;
pub mod numbers;
pub mod ordinary;
pub mod ports;
pub mod process;
pub mod released;
pub mod traces;
pub mod wait;
pub mod workload;
