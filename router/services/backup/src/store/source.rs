//! Reads a file from a backup location, verifying and decrypting it as it streams.

use dnc_core::hex;
use dnc_keyring::Keyring;
use dnc_keyring::seal::{self, Decryptor};
use futures::StreamExt;
use opendal::options::ReaderOptions;
use opendal::{Buffer, BufferStream, ErrorKind};
use prost::bytes::Bytes;
use sha2::{Digest, Sha256};
use tokio::time::timeout;

use super::{BackupStore, CHUNK_BYTES, IO_TIMEOUT, store_error, timeout_error};
use crate::Error;
use crate::manifest::{BackupFile, Manifest};

/// A file being read. If a manifest lists the file, its hash is verified at the end.
pub struct FileSource {
    stream: BufferStream,
    buffered: Buffer,
    name: String,
    /// The SHA-256 that the manifest lists.
    expected_hash: Option<String>,
    hash: Sha256,
    /// Set if the file is encrypted and the reader wants plaintext.
    decryptor: Option<Decryptor>,
    /// The keys and the path, kept until the first bytes show whether the file is encrypted.
    pending_detection: Option<(Keyring, String)>,
    is_eof: bool,
}

impl BackupStore {
    /// Opens a backup file, and decrypts it if the backup is encrypted.
    pub async fn read(&self, backup: &Manifest, file: &BackupFile) -> Result<FileSource, Error> {
        self.check_key(backup)?;
        let source = self.read_raw(&backup.name, file).await?;
        let path = || format!("{}/{}", backup.name, file.name);
        let decryptor = (!backup.encrypted_with.is_empty()).then(|| Decryptor::new(self.keys.clone(), path()));
        Ok(FileSource { decryptor, ..source })
    }

    /// Opens a backup file without decrypting it.
    pub async fn read_raw(&self, backup: &str, file: &BackupFile) -> Result<FileSource, Error> {
        let (source, size) = self.open_source(backup, &file.name).await?;
        if size != file.bytes {
            let reason = format!("it has {size} bytes, but the manifest lists {}", file.bytes);
            return Err(Error::corrupt(&file.name, reason));
        }
        Ok(FileSource { expected_hash: Some(file.sha256.clone()), ..source })
    }

    /// Reads a file that no manifest lists, and decrypts it if it is encrypted. The caller verifies its content.
    pub async fn read_without_manifest(&self, directory: &str, file: &str) -> Result<FileSource, Error> {
        let pending_detection = Some((self.keys.clone(), format!("{directory}/{file}")));
        Ok(FileSource { pending_detection, ..self.open_source(directory, file).await?.0 })
    }

    async fn open_source(&self, directory: &str, file: &str) -> Result<(FileSource, u64), Error> {
        let path = format!("{directory}/{file}");
        let options = ReaderOptions { chunk: Some(4 * CHUNK_BYTES), ..ReaderOptions::default() };
        let reader = self.operator.reader_options(&path, options).await.map_err(|error| read_error(file, &error))?;
        let size = self.operator.stat(&path).await.map_err(|error| read_error(file, &error))?.content_length();
        let stream = reader.into_stream(0..size).await.map_err(|error| read_error(file, &error))?;
        let (buffered, name, hash) = (Buffer::new(), file.to_owned(), Sha256::new());
        Ok((
            FileSource {
                stream,
                buffered,
                name,
                expected_hash: None,
                hash,
                decryptor: None,
                pending_detection: None,
                is_eof: false,
            },
            size,
        ))
    }
}

impl FileSource {
    /// The file's name within its directory, for error messages.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the next chunk, or `None` at the end. A checksum mismatch is reported only at the end.
    pub async fn next_chunk(&mut self) -> Result<Option<Bytes>, Error> {
        while !self.is_eof {
            let mut raw = self.next_raw().await?;
            if let Some((keys, path)) = self.pending_detection.take() {
                raw = self.detect_encryption(raw, keys, path).await?;
            }
            self.is_eof = raw.is_none();
            let plaintext = match (&mut self.decryptor, raw) {
                (None, raw) => return Ok(raw),
                (Some(decryptor), Some(raw)) => decryptor.decrypt(&raw),
                (decryptor, None) => decryptor.take().map_or(Ok(Vec::new()), Decryptor::finish),
            };
            let reason = "it cannot be decrypted with the key that it was encrypted with";
            let plaintext = plaintext.map_err(|_| Error::corrupt(&self.name, reason))?;
            if !plaintext.is_empty() {
                return Ok(Some(plaintext.into()));
            }
        }
        Ok(None)
    }

    /// Reads the whole file, and fails if it exceeds `limit` bytes.
    pub async fn read_to_end(mut self, limit: usize) -> Result<Vec<u8>, Error> {
        let mut content = Vec::new();
        while let Some(chunk) = self.next_chunk().await? {
            content.extend_from_slice(&chunk);
            if content.len() > limit {
                return Err(Error::corrupt(&self.name, "it exceeds the maximum size of such a file"));
            }
        }
        Ok(content)
    }

    /// Reads enough to see whether the file is encrypted, and returns all that was read.
    async fn detect_encryption(
        &mut self,
        first: Option<Bytes>,
        keys: Keyring,
        path: String,
    ) -> Result<Option<Bytes>, Error> {
        let Some(mut prefix) = first else { return Ok(None) };
        while prefix.len() < seal::KEY_NAME_END
            && let Some(more) = self.next_raw().await?
        {
            prefix = [prefix, more].concat().into();
        }
        if let Some(key) = seal::key_name(&prefix) {
            if !keys.has_key(&key) {
                return Err(Error::MissingKey(key));
            }
            self.decryptor = Some(Decryptor::new(keys, path));
        }
        Ok(Some(prefix))
    }

    async fn next_raw(&mut self) -> Result<Option<Bytes>, Error> {
        loop {
            if let Some(chunk) = Iterator::next(&mut self.buffered) {
                if self.expected_hash.is_some() {
                    self.hash.update(&chunk);
                }
                return Ok(Some(chunk));
            }
            let next = timeout(IO_TIMEOUT, self.stream.next()).await;
            match next.map_err(|_| timeout_error(&self.name))? {
                Some(Ok(chunks)) => self.buffered = chunks,
                Some(Err(error)) => return Err(read_error(&self.name, &error)),
                None => break,
            }
        }
        if self.expected_hash.take().is_some_and(|expected_hash| expected_hash != hex(&self.hash.clone().finalize())) {
            return Err(Error::corrupt(&self.name, "its SHA-256 does not match the manifest"));
        }
        Ok(None)
    }
}

/// A missing file counts as corruption, because a backup needs every file in its manifest.
fn read_error(file: &str, error: &opendal::Error) -> Error {
    match error.kind() {
        ErrorKind::NotFound => Error::corrupt(file, "it is missing"),
        _ => store_error("read", file, error),
    }
}
