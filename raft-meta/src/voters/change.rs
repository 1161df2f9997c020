//! What an operator may have done with a voter: have it taken in, taken in again with another data folder, or let go.
//!
//! All that could not work is refused before anything changes. Each of them, done twice, changes nothing the second time.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use dnc_consensus::{Group, GroupError, Membership, MembershipChange, NodeId};
use dnc_core::catalog::Refusal;
use dnc_meta_client::VoterChange;
use tokio::time::{Instant, sleep};
use tracing::info;

use super::standing::{Standing, standing};
use super::{GroupView, SILENCE, TICK, answers};

use crate::bootstrap::member::{VOTER_IDS, named, places, voter_of};
use crate::bootstrap::{Answer, Bootstrap};
use crate::options::MAX_VOTERS;

/// Time for another voter to take the leadership over.
const HAND_OVER: Duration = Duration::from_secs(1);

/// Why a voter is not changed.
#[derive(Debug)]
pub(crate) enum NotChanged {
    /// It must not be.
    Refused(Refusal),
    /// The group did not decide it.
    Undecided(GroupError),
}

/// The voter that is to be changed, and what the leader goes by. It must have led a majority just now.
pub(crate) struct ChangeRequest<'a> {
    pub(crate) voter: u64,
    /// What all configured voters answered, this one included.
    pub(crate) answers: &'a BTreeMap<u64, Answer>,
    pub(crate) bootstrap: &'a Bootstrap,
    pub(crate) group: &'a Group,
    pub(crate) limit: Duration,
}

// === impl ChangeRequest ===

impl ChangeRequest<'_> {
    pub(crate) async fn change(&self, change: VoterChange) -> Result<(), NotChanged> {
        if !(1..VOTER_IDS).contains(&self.voter) {
            return Err(NotChanged::Refused(Refusal::UnknownVoter(self.voter)));
        }
        match change {
            VoterChange::Add => self.add().await,
            VoterChange::Replace => self.replace().await,
            VoterChange::Remove => self.remove().await,
        }
    }

    /// Has a voter taken in that does not belong to the group, at first without a vote.
    async fn add(&self) -> Result<(), NotChanged> {
        let look = self.settled().await?;
        match newcomer(self.voter, self.answers, self.bootstrap, &look.members) {
            Ok(None) => Ok(()),
            Ok(Some(member)) => {
                info!(voter = self.voter, member, "adding a voter");
                self.decided(MembershipChange::AddLearner(member), &look).await
            }
            Err(why) => Err(NotChanged::Refused(Refusal::VoterNotAdded(self.voter, why))),
        }
    }

    /// Has a voter that has lost its data folder taken in with its new one, without a vote.
    async fn replace(&self) -> Result<(), NotChanged> {
        let voter = self.voter;
        let refused = |why: &str| Err(NotChanged::Refused(Refusal::VoterStays(voter, why.to_owned())));
        let look = self.settled().await?;
        let Some(answer) = self.answers.get(&voter) else {
            return Err(NotChanged::Refused(Refusal::UnknownVoter(voter)));
        };
        let newcomer = match standing(voter, answer, self.bootstrap, &look.members) {
            Standing::Lost(newcomer) => newcomer,
            Standing::Learns => return Ok(()),
            Standing::Votes => return refused("it is voting with its current data directory"),
            Standing::Silent(why) => {
                return refused(&format!("it is unreachable ({why}); start it with an empty data directory first"));
            }
            Standing::New(_) | Standing::Outside(_) => {
                return refused(&format!("it is not a member of the group; add it: dnc cluster add-voter {voter}"));
            }
        };
        // The process with the folder that it had may have ended a moment ago, or begun a moment ago.
        sleep(SILENCE).await;
        if look.members.voters().into_iter().any(|member| voter_of(member) == voter && answers(self.group, member)) {
            return refused("two processes are running as this voter; stop the one with the wrong data directory");
        }
        info!(voter, member = newcomer, "readmitting a voter that lost its data directory");
        self.decided(MembershipChange::AddLearner(newcomer), &look).await
    }

    /// Has the group go on without a voter. One that leads gives its leadership away first, and its successor does the rest.
    async fn remove(&self) -> Result<(), NotChanged> {
        let ailing = self.answers.iter().filter(|(_, answer)| !answer.ailment().is_empty()).map(|(voter, _)| *voter);
        let ailing: BTreeSet<u64> = ailing.collect();
        let began = Instant::now();
        let (look, leaving) = loop {
            let mut look = self.settled().await?;
            // Whoever has fallen silent a moment ago must not count: the group could be left without a majority, and not undo this.
            let is_heard = |member: NodeId| self.group.heard(member).is_some_and(|ago| ago < began.elapsed());
            look.answering.retain(|member| self.group.leader() == Some(*member) || is_heard(*member));
            match leaving(self.voter, &look, &ailing) {
                Ok(leaving) => break (look, leaving),
                Err(why) if began.elapsed() >= SILENCE => {
                    return Err(NotChanged::Refused(Refusal::VoterNotRemoved(self.voter, why)));
                }
                // A new leader has not heard yet from everybody who lives.
                Err(_) => sleep(TICK / 5).await,
            }
        };
        let Some(change) = leaving else { return Ok(()) };
        if let (MembershipChange::SetVoters(after), Some(me)) = (&change, self.group.leader())
            && voter_of(me) == self.voter
        {
            let near = after.iter().filter(|member| look.answering.contains(member));
            if let Some(heir) = near.max_by_key(|member| look.matched.get(member)) {
                let taken_over = self.group.transfer_leader(*heir, HAND_OVER).await.is_ok();
                info!(
                    voter = self.voter,
                    taken_over, "attempted to transfer leadership away from a voter that is being removed"
                );
            }
            return Err(NotChanged::Undecided(GroupError::NotLeader { leader: self.group.leader() }));
        }
        info!(voter = self.voter, ?change, "removing a voter");
        self.decided(change.clone(), &look).await?;
        match change {
            // Whoever was to take its place is gone; now itself.
            MembershipChange::RemoveLearner(_) => Box::pin(self.remove()).await,
            _ => Ok(()),
        }
    }

    /// The group, once no other change of its members is under way.
    async fn settled(&self) -> Result<GroupView, NotChanged> {
        let began = Instant::now();
        loop {
            let look = GroupView::at(self.group);
            if look.uniform().is_some() {
                return Ok(look);
            }
            if began.elapsed() >= SILENCE {
                return Err(NotChanged::Undecided(GroupError::TimedOut));
            }
            sleep(TICK / 5).await;
        }
    }

    async fn decided(&self, change: MembershipChange, look: &GroupView) -> Result<(), NotChanged> {
        let decided = self.group.change_membership(change, look.at, self.limit).await;
        decided.map(|_| ()).map_err(NotChanged::Undecided)
    }
}

