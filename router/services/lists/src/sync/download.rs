//! A file while it is downloaded: no larger than allowed, and an outcome only if it arrived whole.

use std::io;
use std::path::Path;

use dnc_remote::{Again, SourceError};
use prost::bytes::Bytes;

use super::now::ProgressHandle;
use crate::spool::{Received, Spool};

/// A file that is being downloaded.
pub struct Download {
    spool: Spool,
    max_bytes: u64,
    now: Option<ProgressHandle>,
}

// === impl Download ===

impl Download {
    /// An empty file.
    pub fn create(folder: &Path, max_bytes: u64) -> Result<Self, SourceError> {
        Ok(Self { spool: Spool::create(folder).map_err(|why| keep(&why))?, max_bytes, now: None })
    }

    /// The same, telling how much has arrived.
    pub fn told_to(self, now: ProgressHandle) -> Self {
        Self { now: Some(now), ..self }
    }

    /// Adds bytes.
    pub async fn write(mut self, piece: Bytes) -> Result<Self, SourceError> {
        let bytes = self.bytes() + piece.len() as u64;
        if bytes > self.max_bytes {
            let max = self.max_bytes;
            return Err(SourceError::never(format!("the file exceeds the limit of {max} bytes")));
        }
        if let Some(now) = &self.now {
            now.done(bytes);
        }
        self.spool = self.spool.write(piece).await.map_err(|why| keep(&why))?;
        Ok(self)
    }

    /// How many bytes there are.
    pub fn bytes(&self) -> u64 {
        self.spool.bytes()
    }

    /// All bytes are there, as many as `expected` where that is known.
    pub fn finish(self, name: String, expected: Option<u64>) -> Result<Received, SourceError> {
        let bytes = self.bytes();
        if let Some(expected) = expected.filter(|expected| *expected != bytes) {
            return Err(SourceError::later(format!("the download is truncated: received {bytes} of {expected} bytes")));
        }
        self.spool.finish(name).map_err(|why| keep(&why))
    }
}

fn keep(why: &io::Error) -> SourceError {
    SourceError { what: format!("cannot write the file to the spool directory: {why}"), again: Again::Later }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn download(pieces: &[&'static str], max: u64) -> Result<Download, SourceError> {
        let mut download = Download::create(&std::env::temp_dir(), max)?;
        for piece in pieces {
            download = download.write(Bytes::from_static(piece.as_bytes())).await?;
        }
        Ok(download)
    }

    #[tokio::test]
    async fn a_file_that_is_cut_off_or_too_large_never_arrives() {
        assert!(download(&["a", "bc"], 3).await.expect("fits").finish("x".into(), Some(3)).is_ok());
        let cut_off = download(&["abc"], 10).await.expect("fits").finish("x".into(), Some(4)).expect_err("cut off");
        assert_eq!(cut_off.again, Again::Later);
        let too_large = download(&["abc", "d"], 3).await.err().expect("too large");
        assert_eq!(too_large.again, Again::Never);
    }
}
