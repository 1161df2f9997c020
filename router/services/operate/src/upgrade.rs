//! Rolling upgrade status: the release of each process, and the remaining steps in order.
//!
//! The feature level is the set of features that all processes support. The meta leader (`dnc_meta`) raises it
//! automatically; operators can only hold it back.
//!
//! In the generated types, `runs` is a process's release, `held_at` is the level of the hold, and `left` lists the
//! remaining steps.

use std::time::Duration;

use dnc_cluster::{NodeReplicas, commit};
use dnc_core::base::release::next_level;
use dnc_core::catalog::{Catalog, Change, NodeMode};
use dnc_proto::internal::{self as wire, VotersResponse};
use dnc_proto::v1;
use dnc_read::response::millis_to_proto;
use tracing::info;

use super::{ClusterAdmin, Error};

/// A router that is running reconnects to a voter sooner.
const MIN_SILENCE_S: u32 = 30;
/// The feature level does not wait for a router that has been silent for longer.
const MAX_AWAITED_SILENCE_S: u32 = 300;

// === impl ClusterAdmin ===

impl ClusterAdmin {
    /// Returns the release of each process and the remaining upgrade steps.
    pub async fn upgrade_status(&self) -> v1::ClusterUpgrade {
        let voters = self.cluster.voters().await;
        build_status(&self.cluster.snapshot().catalog, &voters)
    }

    /// Holds the feature level at its current value, or clears the hold.
    pub async fn hold_level(&self, request: v1::HoldLevelRequest) -> Result<v1::ClusterUpgrade, Error> {
        let cap = request.hold.then(|| self.cluster.snapshot().catalog.level);
        commit::propose(&self.cluster, &Change::HoldLevel { cap }, commit::deadline()).await?;
        info!(at = ?cap, "feature level hold changed");
        Ok(self.upgrade_status().await)
    }
}

/// Lists the cluster's processes in upgrade order: meta voters, nodes, then routers. Excludes lost nodes and voters
/// that have not joined yet. A node's certificate expiry comes from its own report in `nodes`.
pub fn members(
    catalog: &Catalog,
    voters: &Result<VotersResponse, String>,
    nodes: &[NodeReplicas],
) -> Vec<v1::ClusterMember> {
    let member = |role: &str, id, address: &str, release: wire::Release, cert_expiry_ms: u64| {
        let (role, address, wire::Release { version, level }) = (role.into(), address.into(), release);
        let expires_at = millis_to_proto(cert_expiry_ms);
        v1::ClusterMember { role, id, address, version, level, certificate_ends_at: expires_at, ..Default::default() }
    };
    let with_round_trip = |member, round_trip: Option<Duration>| v1::ClusterMember {
        round_trip_ms: round_trip.map(|round_trip| round_trip.as_micros() as f64 / 1e3),
        ..member
    };
    let nodes = catalog.nodes.values().filter(|node| catalog.node_mode(node.id) != NodeMode::Lost).map(|node| {
        let release = wire::Release { version: node.release.version.clone(), level: node.release.level };
        let report = nodes.iter().find(|report| report.node == node.id);
        let response = report.and_then(|report| report.result.as_ref().ok());
        let expiry_ms = response.map_or(0, |response| response.certificate_ends_ms);
        let disk = response.filter(|response| response.disk_bytes > 0);
        let member = v1::ClusterMember {
            disk_bytes: disk.map(|response| response.disk_bytes),
            disk_usable_bytes: disk.map(|response| response.disk_usable_bytes),
            ..member("node", Some(node.id), &node.addresses.service, release, expiry_ms)
        };
        with_round_trip(member, report.and_then(|report| report.round_trip))
    });
    let response = voters.as_ref().ok();
    let voters = response.iter().flat_map(|response| response.members());
    let routers = response.iter().flat_map(|response| &response.routers);
    let voters = voters.map(|voter| {
        let release = voter.runs.clone().unwrap_or_default();
        let round_trip = (voter.round_trip_us > 0).then(|| Duration::from_micros(voter.round_trip_us));
        with_round_trip(
            member("voter", Some(voter.voter), &voter.address, release, voter.certificate_ends_ms),
            round_trip,
        )
    });
    let routers = routers.map(|router| v1::ClusterMember {
        silent_s: Some(router.ago_ms / 1_000).filter(|seconds| router.is_expected && *seconds >= MIN_SILENCE_S),
        ..member("router", None, &router.address, router.runs.clone().unwrap_or_default(), router.certificate_ends_ms)
    });
    voters.chain(nodes).chain(routers).collect()
}

