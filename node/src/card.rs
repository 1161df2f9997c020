//! The node card: a small file next to the store that identifies the node even if the store is corrupt.
//!
//! The card is checksummed, and is re-created at startup if the store is readable. It stays in place while corrupt data
//! is quarantined (moved to a subdirectory), so a node that exits partway through can resume.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::path::Path;

use dnc_core::codec::{self, StoredType};
use dnc_data_dir::{NODE_CARD as CARD_FILE, PROTECTED_MARKER};
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

/// The file with the certificate that a meta voter issued to the node, and its private key. It belongs to the process,
/// not to the data, so the node keeps it when it rejoins with a new store.
pub const CERTIFICATE_FILE: &str = "certificate.pem";
/// The card's temporary file name while it is being written.
const TEMP_FILE: &str = "node-card.new";
/// Name prefix of the subdirectory that corrupt data is moved to.
const QUARANTINE_PREFIX: &str = "damaged-";
/// Length of the checksum at the start of the file.
const CHECKSUM_BYTES: usize = 8;

/// Identifies the node that owns a data directory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeCard {
    /// The ID of the cluster that the node joined.
    pub cluster: u128,
    /// The random ID of the store that the node joined with.
    pub incarnation: u128,
    /// Whether the data is still in use.
    pub state: DataState,
}

impl StoredType for NodeCard {
    // Values that release 0.1 stored in its encoding (codec 3) decode directly as this type.
    type Codec3 = NodeCard;
}

/// Whether a node's data is in use or has been quarantined as corrupt.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum DataState {
    /// The store in the data directory belongs to this node.
    #[serde(rename = "Lives")]
    InUse,
    /// The data is being moved into the named subdirectory.
    #[serde(rename = "GivesUp")]
    Quarantining(String),
    /// The data has been moved. The node that joins with a new store in this directory replaces this one.
    #[serde(rename = "Succeeded")]
    Quarantined,
}

// === impl NodeCard ===

impl NodeCard {
    /// Reads the card in `dir`. Returns `None` if it is missing or corrupt.
    pub fn read(dir: &Path) -> io::Result<Option<NodeCard>> {
        let bytes = match fs::read(dir.join(CARD_FILE)) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(error),
        };
        let card = parse(&bytes);
        if card.is_none() {
            tracing::warn!("the node-card file is corrupt; it will be re-created if the store is readable");
        }
        Ok(card)
    }

    /// Writes the card durably. Blocks on disk I/O.
    pub fn write(&self, dir: &Path) -> io::Result<()> {
        let body = codec::encode(self);
        let mut file = File::create(dir.join(TEMP_FILE))?;
        file.write_all(&xxh3_64(&body).to_le_bytes())?;
        file.write_all(&body)?;
        file.sync_all()?;
        fs::rename(dir.join(TEMP_FILE), dir.join(CARD_FILE))?;
        sync_dir(dir)
    }

    /// Moves all of the node's data into a subdirectory named after `timestamp`, and records that on the card. Only the
    /// latest such subdirectory is kept. The store must be closed. Blocks on disk I/O.
    pub fn quarantine(mut self, dir: &Path, timestamp: &str) -> io::Result<()> {
        self.state = DataState::Quarantining(format!("{QUARANTINE_PREFIX}{timestamp}"));
        self.write(dir)?;
        self.finish_quarantine(dir)
    }

    /// Completes the quarantine, if one is in progress. Blocks on disk I/O.
    pub fn finish_quarantine(mut self, dir: &Path) -> io::Result<()> {
        let DataState::Quarantining(name) = &self.state else { return Ok(()) };
        let quarantine_dir = dir.join(name);
        fs::create_dir_all(&quarantine_dir)?;
        for entry in fs::read_dir(dir)? {
            let entry = entry?;
            let file = entry.file_name();
            let file_name = file.to_string_lossy();
            if file_name == name.as_str() || stays_in_place(&file_name) {
                continue;
            }
            if file_name.starts_with(QUARANTINE_PREFIX) {
                fs::remove_dir_all(entry.path())?;
            } else {
                fs::rename(entry.path(), quarantine_dir.join(&file))?;
            }
        }
        sync_dir(&quarantine_dir)?;
        sync_dir(dir)?;
        self.state = DataState::Quarantined;
        self.write(dir)
    }
}

