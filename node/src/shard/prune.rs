//! Decides which list versions and blocks (ranges of 10,000 numbers) can be pruned. No I/O.
//!
//! A version reads each block from the newest version in its *lineage* (itself and its ancestors) that stored the
//! block. So a stored block is needed only if it is the newest in the lineage of a retained version.

use std::collections::BTreeSet;

use dnc_core::base::ids::VersionId;

use super::versions::{VersionMeta, VersionPhase};

/// The versions of a registry to retain and to drop.
#[derive(Debug, PartialEq, Eq)]
pub struct PrunePlan {
    /// The lineages of the versions that must stay readable.
    lineages: Vec<BTreeSet<VersionId>>,
    /// Sealed (complete) versions that are no longer needed.
    pub to_drop: Vec<VersionId>,
    /// Versions whose metadata can be deleted once their blocks are gone.
    pub to_purge: Vec<VersionId>,
    /// A version below this one that has no metadata must not be re-created.
    pub floor: VersionId,
}

// === impl PrunePlan ===

impl PrunePlan {
    /// Plans the pruning of a registry's versions. In addition to `keep`, the plan retains:
    ///
    /// - versions that are being staged, and their parents;
    /// - sealed versions newer than all of `keep`, which were created after `keep` was computed.
    pub fn new(metas: &[(VersionId, VersionMeta)], keep: &BTreeSet<VersionId>) -> PrunePlan {
        let newest = keep.last().copied().unwrap_or(VersionId(0));
        let floor = keep.first().copied().unwrap_or(VersionId(0));
        let is_staging = |meta: &VersionMeta| meta.state == VersionPhase::Staging;
        let parents: BTreeSet<VersionId> = metas
            .iter()
            .filter(|(_, meta)| is_staging(meta))
            .filter_map(|(_, meta)| meta.ancestry.first().copied())
            .collect();
        let mut plan = PrunePlan { lineages: Vec::new(), to_drop: Vec::new(), to_purge: Vec::new(), floor };
        for (version, meta) in metas {
            let is_retained = match meta.state {
                VersionPhase::Staging => true,
                VersionPhase::Sealed(_) => keep.contains(version) || parents.contains(version) || *version > newest,
                VersionPhase::Dropped => false,
            };
            if is_retained {
                plan.lineages.push(lineage(*version, &meta.ancestry));
                continue;
            }
            if meta.state != VersionPhase::Dropped {
                plan.to_drop.push(*version);
            }
            if *version < floor {
                plan.to_purge.push(*version);
            }
        }
        plan
    }

    /// Given the versions that store a copy of one block, returns those whose copy is still needed.
    pub fn needed_copies(&self, stored: &[VersionId]) -> BTreeSet<VersionId> {
        let newest_in = |lineage: &BTreeSet<VersionId>| stored.iter().filter(|version| lineage.contains(version)).max();
        self.lineages.iter().filter_map(newest_in).copied().collect()
    }
}

