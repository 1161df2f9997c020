//! Writes a download to a temporary file, enforcing a size limit and rejecting truncation.

use std::io;
use std::path::Path;

use dnc_remote::{RetryHint, SourceError};
use prost::bytes::Bytes;

use super::progress::ProgressHandle;
use crate::spool::{Spool, SpooledList};

/// A file that is being downloaded.
pub struct Download {
    spool: Spool,
    max_bytes: u64,
    progress: Option<ProgressHandle>,
}

// === impl Download ===

impl Download {
    /// Creates an empty temporary file in `dir`.
    pub fn create(dir: &Path, max_bytes: u64) -> Result<Self, SourceError> {
        Ok(Self { spool: Spool::create(dir).map_err(|error| spool_error(&error))?, max_bytes, progress: None })
    }

    /// Reports the downloaded bytes to `progress`.
    pub fn with_progress(self, progress: ProgressHandle) -> Self {
        Self { progress: Some(progress), ..self }
    }

    /// Appends a chunk. Fails if the file would exceed its size limit.
    pub async fn write(mut self, chunk: Bytes) -> Result<Self, SourceError> {
        let bytes = self.bytes() + chunk.len() as u64;
        if bytes > self.max_bytes {
            let max = self.max_bytes;
            return Err(SourceError::permanent(format!("the file exceeds the limit of {max} bytes")));
        }
        if let Some(progress) = &self.progress {
            progress.set_done(bytes);
        }
        self.spool = self.spool.write(chunk).await.map_err(|error| spool_error(&error))?;
        Ok(self)
    }

    /// Returns how many bytes have been written.
    pub fn bytes(&self) -> u64 {
        self.spool.bytes()
    }

    /// Completes the download. Fails if `expected` is set and differs from the actual size.
    pub fn finish(self, name: String, expected: Option<u64>) -> Result<SpooledList, SourceError> {
        let bytes = self.bytes();
        if let Some(expected) = expected.filter(|expected| *expected != bytes) {
            return Err(SourceError::transient(format!(
                "the download is truncated: received {bytes} of {expected} bytes"
            )));
        }
        self.spool.finish(name).map_err(|error| spool_error(&error))
    }
}

fn spool_error(error: &io::Error) -> SourceError {
    SourceError { message: format!("cannot write the file to the spool directory: {error}"), retry: RetryHint::Later }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn download(chunks: &[&'static str], max: u64) -> Result<Download, SourceError> {
        let mut download = Download::create(&std::env::temp_dir(), max)?;
        for chunk in chunks {
            download = download.write(Bytes::from_static(chunk.as_bytes())).await?;
        }
        Ok(download)
    }

    #[tokio::test]
    async fn truncated_or_oversized_download_fails() {
        assert!(download(&["a", "bc"], 3).await.expect("within the limit").finish("x".into(), Some(3)).is_ok());
        let truncated =
            download(&["abc"], 10).await.expect("within the limit").finish("x".into(), Some(4)).expect_err("truncated");
        assert_eq!(truncated.retry, RetryHint::Later);
        let too_large = download(&["abc", "d"], 3).await.err().expect("too large");
        assert_eq!(too_large.retry, RetryHint::Never);
    }
}
