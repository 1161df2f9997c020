//! The RocksDB database that all groups of a process share: its layout, write-ahead log, health and maintenance.
//! Start at [`store`].

pub mod backpressure;
pub mod corruption;
pub mod db;
pub mod db_options;
pub mod disk;
pub mod format;
pub mod keyspace;
pub mod memory;
pub mod peek;
pub mod periodic;
pub mod read_view;
pub mod reclaim;
pub mod scratch_store;
pub mod scrub;
pub mod store;
pub mod wal_file;
pub mod wal_mark;
pub mod wal_recovery;
pub mod wal_sync;
