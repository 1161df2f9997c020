//! Decides from one round of peer responses whether a meta voter bootstraps, joins, waits or must not start. No I/O.
//!
//! An incarnation is the random ID of a voter's data directory. Each directory is a separate Raft member, whose ID
//! modulo 1,000 is the voter ID.

use std::collections::{BTreeMap, BTreeSet};

use dnc_consensus::{ClusterId, LogPosition, NodeId};

use dnc_meta_client::discovery::majority;

use super::member::{format_voters, voter_ids};
use super::{Bootstrap, Identity, JoinRecord};

/// A peer's state in the current round. Older responses must not be used, because the peer may have lost its data
/// directory since.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum PeerState {
    /// There was no usable response. Contains the reason, for the log.
    Unreachable(String),
    /// The voter with this other ID responds at the peer's address.
    WrongVoter(u64),
    /// The peer has not bootstrapped.
    Fresh {
        incarnation: u128,
        /// The peer's configured voter list. Empty if its release does not report it.
        configured: BTreeSet<u64>,
    },
    Bootstrapped(BootstrappedPeer),
}

/// The state reported by a peer that belongs to a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct BootstrappedPeer {
    pub(crate) incarnation: u128,
    /// The peer's configured voter list. Empty if its release does not report it.
    pub(crate) configured: BTreeSet<u64>,
    /// The cluster's ID and initial voters.
    pub(crate) bootstrap: Bootstrap,
    /// The committed membership, if the peer knows it.
    pub(crate) members: Option<CommittedMembers>,
    /// Why the peer cannot write. Empty if it can.
    pub(crate) disk_error: String,
}

/// The Raft group's members, including learners, as of one committed log entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CommittedMembers {
    pub(crate) position: LogPosition,
    pub(crate) ids: BTreeSet<NodeId>,
}

/// The voter's next action.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum BootstrapStep {
    /// Poll again later. Contains the peers to wait for, each with the reason.
    Wait(BTreeMap<u64, String>),
    /// This voter lost its data directory. Keep polling until an operator replaces it.
    AwaitReplace,
    /// The peers have a cluster that this voter is not a member of. Keep polling until an operator adds it.
    AwaitAdd,
    /// All voters are reachable and fresh, and have the same voter list, so bootstrap this cluster.
    Bootstrap(JoinRecord),
    /// Join a peer's cluster, of which this voter is a member.
    Join(JoinRecord),
    /// Do not start.
    Reject(JoinRejection),
}

/// Why a voter must not start.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum JoinRejection {
    /// The voter was replaced with another data directory.
    #[error(
        "voter {voter} was replaced: cluster {cluster:032x} will never accept this data directory again; start \
         the voter with the directory that replaced it, or with an empty one"
    )]
    Replaced { voter: u64, cluster: u128 },
    /// The voter was removed from the group.
    #[error(
        "voter {voter} was removed from cluster {cluster:032x}; remove it from the voter lists, or, to add it \
         again, start it with an empty data directory and run: dnc cluster add-voter {voter}"
    )]
    Removed { voter: u64, cluster: u128 },
    /// The voter's data directory belongs to a different cluster than its peers.
    #[error(
        "the data directory of voter {voter} belongs to cluster {cluster}, but the other voters belong to cluster \
         {theirs}: configure the addresses of its own cluster's voters, or use an empty directory"
    )]
    OtherCluster {
        voter: u64,
        /// The data directory's cluster.
        cluster: ClusterId,
        /// The cluster ID that the other voters report.
        theirs: ClusterId,
    },
    /// The peers belong to different clusters.
    #[error(
        "voter {voter} belongs to cluster {cluster:032x}, but voter {other_voter} belongs to cluster \
         {other_cluster:032x}; list only the voters of one cluster"
    )]
    TwoClusters {
        /// The first peer's ID.
        voter: u64,
        /// The first peer's cluster.
        cluster: u128,
        /// The second peer's ID.
        other_voter: u64,
        /// The second peer's cluster.
        other_cluster: u128,
    },
}

impl PeerState {
    /// Why the peer cannot write. Empty if it reports no problem.
    pub(crate) fn disk_error(&self) -> &str {
        if let Self::Bootstrapped(state) = self { &state.disk_error } else { "" }
    }

