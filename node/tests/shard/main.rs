//! Integration tests of one shard replica with an on-disk log and state, including model-based and concurrency tests.

mod attempts;
mod bundles;
mod consent;
mod erasure;
mod exemption_imports;
mod fake_cluster;
mod feed;
mod fixtures;
mod jobs;
mod journal;
mod list_lookups;
mod model;
mod opt_outs;
mod pruning;
mod races;
mod random;
mod rejections;
mod restarts;
mod restoring;
mod searches;
mod undo;
