//! Deletes the list blocks (ranges of 10,000 numbers) that no retained version needs, one page at a time.
//!
//! The last page also deletes the metadata of dropped versions below the *floor*, and stores the floor so that they
//! cannot be re-created.

use std::collections::BTreeSet;
use std::ops::ControlFlow;

use dnc_consensus::ApplyTransaction;
use dnc_core::base::ids::{RegistryId, VersionId};
use dnc_core::codec;
use dnc_core::number::block::BlockId;
use dnc_core::shard::command::{MAX_SWEEP, ShardReply};

use super::ApplyResult;
use super::lists::{delete_block, put_meta, version_floor};
use crate::shard::prune::PrunePlan;
use crate::shard::versions::{self, VersionMeta, VersionPhase};
use crate::shard::{Shard, keys, limits, scan_from_uncached};

impl Shard {
    pub(super) fn prune(
        &self,
        registry: RegistryId,
        keep: &[VersionId],
        from: BlockId,
        limit: u32,
        tx: &mut ApplyTransaction<'_>,
    ) -> ApplyResult {
        limits::check_versions(keep)?;
        let keep: BTreeSet<VersionId> = keep.iter().copied().collect();
        let limit = limit.clamp(1, MAX_SWEEP) as usize;
        let plan = PrunePlan::new(&versions::registry_metas(tx.state(), registry)?, &keep);

        let mut stored: Vec<(BlockId, Vec<VersionId>)> = Vec::new();
        let mut next = None;
        let (prefix, start) = (keys::blocks(registry), keys::block_versions(registry, from));
        scan_from_uncached(tx.state(), &prefix, &start, |key, _| {
            let (block, version) = keys::parse_block(key)?;
            if let Some((last, versions)) = stored.last_mut()
                && *last == block
            {
                versions.push(version);
                return Ok(ControlFlow::Continue(()));
            }
            if stored.len() == limit {
                next = Some(block);
                return Ok(ControlFlow::Break(()));
            }
            stored.push((block, vec![version]));
            Ok(ControlFlow::Continue(()))
        })?;

        let mut deleted = 0;
        let mut still_stored = BTreeSet::new();
        for (block, versions) in stored {
            let needed = plan.needed_copies(&versions);
            for version in versions.iter().filter(|version| !needed.contains(version)) {
                delete_block(registry, block, *version, tx);
                deleted += 1;
            }
            still_stored.extend(needed.difference(&keep));
        }
        // Mark a version as dropped before any of its blocks disappear, so that readers stop using it.
        for version in &plan.to_drop {
            put_meta((registry, *version), &VersionMeta { ancestry: Vec::new(), state: VersionPhase::Dropped }, tx);
        }
        if next.is_none() {
            for version in &plan.to_purge {
                tx.delete(&keys::version(registry, *version));
            }
            if plan.floor > version_floor(tx.state(), registry)? {
                tx.put(&keys::version_floor(registry), &codec::encode(&plan.floor));
            }
        }
        tx.commit()?;
        for version in &plan.to_drop {
            self.versions.remove((registry, *version));
        }
        Ok(ShardReply::Pruned { deleted, next, still_stored: still_stored.into_iter().collect() })
    }
}
