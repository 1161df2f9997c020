//! The meta leader's loop that raises the cluster's feature level, which enables new features, once every process
//! supports the next one.
//!
//! The catalog records the nodes' releases (software versions), while voters and routers report theirs in the `runs`
//! field. An unreachable voter may not have been upgraded yet, so it blocks the raise. A router also counts for 5
//! minutes after it disconnects.

use std::time::Duration;

use dnc_consensus::Group;
use dnc_core::base::release::MAX_FEATURE_LEVEL;
use dnc_core::catalog::{Catalog, Change};
use dnc_proto::internal as wire;
use tokio::time::{Instant, sleep};

use crate::published_catalog::PublishedCatalog;
use crate::reconcile::propose;
use crate::service::Service;

/// How often voters and routers are checked for support of the next level.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The common level must be stable for this long, so that the routers of a restarted voter can reconnect.
const STABLE_PERIOD: Duration = Duration::from_secs(5);

/// Raises the level whenever this voter is the leader. Never returns. A single-process cluster skips `STABLE_PERIOD`.
pub(crate) async fn run(group: &Group, published: &PublishedCatalog, service: &Service, is_one_process: bool) {
    let stable_period = if is_one_process { Duration::ZERO } else { STABLE_PERIOD };
    let mut observed: Option<(u32, Instant)> = None;
    loop {
        sleep(POLL_INTERVAL).await;
        let next = || next_level(&published.catalog()).filter(|_| group.is_leader());
        let common = match next() {
            Some(_) => service.voter_statuses().await.ok().and_then(|status| common_level(&status)),
            None => None,
        };
        observed =
            common.map(|level| observed.filter(|(before, _)| *before == level).unwrap_or((level, Instant::now())));
        let Some((common, _)) = observed.filter(|(_, since)| since.elapsed() >= stable_period) else { continue };
        for to in published.catalog().level + 1..=common {
            if next() == Some(to) {
                propose(group, &Change::RaiseLevel { to }).await;
            }
        }
    }
}

/// The next level, if this voter and all nodes support it and no operator has pinned the level. `None` until the shards
/// are placed, because more nodes are still to join.
fn next_level(catalog: &Catalog) -> Option<u32> {
    let is_placed = !catalog.shard_map.replicas.is_empty();
    catalog.next_level().filter(|next| is_placed && *next <= MAX_FEATURE_LEVEL)
}

/// The highest level that all voters and routers support, or `None` if a voter is unreachable. Voters outside the group
/// are ignored, since they check the level before joining.
fn common_level(status: &wire::VotersResponse) -> Option<u32> {
    let voters = status.members().map(|voter| &voter.runs);
    let routers = status.routers.iter().filter(|router| crate::routers::is_recent(router)).map(|router| &router.runs);
    voters.chain(routers).map(|release| release.as_ref().map(|release| release.level)).min().flatten()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unreachable_voter_or_old_router_blocks_raise() {
        let release = |level| Some(wire::Release { version: String::new(), level });
        let voter = |level| wire::VoterSeen { runs: level, ..wire::VoterSeen::default() };
        let router = |level| wire::Router { runs: release(level), ..wire::Router::default() };
        let status = |voters, routers| wire::VotersResponse { voters, routers, ..wire::VotersResponse::default() };
        assert_eq!(common_level(&status(vec![voter(release(1)), voter(release(2))], vec![router(1)])), Some(1));
        assert_eq!(common_level(&status(vec![voter(release(1)), voter(None)], vec![router(1)])), None);
        for state in [wire::VoterState::New, wire::VoterState::Outside] {
            let outside = wire::VoterSeen { state: state.into(), ..voter(release(0)) };
            assert_eq!(common_level(&status(vec![voter(release(1)), outside], vec![])), Some(1));
        }
        assert_eq!(common_level(&status(vec![voter(release(1))], vec![router(1), router(0)])), Some(0));
    }
}
