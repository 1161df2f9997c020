//! One replica as openraft sees it: the log, the state machine and snapshots. Start at [`log_store`] and
//! [`machine_adapter`].

pub mod log;
pub mod log_store;
pub mod machine;
pub mod machine_adapter;
pub mod raft_types;
pub mod replica;
pub mod snapshot;
pub mod tail;
