//! Where backups are: a folder or a bucket, through OpenDAL. Each backup is a folder in it, each file is written under
//! another name first and appears whole, and whatever is read or written is hashed on its way.

use std::fs::Permissions;
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::time::Duration;

use dnc_core::failure::Invalid;
use dnc_core::hex;
use dnc_data_dir::Owner;
use dnc_keyring::Keyring;
use dnc_remote::{Location, NOT_ALLOWED, RateLimit, SyncOptions, bucket, object_storage_cause as cause};
use futures::{StreamExt, TryStreamExt};
use opendal::layers::TimeoutLayer;
use opendal::options::{ListOptions, ReaderOptions, WriteOptions};
use opendal::{Buffer, BufferStream, ErrorKind, Operator, Writer};
use prost::bytes::Bytes;
use sha2::{Digest, Sha256};
use tokio::time::timeout;

use super::change_log::HEAD;
use super::error::Error;
use super::manifest::{self, File, Manifest, is_backup_name};
use super::progress::Progress;
use super::schedule::BackupOptions;
use super::seal::{self, Opener, Sealer};

/// Bytes that are written, or read, at a time.
const PIECE: usize = 1 << 20;
/// Bytes of one part of a file in a bucket, which has 10,000 of them at most.
const PART: usize = 32 << 20;
/// Most backups that one place may hold.
const MAX_BACKUPS: usize = 10_000;
/// The most files that are listed in one directory.
const MAX_FILES: usize = 2_000_000;
/// Files that are being written are in this folder of the place.
const WRITING: &str = ".writing";
/// What a folder has that its owner alone can use.
const PRIVATE: u32 = 0o700;
/// A file to which nothing was written for so long is not being written: no backup takes longer.
const ABANDONED: Duration = super::LIMIT;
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

/// A file being written.
pub struct Sink {
    writer: Writer,
    sealer: Option<Sealer>,
    path: String,
    buffer: Vec<u8>,
    hash: Sha256,
    bytes: u64,
}

/// A file being read. One of a backup is compared with the manifest when it ends.
pub struct Source {
    stream: BufferStream,
    waiting: Buffer,
    name: String,
    /// The SHA-256 that the manifest lists.
    expected: Option<String>,
    hash: Sha256,
    /// If what it holds is sealed, and is wanted.
    opener: Option<Opener>,
    /// The keys and the path, until the first bytes show whether it is sealed.
    undecided: Option<(Keyring, String)>,
    has_ended: bool,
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

