//! Rows of a file that repeat an active opt-out, as a nightly export of the whole list does. They add no entry. The
//! entry remembers their imports instead, and ends only when all of them are undone. Needs feature level 7.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::base::ids::RequestId;
use crate::base::time::DAY_MS;
use crate::optouts::suppression::{Scope, Suppression, request_effective_ms};

/// After more imports than this, no undo ends an entry, and further ones cause no write.
pub const MAX_IMPORTS: usize = 32;
/// An upper bound on the encoded size of [`Repeats`].
pub const MAX_BYTES: usize = 128 + 2 * 20 * (MAX_IMPORTS + 1);

/// The imports that repeated an entry. It only grows, so that backups merge in any order.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Repeats {
    pub imports: BTreeSet<RequestId>,
    /// Those that were undone, and the act that added the entry if that was.
    pub undone: BTreeSet<RequestId>,
    /// Whether there were more than [`MAX_IMPORTS`]. The sets are then empty.
    pub is_permanent: bool,
    /// When the latest row without a date arrived, in Unix milliseconds, or 0. It may have been a new request.
    pub undated_ms: u64,
}

impl Repeats {
    pub fn merge(&mut self, other: &Self) {
        self.imports.extend(&other.imports);
        self.undone.extend(&other.undone);
        self.undated_ms = self.undated_ms.max(other.undated_ms);
        if other.is_permanent || self.is_permanent || self.imports.len() > MAX_IMPORTS {
            *self = Self { is_permanent: true, undated_ms: self.undated_ms, ..Self::default() };
        }
    }
}

impl Suppression {
    /// The position of the entry that this row repeats, among the `active` ones of its number and registry. The caller
    /// must also make sure that the row would end no exemption.
    pub fn repeated_entry<'a>(&self, active: impl Iterator<Item = &'a Suppression> + Clone) -> Option<usize> {
        let import = self.import?;
        let covering = active.enumerate().filter(|(_, entry)| {
            entry.import != self.import
                && entry.origin == self.origin
                && (entry.scope == Scope::Tenant || entry.scope == self.scope)
                && entry.expires_ms.unwrap_or(u64::MAX) >= self.expires_ms.unwrap_or(u64::MAX)
        });
        let time = |entry: &Suppression| entry.requested_ms.unwrap_or(entry.added_ms);
        // A request from a day on which none is known decides which past calls were violations, so it is stored once.
        let is_known =
            |ms: u64| covering.clone().any(|(_, entry)| time(entry) <= request_effective_ms(ms).max(ms + DAY_MS));
        if !self.requested_ms.is_none_or(is_known) {
            return None;
        }
        let late_enough = covering.filter(|(_, entry)| self.requested_ms.is_none_or(|ms| time(entry) >= ms));
        late_enough
            .min_by_key(|(_, entry)| (!entry.is_repeated_by(import), time(entry), entry.id))
            .map(|(index, _)| index)
    }

    /// Notes a row that repeats this entry.
    pub fn add_repeat(&mut self, row: &Suppression) {
        let undated_ms = if row.requested_ms.is_none() { row.added_ms } else { 0 };
        self.merge_repeats(&Repeats { imports: row.import.into_iter().collect(), undated_ms, ..Repeats::default() });
    }

    pub fn merge_repeats(&mut self, other: &Repeats) {
        self.repeats.get_or_insert_default().merge(other);
    }

    pub fn is_repeated_by(&self, import: RequestId) -> bool {
        self.repeats.as_ref().is_some_and(|repeats| repeats.imports.contains(&import))
    }

    /// The import, or else the request, that added the entry.
    pub fn first_act(&self) -> RequestId {
        self.import.unwrap_or(self.id)
    }

    /// Notes the undo of the first act or of a repeating import. Returns whether nothing is left that carries the entry.
    pub fn undo_act(&mut self, act: RequestId) -> bool {
        let first = self.first_act();
        let Some(repeats) = &mut self.repeats else { return true };
        repeats.merge(&Repeats { undone: [act].into(), ..Repeats::default() });
        repeats.undone.contains(&first) && repeats.imports.is_subset(&repeats.undone)
    }

    /// Whether an import still carries this entry that another copy of it does not know.
    pub fn has_repeats_beyond(&self, other: &Suppression) -> bool {
        let (Some(own), known) = (&self.repeats, other.repeats.clone().unwrap_or_default()) else { return false };
        !known.is_permanent
            && (own.is_permanent || own.imports.difference(&own.undone).any(|import| !known.imports.contains(import)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::ids::TenantId;
    use crate::optouts::suppression::Origin;

    const NOON: u64 = 100 * DAY_MS + DAY_MS / 2;

    fn row(import: u128, requested_ms: Option<u64>) -> Suppression {
        let base = Suppression::new(RequestId(1_000 + import), TenantId(1), Origin::Consumer, 200 * DAY_MS);
        Suppression { import: Some(RequestId(import)), requested_ms, ..base }
    }

    fn repeats(new: &Suppression, entry: &Suppression) -> bool {
        new.repeated_entry([entry].into_iter()).is_some()
    }

    #[test]
    fn row_repeats_only_an_entry_that_covers_at_least_as_much() {
        let (entry, new) = (row(1, Some(NOON)), row(2, Some(NOON)));
        let brand = || Scope::Brand("solar".into());
        assert!(repeats(&new, &entry));
        assert!(repeats(&Suppression { scope: brand(), expires_ms: Some(9), ..new.clone() }, &entry));
        assert!(repeats(&row(2, None), &entry));
        assert!(!repeats(&Suppression { import: None, ..new.clone() }, &entry), "only a file's row");
        assert!(!repeats(&row(1, Some(NOON)), &entry), "each row of one file is evidence");
        assert!(!repeats(&new, &Suppression { origin: Origin::Company, ..entry.clone() }));
        assert!(!repeats(&new, &Suppression { scope: brand(), ..entry.clone() }));
        assert!(!repeats(&new, &Suppression { expires_ms: Some(u64::MAX - 1), ..entry.clone() }));
    }

    #[test]
    fn later_request_or_one_from_an_unknown_day_is_no_repeat() {
        let entry = row(1, Some(NOON));
        assert!(!repeats(&row(2, Some(NOON + 1)), &entry));
        assert!(repeats(&row(2, Some(100 * DAY_MS)), &entry), "the same day, without a time");
        assert!(!repeats(&row(2, Some(90 * DAY_MS)), &entry));
        let both = [entry, row(2, Some(90 * DAY_MS))];
        assert_eq!(row(3, Some(90 * DAY_MS)).repeated_entry(both.iter()), Some(1));
    }

    #[test]
    fn entry_ends_with_the_last_of_its_imports_in_any_order() {
        for order in [[1, 2, 3], [3, 2, 1], [2, 1, 3]] {
            let mut entry = row(1, None);
            [2, 3].into_iter().for_each(|import| entry.add_repeat(&row(import, None)));
            assert_eq!(order.map(|import| entry.undo_act(RequestId(import))), [false, false, true]);
        }
    }

    #[test]
    fn entry_with_too_many_imports_stops_changing_and_survives_every_undo() {
        let (mut entry, imports) = (row(0, Some(NOON)), 1..=MAX_IMPORTS as u128 + 1);
        imports.clone().for_each(|import| entry.add_repeat(&row(import, Some(NOON))));
        let before = entry.clone();
        entry.add_repeat(&row(99, Some(NOON)));
        assert!(imports.chain([0, 99]).all(|import| !entry.undo_act(RequestId(import))));
        assert_eq!(entry, before);
    }
}
