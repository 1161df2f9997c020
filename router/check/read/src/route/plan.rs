//! Whom to ask: numbers by shard, and of each shard's replicas the ones most likely to answer. Pure.

use dnc_core::catalog::Catalog;
use dnc_core::ids::{NodeId, ShardId};
use dnc_core::number::PhoneNumber;
use dnc_proto::internal::NodeCheckRequest;

use super::nodes::Health;
use super::shard_read::{Hosts, ShardRead};

/// Most numbers that a node is asked about in one call.
const MAX_NUMBERS: usize = NodeCheckRequest::MAX_NUMBERS;

/// The numbers of a check, those of each shard together.
pub struct ByShard {
    /// The shards that have any, each with the place where its numbers end.
    ends: Vec<(ShardId, usize)>,
    numbers: Vec<PhoneNumber>,
    /// Where each of them was.
    positions: Vec<u32>,
}

// === impl ByShard ===

impl ByShard {
    /// Groups numbers by the shard that keeps their block, of so many; without any shard there is no group.
    pub fn of(numbers: &[PhoneNumber], shards: u32) -> ByShard {
        if let ([number], 1..) = (numbers, shards) {
            let ends = vec![(ShardId(number.block().shard(shards)), 1)];
            return ByShard { ends, numbers: vec![*number], positions: vec![0] };
        }
        let Some(first) = numbers.first().filter(|_| shards > 0) else {
            return ByShard { ends: Vec::new(), numbers: Vec::new(), positions: Vec::new() };
        };
        // By themselves: some processors take three times as long for both in one loop, and begin again whenever they read a count too soon.
        let homes: Vec<u32> = numbers.iter().map(|number| number.block().shard(shards)).collect();
        // First how many numbers each shard has, then where its next one belongs.
        let mut places = vec![0; shards as usize];
        homes.iter().for_each(|shard| places[*shard as usize] += 1);
        let mut ends = Vec::with_capacity(places.len().min(numbers.len()));
        let mut end = 0;
        for (shard, place) in (0..).zip(&mut places) {
            let begin = end;
            end += *place;
            if end > begin {
                ends.push((ShardId(shard), end));
            }
            *place = begin;
        }
        let mut sorted = ByShard { ends, numbers: vec![*first; numbers.len()], positions: vec![0; numbers.len()] };
        for ((position, number), shard) in (0..).zip(numbers).zip(homes) {
            // Written back at once: after what else is written it would have to be read again.
            let place = places[shard as usize];
            places[shard as usize] = place + 1;
            (sorted.numbers[place], sorted.positions[place]) = (*number, position);
        }
        sorted
    }

    /// What is to be gathered of each shard, by a catalog of as many shards. Of one with more numbers than a node answers in one call
    /// it is gathered in parts.
    pub fn reads<'a>(&'a self, catalog: &'a Catalog) -> Vec<ShardRead<'a>> {
        let (mut begin, mut reads) = (0, Vec::with_capacity(self.ends.len()));
        for (shard, end) in &self.ends {
            let own = std::mem::replace(&mut begin, *end)..*end;
            let placed = catalog.shard_map.replicas(*shard);
            let hosts = Hosts { placed, incoming: catalog.incoming(*shard).filter(|node| !placed.contains(node)) };
            let numbers = self.numbers[own.clone()].chunks(MAX_NUMBERS);
            let parts = numbers.zip(self.positions[own].chunks(MAX_NUMBERS));
            let read =
                |(numbers, positions)| ShardRead::new(*shard, catalog.generation(*shard), hosts, numbers, positions);
            reads.extend(parts.map(read));
        }
        reads
    }
}

/// How many of these shard reads fit into one call; one at least.
pub fn fitting(reads: &[ShardRead<'_>], indices: &[usize]) -> usize {
    let mut numbers = 0;
    let fits = |index: &&usize| {
        numbers += reads[**index].size();
        numbers <= MAX_NUMBERS
    };
    indices.iter().take_while(fits).count().max(1)
}

/// A replica's chance to answer soon, as far as this router knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Candidate {
    /// The node.
    pub node: NodeId,
    /// How it has answered lately.
    pub health: Health,
    /// It leads the shard.
    pub leader: bool,
    /// It answered last under its lease.
    pub leased: bool,
}

