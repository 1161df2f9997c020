//! Plans a check: groups its numbers by shard, and selects the replicas that are most likely to respond. No I/O.

use dnc_core::base::ids::{NodeId, ShardId};
use dnc_core::catalog::Catalog;
use dnc_core::number::PhoneNumber;
use dnc_proto::internal::NodeCheckRequest;

use super::nodes::Health;
use super::shard_read::{Hosts, ShardRead};

/// The most numbers in one request to a node.
const MAX_NUMBERS: usize = NodeCheckRequest::MAX_NUMBERS;

/// The numbers of a check, grouped by shard.
pub struct ShardGroups {
    /// Each shard that has numbers, with the end offset of its group in `numbers`.
    ends: Vec<(ShardId, usize)>,
    numbers: Vec<PhoneNumber>,
    /// Each number's position in the request.
    positions: Vec<u32>,
}

// === impl ShardGroups ===

impl ShardGroups {
    /// Groups numbers by the shard that stores their block (10,000 consecutive numbers). There are no groups if
    /// `shard_count` is 0.
    pub fn new(numbers: &[PhoneNumber], shard_count: u32) -> ShardGroups {
        if let ([number], 1..) = (numbers, shard_count) {
            let ends = vec![(ShardId(number.block().shard(shard_count)), 1)];
            return ShardGroups { ends, numbers: vec![*number], positions: vec![0] };
        }
        let Some(first) = numbers.first().filter(|_| shard_count > 0) else {
            return ShardGroups { ends: Vec::new(), numbers: Vec::new(), positions: Vec::new() };
        };
        // Hash and count in separate loops. A combined loop takes 3 times as long on some CPUs, which restart whenever
        // they speculatively load a count too early.
        let shard_ids: Vec<u32> = numbers.iter().map(|number| number.block().shard(shard_count)).collect();
        // A counting sort: `offsets` first holds each shard's count, and then the offset for its next number.
        let mut offsets = vec![0; shard_count as usize];
        shard_ids.iter().for_each(|shard| offsets[*shard as usize] += 1);
        let mut ends = Vec::with_capacity(offsets.len().min(numbers.len()));
        let mut end = 0;
        for (shard, offset) in (0..).zip(&mut offsets) {
            let start = end;
            end += *offset;
            if end > start {
                ends.push((ShardId(shard), end));
            }
            *offset = start;
        }
        let mut sorted = ShardGroups { ends, numbers: vec![*first; numbers.len()], positions: vec![0; numbers.len()] };
        for ((position, number), shard) in (0..).zip(numbers).zip(shard_ids) {
            // Store the new offset first. After the other stores, it would have to be loaded again.
            let offset = offsets[shard as usize];
            offsets[shard as usize] = offset + 1;
            (sorted.numbers[offset], sorted.positions[offset]) = (*number, position);
        }
        sorted
    }

    /// Creates a read for each shard, or several if its numbers exceed one request. `catalog` must have the shard count
    /// that was used for grouping.
    pub fn reads<'a>(&'a self, catalog: &'a Catalog) -> Vec<ShardRead<'a>> {
        let (mut start, mut reads) = (0, Vec::with_capacity(self.ends.len()));
        for (shard, end) in &self.ends {
            let range = std::mem::replace(&mut start, *end)..*end;
            let assigned = catalog.shard_map.replicas(*shard);
            let hosts = Hosts { assigned, incoming: catalog.incoming(*shard).filter(|node| !assigned.contains(node)) };
            let numbers = self.numbers[range.clone()].chunks(MAX_NUMBERS);
            let parts = numbers.zip(self.positions[range].chunks(MAX_NUMBERS));
            let read =
                |(numbers, positions)| ShardRead::new(*shard, catalog.generation(*shard), hosts, numbers, positions);
            reads.extend(parts.map(read));
        }
        reads
    }
}

/// How many of the leading `indices` fit in one request; at least 1.
pub fn reads_that_fit(reads: &[ShardRead<'_>], indices: &[usize]) -> usize {
    let mut numbers = 0;
    let fits = |index: &&usize| {
        numbers += reads[**index].size();
        numbers <= MAX_NUMBERS
    };
    indices.iter().take_while(fits).count().max(1)
}

/// A replica, with the observations that predict how soon it will respond.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Candidate {
    /// The node that hosts the replica.
    pub node: NodeId,
    /// How the replica has responded recently.
    pub health: Health,
    /// Whether the replica is the shard's last known leader.
    pub is_leader: bool,
    /// Whether the shard's leader held its lease in its last response.
    pub leader_has_lease: bool,
}

