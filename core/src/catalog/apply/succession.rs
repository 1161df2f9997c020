//! Applies the changes that relate a cluster to its predecessors, its successors and its backups. All need feature
//! level 6.

use std::collections::BTreeMap;

use crate::base::release::LEVEL_6;
use crate::catalog::succession::{MAX_PREDECESSORS, MAX_SUCCESSORS};
use crate::catalog::{Catalog, CatalogRejection, Decision, Replacement, RestoreKind};

impl Catalog {
    pub(super) fn set_restore_kind(&mut self, cluster: u128, kind: RestoreKind) -> Result<Decision, CatalogRejection> {
        self.check_level(LEVEL_6)?;
        let is_source = self.restored.as_ref().is_some_and(|restored| restored.cluster == cluster);
        if kind == RestoreKind::Copy && is_source && self.predecessors.takes_over {
            return Err(CatalogRejection::AlreadyTakenOver);
        }
        if self.predecessors.kinds.insert(cluster, kind) != Some(kind) {
            self.bump_revision();
        }
        self.success()
    }

    pub(super) fn extend_restore(
        &mut self,
        complete_through_ms: Option<u64>,
        merged_changes: BTreeMap<u128, u64>,
    ) -> Result<Decision, CatalogRejection> {
        self.check_level(LEVEL_6)?;
        let restored = self.restored.as_mut().ok_or(CatalogRejection::NotRestored)?;
        let mut merged = self.predecessors.merged_changes.clone();
        for (cluster, changes) in merged_changes {
            merged.entry(cluster).and_modify(|known| *known = changes.max(*known)).or_insert(changes);
        }
        if merged.len() > MAX_PREDECESSORS {
            return Err(CatalogRejection::Full("predecessors".into()));
        }
        let mut changed = merged != self.predecessors.merged_changes;
        self.predecessors.merged_changes = merged;
        if let (Some(details), Some(ms), true) = (&mut restored.details, complete_through_ms, restored.unconfirmed) {
            changed |= std::mem::replace(&mut details.complete_through_ms, ms) != ms;
        }
        if changed {
            // The change log copies the catalog when the view changes. A more complete restore can still replace this one.
            let is_replaceable = self.replaceable_restore().is_some();
            let view_revision = self.bump_view_revision();
            if is_replaceable {
                self.predecessors.restored_view_revision = view_revision;
            }
        }
        self.success()
    }

    pub(super) fn take_over(&mut self) -> Result<Decision, CatalogRejection> {
        self.check_level(LEVEL_6)?;
        self.restored.as_ref().ok_or(CatalogRejection::NotRestored)?;
        if !matches!(self.restore_kind(), Some(RestoreKind::Replaces { .. })) {
            return Err(CatalogRejection::NotReplacement);
        }
        if !std::mem::replace(&mut self.predecessors.takes_over, true) {
            self.note_cutover();
            self.bump_revision();
        }
        self.success()
    }

    pub(super) fn reopen_restore(&mut self) -> Result<Decision, CatalogRejection> {
        self.check_level(LEVEL_6)?;
        let restored = self.restored.as_mut().ok_or(CatalogRejection::NotRestored)?;
        if !std::mem::replace(&mut restored.unconfirmed, true) {
            self.bump_view_revision();
        }
        self.success()
    }

    pub(super) fn await_archive(&mut self, owner: u128) -> Result<Decision, CatalogRejection> {
        self.check_level(LEVEL_6)?;
        if self.audit.log.is_none() && self.audit.awaited_archive.replace(owner) != Some(owner) {
            self.bump_revision();
        }
        self.success()
    }

    /// Ignores a replacement that is older than the recorded one, so that a slow router cannot undo a lift.
    pub(super) fn set_successor(
        &mut self,
        cluster: u128,
        replacement: Replacement,
    ) -> Result<Decision, CatalogRejection> {
        self.check_level(LEVEL_6)?;
        match self.successors.get(&cluster) {
            None if self.successors.len() >= MAX_SUCCESSORS => return Err(CatalogRejection::Full("successors".into())),
            Some(recorded) if *recorded >= replacement => return self.success(),
            _ => {}
        }
        self.successors.insert(cluster, replacement);
        // Nodes report the view revision with every response, so no router misses this change.
        self.bump_view_revision();
        self.success()
    }

    pub(super) fn set_backup_key(&mut self, key: String) -> Result<Decision, CatalogRejection> {
        self.check_level(LEVEL_6)?;
        if self.backup_key.as_ref() != Some(&key) {
            self.backup_key = Some(key);
            self.bump_revision();
        }
        self.success()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::ReplacementState::{Contested, Lifted, Stopped};
    use crate::catalog::testing::bootstrapped;
    use crate::catalog::{Change, Fence};

    #[test]
    fn lifted_mark_stays_lifted_until_the_successor_writes_a_later_one() {
        let mut catalog = Catalog { level: LEVEL_6, ..bootstrapped() };
        let replaced = Some(Fence::Replaced { successor: 7 });
        for (at_ms, state, fence) in [
            (5, Contested, None),
            (5, Stopped, replaced),
            (5, Contested, replaced),
            (5, Lifted, None),
            (5, Stopped, None),
            (0, Stopped, None),
            (6, Stopped, replaced),
        ] {
            catalog.apply(Change::SetSuccessor { cluster: 7, replacement: Replacement { at_ms, state } });
            assert_eq!(catalog.fence(), fence, "{at_ms} {state:?}");
        }
    }
}
