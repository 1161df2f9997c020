//! Where backups are: a folder or a bucket, through OpenDAL. Each backup is a folder in it, each file is written under
//! another name first and appears whole, and whatever is read or written is hashed on its way.

mod directory;
mod sink;
mod source;

use std::path::PathBuf;
use std::time::Duration;

use dnc_core::failure::Invalid;
use dnc_keyring::Keyring;
use dnc_remote::{Location, NOT_ALLOWED, RateLimit, SyncOptions, bucket, object_storage_cause as cause};
use futures::{StreamExt, TryStreamExt};
use opendal::layers::TimeoutLayer;
use opendal::options::ListOptions;
use opendal::{ErrorKind, Operator};

use self::directory::{data_folder, folder};
pub use self::sink::Sink;
pub use self::source::Source;
use super::error::Error;
use super::manifest::{self, Manifest, is_backup_name};
use super::progress::Progress;
use super::schedule::BackupOptions;

/// Bytes that are written, or read, at a time.
const PIECE: usize = 1 << 20;
/// Most backups that one place may hold.
const MAX_BACKUPS: usize = 10_000;
/// The most files that are listed in one directory.
const MAX_FILES: usize = 2_000_000;
/// How long the place may take for one piece.
const IDLE: Duration = Duration::from_secs(120);

/// A place of backups.
#[derive(Clone)]
pub struct Store {
    operator: Operator,
    /// The folder that it is, if it is one.
    folder: Option<PathBuf>,
    keys: Keyring,
}

// === impl Store ===

impl Store {
    /// Opens a place to read from: `file:///folder`, or `s3://bucket/path` with the environment's keys.
    pub async fn open(url: &str, options: &SyncOptions) -> Result<Self, Error> {
        Self::at(url, None, options, false).await
    }

    /// Opens a place to write to.
    pub async fn open_to_write(url: &str, options: &SyncOptions) -> Result<Self, Error> {
        Self::at(url, None, options, true).await
    }

    async fn at(url: &str, key: Option<&str>, options: &SyncOptions, to_write: bool) -> Result<Self, Error> {
        let bad = |why: &str| Error::Invalid(Invalid::new("place", why));
        let place = Location::parse(url).map_err(|why| bad(&why.to_string()))?;
        if !options.allows(&place) {
            return Err(bad(NOT_ALLOWED));
        }
        let (operator, folder) = match place.scheme() {
            "s3" => (bucket(&place, key, options, &RateLimit::new(u16::MAX))?, None),
            "file" => {
                let path =
                    place.url().to_file_path().map_err(|()| bad("must be a directory on the router's machine"))?;
                // What is not mounted must not be written to what is below.
                if !tokio::fs::metadata(&path).await.is_ok_and(|found| found.is_dir()) {
                    return Err(bad("the directory does not exist on the router's machine; create it first"));
                }
                if to_write && let Some(why) = data_folder(path.clone()).await {
                    return Err(bad(&why));
                }
                (folder(&path, to_write).map_err(|why| bad(&cause(&why)))?, Some(path))
            }
            _ => return Err(bad("a backup location must be file:///directory or s3://bucket/path")),
        };
        // Whatever is asked of it: a disk that is not there any more answers nothing, not even that.
        let limits = TimeoutLayer::new().with_timeout(IDLE).with_io_timeout(IDLE);
        Ok(Self { operator: operator.layer(limits), folder, keys: Keyring::default() })
    }

    /// The same place, with the keys that files are sealed with. They are read each time, so that they can be changed.
    pub async fn with_keys(self, options: &BackupOptions) -> Result<Self, Error> {
        let file = options.key_file.clone();
        let keys = tokio::task::spawn_blocking(move || Keyring::load(&file)).await.map_err(|_| Error::Stopping)??;
        Ok(Self { keys, ..self })
    }

    /// Whether this is a directory, which must be opened again to notice that its disk is not mounted.
    pub fn is_directory(&self) -> bool {
        self.folder.is_some()
    }

    /// The name of the key that files are sealed with; empty if they are not.
    pub fn sealing(&self) -> String {
        self.keys.first().map_or_else(String::new, |key| key.to_string())
    }

    /// Refuses a backup that cannot be opened here.
    pub fn check_key(&self, manifest: &Manifest) -> Result<(), Error> {
        let key = &manifest.encrypted_with;
        if key.is_empty() || self.keys.has(key) { Ok(()) } else { Err(Error::NoKey(key.clone())) }
    }