/// Calls `select` for each replica to query first.
///
/// Selects only the leader if it probably holds its lease, is responsive, and no replica is healthier. Otherwise
/// selects a majority: healthy replicas first, among equals the leader (its log is the newest), and then in round-robin
/// order.
pub fn first_wave(candidates: impl Iterator<Item = Candidate> + Clone, rotation: usize, select: impl FnMut(NodeId)) {
    let best = candidates.clone().map(|candidate| candidate.health).min();
    // If all replicas are slow, they are busy or distant, and the leader is as good as any.
    let can_serve_alone = |candidate: &Candidate| {
        candidate.is_leader
            && candidate.leader_has_lease
            && candidate.health != Health::Unresponsive
            && Some(candidate.health) == best
    };
    if let Some(leader) = candidates.clone().find(can_serve_alone) {
        return std::iter::once(leader.node).for_each(select);
    }
    let mut order: Vec<Candidate> = candidates.collect();
    let majority = order.len() / 2 + 1;
    if !order.is_empty() {
        let start = rotation % order.len();
        order.rotate_left(start);
    }
    order.sort_by_key(|candidate| (candidate.health, !candidate.is_leader));
    order.truncate(majority);
    order.into_iter().map(|candidate| candidate.node).for_each(select);
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    use dnc_core::base::ids::RequestId;
    use dnc_core::catalog::{Move, Plan, PlanInfo, ShardMap};

    fn eight_shard_catalog() -> Catalog {
        Catalog { shard_map: ShardMap { replicas: vec![vec![1, 2, 3]; 8] }, ..Catalog::default() }
    }

    fn candidates(unresponsive: &[NodeId], leader: NodeId) -> Vec<Candidate> {
        let health = |node| if unresponsive.contains(&node) { Health::Unresponsive } else { Health::Healthy };
        (1..=3)
            .map(|node| Candidate { node, health: health(node), is_leader: node == leader, leader_has_lease: false })
            .collect()
    }

    fn first_wave(candidates: &[Candidate], rotation: usize) -> Vec<NodeId> {
        let mut selected = Vec::new();
        super::first_wave(candidates.iter().copied(), rotation, |node| selected.push(node));
        selected
    }

    #[test]
    fn selects_leader_first_and_rotates_followers() {
        let waves: BTreeSet<Vec<NodeId>> = (0..6).map(|rotation| first_wave(&candidates(&[], 2), rotation)).collect();
        assert!(waves.iter().all(|wave| wave.len() == 2 && wave[0] == 2));
        assert_eq!(waves.len(), 2);
    }

    #[test]
    fn selects_only_leased_leader_unless_others_are_healthier() {
        use Health::{Healthy, Slow, Unresponsive};
        let leased = |health: [Health; 3]| -> Vec<Candidate> {
            let with_health = |(candidate, health): (Candidate, Health)| Candidate {
                health,
                leader_has_lease: candidate.is_leader,
                ..candidate
            };
            candidates(&[], 2).into_iter().zip(health).map(with_health).collect()
        };
        for rotation in 0..6 {
            assert_eq!(first_wave(&leased([Unresponsive, Healthy, Healthy]), rotation), [2]);
            for slow in [Slow, Unresponsive] {
                let wave = first_wave(&leased([Healthy, slow, Healthy]), rotation);
                assert!(wave.len() == 2 && !wave.contains(&2));
            }
            assert_eq!(first_wave(&leased([Slow, Slow, Slow]), rotation), [2], "busy nodes should get no extra load");
            assert_eq!(
                first_wave(&leased([Healthy, Unresponsive, Slow]), rotation),
                [1, 3],
                "a slow node is preferred to an unresponsive one"
            );
            assert_eq!(first_wave(&leased([Unresponsive, Unresponsive, Unresponsive]), rotation).len(), 2);
        }
    }

    #[test]
    fn unresponsive_node_is_a_last_resort() {
        for rotation in 0..6 {
            assert!(!first_wave(&candidates(&[2], 2), rotation).contains(&2));
            assert_eq!(first_wave(&candidates(&[1, 2], 2), rotation).len(), 2);
        }
    }

    #[test]
    fn grouping_preserves_request_positions() {
        let catalog = eight_shard_catalog();
        for count in [0, 1, 2, 50] {
            let numbers: Vec<PhoneNumber> =
                (0..count).map(|i| PhoneNumber::from_u64(12_010_000_000 + i * 10_000).expect("a number")).collect();
            let groups = ShardGroups::new(&numbers, 8);
            let mut seen: Vec<usize> = Vec::new();
            for read in groups.reads(&catalog) {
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
    fn requests_respect_size_limit_and_cover_all_numbers() {
        let catalog = eight_shard_catalog();
        let number = |i: u64| PhoneNumber::from_u64(12_010_000_000 + i).expect("a number");
        // With 3 blocks, one or more shards have thousands of numbers, and one has too many for a request.
        let numbers: Vec<PhoneNumber> = (0..30_000).chain(0..5_000).map(number).collect();
        let groups = ShardGroups::new(&numbers, 8);
        let reads = groups.reads(&catalog);
        let (mut remaining, mut sent) = ((0..reads.len()).collect::<Vec<_>>(), 0);
        while !remaining.is_empty() {
            let rest = remaining.split_off(reads_that_fit(&reads, &remaining));
            let count: usize = remaining.iter().map(|index| reads[*index].size()).sum();
            assert!(count <= MAX_NUMBERS, "{count}");
            (sent, remaining) = (sent + count, rest);
        }
        assert_eq!(sent, numbers.len());
    }

    #[test]
    fn incoming_replica_comes_after_assigned_ones() {
        let number = PhoneNumber::from_u64(12_010_000_000).expect("a number");
        let mut catalog = eight_shard_catalog();
        let remaining = (0..8).map(|shard| Move { shard: ShardId(shard), to: 4, from: 3 }).collect();
        let info = PlanInfo { reason: String::new(), throttle: 0, created_ms: 0 };
        let id = RequestId(1);
        catalog.rebalance.plan =
            Some(Plan { id, info, adopted_revision: 1, remaining, done: 0, dropped: 0, cancelled: false });
        let groups = ShardGroups::new(&[number], 8);
        let hosts = groups.reads(&catalog)[0].hosts();
        assert_eq!((hosts.assigned, hosts.iter().collect()), (&[1, 2, 3][..], vec![1, 2, 3, 4]));
    }

    #[test]
    fn empty_shard_map_yields_no_reads() {
        let number = PhoneNumber::from_u64(12_010_000_000).expect("a number");
        for numbers in [&[number][..], &[number; 3]] {
            assert!(ShardGroups::new(numbers, 0).reads(&Catalog::default()).is_empty());
        }
    }
}
