//! The overlay: the effects of unapplied log entries (the log's *tail*) that can make a number uncallable.
//!
//! A lookup combines the applied state with the overlay, so an entry stored by a majority is visible on each replica of
//! that majority. The overlay covers new suppressions, the exemptions that they end, and revoked exemptions. Removing a
//! suppression and granting an exemption take effect only when applied, which errs on the safe side. An undecodable
//! entry could be anything, so lookups fail while the log contains one.

use std::collections::{HashMap, VecDeque};
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

use dnc_core::base::ids::TenantId;
use dnc_core::number::PhoneNumber;
use dnc_core::verdict::OptOutMatch;
use parking_lot::RwLock;

/// The effects of unapplied log entries, by log index and by number.
pub struct Overlay {
    tail: RwLock<UnappliedEntries>,
    /// How many log entries the overlay contains. It is nearly always 0, and then a check takes no lock.
    len: AtomicUsize,
    /// The index of the first undecodable entry, or [`ALL_READABLE`].
    first_unreadable: AtomicU64,
}

#[derive(Default)]
struct UnappliedEntries {
    /// The log indexes, ascending, each with its numbers.
    order: VecDeque<(u64, Vec<PhoneNumber>)>,
    by_number: HashMap<PhoneNumber, Vec<(u64, PendingEffect)>>,
    /// The index of the last undecodable entry.
    last_unreadable: u64,
}

/// The effect that an unapplied log entry will have on a number.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PendingEffect {
    /// Suppresses the number. A consumer's opt-out also ends the tenant's exemptions.
    Suppressed(OptOutMatch),
    /// Ends some of a tenant's exemptions. Which ones is unknown until the entry is applied, so all are ignored until
    /// then.
    Revoked(TenantId),
}

/// Sentinel index meaning that no entry is undecodable.
const ALL_READABLE: u64 = u64::MAX;

// === impl Overlay ===

impl Default for Overlay {
    fn default() -> Self {
        Overlay { tail: RwLock::default(), len: AtomicUsize::new(0), first_unreadable: AtomicU64::new(ALL_READABLE) }
    }
}

impl Overlay {
    /// Records the effects of the entry appended at `index`.
    pub fn add(&self, index: u64, pending: Vec<(PhoneNumber, PendingEffect)>) {
        let mut tail = self.tail.write();
        tail.truncate(index.saturating_sub(1));
        let numbers = pending.iter().map(|(number, _)| *number).collect();
        tail.order.push_back((index, numbers));
        for (number, pending) in pending {
            tail.by_number.entry(number).or_default().push((index, pending));
        }
        self.len.store(tail.order.len(), Ordering::Release);
    }

    /// Records that the entry appended at `index` cannot be decoded.
    pub fn add_unreadable(&self, index: u64) {
        let mut tail = self.tail.write();
        tail.last_unreadable = tail.last_unreadable.max(index);
        self.first_unreadable.fetch_min(index, Ordering::AcqRel);
    }

    /// Drops the entries after `after_index`, which were truncated from the log.
    pub fn truncate(&self, after_index: u64) {
        let mut tail = self.tail.write();
        tail.truncate(after_index);
        self.len.store(tail.order.len(), Ordering::Release);
        if after_index < self.first_unreadable.load(Ordering::Acquire) {
            tail.last_unreadable = 0;
            self.first_unreadable.store(ALL_READABLE, Ordering::Release);
        } else {
            tail.last_unreadable = tail.last_unreadable.min(after_index);
        }
    }

    /// Drops the entries through `index`, which are now visible in the state.
    pub fn drop_applied(&self, index: u64) {
        if self.is_empty() && self.first_unreadable().is_none() {
            return;
        }
        let mut tail = self.tail.write();
        tail.drop_applied(index);
        self.len.store(tail.order.len(), Ordering::Release);
        // Only a snapshot can advance the state past an undecodable entry.
        if tail.last_unreadable <= index {
            tail.last_unreadable = 0;
            self.first_unreadable.store(ALL_READABLE, Ordering::Release);
        }
    }

    /// The index of the first undecodable log entry, if any.
    pub fn first_unreadable(&self) -> Option<u64> {
        Some(self.first_unreadable.load(Ordering::Acquire)).filter(|index| *index != ALL_READABLE)
    }

    /// Whether there are no pending effects.
    pub fn is_empty(&self) -> bool {
        self.len.load(Ordering::Acquire) == 0
    }

    /// Calls `visit` for each pending effect on `numbers`, with the number's position in the slice.
    pub fn find(&self, numbers: &[PhoneNumber], mut visit: impl FnMut(usize, &PendingEffect)) {
        if self.is_empty() {
            return;
        }
        let tail = self.tail.read();
        for (position, number) in numbers.iter().enumerate() {
            for (_, pending) in tail.by_number.get(number).into_iter().flatten() {
                visit(position, pending);
            }
        }
    }
}

