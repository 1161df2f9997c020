//! The log as files, by C2SP `tlog-tiles`: hashes in tiles of 256, and entries in bundles of as many.

use std::fmt;
use std::ops::Range;

use crate::merkle::{self, Hash, Tree};

/// Hashes in a full tile, and entries in a full bundle.
pub const WIDTH: u64 = 1 << HEIGHT;
/// Levels of the tree that one tile spans.
const HEIGHT: u32 = 8;

/// Names a tile. The bundle of entries has the name of the tile of their hashes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Tile {
    /// 0 for the hashes of entries; above that, the roots of the full tiles one level below.
    pub level: u32,
    /// Which of that level.
    pub index: u64,
    /// Hashes in it.
    pub width: u64,
}

/// A file of the log: its path and its bytes.
pub type File = (String, Vec<u8>);

/// All that it takes to add to a log: the tiles and the bundle that are not full.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Edge {
    size: u64,
    /// By level.
    hashes: Vec<Vec<Hash>>,
    bundle: Vec<u8>,
}

/// The entries of a bundle; none if it is no bundle.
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

/// Where the hashes lie that make the root of a subtree, in a log of this size. [`join`] makes the root of theirs.
pub fn cover(mut leaves: Range<u64>, size: u64) -> Vec<(Tile, Range<usize>)> {
    let mut parts = Vec::new();
    while !leaves.is_empty() {
        let height = (leaves.end - leaves.start).ilog2();
        let level = height / HEIGHT;
        let first = leaves.start >> (level * HEIGHT);
        let within = (first % WIDTH) as usize;
        parts.push((Tile::holding(level, first, size), within..within + (1 << (height % HEIGHT))));
        leaves.start += 1 << height;
    }
    parts
}

/// The root of a subtree, from those of its parts.
pub fn join(roots: Vec<Hash>) -> Hash {
    roots.into_iter().rev().reduce(|right, left| merkle::node(&left, &right)).unwrap_or(Tree::default().root)
}

// === impl Tile ===

impl Tile {
    /// The tile with a hash of this level, in a log of this size.
    pub fn holding(level: u32, hash: u64, size: u64) -> Tile {
        let index = hash / WIDTH;
        Tile { level, index, width: ((size >> (level * HEIGHT)) - index * WIDTH).min(WIDTH) }
    }

    /// The tiles of a log of this size that are not full, from below.
    pub fn partial(size: u64) -> impl Iterator<Item = Tile> {
        let last = move |level| Tile::holding(level, size >> (level * HEIGHT), size);
        (0..u64::BITS / HEIGHT).map(last).filter(|tile| tile.width > 0)
    }

    /// The same tile once it is full. It begins with the same hashes.
    pub fn full(self) -> Tile {
        Tile { width: WIDTH, ..self }
    }

    /// Where its hashes are.
    pub fn path(self) -> String {
        format!("tile/{}/{self}", self.level)
    }

    /// Where the entries are whose hashes it holds.
    pub fn bundle_path(self) -> String {
        format!("tile/entries/{self}")
    }
}

impl fmt::Display for Tile {
    /// 1234067 is `x001/x234/067`, so that no folder grows large.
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
    /// The edge of a tree, from the hashes of its [`Tile::partial`] and the entries of the last bundle; none unless they are that tree's.
    pub fn of(tree: &Tree, tiles: Vec<(Tile, Vec<Hash>)>, entries: &[&[u8]]) -> Option<Edge> {
        if !tiles.iter().map(|(tile, hashes)| Tile { width: hashes.len() as u64, ..*tile }).eq(Tile::partial(tree.size))
        {
            return None;
        }
        let mut edge = Edge { size: tree.size, ..Edge::default() };
        for (tile, hashes) in tiles {
            *edge.level(tile.level) = hashes;
        }
        entries.iter().for_each(|entry| edge.bundle(entry));
        let are_its_entries = entries.iter().map(|entry| merkle::leaf(entry)).eq(edge.hashes(0).iter().copied());
        (are_its_entries && edge.tree() == *tree).then_some(edge)
    }

    /// The tree of all entries.
    pub fn tree(&self) -> Tree {
        let part = |(tile, within): (Tile, Range<usize>)| merkle::root(&self.hashes(tile.level)[within]);
        Tree { size: self.size, root: join(cover(0..self.size, self.size).into_iter().map(part).collect()) }
    }

    /// The hashes in the partial tile of a level.
    pub fn hashes(&self, level: u32) -> &[Hash] {
        self.hashes.get(level as usize).map_or(&[], Vec::as_slice)
    }