/// The member that a voter will be once it is added; none if it belongs to the group already.
fn newcomer(
    voter: u64,
    answers: &BTreeMap<u64, Answer>,
    bootstrap: &Bootstrap,
    members: &Membership,
) -> Result<Option<NodeId>, String> {
    let unasked = Answer::Silent("not contacted".into());
    let answer = answers.get(&voter).unwrap_or(&unasked);
    let stands = standing(voter, answer, bootstrap, members);
    if matches!(stands, Standing::Votes | Standing::Learns) {
        return Ok(None);
    }
    let group = places(members.voters());
    // Whoever is silent now may have any list; `dnc cluster status` says so when it is back.
    let lists = || group.iter().filter_map(|place| Some((*place, answers.get(place)?.configured()?)));
    let older: BTreeSet<u64> = lists().filter(|(_, list)| list.is_empty()).map(|(place, _)| place).collect();
    if !older.is_empty() {
        return Err(format!(
            "it may be unknown to {}, whose release does not report its voter list; upgrade all voters first",
            named(&older)
        ));
    }
    let deaf: BTreeSet<u64> = lists().filter(|(_, list)| !list.contains(&voter)).map(|(place, _)| place).collect();
    if !deaf.is_empty() {
        return Err(format!(
            "it is unknown to {}; restart the voters one at a time with a --voters list that includes it",
            named(&deaf)
        ));
    }
    let member = match stands {
        Standing::New(member) => member,
        Standing::Lost(_) => {
            return Err(format!(
                "it is already a member and has lost its data directory; replace it: dnc cluster replace-voter {voter}"
            ));
        }
        Standing::Silent(_) => return Err("it is already a member but is unreachable; start it".into()),
        Standing::Outside(why) => {
            return Err(format!("it is not ready to be added ({why}); start it with an empty data directory first"));
        }
        Standing::Votes | Standing::Learns => return Ok(None),
    };
    let unknown: BTreeSet<u64> =
        answer.configured().map(|list| group.difference(list).copied().collect()).unwrap_or_default();
    if !unknown.is_empty() {
        return Err(format!(
            "it was started without {}; restart it with a --voters list that includes all voters",
            named(&unknown)
        ));
    }
    if group.len() >= MAX_VOTERS {
        return Err(format!(
            "there are {} voters, which is the maximum; remove one first: dnc cluster remove-voter",
            group.len()
        ));
    }
    Ok(Some(member))
}

