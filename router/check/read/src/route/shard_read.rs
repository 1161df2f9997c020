//! Answers of one shard's replicas, and what they come to by the read rule. Pure.
//!
//! Live entries are those that the counted answer shows. Blocks of a version never change, so what
//! bulk registries list may come from any answer whose replica has the view's versions.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use dnc_core::codec;
use dnc_core::exemption::Exemption;
use dnc_core::ids::{NodeId, Position, RegistryId, ShardId};
use dnc_core::number::PhoneNumber;
use dnc_core::read_rule::{Settlement, Standing, settle};
use dnc_core::verdict::{Findings, LiveFinding};
use dnc_planted::Bug;
use dnc_proto::internal as wire;

use super::listed::{Held, ListedSlice};

/// The numbers of one shard, and the answers to them so far.
pub struct ShardRead<'a> {
    shard: ShardId,
    /// Of the shard's group: what a replica of another one says does not count.
    generation: u64,
    hosts: Hosts<'a>,
    /// Positions in the request.
    positions: &'a [u32],
    numbers: &'a [PhoneNumber],
    /// What lists hold, from a leader under its lease that had nothing else to say: it suffices, whatever others say.
    plain: Option<ListedSlice>,
    /// Where each replica stands that has answered otherwise, ordered by node; and in the same order what it said.
    standings: Vec<Standing>,
    answers: Vec<Answer>,
    /// What the standings come to.
    settlement: Settlement,
}

/// Who may be asked about a shard.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Hosts<'a> {
    /// Those of the shard map.
    pub placed: &'a [NodeId],
    /// One on which a replica is being made: the group may have it among its voters already.
    pub incoming: Option<NodeId>,
}

/// What was found for the numbers of one shard.
pub struct Found<'a> {
    /// What the lists of the view hold.
    listed: &'a ListedSlice,
    /// Live entries and exemptions of the numbers that have any, by their place in the shard read.
    pub own: BTreeMap<usize, Findings>,
}

/// What one replica said.
struct Answer {
    /// None if the replica does not have the view's versions.
    listed: Option<ListedSlice>,
    live: Vec<(usize, LiveFinding)>,
    exemptions: Vec<(usize, Exemption)>,
}

