//! Applies the commands that stage, amend, seal (complete) and drop versions of imported lists.
//!
//! A version stores only the blocks (ranges of 10,000 numbers) that differ from its parent. Its *ancestry* is the
//! parent and earlier ancestors, newest first. Staging takes a *run*, the full content of a range of blocks. Amending
//! takes the additions and deletions of a change list.

use std::sync::Arc;

use dnc_consensus::{ApplyTransaction, Keyspace};
use dnc_core::base::ids::{RegistryId, VersionId};
use dnc_core::codec;
use dnc_core::number::block::BlockId;
use dnc_core::shard::command::{BlockEdit, BlockRun, SealSummary, ShardRejection, ShardReply};

use super::{ApplyError, ApplyResult};
use crate::shard::stage::{self, Difference};
use crate::shard::versions::{self, VersionKey, VersionMeta, VersionPhase};
use crate::shard::{ResidentVersion, Shard, ShardError, keys, limits, records};

/// The progress of the version that a command targets.
enum Progress {
    /// Nothing has been stored yet.
    New,
    /// The version accepts more blocks.
    Staging,
    /// The version is complete.
    Sealed(SealSummary),
}

impl Shard {
    pub(super) fn stage(
        &self,
        key: VersionKey,
        ancestry: Vec<VersionId>,
        run: BlockRun,
        tx: &mut ApplyTransaction<'_>,
    ) -> ApplyResult {
        stage::check_run(&run, self.id, self.shard_count)?;
        let counts = self.update_staged(key, ancestry, tx, |parent, staged| stage::diff_run(run, parent, staged))?;
        Ok(ShardReply::Staged(counts))
    }

    pub(super) fn amend(
        &self,
        key: VersionKey,
        ancestry: Vec<VersionId>,
        edits: Vec<BlockEdit>,
        tx: &mut ApplyTransaction<'_>,
    ) -> ApplyResult {
        stage::check_edits(&edits, self.id, self.shard_count)?;
        let counts =
            self.update_staged(key, ancestry, tx, |parent, staged| stage::apply_edits(&edits, parent, staged))?;
        Ok(ShardReply::Amended(counts))
    }

    /// Stages the blocks that `difference` computes from the parent and the already staged blocks, and returns its
    /// counts.
    fn update_staged<T>(
        &self,
        key: VersionKey,
        ancestry: Vec<VersionId>,
        tx: &mut ApplyTransaction<'_>,
        difference: impl FnOnce(&ResidentVersion, &stage::Blocks) -> (Difference, T),
    ) -> Result<T, ApplyError> {
        let progress = self.version_progress(key, &ancestry, tx.state())?;
        if let Progress::Sealed(_) = progress {
            return Err(ShardRejection::Sealed.into());
        }
        let parent = self.parent_content(key.0, &ancestry, tx.state())?;
        let staged = self.versions.staged_blocks(key);
        let (Difference { changed, mut unchanged }, counts) = difference(&parent, &staged);
        unchanged.retain(|id| staged.contains_key(id));
        drop(staged);
        for (id, block) in &changed {
            tx.put(&keys::block(key.0, *id, key.1), block.as_bytes());
        }
        for id in &unchanged {
            tx.delete(&keys::block(key.0, *id, key.1));
        }
        if let Progress::New = progress {
            put_meta(key, &VersionMeta { ancestry, state: VersionPhase::Staging }, tx);
        }
        tx.commit()?;
        self.versions.update_staged(key, changed, &unchanged);
        Ok(counts)
    }

    pub(super) fn seal(&self, key: VersionKey, ancestry: Vec<VersionId>, tx: &mut ApplyTransaction<'_>) -> ApplyResult {
        if let Progress::Sealed(summary) = self.version_progress(key, &ancestry, tx.state())? {
            return Ok(ShardReply::Sealed(summary));
        }
        let parent = self.parent_content(key.0, &ancestry, tx.state())?;
        let resident = Arc::new(parent.with_changes(self.versions.staged_blocks(key).iter()));
        let summary = resident.summary();
        // A restarted replica must be able to reload a sealed version. It could not if the ancestry omitted a version
        // that supplies blocks to the parent.
        if !versions::is_reloadable(tx.state(), key, &ancestry, summary)? {
            return Err(ShardRejection::AncestryMismatch.into());
        }
        put_meta(key, &VersionMeta { ancestry, state: VersionPhase::Sealed(summary) }, tx);
        tx.commit()?;
        self.versions.insert_sealed(key, resident);
        Ok(ShardReply::Sealed(summary))
    }

