//! Whether the cluster survives the loss of any one failure zone. Pure.

use std::collections::BTreeSet;

use dnc_core::catalog::Duty;
use dnc_core::ids::{NodeId, ShardId};
use dnc_diagnostic::reason;
use dnc_proto::internal::{VoterState, VotersResponse};
use dnc_proto::v1;

use super::health::{Problem, Severity, named};
use super::overview::count;
use super::snapshot::ClusterSnapshot;

/// The zones of a cluster, and what is in them.
pub struct Zones<'a> {
    /// The zones of the nodes that are in service.
    names: BTreeSet<&'a str>,
    shards: Vec<(ShardId, Members<'a>)>,
    /// Absent if no voter responds.
    voters: Option<Members<'a>>,
    /// The nodes in service that have no zone.
    unzoned: Vec<NodeId>,
}

/// The members of a Raft group: the zone of each, if it is known, and whether it is up.
struct Members<'a>(Vec<(Option<&'a str>, bool)>);

impl<'a> Members<'a> {
    /// The zones without which the members that `counts` are no quorum.
    fn critical(&self, counts: fn(bool) -> bool) -> BTreeSet<&'a str> {
        let counted = || self.0.iter().filter(|(_, is_up)| counts(*is_up)).map(|(zone, _)| *zone);
        let is_critical = |zone: &&str| counted().filter(|other| *other != Some(*zone)).count() <= self.0.len() / 2;
        counted().flatten().filter(is_critical).collect()
    }

    fn has_lost_quorum(&self) -> bool {
        !self.0.is_empty() && self.0.iter().filter(|(_, is_up)| *is_up).count() <= self.0.len() / 2
    }

    /// The zones that have too many members, if a better spread over this many zones would leave none that does.
    fn crowded(&self, zones: usize) -> BTreeSet<&'a str> {
        let is_avoidable = self.0.len() - self.0.len().div_ceil(zones) > self.0.len() / 2;
        if is_avoidable { self.critical(|_| true) } else { BTreeSet::new() }
    }
}

impl<'a> Zones<'a> {
    /// The zones of a cluster that has at least 2.
    pub fn of(cluster: &ClusterSnapshot<'a>, voters: Option<&'a VotersResponse>) -> Option<Self> {
        let catalog = cluster.catalog;
        let in_service = catalog.nodes.values().filter(|it| it.is_reachable() && catalog.duty(it.id) == Duty::Serving);
        let names: BTreeSet<&str> = in_service.clone().map(|node| node.zone.as_str()).collect();
        let unzoned = in_service.filter(|node| node.zone.is_empty()).map(|node| node.id).collect();
        let zone = |node: &NodeId| catalog.nodes.get(node).map(|node| node.zone.as_str());
        let shards = cluster.shards.iter().map(|shard| {
            (shard.id, Members(shard.replicas.iter().map(|(node, state)| (zone(node), state.votes())).collect()))
        });
        let voters = voters.map(|voters| {
            let members = voters.members().map(|it| (it.zone.as_str(), it.state() == VoterState::Votes));
            Members(members.map(|(zone, is_up)| (Some(zone).filter(|zone| !zone.is_empty()), is_up)).collect())
        });
        (names.len() > 1 && !cluster.shards.is_empty()).then(|| Self {
            names,
            shards: shards.collect(),
            voters,
            unzoned,
        })
    }

    /// The zones that the cluster cannot lose now: all of them, if a group has no quorum already.
    pub fn tolerance(&self) -> v1::ZoneTolerance {
        let groups = self.shards.iter().map(|(_, members)| members).chain(&self.voters);
        let mut critical: BTreeSet<&str> = BTreeSet::new();
        for members in groups {
            critical.extend(members.critical(|is_up| is_up));
            if members.has_lost_quorum() {
                critical.extend(self.names.iter().copied());
            }
        }
        v1::ZoneTolerance {
            zones: count(self.names.len()),
            critical_zones: critical.into_iter().map(String::from).collect(),
            includes_voters: self
                .voters
                .as_ref()
                .is_some_and(|it| it.0.iter().all(|(zone, is_up)| zone.is_some() || !is_up)),
        }
    }

