//! Orders the changes of one import by time, and reduces them to additions and deletions by block. The latest change of
//! a number wins.

use jiff::civil::DateTime;

use crate::{Action, ListChange};
use dnc_core::number::PhoneNumber;
use dnc_core::number::area::Area;
use dnc_core::number::block::{Block, BlockBuilder, BlockId};

/// Unordered changes, up to a limit. Each takes 24 bytes.
pub struct Changes {
    items: Vec<Item>,
    max: usize,
}

/// One change. The order of fields is the order that [`Changes::latest`] sorts by.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Item {
    number: PhoneNumber,
    at: DateTime,
    /// The change's index in the import, shifted left by 1. The low bit marks a deletion.
    position_and_action: u32,
}

/// The latest change of each number, in the order of the numbers.
#[derive(Default)]
pub struct Latest {
    items: Vec<Item>,
}

/// The net effect of all changes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Settled {
    /// The blocks that change, ascending by id.
    pub blocks: Vec<BlockChange>,
    /// Numbers that end up added, in all blocks.
    pub adds: u64,
    /// Numbers that end up deleted.
    pub drops: u64,
    /// Deletions that were ignored.
    pub passed_over: u64,
}

/// The changes to one block. The two sets are disjoint, and at least one is not empty.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BlockChange {
    pub block: BlockId,
    /// The lines that end up on the list.
    pub adds: Block,
    /// The lines that end up off the list.
    pub drops: Block,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("more than {max} changes (the router's limit, import.max_changes); import fewer change lists at a time")]
pub struct TooManyChanges {
    pub max: usize,
}

/// One number is both added and deleted at one time, so the order of the two is unknown.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "changes {first} and {second} add and delete the same number at the same time, so their order is unknown; \
     remove one of them, or load the full list"
)]
pub struct AmbiguousChange {
    /// The position of a change in the import, counted from 1.
    pub first: u64,
    pub second: u64,
}

impl Changes {
    /// The limit is at most 2 billion.
    pub fn with_max(max: usize) -> Self {
        Self { items: Vec::new(), max: max.min((u32::MAX >> 1) as usize) }
    }

    /// Adds a change. An error leaves the others as they were.
    #[inline]
    pub fn insert(&mut self, change: ListChange) -> Result<(), TooManyChanges> {
        let position = self.items.len();
        if position >= self.max {
            return Err(TooManyChanges { max: self.max });
        }
        let ListChange { number, at, action } = change;
        // `max` leaves room for the lowest bit.
        let position_and_action = (position as u32) << 1 | u32::from(action == Action::Delete);
        self.items.push(Item { number, at, position_and_action });
        Ok(())
    }

    pub fn len(&self) -> usize {
        self.items.len()
    }

    pub fn is_empty(&self) -> bool {
        self.items.is_empty()
    }

    /// Keeps the latest change of each number. Fails if two changes contradict each other at the same time, even if a
    /// later one exists.
    pub fn latest(mut self) -> Result<Latest, AmbiguousChange> {
        self.items.sort_unstable();
        for same_time in self.items.chunk_by(|one, next| (one.number, one.at) == (next.number, next.at)) {
            if let Some(second) = same_time.iter().find(|other| other.action() != same_time[0].action()) {
                return Err(AmbiguousChange { first: same_time[0].position(), second: second.position() });
            }
        }
        self.items.dedup_by(|next, kept| {
            let same = next.number == kept.number;
            if same {
                *kept = *next;
            }
            same
        });
        self.items.shrink_to_fit();
        Ok(Latest { items: self.items })
    }
}

impl Latest {
    /// Returns the net effect. `deletion_counts` decides which deletions apply; additions always do.
    pub fn settle(&self, deletion_counts: impl Fn(Area, DateTime) -> bool) -> Settled {
        let mut settled = Settled::default();
        for block in self.items.chunk_by(|one, next| one.number.block() == next.number.block()) {
            let (mut adds, mut drops) = (BlockBuilder::new(), BlockBuilder::new());
            for latest in block {
                match latest.action() {
                    Action::Add => {
                        adds.insert_number(latest.number);
                        settled.adds += 1;
                    }
                    Action::Delete if deletion_counts(latest.number.area(), latest.at) => {
                        drops.insert_number(latest.number);
                        settled.drops += 1;
                    }
                    Action::Delete => settled.passed_over += 1,
                }
            }
            let (adds, drops) = (adds.build(), drops.build());
            if !(adds.is_empty() && drops.is_empty()) {
                settled.blocks.push(BlockChange { block: block[0].number.block(), adds, drops });
            }
        }
        settled
    }
}

impl Item {
    fn action(self) -> Action {
        if self.position_and_action & 1 == 1 { Action::Delete } else { Action::Add }
    }

