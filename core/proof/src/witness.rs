//! What a log and a witness say to each other (C2SP `tlog-witness`), and what a witness decides.
//!
//! Whoever holds a log's key can sign another history. A witness remembers the newest checkpoint, and signs only what extends it.

use crate::checkpoint::{BadCheckpoint, Checkpoint};
use crate::merkle::{Hash, Tree};
use crate::note::PublicKey;
use crate::text;

/// The last part of the path that checkpoints are posted to.
pub const PATH: &str = "add-checkpoint";

/// Why a witness does not sign.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// The request is none.
    #[error("malformed add-checkpoint request")]
    Form,
    /// Its checkpoint is not the log's.
    #[error(transparent)]
    Checkpoint(#[from] BadCheckpoint),
    /// The log takes the witness to know another size than it does, which is this.
    #[error("size mismatch: the witness last signed the log at {0} entries")]
    OtherSize(u64),
    /// The log has another past now.
    #[error("the log is inconsistent with the checkpoint that the witness last signed")]
    Inconsistent,
}

/// What a log posts: the size that the witness knows, the path from there, and the new checkpoint.
pub fn request(old: u64, path: &[Hash], checkpoint: &Checkpoint) -> String {
    let path: String = path.iter().map(|hash| text::encode(hash) + "\n").collect();
    format!("old {old}\n{path}\n{checkpoint}")
}

/// The checkpoint of a request, if a witness that has signed `known` may sign it.
pub fn judge(request: &str, log: &PublicKey, known: &Tree) -> Result<Checkpoint, Refusal> {
    let (head, note) = request.split_once("\n\n").ok_or(Refusal::Form)?;
    let mut lines = head.split('\n');
    let old = lines.next().and_then(|line| text::number(line.strip_prefix("old ")?)).ok_or(Refusal::Form)?;
    let path: Vec<Hash> = lines.map(text::array).collect::<Option<_>>().ok_or(Refusal::Form)?;
    let checkpoint = Checkpoint::open(note, log)?;
    match checkpoint.tree() {
        new if old > new.size => Err(Refusal::Form),
        _ if old != known.size => Err(Refusal::OtherSize(known.size)),
        new if !new.extends(known, &path) => Err(Refusal::Inconsistent),
        _ => Ok(checkpoint),
    }
}

// === impl Refusal ===

impl Refusal {
    /// The status of HTTP that says it.
    pub fn status(self) -> u16 {
        match self {
            Refusal::Form | Refusal::Checkpoint(BadCheckpoint::Form) => 400,
            Refusal::Checkpoint(BadCheckpoint::Signature) => 403,
            Refusal::Checkpoint(BadCheckpoint::OtherLog) => 404,
            Refusal::OtherSize(_) => 409,
            Refusal::Inconsistent => 422,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::merkle::{consistency, leaf, root};
    use crate::note::{Role, SigningKey};

    #[test]
    fn a_witness_rejects_a_bad_signature_of_the_logs_key_and_ignores_other_keys() {
        let key = |seed| SigningKey::new("log", Role::Log, &[seed; 32]).expect("a name");
        let tree = Tree { size: 1, root: leaf(b"a") };
        let valid = request(1, &[], &Checkpoint::sign(tree, &key(1)));
        let with = |line: String| judge(&format!("{valid}{line}"), key(1).public(), &tree).map(drop);
        assert_eq!(with(key(1).sign("other\n")).map_err(Refusal::status), Err(403));
        assert_eq!(with(key(2).sign("other\n")), Ok(()));
    }

    #[test]
    fn a_witness_signs_a_log_that_grew_and_neither_a_shorter_nor_a_rewritten_one() {
        let key = SigningKey::new("log", Role::Log, &[1; 32]).expect("a name");
        let hashes = |entries: &str| entries.bytes().map(|entry| leaf(&[entry])).collect::<Vec<_>>();
        let tree = |entries: &str| Tree { size: entries.len() as u64, root: root(&hashes(entries)) };
        let asked = |old: u64, entries: &str| {
            let subtree =
                |leaves: std::ops::Range<u64>| tree(&entries[leaves.start as usize..leaves.end as usize]).root;
            let path: Vec<Hash> = consistency(old, entries.len() as u64).into_iter().map(subtree).collect();
            let request = request(old, &path, &Checkpoint::sign(tree(entries), &key));
            judge(&request, key.public(), &tree("abc")).map(|checkpoint| checkpoint.tree())
        };
        assert_eq!(asked(3, "abcde"), Ok(tree("abcde")));
        assert_eq!(asked(3, "abc"), Ok(tree("abc")));
        assert_eq!(asked(0, "abcde"), Err(Refusal::OtherSize(3)));
        assert_eq!(asked(2, "ab"), Err(Refusal::OtherSize(3)));
        assert_eq!(asked(3, "ab"), Err(Refusal::Form));
        for rewritten in ["axcde", "acbde", "abx"] {
            assert_eq!(asked(3, rewritten), Err(Refusal::Inconsistent));
        }
    }
}