// === impl UnappliedEntries ===

impl UnappliedEntries {
    fn truncate(&mut self, after_index: u64) {
        while let Some((index, numbers)) = self.order.pop_back_if(|(index, _)| *index > after_index) {
            self.remove_effects(index, &numbers);
        }
    }

    fn drop_applied(&mut self, through_index: u64) {
        while let Some((index, numbers)) = self.order.pop_front_if(|(index, _)| *index <= through_index) {
            self.remove_effects(index, &numbers);
        }
        if self.order.is_empty() {
            // Release the memory allocated during a burst.
            self.order.shrink_to(64);
            self.by_number.shrink_to(64);
        }
    }

    fn remove_effects(&mut self, index: u64, numbers: &[PhoneNumber]) {
        for number in numbers {
            if let Some(pending) = self.by_number.get_mut(number) {
                pending.retain(|(entry_index, _)| *entry_index != index);
                if pending.is_empty() {
                    self.by_number.remove(number);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use dnc_core::base::ids::{RegistryId, RequestId};
    use dnc_core::optouts::suppression::{Origin, Scope};
    use proptest::prelude::*;

    use super::*;

    fn number(offset: u64) -> PhoneNumber {
        PhoneNumber::from_u64(12_015_550_000 + offset).expect("a number")
    }

    fn suppressed(id: u64) -> PendingEffect {
        PendingEffect::Suppressed(OptOutMatch {
            registry: RegistryId(1),
            id: RequestId(id.into()),
            tenant: TenantId(1),
            scope: Scope::Tenant,
            origin: Origin::Consumer,
        })
    }

    fn all_effects(overlay: &Overlay) -> Vec<(usize, PendingEffect)> {
        let numbers: Vec<_> = (0..6).map(number).collect();
        let mut effects = Vec::new();
        overlay.find(&numbers, |position, pending| effects.push((position, pending.clone())));
        effects
    }

    #[test]
    fn effects_are_visible_until_applied_or_truncated() {
        let overlay = Overlay::default();
        let revoked = PendingEffect::Revoked(TenantId(1));
        overlay.add(1, vec![(number(1), suppressed(1)), (number(2), suppressed(2))]);
        overlay.add(4, vec![(number(1), revoked.clone())]);
        overlay.add(5, vec![(number(1), suppressed(5))]);
        assert_eq!(
            all_effects(&overlay),
            [(1, suppressed(1)), (1, revoked.clone()), (1, suppressed(5)), (2, suppressed(2))]
        );
        overlay.truncate(4);
        assert_eq!(all_effects(&overlay), [(1, suppressed(1)), (1, revoked.clone()), (2, suppressed(2))]);
        overlay.drop_applied(1);
        assert_eq!(all_effects(&overlay), [(1, revoked)]);
        overlay.drop_applied(9);
        assert!(overlay.is_empty());
        assert!(overlay.tail.read().by_number.is_empty());
    }

    #[test]
    fn unreadable_entry_is_tracked_until_truncated() {
        let overlay = Overlay::default();
        assert_eq!(overlay.first_unreadable(), None);
        overlay.add_unreadable(7);
        overlay.add_unreadable(9);
        overlay.drop_applied(7);
        assert_eq!(overlay.first_unreadable(), Some(7), "9 is not applied");
        overlay.truncate(8);
        assert_eq!(overlay.first_unreadable(), Some(7));
        overlay.truncate(6);
        assert_eq!(overlay.first_unreadable(), None);
        overlay.add_unreadable(7);
        overlay.drop_applied(8);
        assert_eq!(overlay.first_unreadable(), None, "a snapshot went past it");
    }

    proptest! {
        #[test]
        fn overlay_matches_model(
            steps in proptest::collection::vec((0u8..10, 0u64..6, 0u64..6), 0..60),
        ) {
            let overlay = Overlay::default();
            let mut model: Vec<(u64, u64)> = Vec::new();
            let (mut last, mut applied) = (0, 0);
            for (op, offset, count) in steps {
                match op {
                    0..6 => {
                        last += 1;
                        overlay.add(last, vec![(number(offset), suppressed(last))]);
                        model.push((last, offset));
                    }
                    6..8 => {
                        applied = (applied + count).min(last);
                        overlay.drop_applied(applied);
                        model.retain(|(index, _)| *index > applied);
                    }
                    _ => {
                        last = last.saturating_sub(count).max(applied);
                        overlay.truncate(last);
                        model.retain(|(index, _)| *index <= last);
                    }
                }
                let mut expected: Vec<_> = model.iter().map(|(index, n)| (*n as usize, suppressed(*index))).collect();
                expected.sort_by_key(|(position, _)| *position);
                prop_assert_eq!(all_effects(&overlay), expected);
                prop_assert_eq!(overlay.is_empty(), model.is_empty());
            }
        }
    }
}
