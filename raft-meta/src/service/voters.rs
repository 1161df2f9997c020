//! What voters say of each other: to operators, and to whoever asks whether it is one.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use dnc_consensus::{Group, GroupError, Membership, NodeId, WriteError};
use dnc_core::catalog::{Change, Decision};
use dnc_core::codec;
use dnc_core::release::Release;
use dnc_meta_client::{VoterChange, release_message};
use dnc_proto::internal::{LogPosition, ProposeResponse, VoterSeen, VoterState, VotersResponse};
use tonic::{Response, Status};

use super::{MAX_WAIT, Service};
use crate::bootstrap::member::{places, voter_of};
use crate::bootstrap::{Answer, Bootstrap, Told, ask};
use crate::routers;
use crate::voters::change::{ChangeRequest, NotChanged};
use crate::voters::standing::{Standing, standing};

// === impl Service ===

impl Service {
    /// How all voters stand.
    pub(crate) async fn seen(&self) -> Result<VotersResponse, Status> {
        let (group, _) = self.group()?;
        let heard = self.inner.others.hello().await;
        let told = heard.iter().filter_map(|(voter, heard)| Some((*voter, heard.as_ref().ok()?)));
        let mut facts: BTreeMap<u64, _> = told
            .map(|(voter, told)| (voter, (told.runs.clone(), told.now_ms, told.certificate_ends_ms, told.zone.clone())))
            .collect();
        let ours = (
            Some(release_message(&Release::ours())),
            super::now_ms(),
            self.inner.tls.ends_ms(),
            self.inner.zone.clone(),
        );
        facts.insert(self.inner.me.voter, ours);
        let follow = heard.values().flatten().flat_map(|heard| heard.routers.clone()).chain(self.inner.routers.told());
        let routers = routers::merge(follow);
        let mut answers: BTreeMap<u64, _> =
            heard.into_iter().map(|(voter, heard)| (voter, ask::read(voter, heard))).collect();
        answers.insert(self.inner.me.voter, self.answer()?);
        let members = self.voting(group)?;
        let seen = |voter: u64| {
            let unasked = Answer::Silent(
                "it is missing from the voter list of the reporting voter, which therefore cannot reach it".into(),
            );
            let answer = answers.get(&voter).unwrap_or(&unasked);
            let (state, why) = match standing(voter, answer, self.bootstrap()?, &members) {
                Standing::Silent(why) => (VoterState::Silent, why),
                Standing::Votes => (VoterState::Votes, answer.ailment().to_owned()),
                Standing::Learns => (VoterState::Learns, String::new()),
                Standing::Lost(_) => (VoterState::Lost, String::new()),
                Standing::New(_) => (VoterState::New, String::new()),
                Standing::Outside(why) => (VoterState::Outside, why),
            };
            let (runs, now_ms, certificate_ends_ms, zone) = facts.get(&voter).cloned().unwrap_or_default();
            Ok(VoterSeen {
                voter,
                address: self.address_of(voter),
                state: state.into(),
                why,
                runs,
                configured: answer.configured().into_iter().flatten().copied().collect(),
                now_ms,
                certificate_ends_ms,
                round_trip_us: 0,
                zone,
            })
        };
        let all: BTreeSet<u64> = self.configured().chain(places(members.voters())).collect();
        Ok(VotersResponse {
            voter: self.inner.me.voter,
            leader: group.leader().map_or(0, voter_of),
            voters: all.into_iter().map(seen).collect::<Result<_, Status>>()?,
            routers,
            votes: u32::try_from(places(members.voters()).len()).unwrap_or(u32::MAX),
        })
    }

    /// Has a voter taken in, taken in again, or let go. Only the leader can.
    pub(super) async fn change_voter(
        &self,
        voter: u64,
        change: VoterChange,
        limit_ms: u32,
    ) -> Result<Response<ProposeResponse>, Status> {
        let limit = Duration::from_millis(limit_ms.into()).min(MAX_WAIT);
        let outcome = self.outcome(self.changed(voter, change, limit).await?)?;
        Ok(Response::new(ProposeResponse { outcome: Some(outcome) }))
    }

    async fn changed(
        &self,
        voter: u64,
        change: VoterChange,
        limit: Duration,
    ) -> Result<Result<Vec<u8>, WriteError>, Status> {
        let (group, _) = self.group()?;
        // Only who has just led a majority may say who belongs to it.
        let led = match group.write(codec::encode(&Change::Read), limit).await {
            Ok((_, led)) => led,
            Err(error) => return Ok(Err(error)),
        };
        let mut answers = self.inner.others.ask().await;
        answers.insert(self.inner.me.voter, self.answer()?);
        let asked = ChangeRequest { voter, answers: &answers, bootstrap: self.bootstrap()?, group, limit };
        Ok(match asked.change(change).await {
            Ok(()) => Ok(led),
            Err(NotChanged::Refused(why)) => Ok(codec::encode(&Decision::Refused(why))),
            Err(NotChanged::Undecided(GroupError::NotLeader { leader })) => Err(WriteError::NotLeader { leader }),
            Err(NotChanged::Undecided(error)) => Err(WriteError::Unknown(error.to_string())),
        })
    }

    /// The voters that this one was started with.
    pub(super) fn configured(&self) -> impl Iterator<Item = u64> {
        self.inner.voters.iter().map(|voter| voter.id)
    }

    /// Who belongs to the group: those who founded it, as long as this voter has not heard of others.
    fn voting(&self, group: &Group) -> Result<Membership, Status> {
        let founders = Membership { configs: vec![self.bootstrap()?.ids()], ..Membership::default() };
        Ok(group.tail().membership.map_or(founders, |members| members.as_ref().clone()))
    }

    fn bootstrap(&self) -> Result<&Bootstrap, Status> {
        self.inner.bootstrap.get().ok_or_else(|| Status::unavailable("this voter does not belong to a cluster yet"))
    }

    /// Who belongs to the group, and the entry that says so, if this voter knows it to be committed.
    pub(crate) fn members(&self) -> Option<(LogPosition, Vec<NodeId>)> {
        let (group, _) = self.inner.group.get()?;
        // In this order: what was committed when the log was looked at is so now.
        let tail = group.tail();
        let committed = group.status().committed;
        let (members, at) = (tail.membership?, tail.membership_at?);
        let ids = &members.voters() | &members.learners;
        let told = (LogPosition { term: at.term, index: at.index }, ids.into_iter().collect());
        (Some(at) <= committed).then_some(told)
    }

    /// What this voter would answer.
    fn answer(&self) -> Result<Answer, Status> {
        Ok(Answer::Bootstrapped(Told {
            incarnation: self.inner.me.incarnation,
            configured: self.configured().collect(),
            bootstrap: self.bootstrap()?.clone(),
            members: None,
            ailment: self.ailment(),
        }))
    }
}