/// Whether a file stays in place during a quarantine because it is not node data: the lock, the card, security files
/// and the file system's own entries.
fn stays_in_place(name: &str) -> bool {
    matches!(name, CARD_FILE | TEMP_FILE | CERTIFICATE_FILE | PROTECTED_MARKER | "dnc.lock" | "lost+found")
}

fn parse(bytes: &[u8]) -> Option<NodeCard> {
    let (checksum, body) = bytes.split_at_checked(CHECKSUM_BYTES)?;
    (xxh3_64(body).to_le_bytes() == checksum).then(|| codec::decode_stored(body).ok())?
}

fn sync_dir(dir: &Path) -> io::Result<()> {
    File::open(dir)?.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn card() -> NodeCard {
        NodeCard { cluster: 7, incarnation: 9, state: DataState::InUse }
    }

    fn file_names(dir: &Path) -> Vec<String> {
        let entries = fs::read_dir(dir).expect("listed");
        let mut names: Vec<String> =
            entries.map(|entry| entry.expect("entry").file_name().to_string_lossy().into_owned()).collect();
        names.sort();
        names
    }

    #[test]
    fn card_round_trips_and_corrupt_card_reads_as_none() {
        let dir = tempfile::tempdir().expect("temp dir");
        assert_eq!(NodeCard::read(dir.path()).expect("read"), None);
        card().write(dir.path()).expect("written");
        assert_eq!(NodeCard::read(dir.path()).expect("read"), Some(card()));
        let path = dir.path().join(CARD_FILE);
        let intact = fs::read(&path).expect("read");
        for offset in 0..intact.len() {
            let mut bytes = intact.clone();
            bytes[offset] ^= 0x10;
            fs::write(&path, bytes).expect("flipped");
            assert_eq!(NodeCard::read(dir.path()).expect("read"), None, "byte {offset}");
        }
        fs::write(&path, &intact[..3]).expect("truncate");
        assert_eq!(NodeCard::read(dir.path()).expect("read"), None);
    }

    #[test]
    fn quarantine_moves_only_data_and_keeps_latest_copy() {
        let dir = tempfile::tempdir().expect("temp dir");
        let path = |name: &str| dir.path().join(name);
        fs::write(path("dnc.lock"), "1").expect("written");
        fs::write(path(CERTIFICATE_FILE), "its").expect("written");
        for (content, timestamp) in [("first", "1"), ("second", "2")] {
            fs::write(path("CURRENT"), content).expect("written");
            card().quarantine(dir.path(), timestamp).expect("quarantine");
        }
        assert_eq!(file_names(dir.path()), [CERTIFICATE_FILE, "damaged-2", "dnc.lock", CARD_FILE]);
        assert_eq!(fs::read_to_string(path("damaged-2/CURRENT")).expect("kept"), "second");
        let quarantined = NodeCard { state: DataState::Quarantined, ..card() };
        assert_eq!(NodeCard::read(dir.path()).expect("read"), Some(quarantined));
    }

    #[test]
    fn interrupted_quarantine_resumes() {
        let dir = tempfile::tempdir().expect("temp dir");
        let path = |name: &str| dir.path().join(name);
        fs::create_dir(path("damaged-1")).expect("create dir");
        fs::write(path("damaged-1/000007.sst"), "moved before").expect("written");
        fs::write(path("CURRENT"), "not yet").expect("written");
        let card = NodeCard { state: DataState::Quarantining("damaged-1".into()), ..card() };
        card.write(dir.path()).expect("written");
        card.finish_quarantine(dir.path()).expect("finished");
        assert_eq!(file_names(&path("damaged-1")), ["000007.sst", "CURRENT"]);
        let after = NodeCard::read(dir.path()).expect("read").expect("a card");
        after.clone().finish_quarantine(dir.path()).expect("nothing to do");
        assert_eq!(after.state, DataState::Quarantined);
    }
}
