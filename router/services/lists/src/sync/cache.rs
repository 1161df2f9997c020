//! An in-memory cache of downloaded files' hashes, so that a sync can recognize an imported file without downloading it
//! again. It is lost on restart.

use std::collections::HashMap;

use dnc_core::base::ids::RegistryId;
use dnc_files::ListKind;
use parking_lot::Mutex;

const MAX_ENTRIES: usize = 20_000;

/// The metadata of downloaded files, by registry and location.
#[derive(Debug, Default)]
pub struct FileInfoCache(Mutex<HashMap<CacheKey, FileInfo>>);

/// The metadata of one downloaded file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FileInfo {
    /// The ETag or its equivalent at download time. Empty if the source has none.
    pub etag: String,
    /// The hash of the content.
    pub sha256: [u8; 32],
    /// Whether the file is a full list or a change list.
    pub kind: ListKind,
}

/// The registry, and the source URL joined with the file's path.
type CacheKey = (RegistryId, String);

// === impl FileInfoCache ===

impl FileInfoCache {
    /// Returns the metadata from the file's last download, if it is cached.
    pub fn get(&self, registry: RegistryId, url: &str, path: &str) -> Option<FileInfo> {
        self.0.lock().get(&key(registry, url, path)).cloned()
    }

    /// Stores the metadata of a downloaded file.
    pub fn put(&self, registry: RegistryId, url: &str, path: &str, info: FileInfo) {
        let mut entries = self.0.lock();
        if entries.len() >= MAX_ENTRIES {
            // Losing entries only makes the next sync slower.
            entries.clear();
        }
        entries.insert(key(registry, url, path), info);
    }
}

fn key(registry: RegistryId, url: &str, path: &str) -> CacheKey {
    (registry, format!("{url}\n{path}"))
}
