use dnc_core::exemption::Ground;
use dnc_core::ids::{RequestId, TenantId};
use dnc_core::suppression::{Origin, Suppression};

use super::*;
use crate::route::listed::Lists;

/// A number that no shard of these tests is asked about, and the two that the one is.
fn numbers() -> [PhoneNumber; 3] {
    [0, 100, 101].map(|line| PhoneNumber::from_u64(12_015_550_000 + line).expect("a number"))
}

fn read(numbers: &[PhoneNumber]) -> ShardRead<'_> {
    ShardRead::new(ShardId(4), 0, Hosts { placed: &[1, 2, 3], incoming: None }, &numbers[1..], &[0, 1])
}

/// A list that holds the first of the two.
fn listed() -> ListedSlice {
    let listed = wire::Listed { registry: 1, numbers: vec![0b010] };
    Lists::read(vec![listed], 3).expect("three bits").from(1)
}

fn answer(index: u64, has_view: bool, live: bool) -> wire::ShardAnswer {
    let suppression = Suppression::new(RequestId(1), TenantId(1), Origin::Consumer, 0);
    let finding = LiveFinding::of(RegistryId(2), &suppression);
    wire::ShardAnswer {
        shard: 4,
        standing: Some(wire::Standing {
            last: Some(wire::LogPosition { term: 1, index }),
            membership_at: Some(wire::LogPosition { term: 1, index: 0 }),
            membership: vec![wire::VoterSet { nodes: vec![1, 2, 3] }],
            barrier: index,
            leader: 1,
            applied: None,
            leased: false,
            generation: 0,
        }),
        has_view,
        live_hits: if live { vec![wire::LiveHit { at: 1, finding: codec::encode(&finding) }] } else { vec![] },
        ..Default::default()
    }
}

#[test]
fn the_newest_log_decides_on_live_entries_and_any_holder_on_blocks() {
    let numbers = numbers();
    let mut read = read(&numbers);
    read.add(1, answer(5, true, false), listed()).expect("reads");
    assert!(!read.is_done(true));
    read.add(3, answer(6, false, true), listed()).expect("reads");
    assert!(read.is_done(true));
    let found = read.found().expect("settled");
    assert_eq!((found.lists_of(0), found.lists_of(1)), (vec![RegistryId(1)], vec![]));
    assert_eq!(found.own.keys().collect::<Vec<_>>(), [&1]);
    assert_eq!(found.own[&1].live.len(), 1);
    assert_eq!(read.barrier(), Some(6));
}

#[test]
fn a_release_that_one_replica_has_applied_shows_though_another_has_not() {
    let applied = |index, live| {
        let mut answer = answer(5, true, live);
        let standing = answer.standing.as_mut().expect("it has one");
        standing.applied = Some(wire::LogPosition { term: 1, index });
        answer
    };
    let numbers = numbers();
    // Both have the release in their logs; the one that answers first has not applied it.
    for order in [[(2, 4, true), (1, 5, false)], [(1, 4, true), (2, 5, false)]] {
        let mut read = read(&numbers);
        for (node, index, live) in order {
            read.add(node, applied(index, live), listed()).expect("reads");
        }
        assert!(read.found().expect("settled").own.is_empty());
    }
}

/// An answer that shows an exemption of the first number, or does not, by a replica that has applied so much.
fn exempting(last: u64, applied: u64, exempts: bool) -> wire::ShardAnswer {
    let mut answer = answer(last, true, false);
    let standing = answer.standing.as_mut().expect("it has one");
    standing.applied = Some(wire::LogPosition { term: 1, index: applied });
    let exemption = Exemption {
        id: RequestId(8),
        tenant: TenantId(1),
        ground: Ground::Purchase,
        since: jiff::civil::date(2026, 12, 1),
        expires_ms: None,
        granted_ms: 0,
        details: Vec::new(),
    };
    let hit = wire::ExemptHit { at: 0, exemption: codec::encode(&exemption) };
    answer.exempt_hits = Vec::from_iter(exempts.then_some(hit));
    answer
}

