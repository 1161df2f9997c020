//! The protocol between a log and a witness (C2SP `tlog-witness`), and the witness's validation of requests.
//!
//! Anyone with the log's key can sign a rewritten history. To expose that, a witness remembers the latest checkpoint
//! and cosigns only checkpoints that extend it.

use crate::checkpoint::{Checkpoint, CheckpointError};
use crate::merkle::{Hash, Tree};
use crate::note::PublicKey;
use crate::text;

/// The last part of the path that checkpoints are posted to.
pub const PATH: &str = "add-checkpoint";

/// Why a witness rejects a request to cosign.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum WitnessRejection {
    /// The request is not a valid `add-checkpoint` body.
    #[error("malformed add-checkpoint request")]
    Malformed,
    /// The checkpoint is not valid for the log's key.
    #[error(transparent)]
    Checkpoint(#[from] CheckpointError),
    /// The request's old size is not the size that the witness last signed. Contains the witness's size.
    #[error("size mismatch: the witness last signed the log at {0} entries")]
    SizeMismatch(u64),
    /// The consistency proof fails, so the log's history has changed.
    #[error("the log is inconsistent with the checkpoint that the witness last signed")]
    Inconsistent,
}

/// Builds the request body from the size that the witness last signed, the consistency proof from that size, and the
/// new checkpoint.
pub fn request(old_size: u64, path: &[Hash], checkpoint: &Checkpoint) -> String {
    let path: String = path.iter().map(|hash| text::encode(hash) + "\n").collect();
    format!("old {old_size}\n{path}\n{checkpoint}")
}

/// Returns the request's checkpoint if the log has signed it and it extends `last_signed`.
pub fn verify_request(request: &str, log: &PublicKey, last_signed: &Tree) -> Result<Checkpoint, WitnessRejection> {
    let (head, note) = request.split_once("\n\n").ok_or(WitnessRejection::Malformed)?;
    let mut lines = head.split('\n');
    let old_size = lines
        .next()
        .and_then(|line| text::parse_decimal(line.strip_prefix("old ")?))
        .ok_or(WitnessRejection::Malformed)?;
    let path: Vec<Hash> = lines.map(text::decode_array).collect::<Option<_>>().ok_or(WitnessRejection::Malformed)?;
    let checkpoint = Checkpoint::open(note, log)?;
    match checkpoint.tree() {
        new if old_size > new.size => Err(WitnessRejection::Malformed),
        _ if old_size != last_signed.size => Err(WitnessRejection::SizeMismatch(last_signed.size)),
        new if !new.extends(last_signed, &path) => Err(WitnessRejection::Inconsistent),
        _ => Ok(checkpoint),
    }
}

// === impl WitnessRejection ===

impl WitnessRejection {
    /// Returns the HTTP status code of the rejection.
    pub fn status(self) -> u16 {
        match self {
            WitnessRejection::Malformed | WitnessRejection::Checkpoint(CheckpointError::Malformed) => 400,
            WitnessRejection::Checkpoint(CheckpointError::InvalidSignature) => 403,
            WitnessRejection::Checkpoint(CheckpointError::WrongLog) => 404,
            WitnessRejection::SizeMismatch(_) => 409,
            WitnessRejection::Inconsistent => 422,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::merkle::{consistency, leaf, root};
    use crate::note::{KeyRole, SigningKey};

    #[test]
    fn witness_rejects_invalid_log_signature_and_ignores_other_keys() {
        let key = |seed| SigningKey::new("log", KeyRole::Log, &[seed; 32]).expect("valid name");
        let tree = Tree { size: 1, root: leaf(b"a") };
        let valid = request(1, &[], &Checkpoint::sign(tree, &key(1)));
        let verify_with = |line: String| verify_request(&format!("{valid}{line}"), key(1).public(), &tree).map(drop);
        assert_eq!(verify_with(key(1).sign("other\n")).map_err(WitnessRejection::status), Err(403));
        assert_eq!(verify_with(key(2).sign("other\n")), Ok(()));
    }

    #[test]
    fn witness_accepts_growth_and_rejects_truncation_or_rewrite() {
        let key = SigningKey::new("log", KeyRole::Log, &[1; 32]).expect("valid name");
        let hashes = |entries: &str| entries.bytes().map(|entry| leaf(&[entry])).collect::<Vec<_>>();
        let tree = |entries: &str| Tree { size: entries.len() as u64, root: root(&hashes(entries)) };
        let submit = |old_size: u64, entries: &str| {
            let subtree =
                |leaves: std::ops::Range<u64>| tree(&entries[leaves.start as usize..leaves.end as usize]).root;
            let path: Vec<Hash> = consistency(old_size, entries.len() as u64).into_iter().map(subtree).collect();
            let request = request(old_size, &path, &Checkpoint::sign(tree(entries), &key));
            verify_request(&request, key.public(), &tree("abc")).map(|checkpoint| checkpoint.tree())
        };
        assert_eq!(submit(3, "abcde"), Ok(tree("abcde")));
        assert_eq!(submit(3, "abc"), Ok(tree("abc")));
        assert_eq!(submit(0, "abcde"), Err(WitnessRejection::SizeMismatch(3)));
        assert_eq!(submit(2, "ab"), Err(WitnessRejection::SizeMismatch(3)));
        assert_eq!(submit(3, "ab"), Err(WitnessRejection::Malformed));
        for rewritten in ["axcde", "acbde", "abx"] {
            assert_eq!(submit(3, rewritten), Err(WitnessRejection::Inconsistent));
        }
    }
}