    /// Counted from 1.
    fn position(self) -> u64 {
        u64::from(self.position_and_action >> 1) + 1
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use jiff::civil::date;
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    fn change(number: u64, minute: i8, add: bool) -> ListChange {
        ListChange {
            number: PhoneNumber::from_u64(number).unwrap(),
            at: date(2026, 11, 10).at(8, minute, 0, 0),
            action: if add { Action::Add } else { Action::Delete },
        }
    }

    fn settled(changes: &[(u64, i8, bool)]) -> Result<Settled, AmbiguousChange> {
        let mut all = Changes::with_max(changes.len());
        for &(number, minute, add) in changes {
            all.insert(change(number, minute, add)).unwrap();
        }
        Ok(all.latest()?.settle(|_, _| true))
    }

    fn numbers(settled: &Settled) -> Vec<(u64, bool)> {
        let mut numbers = Vec::new();
        for BlockChange { block, adds, drops } in &settled.blocks {
            for (lines, add) in [(adds, true), (drops, false)] {
                numbers.extend(lines.iter().map(|line| (block.number(line).unwrap().to_u64(), add)));
            }
        }
        numbers.sort_unstable();
        numbers
    }

    const A: u64 = 12_015_550_100;
    const B: u64 = 12_015_550_101;
    const C: u64 = 12_125_550_100;

    #[test]
    fn the_latest_change_of_a_number_counts_in_any_order() {
        let settled = settled(&[(C, 5, false), (A, 2, true), (B, 1, true), (A, 1, false), (C, 9, true), (B, 3, false)]);
        let settled = settled.unwrap();
        assert_eq!(numbers(&settled), [(A, true), (B, false), (C, true)]);
        assert_eq!((settled.adds, settled.drops), (2, 1));
        let blocks: Vec<u64> = settled.blocks.iter().map(|change| change.block.0).collect();
        assert_eq!(blocks, [1_201_555, 1_212_555]);
    }

    #[test]
    fn a_deletion_that_does_not_count_leaves_its_number_as_it_is() {
        let mut changes = Changes::with_max(9);
        for (number, minute, add) in
            [(A, 1, false), (A, 2, false), (B, 1, true), (B, 2, false), (C, 1, true), (C, 9, false)]
        {
            changes.insert(change(number, minute, add)).unwrap();
        }
        let latest = changes.latest().unwrap();
        let late = latest.settle(|area, at| area.to_string() == "212" && at.minute() > 5);
        assert_eq!((numbers(&late), late.passed_over, late.blocks.len()), (vec![(C, false)], 2, 1));
        assert_eq!(latest.settle(|_, _| false), Settled { passed_over: 3, ..Settled::default() });
    }

    #[test]
    fn a_repeated_change_counts_once() {
        assert_eq!(numbers(&settled(&[(A, 1, true), (A, 1, true)]).unwrap()), [(A, true)]);
        assert_eq!(settled(&[]).unwrap(), Settled::default());
    }

    #[test]
    fn contradictions_at_one_time_are_rejected_and_named_by_position() {
        let contradiction = [(B, 1, true), (A, 1, true), (A, 1, true), (A, 1, false)];
        assert_eq!(settled(&contradiction), Err(AmbiguousChange { first: 2, second: 4 }));
        // Also where a later change would decide.
        assert_eq!(settled(&[(A, 1, false), (A, 9, true), (A, 1, true)]), Err(AmbiguousChange { first: 1, second: 3 }));
    }

    #[test]
    fn changes_have_a_limit() {
        let mut changes = Changes::with_max(1);
        changes.insert(change(A, 1, true)).unwrap();
        assert_eq!(changes.insert(change(B, 1, true)), Err(TooManyChanges { max: 1 }));
        assert_eq!(changes.len(), 1);
        assert_eq!(Changes::with_max(usize::MAX).max, 0x7fff_ffff);
    }

    #[test]
    fn a_change_takes_24_bytes() {
        assert_eq!(size_of::<Item>(), 24);
    }

    proptest! {
        #[test]
        fn settling_agrees_with_a_map_that_is_declared_every_change(
            changes in vec((0_u64..40, 0_i8..60, any::<bool>()), 0..200),
        ) {
            // Few numbers in few blocks, so that many changes meet.
            let changes: Vec<(u64, i8, bool)> =
                changes.into_iter().map(|(n, minute, add)| (A + n % 8 + n / 8 * 10_000, minute, add)).collect();
            let mut by_time: BTreeMap<(u64, i8), Vec<bool>> = BTreeMap::new();
            for &(number, minute, add) in &changes {
                by_time.entry((number, minute)).or_default().push(add);
            }
            let ambiguous = by_time.values().any(|actions| actions.contains(&true) && actions.contains(&false));
            let model: BTreeMap<u64, bool> =
                by_time.iter().map(|((number, _), actions)| (*number, actions[0])).collect();
            match settled(&changes) {
                Ok(settled) => {
                    prop_assert!(!ambiguous);
                    prop_assert_eq!(numbers(&settled), model.into_iter().collect::<Vec<_>>());
                    prop_assert!(settled.blocks.is_sorted_by_key(|change| change.block));
                    prop_assert!(settled.blocks.iter().all(|block| !(block.adds.is_empty() && block.drops.is_empty())));
                }
                Err(AmbiguousChange { first, second }) => {
                    let (one, other) = (changes[first as usize - 1], changes[second as usize - 1]);
                    prop_assert_eq!((one.0, one.1, one.2), (other.0, other.1, !other.2));
                }
            }
        }
    }
}
