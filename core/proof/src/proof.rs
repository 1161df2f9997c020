//! The proof of one record: a file of JSON that is verified with the log's public key alone. It shows nothing of any other record.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::block::Block;
use crate::checkpoint::{BadCheckpoint, Checkpoint};
use crate::entry::{BlockEntry, Entry, Statement};
use crate::facts::{Context, Fact, Outcome};
use crate::merkle::{self, Hash, Tree};
use crate::note::PublicKey;
use crate::records::{Record, Salt};
use crate::text;

/// What a proof calls its format.
const FORMAT: &str = "dnc-proof/1";

/// A proof. What is hashed stands in it as text, so that it still holds when the file is formatted otherwise. A field that it does not
/// know is refused: whoever reads the file would take it for proven.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Proof {
    format: String,
    number: u64,
    at_ms: u64,
    micros: u32,
    id: String,
    context: String,
    outcome: String,
    #[serde(with = "text")]
    salt: Salt,
    /// The record's place in its block, and the path from there to the root that the entry names.
    row: u64,
    #[serde(with = "text::path")]
    block_path: Vec<Hash>,
    entry: String,
    /// The entry's place in the log, and the path from there to the root that the checkpoint names.
    index: u64,
    #[serde(with = "text::path")]
    log_path: Vec<Hash>,
    checkpoint: String,
}

/// What a file of several proofs calls its format.
const BUNDLE_FORMAT: &str = "dnc-proofs/1";

/// A file of several proofs.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Bundle {
    format: String,
    proofs: Vec<Proof>,
}

/// Where the entry of a block is in a log.
pub struct InLog {
    /// The entry, as the log holds it.
    pub entry: String,
    /// Its place.
    pub index: u64,
    /// The path from there.
    pub path: Vec<Hash>,
    /// The checkpoint that the path leads to.
    pub checkpoint: Checkpoint,
}

/// What a proof shows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Proven<'a> {
    /// The record.
    pub record: Record<'a>,
    /// Who asked.
    pub context: Context,
    /// What came of it.
    pub outcome: Outcome,
    /// The place of its block's entry in the log, and its own in the block.
    pub place: (u64, u64),
    /// Its block.
    pub block: BlockEntry,
    /// When that was added to the log.
    pub logged_at: Timestamp,
    /// What vouches for the log.
    pub checkpoint: Checkpoint,
}

/// Why a proof does not hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadProof {
    /// It is none.
    #[error("not a valid proof in the format {FORMAT}")]
    Form,
    /// Its checkpoint is not the log's.
    #[error(transparent)]
    Checkpoint(#[from] BadCheckpoint),
    /// Its entry, or the path from it, was changed.
    #[error("the block is not in the log")]
    NotInLog,
    /// Its record, or the path from it, was changed.
    #[error("the record is not in its block")]
    NotInBlock,
}

// === impl Proof ===

impl Proof {
    /// The proof of a record; none if the block has no such record.
    pub fn of(block: &Block, row: usize, log: InLog) -> Option<Proof> {
        let (Record { at_ms, micros, number, id, context, outcome }, salt, block_path) = block.show(row)?;
        Some(Proof {
            format: FORMAT.into(),
            number,
            at_ms,
            micros,
            id: id.into(),
            context: context.into(),
            outcome: outcome.into(),
            salt,
            row: row as u64,
            block_path,
            entry: log.entry,
            index: log.index,
            log_path: log.path,
            checkpoint: log.checkpoint.to_string(),
        })
    }

    /// Its file.
    pub fn encode(&self) -> String {
        serde_json::to_string_pretty(self).expect("texts and numbers are JSON") + "\n"
    }

    /// Reads a file. Editors and mail may have put a byte order mark in front.
    pub fn decode(file: &str) -> Result<Proof, BadProof> {
        let proof: Option<Proof> = serde_json::from_str(file.trim_start_matches('\u{feff}')).ok();
        proof.filter(|proof| proof.format == FORMAT).ok_or(BadProof::Form)
    }

    /// One file with several proofs.
    pub fn encode_all(proofs: Vec<Proof>) -> String {
        let bundle = Bundle { format: BUNDLE_FORMAT.into(), proofs };
        serde_json::to_string_pretty(&bundle).expect("texts and numbers are JSON") + "\n"
    }

    /// Reads a file with several proofs, if it is one.
    pub fn decode_all(file: &str) -> Option<Vec<Proof>> {
        let Bundle { format, proofs } = serde_json::from_str(file.trim_start_matches('\u{feff}')).ok()?;
        (format == BUNDLE_FORMAT && proofs.iter().all(|proof| proof.format == FORMAT)).then_some(proofs)
    }

    /// What it shows, if the log with this key vouches for it.
    pub fn verify(&self, key: &PublicKey) -> Result<Proven<'_>, BadProof> {
        let checkpoint = Checkpoint::open(&self.checkpoint, key)?;
        if !checkpoint.tree().includes(self.index, &merkle::leaf(self.entry.as_bytes()), &self.log_path) {
            return Err(BadProof::NotInLog);
        }
        let Some(Entry { at: logged_at, says: Statement::Block(block) }) = Entry::decode(self.entry.as_bytes()) else {
            return Err(BadProof::NotInLog);
        };
        let Proof { number, at_ms, micros, id, context, outcome, .. } = self;
        let record = Record { at_ms: *at_ms, micros: *micros, number: *number, id, context, outcome };
        let tree = Tree { size: block.records, root: block.root };
        if !tree.includes(self.row, &record.leaf(&self.salt), &self.block_path) {
            return Err(BadProof::NotInBlock);
        }
        let (context, outcome) = Fact::decode(context).zip(Fact::decode(outcome)).ok_or(BadProof::Form)?;
        Ok(Proven { record, context, outcome, place: (self.index, self.row), block, logged_at, checkpoint })
    }
}
