//! Checkpoints (C2SP `tlog-checkpoint`): a log's size and root hash, signed by the log and cosigned by witnesses.

use std::fmt;

use crate::merkle::Tree;
use crate::note::{PublicKey, SigningKey};
use crate::text;

/// A checkpoint with a valid signature from its log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Checkpoint {
    tree: Tree,
    body: String,
    signatures: String,
}

/// An error parsing or verifying a checkpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CheckpointError {
    /// The text is not in the checkpoint format.
    #[error("malformed checkpoint")]
    Malformed,
    /// The origin line names a different log.
    #[error("the checkpoint and the key belong to different logs")]
    WrongLog,
    /// The checkpoint was modified, or signed with a different key.
    #[error("the checkpoint is not signed by the log's key")]
    InvalidSignature,
}

// === impl Checkpoint ===

impl Checkpoint {
    /// Creates a checkpoint for `tree`, signed with the log's key.
    pub fn sign(tree: Tree, key: &SigningKey) -> Checkpoint {
        let body = format!("{}\n{}\n{}\n", key.public().name(), tree.size, text::encode(&tree.root));
        Checkpoint { tree, signatures: key.sign(&body), body }
    }

    /// Parses a checkpoint and verifies it against the log's public key.
    pub fn open(note: &str, key: &PublicKey) -> Result<Checkpoint, CheckpointError> {
        let end = note.find("\n\n").ok_or(CheckpointError::Malformed)?;
        let (body, signatures) = (&note[..=end], &note[end + 2..]);
        let mut lines = body.split('\n');
        let (origin, size, root) =
            (lines.next(), lines.next().and_then(text::parse_decimal), lines.next().and_then(text::decode_array));
        let tree = size.zip(root).map(|(size, root)| Tree { size, root }).ok_or(CheckpointError::Malformed)?;
        if origin != Some(key.name()) {
            return Err(CheckpointError::WrongLog);
        }
        if !key.has_signed(body, signatures) {
            return Err(CheckpointError::InvalidSignature);
        }
        Ok(Checkpoint { tree, body: body.into(), signatures: signatures.into() })
    }

    /// Returns the signed size and root hash.
    pub fn tree(&self) -> Tree {
        self.tree
    }

    /// Returns the Unix time in seconds at which `witness` cosigned the checkpoint, or `None` if it has not.
    pub fn witnessed_by(&self, witness: &PublicKey) -> Option<u64> {
        witness.cosignature_time(&self.body, &self.signatures)
    }

    /// Adds a witness cosignature and returns its signature line.
    pub fn cosign(&mut self, witness: &SigningKey, time: u64) -> String {
        let line = witness.cosign(&self.body, time);
        self.signatures.push_str(&line);
        line
    }

    /// Adds the first valid cosignature by `witness` in `lines`, the witness's response. Returns `false` if there is
    /// none.
    pub fn add_cosignature(&mut self, witness: &PublicKey, lines: &str) -> bool {
        let line = lines.split_inclusive('\n').find(|line| witness.cosignature_time(&self.body, line).is_some());
        self.signatures.extend(line);
        line.is_some()
    }
}

impl fmt::Display for Checkpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}\n{}", self.body, self.signatures)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::note::KeyRole;

    #[test]
    fn checkpoint_round_trips_and_detects_any_bit_flip() {
        let key = SigningKey::new("log", KeyRole::Log, &[1; 32]).expect("valid name");
        let checkpoint = Checkpoint::sign(Tree { size: 20, root: [9; 32] }, &key);
        let note = checkpoint.to_string();
        assert_eq!(Checkpoint::open(&note, key.public()), Ok(checkpoint));
        for bit in 0..note.len() * 8 {
            let mut tampered = note.clone().into_bytes();
            tampered[bit / 8] ^= 1 << (bit % 8);
            assert!(Checkpoint::open(&String::from_utf8_lossy(&tampered), key.public()).is_err(), "bit {bit}");
        }
    }
}
