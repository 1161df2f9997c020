//! Integration tests of the meta group, with all voters in one process and real connections and disks.

mod bootstrap;
mod catalog;
mod discovery;
mod feature_level;
mod grow;
mod kit;
mod recovery;
mod replace;