/// Picks whom to `ask` first: the leader alone if it is likely to be under its lease and to answer soon, or if nobody is. Else as many replicas as make a majority: those
/// that answer in time before those that do not, the leader among them when it is known (its log is the newest), the others by turns.
pub fn first_wave(candidates: impl Iterator<Item = Candidate> + Clone, turn: usize, ask: impl FnMut(NodeId)) {
    let best = candidates.clone().map(|candidate| candidate.health).min();
    // Where all are late they are busy or far away, and the leader is as good as any.
    let alone = |candidate: &Candidate| {
        candidate.leader && candidate.leased && candidate.health != Health::Silent && Some(candidate.health) == best
    };
    if let Some(leader) = candidates.clone().find(alone) {
        return std::iter::once(leader.node).for_each(ask);
    }
    let mut order: Vec<Candidate> = candidates.collect();
    let majority = order.len() / 2 + 1;
    if !order.is_empty() {
        let start = turn % order.len();
        order.rotate_left(start);
    }
    order.sort_by_key(|candidate| (candidate.health, !candidate.leader));
    order.truncate(majority);
    order.into_iter().map(|candidate| candidate.node).for_each(ask);
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    use dnc_core::catalog::{Move, Plan, Purpose, ShardMap};
    use dnc_core::ids::RequestId;

    fn placed() -> Catalog {
        Catalog { shard_map: ShardMap { replicas: vec![vec![1, 2, 3]; 8] }, ..Catalog::default() }
    }

    fn candidates(silent: &[NodeId], leader: NodeId) -> Vec<Candidate> {
        let health = |node| if silent.contains(&node) { Health::Silent } else { Health::Well };
        (1..=3).map(|node| Candidate { node, health: health(node), leader: node == leader, leased: false }).collect()
    }

    fn first_wave(candidates: &[Candidate], turn: usize) -> Vec<NodeId> {
        let mut asked = Vec::new();
        super::first_wave(candidates.iter().copied(), turn, |node| asked.push(node));
        asked
    }

    #[test]
    fn the_leader_is_asked_first_and_the_others_take_turns() {
        let waves: BTreeSet<Vec<NodeId>> = (0..6).map(|turn| first_wave(&candidates(&[], 2), turn)).collect();
        assert!(waves.iter().all(|wave| wave.len() == 2 && wave[0] == 2));
        assert_eq!(waves.len(), 2);
    }

    #[test]
    fn a_leader_under_its_lease_is_asked_alone_unless_others_answer_sooner() {
        use Health::{Late, Silent, Well};
        let leased = |health: [Health; 3]| -> Vec<Candidate> {
            let with =
                |(candidate, health): (Candidate, Health)| Candidate { health, leased: candidate.leader, ..candidate };
            candidates(&[], 2).into_iter().zip(health).map(with).collect()
        };
        for turn in 0..6 {
            assert_eq!(first_wave(&leased([Silent, Well, Well]), turn), [2]);
            for slow in [Late, Silent] {
                let without = first_wave(&leased([Well, slow, Well]), turn);
                assert!(without.len() == 2 && !without.contains(&2));
            }
            assert_eq!(first_wave(&leased([Late, Late, Late]), turn), [2], "all are busy: it is not made worse");
            assert_eq!(first_wave(&leased([Well, Silent, Late]), turn), [1, 3], "late is better than never");
            assert_eq!(first_wave(&leased([Silent, Silent, Silent]), turn).len(), 2);
        }
    }

    #[test]
    fn a_suspect_is_asked_only_when_there_is_no_other() {
        for turn in 0..6 {
            assert!(!first_wave(&candidates(&[2], 2), turn).contains(&2));
            assert_eq!(first_wave(&candidates(&[1, 2], 2), turn).len(), 2);
        }
    }

    #[test]
    fn numbers_keep_their_positions_whatever_their_shard() {
        let catalog = placed();
        for count in [0, 1, 2, 50] {
            let numbers: Vec<PhoneNumber> =
                (0..count).map(|i| PhoneNumber::from_u64(12_010_000_000 + i * 10_000).expect("a number")).collect();
            let by_shard = ByShard::of(&numbers, 8);
            let mut seen: Vec<usize> = Vec::new();
            for read in by_shard.reads(&catalog) {
                assert!(read.size() > 0);
                for (number, position) in read.numbers_from(0) {
                    assert_eq!(numbers[position], number);
                    assert_eq!(number.block().shard(8), read.shard().0);
                    seen.push(position);
                }
            }
            seen.sort_unstable();
            assert_eq!(seen, (0..numbers.len()).collect::<Vec<_>>());
        }
    }

    #[test]
    fn no_call_asks_about_more_numbers_than_a_node_answers_and_none_is_left_out() {
        let catalog = placed();
        let number = |i: u64| PhoneNumber::from_u64(12_010_000_000 + i).expect("a number");
        // Three blocks: one or more shards have several thousand numbers, and one has too many for a call.
        let numbers: Vec<PhoneNumber> = (0..30_000).chain(0..5_000).map(number).collect();
        let by_shard = ByShard::of(&numbers, 8);
        let reads = by_shard.reads(&catalog);
        let (mut left, mut asked) = ((0..reads.len()).collect::<Vec<_>>(), 0);
        while !left.is_empty() {
            let rest = left.split_off(fitting(&reads, &left));
            let count: usize = left.iter().map(|index| reads[*index].size()).sum();
            assert!(count <= MAX_NUMBERS, "{count}");
            (asked, left) = (asked + count, rest);
        }
        assert_eq!(asked, numbers.len());
    }

    #[test]
    fn a_replica_that_is_being_made_is_asked_after_those_of_the_shard_map() {
        let number = PhoneNumber::from_u64(12_010_000_000).expect("a number");
        let mut catalog = placed();
        let left = (0..8).map(|shard| Move { shard: ShardId(shard), to: 4, from: 3 }).collect();
        let purpose = Purpose { why: String::new(), throttle: 0, made_ms: 0 };
        let id = RequestId(1);
        catalog.moves.plan = Some(Plan { id, purpose, since: 1, left, done: 0, dropped: 0, cancelled: false });
        let by_shard = ByShard::of(&[number], 8);
        let hosts = by_shard.reads(&catalog)[0].hosts();
        assert_eq!((hosts.placed, hosts.iter().collect()), (&[1, 2, 3][..], vec![1, 2, 3, 4]));
    }

    #[test]
    fn without_a_shard_map_there_is_nobody_to_ask() {
        let number = PhoneNumber::from_u64(12_010_000_000).expect("a number");
        for numbers in [&[number][..], &[number; 3]] {
            assert!(ByShard::of(numbers, 0).reads(&Catalog::default()).is_empty());
        }
    }
}
