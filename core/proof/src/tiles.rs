//! The log's file layout (C2SP `tlog-tiles`): tiles of 256 hashes and bundles of 256 entries.

use std::fmt;
use std::ops::Range;

use crate::merkle::{self, Hash, Tree};

/// Hashes in a full tile, and entries in a full bundle.
pub const WIDTH: u64 = 1 << HEIGHT;
/// Levels of the tree that one tile spans.
const HEIGHT: u32 = 8;

/// The coordinates of a tile. An entry bundle has the same coordinates as the tile of its entries' hashes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Tile {
    /// Level 0 contains entry hashes. Each higher level contains the roots of the full tiles one level below.
    pub level: u32,
    /// The tile's index within its level.
    pub index: u64,
    /// The number of hashes in the tile.
    pub width: u64,
}

/// A file of the log: its path and its bytes.
pub type File = (String, Vec<u8>);

/// The right edge of the log: the partial tiles and the partial bundle, which are all that is needed to append.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Edge {
    size: u64,
    /// The hashes of each level's partial tile.
    hashes: Vec<Vec<Hash>>,
    bundle: Vec<u8>,
}

/// Splits a bundle into its entries. Returns `None` if it is malformed.
pub fn entries(mut bundle: &[u8]) -> Option<Vec<&[u8]>> {
    let mut entries = Vec::new();
    while !bundle.is_empty() {
        let (length, rest) = bundle.split_first_chunk()?;
        let entry;
        (entry, bundle) = rest.split_at_checked(u16::from_be_bytes(*length).into())?;
        entries.push(entry);
    }
    Some(entries)
}

/// Locates the hashes needed for the root of the subtree `leaves` in a log of `size` entries. Each part is a range
/// within a tile, and [`join`] combines the parts' roots.
pub fn cover(mut leaves: Range<u64>, size: u64) -> Vec<(Tile, Range<usize>)> {
    let mut parts = Vec::new();
    while !leaves.is_empty() {
        let height = (leaves.end - leaves.start).ilog2();
        let level = height / HEIGHT;
        let first = leaves.start >> (level * HEIGHT);
        let offset = (first % WIDTH) as usize;
        parts.push((Tile::containing(level, first, size), offset..offset + (1 << (height % HEIGHT))));
        leaves.start += 1 << height;
    }
    parts
}

/// Computes a subtree's root from the roots of the parts returned by [`cover`].
pub fn join(roots: Vec<Hash>) -> Hash {
    roots.into_iter().rev().reduce(|right, left| merkle::node(&left, &right)).unwrap_or(Tree::default().root)
}

// === impl Tile ===

impl Tile {
    /// Returns the tile that contains hash `hash_index` of `level`, in a log of `size` entries.
    pub fn containing(level: u32, hash_index: u64, size: u64) -> Tile {
        let index = hash_index / WIDTH;
        Tile { level, index, width: ((size >> (level * HEIGHT)) - index * WIDTH).min(WIDTH) }
    }

    /// Returns the partial tiles of a log of `size` entries, lowest level first.
    pub fn partial(size: u64) -> impl Iterator<Item = Tile> {
        let last = move |level| Tile::containing(level, size >> (level * HEIGHT), size);
        (0..u64::BITS / HEIGHT).map(last).filter(|tile| tile.width > 0)
    }

    /// Returns the full-width version of this tile, which starts with the same hashes.
    pub fn full(self) -> Tile {
        Tile { width: WIDTH, ..self }
    }

    /// Returns the path of the tile's hash file.
    pub fn path(self) -> String {
        format!("tile/{}/{self}", self.level)
    }

    /// Returns the path of the corresponding entry bundle.
    pub fn bundle_path(self) -> String {
        format!("tile/entries/{self}")
    }
}

impl fmt::Display for Tile {
    /// Formats 1234067 as `x001/x234/067`, to keep directories small.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for group in (1..=self.index.checked_ilog10().unwrap_or(0) / 3).rev() {
            write!(f, "x{:03}/", self.index / 1_000u64.pow(group) % 1_000)?;
        }
        write!(f, "{:03}", self.index % 1_000)?;
        if self.width < WIDTH { write!(f, ".p/{}", self.width) } else { Ok(()) }
    }
}

// === impl Edge ===

impl Edge {
    /// Restores the edge from the hashes of the partial tiles ([`Tile::partial`]) and the entries of the last bundle.
    /// Returns `None` if they do not match `tree`.
    pub fn from_tiles(tree: &Tree, tiles: Vec<(Tile, Vec<Hash>)>, entries: &[&[u8]]) -> Option<Edge> {
        if !tiles.iter().map(|(tile, hashes)| Tile { width: hashes.len() as u64, ..*tile }).eq(Tile::partial(tree.size))
        {
            return None;
        }
        let mut edge = Edge { size: tree.size, ..Edge::default() };
        for (tile, hashes) in tiles {
            *edge.level_mut(tile.level) = hashes;
        }
        entries.iter().for_each(|entry| edge.append_to_bundle(entry));
        let entries_match = entries.iter().map(|entry| merkle::leaf(entry)).eq(edge.hashes(0).iter().copied());
        (entries_match && edge.tree() == *tree).then_some(edge)
    }

