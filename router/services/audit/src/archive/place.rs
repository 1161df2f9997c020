//! A folder or a bucket. A file appears whole or not at all, and when a write returns it survives a power cut.

use std::fs::{DirBuilder, File};
use std::io::{self, ErrorKind, Write};
use std::ops::Range;
use std::os::unix::fs::{DirBuilderExt, FileExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use dnc_core::failure::Invalid;
use dnc_remote::{Location, SyncOptions, lockable_bucket, object_storage_cause};
use dnc_retry::RetryPolicy;
use opendal::options::WriteOptions;
use opendal::{Metadata, Operator};
use tokio::sync::Semaphore;
use tokio::time::{sleep, timeout};

use crate::Error;

/// Time for one file.
const LIMIT: Duration = Duration::from_secs(30);
/// Threads that a folder holds at most: one that hangs must leave others to the router.
const THREADS: usize = 16;
const CONFLICTS: RetryPolicy = RetryPolicy::jittered(Duration::from_millis(50), Duration::from_secs(2));
/// Written to a bucket to see whether it gets a version.
const PROBE: &str = "_probe";
/// Files of a folder are written in here first.
const WRITING: &str = ".writing";
/// What is older than this there was left by a router that died.
const ABANDONED: Duration = Duration::from_secs(600);

/// A folder or a bucket, or a part of one. Clones share it.
#[derive(Clone)]
pub struct Place {
    store: Store,
    /// Empty, or with a slash at its end.
    prefix: Arc<str>,
}

#[derive(Clone)]
enum Store {
    Folder(Arc<Path>, Arc<Semaphore>),
    Bucket(Operator),
}

// === impl Place ===

impl Place {
    /// The place of a setting: `file:///folder`, or `s3://bucket/path` with the environment's keys.
    pub fn at(setting: &'static str, url: &str, reaching: &SyncOptions) -> Result<Place, Invalid> {
        let none = || Invalid::new(setting, "must be file:///directory or s3://bucket/path");
        let location = Location::parse(url).map_err(|_| none())?;
        match location.scheme() {
            "file" => Ok(Place::folder(&location.url().to_file_path().map_err(|()| none())?)),
            "s3" => {
                let bucket =
                    lockable_bucket(&location, reaching).map_err(|why| Invalid::new(setting, why.to_string()))?;
                Ok(Place { store: Store::Bucket(bucket), prefix: "".into() })
            }
            _ => Err(none()),
        }
    }

    /// A folder of this machine.
    pub fn folder(path: &Path) -> Place {
        Place { store: Store::Folder(path.into(), Arc::new(Semaphore::new(THREADS))), prefix: "".into() }
    }

    /// A folder in it.
    pub fn within(&self, folder: &str) -> Place {
        Place { store: self.store.clone(), prefix: format!("{}/", self.name(folder)).into() }
    }

    /// What people call a file of it.
    pub fn name(&self, path: &str) -> String {
        format!("{}{path}", self.prefix)
    }

    /// A file, if it is there.
    pub async fn read(&self, path: &str) -> Result<Option<Vec<u8>>, Error> {
        let in_bucket = async |bucket: Operator, path: String| Ok(bucket.read(&path).await?.to_vec());
        self.work("read", path, |_, path| std::fs::read(path), in_bucket).await
    }

    /// A part of a file, if the file is there.
    pub async fn read_range(&self, path: &str, range: Range<u64>) -> Result<Option<Vec<u8>>, Error> {
        let (start, length) = (range.start, (range.end - range.start) as usize);
        let in_folder = move |_: &Path, path: &Path| {
            let mut bytes = vec![0; length];
            File::open(path)?.read_exact_at(&mut bytes, start).map(|()| bytes)
        };
        let in_bucket = async |bucket: Operator, path: String| Ok(bucket.read_with(&path).range(range).await?.to_vec());
        self.work("read", path, in_folder, in_bucket).await
    }

    /// Whether a deleted file would stay as an old version: in a bucket with versioning or object lock, or one that had them when
    /// `path` was written.
    pub async fn keeps_versions(&self, path: &str) -> Result<bool, Error> {
        let probe = self.name(PROBE);
        let in_bucket = async |bucket: Operator, path: String| {
            let is_versioned = |file: Metadata| file.version().is_some_and(|version| version != "null");
            match bucket.stat(&path).await {
                Ok(file) if is_versioned(file.clone()) => return Ok(true),
                Err(why) if why.kind() != opendal::ErrorKind::NotFound => return Err(why),
                _ => {}
            }
            Ok(is_versioned(bucket.write(&probe, "versioning probe\n").await?))
        };
        Ok(self.work("inspect", path, |_, _| Ok(false), in_bucket).await?.unwrap_or(false))
    }

    /// A file that must be there.
    pub async fn require(&self, path: &str) -> Result<Vec<u8>, Error> {
        self.read(path).await?.ok_or_else(|| Error::missing(self.name(path)))
    }

    /// Writes a file, or replaces it.
    pub async fn write(&self, path: &str, bytes: Vec<u8>) -> Result<(), Error> {
        self.put(path, bytes, true).await.map(drop)
    }

    /// Writes a file unless it is there. Whether it was written.
    pub async fn create(&self, path: &str, bytes: Vec<u8>) -> Result<bool, Error> {
        self.put(path, bytes, false).await
    }

    /// The names in a folder of it, in their order; none if it is not there.
    pub async fn list(&self, folder: &str) -> Result<Vec<String>, Error> {
        let in_folder = |_: &Path, path: &Path| {
            std::fs::read_dir(path)?.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned())).collect()
        };
        let in_bucket = async |bucket: Operator, path: String| {
            let folder = format!("{}/", path.trim_end_matches('/'));
            let entries = bucket.list(&folder).await?.into_iter().filter(|entry| entry.path() != folder);
            Ok(entries.map(|entry| entry.name().trim_end_matches('/').to_owned()).collect())
        };
        let mut names: Vec<String> = self.work("list", folder, in_folder, in_bucket).await?.unwrap_or_default();
        names.sort_unstable();
        Ok(names)
    }

    /// Deletes a file, if it is there, and its folder if that is empty then.
    pub async fn delete(&self, path: &str) -> Result<(), Error> {
        let in_folder = |root: &Path, path: &Path| {
            std::fs::remove_file(path)?;
            let folder = path.parent().unwrap_or(root);
            File::open(folder)?.sync_all()?;
            if folder != root {
                // It is refused unless it is empty.
                let _ = std::fs::remove_dir(folder);
            }
            Ok(())
        };
        let in_bucket = async |bucket: Operator, path: String| bucket.delete(&path).await;
        self.work("delete", path, in_folder, in_bucket).await.map(drop)
    }

    /// Deletes what routers have left that died while they wrote. There can be keys among it.
    pub async fn sweep(&self) -> Result<(), Error> {
        let in_folder = |root: &Path, _: &Path| {
            for file in std::fs::read_dir(root.join(WRITING))? {
                let file = file?;
                if file.metadata()?.modified()?.elapsed().is_ok_and(|age| age > ABANDONED) {
                    std::fs::remove_file(file.path())?;
                }
            }
            Ok(())
        };
        self.work("clean up", WRITING, in_folder, async |_, _| Ok(())).await.map(drop)
    }

    async fn put(&self, path: &str, bytes: Vec<u8>, replaces: bool) -> Result<bool, Error> {
        let bytes = opendal::Buffer::from(bytes);
        let copy = bytes.to_bytes();
        let in_bucket = async |bucket: Operator, path: String| {
            let options = WriteOptions { if_not_exists: !replaces, ..WriteOptions::default() };
            let mut backoff = CONFLICTS.backoff();
            loop {
                match bucket.write_options(&path, bytes.clone(), options.clone()).await {
                    Err(why) if why.kind() == opendal::ErrorKind::ConditionNotMatch => return Ok(false),
                    // S3's 409: another write of this file is in flight, and may yet fail. The time limit ends the retries.
                    Err(why) if why.kind() == opendal::ErrorKind::Conflict => sleep(backoff.next_delay()).await,
                    written => return written.map(|_| true),
                }
            }
        };
        let written = self.work("write", path, move |root, path| put(root, path, &copy, replaces), in_bucket).await?;
        written
            .ok_or_else(|| self.failed("write", path, "the directory or bucket does not exist; create it first".into()))
    }

    /// Does something with a path, within the time. None if it is not there.
    async fn work<T: Send + 'static, F: Future<Output = opendal::Result<T>>>(
        &self,
        doing: &'static str,
        path: &str,
        in_folder: impl FnOnce(&Path, &Path) -> io::Result<T> + Send + 'static,
        in_bucket: impl FnOnce(Operator, String) -> F,
    ) -> Result<Option<T>, Error> {
        let name = self.name(path);
        let work = async {
            match &self.store {
                Store::Bucket(bucket) => match in_bucket(bucket.clone(), name).await {
                    Err(why) if why.kind() == opendal::ErrorKind::NotFound => Ok(None),
                    done => done.map(Some).map_err(|why| object_storage_cause(&why)),
                },
                Store::Folder(root, threads) => {
                    let (root, thread) = (Arc::clone(root), Arc::clone(threads).acquire_owned().await);
                    let done = tokio::task::spawn_blocking(move || {
                        let _held = thread;
                        in_folder(&root, &root.join(name))
                    });
                    match done.await.unwrap_or_else(|why| Err(why.into())) {
                        Err(why) if matches!(why.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => Ok(None),
                        done => done.map(Some).map_err(|why| why.to_string()),
                    }
                }
            }
        };
        let done = timeout(LIMIT, work).await.unwrap_or_else(|_| Err("timed out".into()));
        done.map_err(|why| self.failed(doing, path, why))
    }

    fn failed(&self, doing: &'static str, path: &str, why: String) -> Error {
        Error::Place { doing, file: self.name(path), why }
    }
}

