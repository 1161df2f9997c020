//! List files in a local directory.
//!
//! A file is listed only once its timestamps show no change for the settle time. Renames and attribute changes (ctime)
//! count too, because copy tools can preserve the original's mtime.

use std::fs::{File, Metadata};
use std::io::{self, Read};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use dnc_remote::SyncOptions;
use prost::bytes::Bytes;

use super::{FetchOutcome, Location, MAX_SOURCE_FILES, RemoteFile, SourceError, is_list_name, too_many_files};
use crate::sync::download::Download;

const CHUNK_BYTES: usize = 256 << 10;

/// A local directory of list files.
pub struct LocalSource {
    path: PathBuf,
    settle_ms: u64,
}

// === impl LocalSource ===

impl LocalSource {
    /// Creates the source for a `file://` URL.
    pub fn new(location: &Location, options: &SyncOptions) -> Result<Self, SourceError> {
        let path = location.url().to_file_path().map_err(|()| SourceError::permanent("not a local directory"))?;
        Ok(Self { path, settle_ms: options.settle_s * 1_000 })
    }

    /// Lists the files that have not changed for the settle time.
    pub async fn list(&self, now_ms: u64) -> Result<Vec<RemoteFile>, SourceError> {
        let (path, cutoff_ms) = (self.path.clone(), now_ms.saturating_sub(self.settle_ms));
        let listed = tokio::task::spawn_blocking(move || list(&path, cutoff_ms));
        listed.await.map_err(|_| SourceError::transient("listing the directory was aborted"))?
    }

    /// Copies a file. Fails if it changed since it was listed, or changes during the copy.
    pub async fn fetch(&self, remote: &RemoteFile, mut download: Download) -> Result<FetchOutcome, SourceError> {
        let path = self.path.join(&remote.name);
        let opened = tokio::task::spawn_blocking(move || open(&path));
        let (mut file, before) = opened.await.map_err(|_| SourceError::transient("opening the file was aborted"))??;
        if file_etag(&before) != remote.etag {
            return Err(SourceError::transient("the file changed after it was listed"));
        }
        loop {
            let read = tokio::task::spawn_blocking(move || -> Result<_, SourceError> {
                let mut chunk = Vec::with_capacity(CHUNK_BYTES);
                (&mut file)
                    .take(CHUNK_BYTES as u64)
                    .read_to_end(&mut chunk)
                    .map_err(|error| io_error("cannot read the file", &error))?;
                Ok((file, chunk))
            });
            let (returned, chunk) =
                read.await.map_err(|_| SourceError::transient("reading the file was aborted"))??;
            file = returned;
            if chunk.is_empty() {
                break;
            }
            download = download.write(Bytes::from(chunk)).await?;
        }
        let after = file.metadata().map_err(|error| io_error("cannot read the file's metadata", &error))?;
        if file_etag(&after) != remote.etag {
            return Err(SourceError::transient("the file changed while it was read"));
        }
        let file = download.finish(remote.name.clone(), Some(before.len()))?;
        Ok(FetchOutcome::Downloaded { file, etag: remote.etag.clone() })
    }
}

fn list(path: &Path, cutoff_ms: u64) -> Result<Vec<RemoteFile>, SourceError> {
    let entries = std::fs::read_dir(path).map_err(|error| io_error("cannot list the directory", &error))?;
    let mut files = Vec::new();
    for entry in entries {
        let entry = entry.map_err(|error| io_error("cannot list the directory", &error))?;
        let Ok(name) = entry.file_name().into_string() else {
            continue;
        };
        if !is_list_name(&name) {
            continue;
        }
        // Follow symlinks, because a list may be one. Skip a file that was just deleted.
        let Ok(metadata) = std::fs::metadata(entry.path()) else {
            continue;
        };
        let changed_ms = changed_ms(&metadata);
        if !metadata.is_file() || changed_ms > cutoff_ms {
            continue;
        }
        if files.len() == MAX_SOURCE_FILES {
            return Err(too_many_files());
        }
        files.push(RemoteFile {
            path: name.clone(),
            name,
            bytes: Some(metadata.len()),
            modified_ms: Some(changed_ms),
            etag: file_etag(&metadata),
        });
    }
    Ok(files)
}

