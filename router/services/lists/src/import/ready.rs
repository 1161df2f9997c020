//! Waits until the replicas have a complete list version, which is required before it can be activated.

use std::collections::BTreeMap;
use std::time::Duration;

use dnc_cluster::{NodeVersionStatus, SharedCluster};
use dnc_core::base::ids::{NodeId, RegistryId, ShardId, VersionId};
use dnc_core::catalog::ShardMap;
use dnc_core::registry::ContentSummary;
use dnc_core::shard::command::SealSummary;
use dnc_retry::RetryPolicy;
use tokio::time::Instant;

use super::error::Error;

/// The timeout for one status poll of all nodes.
const POLL_TIMEOUT: Duration = Duration::from_secs(3);
/// Delays between two status polls.
const POLL_BACKOFF: RetryPolicy = RetryPolicy::without_jitter(Duration::from_millis(25), Duration::from_millis(200));

/// The checksums and counts that the replicas must report.
#[derive(Clone, Copy, Debug)]
pub enum ExpectedContent<'a> {
    /// The checksum and count that each shard reported when it sealed (finished writing) the version, indexed by shard
    /// ID.
    Seals(&'a [SealSummary]),
    /// Only the totals, as stored in the catalog. The replicas of each shard must also agree with each other.
    Totals {
        /// Wrapping sum of the shards' checksums.
        checksum: u64,
        /// The count of numbers across all shards.
        numbers: u64,
    },
}

/// The combined status of all replicas.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Readiness {
    /// In every shard, a majority of the voters is live, and all live voters have the same content.
    Ready,
    /// Not ready yet, for this reason.
    Waiting(String),
    /// A replica's checksum or count differs from its shard's.
    ReplicaMismatch { shard: ShardId, node: NodeId },
    /// The totals across the shards differ from those in the catalog.
    TotalMismatch,
}

/// Waits until, in every shard, a majority of the voters is live and all live voters have the expected content.
pub async fn wait(
    cluster: &SharedCluster,
    (registry, version): (RegistryId, VersionId),
    expected: ExpectedContent<'_>,
    deadline: Instant,
) -> Result<(), Error> {
    let mut backoff = POLL_BACKOFF.backoff();
    loop {
        let delay = backoff.next_delay();
        let poll_deadline = deadline.min(Instant::now() + POLL_TIMEOUT);
        let statuses = cluster.version_status(registry, version, poll_deadline).await;
        let map = &cluster.snapshot().catalog.shard_map;
        match readiness(map, expected, &statuses) {
            Readiness::Ready => return Ok(()),
            Readiness::ReplicaMismatch { shard, node } => {
                return Err(Error::NotVerified(format!(
                    "the replica of shard {shard} on node {node} does not match the version's checksum"
                )));
            }
            Readiness::TotalMismatch => {
                return Err(Error::NotVerified("the shards do not match the version's checksum".into()));
            }
            Readiness::Waiting(reason) if Instant::now() + delay >= deadline => {
                return Err(Error::NotVerified(reason));
            }
            Readiness::Waiting(_) => tokio::time::sleep(delay).await,
        }
    }
}

fn readiness(map: &ShardMap, expected: ExpectedContent<'_>, statuses: &[NodeVersionStatus]) -> Readiness {
    let live: BTreeMap<NodeId, _> =
        statuses.iter().filter_map(|status| Some((status.node, status.result.as_ref().ok()?))).collect();
    let mut wait_reason = (map.shards() == 0).then(|| "the shards are not assigned to nodes yet".to_owned());
    let mut sum = SealSummary { checksum: 0, numbers: 0 };
    for shard in (0..map.shards()).map(ShardId) {
        let voters = map.replicas(shard);
        let mut summary = match expected {
            ExpectedContent::Seals(seals) => seals.get(shard.0 as usize).copied(),
            ExpectedContent::Totals { .. } => None,
        };
        let mut alive = 0;
        for node in voters {
            let Some(versions) = live.get(node) else {
                continue;
            };
            alive += 1;
            let version = versions.iter().find(|version| version.shard == shard.0);
            let Some(version) = version.filter(|version| version.ready) else {
                wait_reason.get_or_insert_with(|| format!("shard {shard} is not ready on node {node}"));
                continue;
            };
            let actual = SealSummary { checksum: version.checksum, numbers: version.numbers };
            if *summary.get_or_insert(actual) != actual {
                return Readiness::ReplicaMismatch { shard, node: *node };
            }
        }
        if alive * 2 <= voters.len() {
            wait_reason.get_or_insert_with(|| format!("shard {shard} has no quorum"));
        }
        if let Some(summary) = summary {
            sum.checksum = sum.checksum.wrapping_add(summary.checksum);
            sum.numbers += summary.numbers;
        }
    }
    match expected {
        ExpectedContent::Seals(seals) if seals.len() < map.shards() as usize => {
            Readiness::Waiting(wait_reason.unwrap_or_else(|| "the version is not complete on every shard".into()))
        }
        ExpectedContent::Totals { checksum, numbers }
            if wait_reason.is_none() && sum != (SealSummary { checksum, numbers }) =>
        {
            Readiness::TotalMismatch
        }
        _ => wait_reason.map_or(Readiness::Ready, Readiness::Waiting),
    }
}

