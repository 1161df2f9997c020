//! From numbers to what the replicas know of them.
//!
//! A check takes one catalog snapshot, groups its numbers by shard, and queries each shard's leader under its lease,
//! or otherwise a majority of its replicas ([`ask`]). It combines the responses by the read rule ([`shard_read`]) and
//! evaluates them against the snapshot's view. If this router or a node has an outdated catalog, it gets the newer
//! one before the check continues ([`gossip`]). Nothing here parses requests or serializes responses.

mod ask;
pub mod gossip;
mod judging;
mod listed;
mod nodes;
mod plan;
mod repeats;
mod shard_read;
mod transport;

use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwapOption;
use dnc_core::ids::NodeId;
use dnc_core::number::PhoneNumber;
use dnc_core::verdict::{CallScope, Now};
use dnc_core::view::View;
use dnc_meta_client::nodes::Dial;
use dnc_meta_client::{CatalogCache, CatalogSnapshot, MetaClient};
use dnc_planted::Bug;
use jiff::civil::Date;
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio::time::Instant;

use self::judging::JudgementCache;
pub use self::judging::Judgements;
pub use self::nodes::Nodes;
use self::plan::ByShard;
use self::shard_read::ShardRead;
use dnc_clock as clock;

/// How long a check runs before it is searched for [`repeats`]. A check that finishes sooner does not pay for the search.
const SLOW: Duration = Duration::from_millis(100);

/// The way to the shards. Clones share it.
#[derive(Clone)]
pub struct ShardClient {
    inner: Arc<Inner>,
}

/// What a route takes from the world around it.
pub struct Environment {
    /// How nodes are reached.
    pub dial: Dial,
    /// What time it is, for judging; none as long as that is not known: then no number is clear.
    pub now: fn() -> Option<Now>,
}

/// How replicas are asked.
#[derive(Clone, Copy, Debug)]
pub struct ReadPolicy {
    /// After so long a further one is.
    pub hedge: Duration,
    /// Whether a leader's answer suffices while it is under its lease.
    pub leases: bool,
}

struct Inner {
    meta: MetaClient,
    cache: CatalogCache,
    nodes: Nodes,
    now: fn() -> Option<Now>,
    reading: ReadPolicy,
    /// Checks that may ask nodes for a newer catalog at a time; the others wait for what these bring.
    pulls: Semaphore,
    /// The catalog as it was last encoded, with its revision.
    encoded: Mutex<(u64, Vec<u8>)>,
    /// What was judged by the view that judged last.
    judged: ArcSwapOption<JudgementCache>,
}

/// Judged numbers.
#[derive(Clone, Debug)]
pub struct CheckResults {
    /// The view that judged all of them.
    pub view: Arc<View>,
    /// One for each number, in their order.
    pub judgements: Judgements,
}

// === impl ShardClient ===

impl ShardClient {
    /// A way to the shards.
    pub fn new(meta: MetaClient, cache: CatalogCache, reading: ReadPolicy) -> ShardClient {
        let world = Environment { dial: nodes::tcp(meta.tls()), now: dnc_clock::judging };
        ShardClient::within(world, meta, cache, reading)
    }

    /// The same in another world than this one.
    pub fn within(world: Environment, meta: MetaClient, cache: CatalogCache, reading: ReadPolicy) -> ShardClient {
        ShardClient {
            inner: Arc::new(Inner {
                meta,
                cache,
                nodes: Nodes::new(world.dial),
                now: world.now,
                reading,
                pulls: Semaphore::new(gossip::CHECKS_AT_ONCE),
                encoded: Mutex::default(),
                judged: ArcSwapOption::empty(),
            }),
        }
    }

    /// The catalog as this router knows it.
    pub fn known(&self) -> Arc<CatalogSnapshot> {
        self.inner.cache.get()
    }

    /// Whether it is known what time it is.
    pub fn knows_time(&self) -> bool {
        (self.inner.now)().is_some()
    }

    /// Connections to nodes, their health, and the known shard leaders.
    pub fn nodes(&self) -> &Nodes {
        &self.inner.nodes
    }

