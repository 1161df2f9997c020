//! File storage in a local directory or an S3 bucket. Writes are atomic, and durable once they return.

use std::fs::{DirBuilder, File};
use std::io::{self, ErrorKind, Write};
use std::ops::Range;
use std::os::unix::fs::{DirBuilderExt, FileExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use dnc_core::base::failure::InvalidField;
use dnc_remote::{Bucket, Location, OwnStorage, SyncOptions, object_storage_cause};
use dnc_retry::RetryPolicy;
use opendal::options::WriteOptions;
use opendal::{Metadata, Operator};
use tokio::sync::Semaphore;
use tokio::time::{sleep, timeout};

use crate::Error;

/// The time limit for one file operation.
const IO_TIMEOUT: Duration = Duration::from_secs(30);
/// Limits the blocking threads per directory, so that a hung file system leaves threads for the rest of the router.
const MAX_BLOCKING_THREADS: usize = 16;
const CONFLICT_RETRY: RetryPolicy = RetryPolicy::jittered(Duration::from_millis(50), Duration::from_secs(2));
/// Written to a bucket to test whether the bucket assigns version IDs.
const PROBE_FILE: &str = "_probe";
/// In a local directory, files are written here first and then renamed.
const TEMP_DIR: &str = ".writing";
/// A temporary file older than this was left behind by a router that crashed.
const MAX_TEMP_FILE_AGE: Duration = Duration::from_secs(600);

/// A directory or bucket, or a subdirectory of one. Cheap to clone.
#[derive(Clone)]
pub struct ArchiveStorage {
    backend: Backend,
    /// Empty, or ends with a slash.
    prefix: Arc<str>,
    /// Learns of every write and deletion.
    observer: Option<OwnStorage>,
}

/// A file, as a listing shows it.
pub struct ListedFile {
    pub path: String,
    pub bytes: u64,
    /// By the storage's own clock; `u64::MAX` if it reports no time.
    pub modified_ms: u64,
}

#[derive(Clone)]
enum Backend {
    Directory(Arc<Path>, Arc<Semaphore>),
    Bucket(Arc<Bucket>),
}

// === impl ArchiveStorage ===

impl ArchiveStorage {
    /// Parses `file:///directory` or `s3://bucket/path`. S3 credentials come from the environment. Errors refer to
    /// `setting`.
    pub fn from_url(
        setting: &'static str,
        url: &str,
        remote_options: &SyncOptions,
    ) -> Result<ArchiveStorage, InvalidField> {
        let invalid = || InvalidField::new(setting, "must be file:///directory or s3://bucket/path");
        let location = Location::parse(url).map_err(|_| invalid())?;
        match location.scheme() {
            "file" => Ok(ArchiveStorage::local(&location.url().to_file_path().map_err(|()| invalid())?)),
            "s3" => {
                let bucket = Bucket::open(&location, remote_options)
                    .map_err(|error| InvalidField::new(setting, error.to_string()))?;
                Ok(ArchiveStorage { backend: Backend::Bucket(Arc::new(bucket)), prefix: "".into(), observer: None })
            }
            _ => Err(invalid()),
        }
    }

    /// Uses a local directory.
    pub fn local(path: &Path) -> ArchiveStorage {
        ArchiveStorage {
            backend: Backend::Directory(path.into(), Arc::new(Semaphore::new(MAX_BLOCKING_THREADS))),
            prefix: "".into(),
            observer: None,
        }
    }

    /// Reports every change of a file to `observer`, which copies them during a move.
    pub fn observed_by(self, observer: Option<OwnStorage>) -> ArchiveStorage {
        ArchiveStorage { observer, ..self }
    }

    /// Returns a handle to a subdirectory.
    pub fn subdir(&self, dir: &str) -> ArchiveStorage {
        ArchiveStorage { prefix: format!("{}/", self.full_path(dir)).into(), ..self.clone() }
    }

    /// Returns `path` relative to the storage root, as shown in messages.
    pub fn full_path(&self, path: &str) -> String {
        format!("{}{path}", self.prefix)
    }

    /// Reads a file. Returns `None` if it does not exist.
    pub async fn read(&self, path: &str) -> Result<Option<Vec<u8>>, Error> {
        let in_bucket = async |bucket: Operator, path: String| Ok(bucket.read(&path).await?.to_vec());
        self.run("read", path, |_, path| std::fs::read(path), in_bucket).await
    }

    /// Reads a byte range of a file. Returns `None` if the file does not exist.
    pub async fn read_range(&self, path: &str, range: Range<u64>) -> Result<Option<Vec<u8>>, Error> {
        let (start, length) = (range.start, (range.end - range.start) as usize);
        let in_dir = move |_: &Path, path: &Path| {
            let mut bytes = vec![0; length];
            File::open(path)?.read_exact_at(&mut bytes, start).map(|()| bytes)
        };
        let in_bucket = async |bucket: Operator, path: String| Ok(bucket.read_with(&path).range(range).await?.to_vec());
        self.run("read", path, in_dir, in_bucket).await
    }

    /// Whether deleting `path` would leave an old version behind. It would if the bucket has versioning or object lock,
    /// or had either when `path` was written.
    pub async fn keeps_versions(&self, path: &str) -> Result<bool, Error> {
        let probe = self.full_path(PROBE_FILE);
        let in_bucket = async |bucket: Operator, path: String| {
            let is_versioned = |file: Metadata| file.version().is_some_and(|version| version != "null");
            match bucket.stat(&path).await {
                Ok(file) if is_versioned(file.clone()) => return Ok(true),
                Err(error) if error.kind() != opendal::ErrorKind::NotFound => return Err(error),
                _ => {}
            }
            Ok(is_versioned(bucket.write(&probe, "versioning probe\n").await?))
        };
        Ok(self.run("inspect", path, |_, _| Ok(false), in_bucket).await?.unwrap_or(false))
    }

    /// Reads a file, and reports the archive as corrupt if it does not exist.
    pub async fn read_required(&self, path: &str) -> Result<Vec<u8>, Error> {
        self.read(path).await?.ok_or_else(|| Error::missing(self.full_path(path)))
    }

    /// Writes a file, or replaces it.
    pub async fn write(&self, path: &str, bytes: Vec<u8>) -> Result<(), Error> {
        self.put(path, bytes, /* overwrite */ true).await.map(drop)
    }

    /// Writes a new file. Returns `false` if the file already exists.
    pub async fn create(&self, path: &str, bytes: Vec<u8>) -> Result<bool, Error> {
        self.put(path, bytes, /* overwrite */ false).await
    }

    /// Returns the sorted names in a directory. A missing directory counts as empty.
    pub async fn list(&self, dir: &str) -> Result<Vec<String>, Error> {
        let in_dir = |_: &Path, path: &Path| {
            std::fs::read_dir(path)?.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned())).collect()
        };
        let in_bucket = async |bucket: Operator, path: String| {
            let dir = format!("{}/", path.trim_end_matches('/'));
            let entries = bucket.list(&dir).await?.into_iter().filter(|entry| entry.path() != dir);
            Ok(entries.map(|entry| entry.name().trim_end_matches('/').to_owned()).collect())
        };
        let mut names: Vec<String> = self.run("list", dir, in_dir, in_bucket).await?.unwrap_or_default();
        names.sort_unstable();
        Ok(names)
    }

    /// Returns the files and the subdirectories of `dir`, which is empty or ends with a slash. The paths of subdirectories
    /// end with a slash. Temporary files are left out, and a missing directory counts as empty.
    pub async fn list_files(&self, dir: &str) -> Result<Vec<ListedFile>, Error> {
        let in_dir = |_: &Path, path: &Path| {
            let mut files = Vec::new();
            for entry in std::fs::read_dir(path)? {
                let entry = entry?;
                let metadata = match entry.metadata() {
                    Err(error) if error.kind() == ErrorKind::NotFound => continue,
                    metadata => metadata?,
                };
                let name = entry.file_name().to_string_lossy().into_owned() + if metadata.is_dir() { "/" } else { "" };
                files.push((name, metadata.len(), metadata.modified().ok()));
            }
            Ok(files)
        };
        let in_bucket = async |bucket: Operator, path: String| {
            let path = format!("{}/", path.trim_end_matches('/'));
            let entries = bucket.list(&path).await?.into_iter().filter(|entry| entry.path() != path);
            let describe = |entry: opendal::Entry| {
                let modified = entry.metadata().last_modified().map(SystemTime::from);
                (entry.name().to_owned(), entry.metadata().content_length(), modified)
            };
            Ok(entries.map(describe).collect())
        };
        let files = self.run("list", dir, in_dir, in_bucket).await?.unwrap_or_default();
        let describe = |(name, bytes, modified): (String, u64, Option<SystemTime>)| {
            let age = modified.and_then(|time| time.duration_since(SystemTime::UNIX_EPOCH).ok());
            ListedFile {
                path: format!("{dir}{name}"),
                bytes,
                modified_ms: age.map_or(u64::MAX, |age| age.as_millis() as u64),
            }
        };
        Ok(files.into_iter().filter(|(name, ..)| !name.starts_with(TEMP_DIR)).map(describe).collect())
    }

    /// Deletes a file if it exists, and its directory if that becomes empty.
    pub async fn delete(&self, path: &str) -> Result<(), Error> {
        let in_dir = |root: &Path, path: &Path| {
            std::fs::remove_file(path)?;
            let dir = path.parent().unwrap_or(root);
            File::open(dir)?.sync_all()?;
            if dir != root {
                // This fails harmlessly if the directory is not empty.
                let _ = std::fs::remove_dir(dir);
            }
            Ok(())
        };
        let in_bucket = async |bucket: Operator, path: String| bucket.delete(&path).await;
        self.observe(path, self.run("delete", path, in_dir, in_bucket)).await.map(drop)
    }

    /// Deletes the temporary files of routers that crashed during a write. Those files can contain keys.
    pub async fn delete_stale_temp_files(&self) -> Result<(), Error> {
        let in_dir = |root: &Path, _: &Path| {
            for file in std::fs::read_dir(root.join(TEMP_DIR))? {
                let file = file?;
                if file.metadata()?.modified()?.elapsed().is_ok_and(|age| age > MAX_TEMP_FILE_AGE) {
                    std::fs::remove_file(file.path())?;
                }
            }
            Ok(())
        };
        self.run("clean up", TEMP_DIR, in_dir, async |_, _| Ok(())).await.map(drop)
    }

    async fn put(&self, path: &str, bytes: Vec<u8>, overwrite: bool) -> Result<bool, Error> {
        let bytes = opendal::Buffer::from(bytes);
        let copy = bytes.to_bytes();
        let in_bucket = async |bucket: Operator, path: String| {
            let options = WriteOptions { if_not_exists: !overwrite, ..WriteOptions::default() };
            let mut backoff = CONFLICT_RETRY.backoff();
            loop {
                match bucket.write_options(&path, bytes.clone(), options.clone()).await {
                    Err(error) if error.kind() == opendal::ErrorKind::ConditionNotMatch => return Ok(false),
                    // S3 returns 409 while another write of this file is in flight. That write may still fail, so retry
                    // until the timeout.
                    Err(error) if error.kind() == opendal::ErrorKind::Conflict => sleep(backoff.next_delay()).await,
                    written => return written.map(|_| true),
                }
            }
        };
        let write =
            self.run("write", path, move |root, path| write_atomically(root, path, &copy, overwrite), in_bucket);
        self.observe(path, write).await?.ok_or_else(|| {
            self.io_error("write", path, "the directory or bucket does not exist; create it first".into())
        })
    }

    /// Reports a change before it starts, in case it is canceled, and again once the file has its new content.
    async fn observe<T>(&self, path: &str, change: impl Future<Output = T>) -> T {
        let report = || self.observer.iter().for_each(|observer| observer.record_change(&self.full_path(path)));
        report();
        let result = change.await;
        report();
        result
    }

    /// Runs the backend's variant of an operation with a timeout. Returns `None` if the path does not exist.
    async fn run<T: Send + 'static, F: Future<Output = opendal::Result<T>>>(
        &self,
        operation: &'static str,
        path: &str,
        in_dir: impl FnOnce(&Path, &Path) -> io::Result<T> + Send + 'static,
        in_bucket: impl FnOnce(Operator, String) -> F,
    ) -> Result<Option<T>, Error> {
        let name = self.full_path(path);
        let work = async {
            match &self.backend {
                Backend::Bucket(bucket) => {
                    let operator = bucket.operator().map_err(|error| (error.message, false))?;
                    match in_bucket(operator, name).await {
                        Err(error) if error.kind() == opendal::ErrorKind::NotFound => Ok(None),
                        result => result.map(Some).map_err(|error| {
                            (object_storage_cause(&error), error.kind() == opendal::ErrorKind::PermissionDenied)
                        }),
                    }
                }
                Backend::Directory(root, threads) => {
                    let (root, permit) = (Arc::clone(root), Arc::clone(threads).acquire_owned().await);
                    let result = tokio::task::spawn_blocking(move || {
                        let _permit = permit;
                        in_dir(&root, &root.join(name))
                    });
                    match result.await.unwrap_or_else(|error| Err(error.into())) {
                        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
                            Ok(None)
                        }
                        result => result.map(Some).map_err(|error| (error.to_string(), false)),
                    }
                }
            }
        };
        let result = timeout(IO_TIMEOUT, work).await.unwrap_or_else(|_| Err(("timed out".into(), false)));
        result.map_err(|(cause, is_key_rejected)| Error::Storage {
            operation,
            file: self.full_path(path),
            cause,
            is_key_rejected,
        })
    }

    fn io_error(&self, operation: &'static str, path: &str, cause: String) -> Error {
        Error::Storage { operation, file: self.full_path(path), cause, is_key_rejected: false }
    }
}