/// A version and its ancestors.
pub fn lineage(version: VersionId, ancestry: &[VersionId]) -> BTreeSet<VersionId> {
    ancestry.iter().copied().chain([version]).collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use dnc_core::shard::command::SealSummary;
    use proptest::prelude::*;

    use super::*;

    const SEALED: VersionPhase = VersionPhase::Sealed(SealSummary { checksum: 0, numbers: 0 });

    /// Models one registry in one shard: the stored copies of each block, and the expected content of each version.
    #[derive(Default)]
    struct Model {
        stored: BTreeMap<u64, BTreeMap<VersionId, u8>>,
        metas: BTreeMap<VersionId, VersionMeta>,
        content: BTreeMap<VersionId, BTreeMap<u64, u8>>,
        last_version: u64,
    }

    impl Model {
        /// Creates a version from `parent`. A value of 0 means that the block is deleted.
        fn import(&mut self, parent: Option<VersionId>, changes: &BTreeMap<u64, u8>, seal: bool) -> VersionId {
            self.last_version += 1;
            let version = VersionId(self.last_version);
            let ancestry: Vec<VersionId> = parent
                .iter()
                .copied()
                .chain(parent.iter().flat_map(|parent| self.metas[parent].ancestry.iter().copied()))
                .collect();
            let mut content = parent.map_or_else(BTreeMap::new, |parent| self.content[&parent].clone());
            for (block, value) in changes {
                self.stored.entry(*block).or_default().insert(version, *value);
                content.insert(*block, *value);
            }
            let state = if seal { SEALED } else { VersionPhase::Staging };
            self.metas.insert(version, VersionMeta { ancestry, state });
            self.content.insert(version, content);
            version
        }

        fn read(&self, version: VersionId) -> BTreeMap<u64, u8> {
            let lineage = lineage(version, &self.metas[&version].ancestry);
            let newest = |stored: &BTreeMap<VersionId, u8>| {
                stored.iter().rev().find(|(version, _)| lineage.contains(version)).map(|(_, value)| *value)
            };
            self.stored.iter().filter_map(|(block, stored)| Some((*block, newest(stored)?))).collect()
        }

        fn prune(&mut self, keep: &BTreeSet<VersionId>, page_size: usize) {
            let (mut from, mut more) = (0, true);
            while more {
                let metas: Vec<_> = self.metas.iter().map(|(id, meta)| (*id, meta.clone())).collect();
                let plan = PrunePlan::new(&metas, keep);
                let blocks: Vec<u64> = self.stored.range(from..).map(|(block, _)| *block).take(page_size + 1).collect();
                more = blocks.len() > page_size;
                from = blocks.last().copied().unwrap_or(0);
                for block in blocks.into_iter().take(page_size) {
                    let stored = self.stored.get_mut(&block).expect("listed");
                    let needed = plan.needed_copies(&stored.keys().copied().collect::<Vec<_>>());
                    stored.retain(|version, _| needed.contains(version));
                }
                for version in &plan.to_drop {
                    self.metas.insert(*version, VersionMeta { ancestry: vec![], state: VersionPhase::Dropped });
                }
                if !more {
                    plan.to_purge.iter().for_each(|version| drop(self.metas.remove(version)));
                }
            }
            self.stored.retain(|_, stored| !stored.is_empty());
        }
    }

    #[derive(Clone, Debug)]
    enum Step {
        /// Derives a version from the active one. If the flag is set, seals and activates it.
        Import(BTreeMap<u64, u8>, bool),
        /// Makes an older version active again.
        Rollback(usize),
        /// Prunes all but the active version and the newest N. The fields are N and the page size.
        Prune(usize, usize),
    }

    fn step() -> impl Strategy<Value = Step> {
        let changes = proptest::collection::btree_map(0u64..8, 0u8..4, 0..6);
        prop_oneof![
            4 => (changes, prop::bool::weighted(0.8)).prop_map(|(changes, seal)| Step::Import(changes, seal)),
            1 => (0usize..6).prop_map(Step::Rollback),
            2 => (0usize..4, 1usize..5).prop_map(|(newest, page_size)| Step::Prune(newest, page_size)),
        ]
    }

    proptest! {
        #[test]
        fn pruning_preserves_content_of_retained_versions(steps in proptest::collection::vec(step(), 0..40)) {
            let mut model = Model::default();
            let mut active = None;
            for step in steps {
                let sealed: Vec<VersionId> =
                    model.metas.iter().filter(|(_, meta)| meta.state == SEALED).map(|(id, _)| *id).collect();
                match step {
                    Step::Import(changes, seal) => {
                        let version = model.import(active, &changes, seal);
                        active = if seal { Some(version) } else { active };
                    }
                    Step::Rollback(index) => active = sealed.iter().rev().nth(index).copied().or(active),
                    Step::Prune(newest, page_size) => {
                        let keep: BTreeSet<VersionId> =
                            sealed.iter().rev().take(newest).copied().chain(active).collect();
                        model.prune(&keep, page_size);
                        for version in &keep {
                            prop_assert_eq!(model.metas[version].state, SEALED);
                        }
                        // Pruning again deletes nothing.
                        let before = model.stored.clone();
                        model.prune(&keep, 100);
                        prop_assert_eq!(&model.stored, &before);
                    }
                }
                for (version, meta) in &model.metas {
                    if meta.state != VersionPhase::Dropped {
                        prop_assert_eq!(&model.read(*version), &model.content[version], "version {}", version);
                    }
                }
            }
        }
    }

    #[test]
    fn plan_drops_unneeded_versions_and_retains_newer_ones() {
        let mut model = Model::default();
        let first = model.import(None, &BTreeMap::from([(1, 1), (2, 1)]), /* seal */ true);
        let second = model.import(Some(first), &BTreeMap::from([(2, 2)]), /* seal */ true);
        let staging = model.import(Some(first), &BTreeMap::from([(1, 3)]), /* seal */ false);
        let third = model.import(Some(second), &BTreeMap::from([(2, 3)]), /* seal */ true);
        let late = model.import(Some(third), &BTreeMap::from([(3, 4)]), /* seal */ true);
        let metas: Vec<_> = model.metas.iter().map(|(id, meta)| (*id, meta.clone())).collect();
        let plan = PrunePlan::new(&metas, &BTreeSet::from([third]));
        // `first` is the parent of a staging version, and `late` is newer than the keep set.
        assert_eq!(plan.to_drop, [second]);
        assert_eq!(plan.to_purge, [second]);
        assert_eq!(plan.floor, third);
        assert_eq!(plan.needed_copies(&[first, second, third]), BTreeSet::from([first, third]));
        assert_eq!(plan.needed_copies(&[second]), BTreeSet::from([second]), "the third version inherits this block");
        assert_eq!(plan.needed_copies(&[first, staging]), BTreeSet::from([first, staging]));
        assert_eq!(plan.needed_copies(&[late]), BTreeSet::from([late]));
        let empty_plan = PrunePlan::new(&metas, &BTreeSet::new());
        assert_eq!((empty_plan.to_drop, empty_plan.to_purge), (vec![], vec![]));
    }
}