    /// The peer's configured voter list: `None` if it did not respond, and empty if its release does not report it.
    pub(crate) fn configured(&self) -> Option<&BTreeSet<u64>> {
        match self {
            Self::Fresh { configured, .. } => Some(configured),
            Self::Bootstrapped(state) => Some(&state.configured),
            Self::Unreachable(_) | Self::WrongVoter(_) => None,
        }
    }
}

/// Decides the next step. `configured` includes this voter, and `peers` does not.
pub(crate) fn decide(me: Identity, configured: &BTreeSet<u64>, peers: &BTreeMap<u64, PeerState>) -> BootstrapStep {
    let mut bootstrapped_peers = bootstrapped(peers);
    if let Some((voter, first)) = bootstrapped_peers.next() {
        let bootstrap = &first.bootstrap;
        if let Some((other_voter, second)) =
            bootstrapped_peers.find(|(_, state)| state.bootstrap.cluster != bootstrap.cluster)
        {
            return BootstrapStep::Reject(JoinRejection::TwoClusters {
                voter,
                cluster: bootstrap.cluster,
                other_voter,
                other_cluster: second.bootstrap.cluster,
            });
        }
        let group = newest_members(peers, bootstrap.cluster)
            .map_or_else(|| bootstrap.voter_ids(), |members| members.voter_ids());
        let wait_step = if group.contains(&me.voter) { BootstrapStep::AwaitReplace } else { BootstrapStep::AwaitAdd };
        return find_admission(me, bootstrap, peers).map_or(wait_step, BootstrapStep::Join);
    }
    let mut voters = BTreeMap::from([(me.voter, me.incarnation)]);
    let mut missing = BTreeMap::new();
    for peer in configured.iter().filter(|peer| **peer != me.voter) {
        let reason = match peers.get(peer) {
            // Otherwise one voter could take part in bootstrapping 2 clusters.
            Some(PeerState::Fresh { configured: theirs, .. }) if !theirs.is_empty() && theirs != configured => {
                format!("it was started with a different voter list: {}", format_voters(theirs))
            }
            Some(PeerState::Fresh { incarnation, .. }) => {
                voters.insert(*peer, *incarnation);
                continue;
            }
            Some(PeerState::WrongVoter(other)) => format!("voter {other} responds at its address"),
            Some(PeerState::Unreachable(reason)) => reason.clone(),
            Some(PeerState::Bootstrapped(_)) | None => "not contacted".to_owned(),
        };
        missing.insert(*peer, reason);
    }
    if missing.is_empty() {
        BootstrapStep::Bootstrap(JoinRecord::initial(Bootstrap::new(voters)))
    } else {
        BootstrapStep::Wait(missing)
    }
}

/// Returns a join record if this voter's data directory is a member, either since the bootstrap or admitted later.
fn find_admission(me: Identity, bootstrap: &Bootstrap, peers: &BTreeMap<u64, PeerState>) -> Option<JoinRecord> {
    let member = bootstrap.member_id(me);
    if member == me.voter {
        return Some(JoinRecord::initial(bootstrap.clone()));
    }
    let mut members = bootstrapped(peers).filter_map(|(_, state)| state.members.as_ref());
    let join_position = members.find(|members| members.ids.contains(&member))?.position;
    Some(JoinRecord { bootstrap: bootstrap.clone(), join_position })
}

/// Returns a rejection if this voter's data directory was replaced or removed. Member IDs are never reused, so absence
/// from a membership newer than the one it joined with is permanent, and one peer's report is enough.
pub(crate) fn detect_eviction(
    me: Identity,
    joined: &JoinRecord,
    peers: &BTreeMap<u64, PeerState>,
) -> Option<JoinRejection> {
    let (voter, cluster) = (me.voter, joined.bootstrap.cluster);
    let members = newest_members(peers, cluster).filter(|members| members.position > joined.join_position)?;
    if members.ids.contains(&joined.bootstrap.member_id(me)) {
        return None;
    }
    Some(if members.voter_ids().contains(&voter) {
        JoinRejection::Replaced { voter, cluster }
    } else {
        JoinRejection::Removed { voter, cluster }
    })
}

