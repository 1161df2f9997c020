//! The file beside a store that says whose it is, for programs and for people.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::path::Path;

use dnc_proto::ClusterId;
use serde::{Deserialize, Serialize};

use super::{Found, NotOurs, Owner, RELEASE};

/// The file.
const NAME: &str = "dnc.owner";
/// The file while it is written.
const NEW: &str = "dnc.owner.new";
/// What a program must know to use the folder: it counts up with each change of what is stored that an earlier release would not
/// understand.
const FORMAT: u32 = 1;

/// What every release can read of the file, whatever a later one adds.
#[derive(Serialize, Deserialize)]
struct Written {
    format: u32,
    release: String,
}

/// The file.
#[derive(Serialize, Deserialize)]
struct Mark {
    #[serde(flatten)]
    written: Written,
    role: Role,
    id: u64,
    /// Hexadecimal.
    cluster: String,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Role {
    Voter,
    Node,
}

/// Writes down that the folder belongs to this voter or node of this cluster. Without it the store tells, so a file that cannot be
/// written is no reason to end: it is written at the next start. Blocks.
pub fn write(folder: &Path, owner: Owner, cluster: ClusterId) {
    let (role, id) = match owner {
        Owner::Voter(id) => (Role::Voter, id),
        Owner::Node(Some(id)) => (Role::Node, id),
        Owner::Node(None) | Owner::Dev | Owner::Backups => return,
    };
    let written = Written { format: FORMAT, release: RELEASE.to_owned() };
    let mark = Mark { written, role, id, cluster: cluster.to_string() };
    let mut text = serde_json::to_vec(&mark).expect("texts and numbers are JSON");
    text.push(b'\n');
    if fs::read(folder.join(NAME)).is_ok_and(|before| before == text) {
        return;
    }
    if let Err(error) = replace(folder, &text) {
        tracing::warn!(%error, file = NAME, "failed to write the data directory's owner file");
    }
}

fn replace(folder: &Path, text: &[u8]) -> io::Result<()> {
    let mut file = File::create(folder.join(NEW))?;
    file.write_all(text)?;
    file.sync_all()?;
    fs::rename(folder.join(NEW), folder.join(NAME))?;
    File::open(folder)?.sync_all()
}

/// What the file says; nothing if there is none, or none that can be read.
pub(super) fn read(folder: &Path) -> Result<Option<Found>, NotOurs> {
    let text = match fs::read(folder.join(NAME)) {
        Ok(text) => text,
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        Err(error) => {
            tracing::warn!(%error, file = NAME, "failed to read the data directory's owner file");
            return Ok(None);
        }
    };
    match serde_json::from_slice::<Written>(&text) {
        Ok(written) if written.format > FORMAT => {
            Err(NotOurs::Newer { folder: folder.to_owned(), release: written.release })
        }
        _ => Ok(serde_json::from_slice::<Mark>(&text).ok().map(Found::from)),
    }
}

// === impl Found ===

impl From<Mark> for Found {
    fn from(mark: Mark) -> Self {
        let owner = match mark.role {
            Role::Voter => Owner::Voter(mark.id),
            Role::Node => Owner::Node(Some(mark.id)),
        };
        Found { owner, cluster: mark.cluster.parse().ok() }
    }
}