/// The next change by which a voter leaves the group; none if it does not belong to it. `ailing` voters take no writes.
pub(super) fn leaving(
    voter: u64,
    look: &GroupView,
    ailing: &BTreeSet<u64>,
) -> Result<Option<MembershipChange>, String> {
    if let Some(learner) = look.members.learners.iter().find(|member| voter_of(**member) == voter) {
        // First, or it would be taken for one that is added.
        return Ok(Some(MembershipChange::RemoveLearner(*learner)));
    }
    let Some(all) = look.uniform() else { return Err("another membership change is in progress".into()) };
    let left: BTreeSet<NodeId> = all.iter().copied().filter(|member| voter_of(*member) != voter).collect();
    if left.len() == all.len() {
        return Ok(None);
    }
    if left.is_empty() {
        return Err("it is the only voter; add another one first".into());
    }
    let well = left.iter().filter(|member| look.answering.contains(member) && !ailing.contains(&voter_of(**member)));
    let well = well.count();
    if well <= left.len() / 2 {
        return Err(format!(
            "only {well} of the {} remaining voters are reachable and writable, which is not a quorum; bring the \
             others back first",
            left.len()
        ));
    }
    Ok(Some(MembershipChange::SetVoters(left)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bootstrap::Told;
    use crate::voters::testing::{agreed, look, members};

    /// Voters 1 to 3 take part, and know of 4; voter 4 is started with this.
    fn answers(fourth: Answer) -> BTreeMap<u64, Answer> {
        let takes_part = |(voter, incarnation): (&u64, &u128)| (*voter, told(*incarnation, &[1, 2, 3, 4]));
        agreed().voters.iter().map(takes_part).chain([(4, fourth)]).collect()
    }

    fn told(incarnation: u128, configured: &[u64]) -> Answer {
        let configured = configured.iter().copied().collect();
        Answer::Bootstrapped(Told { configured, ..Told::new(incarnation, agreed()) })
    }

    fn fresh(configured: &[u64]) -> Answer {
        Answer::Fresh { incarnation: 7, configured: configured.iter().copied().collect() }
    }

    #[test]
    fn a_voter_is_added_once_all_know_of_it_and_it_of_them() {
        let group = members(&[&[1, 2, 3]], &[]);
        let added = |answers: &BTreeMap<u64, Answer>, group: &Membership| newcomer(4, answers, &agreed(), group);
        let well = answers(fresh(&[1, 2, 3, 4]));
        assert_eq!(added(&well, &group), Ok(Some(8_004)));
        for done in [members(&[&[1, 2, 3]], &[8_004]), members(&[&[1, 2, 3, 8_004]], &[])] {
            assert_eq!(added(&well, &done), Ok(None), "{done:?}");
        }
        let mut one_away = well.clone();
        one_away.insert(3, Answer::Silent("refused".into()));
        assert_eq!(added(&one_away, &group), Ok(Some(8_004)), "it may take the place of one that is lost");

        let refused = |change: (u64, Answer), group: &Membership| {
            let mut answers = well.clone();
            answers.insert(change.0, change.1);
            added(&answers, group).expect_err("refused")
        };
        assert!(refused((2, told(22, &[1, 2, 3])), &group).starts_with("it is unknown to voter 2; restart"));
        assert!(
            refused((2, told(22, &[])), &group)
                .contains("voter 2, whose release does not report its voter list; upgrade")
        );
        assert!(refused((4, fresh(&[2, 4])), &group).starts_with("it was started without voters 1, 3"));
        assert!(refused((4, Answer::Silent("refused".into())), &group).contains("(refused); start it with an empty"));
        assert!(
            refused((4, told(7, &[1, 2, 3, 4])), &group).contains("no longer a member of the group); start it with")
        );
        let lost = members(&[&[1, 2, 3, 9_004]], &[]);
        assert!(refused((4, fresh(&[1, 2, 3, 4])), &lost).ends_with("dnc cluster replace-voter 4"));
        let seven = members(&[&[1, 2, 3, 5, 6, 7, 8]], &[]);
        assert!(refused((4, fresh(&[1, 2, 3, 4, 5, 6, 7, 8])), &seven).starts_with("there are 7 voters"));
    }

    #[test]
    fn a_voter_leaves_only_if_those_that_are_left_can_decide() {
        let leaves = |configs: &[NodeId], answering: &[NodeId], ailing: &[u64]| {
            leaving(1, &look(&[configs], &[], answering), &ailing.iter().copied().collect())
        };
        assert_eq!(leaves(&[1, 2, 3], &[2, 3], &[]), Ok(Some(MembershipChange::SetVoters([2, 3].into()))));
        assert_eq!(leaves(&[1, 2], &[1, 2], &[]), Ok(Some(MembershipChange::SetVoters([2].into()))));
        assert_eq!(leaves(&[2, 3, 5_004], &[2, 3], &[]), Ok(None), "it is gone already");
        assert!(leaves(&[1], &[1], &[]).expect_err("refused").starts_with("it is the only voter"));
        for (answering, ailing) in [([1, 2].as_slice(), [].as_slice()), (&[1, 2, 3], &[3])] {
            let why = leaves(&[1, 2, 3], answering, ailing).expect_err("refused");
            assert!(why.starts_with("only 1 of the 2 remaining voters"), "{why}");
        }
        let being_replaced = look(&[&[1, 2, 3]], &[5_001], &[2, 3, 5_001]);
        assert_eq!(leaving(1, &being_replaced, &BTreeSet::new()), Ok(Some(MembershipChange::RemoveLearner(5_001))));
        let changing = look(&[&[1, 2, 3], &[1, 2]], &[], &[1, 2, 3]);
        assert!(leaving(1, &changing, &BTreeSet::new()).is_err());
    }
}
