//! Checkpoints (C2SP `tlog-checkpoint`): the size and the root of a log, signed by it and by witnesses.

use std::fmt;

use crate::merkle::Tree;
use crate::note::{PublicKey, SigningKey};
use crate::text;

/// A checkpoint that its log has signed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Checkpoint {
    tree: Tree,
    body: String,
    signatures: String,
}

/// Text that is no checkpoint of a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadCheckpoint {
    /// It is none at all.
    #[error("malformed checkpoint")]
    Form,
    /// It names another log.
    #[error("the checkpoint and the key belong to different logs")]
    OtherLog,
    /// It was changed, or somebody else has made it.
    #[error("the checkpoint is not signed by the log's key")]
    Signature,
}

// === impl Checkpoint ===

impl Checkpoint {
    /// Signs a tree.
    pub fn sign(tree: Tree, key: &SigningKey) -> Checkpoint {
        let body = format!("{}\n{}\n{}\n", key.public().name(), tree.size, text::encode(&tree.root));
        Checkpoint { tree, signatures: key.sign(&body), body }
    }

    /// Reads a checkpoint of the log that has this key.
    pub fn open(note: &str, key: &PublicKey) -> Result<Checkpoint, BadCheckpoint> {
        let end = note.find("\n\n").ok_or(BadCheckpoint::Form)?;
        let (body, signatures) = (&note[..=end], &note[end + 2..]);
        let mut lines = body.split('\n');
        let (origin, size, root) =
            (lines.next(), lines.next().and_then(text::number), lines.next().and_then(text::array));
        let tree = size.zip(root).map(|(size, root)| Tree { size, root }).ok_or(BadCheckpoint::Form)?;
        if origin != Some(key.name()) {
            return Err(BadCheckpoint::OtherLog);
        }
        if !key.has_signed(body, signatures) {
            return Err(BadCheckpoint::Signature);
        }
        Ok(Checkpoint { tree, body: body.into(), signatures: signatures.into() })
    }

    /// The tree that it vouches for.
    pub fn tree(&self) -> Tree {
        self.tree
    }

    /// When a witness has signed it, seconds since 1970, if it has.
    pub fn witnessed_by(&self, witness: &PublicKey) -> Option<u64> {
        witness.has_cosigned(&self.body, &self.signatures)
    }

    /// Signs it as a witness; the line that was added.
    pub fn cosign(&mut self, witness: &SigningKey, time: u64) -> String {
        let line = witness.cosign(&self.body, time);
        self.signatures.push_str(&line);
        line
    }

    /// Takes a witness's signature from what it has answered. Whether there was one.
    pub fn take_cosignature(&mut self, witness: &PublicKey, lines: &str) -> bool {
        let line = lines.split_inclusive('\n').find(|line| witness.has_cosigned(&self.body, line).is_some());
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
    use crate::note::Role;

    #[test]
    fn a_checkpoint_opens_with_its_key_unless_any_bit_is_changed() {
        let key = SigningKey::new("log", Role::Log, &[1; 32]).expect("a name");
        let checkpoint = Checkpoint::sign(Tree { size: 20, root: [9; 32] }, &key);
        let note = checkpoint.to_string();
        assert_eq!(Checkpoint::open(&note, key.public()), Ok(checkpoint));
        for bit in 0..note.len() * 8 {
            let mut changed = note.clone().into_bytes();
            changed[bit / 8] ^= 1 << (bit % 8);
            assert!(Checkpoint::open(&String::from_utf8_lossy(&changed), key.public()).is_err(), "bit {bit}");
        }
    }
}
