//! Determines whether the cluster can survive the loss of any one failure zone. Does no I/O.
//!
//! `advice` is the fix suggested to the operator.

use std::collections::BTreeSet;

use dnc_core::base::ids::{NodeId, ShardId};
use dnc_core::catalog::NodeMode;
use dnc_diagnostic::reason;
use dnc_proto::internal::{VoterState, VotersResponse};
use dnc_proto::v1;

use super::advice::{Command, offer};
use super::health::{Problem, Severity, format_shards};
use super::overview::to_u32;
use super::snapshot::ClusterSnapshot;

/// The distribution of a cluster's replicas and meta voters across zones.
pub struct Zones<'a> {
    /// The zones of the nodes that are in service.
    names: BTreeSet<&'a str>,
    shards: Vec<(ShardId, Members<'a>)>,
    /// `None` if no voter responds.
    voters: Option<Members<'a>>,
    /// The nodes in service that have no zone.
    unzoned: Vec<NodeId>,
}

/// The members of a Raft group: the zone of each, if it is known, and whether it is up.
struct Members<'a>(Vec<(Option<&'a str>, bool)>);

impl<'a> Members<'a> {
    /// Returns the zones whose loss would leave no quorum. `include` selects the members to count, given whether each
    /// is up.
    fn critical_zones(&self, include: fn(bool) -> bool) -> BTreeSet<&'a str> {
        let counted = || self.0.iter().filter(|(_, is_up)| include(*is_up)).map(|(zone, _)| *zone);
        let is_critical = |zone: &&str| counted().filter(|other| *other != Some(*zone)).count() <= self.0.len() / 2;
        counted().flatten().filter(is_critical).collect()
    }

    fn has_lost_quorum(&self) -> bool {
        !self.0.is_empty() && self.0.iter().filter(|(_, is_up)| *is_up).count() <= self.0.len() / 2
    }

    /// Returns the zones that have so large a share of the members that losing one loses the quorum. Empty if even the
    /// best spread over `zone_count` zones could not avoid that.
    fn crowded_zones(&self, zone_count: usize) -> BTreeSet<&'a str> {
        let is_avoidable = self.0.len() - self.0.len().div_ceil(zone_count) > self.0.len() / 2;
        if is_avoidable { self.critical_zones(|_| true) } else { BTreeSet::new() }
    }
}

impl<'a> Zones<'a> {
    /// Returns `None` if the cluster has fewer than 2 zones, or no shards.
    pub fn new(snapshot: &ClusterSnapshot<'a>, voters: Option<&'a VotersResponse>) -> Option<Self> {
        let catalog = snapshot.catalog;
        let in_service = catalog
            .nodes
            .values()
            .filter(|member| member.has_addresses() && catalog.node_mode(member.id) == NodeMode::Serving);
        let names: BTreeSet<&str> = in_service.clone().map(|node| node.zone.as_str()).collect();
        let unzoned = in_service.filter(|node| node.zone.is_empty()).map(|node| node.id).collect();
        let zone = |node: &NodeId| catalog.nodes.get(node).map(|node| node.zone.as_str());
        let shards = snapshot.shards.iter().map(|shard| {
            (shard.id, Members(shard.replicas.iter().map(|(node, state)| (zone(node), state.is_voting())).collect()))
        });
        let voters = voters.map(|voters| {
            let members = voters.members().map(|member| (member.zone.as_str(), member.state() == VoterState::Votes));
            Members(members.map(|(zone, is_up)| (Some(zone).filter(|zone| !zone.is_empty()), is_up)).collect())
        });
        (names.len() > 1 && !snapshot.shards.is_empty()).then(|| Self {
            names,
            shards: shards.collect(),
            voters,
            unzoned,
        })
    }

    /// Reports the zones that the cluster cannot afford to lose now: all of them if a group already has no quorum.
    pub fn tolerance(&self) -> v1::ZoneTolerance {
        let groups = self.shards.iter().map(|(_, members)| members).chain(&self.voters);
        let mut critical: BTreeSet<&str> = BTreeSet::new();
        for members in groups {
            critical.extend(members.critical_zones(|is_up| is_up));
            if members.has_lost_quorum() {
                critical.extend(self.names.iter().copied());
            }
        }
        v1::ZoneTolerance {
            zones: to_u32(self.names.len()),
            critical_zones: critical.into_iter().map(String::from).collect(),
            includes_voters: self
                .voters
                .as_ref()
                .is_some_and(|voters| voters.0.iter().all(|(zone, is_up)| zone.is_some() || !is_up)),
        }
    }

