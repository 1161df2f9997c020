//! An upgrade: what each process runs, and what is left to do, in the order in which it is to be done.
//!
//! The feature level is raised by the voter that leads the others (`dnc_meta`); operators only hold it back.

use std::time::Duration;

use dnc_cluster::{NodeReplicas, decide};
use dnc_core::catalog::{Catalog, Change, Duty};
use dnc_core::release::next_level;
use dnc_proto::internal::{self as wire, VotersResponse};
use dnc_proto::v1;
use dnc_read::answer::at;
use tracing::info;

use super::{Error, Operators};

// === impl Operators ===

impl Operators {
    /// What each process runs, and what is left to do of an upgrade.
    pub async fn upgrade(&self) -> v1::ClusterUpgrade {
        let voters = self.cluster.voters().await;
        told(&self.cluster.known().catalog, &voters)
    }

    /// Keeps the feature level where it is, or lets it rise.
    pub async fn hold_level(&self, request: v1::HoldLevelRequest) -> Result<v1::ClusterUpgrade, Error> {
        let at = request.hold.then(|| self.cluster.known().catalog.level);
        decide::propose(&self.cluster, &Change::HoldLevel { at }, decide::deadline()).await?;
        info!(?at, "feature level hold changed");
        Ok(self.upgrade().await)
    }
}

/// What each process of the cluster runs: voters, nodes, routers, in the order in which they are upgraded. A node that is lost is none
/// of it any more, and a voter that does not take part yet none either. When its certificate ends a node says by itself.
pub fn members(
    catalog: &Catalog,
    voters: &Result<VotersResponse, String>,
    nodes: &[NodeReplicas],
) -> Vec<v1::ClusterMember> {
    let member = |role: &str, id, address: &str, runs: wire::Release, certificate_ends_ms: u64| {
        let (role, address, wire::Release { version, level }) = (role.into(), address.into(), runs);
        let certificate_ends_at = at(certificate_ends_ms);
        v1::ClusterMember { role, id, address, version, level, certificate_ends_at, round_trip_ms: None }
    };
    let timed = |member, took: Option<Duration>| v1::ClusterMember {
        round_trip_ms: took.map(|took| took.as_micros() as f64 / 1e3),
        ..member
    };
    let nodes = catalog.nodes.values().filter(|node| catalog.duty(node.id) != Duty::Lost).map(|node| {
        let runs = wire::Release { version: node.runs.version.clone(), level: node.runs.level };
        let asked = nodes.iter().find(|asked| asked.node == node.id);
        let ends_ms = asked.and_then(|asked| asked.result.as_ref().ok()).map_or(0, |said| said.certificate_ends_ms);
        let member = member("node", Some(node.id), &node.addresses.service, runs, ends_ms);
        timed(member, asked.and_then(|asked| asked.round_trip))
    });
    let told = voters.as_ref().ok();
    let voters = told.iter().flat_map(|told| told.members());
    let routers = told.iter().flat_map(|told| &told.routers);
    let voters = voters.map(|voter| {
        let runs = voter.runs.clone().unwrap_or_default();
        let took = (voter.round_trip_us > 0).then(|| Duration::from_micros(voter.round_trip_us));
        timed(member("voter", Some(voter.voter), &voter.address, runs, voter.certificate_ends_ms), took)
    });
    let routers = routers.map(|router| {
        member("router", None, &router.address, router.runs.clone().unwrap_or_default(), router.certificate_ends_ms)
    });
    voters.chain(nodes).chain(routers).collect()
}

fn told(catalog: &Catalog, voters: &Result<VotersResponse, String>) -> v1::ClusterUpgrade {
    let members = members(catalog, voters, &[]);
    let mut left: Vec<String> = Vec::new();
    if let Err(why) = voters {
        left.push(format!("bring the meta voters back: none is reachable ({why})"));
    }
    let newest = members.iter().max_by_key(|member| age(member));
    if let Some(newest) = newest {
        left.extend(members.iter().filter(|member| age(member) < age(newest)).map(|member| to_do(member, newest)));
    }
    let (level, held) = (catalog.level, catalog.level_held_at);
    // As if nobody held it back.
    let next = next_level(level, None, members.iter().map(|member| member.level));
    if let Some(next) = next.filter(|_| left.is_empty()) {
        left.push(match held {
            Some(held) => format!(
                "when you no longer need to roll back, finalize the upgrade so that the feature level can rise \
                 from {held}: dnc cluster upgrade --finalize"
            ),
            None => format!("wait a few seconds: the feature level rises to {next} automatically"),
        });
    }
    v1::ClusterUpgrade { level, held_at: held, members, left, revision: catalog.revision }
}

/// Newer releases are greater.
fn age(member: &v1::ClusterMember) -> (u32, Vec<u64>) {
    (member.level, member.version.split(['.', '-', '+']).map_while(|part| part.parse().ok()).collect())
}

