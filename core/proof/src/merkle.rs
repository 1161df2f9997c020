//! Merkle trees as defined in RFC 6962, section 2.1.
//!
//! A proof path is a list of subtree roots. [`inclusion`] and [`consistency`] return the leaf ranges of those subtrees.
//! The prover uses the ranges to look up the hashes, and the verifier uses them to tell left siblings from right
//! siblings.

use std::ops::Range;

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::lanes::{BatchHasher, subtree_roots};
use crate::padded;

/// A SHA-256 digest.
pub type Hash = [u8; 32];

/// A large tree is hashed in subtrees of this size, which stay in the CPU's cache. It must be a power of two.
const SUBTREE_LEAVES: usize = 4_096;

/// A tree head: the size and root hash, which commit to every leaf.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tree {
    /// The number of leaves.
    pub size: u64,
    #[serde(with = "serde_bytes")]
    pub root: Hash,
}

/// SHA-256 of some bytes. Unlike `sha2`, `ring` has vector code for CPUs without SHA instructions.
pub fn sha256(bytes: &[u8]) -> Hash {
    ring::digest::digest(&ring::digest::SHA256, bytes).as_ref().try_into().expect("a digest has 32 bytes")
}

pub fn leaf(bytes: &[u8]) -> Hash {
    Sha256::new().chain_update([0]).chain_update(bytes).finalize().into()
}

/// The hash of an inner node.
pub fn node(left: &Hash, right: &Hash) -> Hash {
    padded::sha256(&node_message(left, right))
}

fn node_message(left: &Hash, right: &Hash) -> [u8; padded::size(65)] {
    let mut bytes = [0; padded::size(65)];
    bytes[0] = 1;
    bytes[1..33].copy_from_slice(left);
    bytes[33..65].copy_from_slice(right);
    padded::pad(&mut bytes, 65);
    bytes
}

/// Computes the root hash from leaf hashes.
pub fn root(hashes: &[Hash]) -> Hash {
    match hashes {
        [] => sha256(&[]),
        [only] => *only,
        _ if hashes.len() > SUBTREE_LEAVES => root(&Vec::from_iter(hashes.chunks(SUBTREE_LEAVES).map(root))),
        _ if let Some(roots) = subtree_roots(hashes) => root(&roots),
        _ => {
            // Level by level, with an odd node moved up unchanged, gives the same tree as splitting at powers of two.
            let (pairs, odd) = hashes.as_chunks();
            let mut hasher = BatchHasher::with_capacity(pairs.len() + 1);
            pairs.iter().for_each(|[left, right]| hasher.push(&node_message(left, right)));
            let mut parents = hasher.finish();
            parents.extend_from_slice(odd);
            root(&parents)
        }
    }
}

/// Returns the number of leaves in the left subtree: the largest power of two below `size`, which must be at least 2.
fn left_size(size: u64) -> u64 {
    1 << (size - 1).ilog2()
}

/// Walks from the root toward the leaf `target` while `should_descend` is true. Returns the subtree reached and the
/// siblings along the way, bottom-up.
fn descend(size: u64, target: u64, should_descend: impl Fn(&Range<u64>) -> bool) -> (Range<u64>, Vec<Range<u64>>) {
    let (mut subtree, mut siblings) = (0..size, Vec::new());
    while should_descend(&subtree) {
        let middle = subtree.start + left_size(subtree.end - subtree.start);
        let (left, right) = (subtree.start..middle, middle..subtree.end);
        let (next, sibling) = if target < middle { (left, right) } else { (right, left) };
        subtree = next;
        siblings.push(sibling);
    }
    siblings.reverse();
    (subtree, siblings)
}

/// Returns the subtrees whose roots prove that leaf `index` is in a tree of `size` leaves.
pub fn inclusion(index: u64, size: u64) -> Vec<Range<u64>> {
    descend(size, index, |subtree| subtree.end - subtree.start > 1).1
}

/// Returns the subtrees whose roots prove that the tree of `old` leaves is a prefix of the tree of `new` leaves.
pub fn consistency(old: u64, new: u64) -> Vec<Range<u64>> {
    if old == 0 || old >= new {
        return Vec::new();
    }
    let (last, siblings) = descend(new, old - 1, |subtree| subtree.end != old);
    // If `last` is the entire old tree, the verifier already has its root.
    Some(last).filter(|last| last.start > 0).into_iter().chain(siblings).collect()
}

// === impl Tree ===

impl Default for Tree {
    fn default() -> Self {
        Tree { size: 0, root: root(&[]) }
    }
}

