//! Receives an upload into spool files: a header, then each file's name followed by its chunks.

use std::path::PathBuf;
use std::time::Duration;

use dnc_core::base::failure::InvalidField;
use dnc_proto::v1;
use dnc_proto::v1::import_request::Part;
use futures::{Stream, StreamExt};
use tonic::Status;

use super::Progress;
use super::error::Error;
use super::options::MAX_CHUNK_BYTES;
use crate::options::Options;
use crate::spool::{Spool, SpooledList};

const MAX_FILE_NAME_BYTES: usize = 255;

/// Reads the messages of an upload, enforcing their order and the size limits.
pub struct UploadReceiver<S> {
    parts: S,
    idle_timeout: Duration,
    spool_dir: PathBuf,
    max_bytes: u64,
    max_files: usize,
}

// === impl UploadReceiver ===

impl<S: Stream<Item = Result<v1::ImportRequest, Status>> + Unpin> UploadReceiver<S> {
    /// Wraps a client's request stream.
    pub fn new(parts: S, options: &Options) -> Self {
        Self {
            parts,
            idle_timeout: Duration::from_secs(options.import.idle_s),
            spool_dir: options.spool_dir.clone(),
            max_bytes: options.import.max_bytes,
            max_files: options.import.max_files,
        }
    }

    /// Receives the header, which must be the first message.
    pub async fn header(&mut self) -> Result<v1::ImportHeader, Error> {
        match self.next_part().await? {
            Some(Part::Header(header)) => Ok(header),
            _ => Err(Error::Protocol("an import must start with a header")),
        }
    }

    /// Spools all remaining files. `total_bytes` is their announced total size, or 0 if unknown.
    pub async fn files(&mut self, total_bytes: u64, progress: &Progress) -> Result<Vec<SpooledList>, Error> {
        progress.start_phase(v1::ImportPhase::Receiving, total_bytes);
        let mut received = Vec::new();
        let mut current: Option<(String, Spool)> = None;
        let mut bytes = 0;
        while let Some(part) = self.next_part().await? {
            match part {
                Part::Header(_) => return Err(Error::Protocol("an import must have only one header")),
                Part::File(file) => {
                    if let Some((name, spool)) = current.take() {
                        received.push(spool.finish(name)?);
                    }
                    if received.len() == self.max_files {
                        let max = self.max_files;
                        return Err(Error::TooLarge(format!(
                            "an import can have at most {max} files; import fewer at a time"
                        )));
                    }
                    check_name(&file.name)?;
                    current = Some((file.name, Spool::create(&self.spool_dir)?));
                }
                Part::Chunk(chunk) => {
                    let Some((name, spool)) = current.take() else {
                        return Err(Error::Protocol("a file's name must be sent before its data"));
                    };
                    if chunk.len() > MAX_CHUNK_BYTES {
                        let detail = format!("larger than {MAX_CHUNK_BYTES} bytes");
                        return Err(InvalidField::new("chunk", detail).into());
                    }
                    bytes += chunk.len() as u64;
                    if bytes > self.max_bytes {
                        let max = self.max_bytes;
                        return Err(Error::TooLarge(format!(
                            "the files exceed the import limit of {max} bytes in total"
                        )));
                    }
                    current = Some((name, spool.write(chunk).await?));
                    progress.set_done(bytes);
                }
            }
        }
        if let Some((name, spool)) = current.take() {
            received.push(spool.finish(name)?);
        }
        if total_bytes > 0 && bytes != total_bytes {
            // A truncated list would make listed numbers CLEAR.
            return Err(Error::UploadFailed(format!("received {bytes} bytes, but expected {total_bytes}")));
        }
        if received.is_empty() {
            return Err(Error::Protocol("an import needs at least one file"));
        }
        Ok(received)
    }

    async fn next_part(&mut self) -> Result<Option<Part>, Error> {
        let next = tokio::time::timeout(self.idle_timeout, self.parts.next()).await;
        match next.map_err(|_| Error::IdleTimeout(self.idle_timeout.as_secs()))? {
            None => Ok(None),
            Some(Err(status)) => Err(Error::UploadFailed(status.message().to_owned())),
            Some(Ok(request)) => match request.part {
                Some(part) => Ok(Some(part)),
                None => Err(Error::Protocol("the import stream contains an empty message")),
            },
        }
    }
}

/// Checks that a file name is safe to include in reports and evidence.
fn check_name(name: &str) -> Result<(), InvalidField> {
    InvalidField::require("name", name, MAX_FILE_NAME_BYTES)?;
    if name.contains(['/', '\\']) {
        return Err(InvalidField::new("name", "a file name must not contain a directory"));
    }
    if name.chars().any(char::is_control) {
        return Err(InvalidField::new("name", "a file name must not contain control characters"));
    }
    Ok(())
}