fn build_status(catalog: &Catalog, voters: &Result<VotersResponse, String>) -> v1::ClusterUpgrade {
    let mut members = members(catalog, voters, &[]);
    members.retain(|member| member.silent_s <= Some(MAX_AWAITED_SILENCE_S));
    let mut steps: Vec<String> = Vec::new();
    if let Err(error) = voters {
        steps.push(format!("bring the meta voters back: none is reachable ({error})"));
    }
    let newest = members.iter().max_by_key(|member| release_key(member));
    if let Some(newest) = newest {
        steps.extend(
            members
                .iter()
                .filter(|member| release_key(member) < release_key(newest))
                .map(|member| upgrade_step(member, newest)),
        );
    }
    let (level, held_at) = (catalog.level, catalog.level_cap);
    // The level that the cluster could reach without a hold.
    let next = next_level(level, None, members.iter().map(|member| member.level));
    if let Some(next) = next.filter(|_| steps.is_empty()) {
        steps.push(match held_at {
            Some(held_at) => format!(
                "when you no longer need to roll back, finalize the upgrade so that the feature level can rise \
                 from {held_at}: dnc cluster upgrade --finalize"
            ),
            None => format!("wait a few seconds: the feature level rises to {next} automatically"),
        });
    }
    v1::ClusterUpgrade { level, held_at, members, left: steps, revision: catalog.revision }
}

/// Returns a sort key that is greater for newer releases.
fn release_key(member: &v1::ClusterMember) -> (u32, Vec<u64>) {
    (member.level, member.version.split(['.', '-', '+']).map_while(|part| part.parse().ok()).collect())
}

/// Returns the instruction for a member whose release is unknown or older than that of `newest`.
fn upgrade_step(member: &v1::ClusterMember, newest: &v1::ClusterMember) -> String {
    let v1::ClusterMember { role, id, address, version, .. } = member;
    let id = id.map_or_else(String::new, |id| format!(" {id}"));
    let target = &newest.version;
    match role.as_str() {
        "voter" if version.is_empty() => {
            format!("start meta voter{id} ({address}) with release {target}: it is unreachable or runs release 0.1")
        }
        "voter" => format!("upgrade meta voter{id} ({address}) from {version} to {target}"),
        "node" if address.is_empty() => {
            format!("replace node{id}, because another node has taken its address: dnc cluster replace{id}")
        }
        role => {
            let version = if version.is_empty() { "0.1" } else { version };
            format!("upgrade {role}{id} ({address}) from {version} to {target}")
        }
    }
}

#[cfg(test)]
mod tests {
    use dnc_core::catalog::testing::apply_ok;

    use dnc_cluster::testing::FakeCluster;
    use dnc_core::base::failure::{Failure, FailureKind};
    use dnc_core::base::release::Release;
    use dnc_proto::internal::{Router, VoterSeen};

    use super::super::fixture::four_node_catalog;
    use super::*;