/// An answer that is none.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadAnswer {
    /// The replica says so itself.
    #[error("the replica returned no result: {0}")]
    None(&'static str),
    /// The message does not say what it must.
    #[error("malformed response: {0}")]
    Malformed(&'static str),
}

// === impl ShardRead ===

impl<'a> ShardRead<'a> {
    /// Nothing asked yet. Each number comes with its position in the request.
    pub fn new(
        shard: ShardId,
        generation: u64,
        hosts: Hosts<'a>,
        numbers: &'a [PhoneNumber],
        positions: &'a [u32],
    ) -> ShardRead<'a> {
        let (standings, answers, settlement) = (Vec::new(), Vec::new(), Settlement::Waiting);
        ShardRead { shard, generation, hosts, positions, numbers, plain: None, standings, answers, settlement }
    }

    /// The shard.
    pub fn shard(&self) -> ShardId {
        self.shard
    }

    /// Who may be asked.
    pub fn hosts(&self) -> Hosts<'a> {
        self.hosts
    }

    /// The numbers from this one on, each with its position in the request.
    pub fn numbers_from(&self, first: usize) -> impl ExactSizeIterator<Item = (PhoneNumber, usize)> + use<'a> {
        let (numbers, positions) = (&self.numbers[first..], &self.positions[first..]);
        numbers.iter().zip(positions).map(|(number, position)| (*number, *position as usize))
    }

    /// How many numbers it has.
    pub fn size(&self) -> usize {
        self.numbers.len()
    }

    /// Adds what it asks to a question.
    pub fn ask(&self, request: &mut wire::NodeCheckRequest) {
        request.ask(self.shard.0, self.generation, self.numbers.iter().map(|number| number.to_u64()));
    }

    /// Takes in that a leader under its lease has the view's versions, and nothing to say but what they list.
    pub fn add_plain(&mut self, listed: ListedSlice) {
        self.plain = Some(listed);
    }

    /// Takes a node's answer in, and what its lists hold; a later one of the same node replaces it.
    pub fn add(&mut self, node: NodeId, answer: wire::ShardAnswer, listed: ListedSlice) -> Result<(), BadAnswer> {
        let (standing, answer) = read(node, self.shard, self.generation, self.numbers.len(), answer, listed)?;
        match self.standings.binary_search_by_key(&node, |standing| standing.node) {
            Ok(at) => (self.standings[at], self.answers[at]) = (standing, answer),
            Err(at) => {
                self.standings.insert(at, standing);
                self.answers.insert(at, answer);
            }
        }
        self.settlement = settle(&miscounted(&self.standings));
        Ok(())
    }

    /// Whether a node has answered.
    pub fn has_answer_of(&self, node: NodeId) -> bool {
        self.standings.binary_search_by_key(&node, |standing| standing.node).is_ok()
    }

    /// Whether the answers suffice.
    pub fn is_done(&self, bulk: bool) -> bool {
        let is_settled = || self.counted().is_some() && !self.is_behind_on_exemptions();
        self.plain.is_some() || is_settled() && (!bulk || self.listed().is_some())
    }

    /// Whether the answers can suffice though these hosts cannot be reached, each a bit by its place. Who votes the
    /// answers say, and the shard map as long as there is none.
    pub fn can_do_without(&self, unreachable: u8) -> bool {
        let is_there = |node: &&NodeId| self.hosts.bit(**node) & unreachable == 0;
        let named = self.standings.iter().max_by_key(|standing| standing.membership_at);
        match named.map(|standing| &standing.membership).filter(|membership| !membership.is_empty()) {
            Some(membership) => membership.iter().all(|all| all.iter().filter(is_there).count() * 2 > all.len()),
            None => self.hosts.placed.iter().filter(is_there).count() * 2 > self.hosts.placed.len(),
        }
    }

    /// The catalog revision that a judgement must at least know, once the answers are settled. A plain answer knows of none
    /// that is newer than the one by which it was asked.
    pub fn barrier(&self) -> Option<u64> {
        match self.settlement {
            Settlement::Settled { barrier, .. } => Some(barrier),
            Settlement::Waiting => None,
        }
    }

    /// What was found, if the answers suffice.
    pub fn found(&self) -> Option<Found<'_>> {
        if let Some(listed) = &self.plain {
            return Some(Found { listed, own: BTreeMap::new() });
        }
        let counted = self.counted()?;
        let listed = self.listed()?;
        let mut own: BTreeMap<usize, Findings> = BTreeMap::new();
        for (at, finding) in &counted.live {
            own.entry(*at).or_default().live.push(finding.clone());
        }
        if dnc_planted::is(Bug::AnyExemptionLifts) {
            let shown = self.answers.iter().flat_map(|answer| &answer.exemptions);
            shown.for_each(|(at, exemption)| own.entry(*at).or_default().exemptions.push(exemption.clone()));
        }
        // An exemption lets a listed number be called: it counts only if nobody who answered knows of its end.
        let knowing: Vec<&Answer> = self.answers_applied(|applied, counted| applied >= counted).collect();
        for (at, exemption) in &counted.exemptions {
            if knowing.iter().all(|answer| answer.exempts(*at, exemption)) {
                own.entry(*at).or_default().exemptions.push(exemption.clone());
            }
        }
        Some(Found { listed, own })
    }

    fn counted(&self) -> Option<&Answer> {
        match self.settlement {
            Settlement::Settled { newest, .. } => self.answers.get(newest),
            Settlement::Waiting => None,
        }
    }

    /// The answers whose replicas have applied so much of the log, measured by the one that counts. That an exemption
    /// is missing says nothing where less is applied: a replica that is being filled does not know yet that it was
    /// granted.
    fn answers_applied(&self, fits: fn(Option<Position>, Option<Position>) -> bool) -> impl Iterator<Item = &Answer> {
        let counted = match self.settlement {
            Settlement::Settled { newest, .. } => self.standings.get(newest),
            Settlement::Waiting => None,
        };
        let answers = self.standings.iter().zip(&self.answers);
        answers
            .filter(move |(one, _)| counted.is_some_and(|all| fits(one.applied, all.applied)))
            .map(|(_, answer)| answer)
    }

    /// Whether the answer that counts lacks an exemption that a replica shows which has applied more: its end may be in
    /// the log, or its beginning is not applied yet. Whoever is asked again soon knows.
    fn is_behind_on_exemptions(&self) -> bool {
        let Some(counted) = self.counted() else { return false };
        self.answers_applied(|applied, counted| applied > counted)
            .any(|answer| answer.exemptions.iter().any(|(at, exemption)| !counted.exempts(*at, exemption)))
    }

    fn listed(&self) -> Option<&ListedSlice> {
        self.answers.iter().find_map(|answer| answer.listed.as_ref())
    }
}