    /// Begins a backup. Of a folder only the router's user can read it: there are phone numbers in it.
    pub async fn begin(&self, backup: &str) -> Result<(), Error> {
        let Some(place) = self.folder.clone() else {
            return Ok(());
        };
        let (writing, own) = (place.join(WRITING), place.join(backup));
        let made = tokio::task::spawn_blocking(move || {
            private(&writing)?;
            sweep(&writing)?;
            private(&own)
        });
        let made = made.await.unwrap_or_else(|_| Err(std::io::Error::other("the task was aborted")));
        made.map_err(|why| Error::Store {
            doing: "create the directory for",
            file: backup.into(),
            why: why.to_string(),
        })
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

    /// Begins a file of a backup.
    pub async fn create(&self, backup: &str, file: &str) -> Result<Sink, Error> {
        let path = format!("{backup}/{file}");
        let options = WriteOptions { chunk: Some(PART), ..WriteOptions::default() };
        let writer = self.operator.writer_options(&path, options).await.map_err(|why| failed("write", &path, &why))?;
        // Whoever looks for a backup reads its manifest, with or without keys.
        let sealer = if [manifest::MANIFEST, HEAD].contains(&file) { None } else { Sealer::begin(&self.keys, &path) };
        let (sealer, buffer) = sealer.map_or_else(Default::default, |(sealer, head)| (Some(sealer), head));
        let mut sink = Sink { writer, sealer, path, buffer: Vec::with_capacity(PIECE), hash: Sha256::new(), bytes: 0 };
        if !buffer.is_empty() {
            sink.store(buffer).await?;
        }
        Ok(sink)
    }

    /// Makes sure that the names of a backup's files survive a power cut: of a folder they are in its directory.
    pub async fn settle(&self, backup: &str) -> Result<(), Error> {
        let Some(folder) = self.folder.clone() else {
            return Ok(());
        };
        let inner = folder.join(backup);
        let synced = tokio::task::spawn_blocking(move || {
            [inner, folder].into_iter().try_for_each(|folder| std::fs::File::open(folder)?.sync_all())
        });
        let synced = synced.await.unwrap_or_else(|_| Err(std::io::Error::other("the task was aborted")));
        synced.map_err(|why| Error::Store { doing: "sync", file: backup.into(), why: why.to_string() })
    }

    /// Reads what a file of a backup holds.
    pub async fn read(&self, backup: &Manifest, file: &File) -> Result<Source, Error> {
        self.check_key(backup)?;
        let source = self.stored(&backup.name, file).await?;
        let path = || format!("{}/{}", backup.name, file.name);
        let opener = (!backup.encrypted_with.is_empty()).then(|| Opener::new(self.keys.clone(), path()));
        Ok(Source { opener, ..source })
    }

    /// Reads a file of a backup as it is stored.
    pub async fn stored(&self, backup: &str, file: &File) -> Result<Source, Error> {
        let (source, size) = self.source(backup, &file.name).await?;
        if size != file.bytes {
            let why = format!("it has {size} bytes, but the manifest lists {}", file.bytes);
            return Err(Error::damaged(&file.name, why));
        }
        Ok(Source { expected: Some(file.sha256.clone()), ..source })
    }

    /// Reads a file that no manifest lists, and decrypts it if it is encrypted. The caller verifies its content.
    pub async fn read_unlisted(&self, directory: &str, file: &str) -> Result<Source, Error> {
        let undecided = Some((self.keys.clone(), format!("{directory}/{file}")));
        Ok(Source { undecided, ..self.source(directory, file).await?.0 })
    }

    async fn source(&self, directory: &str, file: &str) -> Result<(Source, u64), Error> {
        let path = format!("{directory}/{file}");
        let options = ReaderOptions { chunk: Some(4 * PIECE), ..ReaderOptions::default() };
        let opened = self.operator.reader_options(&path, options).await.map_err(|why| unreadable(file, &why))?;
        let size = self.operator.stat(&path).await.map_err(|why| unreadable(file, &why))?.content_length();
        let stream = opened.into_stream(0..size).await.map_err(|why| unreadable(file, &why))?;
        let (waiting, name, hash) = (Buffer::new(), file.to_owned(), Sha256::new());
        Ok((
            Source { stream, waiting, name, expected: None, hash, opener: None, undecided: None, has_ended: false },
            size,
        ))
    }
}

/// Makes a folder that nobody else can read, or makes one that is there so.
fn private(folder: &Path) -> std::io::Result<()> {
    match std::fs::DirBuilder::new().mode(PRIVATE).create(folder) {
        Err(why) if why.kind() == std::io::ErrorKind::AlreadyExists => {
            std::fs::set_permissions(folder, Permissions::from_mode(PRIVATE))
        }
        made => made,
    }
}

/// Deletes what routers have left that were killed while they wrote.
fn sweep(writing: &Path) -> std::io::Result<()> {
    for file in std::fs::read_dir(writing)? {
        let file = file?;
        let written = file.metadata().and_then(|found| found.modified());
        let swept = written.and_then(|written| match written.elapsed() {
            Ok(age) if age > ABANDONED => std::fs::remove_file(file.path()),
            _ => Ok(()),
        });
        // Another router may be done with it in this moment.
        if let Err(why) = swept
            && why.kind() != std::io::ErrorKind::NotFound
        {
            return Err(why);
        }
    }
    Ok(())
}

/// Why a folder is no place for backups, if a voter or a node has its data there: one that gives its data up would take them along.
async fn data_folder(path: PathBuf) -> Option<String> {
    let look = move || (dnc_data_dir::find(&path, |_| Vec::new()), dnc_data_dir::has_store(&path));
    let (found, has_store) = tokio::task::spawn_blocking(look).await.ok()?;
    match found.map(|found| found.first().map(|found| found.owner)) {
        Ok(None | Some(Owner::Backups)) => has_store.then(|| {
            "this is the data directory of a meta voter or a node; use a separate directory for backups".into()
        }),
        Ok(Some(theirs)) => {
            Some(format!("this is the data directory of {theirs}; use a separate directory for backups"))
        }
        Err(newer) => Some(newer.to_string()),
    }
}

fn folder(path: &Path, to_write: bool) -> opendal::Result<Operator> {
    let mut builder = opendal::services::Fs::default().root(&path.to_string_lossy());
    if to_write {
        builder = builder.atomic_write_dir(&path.join(WRITING).to_string_lossy());
    }
    Operator::new(builder)
}

// === impl Sink ===

impl Sink {
    /// Adds these bytes.
    pub async fn write(&mut self, bytes: &[u8], progress: &Progress) -> Result<(), Error> {
        self.buffer.extend_from_slice(bytes);
        if self.buffer.len() >= PIECE { self.flush(progress).await } else { Ok(()) }
    }

    /// Ends the file: from here on it is there, whole. How long it is, and its SHA-256.
    pub async fn finish(mut self, progress: &Progress) -> Result<(u64, String), Error> {
        self.flush(progress).await?;
        if let Some(sealer) = self.sealer.take() {
            self.store(sealer.finish()).await?;
        }
        let closed = within(&self.path, self.writer.close()).await;
        self.or_nothing(closed).await?;
        Ok((self.bytes, hex(&self.hash.finalize())))
    }

