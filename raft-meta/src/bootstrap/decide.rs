//! The decisions of one round: what this voter knows, and what its peers answered.

use std::collections::{BTreeMap, BTreeSet};

use dnc_consensus::{ClusterId, LogPosition, NodeId};

use dnc_meta_client::discovery::most;

use super::member::{named, places};
use super::{Bootstrap, Identity, Joined};

/// What a peer said when it was asked in this round. An older answer counts for nothing: the peer may have lost its folder since.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Answer {
    /// Nothing, or nothing that can be used; why, for the log.
    Silent(String),
    /// Another voter answers at its address.
    AnotherVoter(u64),
    /// It has not bootstrapped.
    Fresh {
        /// Its incarnation.
        incarnation: u128,
        /// The voters that it was started with; empty if its release does not say.
        configured: BTreeSet<u64>,
    },
    /// It has.
    Bootstrapped(Told),
}

/// What a peer says that has bootstrapped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Told {
    /// Its incarnation.
    pub(crate) incarnation: u128,
    /// The voters that it was started with; empty if its release does not say.
    pub(crate) configured: BTreeSet<u64>,
    /// What the voters agreed on.
    pub(crate) bootstrap: Bootstrap,
    /// Who belongs to the group, if it can tell.
    pub(crate) members: Option<Members>,
    /// Why it takes no writes; empty while it does.
    pub(crate) ailment: String,
}

/// Who belongs to the Raft group, with or without a vote, by one committed entry of its log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Members {
    /// The entry.
    pub(crate) at: LogPosition,
    /// Their ids.
    pub(crate) ids: BTreeSet<NodeId>,
}

/// What to do now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// Ask again later; whom we wait for and why.
    Wait(BTreeMap<u64, String>),
    /// This voter has lost its data folder. Ask again later: whether it may begin anew, an operator says.
    Lost,
    /// The others have a cluster, and this voter does not belong to it. Ask again later: whether it is to, an operator says.
    New,
    /// All voters are here and fresh, and started with the same list: this is the cluster.
    Found(Joined),
    /// A peer knows the cluster, and this voter is in it.
    Adopt(Joined),
    /// Do not start.
    Refuse(Refused),
}

/// Why a voter must not start.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refused {
    /// Its place was taken.
    #[error(
        "voter {voter} was replaced: cluster {cluster:032x} will never accept this data directory again; start \
         the voter with the directory that replaced it, or with an empty one"
    )]
    Replaced {
        /// This voter.
        voter: u64,
        /// The cluster.
        cluster: u128,
    },
    /// The group goes on without it.
    #[error(
        "voter {voter} was removed from cluster {cluster:032x}; remove it from the voter lists, or, to add it \
         again, start it with an empty data directory and run: dnc cluster add-voter {voter}"
    )]
    Removed {
        /// This voter.
        voter: u64,
        /// The cluster.
        cluster: u128,
    },
    /// It has the data folder of another cluster.
    #[error(
        "the data directory of voter {voter} belongs to cluster {cluster}, but the other voters belong to cluster \
         {theirs}: configure the addresses of its own cluster's voters, or use an empty directory"
    )]
    OtherCluster {
        /// This voter.
        voter: u64,
        /// Its cluster.
        cluster: ClusterId,
        /// The others' cluster.
        theirs: ClusterId,
    },
    /// Two peers belong to two clusters.
    #[error(
        "voter {one} belongs to cluster {cluster:032x}, but voter {other} belongs to cluster \
         {other_cluster:032x}; list only the voters of one cluster"
    )]
    TwoClusters {
        /// A peer.
        one: u64,
        /// Its cluster.
        cluster: u128,
        /// Another peer.
        other: u64,
        /// Its cluster.
        other_cluster: u128,
    },
}

impl Answer {
    /// Why the peer takes no writes; empty if it does, or says nothing of it.
    pub(crate) fn ailment(&self) -> &str {
        if let Self::Bootstrapped(told) = self { &told.ailment } else { "" }
    }

    /// The voters that the peer was started with, if it answers; empty if its release does not say.
    pub(crate) fn configured(&self) -> Option<&BTreeSet<u64>> {
        match self {
            Self::Fresh { configured, .. } => Some(configured),
            Self::Bootstrapped(told) => Some(&told.configured),
            Self::Silent(_) | Self::AnotherVoter(_) => None,
        }
    }
}