#[test]
fn an_exemption_stands_though_a_replica_that_is_being_filled_does_not_know_it() {
    let numbers = numbers();
    // Who answers: the end of its log, how much of it is applied, whether it shows the exemption; and whether that
    // counts.
    let being_filled = [(1, 9, 9, true), (2, 9, 8, true), (3, 4, 0, false)];
    let revoked_on_one = [(1, 9, 8, false), (2, 9, 8, true)];
    let revoked_and_applied = [(1, 9, 9, false), (2, 9, 8, true)];
    for (answers, counts) in [(&being_filled[..], true), (&revoked_on_one, false), (&revoked_and_applied, false)] {
        let mut read = read(&numbers);
        for (node, last, applied, exempts) in answers {
            read.add(*node, exempting(*last, *applied, *exempts), listed()).expect("reads");
        }
        assert!(read.is_done(true));
        let own = read.found().expect("settled").own;
        assert_eq!(own.get(&0).is_some_and(|found| !found.exemptions.is_empty()), counts, "{answers:?}");
    }
}

#[test]
fn a_replica_with_the_newest_log_is_asked_again_when_another_knows_of_an_exemption_that_it_has_not_applied() {
    let numbers = numbers();
    let mut read = read(&numbers);
    read.add(1, exempting(8, 8, true), listed()).expect("reads");
    read.add(3, exempting(9, 2, false), listed()).expect("reads");
    assert!(!read.is_done(true));
    // Without another word the listing stands.
    assert!(read.found().expect("settled").own.is_empty());
    read.add(3, exempting(9, 9, true), listed()).expect("reads");
    assert!(read.is_done(true));
    assert_eq!(read.found().expect("settled").own[&0].exemptions.len(), 1);
}

#[test]
fn a_shard_can_do_without_a_minority_of_its_voters_as_the_map_or_the_newest_answer_names_them() {
    let numbers = numbers();
    let mut read =
        ShardRead::new(ShardId(4), 0, Hosts { placed: &[1, 2, 4], incoming: Some(3) }, &numbers[1..], &[0, 1]);
    let without = |read: &ShardRead<'_>, nodes: &[NodeId]| {
        read.can_do_without(nodes.iter().map(|node| read.hosts().bit(*node)).sum())
    };
    assert!(without(&read, &[4]) && without(&read, &[3, 4]) && !without(&read, &[2, 4]));
    // The group has moved on already: its voters are 1, 2 and 3.
    read.add(1, answer(5, true, false), listed()).expect("reads");
    assert!(without(&read, &[2, 4]) && !without(&read, &[2, 3]));
}

#[test]
fn a_majority_without_the_versions_waits_for_a_replica_that_has_them() {
    let numbers = numbers();
    let mut read = read(&numbers);
    read.add(1, answer(5, false, false), listed()).expect("reads");
    read.add(2, answer(5, false, false), listed()).expect("reads");
    assert!(read.is_done(false));
    assert!(!read.is_done(true));
    assert!(read.found().is_none());
    read.add(3, answer(5, true, false), listed()).expect("reads");
    assert!(read.is_done(true));
}

#[test]
fn what_is_malformed_is_no_answer() {
    let numbers = numbers();
    let mut read = read(&numbers);
    let mut foreign = answer(5, true, false);
    foreign.shard = 5;
    let mut out_of_range = answer(5, true, true);
    out_of_range.live_hits[0].at = 2;
    let mut unreadable = answer(5, true, true);
    unreadable.live_hits[0].finding.clear();
    let mut silent = answer(5, true, true);
    silent.standing = None;
    let mut starting = answer(5, true, true);
    starting.no_answer = wire::NoAnswer::Starting.into();
    let mut left_behind = answer(5, true, true);
    left_behind.standing.as_mut().expect("it has one").generation = 1;
    for bad in [foreign, out_of_range, unreadable, silent, starting, left_behind] {
        assert!(read.add(1, bad, listed()).is_err());
    }
    assert!(!read.has_answer_of(1));
}

#[test]
fn a_plain_answer_suffices_whatever_others_say() {
    let numbers = numbers();
    let mut read = read(&numbers);
    read.add(2, answer(5, false, true), listed()).expect("reads");
    assert!(!read.is_done(false));
    read.add_plain(listed());
    assert!(read.is_done(true));
    let found = read.found().expect("settled");
    assert_eq!((found.lists_of(0), found.lists_of(1)), (vec![RegistryId(1)], vec![]));
    assert!(found.own.is_empty());
}

#[test]
fn a_list_without_a_bit_for_each_number_is_none() {
    let listed = |numbers| vec![wire::Listed { registry: 1, numbers }];
    assert!(Lists::read(listed(vec![0b1000]), 3).is_err());
    assert!(Lists::read(listed(vec![0, 0]), 3).is_err());
    assert!(Lists::read(listed(vec![0b111]), 3).is_ok());
}
