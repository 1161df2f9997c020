//! The log in its place: read by a checkpoint, and added to. Nothing is taken from a tile that its root does not vouch for.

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
use super::place::Place;
use crate::Error;

/// The newest checkpoint, and the newest that witnesses have signed.
pub const CHECKPOINT: &str = "checkpoint";
pub const WITNESSED: &str = "witnessed";
/// Full tiles that are kept in memory: 8 MB.
const MAX_TILES: usize = 1_024;

/// The log as it was at one checkpoint.
pub struct Log {
    place: Place,
    edge: Edge,
    checkpoint: Checkpoint,
    full: Mutex<HashMap<Tile, Arc<[Hash]>>>,
}

/// A checkpoint in a place, if it is there.
pub async fn checkpoint(place: &Place, file: &str, key: &PublicKey) -> Result<Option<Checkpoint>, Error> {
    let Some(note) = place.read(file).await? else { return Ok(None) };
    Checkpoint::open(&String::from_utf8_lossy(&note), key).map(Some).map_err(|why| Error::damaged(file, why))
}

/// A file of the log. One that was not full may have been deleted since the full one is there, which begins the same.
pub async fn read(place: &Place, tile: Tile, path: fn(Tile) -> String) -> Result<Vec<u8>, Error> {
    match place.read(&path(tile)).await? {
        Some(bytes) => Ok(bytes),
        None => place.read(&path(tile.full())).await?.ok_or_else(|| Error::missing(path(tile))),
    }
}

/// The entries of a bundle, as many as its tile has hashes.
pub fn entries(bundle: &[u8], tile: Tile) -> Result<Vec<&[u8]>, Error> {
    let entries = tiles::entries(bundle).and_then(|all| Some(all.get(..tile.width as usize)?.to_vec()));
    entries.ok_or_else(|| Error::damaged(tile.bundle_path(), "its entries are missing or malformed"))
}

async fn hashes(place: &Place, tile: Tile) -> Result<Vec<Hash>, Error> {
    let bytes = read(place, tile, Tile::path).await?;
    let hashes = bytes.as_chunks().0.get(..tile.width as usize);
    hashes.map(<[Hash]>::to_vec).ok_or_else(|| Error::damaged(tile.path(), "it is truncated"))
}

/// The edge of a tree, if the place has that tree.
pub async fn edge(place: &Place, tree: &Tree) -> Result<Edge, Error> {
    let partial = Tile::partial(tree.size).map(async |tile| Ok::<_, Error>((tile, hashes(place, tile).await?)));
    let tiles = try_join_all(partial.collect::<Vec<_>>()).await?;
    let last = Tile::holding(0, tree.size, tree.size);
    let bundle = if last.width > 0 { read(place, last, Tile::bundle_path).await? } else { Vec::new() };
    let edge = Edge::of(tree, tiles, &entries(&bundle, last)?);
    edge.ok_or_else(|| Error::damaged("tile/", format!("its last files do not match the log at {} entries", tree.size)))
}

// === impl Log ===

impl Log {
    /// The log that a checkpoint vouches for.
    pub async fn at(place: &Place, checkpoint: Checkpoint) -> Result<Log, Error> {
        let edge = edge(place, &checkpoint.tree()).await?;
        Ok(Log { place: place.clone(), edge, checkpoint, full: Mutex::default() })
    }

    /// Adds entries, and writes the checkpoint last. Whoever does so with the same entries writes the same bytes.
    pub async fn publish(place: &Place, mut edge: Edge, entries: &[String], key: &SigningKey) -> Result<Log, Error> {
        let full: Vec<_> = entries.iter().flat_map(|entry| edge.push(entry.as_bytes())).collect();
        let replaced: Vec<String> = full.iter().map(|(path, _)| format!("{path}.p")).collect();
        for (path, bytes) in full.into_iter().chain(edge.files()) {
            place.write(&path, bytes).await?;
        }
        let checkpoint = Checkpoint::sign(edge.tree(), key);
        place.write(CHECKPOINT, checkpoint.to_string().into()).await?;
        for folder in replaced {
            // They only take room, and a bucket may refuse.
            for width in place.list(&folder).await.unwrap_or_default() {
                let _ = place.delete(&format!("{folder}/{width}")).await;
            }
        }
        Ok(Log { place: place.clone(), edge, checkpoint, full: Mutex::default() })
    }