// === impl ExpectedContent ===

impl ExpectedContent<'_> {
    /// Expects the totals that the catalog stores for a sealed version.
    pub fn from_content(content: &ContentSummary) -> Self {
        ExpectedContent::Totals { checksum: content.checksum, numbers: content.numbers }
    }
}

#[cfg(test)]
mod tests {
    use dnc_proto::internal::ShardVersion;

    use super::*;

    const SEALS: [SealSummary; 2] =
        [SealSummary { checksum: 7, numbers: 70 }, SealSummary { checksum: 8, numbers: 80 }];

    fn map() -> ShardMap {
        ShardMap { replicas: vec![vec![1, 2, 3], vec![1, 2, 3]] }
    }

    fn version(shard: u32, ready: bool) -> ShardVersion {
        ShardVersion { shard, ready, checksum: SEALS[shard as usize].checksum, numbers: SEALS[shard as usize].numbers }
    }

    fn node(node: NodeId, ready: [bool; 2]) -> NodeVersionStatus {
        NodeVersionStatus { node, result: Ok(vec![version(0, ready[0]), version(1, ready[1])]) }
    }

    fn dead(node: NodeId) -> NodeVersionStatus {
        NodeVersionStatus { node, result: Err("no answer".into()) }
    }

    #[test]
    fn requires_all_live_voters_and_a_majority() {
        let ready = [true, true];
        let all = [node(1, ready), node(2, ready), node(3, ready)];
        assert_eq!(readiness(&map(), ExpectedContent::Seals(&SEALS), &all), Readiness::Ready);
        let two = [node(1, ready), node(2, ready), dead(3)];
        assert_eq!(readiness(&map(), ExpectedContent::Seals(&SEALS), &two), Readiness::Ready);
        let lagging = [node(1, ready), node(2, ready), node(3, [true, false])];
        assert!(matches!(
            readiness(&map(), ExpectedContent::Seals(&SEALS), &lagging),
            Readiness::Waiting(reason) if reason.contains("node 3")
        ));
        let one = [node(1, ready), dead(2), dead(3)];
        assert!(matches!(readiness(&map(), ExpectedContent::Seals(&SEALS), &one), Readiness::Waiting(_)));
        assert!(matches!(readiness(&map(), ExpectedContent::Seals(&SEALS[..1]), &all), Readiness::Waiting(_)));
    }

    #[test]
    fn not_ready_without_assigned_shards() {
        let empty = ExpectedContent::Totals { checksum: 0, numbers: 0 };
        for expected in [ExpectedContent::Seals(&[]), empty] {
            assert!(matches!(readiness(&ShardMap::default(), expected, &[]), Readiness::Waiting(_)));
        }
    }

    #[test]
    fn waits_for_live_voter_that_lacks_the_shard() {
        let ready = [true, true];
        let mut all = [node(1, ready), node(2, ready), node(3, ready)];
        all[2].result = Ok(vec![version(0, /* ready */ true)]);
        assert!(matches!(readiness(&map(), ExpectedContent::Seals(&SEALS), &all), Readiness::Waiting(_)));
    }

    #[test]
    fn detects_replica_with_wrong_checksum() {
        let ready = [true, true];
        let mut all = [node(1, ready), node(2, ready), node(3, ready)];
        if let Ok(versions) = &mut all[1].result {
            versions[1].checksum = 9;
        }
        assert_eq!(
            readiness(&map(), ExpectedContent::Seals(&SEALS), &all),
            Readiness::ReplicaMismatch { shard: ShardId(1), node: 2 }
        );
    }

    #[test]
    fn totals_must_match_and_replicas_must_agree() {
        let all = [node(1, [true, true]), node(2, [true, true]), node(3, [true, true])];
        let totals = ExpectedContent::Totals { checksum: 15, numbers: 150 };
        assert_eq!(readiness(&map(), totals, &all), Readiness::Ready);
        let wrong_totals = ExpectedContent::Totals { checksum: 15, numbers: 151 };
        assert_eq!(readiness(&map(), wrong_totals, &all), Readiness::TotalMismatch);
        let mut differing = all.clone();
        if let Ok(versions) = &mut differing[2].result {
            versions[0].checksum = 9;
        }
        assert_eq!(readiness(&map(), totals, &differing), Readiness::ReplicaMismatch { shard: ShardId(0), node: 3 });
    }
}