/// Decides one round. `answers` has the configured peers, this voter not among them; `configured` has all.
pub(crate) fn decide(me: Identity, configured: &BTreeSet<u64>, answers: &BTreeMap<u64, Answer>) -> Step {
    let mut told = bootstrapped(answers);
    if let Some((one, first)) = told.next() {
        let bootstrap = &first.bootstrap;
        if let Some((other, second)) = told.find(|(_, told)| told.bootstrap.cluster != bootstrap.cluster) {
            return Step::Refuse(Refused::TwoClusters {
                one,
                cluster: bootstrap.cluster,
                other,
                other_cluster: second.bootstrap.cluster,
            });
        }
        let group = newest(answers, bootstrap.cluster).map_or_else(|| bootstrap.ids(), |members| members.places());
        let waits = if group.contains(&me.voter) { Step::Lost } else { Step::New };
        return admitted(me, bootstrap, answers).map_or(waits, Step::Adopt);
    }
    let mut voters = BTreeMap::from([(me.voter, me.incarnation)]);
    let mut missing = BTreeMap::new();
    for peer in configured.iter().filter(|peer| **peer != me.voter) {
        let why = match answers.get(peer) {
            // Else two clusters could begin, and one voter take part in the founding of both.
            Some(Answer::Fresh { configured: theirs, .. }) if !theirs.is_empty() && theirs != configured => {
                format!("it was started with a different voter list: {}", named(theirs))
            }
            Some(Answer::Fresh { incarnation, .. }) => {
                voters.insert(*peer, *incarnation);
                continue;
            }
            Some(Answer::AnotherVoter(other)) => format!("voter {other} responds at its address"),
            Some(Answer::Silent(why)) => why.clone(),
            Some(Answer::Bootstrapped(_)) | None => "not contacted".to_owned(),
        };
        missing.insert(*peer, why);
    }
    if missing.is_empty() { Step::Found(Joined::founder(Bootstrap::of(voters))) } else { Step::Wait(missing) }
}

/// How this voter belongs to the cluster with its data folder: as a founder, or because the group has taken it in since.
fn admitted(me: Identity, bootstrap: &Bootstrap, answers: &BTreeMap<u64, Answer>) -> Option<Joined> {
    let member = bootstrap.member(me);
    if member == me.voter {
        return Some(Joined::founder(bootstrap.clone()));
    }
    let mut members = bootstrapped(answers).filter_map(|(_, told)| told.members.as_ref());
    let since = members.find(|members| members.ids.contains(&member))?.at;
    Some(Joined { bootstrap: bootstrap.clone(), since })
}

/// Whether the group goes on without this voter's data folder, and so why it must not start. No id is taken in twice: who is missing in
/// an entry that is newer than the one with which it came is gone for good, and any peer's word for it is enough.
pub(crate) fn gone(me: Identity, joined: &Joined, answers: &BTreeMap<u64, Answer>) -> Option<Refused> {
    let (voter, cluster) = (me.voter, joined.bootstrap.cluster);
    let members = newest(answers, cluster).filter(|members| members.at > joined.since)?;
    if members.ids.contains(&joined.bootstrap.member(me)) {
        return None;
    }
    Some(if members.places().contains(&voter) {
        Refused::Replaced { voter, cluster }
    } else {
        Refused::Removed { voter, cluster }
    })
}

/// The newest that peers of a cluster know of its members.
fn newest(answers: &BTreeMap<u64, Answer>, cluster: u128) -> Option<&Members> {
    let told = bootstrapped(answers).filter(|(_, told)| told.bootstrap.cluster == cluster);
    told.filter_map(|(_, told)| told.members.as_ref()).max_by_key(|members| members.at)
}

/// The cluster that most voters belong to, if it is not this one's.
pub(crate) fn others_cluster(joined: &Joined, answers: &BTreeMap<u64, Answer>) -> Option<ClusterId> {
    let named = bootstrapped(answers).map(|(_, told)| told.bootstrap.cluster_id());
    most(named, answers.len() + 1).filter(|theirs| *theirs != joined.bootstrap.cluster_id())
}

fn bootstrapped(answers: &BTreeMap<u64, Answer>) -> impl Iterator<Item = (u64, &Told)> {
    answers.iter().filter_map(|(peer, answer)| match answer {
        Answer::Bootstrapped(told) => Some((*peer, told)),
        _ => None,
    })
}

// === impl Told ===

#[cfg(test)]
impl Told {
    /// Of a voter that says no more.
    pub(crate) fn new(incarnation: u128, bootstrap: Bootstrap) -> Self {
        Self { incarnation, configured: bootstrap.ids(), bootstrap, members: None, ailment: String::new() }
    }
}

// === impl Members ===

