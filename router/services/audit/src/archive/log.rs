//! Reads and appends to the archive's Merkle log, which is stored as tiles (files of hashes) and bundles (files of
//! entries). Every tile is verified against the checkpoint's root hash before it is used.

use std::collections::HashMap;
use std::ops::Range;
use std::sync::Arc;

use dnc_proof::checkpoint::Checkpoint;
use dnc_proof::entry::Entry;
use dnc_proof::merkle::{self, Hash, Tree};
use dnc_proof::note::{PublicKey, SigningKey};
use dnc_proof::tiles::{self, Edge, Tile, WIDTH};
use futures::future::try_join_all;
use parking_lot::Mutex;

use super::name::BlockName;
use super::storage::ArchiveStorage;
use crate::Error;

/// Contains the newest checkpoint.
pub const CHECKPOINT_FILE: &str = "checkpoint";
/// Contains the newest checkpoint that witnesses have signed.
pub const WITNESSED_FILE: &str = "witnessed";
/// Limits the cache of full tiles to 8 MB.
const MAX_CACHED_TILES: usize = 1_024;

/// The log as it was at one checkpoint.
pub struct Log {
    storage: ArchiveStorage,
    edge: Edge,
    checkpoint: Checkpoint,
    tile_cache: Mutex<HashMap<Tile, Arc<[Hash]>>>,
}

/// Reads a checkpoint and verifies its signature. Returns `None` if the file does not exist.
pub async fn read_checkpoint(
    storage: &ArchiveStorage,
    file: &str,
    key: &PublicKey,
) -> Result<Option<Checkpoint>, Error> {
    let Some(note) = storage.read(file).await? else { return Ok(None) };
    Checkpoint::open(&String::from_utf8_lossy(&note), key).map(Some).map_err(|error| Error::corrupt(file, error))
}

/// Reads a tile or bundle. A partial one may be deleted once the full one exists, so this falls back to the full one,
/// which starts with the same bytes.
pub async fn read_tile_file(storage: &ArchiveStorage, tile: Tile, path: fn(Tile) -> String) -> Result<Vec<u8>, Error> {
    match storage.read(&path(tile)).await? {
        Some(bytes) => Ok(bytes),
        None => storage.read(&path(tile.full())).await?.ok_or_else(|| Error::missing(path(tile))),
    }
}

/// Returns the first `tile.width` entries of a bundle.
pub fn parse_bundle(bundle: &[u8], tile: Tile) -> Result<Vec<&[u8]>, Error> {
    let entries = tiles::entries(bundle).and_then(|all| Some(all.get(..tile.width as usize)?.to_vec()));
    entries.ok_or_else(|| Error::corrupt(tile.bundle_path(), "its entries are missing or malformed"))
}

async fn read_hashes(storage: &ArchiveStorage, tile: Tile) -> Result<Vec<Hash>, Error> {
    let bytes = read_tile_file(storage, tile, Tile::path).await?;
    let hashes = bytes.as_chunks().0.get(..tile.width as usize);
    hashes.map(<[Hash]>::to_vec).ok_or_else(|| Error::corrupt(tile.path(), "it is truncated"))
}

/// Reads the right edge of `tree`: its partial tiles. Fails if the stored files do not match the tree.
pub async fn read_edge(storage: &ArchiveStorage, tree: &Tree) -> Result<Edge, Error> {
    let partial = Tile::partial(tree.size).map(async |tile| Ok::<_, Error>((tile, read_hashes(storage, tile).await?)));
    let tiles = try_join_all(partial.collect::<Vec<_>>()).await?;
    let last = Tile::containing(0, tree.size, tree.size);
    let bundle = if last.width > 0 { read_tile_file(storage, last, Tile::bundle_path).await? } else { Vec::new() };
    let edge = Edge::from_tiles(tree, tiles, &parse_bundle(&bundle, last)?);
    edge.ok_or_else(|| Error::corrupt("tile/", format!("its last files do not match the log at {} entries", tree.size)))
}

// === impl Log ===

impl Log {
    pub async fn open(storage: &ArchiveStorage, checkpoint: Checkpoint) -> Result<Log, Error> {
        let edge = read_edge(storage, &checkpoint.tree()).await?;
        Ok(Log { storage: storage.clone(), edge, checkpoint, tile_cache: Mutex::default() })
    }

    /// Appends entries, and writes the checkpoint last. Idempotent: any router that publishes the same entries writes
    /// the same bytes.
    pub async fn publish(
        storage: &ArchiveStorage,
        mut edge: Edge,
        entries: &[String],
        key: &SigningKey,
    ) -> Result<Log, Error> {
        let full: Vec<_> = entries.iter().flat_map(|entry| edge.push(entry.as_bytes())).collect();
        let replaced: Vec<String> = full.iter().map(|(path, _)| format!("{path}.p")).collect();
        for (path, bytes) in full.into_iter().chain(edge.partial_files()) {
            storage.write(&path, bytes).await?;
        }
        let checkpoint = Checkpoint::sign(edge.tree(), key);
        storage.write(CHECKPOINT_FILE, checkpoint.to_string().into()).await?;
        for dir in replaced {
            // `dir` has the partial versions of a tile that is now full. Ignore errors: they only waste space, and a
            // bucket may forbid deletion.
            for width in storage.list(&dir).await.unwrap_or_default() {
                let _ = storage.delete(&format!("{dir}/{width}")).await;
            }
        }
        Ok(Log { storage: storage.clone(), edge, checkpoint, tile_cache: Mutex::default() })
    }

