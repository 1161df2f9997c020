//! The owner file: a human-readable JSON file next to a store that identifies the process that owns it.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::path::Path;

use dnc_proto::ClusterId;
use serde::{Deserialize, Serialize};

use super::{Owner, Ownership, OwnershipError, RELEASE};

const FILE_NAME: &str = "dnc.owner";
/// Written first, then renamed to [`FILE_NAME`].
const TEMP_FILE_NAME: &str = "dnc.owner.new";
/// The version of the data directory's format. Increment it for every storage change that an earlier release would not
/// understand.
const FORMAT_VERSION: u32 = 1;

/// The fields that every release can read, whatever later releases add.
#[derive(Serialize, Deserialize)]
struct Header {
    format: u32,
    release: String,
}

#[derive(Serialize, Deserialize)]
struct OwnerFile {
    #[serde(flatten)]
    header: Header,
    role: Role,
    id: u64,
    /// The cluster ID in hexadecimal.
    cluster: String,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Role {
    Voter,
    Node,
}

/// Records that the directory belongs to this voter or node of `cluster`. Does blocking I/O.
///
/// A failure is only logged: the store also identifies the owner, and the next start writes the file again.
pub fn write(dir: &Path, owner: Owner, cluster: ClusterId) {
    let (role, id) = match owner {
        Owner::Voter(id) => (Role::Voter, id),
        Owner::Node(Some(id)) => (Role::Node, id),
        Owner::Node(None) | Owner::Dev | Owner::Backups => return,
    };
    let header = Header { format: FORMAT_VERSION, release: RELEASE.to_owned() };
    let owner_file = OwnerFile { header, role, id, cluster: cluster.to_string() };
    let mut text = serde_json::to_vec(&owner_file).expect("strings and integers always serialize");
    text.push(b'\n');
    if fs::read(dir.join(FILE_NAME)).is_ok_and(|existing| existing == text) {
        return;
    }
    if let Err(error) = write_atomically(dir, &text) {
        tracing::warn!(%error, file = FILE_NAME, "failed to write the data directory's owner file");
    }
}

fn write_atomically(dir: &Path, text: &[u8]) -> io::Result<()> {
    let mut file = File::create(dir.join(TEMP_FILE_NAME))?;
    file.write_all(text)?;
    file.sync_all()?;
    fs::rename(dir.join(TEMP_FILE_NAME), dir.join(FILE_NAME))?;
    File::open(dir)?.sync_all()
}

/// Reads the owner file. Returns `None` if it is missing or unreadable.
pub(super) fn read(dir: &Path) -> Result<Option<Ownership>, OwnershipError> {
    let text = match fs::read(dir.join(FILE_NAME)) {
        Ok(text) => text,
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        Err(error) => {
            tracing::warn!(%error, file = FILE_NAME, "failed to read the data directory's owner file");
            return Ok(None);
        }
    };
    match serde_json::from_slice::<Header>(&text) {
        Ok(header) if header.format > FORMAT_VERSION => {
            Err(OwnershipError::NewerFormat { dir: dir.to_owned(), release: header.release })
        }
        _ => Ok(serde_json::from_slice::<OwnerFile>(&text).ok().map(Ownership::from)),
    }
}

// === impl Ownership ===

impl From<OwnerFile> for Ownership {
    fn from(owner_file: OwnerFile) -> Self {
        let owner = match owner_file.role {
            Role::Voter => Owner::Voter(owner_file.id),
            Role::Node => Owner::Node(Some(owner_file.id)),
        };
        Ownership { owner, cluster: owner_file.cluster.parse().ok() }
    }
}
