//! A file while it arrives: kept without a name in the spool folder, so that it vanishes with this process whatever happens to it, and
//! hashed as it comes.

use std::fs::File;
use std::io::{self, Seek, SeekFrom, Write};
use std::path::Path;

use jiff::civil::Date;
use prost::bytes::Bytes;
use sha2::{Digest, Sha256};

/// A file of which more may come.
#[derive(Debug)]
pub struct Spool {
    file: File,
    hash: Sha256,
    bytes: u64,
}

/// A file as it arrived. It is gone when this is dropped.
#[derive(Debug)]
pub struct Received {
    /// Its name, without folders.
    pub name: String,
    /// Its bytes, to be read from the beginning.
    pub file: File,
    /// How many.
    pub bytes: u64,
    /// Their SHA-256.
    pub sha256: [u8; 32],
    /// The date of the list, where the place that it comes from says it.
    pub list_date: Option<Date>,
}

// === impl Spool ===

impl Spool {
    /// An empty file.
    pub fn create(folder: &Path) -> io::Result<Self> {
        Ok(Self { file: tempfile::tempfile_in(folder)?, hash: Sha256::new(), bytes: 0 })
    }

    /// Adds bytes.
    pub async fn write(mut self, piece: Bytes) -> io::Result<Self> {
        // Files are large and disks can be slow: not on a thread that answers checks.
        let written = tokio::task::spawn_blocking(move || {
            self.file.write_all(&piece)?;
            self.hash.update(&piece);
            self.bytes += piece.len() as u64;
            Ok(self)
        });
        written.await?
    }

    /// How many bytes there are.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// All bytes are in.
    pub fn finish(mut self, name: String) -> io::Result<Received> {
        self.file.seek(SeekFrom::Start(0))?;
        let sha256 = self.hash.finalize().into();
        Ok(Received { name, file: self.file, bytes: self.bytes, sha256, list_date: None })
    }
}

// === impl Received ===

impl Received {
    /// The same file once more. Where it is read is shared.
    pub fn try_clone(&self) -> io::Result<Received> {
        Ok(Received { name: self.name.clone(), file: self.file.try_clone()?, ..*self })
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read;

    use super::*;

    #[tokio::test]
    async fn a_file_is_hashed_as_it_comes_and_read_from_its_beginning() {
        let mut spool = Spool::create(&std::env::temp_dir()).expect("a file");
        for piece in ["a", "bc"] {
            spool = spool.write(Bytes::from_static(piece.as_bytes())).await.expect("kept");
        }
        let mut received = spool.finish("x".into()).expect("whole");
        assert_eq!((received.bytes, received.sha256), (3, Sha256::digest(b"abc").into()));
        let mut text = String::new();
        received.file.read_to_string(&mut text).expect("reads");
        assert_eq!(text, "abc");
    }
}
