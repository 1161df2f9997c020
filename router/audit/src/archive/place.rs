//! A folder or a bucket. A file appears whole or not at all, and when a write returns it survives a power cut.

use std::fs::{DirBuilder, File};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use dnc_core::failure::Invalid;
use dnc_remote::{Location, SyncOptions, lockable_bucket, object_storage_cause};
use opendal::Operator;
use opendal::options::WriteOptions;
use tokio::sync::Semaphore;
use tokio::time::timeout;

use crate::Error;

/// Time for one file.
const LIMIT: Duration = Duration::from_secs(30);
/// Threads that a folder holds at most: one that hangs must leave others to the router.
const THREADS: usize = 16;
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
            match bucket.write_options(&path, bytes, options).await {
                Err(why) if why.kind() == opendal::ErrorKind::ConditionNotMatch => Ok(false),
                written => written.map(|_| true),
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