    /// What vouches for it.
    pub fn checkpoint(&self) -> &Checkpoint {
        &self.checkpoint
    }

    /// What it takes to add to it.
    pub fn edge(&self) -> &Edge {
        &self.edge
    }

    /// Its entries.
    pub fn size(&self) -> u64 {
        self.checkpoint.tree().size
    }

    /// The hash of an entry, if it has so many.
    pub async fn leaf(&self, index: u64) -> Result<Option<Hash>, Error> {
        if index >= self.size() {
            return Ok(None);
        }
        Ok(Some(self.tile(Tile::holding(0, index, self.size())).await?[(index % WIDTH) as usize]))
    }

    /// Whether a block is in it.
    pub async fn has(&self, block: &BlockName) -> Result<bool, Error> {
        Ok(self.leaf(block.index).await?.is_some_and(|leaf| block.is_of(&leaf)))
    }

    /// An entry, if it has so many.
    pub async fn entry(&self, index: u64) -> Result<Option<String>, Error> {
        let Some(leaf) = self.leaf(index).await? else { return Ok(None) };
        let tile = Tile::holding(0, index, self.size());
        let bundle = read(&self.place, tile, Tile::bundle_path).await?;
        let entry = entries(&bundle, tile)?[(index % WIDTH) as usize];
        if merkle::leaf(entry) != leaf {
            return Err(Error::damaged(
                tile.bundle_path(),
                format!("entry {index} does not match its hash in the log"),
            ));
        }
        Ok(Some(String::from_utf8_lossy(entry).into_owned()))
    }

    /// The entries from `first`, which must be in the log, to the end of its bundle, with their hashes.
    pub async fn rest_of_bundle(&self, first: u64) -> Result<Vec<(Hash, Entry)>, Error> {
        let tile = Tile::holding(0, first, self.size());
        let (leaves, bundle) = tokio::try_join!(self.tile(tile), read(&self.place, tile, Tile::bundle_path))?;
        let rest = entries(&bundle, tile)?.into_iter().zip(leaves.iter()).skip((first % WIDTH) as usize);
        rest.zip(first..)
            .map(|((entry, leaf), index)| {
                let damaged = |why| Error::damaged(tile.bundle_path(), format!("entry {index} {why}"));
                if merkle::leaf(entry) != *leaf {
                    return Err(damaged("does not match its hash in the log"));
                }
                Ok((*leaf, Entry::decode(entry).ok_or_else(|| damaged("cannot be read"))?))
            })
            .collect()
    }

    /// The roots of some subtrees.
    pub async fn path(&self, subtrees: Vec<Range<u64>>) -> Result<Vec<Hash>, Error> {
        let mut path = Vec::new();
        for leaves in subtrees {
            let mut parts = Vec::new();
            for (tile, within) in tiles::cover(leaves, self.size()) {
                parts.push(merkle::root(&self.tile(tile).await?[within]));
            }
            path.push(tiles::join(parts));
        }
        Ok(path)
    }

    /// The hashes of a tile. Each full one is held against the one above, from the edge down.
    async fn tile(&self, wanted: Tile) -> Result<Arc<[Hash]>, Error> {
        let (mut below, mut tile) = (Vec::new(), wanted);
        let mut known: Arc<[Hash]> = loop {
            if tile.width < WIDTH {
                break self.edge.hashes(tile.level).into();
            }
            if let Some(known) = self.full.lock().get(&tile) {
                break Arc::clone(known);
            }
            below.push(tile);
            tile = Tile::holding(tile.level + 1, tile.index, self.size());
        };
        while let Some(tile) = below.pop() {
            let read = hashes(&self.place, tile).await?;
            if merkle::root(&read) != known[(tile.index % WIDTH) as usize] {
                return Err(Error::damaged(tile.path(), "its hashes do not match the log"));
            }
            known = read.into();
            let mut full = self.full.lock();
            if full.len() >= MAX_TILES {
                full.clear();
            }
            full.insert(tile, Arc::clone(&known));
        }
        Ok(known)
    }
}