impl Members {
    /// The voters that they are.
    fn places(&self) -> BTreeSet<u64> {
        places(self.ids.iter().copied())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ME: Identity = Identity { voter: 1, incarnation: 11 };

    fn three() -> BTreeSet<u64> {
        BTreeSet::from([1, 2, 3])
    }

    fn agreed() -> Bootstrap {
        Bootstrap::of(BTreeMap::from([(1, 11), (2, 22), (3, 33)]))
    }

    fn told(bootstrap: Bootstrap, members: Option<Members>) -> Told {
        Told { members, ..Told::new(22, bootstrap) }
    }

    /// A peer that has not bootstrapped.
    fn fresh(incarnation: u128) -> Answer {
        Answer::Fresh { incarnation, configured: three() }
    }

    /// A peer that has bootstrapped, and knows of no group yet.
    fn knows(bootstrap: Bootstrap) -> Answer {
        Answer::Bootstrapped(told(bootstrap, None))
    }

    /// A peer that knows of these members since this entry.
    fn counts(index: u64, ids: &[NodeId]) -> Answer {
        let members = Members { at: LogPosition { term: 1, index }, ids: ids.iter().copied().collect() };
        Answer::Bootstrapped(told(agreed(), Some(members)))
    }

    fn silent() -> Answer {
        Answer::Silent("connection refused".into())
    }

    fn answers<const N: usize>(answers: [(u64, Answer); N]) -> BTreeMap<u64, Answer> {
        BTreeMap::from(answers)
    }

    #[test]
    fn nobody_bootstraps_before_all_have_answered() {
        let step = decide(ME, &three(), &answers([(2, fresh(22)), (3, silent())]));
        let Step::Wait(missing) = step else { panic!("{step:?}") };
        assert_eq!(missing.into_keys().collect::<Vec<_>>(), [3]);
        let step = decide(ME, &three(), &answers([]));
        assert!(matches!(step, Step::Wait(missing) if missing.len() == 2));
    }

    #[test]
    fn a_wrong_voter_at_an_address_is_waited_for() {
        let round = answers([(2, fresh(22)), (3, Answer::AnotherVoter(2))]);
        assert!(matches!(decide(ME, &three(), &round), Step::Wait(_)));
    }

    #[test]
    fn all_voters_come_to_the_same_cluster_by_themselves() {
        let from_1 = decide(ME, &three(), &answers([(2, fresh(22)), (3, fresh(33))]));
        let from_3 =
            decide(Identity { voter: 3, incarnation: 33 }, &three(), &answers([(1, fresh(11)), (2, fresh(22))]));
        assert_eq!(from_1, Step::Found(Joined::founder(agreed())));
        assert_eq!(from_1, from_3);
        let other = Bootstrap::of(BTreeMap::from([(1, 11), (2, 22), (3, 34)]));
        assert_ne!(other.cluster, agreed().cluster);
    }

    #[test]
    fn a_single_voter_is_a_cluster() {
        let step = decide(ME, &BTreeSet::from([1]), &answers([]));
        assert_eq!(step, Step::Found(Joined::founder(Bootstrap::of(BTreeMap::from([(1, 11)])))));
    }

    #[test]
    fn a_voter_adopts_what_a_peer_knows_even_if_others_are_silent() {
        let round = answers([(2, knows(agreed())), (3, silent())]);
        assert_eq!(decide(ME, &three(), &round), Step::Adopt(Joined::founder(agreed())));
        let round = answers([(2, fresh(22)), (3, knows(agreed()))]);
        assert_eq!(decide(ME, &three(), &round), Step::Adopt(Joined::founder(agreed())));
    }

    #[test]
    fn a_voter_whose_folder_was_lost_waits_until_the_group_has_taken_it_in() {
        let me = Identity { voter: 1, incarnation: 99 };
        let member = agreed().member(me);
        for told in [knows(agreed()), counts(0, &[1, 2, 3]), counts(7, &[2, 3, member + 1_000])] {
            assert_eq!(decide(me, &three(), &answers([(2, told), (3, fresh(33))])), Step::Lost);
        }
        // One that lags does not know of it yet.
        let round = answers([(2, counts(0, &[1, 2, 3])), (3, counts(7, &[1, 2, 3, member]))]);
        let since = LogPosition { term: 1, index: 7 };
        assert_eq!(decide(me, &three(), &round), Step::Adopt(Joined { bootstrap: agreed(), since }));
    }

    #[test]
    fn who_is_missing_in_a_newer_membership_was_replaced_or_removed_and_nobody_else_was() {
        let founder = Joined::founder(agreed());
        let later = Identity { voter: 1, incarnation: 99 };
        let member = agreed().member(later);
        let joined = Joined { bootstrap: agreed(), since: LogPosition { term: 1, index: 7 } };
        let lags = counts(5, &[1, 2, 3]);
        let during = counts(8, &[1, 2, 3, member]);
        let after = counts(9, &[2, 3, member]);
        let again = counts(20, &[2, 3, member + 1_000]);
        let (voter, cluster) = (1, agreed().cluster);
        let (replaced, removed) =
            (Some(Refused::Replaced { voter, cluster }), Some(Refused::Removed { voter, cluster }));
        let rounds = [
            (silent(), None, None),
            (lags, None, None),
            (during, None, None),
            (after, replaced.clone(), None),
            (again, replaced.clone(), replaced),
            (counts(21, &[2, 3]), removed.clone(), removed),
        ];
        for (told, of_founder, of_later) in rounds {
            let round = answers([(2, silent()), (3, told)]);
            assert_eq!(gone(ME, &founder, &round), of_founder, "{round:?}");
            assert_eq!(gone(later, &joined, &round), of_later, "{round:?}");
        }
        // What another cluster says is not about this one.
        let other = Bootstrap::of(BTreeMap::from([(1, 11), (2, 22), (3, 34)]));
        let members = Some(Members { at: LogPosition { term: 9, index: 9 }, ids: BTreeSet::new() });
        let told = Answer::Bootstrapped(told(other, members));
        assert_eq!(gone(ME, &founder, &answers([(2, told)])), None);
    }

    #[test]
    fn a_voter_with_the_folder_of_another_cluster_knows_it_by_the_word_of_most() {
        let joined = Joined::founder(agreed());
        let other = Bootstrap::of(BTreeMap::from([(1, 12), (2, 22), (3, 33)]));
        let theirs = |round| others_cluster(&joined, &answers(round));
        assert_eq!(theirs([(2, knows(other.clone())), (3, knows(other.clone()))]), Some(other.cluster_id()));
        assert_eq!(theirs([(2, knows(other.clone())), (3, silent())]), None, "it may be the other one's folder");
        assert_eq!(theirs([(2, knows(other)), (3, knows(agreed()))]), None);
        assert_eq!(theirs([(2, knows(agreed())), (3, knows(agreed()))]), None);
    }

    #[test]
    fn a_cluster_begins_only_if_all_were_started_with_the_same_voters() {
        let with =
            |configured: &[u64]| Answer::Fresh { incarnation: 33, configured: configured.iter().copied().collect() };
        let step = |third| decide(ME, &three(), &answers([(2, fresh(22)), (3, third)]));
        for (other, named) in [(with(&[3]), "voter 3"), (with(&[1, 2, 3, 4]), "voters 1, 2, 3, 4")] {
            match step(other) {
                Step::Wait(missing) => assert!(missing[&3].ends_with(named), "{missing:?}"),
                begun => panic!("{begun:?}"),
            }
        }
        // Releases before this one do not say.
        for same in [with(&[1, 2, 3]), with(&[])] {
            assert_eq!(step(same), Step::Found(Joined::founder(agreed())));
        }
    }

    #[test]
    fn who_founded_nothing_waits_to_be_added_and_is_one_of_them_then() {
        let me = Identity { voter: 4, incarnation: 44 };
        let member = agreed().member(me);
        let configured = BTreeSet::from([1, 2, 3, 4]);
        let step = |told| decide(me, &configured, &answers([(1, silent()), (2, told), (3, fresh(33))]));
        assert_eq!(step(knows(agreed())), Step::New);
        assert_eq!(step(counts(7, &[1, 2, 3])), Step::New);
        assert_eq!(step(counts(8, &[1, 2, 3, 9_004])), Step::Lost, "another folder of it belongs to them");
        let since = LogPosition { term: 1, index: 9 };
        assert_eq!(step(counts(9, &[1, 2, 3, member])), Step::Adopt(Joined { bootstrap: agreed(), since }));
        // A founder that was removed is as new as any other.
        let again = Identity { voter: 1, incarnation: 99 };
        let round = answers([(2, counts(7, &[1, 2, 3])), (3, counts(9, &[2, 3]))]);
        assert_eq!(decide(again, &configured, &round), Step::New);
    }

    #[test]
    fn peers_of_two_clusters_are_refused() {
        let other = Bootstrap::of(BTreeMap::from([(1, 11), (2, 22), (3, 34)]));
        let round = answers([(2, knows(agreed())), (3, knows(other))]);
        let step = decide(ME, &three(), &round);
        assert!(matches!(step, Step::Refuse(Refused::TwoClusters { one: 2, other: 3, .. })));
    }
}