/// Writes a file of a folder. The folder itself is never made: what is not mounted must not be written to what is below.
fn put(root: &Path, path: &Path, bytes: &[u8], replaces: bool) -> io::Result<bool> {
    let (writing, folder) = (root.join(WRITING), path.parent().unwrap_or(root));
    make(root, &writing)?;
    let mut file = tempfile::NamedTempFile::new_in(&writing)?;
    file.write_all(bytes)?;
    file.as_file().sync_all()?;
    make(root, folder)?;
    match if replaces { file.persist(path) } else { file.persist_noclobber(path) } {
        Ok(_) => File::open(folder)?.sync_all().map(|()| true),
        Err(why) if why.error.kind() == ErrorKind::AlreadyExists => Ok(false),
        Err(why) => Err(why.error),
    }
}

/// Makes the folders from the root down to this one, for their owner alone.
fn make(root: &Path, folder: &Path) -> io::Result<()> {
    let missing = folder.ancestors().take_while(|folder| *folder != root && !folder.is_dir());
    for folder in missing.map(PathBuf::from).collect::<Vec<_>>().into_iter().rev() {
        match DirBuilder::new().mode(0o700).create(&folder) {
            Err(why) if why.kind() != ErrorKind::AlreadyExists => return Err(why),
            _ => File::open(folder.parent().unwrap_or(root))?.sync_all()?,
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
    use tokio::net::TcpListener;

    use super::*;

    /// A bucket on a server that gives these responses in turn.
    async fn bucket(responses: &'static [&'static str]) -> Place {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let s3_endpoint = format!("http://{}", listener.local_addr().expect("bound"));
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
        let (location, options) =
            (Location::parse("s3://audit/a").expect("a URL"), SyncOptions { s3_endpoint, ..Default::default() });
        let bucket = dnc_remote::bucket(&location, Some("id:secret"), &options, &dnc_remote::RateLimit::new(u16::MAX));
        Place { store: Store::Bucket(bucket.expect("a bucket")), prefix: "".into() }
    }

    #[tokio::test]
    async fn a_conditional_write_is_retried_after_a_conflict() {
        let written = bucket(&["409 Conflict", "409 Conflict", "200 OK"]).await.create("file", vec![1]).await;
        assert!(written.expect("written"));
    }

    #[tokio::test]
    async fn a_bucket_that_has_or_had_versioning_is_detected() {
        for (responses, keeps) in [
            (&["200 OK", "200 OK"][..], false),
            (&["200 OK\r\nx-amz-version-id: null", "200 OK\r\nx-amz-version-id: null"], false),
            (&["200 OK", "200 OK\r\nx-amz-version-id: 3"], true),
            (&["200 OK\r\nx-amz-version-id: 3"], true),
        ] {
            assert_eq!(bucket(responses).await.keeps_versions("key").await.expect("inspected"), keeps, "{responses:?}");
        }
    }
}
