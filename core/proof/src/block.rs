//! A block: records, encrypted under a key of their own. Its file never changes; what can be read of it is decided by its [`Key`].
//!
//! To let a block expire, its key is destroyed. To erase some of its records, the key is replaced by one that holds the other records
//! itself, and of the erased ones only the hashes of their leaves. Either way no copy of the file is of use any more, and the root stays
//! what it was.

use std::collections::BTreeMap;

use ring::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey};
use serde::{Deserialize, Serialize};
use serde_bytes::ByteArray;

use crate::merkle::{self, Hash, Tree};
use crate::records::{BadColumns, Record, Records, Salt};

/// What the file of a block begins with.
const MAGIC: &[u8] = b"dncblk1\n";
/// A secret serves one block, so its nonces only tell two uses apart.
const FOR_RECORDS: [u8; 12] = [1; 12];
const FOR_SALTS: [u8; 12] = [2; 12];

/// A new block.
pub struct Sealed {
    /// Its file.
    pub file: Vec<u8>,
    /// What opens it.
    pub key: Key,
    /// The tree over its records.
    pub tree: Tree,
}

/// What opens a block.
#[derive(Clone, Serialize, Deserialize)]
pub struct Key(Opening);

#[derive(Clone, Serialize, Deserialize)]
enum Opening {
    /// Decrypts the file, and makes the salts.
    Secret(#[serde(with = "serde_bytes")] [u8; 32]),
    /// Stands in for it.
    Redacted {
        /// With empty ones in the places of those that are erased.
        #[serde(with = "serde_bytes")]
        records: Vec<u8>,
        /// Of each record; zeros for those that are erased.
        #[serde(with = "serde_bytes")]
        salts: Vec<u8>,
        /// The hashes of their leaves, by their places.
        erased: BTreeMap<usize, ByteArray<32>>,
    },
}

/// A block that was opened.
pub struct Block {
    records: Records,
    key: Key,
}

/// Why a block does not open.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadBlock {
    /// It was changed, or the key is another one's.
    #[error("cannot decrypt the block: it was modified, or the key is wrong")]
    Sealed,
    /// It holds something else.
    #[error(transparent)]
    Columns(#[from] BadColumns),
}

/// Makes a block of records, with 32 random bytes that serve nothing else.
pub fn seal(records: &Records, secret: [u8; 32]) -> Sealed {
    let tree = tree_of(&records.leaves(&salts(&secret, records.len())));
    let file = [MAGIC, &encrypt(&secret, FOR_RECORDS, records.encode())].concat();
    Sealed { file, key: Key(Opening::Secret(secret)), tree }
}

fn tree_of(leaves: &[Hash]) -> Tree {
    Tree { size: leaves.len() as u64, root: merkle::root(leaves) }
}

pub(crate) fn cipher(secret: &[u8; 32]) -> LessSafeKey {
    LessSafeKey::new(UnboundKey::new(&AES_256_GCM, secret).expect("it has 32 bytes"))
}

fn encrypt(secret: &[u8; 32], nonce: [u8; 12], mut bytes: Vec<u8>) -> Vec<u8> {
    let nonce = Nonce::assume_unique_for_key(nonce);
    let sealed = cipher(secret).seal_in_place_append_tag(nonce, Aad::from(MAGIC), &mut bytes);
    sealed.expect("a block is far below what the cipher takes");
    bytes
}

/// The cipher's key stream. Whoever is shown one salt learns nothing of the others.
fn salts(secret: &[u8; 32], records: usize) -> Vec<Salt> {
    encrypt(secret, FOR_SALTS, vec![0; records * size_of::<Salt>()]).as_chunks().0[..records].to_vec()
}

// === impl Key ===

impl Key {
    /// As it is stored, under another key.
    pub fn encode(&self) -> Vec<u8> {
        rmp_serde::to_vec_named(self).expect("memory takes all")
    }

    /// Reads it.
    pub fn decode(bytes: &[u8]) -> Option<Key> {
        rmp_serde::from_slice(bytes).ok()
    }

    /// Opens its block, unless a number is looked for that is not in it.
    pub fn open(self, mut file: Vec<u8>, number: Option<u64>) -> Result<Option<Block>, BadBlock> {
        let records = match &self.0 {
            Opening::Secret(_) if !file.starts_with(MAGIC) => return Err(BadBlock::Sealed),
            Opening::Secret(secret) => {
                let nonce = Nonce::assume_unique_for_key(FOR_RECORDS);
                let opened = cipher(secret).open_in_place(nonce, Aad::from(MAGIC), &mut file[MAGIC.len()..]);
                Records::decode_if(opened.map_err(|_| BadBlock::Sealed)?, number)?
            }
            Opening::Redacted { records, salts, .. } => match Records::decode_if(records, number)? {
                Some(records) if salts.len() != records.len() * size_of::<Salt>() => return Err(BadColumns.into()),
                records => records,
            },
        };
        Ok(records.map(|records| Block { records, key: self }))
    }
}

// === impl Block ===

impl Block {
    /// Its records. Those that are erased are empty.
    pub fn records(&self) -> &Records {
        &self.records
    }

