//! What routers and shards say to each other: the commands in a shard's Raft log ([`command`]), its queries
//! ([`query`]), and the values that they carry. `node/src/shard/` applies them.

pub mod attempts;
pub mod changes;
pub mod command;
pub mod counts;
pub mod feed;
pub mod job;
pub mod journal;
pub mod number_history;
pub mod query;
pub mod record;
pub mod shared_value;