    /// The tree of all entries.
    pub fn tree(&self) -> Tree {
        let part = |(tile, range): (Tile, Range<usize>)| merkle::root(&self.hashes(tile.level)[range]);
        Tree { size: self.size, root: join(cover(0..self.size, self.size).into_iter().map(part).collect()) }
    }

    /// The hashes in the partial tile of a level.
    pub fn hashes(&self, level: u32) -> &[Hash] {
        self.hashes.get(level as usize).map_or(&[], Vec::as_slice)
    }

    /// Appends an entry and returns the files that it completes.
    ///
    /// # Panics
    /// If the entry is longer than 65,535 bytes.
    pub fn push(&mut self, entry: &[u8]) -> Vec<File> {
        self.append_to_bundle(entry);
        self.level_mut(0).push(merkle::leaf(entry));
        self.size += 1;
        let mut files = Vec::new();
        for level in 0.. {
            if (self.level_mut(level).len() as u64) < WIDTH {
                break;
            }
            let tile = Tile::containing(level, (self.size >> (level * HEIGHT)) - 1, self.size);
            if level == 0 {
                files.push((tile.bundle_path(), std::mem::take(&mut self.bundle)));
            }
            let hashes = std::mem::take(self.level_mut(level));
            files.push((tile.path(), hashes.concat()));
            self.level_mut(level + 1).push(merkle::root(&hashes));
        }
        files
    }

    /// Returns the files of the partial tiles and the partial bundle.
    pub fn partial_files(&self) -> Vec<File> {
        let mut files = Vec::new();
        for tile in Tile::partial(self.size) {
            if tile.level == 0 {
                files.push((tile.bundle_path(), self.bundle.clone()));
            }
            files.push((tile.path(), self.hashes(tile.level).concat()));
        }
        files
    }

    fn append_to_bundle(&mut self, entry: &[u8]) {
        let length = u16::try_from(entry.len()).expect("an entry is a few hundred bytes");
        self.bundle.extend_from_slice(&length.to_be_bytes());
        self.bundle.extend_from_slice(entry);
    }

    fn level_mut(&mut self, level: u32) -> &mut Vec<Hash> {
        let level = level as usize;
        if self.hashes.len() <= level {
            self.hashes.resize(level + 1, Vec::new());
        }
        &mut self.hashes[level]
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashMap;

    use super::*;

    /// Builds a log of `size` entries. Returns its edge, files and leaf hashes.
    fn build_log(size: u64) -> (Edge, HashMap<String, Vec<u8>>, Vec<Hash>) {
        let mut edge = Edge::default();
        let mut files: HashMap<_, _> = (0..size).flat_map(|index| edge.push(&index.to_be_bytes())).collect();
        files.extend(edge.partial_files());
        (edge, files, (0..size).map(|index| merkle::leaf(&index.to_be_bytes())).collect())
    }

    fn hashes(files: &HashMap<String, Vec<u8>>, tile: Tile) -> Vec<Hash> {
        files[&tile.path()].as_chunks().0.to_vec()
    }

    #[test]
    fn tile_paths_match_the_specification() {
        assert_eq!(Tile { level: 1, index: 1_234_067, width: 8 }.path(), "tile/1/x001/x234/067.p/8");
        assert_eq!(Tile { level: 0, index: 0, width: WIDTH }.bundle_path(), "tile/entries/000");
        let partial = |size| Tile::partial(size).map(Tile::path).collect::<Vec<_>>();
        assert_eq!(partial(70_000), ["tile/0/273.p/112", "tile/1/001.p/17", "tile/2/000.p/1"]);
        assert_eq!(partial(256), ["tile/1/000.p/1"]);
    }

    #[test]
    fn tiles_yield_root_and_inclusion_paths() {
        for size in [0, 1, 2, 255, 256, 257, 700, 66_000] {
            let (edge, files, leaves) = build_log(size);
            let tree = edge.tree();
            assert_eq!(tree, Tree { size, root: merkle::root(&leaves) });
            let part = |(tile, range): (Tile, Range<usize>)| merkle::root(&hashes(&files, tile)[range]);
            let subtree = |leaves| join(cover(leaves, size).into_iter().map(part).collect());
            for index in [0, size / 3, size.saturating_sub(1)].into_iter().filter(|index| *index < size) {
                let path: Vec<Hash> = merkle::inclusion(index, size).into_iter().map(subtree).collect();
                assert!(tree.includes(index, &leaves[index as usize], &path), "{index} of {size}");
            }
        }
    }

    #[test]
    fn edge_is_restored_only_from_matching_files() {
        let (edge, files, _) = build_log(700);
        let tiles = || Tile::partial(700).map(|tile| (tile, hashes(&files, tile))).collect::<Vec<_>>();
        let entries = entries(&files["tile/entries/002.p/188"]).expect("valid bundle");
        assert_eq!(Edge::from_tiles(&edge.tree(), tiles(), &entries), Some(edge.clone()));
        assert_eq!(Edge::from_tiles(&edge.tree(), tiles(), &entries[1..]), None);
        assert_eq!(Edge::from_tiles(&edge.tree(), tiles()[..1].to_vec(), &entries), None);
        let mut tampered = tiles();
        tampered[1].1[0][0] ^= 1;
        assert_eq!(Edge::from_tiles(&edge.tree(), tampered, &entries), None);
    }
}