    /// The names of all backups, the newest first.
    pub async fn names(&self) -> Result<Vec<String>, Error> {
        let failed = |why| failed("list", "the backup location", &why);
        let mut entries = self.operator.lister_options("/", ListOptions::default()).await.map_err(failed)?;
        let mut names = Vec::new();
        while let Some(entry) = entries.try_next().await.map_err(failed)? {
            let name = entry.name().trim_end_matches('/');
            if entry.metadata().is_dir() && is_backup_name(name) {
                if names.len() == MAX_BACKUPS {
                    let why = format!("it contains more than {MAX_BACKUPS} backups");
                    return Err(Error::Store { doing: "list", file: "the backup location".into(), why });
                }
                names.push(name.to_owned());
            }
        }
        names.sort_unstable_by(|one, other| other.cmp(one));
        Ok(names)
    }

    /// Whether there is anything of a backup of this name.
    pub async fn has(&self, backup: &str) -> Result<bool, Error> {
        let mut entries = self
            .operator
            .lister_options(&format!("{backup}/"), ListOptions::default())
            .await
            .map_err(|why| failed("list", backup, &why))?;
        match entries.next().await {
            None => Ok(false),
            Some(Ok(_)) => Ok(true),
            Some(Err(why)) if why.kind() == ErrorKind::NotFound => Ok(false),
            Some(Err(why)) => Err(failed("list", backup, &why)),
        }
    }

    /// The names of the files in a directory, sorted.
    pub async fn files(&self, directory: &str) -> Result<Vec<String>, Error> {
        let failed = |why| failed("list", directory, &why);
        let listing = self.operator.lister_options(&format!("{directory}/"), ListOptions::default()).await;
        let (mut entries, mut names) = (listing.map_err(failed)?, Vec::new());
        while let Some(entry) = entries.try_next().await.map_err(failed)? {
            if names.len() == MAX_FILES {
                let why = format!("it contains more than {MAX_FILES} files");
                return Err(Error::Store { doing: "list", file: directory.into(), why });
            }
            names.extend(entry.metadata().is_file().then(|| entry.name().to_owned()));
        }
        names.sort_unstable();
        Ok(names)
    }

    /// The size of a file, if it exists.
    pub async fn size(&self, path: &str) -> Result<Option<u64>, Error> {
        match self.operator.stat(path).await {
            Ok(found) => Ok(Some(found.content_length())),
            Err(why) if why.kind() == ErrorKind::NotFound => Ok(None),
            Err(why) => Err(failed("read", path, &why)),
        }
    }

    /// A small file that is never encrypted, such as a manifest, if it exists.
    pub async fn plain(&self, directory: &str, file: &str) -> Result<Option<Vec<u8>>, Error> {
        let path = format!("{directory}/{file}");
        let Some(size) = self.size(&path).await? else { return Ok(None) };
        if size > manifest::MAX_BYTES as u64 {
            return Err(Error::damaged(file, "it exceeds the maximum size of a manifest"));
        }
        let read = self.operator.read(&path).await.map_err(|why| failed("read", &path, &why))?;
        Ok(Some(read.to_vec()))
    }

    /// Writes a whole file, durably.
    pub async fn put(&self, directory: &str, file: &str, bytes: &[u8]) -> Result<(), Error> {
        let (mut sink, progress) = (self.create(directory, file).await?, Progress::unheard());
        for piece in bytes.chunks(PIECE) {
            sink.write(piece, &progress).await?;
        }
        sink.finish(&progress).await?;
        self.settle(directory).await
    }

    /// Deletes a file.
    pub async fn delete(&self, directory: &str, file: &str) -> Result<(), Error> {
        self.operator.delete(&format!("{directory}/{file}")).await.map_err(|why| failed("delete", file, &why))
    }

    /// Deletes a backup, complete or not. Its manifest goes first: without it there is none.
    pub async fn remove(&self, backup: &str) -> Result<(), Error> {
        let failed = |why| failed("delete", backup, &why);
        let folder = format!("{backup}/");
        self.operator.delete(&format!("{folder}{}", manifest::MANIFEST)).await.map_err(failed)?;
        let mut files = self.operator.lister_options(&folder, ListOptions::default()).await.map_err(failed)?;
        while let Some(file) = files.try_next().await.map_err(failed)? {
            if file.metadata().is_file() {
                self.operator.delete(file.path()).await.map_err(failed)?;
            }
        }
        self.operator.delete(&folder).await.map_err(failed)
    }
}

fn too_slow(file: &str) -> Error {
    Error::Store { doing: "access", file: file.into(), why: "timed out".into() }
}

fn failed(doing: &'static str, file: &str, why: &opendal::Error) -> Error {
    Error::Store { doing, file: file.into(), why: cause(why) }
}

#[cfg(test)]
mod tests;
