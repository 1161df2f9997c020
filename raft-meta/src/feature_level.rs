//! Raises the cluster's feature level when the last member knows the next one. The leader's work.
//!
//! The catalog knows what its nodes run; voters and routers are asked. A voter that does not answer may be one that was not upgraded
//! yet, so it is waited for; and so is a router that was there some minutes ago.

use std::time::Duration;

use dnc_consensus::Group;
use dnc_core::catalog::{Catalog, Change};
use dnc_core::release::LEVEL;
use dnc_proto::internal as wire;
use tokio::time::{Instant, sleep};

use crate::published_catalog::PublishedCatalog;
use crate::reconcile::propose;
use crate::service::Service;

/// It is looked at this often whether all know the next level, while it waits for voters or routers.
const TICK: Duration = Duration::from_secs(1);
/// All must have been heard to know it for so long: the routers of a voter that was started again come back meanwhile.
const SETTLED: Duration = Duration::from_secs(5);

/// Raises the level whenever this voter leads; for ever. Members that all run in this process need no time to be heard.
pub(crate) async fn run(group: &Group, published: &PublishedCatalog, service: &Service, is_one_process: bool) {
    let settled = if is_one_process { Duration::ZERO } else { SETTLED };
    let mut known: Option<(u32, Instant)> = None;
    loop {
        sleep(TICK).await;
        let next = || next(&published.catalog()).filter(|_| group.is_leader());
        let common = match next() {
            Some(_) => service.seen().await.ok().and_then(|told| common_level(&told)),
            None => None,
        };
        known = common.map(|level| known.filter(|(before, _)| *before == level).unwrap_or((level, Instant::now())));
        let Some((common, _)) = known.filter(|(_, since)| since.elapsed() >= settled) else { continue };
        for to in published.catalog().level + 1..=common {
            if next() == Some(to) {
                propose(group, &Change::RaiseLevel { to }).await;
            }
        }
    }
}

/// The next level, if this voter and the nodes know it, and nobody holds it back. A cluster without shards has members to come.
fn next(catalog: &Catalog) -> Option<u32> {
    let is_placed = !catalog.shard_map.replicas.is_empty();
    catalog.next_level().filter(|next| is_placed && *next <= LEVEL)
}

/// The newest level that all voters and routers know. A voter that does not answer says nothing, and one that does not belong to the
/// group is not asked: it looks at the level before it joins.
fn common_level(told: &wire::VotersResponse) -> Option<u32> {
    let voters = told.members().map(|voter| &voter.runs);
    let routers = told.routers.iter().map(|router| &router.runs);
    voters.chain(routers).map(|runs| runs.as_ref().map(|runs| runs.level)).min().flatten()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_voter_that_is_silent_and_a_router_of_an_older_release_are_waited_for() {
        let runs = |level| Some(wire::Release { version: String::new(), level });
        let voter = |level| wire::VoterSeen { runs: level, ..wire::VoterSeen::default() };
        let router = |level| wire::Router { runs: runs(level), ..wire::Router::default() };
        let told = |voters, routers| wire::VotersResponse { voters, routers, ..wire::VotersResponse::default() };
        assert_eq!(common_level(&told(vec![voter(runs(1)), voter(runs(2))], vec![router(1)])), Some(1));
        assert_eq!(common_level(&told(vec![voter(runs(1)), voter(None)], vec![router(1)])), None);
        for state in [wire::VoterState::New, wire::VoterState::Outside] {
            let outside = wire::VoterSeen { state: state.into(), ..voter(runs(0)) };
            assert_eq!(common_level(&told(vec![voter(runs(1)), outside], vec![])), Some(1));
        }
        assert_eq!(common_level(&told(vec![voter(runs(1))], vec![router(1), router(0)])), Some(0));
    }
}
