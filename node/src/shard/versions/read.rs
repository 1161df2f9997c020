//! Loads list versions from disk. A version stores only its changed blocks (ranges of 10,000 numbers) and inherits the
//! rest from its ancestors. It is *staged* during its import, and then *sealed* with a summary: its checksum and count
//! of numbers.

use std::collections::BTreeSet;
use std::ops::ControlFlow;

use dnc_consensus::Keyspace;
use dnc_core::base::ids::{RegistryId, VersionId};
use dnc_core::number::block::{Block, BlockId};
use dnc_core::shard::command::SealSummary;

use super::{VersionKey, VersionMeta, VersionPhase, read_meta};
use crate::shard::prune::lineage;
use crate::shard::resident::ResidentVersion;
use crate::shard::stage::Blocks;
use crate::shard::{ShardError, keys, scan_from_uncached, scan_uncached};

/// The loaded content of a version.
pub enum LoadedVersion {
    /// Only the blocks staged so far.
    Staged(Blocks),
    /// The complete version, including inherited blocks.
    Sealed(ResidentVersion),
}

/// A version that is being read.
struct VersionLoader {
    version: VersionId,
    state: VersionPhase,
    /// The versions that supply blocks. For a staged version, this is only itself.
    lineage: BTreeSet<VersionId>,
    blocks: Vec<(BlockId, Block)>,
}

/// Loads several versions of a registry in one scan, so that they share their common blocks in memory. A version that
/// does not match its summary is an error, because a missing block would make listed numbers CLEAR.
pub fn read_versions(
    state: &Keyspace,
    registry: RegistryId,
    versions: Vec<(VersionId, VersionMeta)>,
) -> Result<Vec<(VersionId, LoadedVersion)>, ShardError> {
    let mut loaders: Vec<VersionLoader> = versions
        .into_iter()
        .map(|(version, meta)| {
            let ancestry: &[VersionId] = if meta.state == VersionPhase::Staging { &[] } else { &meta.ancestry };
            VersionLoader { version, state: meta.state, lineage: lineage(version, ancestry), blocks: Vec::new() }
        })
        .collect();
    read_into(state, registry, &mut loaders)?;
    loaders
        .into_iter()
        .map(|loader| {
            let VersionLoader { version, state, blocks, .. } = loader;
            let content = match state {
                VersionPhase::Sealed(summary) => {
                    let resident = ResidentVersion::new(blocks);
                    if resident.summary() != summary {
                        return Err(ShardError::ChecksumMismatch(registry, version));
                    }
                    LoadedVersion::Sealed(resident)
                }
                VersionPhase::Staging | VersionPhase::Dropped => LoadedVersion::Staged(blocks.into_iter().collect()),
            };
            Ok((version, content))
        })
        .collect()
}

/// For each loader, reads the newest copy of every block in its lineage.
fn read_into(state: &Keyspace, registry: RegistryId, loaders: &mut [VersionLoader]) -> Result<(), ShardError> {
    if loaders.is_empty() {
        return Ok(());
    }
    // Keys are ordered by block and then by version, so a later copy replaces an earlier one.
    scan_uncached(state, &keys::blocks(registry), |block_key, value| {
        let (id, version) = keys::parse_block(block_key)?;
        let mut decoded = None;
        for loader in loaders.iter_mut().filter(|loader| loader.lineage.contains(&version)) {
            let block = match &decoded {
                Some(block) => Block::clone(block),
                None => decoded.insert(Block::from_bytes(value)?).clone(),
            };
            match loader.blocks.last_mut() {
                Some((last, older)) if *last == id => *older = block,
                _ => loader.blocks.push((id, block)),
            }
        }
        Ok(())
    })
}

/// Loads a sealed version and verifies it against `summary`.
pub fn read_sealed(
    state: &Keyspace,
    key: VersionKey,
    ancestry: &[VersionId],
    summary: SealSummary,
) -> Result<ResidentVersion, ShardError> {
    let resident = read_lineage(state, key, ancestry)?;
    if resident.summary() == summary { Ok(resident) } else { Err(ShardError::ChecksumMismatch(key.0, key.1)) }
}

/// Whether loading a version from disk with `ancestry` would reproduce `summary`, which was computed from its parent
/// and staged blocks.
///
/// Staged blocks are stored as they are staged, and the parent was verified when it was sealed. So nothing needs to be
/// read, unless `ancestry` omits a version that supplies blocks to the parent. The catalog omits versions that it
/// believes have no stored blocks.
pub fn is_reloadable(
    state: &Keyspace,
    key: VersionKey,
    ancestry: &[VersionId],
    summary: SealSummary,
) -> Result<bool, ShardError> {
    let omitted: BTreeSet<VersionId> = match ancestry.split_first() {
        None => BTreeSet::new(),
        Some((parent, older_ancestors)) => match read_meta(state, (key.0, *parent))? {
            Some(VersionMeta { ancestry, state: VersionPhase::Sealed(_) }) => {
                ancestry.into_iter().filter(|version| !older_ancestors.contains(version)).collect()
            }
            _ => return Ok(false),
        },
    };
    if !has_stored_blocks(state, key.0, &omitted)? {
        return Ok(true);
    }
    Ok(read_lineage(state, key, ancestry)?.summary() == summary)
}

/// Whether any of `versions` has a stored block.
fn has_stored_blocks(
    state: &Keyspace,
    registry: RegistryId,
    versions: &BTreeSet<VersionId>,
) -> Result<bool, ShardError> {
    let mut found = false;
    if versions.is_empty() {
        return Ok(found);
    }
    let prefix = keys::blocks(registry);
    scan_from_uncached(state, &prefix, &prefix, |block_key, _| {
        found = versions.contains(&keys::parse_block(block_key)?.1);
        Ok(if found { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
    })?;
    Ok(found)
}

/// Loads a version from its own blocks and those of its ancestors, whether or not it is sealed.
fn read_lineage(state: &Keyspace, key: VersionKey, ancestry: &[VersionId]) -> Result<ResidentVersion, ShardError> {
    let lineage = lineage(key.1, ancestry);
    let mut loader = [VersionLoader { version: key.1, state: VersionPhase::Staging, lineage, blocks: Vec::new() }];
    read_into(state, key.0, &mut loader)?;
    let [VersionLoader { blocks, .. }] = loader;
    Ok(ResidentVersion::new(blocks))
}