    /// Returns placement problems only. Processes that are down are reported separately.
    pub fn problems(&self, snapshot: &ClusterSnapshot) -> Vec<Problem> {
        let crowded: Vec<_> =
            self.shards.iter().map(|(id, members)| (*id, members.crowded_zones(self.names.len()))).collect();
        let zones: BTreeSet<&str> = crowded.iter().flat_map(|(_, zones)| zones).copied().collect();
        let shard_problems = zones.into_iter().map(|zone| {
            let shards: Vec<ShardId> =
                crowded.iter().filter(|(_, zones)| zones.contains(zone)).map(|entry| entry.0).collect();
            Problem {
                severity: Severity::Degraded,
                // Reference: One zone has so many replicas of some shards that losing it would lose their quorum.
                diagnostic: reason!("zone_has_too_many_replicas", zone, shards).message(format!(
                    "zone {zone:?} has too many replicas of {}: losing it would lose the quorum",
                    format_shards(&shards)
                )),
                advice: format!(
                    "bring back the nodes of the other zones, or add nodes there; if no plan starts, as after a canceled \
                     one, {}",
                    offer(snapshot, "start one", Command::Apply)
                ),
            }
        });
        let voter_problems =
            self.voters.iter().flat_map(|voters| voters.crowded_zones(self.names.len())).map(|zone| Problem {
                severity: Severity::Degraded,
                // Reference: One zone has so many meta voters that losing it would block metadata changes; move a voter
                // to another zone.
                diagnostic: reason!("zone_has_too_many_voters", zone).message(format!(
                    "zone {zone:?} has too many meta voters: losing it would block imports and other metadata changes"
                )),
                advice: "move a voter to another zone (see docs/operations/more-or-fewer-voters.md)".into(),
            });
        let unzoned = self.unzoned.iter().map(|node| Problem {
            severity: Severity::Notice,
            // Reference: A node has no zone, so the loss of a zone may do more harm than the status shows; set its
            // zone.
            diagnostic: reason!("node_without_zone", node).message(format!(
                "node {node} has no zone and counts as being in a separate one, so the loss of a zone may do more \
             harm than shown"
            )),
            advice: "restart it with --zone".into(),
        });
        shard_problems.chain(voter_problems).chain(unzoned).collect()
    }
}

#[cfg(test)]
mod tests {
    use dnc_core::catalog::Catalog;
    use dnc_proto::internal::VoterSeen;

    use super::super::fixture::{FakeReports, four_node_catalog};
    use super::*;

    /// Creates a catalog with 4 nodes in the given zones. The shards are on the first 3 nodes.
    fn catalog_in_zones(zones: [&str; 4]) -> Catalog {
        let mut catalog = four_node_catalog();
        catalog.nodes.values_mut().zip(zones).for_each(|(node, zone)| node.zone = zone.into());
        catalog
    }

    /// The critical zones, whether voters were considered, and the count of problems.
    fn assess(catalog: &Catalog, reports: &FakeReports, voters: [&str; 3]) -> Option<(Vec<String>, bool, usize)> {
        let voter =
            |zone: &str| VoterSeen { zone: zone.into(), state: VoterState::Votes.into(), ..VoterSeen::default() };
        let voters = VotersResponse { voters: voters.map(voter).into(), ..VotersResponse::default() };
        let snapshot = ClusterSnapshot::new(catalog, &reports.nodes);
        let zones = Zones::new(&snapshot, Some(&voters))?;
        let tolerance = zones.tolerance();
        Some((tolerance.critical_zones, tolerance.includes_voters, zones.problems(&snapshot).len()))
    }

    #[test]
    fn zone_with_majority_of_any_group_is_critical_and_reported() {
        for (nodes, voters, expected) in [
            (["a", "b", "c", "a"], ["a", "b", "c"], (vec![], true, 0)),
            (["a", "b", "a", "c"], ["a", "b", "c"], (vec!["a".into()], true, 1)),
            (["a", "b", "c", "a"], ["b", "b", "c"], (vec!["b".into()], true, 1)),
            (["a", "b", "c", "a"], ["b", "b", ""], (vec!["b".into()], false, 1)),
            (["a", "b", "c", "a"], ["", "", ""], (vec![], false, 0)),
            (["a", "b", "c", ""], ["a", "b", "c"], (vec![], true, 1)),
        ] {
            let catalog = catalog_in_zones(nodes);
            assert_eq!(
                assess(&catalog, &FakeReports::healthy(&catalog), voters),
                Some(expected),
                "{nodes:?} {voters:?}"
            );
        }
    }

    #[test]
    fn while_a_zone_is_down_the_others_are_critical() {
        let catalog = catalog_in_zones(["a", "b", "c", "a"]);
        let result = assess(&catalog, &FakeReports::healthy(&catalog).with_node_down(3), ["a", "b", "c"]);
        assert_eq!(result, Some((vec!["a".into(), "b".into()], true, 0)));
    }

    #[test]
    fn all_zones_are_critical_when_shards_are_down() {
        let catalog = catalog_in_zones(["a", "b", "c", "a"]);
        let result = assess(
            &catalog,
            &FakeReports::healthy(&catalog).with_node_down(1).with_node_down(2).with_node_down(3),
            ["a", "b", "c"],
        );
        assert_eq!(result, Some((vec!["a".into(), "b".into(), "c".into()], true, 0)));
    }

    #[test]
    fn too_few_zones_is_not_reported_as_a_problem() {
        let (two, one) = (catalog_in_zones(["a", "b", "a", "b"]), catalog_in_zones([""; 4]));
        assert_eq!(assess(&two, &FakeReports::healthy(&two), ["a", "a", "b"]), Some((vec!["a".into()], true, 0)));
        assert_eq!(assess(&one, &FakeReports::healthy(&one), [""; 3]), None);
    }
}