    /// The log's signed size and root hash.
    pub fn checkpoint(&self) -> &Checkpoint {
        &self.checkpoint
    }

    /// The right edge of the tree, which is needed to append entries.
    pub fn edge(&self) -> &Edge {
        &self.edge
    }

    /// The number of entries.
    pub fn size(&self) -> u64 {
        self.checkpoint.tree().size
    }

    /// Returns the hash of an entry, or `None` if `index` is past the end.
    pub async fn leaf(&self, index: u64) -> Result<Option<Hash>, Error> {
        if index >= self.size() {
            return Ok(None);
        }
        Ok(Some(self.tile(Tile::containing(0, index, self.size())).await?[(index % WIDTH) as usize]))
    }

    /// Whether the log has the entry for this block.
    pub async fn contains(&self, block: &BlockName) -> Result<bool, Error> {
        Ok(self.leaf(block.index).await?.is_some_and(|leaf| block.matches_leaf(&leaf)))
    }

    /// Reads and verifies an entry. Returns `None` if `index` is past the end.
    pub async fn entry(&self, index: u64) -> Result<Option<String>, Error> {
        let Some(leaf) = self.leaf(index).await? else { return Ok(None) };
        let tile = Tile::containing(0, index, self.size());
        let bundle = read_tile_file(&self.storage, tile, Tile::bundle_path).await?;
        let entry = parse_bundle(&bundle, tile)?[(index % WIDTH) as usize];
        if merkle::leaf(entry) != leaf {
            return Err(Error::corrupt(
                tile.bundle_path(),
                format!("entry {index} does not match its hash in the log"),
            ));
        }
        Ok(Some(String::from_utf8_lossy(entry).into_owned()))
    }

    /// The entries from `first`, which must be in the log, to the end of its bundle, with their hashes.
    pub async fn rest_of_bundle(&self, first: u64) -> Result<Vec<(Hash, Entry)>, Error> {
        let tile = Tile::containing(0, first, self.size());
        let (leaves, bundle) =
            tokio::try_join!(self.tile(tile), read_tile_file(&self.storage, tile, Tile::bundle_path))?;
        let rest = parse_bundle(&bundle, tile)?.into_iter().zip(leaves.iter()).skip((first % WIDTH) as usize);
        rest.zip(first..)
            .map(|((entry, leaf), index)| {
                let corrupt = |reason| Error::corrupt(tile.bundle_path(), format!("entry {index} {reason}"));
                if merkle::leaf(entry) != *leaf {
                    return Err(corrupt("does not match its hash in the log"));
                }
                Ok((*leaf, Entry::decode(entry).ok_or_else(|| corrupt("cannot be read"))?))
            })
            .collect()
    }

    /// Returns the root hash of each subtree, for an inclusion or consistency proof.
    pub async fn proof_path(&self, subtrees: Vec<Range<u64>>) -> Result<Vec<Hash>, Error> {
        let mut path = Vec::new();
        for leaves in subtrees {
            let mut parts = Vec::new();
            for (tile, range) in tiles::cover(leaves, self.size()) {
                parts.push(merkle::root(&self.tile(tile).await?[range]));
            }
            path.push(tiles::join(parts));
        }
        Ok(path)
    }

    /// Returns the hashes of a tile. Each full tile is verified against its parent, starting from the edge or a cached
    /// tile.
    async fn tile(&self, wanted: Tile) -> Result<Arc<[Hash]>, Error> {
        let (mut unverified, mut tile) = (Vec::new(), wanted);
        let mut verified: Arc<[Hash]> = loop {
            if tile.width < WIDTH {
                break self.edge.hashes(tile.level).into();
            }
            if let Some(verified) = self.tile_cache.lock().get(&tile) {
                break Arc::clone(verified);
            }
            unverified.push(tile);
            tile = Tile::containing(tile.level + 1, tile.index, self.size());
        };
        while let Some(tile) = unverified.pop() {
            let hashes = read_hashes(&self.storage, tile).await?;
            if merkle::root(&hashes) != verified[(tile.index % WIDTH) as usize] {
                return Err(Error::corrupt(tile.path(), "its hashes do not match the log"));
            }
            verified = hashes.into();
            let mut cache = self.tile_cache.lock();
            if cache.len() >= MAX_CACHED_TILES {
                cache.clear();
            }
            cache.insert(tile, Arc::clone(&verified));
        }
        Ok(verified)
    }
}