    /// The meta group.
    pub fn meta(&self) -> &MetaClient {
        &self.inner.meta
    }

    /// The catalog's cache.
    pub fn cache(&self) -> &CatalogCache {
        &self.inner.cache
    }

    /// Judges numbers for one asker, all by one view. Never fails: what cannot be known by the deadline is UNKNOWN. So is all when
    /// the cluster has gone on without this release: what lists a number may be something that it does not know.
    pub async fn check(
        &self,
        numbers: &[PhoneNumber],
        asker: &CallScope,
        request_id: &str,
        deadline: Instant,
    ) -> CheckResults {
        if numbers.len() < repeats::MANY {
            return self.check_as_given(numbers, asker, request_id, deadline).await;
        }
        // Boxed, so that the future of a single check does not grow.
        Box::pin(self.check_many(numbers, asker, request_id, deadline)).await
    }

    /// Starts again with each number once if the check is slow and repeats a number many times.
    async fn check_many(
        &self,
        numbers: &[PhoneNumber],
        asker: &CallScope,
        request_id: &str,
        deadline: Instant,
    ) -> CheckResults {
        let distinct = tokio::select! {
            biased;
            results = self.check_as_given(numbers, asker, request_id, deadline) => return results,
            Some(distinct) = async {
                tokio::time::sleep(SLOW).await;
                repeats::distinct(numbers)
            } => distinct,
        };
        let mut results = self.check_as_given(&distinct.numbers, asker, request_id, deadline).await;
        results.judgements.rearrange(&distinct.indices);
        results
    }

    async fn check_as_given(
        &self,
        numbers: &[PhoneNumber],
        asker: &CallScope,
        request_id: &str,
        deadline: Instant,
    ) -> CheckResults {
        loop {
            // One catalog judges what was asked by it.
            let known = self.known();
            if known.too_old.is_some() {
                return self.judge_all(numbers.len(), asker, &known.view, &[]);
            }
            let by_shard = ByShard::of(numbers, known.catalog.shard_map.shards());
            let mut reads = by_shard.reads(&known.catalog);
            let named = self.ask(&mut reads, &known, true, request_id, deadline).await;
            let barrier = reads.iter().filter_map(ShardRead::barrier).max();
            let needed = barrier.unwrap_or(0).max(named.revision);
            if needed <= known.catalog.revision || dnc_planted::is(Bug::JudgeByOldCatalog) {
                return self.judge_all(numbers.len(), asker, &known.view, &reads);
            }
            // A replica knows of a newer catalog: what it lists may not be missed.
            self.catch_up(needed, named.by, deadline).await;
            if Instant::now() >= deadline {
                return self.judge_all(numbers.len(), asker, &self.known().view, &[]);
            }
        }
    }

    /// Whether an answer is from the node that was asked. If not, the connection leads to another one and is given up.
    pub fn is_from(&self, asked: NodeId, answered: NodeId) -> bool {
        if asked != answered {
            tracing::warn!(asked, answered, "a different node responded at this node's address");
            metrics::counter!("dnc_router_wrong_node_total").increment(1);
            self.inner.nodes.disconnect(asked);
        }
        asked == answered
    }

    fn judge_all(&self, numbers: usize, asker: &CallScope, view: &Arc<View>, reads: &[ShardRead<'_>]) -> CheckResults {
        let (now, reads) = match (self.inner.now)() {
            Some(now) => (now, reads),
            // No list's age is known.
            None => (clock::now(), &[][..]),
        };
        let cache = self.judgement_cache(view, now.today);
        CheckResults { view: Arc::clone(view), judgements: judging::judge_all(numbers, asker, &cache, reads, now) }
    }

    /// The cache of a view and a day; a new one begins when either changes.
    fn judgement_cache(&self, view: &Arc<View>, today: Date) -> Arc<JudgementCache> {
        match self.inner.judged.load_full() {
            Some(cache) if cache.is_of(view, today) => cache,
            _ => {
                let cache = Arc::new(JudgementCache::new(Arc::clone(view), today));
                self.inner.judged.store(Some(Arc::clone(&cache)));
                cache
            }
        }
    }
}