    /// Deletes what there is of a file that cannot be written: on a full disk it would keep the room that the next try needs.
    pub async fn or_nothing<T>(&mut self, done: Result<T, Error>) -> Result<T, Error> {
        if done.is_err()
            && let Err(error) = within(&self.path, self.writer.abort()).await
        {
            tracing::debug!(%error, "failed to remove a partial backup file");
        }
        done
    }

    async fn flush(&mut self, progress: &Progress) -> Result<(), Error> {
        let piece = std::mem::replace(&mut self.buffer, Vec::with_capacity(PIECE));
        progress.advance(0, piece.len() as u64);
        let piece = match &mut self.sealer {
            Some(sealer) => sealer.seal(&piece),
            None => piece,
        };
        self.store(piece).await
    }

    async fn store(&mut self, piece: Vec<u8>) -> Result<(), Error> {
        self.hash.update(&piece);
        self.bytes += piece.len() as u64;
        let written = within(&self.path, self.writer.write(piece)).await;
        self.or_nothing(written).await
    }
}

// === impl Source ===

impl Source {
    /// The file's name.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The next bytes. At the end, an error unless they were those that were written.
    pub async fn next(&mut self) -> Result<Option<Bytes>, Error> {
        while !self.has_ended {
            let mut stored = self.next_stored().await?;
            if let Some((keys, path)) = self.undecided.take() {
                stored = self.detect_sealing(stored, keys, path).await?;
            }
            self.has_ended = stored.is_none();
            let opened = match (&mut self.opener, stored) {
                (None, stored) => return Ok(stored),
                (Some(opener), Some(stored)) => opener.open(&stored),
                (opener, None) => opener.take().map_or(Ok(Vec::new()), Opener::finish),
            };
            let why = "it cannot be decrypted with the key that it was encrypted with";
            let opened = opened.map_err(|_| Error::damaged(&self.name, why))?;
            if !opened.is_empty() {
                return Ok(Some(opened.into()));
            }
        }
        Ok(None)
    }

    /// The whole content, which must not exceed `limit` bytes.
    pub async fn all(mut self, limit: usize) -> Result<Vec<u8>, Error> {
        let mut all = Vec::new();
        while let Some(piece) = self.next().await? {
            all.extend_from_slice(&piece);
            if all.len() > limit {
                return Err(Error::damaged(&self.name, "it exceeds the maximum size of such a file"));
            }
        }
        Ok(all)
    }

    /// Reads enough to see whether the file is encrypted, and returns all that was read.
    async fn detect_sealing(
        &mut self,
        first: Option<Bytes>,
        keys: Keyring,
        path: String,
    ) -> Result<Option<Bytes>, Error> {
        let Some(mut start) = first else { return Ok(None) };
        while start.len() < seal::NAMED
            && let Some(more) = self.next_stored().await?
        {
            start = [start, more].concat().into();
        }
        if let Some(key) = seal::key_name(&start) {
            if !keys.has(&key) {
                return Err(Error::NoKey(key));
            }
            self.opener = Some(Opener::new(keys, path));
        }
        Ok(Some(start))
    }

    async fn next_stored(&mut self) -> Result<Option<Bytes>, Error> {
        loop {
            if let Some(piece) = Iterator::next(&mut self.waiting) {
                if self.expected.is_some() {
                    self.hash.update(&piece);
                }
                return Ok(Some(piece));
            }
            let next = timeout(IDLE, self.stream.next()).await;
            match next.map_err(|_| too_slow(&self.name))? {
                Some(Ok(pieces)) => self.waiting = pieces,
                Some(Err(why)) => return Err(unreadable(&self.name, &why)),
                None => break,
            }
        }
        if self.expected.take().is_some_and(|expected| expected != hex(&self.hash.clone().finalize())) {
            return Err(Error::damaged(&self.name, "its SHA-256 does not match the manifest"));
        }
        Ok(None)
    }
}

async fn within<T>(path: &str, work: impl Future<Output = opendal::Result<T>>) -> Result<T, Error> {
    let done = timeout(IDLE, work).await.map_err(|_| too_slow(path))?;
    done.map_err(|why| failed("write", path, &why))
}

fn too_slow(file: &str) -> Error {
    Error::Store { doing: "access", file: file.into(), why: "timed out".into() }
}

fn failed(doing: &'static str, file: &str, why: &opendal::Error) -> Error {
    Error::Store { doing, file: file.into(), why: cause(why) }
}

/// A file that the manifest names is part of the backup: without it there is none.
fn unreadable(file: &str, why: &opendal::Error) -> Error {
    match why.kind() {
        ErrorKind::NotFound => Error::damaged(file, "it is missing"),
        _ => failed("read", file, why),
    }
}

#[cfg(test)]
mod tests;