/// The newest membership that any peer in `cluster` reports.
fn newest_members(peers: &BTreeMap<u64, PeerState>, cluster: u128) -> Option<&CommittedMembers> {
    let in_cluster = bootstrapped(peers).filter(|(_, state)| state.bootstrap.cluster == cluster);
    in_cluster.filter_map(|(_, state)| state.members.as_ref()).max_by_key(|members| members.position)
}

/// The cluster that a majority of voters belong to, if it differs from this voter's.
pub(crate) fn foreign_majority_cluster(joined: &JoinRecord, peers: &BTreeMap<u64, PeerState>) -> Option<ClusterId> {
    let clusters = bootstrapped(peers).map(|(_, state)| state.bootstrap.cluster_id());
    majority(clusters, peers.len() + 1).filter(|theirs| *theirs != joined.bootstrap.cluster_id())
}

fn bootstrapped(peers: &BTreeMap<u64, PeerState>) -> impl Iterator<Item = (u64, &BootstrappedPeer)> {
    peers.iter().filter_map(|(peer, peer_state)| match peer_state {
        PeerState::Bootstrapped(state) => Some((*peer, state)),
        _ => None,
    })
}

// === impl BootstrappedPeer ===

#[cfg(test)]
impl BootstrappedPeer {
    /// A healthy peer that reports no membership.
    pub(crate) fn new(incarnation: u128, bootstrap: Bootstrap) -> Self {
        Self { incarnation, configured: bootstrap.voter_ids(), bootstrap, members: None, disk_error: String::new() }
    }
}

// === impl CommittedMembers ===

