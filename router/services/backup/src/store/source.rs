//! Reads a file of a backup location, verified and decrypted on its way.

use dnc_core::hex;
use dnc_keyring::Keyring;
use dnc_keyring::seal::{self, Opener};
use futures::StreamExt;
use opendal::options::ReaderOptions;
use opendal::{Buffer, BufferStream, ErrorKind};
use prost::bytes::Bytes;
use sha2::{Digest, Sha256};
use tokio::time::timeout;

use super::{IDLE, PIECE, Store, failed, too_slow};
use crate::Error;
use crate::manifest::{File, Manifest};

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

impl Store {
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

/// A file that the manifest names is part of the backup: without it there is none.
fn unreadable(file: &str, why: &opendal::Error) -> Error {
    match why.kind() {
        ErrorKind::NotFound => Error::damaged(file, "it is missing"),
        _ => failed("read", file, why),
    }
}
