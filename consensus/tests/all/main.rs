//! Integration tests of Raft groups, with real connections and disks.

mod cluster;
mod discard;
mod recover;