fn open(path: &Path) -> Result<(File, Metadata), SourceError> {
    let file = File::open(path).map_err(|error| io_error("cannot open the file", &error))?;
    let metadata = file.metadata().map_err(|error| io_error("cannot read the file's metadata", &error))?;
    Ok((file, metadata))
}

/// Returns the time of the last write, rename or attribute change, in Unix milliseconds.
fn changed_ms(metadata: &Metadata) -> u64 {
    let ms = |seconds: i64, nanos: i64| u64::try_from(seconds * 1_000 + nanos / 1_000_000).unwrap_or(0);
    ms(metadata.mtime(), metadata.mtime_nsec()).max(ms(metadata.ctime(), metadata.ctime_nsec()))
}

/// Builds an ETag equivalent, which changes when the file does.
fn file_etag(metadata: &Metadata) -> String {
    let (inode, bytes) = (metadata.ino(), metadata.len());
    format!("{inode}-{bytes}-{}.{:09}", metadata.mtime(), metadata.mtime_nsec())
}

fn io_error(context: &str, error: &io::Error) -> SourceError {
    // Use only the error kind, because the final message already includes the path.
    let message = format!("{context}: {}", error.kind());
    match error.kind() {
        io::ErrorKind::PermissionDenied | io::ErrorKind::NotADirectory => SourceError::permanent(message),
        _ => SourceError::transient(message),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn local_source(path: &Path, settle_s: u64) -> LocalSource {
        let location = Location::parse(&format!("file://{}", path.display())).expect("usable directory");
        LocalSource::new(&location, &SyncOptions { settle_s, ..SyncOptions::default() }).expect("usable directory")
    }

    fn download() -> Download {
        Download::create(&std::env::temp_dir(), 1_000).expect("spool file created")
    }

    #[tokio::test]
    async fn lists_only_settled_list_files() {
        let temp = tempfile::tempdir().expect("usable directory");
        for name in ["a.txt", ".hidden", "b.txt.part"] {
            std::fs::write(temp.path().join(name), "x").expect("written");
        }
        std::fs::create_dir(temp.path().join("dir")).expect("created");
        let now = dnc_clock::now_ms();
        let source = local_source(temp.path(), 30);
        assert_eq!(source.list(now).await.expect("listing should succeed"), []);
        let later = source.list(now + 40_000).await.expect("listing should succeed");
        assert_eq!(later.iter().map(|remote| remote.name.as_str()).collect::<Vec<_>>(), ["a.txt"]);
    }

    #[tokio::test]
    async fn file_changed_after_listing_is_rejected() {
        let temp = tempfile::tempdir().expect("usable directory");
        std::fs::write(temp.path().join("a.txt"), "2015550100\n").expect("written");
        let source = local_source(temp.path(), 0);
        let files = source.list(u64::MAX).await.expect("listing should succeed");
        let Ok(FetchOutcome::Downloaded { file, .. }) = source.fetch(&files[0], download()).await else {
            panic!("expected a complete download");
        };
        assert_eq!((file.name.as_str(), file.bytes), ("a.txt", 11));
        std::fs::write(temp.path().join("a.txt"), "2015550100\n2015550101\n").expect("written");
        let changed = source.fetch(&files[0], download()).await.expect_err("changed");
        assert!(changed.message.contains("changed after"), "{changed}");
    }

    #[tokio::test]
    async fn missing_directory_is_an_error() {
        let source = local_source(Path::new("/nowhere/at/all"), 0);
        let error = source.list(0).await.expect_err("missing directory");
        assert!(error.message.contains("cannot list the directory"), "{error}");
        assert!(!error.message.contains("nowhere"), "{error}");
    }
}