    /// Adds an entry. The files that are full by it.
    ///
    /// # Panics
    /// If it has more than 65,535 bytes.
    pub fn push(&mut self, entry: &[u8]) -> Vec<File> {
        self.bundle(entry);
        self.level(0).push(merkle::leaf(entry));
        self.size += 1;
        let mut files = Vec::new();
        for level in 0.. {
            if (self.level(level).len() as u64) < WIDTH {
                break;
            }
            let tile = Tile::holding(level, (self.size >> (level * HEIGHT)) - 1, self.size);
            if level == 0 {
                files.push((tile.bundle_path(), std::mem::take(&mut self.bundle)));
            }
            let hashes = std::mem::take(self.level(level));
            files.push((tile.path(), hashes.concat()));
            self.level(level + 1).push(merkle::root(&hashes));
        }
        files
    }

    /// The files that are not full.
    pub fn files(&self) -> Vec<File> {
        let mut files = Vec::new();
        for tile in Tile::partial(self.size) {
            if tile.level == 0 {
                files.push((tile.bundle_path(), self.bundle.clone()));
            }
            files.push((tile.path(), self.hashes(tile.level).concat()));
        }
        files
    }

    fn bundle(&mut self, entry: &[u8]) {
        let length = u16::try_from(entry.len()).expect("an entry is a few hundred bytes");
        self.bundle.extend_from_slice(&length.to_be_bytes());
        self.bundle.extend_from_slice(entry);
    }

    fn level(&mut self, level: u32) -> &mut Vec<Hash> {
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

    /// A log of so many entries: its edge, its files, and the hashes of its entries.
    fn log(size: u64) -> (Edge, HashMap<String, Vec<u8>>, Vec<Hash>) {
        let mut edge = Edge::default();
        let mut files: HashMap<_, _> = (0..size).flat_map(|at| edge.push(&at.to_be_bytes())).collect();
        files.extend(edge.files());
        (edge, files, (0..size).map(|at| merkle::leaf(&at.to_be_bytes())).collect())
    }

    fn hashes(files: &HashMap<String, Vec<u8>>, tile: Tile) -> Vec<Hash> {
        files[&tile.path()].as_chunks().0.to_vec()
    }

    #[test]
    fn tiles_have_the_names_and_widths_of_the_specification() {
        assert_eq!(Tile { level: 1, index: 1_234_067, width: 8 }.path(), "tile/1/x001/x234/067.p/8");
        assert_eq!(Tile { level: 0, index: 0, width: WIDTH }.bundle_path(), "tile/entries/000");
        let partial = |size| Tile::partial(size).map(Tile::path).collect::<Vec<_>>();
        assert_eq!(partial(70_000), ["tile/0/273.p/112", "tile/1/001.p/17", "tile/2/000.p/1"]);
        assert_eq!(partial(256), ["tile/1/000.p/1"]);
    }

    #[test]
    fn the_files_give_the_root_and_every_path() {
        for size in [0, 1, 2, 255, 256, 257, 700, 66_000] {
            let (edge, files, leaves) = log(size);
            let tree = edge.tree();
            assert_eq!(tree, Tree { size, root: merkle::root(&leaves) });
            let part = |(tile, within): (Tile, Range<usize>)| merkle::root(&hashes(&files, tile)[within]);
            let subtree = |leaves| join(cover(leaves, size).into_iter().map(part).collect());
            for at in [0, size / 3, size.saturating_sub(1)].into_iter().filter(|at| *at < size) {
                let path: Vec<Hash> = merkle::inclusion(at, size).into_iter().map(subtree).collect();
                assert!(tree.includes(at, &leaves[at as usize], &path), "{at} of {size}");
            }
        }
    }

    #[test]
    fn an_edge_is_taken_up_again_only_from_its_own_files() {
        let (edge, files, _) = log(700);
        let tiles = || Tile::partial(700).map(|tile| (tile, hashes(&files, tile))).collect::<Vec<_>>();
        let entries = entries(&files["tile/entries/002.p/188"]).expect("a bundle");
        assert_eq!(Edge::of(&edge.tree(), tiles(), &entries), Some(edge.clone()));
        assert_eq!(Edge::of(&edge.tree(), tiles(), &entries[1..]), None);
        assert_eq!(Edge::of(&edge.tree(), tiles()[..1].to_vec(), &entries), None);
        let mut changed = tiles();
        changed[1].1[0][0] ^= 1;
        assert_eq!(Edge::of(&edge.tree(), changed, &entries), None);
    }
}