impl Tree {
    /// Returns whether `path` proves that the leaf at `index` has this hash.
    pub fn includes(&self, index: u64, hash: &Hash, path: &[Hash]) -> bool {
        let subtrees = inclusion(index, self.size);
        let parent_hash = |child: Hash, (subtree, sibling): (&Range<u64>, &Hash)| match subtree.start > index {
            true => node(&child, sibling),
            false => node(sibling, &child),
        };
        index < self.size
            && subtrees.len() == path.len()
            && subtrees.iter().zip(path).fold(*hash, parent_hash) == self.root
    }

    /// Returns whether `path` proves that `old` is a prefix of this tree.
    pub fn extends(&self, old: &Tree, path: &[Hash]) -> bool {
        let subtrees = consistency(old.size, self.size);
        if subtrees.len() != path.len() {
            return false;
        }
        if subtrees.is_empty() {
            return old == self || *old == Tree::default();
        }
        let mut steps = subtrees.iter().zip(path).peekable();
        let shared = steps.next_if(|(subtree, _)| subtree.end == old.size).map_or(old.root, |(_, hash)| *hash);
        let roots =
            steps.fold((shared, shared), |(old_root, new_root), (subtree, sibling)| match subtree.start >= old.size {
                true => (old_root, node(&new_root, sibling)),
                false => (node(sibling, &old_root), node(sibling, &new_root)),
            });
        roots == (old.root, self.root)
    }
}

#[cfg(test)]
mod tests {
    use ct_merkle::mem_backed_tree::MemoryBackedTree;

    use super::*;

    const MAX_SIZE: u64 = 35;

    fn hashes(size: u64) -> Vec<Hash> {
        (0..size).map(|index| leaf(&index.to_be_bytes())).collect()
    }

    fn tree(size: u64) -> Tree {
        Tree { size, root: root(&hashes(size)) }
    }

    fn path(subtrees: Vec<Range<u64>>) -> Vec<Hash> {
        let hashes = hashes(MAX_SIZE);
        subtrees.into_iter().map(|leaves| root(&hashes[leaves.start as usize..leaves.end as usize])).collect()
    }

    #[test]
    fn roots_and_paths_match_ct_merkle() {
        let mut reference = MemoryBackedTree::<Sha256, [u8; 8]>::new();
        for size in 1..=MAX_SIZE {
            reference.push((size - 1).to_be_bytes());
            assert_eq!(tree(size).root.as_slice(), reference.root().as_bytes().as_slice(), "{size}");
            for index in 0..size {
                let expected = reference.prove_inclusion(index as usize);
                assert_eq!(path(inclusion(index, size)).concat(), expected.as_bytes(), "{index} of {size}");
            }
            for old in 1..size {
                let expected = reference.prove_consistency((size - old) as usize);
                assert_eq!(path(consistency(old, size)).concat(), expected.as_bytes(), "{old} to {size}");
            }
        }
    }

    #[test]
    fn inclusion_path_proves_only_its_leaf_and_index() {
        let (tree, hashes) = (tree(13), hashes(14));
        for index in 0..13 {
            let path = path(inclusion(index, 13));
            for other in 0..14 {
                assert_eq!(tree.includes(other, &hashes[index as usize], &path), other == index);
                assert_eq!(tree.includes(index, &hashes[other as usize], &path), other == index);
            }
            assert!(!tree.includes(index, &hashes[index as usize], &path[1..]));
        }
    }

    #[test]
    fn tree_extends_only_its_prefixes() {
        for new in 0..20 {
            for old in 0..20 {
                let path = path(consistency(old, new));
                assert_eq!(tree(new).extends(&tree(old), &path), old <= new, "{old} to {new}");
                assert!(!tree(new).extends(&Tree { size: old, root: [7; 32] }, &path), "{old} to {new}");
                assert!(old == 0 || !Tree { size: new, root: [7; 32] }.extends(&tree(old), &path), "{old} to {new}");
            }
        }
    }

    #[test]
    fn the_root_of_a_large_tree_follows_the_recursive_definition() {
        fn by_definition(leaves: &[Hash]) -> Hash {
            let [_, _, ..] = leaves else { return leaves[0] };
            let (left, right) = leaves.split_at(left_size(leaves.len() as u64) as usize);
            node(&by_definition(left), &by_definition(right))
        }
        let leaves = Vec::from_iter((0..6 * SUBTREE_LEAVES).map(|index| leaf(&index.to_be_bytes())));
        for size in
            [1, 2, 3, 5].into_iter().flat_map(|count| [0, 1, 2, 700].map(|rest| count * SUBTREE_LEAVES - 1 + rest))
        {
            assert_eq!(root(&leaves[..size]), by_definition(&leaves[..size]), "{size} leaves");
        }
    }
}