    /// Creates 4 nodes, 3 voters and some routers whose releases have the given feature levels.
    fn cluster(
        nodes: [u32; 4],
        voters: [Option<u32>; 3],
        routers: &[u32],
    ) -> (Catalog, Result<VotersResponse, String>) {
        let mut catalog = four_node_catalog();
        for (node, level) in catalog.nodes.values_mut().zip(nodes) {
            node.release = Release { version: format!("0.{}.0", level + 1), level };
        }
        let release = |level: u32| wire::Release { version: format!("0.{}.0", level + 1), level };
        let reports = voters.into_iter().zip(1..).map(|(level, voter)| VoterSeen {
            voter,
            address: format!("m{voter}:1"),
            runs: level.map(release),
            ..VoterSeen::default()
        });
        let router = |level: &u32| Router { address: "r:1".into(), runs: Some(release(*level)), ..Router::default() };
        let routers = routers.iter().map(router).collect();
        (catalog, Ok(VotersResponse { voters: reports.collect(), routers, ..VotersResponse::default() }))
    }

    fn remaining_steps(nodes: [u32; 4], voters: [Option<u32>; 3], routers: &[u32]) -> Vec<String> {
        let (catalog, voters) = cluster(nodes, voters, routers);
        build_status(&catalog, &voters).left
    }

    #[test]
    fn steps_start_with_voters_and_end_with_routers() {
        let steps = remaining_steps([1, 0, 1, 1], [Some(1), Some(0), None], &[0]);
        let expected =
            ["upgrade meta voter 2 (m2:1) from 0.1.0 to 0.2.0", "start meta voter 3", "upgrade node 2 (n2:1)"];
        assert!(steps.iter().zip(expected).all(|(step, expected)| step.starts_with(expected)), "{steps:?}");
        assert_eq!((steps.len(), steps[3].as_str()), (4, "upgrade router (r:1) from 0.1.0 to 0.2.0"));
    }

    #[test]
    fn level_rises_once_all_are_upgraded_unless_held() {
        assert!(
            remaining_steps([1; 4], [Some(1); 3], &[1])[0]
                .starts_with("wait a few seconds: the feature level rises to 1")
        );
        let (mut catalog, voters) = cluster([1; 4], [Some(1); 3], &[1]);
        apply_ok(&mut catalog, Change::HoldLevel { cap: Some(0) });
        assert!(build_status(&catalog, &voters).left[0].contains("--finalize"));
        apply_ok(&mut catalog, Change::HoldLevel { cap: None });
        apply_ok(&mut catalog, Change::RaiseLevel { to: 1 });
        assert!(build_status(&catalog, &voters).left.is_empty());
    }

    #[test]
    fn lost_node_is_not_a_member() {
        let (mut catalog, voters) = cluster([1, 1, 1, 0], [Some(1); 3], &[]);
        assert_eq!(members(&catalog, &voters, &[]).len(), 7);
        apply_ok(&mut catalog, Change::SetNodeMode { node: 4, mode: NodeMode::Lost });
        assert_eq!(members(&catalog, &voters, &[]).len(), 6);
        assert!(build_status(&catalog, &voters).left[0].starts_with("wait"));
    }

    #[test]
    fn releases_sort_numerically() {
        let key = |version: &str| release_key(&v1::ClusterMember { version: version.into(), ..Default::default() });
        assert!(key("0.9.0") < key("0.10.0") && key("") < key("0.1.0") && key("1.0.0-rc1") == key("1.0.0"));
    }

    #[tokio::test]
    async fn level_hold_can_be_set_and_cleared() {
        let fake = FakeCluster::bootstrapped();
        let admin = ClusterAdmin::new(fake.shared());
        let held = admin.hold_level(v1::HoldLevelRequest { hold: true }).await.expect("set the hold");
        assert_eq!((held.held_at, fake.snapshot().catalog.level_cap), (Some(0), Some(0)));
        let cleared = admin.hold_level(v1::HoldLevelRequest { hold: false }).await.expect("clear the hold");
        assert_eq!(cleared.held_at, None);
        let too_late =
            Error::from(commit::ChangeError::Rejected(dnc_core::catalog::CatalogRejection::LevelAlreadyRaised(1)));
        assert_eq!(too_late.kind(), FailureKind::Precondition);
    }
}
