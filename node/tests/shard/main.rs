//! A replica of one shard, with its log and its state on disk, against a plain model of what it should
//! be; and where its tasks meet.

mod bundles;
#[path = "../common/mod.rs"]
mod common;
mod customers;
mod erasing;
mod feed;
mod journal;
mod listing;
mod making;
mod model;
mod opt_outs;
mod pruning;
mod races;
mod random;
mod refusals;
mod restarts;
mod restoring;
mod searches;