/// Writes a local file atomically. Never creates `root`: if its volume is not mounted, files must not go to the
/// underlying file system.
fn write_atomically(root: &Path, path: &Path, bytes: &[u8], overwrite: bool) -> io::Result<bool> {
    let (temp_dir, dir) = (root.join(TEMP_DIR), path.parent().unwrap_or(root));
    create_dirs(root, &temp_dir)?;
    let mut file = tempfile::NamedTempFile::new_in(&temp_dir)?;
    file.write_all(bytes)?;
    file.as_file().sync_all()?;
    create_dirs(root, dir)?;
    match if overwrite { file.persist(path) } else { file.persist_noclobber(path) } {
        Ok(_) => File::open(dir)?.sync_all().map(|()| true),
        Err(error) if error.error.kind() == ErrorKind::AlreadyExists => Ok(false),
        Err(error) => Err(error.error),
    }
}

/// Creates the missing directories between `root` and `dir`, accessible only to their owner.
fn create_dirs(root: &Path, dir: &Path) -> io::Result<()> {
    let missing = dir.ancestors().take_while(|dir| *dir != root && !dir.is_dir());
    for dir in missing.map(PathBuf::from).collect::<Vec<_>>().into_iter().rev() {
        match DirBuilder::new().mode(0o700).create(&dir) {
            Err(error) if error.kind() != ErrorKind::AlreadyExists => return Err(error),
            _ => File::open(dir.parent().unwrap_or(root))?.sync_all()?,
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
    use tokio::net::TcpListener;

    use super::*;

    /// Returns a bucket on a mock server that sends these responses in order.
    async fn mock_bucket(responses: &'static [&'static str]) -> ArchiveStorage {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let endpoint = format!("http://{}", listener.local_addr().expect("bound"));
        tokio::spawn(async move {
            for response in responses {
                let (mut socket, mut line) = (BufReader::new(listener.accept().await?.0), String::new());
                while socket.read_line(&mut line).await? > 2 {}
                let body = if *response == "409 Conflict" {
                    "<Error><Code>ConditionalRequestConflict</Code></Error>"
                } else {
                    ""
                };
                let text =
                    format!("HTTP/1.1 {response}\r\ncontent-length: {}\r\nconnection: close\r\n\r\n{body}", body.len());
                socket.write_all(text.as_bytes()).await?;
                tokio::io::copy(&mut socket, &mut tokio::io::sink()).await?;
            }
            io::Result::Ok(())
        });
        let (url, key) = ("s3://audit/a".to_owned(), Some("id:secret".into()));
        let access = dnc_remote::StorageAccess { url: url.clone(), endpoint, key, ..Default::default() };
        let options = SyncOptions { own_storage: Some(OwnStorage::new(access)), ..Default::default() };
        ArchiveStorage::from_url("place", &url, &options).expect("a bucket")
    }

    #[tokio::test]
    async fn a_conditional_write_is_retried_after_a_conflict() {
        let written = mock_bucket(&["409 Conflict", "409 Conflict", "200 OK"]).await.create("file", vec![1]).await;
        assert!(written.expect("written"));
    }

    #[tokio::test]
    async fn a_bucket_that_has_or_had_versioning_is_detected() {
        for (responses, expected) in [
            (&["200 OK", "200 OK"][..], false),
            (&["200 OK\r\nx-amz-version-id: null", "200 OK\r\nx-amz-version-id: null"], false),
            (&["200 OK", "200 OK\r\nx-amz-version-id: 3"], true),
            (&["200 OK\r\nx-amz-version-id: 3"], true),
        ] {
            assert_eq!(
                mock_bucket(responses).await.keeps_versions("key").await.expect("inspected"),
                expected,
                "{responses:?}"
            );
        }
    }
}