    /// The faults of placement. A process that is down is a problem of its own.
    pub fn problems(&self) -> Vec<Problem> {
        let crowded: Vec<_> =
            self.shards.iter().map(|(id, members)| (*id, members.crowded(self.names.len()))).collect();
        let zones: BTreeSet<&str> = crowded.iter().flat_map(|(_, zones)| zones).copied().collect();
        let of_shards = zones.into_iter().map(|zone| {
            let shards: Vec<ShardId> =
                crowded.iter().filter(|(_, zones)| zones.contains(zone)).map(|it| it.0).collect();
            Problem {
                severity: Severity::Degraded,
                what: reason!("zone_has_too_many_replicas", zone, shards).message(format!(
                    "zone {zone:?} has too many replicas of {}: losing it would lose the quorum",
                    named(&shards)
                )),
                advice:
                    "bring back the nodes of the other zones, or add nodes there; if no plan starts, as after a canceled \
                    one, run: dnc cluster apply"
                        .into(),
            }
        });
        let of_voters = self.voters.iter().flat_map(|voters| voters.crowded(self.names.len())).map(|zone| Problem {
            severity: Severity::Degraded,
            what: reason!("zone_has_too_many_voters", zone).message(format!(
                "zone {zone:?} has too many meta voters: losing it would block imports and other metadata changes"
            )),
            advice: "move a voter to another zone (see docs/operations/more-or-fewer-voters.md)".into(),
        });
        let unzoned = self.unzoned.iter().map(|node| Problem {
            severity: Severity::Notice,
            what: reason!("node_without_zone", node).message(format!(
                "node {node} has no zone and counts as being in a separate one, so the loss of a zone may do more \
             harm than shown"
            )),
            advice: "restart it with --zone".into(),
        });
        of_shards.chain(of_voters).chain(unzoned).collect()
    }
}

#[cfg(test)]
mod tests {
    use dnc_core::catalog::Catalog;
    use dnc_proto::internal::VoterSeen;

    use super::super::fixture::{Stand, four};
    use super::*;

    /// The shards are on the first 3 nodes.
    fn in_zones(zones: [&str; 4]) -> Catalog {
        let mut catalog = four();
        catalog.nodes.values_mut().zip(zones).for_each(|(node, zone)| node.zone = zone.into());
        catalog
    }

    /// The critical zones, whether voters were considered, and the count of problems.
    fn assessed(catalog: &Catalog, stand: &Stand, voters: [&str; 3]) -> Option<(Vec<String>, bool, usize)> {
        let voter =
            |zone: &str| VoterSeen { zone: zone.into(), state: VoterState::Votes.into(), ..VoterSeen::default() };
        let voters = VotersResponse { voters: voters.map(voter).into(), ..VotersResponse::default() };
        let zones = Zones::of(&ClusterSnapshot::new(catalog, &stand.nodes), Some(&voters))?;
        let tolerance = zones.tolerance();
        Some((tolerance.critical_zones, tolerance.includes_voters, zones.problems().len()))
    }

    #[test]
    fn a_zone_with_a_majority_of_a_shard_or_of_the_voters_is_critical_and_a_problem() {
        for (nodes, voters, expected) in [
            (["a", "b", "c", "a"], ["a", "b", "c"], (vec![], true, 0)),
            (["a", "b", "a", "c"], ["a", "b", "c"], (vec!["a".into()], true, 1)),
            (["a", "b", "c", "a"], ["b", "b", "c"], (vec!["b".into()], true, 1)),
            (["a", "b", "c", "a"], ["b", "b", ""], (vec!["b".into()], false, 1)),
            (["a", "b", "c", "a"], ["", "", ""], (vec![], false, 0)),
            (["a", "b", "c", ""], ["a", "b", "c"], (vec![], true, 1)),
        ] {
            let catalog = in_zones(nodes);
            assert_eq!(assessed(&catalog, &Stand::of(&catalog), voters), Some(expected), "{nodes:?} {voters:?}");
        }
    }

    #[test]
    fn while_a_zone_is_down_the_others_are_critical() {
        let catalog = in_zones(["a", "b", "c", "a"]);
        let found = assessed(&catalog, &Stand::of(&catalog).away(3), ["a", "b", "c"]);
        assert_eq!(found, Some((vec!["a".into(), "b".into()], true, 0)));
    }

    #[test]
    fn a_cluster_whose_shards_are_down_survives_the_loss_of_no_zone() {
        let catalog = in_zones(["a", "b", "c", "a"]);
        let found = assessed(&catalog, &Stand::of(&catalog).away(1).away(2).away(3), ["a", "b", "c"]);
        assert_eq!(found, Some((vec!["a".into(), "b".into(), "c".into()], true, 0)));
    }

    #[test]
    fn a_cluster_with_too_few_zones_to_survive_one_is_not_unhealthy() {
        let (two, one) = (in_zones(["a", "b", "a", "b"]), in_zones([""; 4]));
        assert_eq!(assessed(&two, &Stand::of(&two), ["a", "a", "b"]), Some((vec!["a".into()], true, 0)));
        assert_eq!(assessed(&one, &Stand::of(&one), [""; 3]), None);
    }
}
