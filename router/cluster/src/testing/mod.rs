//! A cluster that answers, refuses and fails on demand: one catalog, shards as plain maps, no network.
//!
//! Here is the [`Fake`], and how it answers as a [`Cluster`]. A test makes one by what is in `catalog`,
//! says by `responses` how it answers and by `faults` what fails, and looks by `seen` at what came of it.

mod catalog;
mod faults;
mod live;
mod responses;
mod seen;
mod shards;
mod voters;

use std::sync::Arc;
use std::time::Duration;

use dnc_core::catalog::{Catalog, Change, Decision};
use dnc_core::command::{ShardCommand, ShardReply};
use dnc_core::feed::{FeedEntry, Topic};
use dnc_core::ids::{NodeId, RegistryId, ShardId, VersionId};
use dnc_core::number::PhoneNumber;
use dnc_core::query::{ShardAnswer, ShardQuery};
use dnc_core::verdict::CallScope;
use dnc_meta_client::{CatalogCache, CatalogSnapshot, ProposeError, VoterChange};
use dnc_proto::internal::{ShardVersion, VotersResponse};
use dnc_read::route::{CheckResults, Judgements};
pub use dnc_read::samples::{clear, listed, number};
use parking_lot::Mutex;
use tokio::time::Instant;

pub use self::catalog::activate;
use self::faults::Faults;
pub use self::faults::{Lost, Written};
use self::responses::Responses;
pub use self::responses::clocks_of_nodes;
use self::seen::Seen;
use self::shards::Shards;
use self::voters::Voters;
use crate::cluster::{Cluster, SharedCluster};
use crate::{BarrierError, NodeReplicas, NodeVersionStatus, NodeWarmed, QueryError, WriteError};

/// Shards of the fake.
pub const SHARDS: u32 = 16;

/// A cluster in one map. Clones share it.
#[derive(Clone)]
pub struct Fake {
    state: Arc<Mutex<State>>,
    cache: CatalogCache,
}

#[derive(Default)]
struct State {
    catalog: Catalog,
    shards: Shards,
    responses: Responses,
    faults: Faults,
    seen: Seen,
    voters: Voters,
}

impl Fake {
    /// The same cluster, as those take it who ask one.
    pub fn shared(&self) -> SharedCluster {
        self.clone().into()
    }

    /// Adds to the feed of a shard's opt-outs.
    pub fn publish(&self, shard: ShardId, entry: FeedEntry) {
        self.state.lock().shards.publish(shard, Topic::OptOuts, entry);
    }

    /// That feed keeps nothing of what it has now.
    pub fn trim_feed(&self, shard: ShardId) {
        let mut state = self.state.lock();
        let feed = state.shards.feed(shard, Topic::OptOuts);
        feed.begin = feed.end;
    }

    /// The catalog as it is now.
    pub fn known(&self) -> Arc<CatalogSnapshot> {
        self.cache.get()
    }
}

#[tonic::async_trait]
impl Cluster for Fake {
    async fn check(
        &self,
        numbers: &[PhoneNumber],
        _asker: &CallScope,
        _request_id: &str,
        deadline: Instant,
    ) -> CheckResults {
        let view = Arc::clone(&self.cache.get().view);
        let mut state = self.state.lock();
        state.seen.asked.push(numbers.to_vec());
        state.seen.last_time = Some(deadline.saturating_duration_since(Instant::now()));
        let judgements = if state.faults.no_judgements {
            Judgements::default()
        } else {
            numbers.iter().map(|number| state.responses.judgement(*number)).collect()
        };
        CheckResults { view, judgements }
    }

    async fn write(
        &self,
        shard: ShardId,
        command: &ShardCommand,
        _deadline: Instant,
    ) -> Result<ShardReply, WriteError> {
        let mut state = self.state.lock();
        state.faults.before_write(shard, command)?;
        state.seen.written.push((shard, command.clone()));
        let reply = state.shards.apply(shard, command);
        state.faults.after_write(shard)?;
        Ok(reply)
    }

    async fn query(&self, shard: ShardId, query: &ShardQuery, _deadline: Instant) -> Result<ShardAnswer, QueryError> {
        if matches!(query, ShardQuery::Feed { wait_ms: 1.., .. }) {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        let mut state = self.state.lock();
        state.seen.queries += 1;
        if state.faults.no_query(state.seen.queries) {
            return Err(QueryError::NoAnswer(shard));
        }
        let mut answer = state.shards.answer(shard, query).ok_or(QueryError::NoAnswer(shard))?;
        if let ShardAnswer::Live(counts) = &mut answer {
            counts.extend(state.responses.live.iter().copied());
        }
        Ok(answer)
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
                let seal = state.shards.seal(ShardId(shard), version);
                let ready = !state.faults.not_ready;
                ShardVersion { shard, ready, checksum: seal.checksum, numbers: seal.numbers }
            })
            .collect();
        let status = |node: NodeId| NodeVersionStatus { node, result: Ok(shards.clone()) };
        (1..=3).map(status).collect()
    }

    async fn replicas(&self, _deadline: Instant) -> Vec<NodeReplicas> {
        self.state.lock().responses.replicas.clone()
    }

    async fn warm(&self, _shards: Vec<u32>, _deadline: Instant) -> Vec<NodeWarmed> {
        self.state.lock().responses.warmed.clone()
    }

    async fn barrier(&self, revision: u64, _deadline: Instant) -> Result<(), BarrierError> {
        let mut state = self.state.lock();
        if state.faults.no_barriers {
            return Err(BarrierError(vec![ShardId(0)]));
        }
        state.seen.barriers.push(revision);
        Ok(())
    }

    async fn propose(&self, change: &Change, limit: Duration) -> Result<Decision, ProposeError> {
        let (lost, overtaken) = self.state.lock().faults.of_proposal(change);
        if let Some(other) = overtaken {
            self.change(other);
        }
        let timed_out = || ProposeError::TimedOut { limit, last: "lost".into() };
        match lost {
            Some(Lost::Before) => Err(timed_out()),
            Some(Lost::After) => {
                self.change(change.clone());
                Err(timed_out())
            }
            None => Ok(self.change(change.clone())),
        }
    }

    async fn voters(&self) -> Result<VotersResponse, String> {
        Ok(self.state.lock().voters.told())
    }

    async fn change_voter(&self, voter: u64, change: VoterChange, _limit: Duration) -> Result<Decision, ProposeError> {
        let revision = self.known().catalog.revision;
        Ok(self.state.lock().voters.change(voter, change, revision))
    }

    fn cache(&self) -> &CatalogCache {
        &self.cache
    }
}
