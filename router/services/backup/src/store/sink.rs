//! Writes a file of a backup location, encrypted and hashed on its way.

use dnc_core::hex;
use dnc_keyring::seal::Sealer;
use opendal::Writer;
use opendal::options::WriteOptions;
use sha2::{Digest, Sha256};
use tokio::time::timeout;

use super::{IDLE, PIECE, Store, failed, too_slow};
use crate::change_log::HEAD;
use crate::{Error, Progress, manifest};

/// Bytes of one part of a file in a bucket, which has 10,000 of them at most.
pub const PART: usize = 32 << 20;

/// A file being written.
pub struct Sink {
    writer: Writer,
    sealer: Option<Sealer>,
    path: String,
    buffer: Vec<u8>,
    hash: Sha256,
    bytes: u64,
}

impl Store {
    /// Begins a file of a backup.
    pub async fn create(&self, backup: &str, file: &str) -> Result<Sink, Error> {
        let path = format!("{backup}/{file}");
        let options = WriteOptions { chunk: Some(PART), ..WriteOptions::default() };
        let writer = self.operator.writer_options(&path, options).await.map_err(|why| failed("write", &path, &why))?;
        // The manifest must be readable with or without keys, so that a backup can be found.
        let sealer = if [manifest::MANIFEST, HEAD].contains(&file) { None } else { Sealer::begin(&self.keys, &path) };
        let (sealer, buffer) = sealer.map_or_else(Default::default, |(sealer, head)| (Some(sealer), head));
        let mut sink = Sink { writer, sealer, path, buffer: Vec::with_capacity(PIECE), hash: Sha256::new(), bytes: 0 };
        if !buffer.is_empty() {
            sink.store(buffer).await?;
        }
        Ok(sink)
    }
}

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

async fn within<T>(path: &str, work: impl Future<Output = opendal::Result<T>>) -> Result<T, Error> {
    let done = timeout(IDLE, work).await.map_err(|_| too_slow(path))?;
    done.map_err(|why| failed("write", path, &why))
}