/// What is to be done with a member that runs an older release than another one, or does not say what it runs.
fn to_do(member: &v1::ClusterMember, newest: &v1::ClusterMember) -> String {
    let v1::ClusterMember { role, id, address, version, .. } = member;
    let id = id.map_or_else(String::new, |id| format!(" {id}"));
    let wanted = &newest.version;
    match role.as_str() {
        "voter" if version.is_empty() => {
            format!("start meta voter{id} ({address}) with release {wanted}: it is unreachable or runs release 0.1")
        }
        "voter" => format!("upgrade meta voter{id} ({address}) from {version} to {wanted}"),
        "node" if address.is_empty() => {
            format!("replace node{id}, because another node has taken its address: dnc cluster replace{id}")
        }
        role => {
            let version = if version.is_empty() { "0.1" } else { version };
            format!("upgrade {role}{id} ({address}) from {version} to {wanted}")
        }
    }
}

#[cfg(test)]
mod tests {
    use dnc_cluster::testing::Fake;
    use dnc_core::failure::{Failure, Kind};
    use dnc_core::release::Release;
    use dnc_proto::internal::{Router, VoterSeen};

    use super::super::fixture::{change, four};
    use super::*;

    /// Four nodes, and voters and routers with these releases.
    fn cluster(
        nodes: [u32; 4],
        voters: [Option<u32>; 3],
        routers: &[u32],
    ) -> (Catalog, Result<VotersResponse, String>) {
        let mut catalog = four();
        for (node, level) in catalog.nodes.values_mut().zip(nodes) {
            node.runs = Release { version: format!("0.{}.0", level + 1), level };
        }
        let runs = |level: u32| wire::Release { version: format!("0.{}.0", level + 1), level };
        let seen = voters.into_iter().zip(1..).map(|(level, voter)| VoterSeen {
            voter,
            address: format!("m{voter}:1"),
            runs: level.map(runs),
            ..VoterSeen::default()
        });
        let router = |level: &u32| Router { address: "r:1".into(), runs: Some(runs(*level)), ..Router::default() };
        let routers = routers.iter().map(router).collect();
        (catalog, Ok(VotersResponse { voters: seen.collect(), routers, ..VotersResponse::default() }))
    }

    fn left(nodes: [u32; 4], voters: [Option<u32>; 3], routers: &[u32]) -> Vec<String> {
        let (catalog, voters) = cluster(nodes, voters, routers);
        told(&catalog, &voters).left
    }

    #[test]
    fn what_is_left_to_do_begins_with_the_voters_and_ends_with_the_routers() {
        let left = left([1, 0, 1, 1], [Some(1), Some(0), None], &[0]);
        let begins = ["upgrade meta voter 2 (m2:1) from 0.1.0 to 0.2.0", "start meta voter 3", "upgrade node 2 (n2:1)"];
        assert!(left.iter().zip(begins).all(|(step, begins)| step.starts_with(begins)), "{left:?}");
        assert_eq!((left.len(), left[3].as_str()), (4, "upgrade router (r:1) from 0.1.0 to 0.2.0"));
    }

    #[test]
    fn when_all_run_the_same_the_level_rises_unless_it_is_held() {
        assert!(left([1; 4], [Some(1); 3], &[1])[0].starts_with("wait a few seconds: the feature level rises to 1"));
        let (mut catalog, voters) = cluster([1; 4], [Some(1); 3], &[1]);
        change(&mut catalog, Change::HoldLevel { at: Some(0) });
        assert!(told(&catalog, &voters).left[0].contains("--finalize"));
        change(&mut catalog, Change::HoldLevel { at: None });
        change(&mut catalog, Change::RaiseLevel { to: 1 });
        assert!(told(&catalog, &voters).left.is_empty());
    }

    #[test]
    fn a_node_that_is_lost_is_no_member() {
        let (mut catalog, voters) = cluster([1, 1, 1, 0], [Some(1); 3], &[]);
        assert_eq!(members(&catalog, &voters, &[]).len(), 7);
        change(&mut catalog, Change::SetDuty { node: 4, duty: Duty::Lost });
        assert_eq!(members(&catalog, &voters, &[]).len(), 6);
        assert!(told(&catalog, &voters).left[0].starts_with("wait"));
    }

    #[test]
    fn releases_are_ordered_by_their_numbers() {
        let runs = |version: &str| age(&v1::ClusterMember { version: version.into(), ..Default::default() });
        assert!(runs("0.9.0") < runs("0.10.0") && runs("") < runs("0.1.0") && runs("1.0.0-rc1") == runs("1.0.0"));
    }

    #[tokio::test]
    async fn an_operator_holds_the_level_where_it_is_and_lets_it_go() {
        let fake = Fake::founded();
        let operators = Operators::new(fake.shared());
        let held = operators.hold_level(v1::HoldLevelRequest { hold: true }).await.expect("held");
        assert_eq!((held.held_at, fake.known().catalog.level_held_at), (Some(0), Some(0)));
        let free = operators.hold_level(v1::HoldLevelRequest { hold: false }).await.expect("let go");
        assert_eq!(free.held_at, None);
        let late = Error::from(decide::ChangeError::Refused(dnc_core::catalog::Refusal::LevelRaised(1)));
        assert_eq!(late.kind(), Kind::Precondition);
    }
}