impl CommittedMembers {
    /// The configured voter IDs that these members map to.
    fn voter_ids(&self) -> BTreeSet<u64> {
        voter_ids(self.ids.iter().copied())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ME: Identity = Identity { voter: 1, incarnation: 11 };

    fn three_voters() -> BTreeSet<u64> {
        BTreeSet::from([1, 2, 3])
    }

    fn test_bootstrap() -> Bootstrap {
        Bootstrap::new(BTreeMap::from([(1, 11), (2, 22), (3, 33)]))
    }

    fn peer_info(bootstrap: Bootstrap, members: Option<CommittedMembers>) -> BootstrappedPeer {
        BootstrappedPeer { members, ..BootstrappedPeer::new(22, bootstrap) }
    }

    /// A peer that has not bootstrapped.
    fn fresh(incarnation: u128) -> PeerState {
        PeerState::Fresh { incarnation, configured: three_voters() }
    }

    /// A bootstrapped peer that reports no membership yet.
    fn peer_in(bootstrap: Bootstrap) -> PeerState {
        PeerState::Bootstrapped(peer_info(bootstrap, None))
    }

    /// A peer that reports these members as of log entry `index`.
    fn peer_with_members(index: u64, ids: &[NodeId]) -> PeerState {
        let members = CommittedMembers { position: LogPosition { term: 1, index }, ids: ids.iter().copied().collect() };
        PeerState::Bootstrapped(peer_info(test_bootstrap(), Some(members)))
    }

    fn unreachable_peer() -> PeerState {
        PeerState::Unreachable("connection refused".into())
    }

    fn round_of<const N: usize>(peers: [(u64, PeerState); N]) -> BTreeMap<u64, PeerState> {
        BTreeMap::from(peers)
    }

    #[test]
    fn bootstrap_waits_for_all_voters() {
        let step = decide(ME, &three_voters(), &round_of([(2, fresh(22)), (3, unreachable_peer())]));
        let BootstrapStep::Wait(missing) = step else { panic!("{step:?}") };
        assert_eq!(missing.into_keys().collect::<Vec<_>>(), [3]);
        let step = decide(ME, &three_voters(), &round_of([]));
        assert!(matches!(step, BootstrapStep::Wait(missing) if missing.len() == 2));
    }

    #[test]
    fn wrong_voter_at_address_blocks_bootstrap() {
        let round = round_of([(2, fresh(22)), (3, PeerState::WrongVoter(2))]);
        assert!(matches!(decide(ME, &three_voters(), &round), BootstrapStep::Wait(_)));
    }

    #[test]
    fn all_voters_derive_same_cluster_id() {
        let from_1 = decide(ME, &three_voters(), &round_of([(2, fresh(22)), (3, fresh(33))]));
        let from_3 = decide(
            Identity { voter: 3, incarnation: 33 },
            &three_voters(),
            &round_of([(1, fresh(11)), (2, fresh(22))]),
        );
        assert_eq!(from_1, BootstrapStep::Bootstrap(JoinRecord::initial(test_bootstrap())));
        assert_eq!(from_1, from_3);
        let other = Bootstrap::new(BTreeMap::from([(1, 11), (2, 22), (3, 34)]));
        assert_ne!(other.cluster, test_bootstrap().cluster);
    }

    #[test]
    fn single_voter_bootstraps_alone() {
        let step = decide(ME, &BTreeSet::from([1]), &round_of([]));
        assert_eq!(step, BootstrapStep::Bootstrap(JoinRecord::initial(Bootstrap::new(BTreeMap::from([(1, 11)])))));
    }

    #[test]
    fn one_bootstrapped_peer_is_enough_to_join() {
        let round = round_of([(2, peer_in(test_bootstrap())), (3, unreachable_peer())]);
        assert_eq!(decide(ME, &three_voters(), &round), BootstrapStep::Join(JoinRecord::initial(test_bootstrap())));
        let round = round_of([(2, fresh(22)), (3, peer_in(test_bootstrap()))]);
        assert_eq!(decide(ME, &three_voters(), &round), BootstrapStep::Join(JoinRecord::initial(test_bootstrap())));
    }

    #[test]
    fn voter_with_lost_dir_waits_until_readmitted() {
        let me = Identity { voter: 1, incarnation: 99 };
        let member = test_bootstrap().member_id(me);
        for state in
            [peer_in(test_bootstrap()), peer_with_members(0, &[1, 2, 3]), peer_with_members(7, &[2, 3, member + 1_000])]
        {
            assert_eq!(
                decide(me, &three_voters(), &round_of([(2, state), (3, fresh(33))])),
                BootstrapStep::AwaitReplace
            );
        }
        // Peer 2 lags and has not seen the new member yet.
        let round = round_of([(2, peer_with_members(0, &[1, 2, 3])), (3, peer_with_members(7, &[1, 2, 3, member]))]);
        let join_position = LogPosition { term: 1, index: 7 };
        assert_eq!(
            decide(me, &three_voters(), &round),
            BootstrapStep::Join(JoinRecord { bootstrap: test_bootstrap(), join_position })
        );
    }

    #[test]
    fn only_absence_from_newer_membership_means_eviction() {
        let initial = JoinRecord::initial(test_bootstrap());
        let later = Identity { voter: 1, incarnation: 99 };
        let member = test_bootstrap().member_id(later);
        let joined = JoinRecord { bootstrap: test_bootstrap(), join_position: LogPosition { term: 1, index: 7 } };
        let lagging = peer_with_members(5, &[1, 2, 3]);
        let during = peer_with_members(8, &[1, 2, 3, member]);
        let after = peer_with_members(9, &[2, 3, member]);
        let again = peer_with_members(20, &[2, 3, member + 1_000]);
        let (voter, cluster) = (1, test_bootstrap().cluster);
        let (replaced, removed) =
            (Some(JoinRejection::Replaced { voter, cluster }), Some(JoinRejection::Removed { voter, cluster }));
        let rounds = [
            (unreachable_peer(), None, None),
            (lagging, None, None),
            (during, None, None),
            (after, replaced.clone(), None),
            (again, replaced.clone(), replaced),
            (peer_with_members(21, &[2, 3]), removed.clone(), removed),
        ];
        for (state, expected_initial, expected_later) in rounds {
            let round = round_of([(2, unreachable_peer()), (3, state)]);
            assert_eq!(detect_eviction(ME, &initial, &round), expected_initial, "{round:?}");
            assert_eq!(detect_eviction(later, &joined, &round), expected_later, "{round:?}");
        }
        // Another cluster's membership is ignored.
        let other = Bootstrap::new(BTreeMap::from([(1, 11), (2, 22), (3, 34)]));
        let members = Some(CommittedMembers { position: LogPosition { term: 9, index: 9 }, ids: BTreeSet::new() });
        let state = PeerState::Bootstrapped(peer_info(other, members));
        assert_eq!(detect_eviction(ME, &initial, &round_of([(2, state)])), None);
    }

    #[test]
    fn foreign_data_dir_is_detected_by_majority() {
        let joined = JoinRecord::initial(test_bootstrap());
        let other = Bootstrap::new(BTreeMap::from([(1, 12), (2, 22), (3, 33)]));
        let theirs = |round| foreign_majority_cluster(&joined, &round_of(round));
        assert_eq!(theirs([(2, peer_in(other.clone())), (3, peer_in(other.clone()))]), Some(other.cluster_id()));
        assert_eq!(
            theirs([(2, peer_in(other.clone())), (3, unreachable_peer())]),
            None,
            "the peer may have the wrong directory"
        );
        assert_eq!(theirs([(2, peer_in(other)), (3, peer_in(test_bootstrap()))]), None);
        assert_eq!(theirs([(2, peer_in(test_bootstrap())), (3, peer_in(test_bootstrap()))]), None);
    }

    #[test]
    fn bootstrap_requires_identical_voter_lists() {
        let fresh_with =
            |configured: &[u64]| PeerState::Fresh { incarnation: 33, configured: configured.iter().copied().collect() };
        let step = |third| decide(ME, &three_voters(), &round_of([(2, fresh(22)), (3, third)]));
        for (other, suffix) in [(fresh_with(&[3]), "voter 3"), (fresh_with(&[1, 2, 3, 4]), "voters 1, 2, 3, 4")] {
            match step(other) {
                BootstrapStep::Wait(missing) => assert!(missing[&3].ends_with(suffix), "{missing:?}"),
                unexpected => panic!("{unexpected:?}"),
            }
        }
        // Older releases report an empty list.
        for same in [fresh_with(&[1, 2, 3]), fresh_with(&[])] {
            assert_eq!(step(same), BootstrapStep::Bootstrap(JoinRecord::initial(test_bootstrap())));
        }
    }

    #[test]
    fn new_voter_joins_only_after_being_added() {
        let me = Identity { voter: 4, incarnation: 44 };
        let member = test_bootstrap().member_id(me);
        let configured = BTreeSet::from([1, 2, 3, 4]);
        let step = |state| decide(me, &configured, &round_of([(1, unreachable_peer()), (2, state), (3, fresh(33))]));
        assert_eq!(step(peer_in(test_bootstrap())), BootstrapStep::AwaitAdd);
        assert_eq!(step(peer_with_members(7, &[1, 2, 3])), BootstrapStep::AwaitAdd);
        assert_eq!(
            step(peer_with_members(8, &[1, 2, 3, 9_004])),
            BootstrapStep::AwaitReplace,
            "another directory of this voter is a member"
        );
        let join_position = LogPosition { term: 1, index: 9 };
        assert_eq!(
            step(peer_with_members(9, &[1, 2, 3, member])),
            BootstrapStep::Join(JoinRecord { bootstrap: test_bootstrap(), join_position })
        );
        // An initial voter that was removed is treated like any new voter.
        let again = Identity { voter: 1, incarnation: 99 };
        let round = round_of([(2, peer_with_members(7, &[1, 2, 3])), (3, peer_with_members(9, &[2, 3]))]);
        assert_eq!(decide(again, &configured, &round), BootstrapStep::AwaitAdd);
    }

    #[test]
    fn peers_from_two_clusters_are_rejected() {
        let other = Bootstrap::new(BTreeMap::from([(1, 11), (2, 22), (3, 34)]));
        let round = round_of([(2, peer_in(test_bootstrap())), (3, peer_in(other))]);
        let step = decide(ME, &three_voters(), &round);
        assert!(matches!(step, BootstrapStep::Reject(JoinRejection::TwoClusters { voter: 2, other_voter: 3, .. })));
    }
}