    pub(super) fn drop_version(&self, key: VersionKey, tx: &mut ApplyTransaction<'_>) -> ApplyResult {
        match versions::read_meta(tx.state(), key)?.map(|meta| meta.state) {
            Some(VersionPhase::Dropped) => return Ok(ShardReply::Done),
            // The version was already dropped, and its metadata deleted.
            None if key.1 < version_floor(tx.state(), key.0)? => return Ok(ShardReply::Done),
            None => {}
            Some(VersionPhase::Staging) => {
                for id in self.versions.staged_blocks(key).keys() {
                    tx.delete(&keys::block(key.0, *id, key.1));
                }
            }
            Some(VersionPhase::Sealed(_)) => {
                let metas = versions::registry_metas(tx.state(), key.0)?;
                let is_staging_child =
                    |meta: &VersionMeta| meta.state == VersionPhase::Staging && meta.ancestry.first() == Some(&key.1);
                if metas.iter().any(|(_, meta)| is_staging_child(meta)) {
                    return Err(ShardRejection::VersionInUse.into());
                }
                // Keep its blocks, which descendants may share. Pruning deletes those that no version needs.
            }
        }
        put_meta(key, &VersionMeta { ancestry: Vec::new(), state: VersionPhase::Dropped }, tx);
        tx.commit()?;
        self.versions.remove(key);
        Ok(ShardReply::Done)
    }

    /// Returns a version's progress. Rejects the command if the version was dropped, or if `ancestry` is invalid or
    /// differs from the one that the version started with.
    fn version_progress(
        &self,
        key: VersionKey,
        ancestry: &[VersionId],
        state: &Keyspace,
    ) -> Result<Progress, ApplyError> {
        limits::check_versions(ancestry)?;
        if let Some(meta) = versions::read_meta(state, key)? {
            return match meta.state {
                VersionPhase::Dropped => Err(ShardRejection::Dropped.into()),
                _ if meta.ancestry != ancestry => Err(ShardRejection::AncestryMismatch.into()),
                VersionPhase::Staging => Ok(Progress::Staging),
                VersionPhase::Sealed(summary) => Ok(Progress::Sealed(summary)),
            };
        }
        if key.1 < version_floor(state, key.0)? {
            return Err(ShardRejection::Dropped.into());
        }
        let Some((parent, older_ancestors)) = ancestry.split_first() else {
            return Ok(Progress::New);
        };
        let meta = versions::read_meta(state, (key.0, *parent))?;
        let Some(VersionMeta { ancestry: parent_ancestry, state: VersionPhase::Sealed(_) }) = meta else {
            return Err(ShardRejection::NoParent.into());
        };
        // The catalog may have forgotten some of the parent's ancestors, so a subsequence is enough. IDs must increase,
        // so that the newest version in a lineage has the highest ID.
        let mut remaining = parent_ancestry.iter();
        let is_subsequence = older_ancestors.iter().all(|version| remaining.any(|ancestor| ancestor == version));
        let is_descending = key.1 > *parent && ancestry.is_sorted_by(|newer, older| newer > older);
        if is_subsequence && is_descending { Ok(Progress::New) } else { Err(ShardRejection::AncestryMismatch.into()) }
    }

    /// The content of the parent version, which is empty for a first version.
    fn parent_content(
        &self,
        registry: RegistryId,
        ancestry: &[VersionId],
        state: &Keyspace,
    ) -> Result<Arc<ResidentVersion>, ApplyError> {
        let Some(parent) = ancestry.first() else {
            return Ok(Arc::default());
        };
        match self.versions.content(state, (registry, *parent)) {
            Ok(content) => Ok(content),
            Err(ShardError::NotSealed(..)) => Err(ShardRejection::NoParent.into()),
            Err(error) => Err(error.into()),
        }
    }
}

/// A version below the floor that has no metadata was dropped and purged.
pub(super) fn version_floor(state: &Keyspace, registry: RegistryId) -> Result<VersionId, ShardError> {
    Ok(records::read(state, &keys::version_floor(registry))?.unwrap_or(VersionId(0)))
}

pub(super) fn put_meta(key: VersionKey, meta: &VersionMeta, tx: &mut ApplyTransaction<'_>) {
    tx.put(&keys::version(key.0, key.1), &codec::encode(meta));
}

pub(super) fn delete_block(registry: RegistryId, block: BlockId, version: VersionId, tx: &mut ApplyTransaction<'_>) {
    tx.delete(&keys::block(registry, block, version));
}