/// The standings, unless a bug is planted in how answers are counted.
fn miscounted(standings: &[Standing]) -> Cow<'_, [Standing]> {
    let mut standings = Cow::Borrowed(standings);
    if dnc_planted::is(Bug::AnswerFromOne) {
        standings.to_mut().iter_mut().for_each(|a| a.membership = Arc::new(vec![BTreeSet::from([a.node])]));
    }
    if dnc_planted::is(Bug::OldestLogCounts) {
        let reversed = |at: Position| Position { term: u64::MAX - at.term, index: u64::MAX - at.index };
        standings.to_mut().iter_mut().for_each(|a| a.last = a.last.map(reversed));
    }
    if dnc_planted::is(Bug::StaleMembership)
        && let Some(oldest) = standings.iter().filter(|a| a.membership_at.is_some()).min_by_key(|a| a.membership_at)
    {
        let oldest = oldest.membership.clone();
        standings.to_mut().iter_mut().for_each(|a| a.membership = oldest.clone());
    }
    standings
}

// === impl Hosts ===

impl Hosts<'_> {
    /// All of them, those of the shard map first.
    pub fn iter(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.placed.iter().copied().chain(self.incoming)
    }

    /// The bit of a host in a set of them: by its place. There are eight at most, seven replicas and one that is being made.
    pub fn bit(&self, node: NodeId) -> u8 {
        self.iter().position(|host| host == node).and_then(|place| 1u8.checked_shl(place as u32)).unwrap_or(0)
    }

    /// The hosts of such a set.
    pub fn of(&self, set: u8) -> impl Iterator<Item = NodeId> + '_ {
        self.iter().zip(0..u8::BITS).filter(move |(_, place)| set >> place & 1 == 1).map(|(node, _)| node)
    }
}

// === impl Found ===

impl Found<'_> {
    /// The registries that list anything, each with the numbers that it lists.
    pub fn lists(&self) -> impl Iterator<Item = (RegistryId, Held<'_>)> {
        self.listed.held()
    }

    /// The registries that list a number, by its place in the shard read.
    pub fn lists_of(&self, at: usize) -> Vec<RegistryId> {
        self.lists().filter(|(_, held)| held.get(at)).map(|(registry, _)| registry).collect()
    }
}

// === impl Answer ===

impl Answer {
    fn exempts(&self, at: usize, exemption: &Exemption) -> bool {
        self.exemptions.iter().any(|(known_at, known)| *known_at == at && known.id == exemption.id)
    }
}

/// Reads a replica's answer. Whatever is not as it must be is no answer.
fn read(
    node: NodeId,
    shard: ShardId,
    generation: u64,
    numbers: usize,
    answer: wire::ShardAnswer,
    listed: ListedSlice,
) -> Result<(Standing, Answer), BadAnswer> {
    match answer.no_answer() {
        wire::NoAnswer::Unspecified => {}
        wire::NoAnswer::NotHere => return Err(BadAnswer::None("the shard is not on this node")),
        wire::NoAnswer::Starting => return Err(BadAnswer::None("it is starting")),
        wire::NoAnswer::Damaged => return Err(BadAnswer::None("it cannot read its state")),
        wire::NoAnswer::TooMuch => return Err(BadAnswer::None("the results are too large for one response")),
    }
    if answer.shard != shard.0 {
        return Err(BadAnswer::Malformed("it is for another shard"));
    }
    let standing = answer.standing.ok_or(BadAnswer::Malformed("the replica status is missing"))?;
    if standing.generation != generation {
        return Err(BadAnswer::None("it belongs to another generation of the shard's Raft group"));
    }
    let position = |at: u32| {
        usize::try_from(at)
            .ok()
            .filter(|at| *at < numbers)
            .ok_or(BadAnswer::Malformed("a hit's position is out of range"))
    };
    let listed = answer.has_view.then_some(listed);
    let live = answer
        .live_hits
        .iter()
        .map(|hit| {
            let finding =
                codec::decode(&hit.finding).map_err(|_| BadAnswer::Malformed("an entry cannot be decoded"))?;
            Ok((position(hit.at)?, finding))
        })
        .collect::<Result<Vec<_>, BadAnswer>>()?;
    let exemptions = answer
        .exempt_hits
        .iter()
        .map(|hit| {
            let exemption =
                codec::decode(&hit.exemption).map_err(|_| BadAnswer::Malformed("an exemption cannot be decoded"))?;
            Ok((position(hit.at)?, exemption))
        })
        .collect::<Result<Vec<_>, BadAnswer>>()?;
    let at = |p: wire::LogPosition| Position { term: p.term, index: p.index };
    let membership: Vec<BTreeSet<NodeId>> =
        standing.membership.into_iter().map(|voters| voters.nodes.into_iter().collect()).collect();
    let standing = Standing {
        node,
        last: standing.last.map(at),
        applied: standing.applied.map(at),
        membership: Arc::new(membership),
        membership_at: standing.membership_at.map(at),
        barrier: standing.barrier,
        leased: standing.leased,
    };
    Ok((standing, Answer { listed, live, exemptions }))
}

#[cfg(test)]
mod tests;
