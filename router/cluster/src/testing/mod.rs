//! An in-memory cluster for tests that responds, rejects and fails on demand. It has one catalog, shards as plain maps,
//! and no network.
//!
//! This module implements [`Cluster`] for [`FakeCluster`]. The constructors are in `catalog`, stubbed responses in
//! `responses`, fault injection in `faults`, and accessors for assertions in `inspect`. `node/tests/shard/fake_cluster.rs`
//! compares its replies with those of a real shard.

mod catalog;
mod exemptions;
mod faults;
mod inspect;
mod opt_outs;
mod requests;
mod responses;
mod shards;
mod voters;

use std::sync::Arc;
use std::time::Duration;

use dnc_core::base::ids::{NodeId, RegistryId, ShardId, VersionId};
use dnc_core::catalog::{Catalog, Change, Decision};
use dnc_core::number::PhoneNumber;
use dnc_core::shard::command::{ShardCommand, ShardReply};
use dnc_core::shard::feed::{FeedEntry, Topic};
use dnc_core::shard::query::{QueryResponse, ShardQuery};
use dnc_core::verdict::CallScope;
use dnc_meta_client::{CatalogCache, CatalogSnapshot, ProposeError, VoterChange};
use dnc_proto::internal::{ShardVersion, VotersResponse};
use dnc_read::route::{CheckResults, Evaluations};
pub use dnc_read::samples::{clear_evaluation, listed_evaluation, number};
use parking_lot::Mutex;
use tokio::time::Instant;

pub use self::catalog::activate_empty_federal_list;
use self::faults::Faults;
pub use self::faults::{ProposalLoss, WriteMode};
use self::inspect::RequestLog;
use self::responses::Responses;
pub use self::responses::nodes_with_clocks;
use self::shards::Shards;
use self::voters::Voters;
use crate::cluster::{Cluster, SharedCluster};
use crate::{BarrierError, NodeReplicas, NodeVersionStatus, NodeWarmResult, QueryError, WriteError};

/// The number of shards in a [`FakeCluster`].
pub const SHARDS: u32 = 16;

/// An in-memory cluster. Clones share its state.
#[derive(Clone)]
pub struct FakeCluster {
    state: Arc<Mutex<State>>,
    cache: CatalogCache,
}

#[derive(Default)]
struct State {
    catalog: Catalog,
    shards: Shards,
    responses: Responses,
    faults: Faults,
    requests: RequestLog,
    voters: Voters,
}

impl FakeCluster {
    /// Returns a handle to this cluster for the code under test.
    pub fn shared(&self) -> SharedCluster {
        self.clone().into()
    }

    /// Appends an entry to a shard's feed (event log) of opt-outs.
    pub fn publish(&self, shard: ShardId, entry: FeedEntry) {
        self.state.lock().shards.publish(shard, Topic::OptOuts, entry);
    }

    /// Discards all current entries of a shard's opt-out feed.
    pub fn trim_feed(&self, shard: ShardId) {
        let mut state = self.state.lock();
        let feed = state.shards.feed_mut(shard, Topic::OptOuts);
        feed.start = feed.end;
    }

    /// The current catalog.
    pub fn snapshot(&self) -> Arc<CatalogSnapshot> {
        self.cache.get()
    }
}

#[tonic::async_trait]
impl Cluster for FakeCluster {
    async fn check(
        &self,
        numbers: &[PhoneNumber],
        _scope: &CallScope,
        _request_id: &str,
        deadline: Instant,
    ) -> CheckResults {
        let view = Arc::clone(&self.cache.get().view);
        let mut state = self.state.lock();
        state.requests.checks.push(numbers.to_vec());
        state.requests.last_timeout = Some(deadline.saturating_duration_since(Instant::now()));
        let evaluations = if state.faults.no_evaluations {
            Evaluations::default()
        } else {
            numbers.iter().map(|number| state.responses.evaluation(*number)).collect()
        };
        CheckResults { view, evaluations }
    }

    async fn write(
        &self,
        shard: ShardId,
        command: &ShardCommand,
        _deadline: Instant,
    ) -> Result<ShardReply, WriteError> {
        let mut state = self.state.lock();
        state.faults.before_write(shard, command)?;
        state.requests.written.push((shard, command.clone()));
        let level = state.catalog.level;
        let reply = state.shards.apply(shard, command, level).unwrap_or_else(ShardReply::Rejected);
        state.faults.after_write(shard)?;
        Ok(reply)
    }

    async fn query(&self, shard: ShardId, query: &ShardQuery, _deadline: Instant) -> Result<QueryResponse, QueryError> {
        if matches!(query, ShardQuery::Feed { wait_ms: 1.., .. }) {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        let mut state = self.state.lock();
        state.requests.queries += 1;
        if state.faults.fails_query(state.requests.queries) {
            return Err(QueryError::NoResponse(shard));
        }
        let mut response = state.shards.query(shard, query).ok_or(QueryError::NoResponse(shard))?;
        if let QueryResponse::ActiveCounts(counts) = &mut response {
            counts.extend(state.responses.opt_out_counts.iter().copied());
        }
        Ok(response)
    }

    async fn version_status(
        &self,
        _registry: RegistryId,
        version: VersionId,
        _deadline: Instant,
    ) -> Vec<NodeVersionStatus> {
        let state = self.state.lock();
        let shards: Vec<ShardVersion> = (0..SHARDS)
            .map(|shard| {
                let summary = state.shards.summarize(ShardId(shard), version);
                let ready = !state.faults.not_ready;
                ShardVersion { shard, ready, checksum: summary.checksum, numbers: summary.numbers }
            })
            .collect();
        let status = |node: NodeId| NodeVersionStatus { node, result: Ok(shards.clone()) };
        (1..=3).map(status).collect()
    }

    async fn replicas(&self, _deadline: Instant) -> Vec<NodeReplicas> {
        self.state.lock().responses.replicas.clone()
    }

    async fn warm(&self, _shards: Vec<u32>, _deadline: Instant) -> Vec<NodeWarmResult> {
        self.state.lock().responses.warm_results.clone()
    }

    async fn barrier(&self, revision: u64, _deadline: Instant) -> Result<(), BarrierError> {
        let mut state = self.state.lock();
        if state.faults.no_barriers {
            return Err(BarrierError(vec![ShardId(0)]));
        }
        state.requests.barriers.push(revision);
        Ok(())
    }

    async fn propose(&self, change: &Change, timeout: Duration) -> Result<Decision, ProposeError> {
        let (loss, concurrent) = self.state.lock().faults.for_proposal(change);
        if let Some(other) = concurrent {
            self.change(other);
        }
        let timed_out = || ProposeError::TimedOut { total_timeout: timeout, last_error: "lost".into() };
        match loss {
            Some(ProposalLoss::Request) => Err(timed_out()),
            Some(ProposalLoss::Response) => {
                self.change(change.clone());
                Err(timed_out())
            }
            None => Ok(self.change(change.clone())),
        }
    }

    async fn voters(&self) -> Result<VotersResponse, String> {
        Ok(self.state.lock().voters.to_proto())
    }

    async fn change_voter(
        &self,
        voter: u64,
        change: VoterChange,
        _timeout: Duration,
    ) -> Result<Decision, ProposeError> {
        let revision = self.snapshot().catalog.revision;
        Ok(self.state.lock().voters.change(voter, change, revision))
    }

    fn cache(&self) -> &CatalogCache {
        &self.cache
    }
}
