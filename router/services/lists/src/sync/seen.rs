//! What this router fetched before, so that it need not fetch it again to know that it is loaded. Forgotten when it restarts.

use std::collections::HashMap;

use dnc_core::ids::RegistryId;
use dnc_files::ListKind;
use parking_lot::Mutex;

/// Most files that are remembered.
const MAX_SEEN: usize = 20_000;

/// What is known of files, by where they are.
#[derive(Debug, Default)]
pub struct FetchedFiles(Mutex<HashMap<Place, FetchedFile>>);

/// What is known of a file that was fetched.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FetchedFile {
    /// Its mark then; empty if the source has no such thing.
    pub mark: String,
    /// Its SHA-256.
    pub sha256: [u8; 32],
    /// What it is.
    pub kind: ListKind,
}

/// Where a file is: of which registry, and its URL.
type Place = (RegistryId, String);

// === impl FetchedFiles ===

impl FetchedFiles {
    /// What is known of a file.
    pub fn get(&self, registry: RegistryId, url: &str, path: &str) -> Option<FetchedFile> {
        self.0.lock().get(&key(registry, url, path)).cloned()
    }

    /// A file was fetched.
    pub fn put(&self, registry: RegistryId, url: &str, path: &str, known: FetchedFile) {
        let mut seen = self.0.lock();
        if seen.len() >= MAX_SEEN {
            // Nothing depends on it but the time that the next sync takes.
            seen.clear();
        }
        seen.insert(key(registry, url, path), known);
    }
}

fn key(registry: RegistryId, url: &str, path: &str) -> Place {
    (registry, format!("{url}\n{path}"))
}