    /// Whether a record is erased.
    pub fn is_erased(&self, row: usize) -> bool {
        matches!(&self.key.0, Opening::Redacted { erased, .. } if erased.contains_key(&row))
    }

    /// How many are.
    pub fn erased(&self) -> usize {
        (0..self.records.len()).filter(|row| self.is_erased(*row)).count()
    }

    /// The tree over its records.
    pub fn tree(&self) -> Tree {
        tree_of(&self.leaves(&self.salts()))
    }

    /// A record with its salt and its path; none if it is not there, or not any more.
    pub fn show(&self, row: usize) -> Option<(Record<'_>, Salt, Vec<Hash>)> {
        let record = self.records.iter().nth(row).filter(|_| !self.is_erased(row))?;
        let salts = self.salts();
        let leaves = self.leaves(&salts);
        let subtrees = merkle::inclusion(row as u64, leaves.len() as u64).into_iter();
        let path = subtrees.map(|some| merkle::root(&leaves[some.start as usize..some.end as usize]));
        Some((record, salts[row], path.collect()))
    }

    /// The key that opens all but the records of a number, and how many records are erased by it in all.
    pub fn without(&self, number: u64) -> (Key, usize) {
        let mut salts = self.salts();
        let leaves = self.leaves(&salts);
        let goes = |row: &usize| self.is_erased(*row) || self.records.row(*row).0 == number;
        let erased: BTreeMap<_, _> = (0..leaves.len()).filter(goes).map(|row| (row, leaves[row].into())).collect();
        erased.keys().for_each(|row| salts[*row] = Salt::default());
        let left = |(row, record)| if erased.contains_key(&row) { Record::default() } else { record };
        let records = self.records.iter().enumerate().map(left).collect::<Records>().encode();
        let count = erased.len();
        (Key(Opening::Redacted { records, salts: salts.concat(), erased }), count)
    }

    fn salts(&self) -> Vec<Salt> {
        match &self.key.0 {
            Opening::Secret(secret) => salts(secret, self.records.len()),
            Opening::Redacted { salts, .. } => salts.as_chunks().0.to_vec(),
        }
    }

    fn leaves(&self, salts: &[Salt]) -> Vec<Hash> {
        let mut leaves = self.records.leaves(salts);
        if let Opening::Redacted { erased, .. } = &self.key.0 {
            erased.range(..leaves.len()).for_each(|(row, hash)| leaves[*row] = **hash);
        }
        leaves
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::records::tests::any_records;

    fn opened(key: &Key, file: &[u8]) -> Block {
        let key = Key::decode(&key.encode()).expect("a key");
        key.open(file.to_vec(), None).expect("opens").expect("nothing was looked for")
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(24))]

        #[test]
        fn erased_records_are_gone_and_all_others_are_shown_under_the_same_root(records in any_records()) {
            let Sealed { file, mut key, tree } = seal(&records, [7; 32]);
            let gone = [12_015_550_100, 12_015_550_101];
            for number in gone {
                key = opened(&key, &file).without(number).0;
            }
            let block = opened(&key, &file);
            prop_assert_eq!(block.tree(), tree);
            for (row, before) in records.iter().enumerate() {
                let shown = block.show(row);
                prop_assert_eq!(shown.is_none(), gone.contains(&before.number));
                if let Some((record, salt, path)) = shown {
                    prop_assert!(record == before && tree.includes(row as u64, &record.leaf(&salt), &path));
                }
            }
        }
    }

    #[test]
    fn the_key_after_an_erasure_holds_neither_the_secret_nor_anything_of_the_records() {
        let person = Record { number: 7, id: "call-of-zebedee", outcome: "their opt-out", ..Record::default() };
        let records: Records = [Record { number: 8, ..Record::default() }, person].into_iter().collect();
        let Sealed { file, key, .. } = seal(&records, [7; 32]);
        let before = opened(&key, &file);
        let (salt, (key, erased)) = (before.show(1).expect("there").1, before.without(7));
        let stored = key.encode();
        assert!(!stored.windows(16).any(|part| part == salt || part == [7; 16]));
        let left = opened(&key, &file);
        assert_eq!((erased, left.erased(), left.records().iter().nth(1)), (1, 1, Some(Record::default())));
        assert!(!left.records().outcomes().concat().contains("opt-out"));
    }

    #[test]
    fn a_changed_file_does_not_open() {
        let Sealed { file, key, .. } = seal(&[Record::default()].into_iter().collect(), [7; 32]);
        for at in 0..file.len() {
            let mut changed = file.clone();
            changed[at] ^= 1;
            assert_eq!(key.clone().open(changed, None).err(), Some(BadBlock::Sealed), "byte {at}");
        }
    }
}
